//! Traces the system calls of an ephemeral broker.

use std::fs;
use std::process::{Command, Stdio};

use serde_json::json;

use crate::support::kafka::{connect, create_topic, delete_prefix, produce};
use crate::support::tools::require;
use crate::support::{Launcher, Process, http};

#[tokio::test(flavor = "multi_thread")]
async fn ephemeral_broker_never_syncs() {
    require(&["strace"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let launcher = Launcher::ephemeral(dir.path()).quiet().argument("--test-control").argument("--until-stdin-ends");
    let launcher = launcher.argument("--topic").argument("table:1:cleanup.policy=compact");
    let serve = launcher.set("checkpoint.interval.ms", "1").command();
    let trace = dir.path().join("trace");
    let mut command = Command::new("strace");
    // `flock` shows that the trace works.
    command.args(["-f", "-e", "trace=fsync,fdatasync,sync_file_range,syncfs,sync,flock", "-o"]).arg(&trace);
    command.arg(serve.get_program()).args(serve.get_args());
    command.envs(serve.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let mut server = Process::spawn(command.stdin(Stdio::piped()));

    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 1).await;
    assert_eq!(produce(&mut client, "orders", 0, 3).await, (0, 0));
    delete_prefix(&mut client, "orders", 0, 3).await;
    let data_dir = fs::read_dir(dir.path()).expect("a listing").flatten().map(|entry| entry.path());
    let data_dir = data_dir.into_iter().find(|path| path.is_dir()).expect("the data directory");
    let mut backup = Command::new(serve.get_program());
    let backup = backup.args(["backup", "-", "--data-dir"]).arg(data_dir).output().expect("the backup runs");
    assert!(backup.status.success(), "{}", String::from_utf8_lossy(&backup.stderr));
    for (route, body) in [
        ("topics/table/compact", json!({})),
        ("snapshots/one", json!({})),
        ("restart", json!({ "crash": true })),
        ("restart", json!({})),
        ("snapshots/one/restore", json!({})),
        ("reset", json!({})),
    ] {
        let (status, response) = http::post(server.http(), &format!("/test/v1/{route}"), &body);
        assert_eq!(status, 200, "{route}: {response}");
    }
    server.close_stdin();
    assert_eq!(server.wait(), Some(0));

    let trace = fs::read_to_string(trace).expect("the trace is readable");
    assert!(trace.contains("flock(") && !trace.contains("sync"), "{trace}");
}
