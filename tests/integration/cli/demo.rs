//! Tests of `streamkeeper demo`.

use std::process::Command;

use crate::support::{Launcher, Process, demo_command, expect_failure};

/// What the broker has of groups, topics and group configs.
fn leftovers(server: &Process) -> String {
    let mut text = String::new();
    for arguments in
        ["groups list --output json", "topics list --exclude-internal", "configs describe group --output json"]
    {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        let output = command.args(arguments.split(' ')).args(["-b", server.bootstrap()]).output();
        let output = output.expect("the binary starts");
        assert!(output.status.success(), "{output:?}");
        text += String::from_utf8_lossy(&output.stdout).trim();
    }
    text
}

#[test]
fn group_passes_through_its_states_and_is_removed() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).short_streams_sessions().quiet().start();
    let output = demo_command(&server, "500ms").output().expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
    let printed = String::from_utf8(output.stdout).expect("the output is UTF-8");
    assert!(printed.contains("Its members are simulated"), "{printed}");
    assert!(printed.contains(&format!("http://{}/#/group?id=demo-", server.http())), "{printed}");

    let mut rest = printed.as_str();
    for expected in [
        "{state=\"not_ready\"} 1",
        "first runs 0_0 0_1 0_2 0_3\n",
        "first runs 0_0 0_1 0_2 0_3; second warms up 0_",
        "{state=\"reconciling\"} 1",
        "; second runs 0_",
        "  second runs 0_0 0_1 0_2 0_3\n",
        "{state=\"empty\"} 1",
        "Removing the group",
    ] {
        rest = rest.split_once(expected).unwrap_or_else(|| panic!("'{expected}' is missing or early in {printed}")).1;
    }
    assert_eq!(leftovers(&server), "[][]");
}

#[cfg(target_os = "linux")]
#[test]
fn interrupted_demo_removes_its_group_and_topics() {
    for signal in ["-TERM", "-HUP"] {
        interrupt_demo(signal);
    }
}

#[cfg(target_os = "linux")]
fn interrupt_demo(signal: &str) {
    use std::io::{BufRead, BufReader, Read};
    use std::process::Stdio;

    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).short_streams_sessions().quiet().start();
    let mut command = crate::support::command_with_default_sighup(env!("CARGO_BIN_EXE_streamkeeper"));
    let demo =
        command.args(demo_command(&server, "1s").get_args()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut demo = demo.expect("the binary starts");
    let mut stdout = BufReader::new(demo.stdout.take().expect("stdout is piped"));
    assert!(stdout.by_ref().lines().map_while(Result::ok).any(|line| line.contains("first runs")));
    assert!(leftovers(&server).contains("-counts-changelog"));

    let signalled = Command::new("kill").args([signal, &demo.id().to_string()]).status();
    assert!(signalled.expect("kill starts").success());
    let output = demo.wait_with_output().expect("the demo exits");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(String::from_utf8_lossy(&output.stderr), "streamkeeper: the demo was interrupted\n");
    assert_eq!(leftovers(&server), "[][]");
}

#[test]
fn demo_without_a_broker_names_the_command_that_starts_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).quiet().start();
    let mut command = demo_command(&server, "1s");
    server.kill();
    let error = expect_failure(&mut command);
    assert!(error.contains("`streamkeeper serve`"), "{error}");
}

#[test]
fn http_address_of_another_broker_is_rejected() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let [server, other] = dirs.each_ref().map(|dir| Launcher::ephemeral(dir.path()).quiet().start());
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let output = command.args(["demo", "-b", server.bootstrap(), "--http", other.http()]).output();
    let output = output.expect("the binary starts");
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("--bootstrap-server of one broker"), "{output:?}");
    assert_eq!(leftovers(&server), "[][]");
}
