//! Topics that the server creates at startup.

use std::collections::BTreeMap;
use std::fs;

use streamkeeper::client::admin::{Admin, AdminOptions};

use crate::support::{Launcher, Process, expect_failure};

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
async fn declared_topics_are_created_at_startup_and_existing_ones_are_unchanged() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("topics.txt");
    let log = dir.path().join("log");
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

    let invalid_launcher = with_arguments(&["--topic", "more:2", "--topic", "wrong:1:cleanup.policy=shred"]);
    let error = expect_failure(&mut invalid_launcher.command());
    assert!(error.contains("cannot create topic wrong: ") && error.contains("shred"), "{error}");

    let server = with_arguments(&["--topic", "orders:9", "--topic", "clicks:4", "--topic", "table:1:retention.ms=5"]);
    let server = server.log(&log).start();
    assert_eq!(topics(&server).await, created, "`more` was not created, because another topic was invalid");
    server.kill();
    let log = fs::read_to_string(log).expect("the log is readable");
    // Recovery warns if an earlier process ended while it wrote a manifest.
    let lines = log.lines().filter(|line| !line.contains("segment manifest is torn"));
    let warnings: Vec<&str> = lines.filter_map(|line| line.split_once(" WARN ")).map(|(_, text)| text.trim()).collect();
    let expected = [
        "topic orders already exists and is left unchanged: it has 6 partitions, not 9",
        "topic table already exists and is left unchanged: retention.ms is unset, not 5",
    ];
    assert_eq!(warnings, expected);
}
