//! The offline commands (`verify`, `inspect`, `dump`, `restore`, `compact`, `repair`), which need a stopped server.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper::protocol::messages::{MetadataRequest, ProduceRequest};

use crate::support::kafka::{call, connect, create_topic};
use crate::support::{Launcher, TEMP_DIR_VARIABLE, expect_failure};

fn streamkeeper(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.env("STREAMKEEPER_LOG", "error").args(arguments);
    command
}

fn path_str(path: &Path) -> &str {
    path.to_str().expect("a temporary path is text")
}

/// Runs a command that must succeed and returns its stdout.
fn stdout_of(arguments: &[&str]) -> String {
    let Output { status, stdout, stderr } = streamkeeper(arguments).output().expect("the binary starts");
    assert!(status.success(), "{}", String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).expect("stdout is text")
}

async fn topics(bootstrap: &str) -> Vec<String> {
    let mut client = connect(bootstrap).await;
    let response = call!(client, Metadata 12, message!(MetadataRequest { topics: None }));
    response.topics.into_iter().map(|topic| topic.name.unwrap_or_default().to_string()).collect()
}

#[tokio::test]
async fn a_directory_is_verified_dumped_restored_and_served_again() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("data");
    let copy = parent.path().join("copy");
    let file = parent.path().join("all.dump");
    let server = Launcher::on(&dir).quiet().start();
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let error = expect_failure(&mut streamkeeper(&["verify", path_str(&dir)]));
    assert!(error.contains(&server.in_use_message()), "{error}");
    server.kill();

    // An archive that is extracted here by mistake leaves this file.
    fs::write(dir.join("BACKUP"), "").expect("a file can be written");
    assert!(stdout_of(&["verify", path_str(&dir)]).contains(" is intact; checked all data up to LSN "));
    assert!(stdout_of(&["inspect", path_str(&dir), "--topic", "orders"]).contains("partitionCount: 2"));
    let dump = stdout_of(&["dump", path_str(&dir)]);
    fs::write(&file, &dump).expect("a file can be written");
    let report = stdout_of(&["restore", path_str(&file), path_str(&copy)]);
    assert!(report.starts_with("restored ") && report.ends_with(&format!(" to {}\n", copy.display())), "{report}");
    assert!(stdout_of(&["compact", path_str(&copy)]).starts_with("KV store: "));
    assert_eq!(stdout_of(&["dump", path_str(&copy)]), dump);
    let mut dump_command = streamkeeper(&["dump", path_str(&copy)]);
    let mut dump_process =
        dump_command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    drop(dump_process.stdout.take());
    let output = dump_process.wait_with_output().expect("the process exits");
    assert!(output.status.success() && output.stderr.is_empty(), "`| head` is not an error: {output:?}");
    let server = Launcher::on(&copy).quiet().start();
    assert_eq!(topics(server.bootstrap()).await, ["orders"]);
    server.kill();

    let journal_files = fs::read_dir(dir.join("journal"))
        .expect("the directory is readable")
        .map(|entry| entry.expect("the directory is readable").path());
    let journal = journal_files.filter(|path| path.extension().is_some_and(|kind| kind == "journal")).min();
    let journal = journal.expect("there is a journal");
    let mut bytes = fs::read(&journal).expect("the file is readable");
    *bytes.get_mut(100).expect("the file has a frame") ^= 1;
    fs::write(&journal, bytes).expect("the file is writable");
    let output = streamkeeper(&["verify", path_str(&dir)]).output().expect("the binary starts");
    let report = String::from_utf8(output.stdout).expect("stdout is text");
    assert_eq!(output.status.code(), Some(1), "{report}");
    assert!(report.starts_with(&format!("corruption: {}, byte 0: entries ", journal.display())), "{report}");
    let unread = streamkeeper(&["verify", path_str(&dir)]).stdout(super::pipes::closed_pipe()).output();
    assert_eq!(unread.expect("the binary starts").status.code(), Some(1), "a closed pipe does not hide corruption");
}

/// Produces a record and returns its offset.
pub(crate) async fn produce_record(bootstrap: &str, topic: &str) -> i64 {
    let mut batch = BatchBuilder::new();
    batch.push(&NewRecord::default()).expect("a valid batch");
    let records = Some(batch.build().expect("a valid batch").freeze());
    let partition = message!(PartitionProduceData { index: 0, records: records });
    let topic = message!(TopicProduceData { name: topic.into(), partition_data: vec![partition] });
    let request = message!(ProduceRequest { acks: -1, timeout_ms: 10_000, topic_data: vec![topic] });
    let response =
        call!(connect(bootstrap).await, Produce 9, request).responses.remove(0).partition_responses.remove(0);
    assert_eq!(response.error_code, 0, "{response:?}");
    response.base_offset
}

#[tokio::test]
async fn repair_command_from_the_startup_error_recovers_from_a_corrupt_log() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("data");
    let server = Launcher::on(&dir).quiet().start();
    create_topic(&mut connect(server.bootstrap()).await, "big-orders", 1).await;
    create_topic(&mut connect(server.bootstrap()).await, "other", 1).await;
    for offset in 0..3 {
        assert_eq!(produce_record(server.bootstrap(), "big-orders").await, offset);
    }
    assert_eq!(produce_record(server.bootstrap(), "other").await, 0);
    let repair_arguments = ["repair", path_str(&dir), "--give-up", "big-orders-0"];
    let error = expect_failure(&mut streamkeeper(&repair_arguments));
    assert!(error.contains("is in use by another process"), "{error}");
    server.terminate();
    let error = expect_failure(&mut streamkeeper(&repair_arguments));
    assert_eq!(error, "big-orders-0 is intact: all of its records are readable. Nothing has been changed");

    let logs = fs::read_dir(dir.join("logs"))
        .expect("the directory is readable")
        .map(|entry| entry.expect("the directory is readable").path());
    let segments = logs.map(|log_dir| log_dir.join("00000000000000000000.log")).filter(|segment| segment.exists());
    let largest = segments.max_by_key(|segment| fs::metadata(segment).expect("the file exists").len());
    fs::write(largest.expect("there are two segments"), b"spoilt").expect("the file is writable");
    let error = expect_failure(&mut Launcher::on(&dir).quiet().command());
    assert!(error.contains(&format!("`streamkeeper {}`", repair_arguments.join(" "))), "{error}");
    let report = stdout_of(&repair_arguments);
    let expected =
        "discarded the unreadable records of big-orders-0 at offsets 0 to 2; this run changed no other data. ";
    assert!(report.starts_with(expected), "{report}");
    let server = Launcher::on(&dir).quiet().start();
    assert_eq!(produce_record(server.bootstrap(), "big-orders").await, 3);
    assert_eq!(produce_record(server.bootstrap(), "other").await, 1);
}

#[test]
fn missing_data_directory_is_not_created() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("data");
    for command in ["verify", "inspect", "dump", "compact", "repair"] {
        let error = expect_failure(&mut streamkeeper(&[command, path_str(&dir)]));
        let expected = format!(
            "there is no data directory in {}; specify the directory that the broker was started with",
            dir.display()
        );
        assert!(error.starts_with(&expected), "{error}");
    }
    assert!(!dir.exists());
}

#[test]
fn unusable_temporary_directory_is_not_taken_for_corruption() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("data");
    Launcher::on(&dir).argument("--topic=orders").start().terminate();
    for temp_dir in [parent.path().join("missing"), dir.join("FORMAT")] {
        for command in ["verify", "repair"] {
            let error = expect_failure(streamkeeper(&[command, path_str(&dir)]).env(TEMP_DIR_VARIABLE, &temp_dir));
            assert!(error.starts_with("cannot create a temporary directory in"), "{error}");
        }
    }
}

/// No matter when a restore is killed, the result is either a complete data directory or one that the server rejects.
#[test]
fn killed_restore_never_leaves_a_usable_partial_directory() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let dir = parent.path().join("data");
    let file = parent.path().join("all.dump");
    Launcher::on(&dir).quiet().start().kill();
    fs::write(&file, stdout_of(&["dump", path_str(&dir)])).expect("a file can be written");
    // Kill the restore as each of these paths appears. `LOCK` is left out: a directory with only that file counts as
    // empty.
    for (number, name) in ["logs", "state", "state/1", "state/1.whole", "journal", "FORMAT"].iter().enumerate() {
        let copy = parent.path().join(number.to_string());
        let mut command = streamkeeper(&["restore", path_str(&file), path_str(&copy)]);
        let mut restore = command.stdout(Stdio::null()).spawn().expect("the binary starts");
        while !copy.join(name).exists() && restore.try_wait().expect("the process can be polled").is_none() {
            std::hint::spin_loop();
        }
        restore.kill().expect("a process can be killed");
        restore.wait().expect("the process exits");
        if copy.join("FORMAT").exists() {
            assert!(stdout_of(&["verify", path_str(&copy)]).contains(" is intact"));
        } else {
            let error = expect_failure(&mut Launcher::on(&copy).quiet().command());
            assert!(error.contains("is not a data directory"), "killed after {name} appeared: {error}");
        }
    }
}

#[test]
fn restore_rolls_segments_by_the_topic_and_broker_settings() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let [dir, copy, dump, records] = ["data", "copy", "all.dump", "records"].map(|name| parent.path().join(name));
    let launcher = Launcher::on(&dir).quiet().set("log.roll.ms", "5000");
    let server = launcher.argument("--topic=own:1:segment.ms=500").argument("--topic=default:1").start();
    for timestamp in [1000, 2000, 9000] {
        let line = |topic| format!("{{\"topic\":\"{topic}\",\"timestamp\":{timestamp},\"value\":1}}\n");
        fs::write(&records, line("own") + &line("default")).expect("a file can be written");
        let mut produce = streamkeeper(&["produce", "--json", "--ignore-retention", "-b", server.bootstrap()]);
        assert!(
            produce
                .stdin(fs::File::open(&records).expect("the file exists"))
                .status()
                .expect("the binary starts")
                .success()
        );
    }
    server.kill();
    fs::write(&dump, stdout_of(&["dump", path_str(&dir)])).expect("a file can be written");
    stdout_of(&["restore", path_str(&dump), path_str(&copy), "--override", "log.roll.ms=5000"]);

    let entries = |dir: &Path| {
        fs::read_dir(dir).into_iter().flatten().map(|entry| entry.expect("the directory is readable").path())
    };
    let segments = |log: &Path| entries(log).filter(|path| path.extension().is_some_and(|kind| kind == "log")).count();
    let mut counts: Vec<usize> =
        entries(&copy.join("logs")).map(|log| segments(&log)).filter(|count| *count > 0).collect();
    counts.sort_unstable();
    assert_eq!(counts, [2, 3]);
}
