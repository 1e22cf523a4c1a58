//! The initial topics and users, on a restored data directory.

use std::process::Command;

use super::Host;
use crate::support::{Process, expect_failure};

const OLD: &str = "--user admin:leaked --topic l:1:retention.ms=3600000";
const NEW: &str = "--user admin:new --topic l:1:retention.ms=-1";

/// A broker with a plaintext and a SASL listener.
fn serve(host: &Host, dir: &str, options: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let settings = [
        "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=SCRAM-SHA-512",
        "connection.failed.authentication.delay.ms=0",
        "disk.free.min.bytes=0",
    ];
    command.args(["serve", "--http", "127.0.0.1:0", "--data-dir", dir]);
    command.args(settings.into_iter().flat_map(|setting| ["--override", setting])).args(options.split_whitespace());
    command.current_dir(&host.0).env("STREAMKEEPER_LOG", "error");
    command
}

/// Starts a broker, and checks the only valid password and the retention.
#[track_caller]
fn start(host: &Host, dir: &str, options: &str, valid: &str, retention_ms: i64) -> Process {
    let broker = Process::spawn(&mut serve(host, dir, options));
    for password in ["leaked", "new", "altered"] {
        let properties = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config=M required username=admin password={password};"
        );
        std::fs::write(host.0.path().join("client"), properties).expect("a file can be written");
        let address = broker.ready["listeners"][1].as_str().expect("a second listener");
        let output = host.shell(&format!("sk topics list -b {address} --command-config client")).output();
        assert_eq!(output.expect("sh starts").status.success(), password == valid, "{options}: {password}");
    }
    let description = host.run_at(&broker, "at topics describe l");
    assert!(description.contains(&format!("retention.ms={retention_ms}")), "{description}");
    broker
}

#[test]
fn later_change_wins_after_a_restore_whether_by_an_option_or_by_a_client() {
    let host = Host::new();
    let broker = start(&host, "data", OLD, "leaked", 3_600_000);
    host.run("sk backup copies; sk restore copies edited");
    let alter = "echo altered >password; at users alter admin --password-file password";
    host.run_at(&broker, &format!("{alter}; at configs set topic l retention.ms=7200000"));
    host.run("sk backup - | sk restore - altered");
    start(&host, "edited", NEW, "new", -1).kill();
    start(&host, "altered", OLD, "altered", 7_200_000).kill();
}

#[test]
fn option_that_contradicts_data_with_unknown_options_stops_the_startup() {
    let host = Host::new();
    start(&host, "data", OLD, "leaked", 3_600_000).terminate();
    // As in a directory or a backup of version 0.5.0.
    host.run("rm data/INITIAL_OPTIONS; cp -R data same");
    start(&host, "same", OLD, "leaked", 3_600_000).kill();
    for (options, expected) in [
        ("--user admin:new", "cannot change user \"admin\": it has another password"),
        ("--topic l:1:retention.ms=-1", "cannot change topic l: retention.ms is 3600000, not -1"),
        ("--topic l:1:retention.bytes=5", "cannot change topic l: retention.bytes is unset, not 5"),
        ("--topic l:2", "cannot change topic l: it has 1 partitions, not 2"),
    ] {
        let error = expect_failure(&mut serve(&host, "data", options));
        assert!(error.starts_with(expected), "{error}");
    }
    start(&host, "data", "", "leaked", 3_600_000).kill();
    start(&host, "data", NEW, "new", -1).kill();
}

#[test]
fn option_changes_a_password_only_to_the_plain_password() {
    let host = Host::new();
    let serve = |options: &str, plain: &str| {
        let mut command = serve(&host, "data", options);
        command.args(["--override", "sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN", "--override"]);
        command.arg(format!("sasl.jaas.config=PlainLoginModule required user_admin=\"{plain}\";"));
        command
    };
    Process::spawn(&mut serve(OLD, "leaked")).kill();
    let error = expect_failure(&mut serve(NEW, "leaked"));
    assert!(error.contains("could still authenticate with PLAIN") && error.contains("sasl.jaas.config"), "{error}");
    start(&host, "data", "", "leaked", 3_600_000).kill();
    Process::spawn(&mut serve(NEW, "new")).kill();
    start(&host, "data", "", "new", -1).kill();
}
