//! Failed reads, which strace injects.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use crate::disks::commit;
use crate::support::Launcher;
use crate::support::kafka::{connect, create_topic, produce};
use crate::support::tools::require;

/// Enough to cover sled's recovery, which reads the log first.
const READS: usize = 10;

/// Starts a broker, and kills it if it becomes ready. `reads` selects each thread's reads of the KV store that fail.
fn start_with_failed_reads(data: &Path, reads: &str) {
    let trace = data.with_extension("trace");
    let serve = Launcher::on(data).command();
    let mut command = Command::new("strace");
    // With `-D`, the child process is the broker.
    command.args(["-D", "-f", "-e", "trace=pread64", "-e", &format!("inject=pread64:error=EIO:when={reads}")]);
    command.arg("-o").arg(&trace).arg("-P").arg(data.join("state/2/db"));
    command.arg(serve.get_program()).args(serve.get_args()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut broker = command.spawn().expect("strace starts");
    let stdout = broker.stdout.take().expect("stdout is piped");
    let is_ready = BufReader::new(stdout).lines().next().is_some();
    if is_ready {
        broker.kill().expect("the broker can be killed");
    }
    // strace keeps stderr open until it has written the trace.
    let output = broker.wait_with_output().expect("the broker exits");
    assert!(is_ready || output.status.code() == Some(1), "reads {reads}: {output:?}");
    assert!(fs::read_to_string(trace).expect("the trace is readable").contains("INJECTED"), "reads {reads}");
}

/// Stores records and the offsets of `group_count` groups, and checks them after each failed read.
async fn assert_no_failed_read_loses_data(group_count: usize) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let original = dir.path().join("original");
    let broker = Launcher::on(&original).quiet().start();
    let mut client = connect(broker.bootstrap()).await;
    create_topic(&mut client, "orders", 50).await;
    for group in 0..group_count {
        assert!(commit(&mut client, group).await);
    }
    assert_eq!(produce(&mut client, "orders", 0, 3).await, (0, 0));
    assert_eq!(broker.terminate(), Some(0));

    // One read, all from there on, and every second or third, which can fail both recoveries at the same place.
    for reads in (1..=READS).flat_map(|first| ["", "+", "+2", "+3"].map(|step| format!("{first}{step}"))) {
        let data = dir.path().join(&reads);
        assert!(Command::new("cp").arg("-a").args([&original, &data]).status().expect("cp starts").success());
        start_with_failed_reads(&data, &reads);

        let broker = Launcher::on(&data).quiet().start();
        assert_eq!(broker.ready["loaded"]["groups"], group_count, "reads {reads}");
        let mut client = connect(broker.bootstrap()).await;
        assert_eq!(produce(&mut client, "orders", 0, 1).await, (0, 3), "reads {reads}");
    }
}

#[tokio::test]
async fn failed_read_of_the_kv_store_at_startup_loses_nothing() {
    require(&["strace"]);
    assert_no_failed_read_loses_data(0).await;
    // These offsets fill several segments of sled's log.
    assert_no_failed_read_loses_data(4).await;
}
