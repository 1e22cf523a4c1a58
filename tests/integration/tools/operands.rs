//! A word that reads as an action or a count is not taken for a name or a path.

use super::Broker;
use crate::support::{Launcher, command_named};

#[tokio::test]
async fn action_or_count_is_not_a_name() {
    let broker = Broker::start().await;
    for (line, error) in [
        ("topics create orders 3", "for 3 partitions, write orders:3;"),
        ("topics create 3 orders", "for 3 partitions, write orders:3;"),
        ("topics --create orders 3:retention.ms=5", "'3' reads as a count"),
        ("topics create orders --partitions", "Option --partitions requires an argument"),
        ("topics create orders --config --if-not-exists", "Option --config requires an argument"),
        ("topics delete tour-in 3 --if-exists", "'3' reads as a count"),
        ("consume tour-in 10 --follow", "'10' reads as a count"),
        ("consume tour-in --group --follow", "Option --group requires an argument"),
        ("topics create help", "'help' reads as an action"),
        ("topics --create help", "'help' reads as an action"),
        ("topics create topic foo", "'topic' reads as a keyword"),
        ("topics delete topics tour-in --if-exists", "'topics' reads as a keyword"),
        ("groups delete group billing", "'group' reads as a keyword"),
        ("topics delete tour-in*", "'tour-in*' reads as a shell glob, but a regex is expected here; write 'tour-in.*'"),
        ("topics offsets tour-in*", "reads as a shell glob"),
        ("configs set user User:alice consumer_byte_rate=1MiB", "is a principal, not a user name; write alice"),
        ("produce list", "'list' reads as an action"),
        ("consume LIST --follow", "'LIST' reads as an action"),
        ("groups delete list", "'list' reads as an action"),
        ("groups consumer reset-offsets list -t tour-in --to-latest --execute", "'list' reads as an action"),
        ("groups reset-application help", "'help' reads as an action"),
        ("groups import-offsets list", "'list' reads as an action"),
        ("configs describe group list", "'list' reads as an action"),
        ("acls allow alice --topic t --operation read delete", "'delete' reads as an action"),
        ("users create help", "'help' reads as an action"),
    ] {
        let printed = broker.call(&format!("streamkeeper {line}"));
        assert!(printed.contains(error) && printed.ends_with("exit code 1"), "{line}: {printed}");
    }
    broker.check(&[
        ("streamkeeper topics", "out| tour-in\nexit code 0"),
        (
            "streamkeeper topics create --topic 3 --topic help",
            "out| Created topic 3.\nout| Created topic help.\nexit code 0",
        ),
    ]);
    let escaped = super::call(&format!("streamkeeper topics create -b {} -- 4 list", broker.server.bootstrap()));
    assert_eq!(escaped, "out| Created topic 4.\nout| Created topic list.\nexit code 0");
}

#[test]
fn action_or_count_is_not_a_path() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(&dir.path().join("data")).quiet().start();
    let run = |line: &str| {
        let output = command_named("streamkeeper").args(line.split(' ')).current_dir(&dir).output();
        let output = output.expect("the binary starts");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(run("backup backups").0, Some(0));
    for line in [
        "backup list",
        "backup verify",
        "backup restore",
        "backup status",
        "backup 7",
        "restore list new",
        "restore backups 1",
        "restore backups latest",
        "dump help",
        "inspect list",
        "verify list",
        "compact now",
        "repair check",
        "explain list",
        "top help",
    ] {
        let (exit_code, error) = run(line);
        assert!(exit_code == Some(2) && error.contains(" reads as a"), "{line}: {error}");
    }
    assert_eq!(std::fs::read_dir(&dir).expect("the directory is readable").count(), 2);
    for line in ["backup ./list", "verify ./list", "backup 20270105"] {
        assert_eq!(run(line).0, Some(0), "{line}");
    }
    assert!(run(&format!("explain --http {} -- list", server.http())).1.contains("group list does not exist"));
}
