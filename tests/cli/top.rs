//! `streamkeeper top`, in a pipe and at a terminal.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use expect_test::expect;

use crate::lag::fall_behind;
use crate::support::http::get_with;
use crate::support::kafka::{Member, commit_offsets, connect};
use crate::support::{Start, are_installed};

const PROGRAM: &str = env!("CARGO_BIN_EXE_streamkeeper");

/// Stdout if it ends well, else stderr.
fn top(http: &str, arguments: &[&str]) -> Result<String, String> {
    let output = Command::new(PROGRAM).args(["top", "--http", http]).args(arguments).output().expect("it runs");
    let text = |bytes| String::from_utf8(bytes).expect("it prints text");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[tokio::test]
async fn in_a_pipe_it_prints_everything_once_as_plain_text() {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let server = Start::ephemeral(dir.path()).set("group.streams.initial.rebalance.delay.ms", "0").start();
    fall_behind(&server).await;
    let mut client = connect(server.bootstrap()).await;
    for index in 0..200 {
        commit_offsets(&mut client, &format!("z\x1b[2J\n{index}"), "orders", &[10]).await;
    }
    get_with(server.http(), "/api/groups", "\"total\":202").await;
    let list = top(server.http(), &["--sort", "lag"]).expect("it prints");
    let lines: Vec<&str> = list.lines().collect();
    assert_eq!(
        lines[..2],
        ["202 groups, 0 in need of attention; 0 members; lag 37", "Most behind: orders-1 in audit, by 30"]
    );
    assert!(lines[4].split_whitespace().take(5).eq(["audit", "classic", "Empty", "0", "36"]), "{list}");
    assert!(lines.len() == 4 + 202 && !list.contains('\x1b'), "{list}");

    Member::join(server.bootstrap(), "audit", "m", "orders").await;
    expect![[r"
        audit (streams) is Stable. Its one member has all tasks.
        1 member; lag 36

        TASK  STORES  ROLE    PHASE     RESTORED  CLIENT
        0_0   -       active  assigned         -  streamkeeper@127.0.0.1
        0_1   -       active  assigned         -  streamkeeper@127.0.0.1
        0_2   -       active  assigned         -  streamkeeper@127.0.0.1

        TOPIC   PARTITION  OFFSET  END  LAG  CLIENT
        orders          1      20   50   30  streamkeeper@127.0.0.1
        orders          0       4   10    6  streamkeeper@127.0.0.1
        orders          2      99    0    0  streamkeeper@127.0.0.1
    "]]
    .assert_eq(&top(server.http(), &["audit"]).expect("it prints"));
    let json = top(server.http(), &["--json", "--search", "MAIL"]).expect("it prints");
    let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
    assert_eq!(json["groups"]["rows"][0]["id"], "mailer");
    assert_eq!(top(server.http(), &["nobody"]), Err("streamkeeper: there is no group nobody\n".to_owned()));
}

/// A tmux of the test's own, by its socket.
struct Terminal(PathBuf);

impl Terminal {
    fn run(&self, arguments: &[&str]) -> String {
        let output = Command::new("tmux").args(["-u", "-f", "/dev/null", "-S"]).arg(&self.0).args(arguments).output();
        String::from_utf8_lossy(&output.expect("tmux runs").stdout).into_owned()
    }

    async fn shows(&self, text: &str) -> String {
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
async fn at_a_terminal_it_follows_heeds_keys_and_leaves_all_as_it_was() {
    if !are_installed(&[("tmux", "-V")]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a temporary folder");
    let server = Start::ephemeral(dir.path()).start();
    let terminal = Terminal(dir.path().join("tmux"));
    let script = r#"modes=$(stty -a); "$0" top --http "$1" && [ "$modes" = "$(stty -a)" ] && echo as before; read end"#;
    terminal.run(&["new-session", "-d", "sh", "-c", script, PROGRAM, server.http()]);
    terminal.shows("0 groups").await;
    fall_behind(&server).await;
    terminal.shows("mailer").await;
    terminal.run(&["send-keys", "Down", "Enter"]);
    terminal.shows("mailer (classic) is Empty").await;
    terminal.run(&["send-keys", "Left"]);
    terminal.shows("1 of 2").await;
    server.kill();
    assert!(terminal.shows("OUT OF DATE").await.contains("audit"));
    terminal.run(&["send-keys", "q"]);
    assert_eq!(terminal.shows("as before").await.trim(), "as before");
}
