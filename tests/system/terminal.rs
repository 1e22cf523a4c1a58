//! The commands in a real terminal, driven by tmux.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::ConsumerGroupHeartbeatRequest;

use crate::support::Launcher;
use crate::support::kafka::{call, connect};
use crate::support::lag::create_lag;
use crate::support::tools::require;

const BINARY: &str = env!("CARGO_BIN_EXE_streamkeeper");

/// A private tmux server, identified by its socket path.
struct Terminal(PathBuf);

impl Terminal {
    fn run(&self, arguments: &[&str]) -> String {
        let output = Command::new("tmux").args(["-u", "-f", "/dev/null", "-S"]).arg(&self.0).args(arguments).output();
        String::from_utf8_lossy(&output.expect("tmux runs").stdout).into_owned()
    }

    async fn wait_for_text(&self, text: &str) -> String {
        for _ in 0..600 {
            let screen = self.run(&["capture-pane", "-p"]);
            if screen.contains(text) {
                return screen;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!("no {text:?} in {}", self.run(&["capture-pane", "-p"]));
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.run(&["kill-server"]);
    }
}

#[tokio::test]
async fn top_refreshes_handles_keys_and_restores_the_terminal() {
    require(&["tmux"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).start();
    let terminal = Terminal(dir.path().join("tmux"));
    let script = r#"modes=$(stty -a); "$0" top --http "$1" && [ "$modes" = "$(stty -a)" ] && echo as before; read end"#;
    terminal.run(&["new-session", "-d", "sh", "-c", script, BINARY, server.http()]);
    terminal.wait_for_text("0 groups").await;
    create_lag(&server).await;
    terminal.wait_for_text("mailer").await;
    terminal.run(&["send-keys", "Down", "Enter"]);
    terminal.wait_for_text("mailer (classic) is Empty").await;
    terminal.run(&["send-keys", "Left"]);
    terminal.wait_for_text("1 of 2").await;
    server.kill();
    assert!(terminal.wait_for_text("OUT OF DATE").await.contains("audit"));
    terminal.run(&["send-keys", "q"]);
    assert_eq!(terminal.wait_for_text("as before").await.trim(), "as before");
}

#[tokio::test]
async fn consume_escapes_records_for_a_terminal() {
    require(&["tmux"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--topic=t").start();
    let terminal = Terminal(dir.path().join("tmux"));
    let script = r#"printf 'a\033[2Jb\n' | "$0" produce t -b "$1" && "$0" consume t -b "$1"; echo finished; read end"#;
    terminal.run(&["new-session", "-d", "sh", "-c", script, BINARY, server.bootstrap()]);
    assert_eq!(terminal.wait_for_text("finished").await.trim(), "a\\u{1b}[2Jb\nfinished");
}

#[tokio::test]
async fn password_prompt_does_not_echo_and_restores_the_terminal() {
    require(&["tmux"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).start();
    let terminal = Terminal(dir.path().join("tmux"));
    let script = r#"modes=$(stty -a); for user in ann bob; do "$0" users create $user -b "$1"; done
                    [ "$modes" = "$(stty -a)" ] && echo as before; read end"#;
    terminal.run(&["new-session", "-d", "sh", "-c", script, BINARY, server.bootstrap()]);
    for prompt in ["Password for ann:", "Repeat the password:"] {
        terminal.wait_for_text(prompt).await;
        terminal.run(&["send-keys", "hunter2", "Enter"]);
    }
    terminal.wait_for_text("Password for bob:").await;
    terminal.run(&["send-keys", "hunter2", "C-c"]);
    let screen = terminal.wait_for_text("as before").await;
    assert!(
        screen.contains("Created user ann") && screen.contains("interrupted") && !screen.contains("hunter2"),
        "{screen}"
    );
}

#[tokio::test]
async fn only_a_terminal_gets_confirmations_and_tips() {
    require(&["tmux"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=orders").start();
    let steps = [
        ("produce ordrs -b $1 </dev/null", "(did you mean orders?)"),
        ("consume orders -g billing -b $1", "No new records for this member"),
        ("groups reset-offsets billing --to-earliest --dry-run -b $1", "Dry run: nothing was changed."),
        ("groups reset-offsets billing --to-earliest --execute -b $1", "These offsets were set."),
        ("topics delete orders --if-exists -b $1", "Deleted topic orders."),
    ];
    let arguments = [BINARY, server.bootstrap(), server.http()];
    let piped = |script: &str| {
        let output = Command::new("sh").args(["-c", script]).args(arguments).output().expect("sh runs");
        assert!(output.status.success(), "{script}: {output:?}");
        format!("{output:?}")
    };
    piped(r#"echo a | "$0" produce orders -b $1 && "$0" consume orders -g billing -b $1"#);
    for (number, (line, note)) in steps.into_iter().enumerate() {
        let terminal = Terminal(dir.path().join(format!("tmux{number}")));
        let script = format!(r#""$0" {line}; read end"#);
        terminal.run(&[&["new-session", "-d", "-x", "300", "sh", "-c", &script][..], &arguments].concat());
        terminal.wait_for_text(note).await;
        assert!(!piped(&format!(r#""$0" {line}"#)).contains(note), "{line}");
    }
}

#[tokio::test]
async fn describe_explains_an_unknown_lag() {
    require(&["tmux"]);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).argument("--dev").argument("--topic=orders").start();
    let join = message!(ConsumerGroupHeartbeatRequest {
        group_id: "billing".into(),
        member_id: "m1".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
    });
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(call!(client, ConsumerGroupHeartbeat 1, join).error_code, 0);
    let terminal = Terminal(dir.path().join("tmux"));
    let script = r#""$0" groups describe billing -b "$1"; read end"#;
    terminal.run(&["new-session", "-d", "sh", "-c", script, BINARY, server.bootstrap()]);
    terminal.wait_for_text("The lag is unknown (-)").await;
}
