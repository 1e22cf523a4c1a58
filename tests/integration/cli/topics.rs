//! Topics that the server creates at startup.

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;

use serde_json::json;
use streamkeeper::client::admin::{Admin, AdminOptions};

use crate::support::{Launcher, Process, expect_failure, http};

/// All topics with their partition counts.
async fn topics(server: &Process) -> BTreeMap<String, usize> {
    let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the client connects");
    let topics = admin.list_topics().await.expect("a response");
    topics.into_iter().map(|(name, topic)| (name, topic.partitions.len())).collect()
}

fn counts<const N: usize>(topics: [(&str, usize); N]) -> BTreeMap<String, usize> {
    topics.into_iter().map(|(name, count)| (name.to_owned(), count)).collect()
}

#[tokio::test]
async fn declared_topics_are_created_at_startup_unless_one_is_invalid() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("topics.txt");
    let text = "\u{feff}# for the tests\r\n\r\norders:6 # as in production\r\npayments\r\n";
    fs::write(&file, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>())
        .expect("the file is writable");
    let launcher = Launcher::on(&dir.path().join("data")).set("num.partitions", "3");
    let with_arguments =
        |arguments: &[&str]| arguments.iter().fold(launcher.clone(), |launcher, argument| launcher.argument(*argument));
    let file = file.display().to_string();

    let server =
        with_arguments(&["--topics", &file, "--topic", "table:1:cleanup.policy=compact", "--topic", "payments:2"])
            .set("create.topics", "clicks:4,orders:1")
            .start();
    let created = counts([("clicks", 4), ("orders", 6), ("payments", 2), ("table", 1)]);
    assert_eq!(topics(&server).await, created);
    assert_eq!(server.terminate(), Some(0));

    for (option, expected) in [
        ("wrong:1:cleanup.policy=shred", "cannot create topic wrong: Invalid value shred"),
        ("orders:9", "cannot change topic orders: it has 6 partitions, not 9"),
        ("table:1:retention.ms=x", "cannot change topic table: Invalid value x"),
    ] {
        let mut command = with_arguments(&["--topic", "more:2", "--topic", option]).command();
        let error = expect_failure(command.env("STREAMKEEPER_LOG", "error"));
        assert!(error.starts_with(expected), "{error}");
    }
    assert_eq!(topics(&launcher.start()).await, created, "`more` was not created, because another topic was invalid");
}

/// Runs a tool against `server`, and returns its output.
fn tool(server: &Process, arguments: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let output =
        command.args(arguments.split(' ')).args(["-b", server.bootstrap()]).output().expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn later_change_of_a_topic_wins_whether_by_its_option_or_by_a_client() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let start = |option: &str, expected: &str| {
        let server = Launcher::on(dir.path()).quiet().argument(format!("--topic={option}")).start();
        let description = tool(&server, "topics describe t");
        let configs = description.lines().next().and_then(|line| line.split_once("Configs:")).expect(&description).1;
        let own: Vec<&str> = configs.trim().split(',').filter(|config| config.starts_with("retention.")).collect();
        assert_eq!(own.join(","), expected, "{option}");
        server
    };
    start("t:1", "").kill();
    let server = start("t:1:retention.ms=-1", "retention.ms=-1");
    tool(&server, "configs set topic t retention.ms=5000");
    tool(&server, "topics alter t --partitions 3");
    server.kill();
    start("other", "retention.ms=5000").kill();
    start("t:1:retention.ms=-1", "retention.ms=5000").kill();
    start("t:3:retention.ms=6000", "retention.ms=6000").kill();
    start("t:3", "").kill();

    // As after an import, the earlier options are unknown. A missing config that keeps more is added.
    fs::remove_file(dir.path().join("INITIAL_OPTIONS")).expect("the file exists");
    start("t:1:retention.ms=-1", "retention.ms=-1").kill();
    start("t", "retention.ms=-1").kill();
}

#[test]
fn snapshot_keeps_a_config_that_a_client_has_changed() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let arguments = "serve --ephemeral --test-control --listen 127.0.0.1:0 --topic t:1:retention.ms=-1";
    let server = Process::spawn(command.args(arguments.split(' ')).env("STREAMKEEPER_LOG", "error"));
    tool(&server, "configs set topic t retention.ms=5000");
    for path in ["/test/v1/snapshots/a", "/test/v1/snapshots/a/restore"] {
        assert_eq!(http::post(server.http(), path, &json!({})), (200, json!({})), "{path}");
    }
    assert!(tool(&server, "topics describe t").contains("retention.ms=5000"));
}
