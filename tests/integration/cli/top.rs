//! `streamkeeper top` when stdout is not a terminal.

use std::process::Command;

use expect_test::expect;

use crate::support::Launcher;
use crate::support::http::get_until;
use crate::support::kafka::{Member, commit_offsets, connect};
use crate::support::lag::create_lag;

const BINARY: &str = env!("CARGO_BIN_EXE_streamkeeper");

/// Returns stdout on success and stderr on failure.
fn top(http: &str, arguments: &[&str]) -> Result<String, String> {
    let output =
        Command::new(BINARY).args(["top", "--http", http]).args(arguments).output().expect("the binary starts");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8 output");
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

#[tokio::test]
async fn piped_top_prints_everything_once_as_plain_text() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).set("group.streams.initial.rebalance.delay.ms", "0").start();
    create_lag(&server).await;
    let mut client = connect(server.bootstrap()).await;
    for index in 0..200 {
        commit_offsets(&mut client, &format!("z\x1b[2J\n{index}"), "orders", &[10]).await;
    }
    get_until(server.http(), "/api/groups", "\"total\":202").await;
    let list = top(server.http(), &["--sort", "lag"]).expect("top succeeds");
    let lines: Vec<&str> = list.lines().collect();
    assert_eq!(
        lines[..2],
        ["202 groups, 0 needing attention; 0 members; lag 37", "Highest lag: 30 on orders-1 in group audit"]
    );
    assert!(lines[4].split_whitespace().take(5).eq(["audit", "classic", "Empty", "0", "36"]), "{list}");
    assert!(lines[4].split_whitespace().nth(5).is_some_and(|age| age.ends_with('s')), "{list}");
    assert!(lines.len() == 4 + 202 && !list.contains('\x1b'), "{list}");

    let _member = Member::join(server.bootstrap(), "audit", "m", "orders").await;
    let details = top(server.http(), &["audit"]).expect("top succeeds");
    let (age, rest): (Vec<_>, Vec<_>) =
        details.split_inclusive('\n').partition(|line| line.starts_with("The oldest unread record is "));
    assert_eq!(age.len(), 1, "{details}");
    expect![[r"
        audit (streams) is Stable. Its only member has all tasks.
        Lag in orders-2 (committed offset 99, end offset 0). The committed offset is beyond the log end, so consumers fall back to auto.offset.reset.
        Lag in orders-1 (committed offset 20, end offset 50) and others. The consumer has not fetched past these records on an open connection.
        1 member; lag 36
        The committed offset is beyond the log end in 1 partition.

        TASK  STORES  ROLE    PHASE     RESTORED  CLIENT
        0_0   -       active  assigned         -  streamkeeper@127.0.0.1
        0_1   -       active  assigned         -  streamkeeper@127.0.0.1
        0_2   -       active  assigned         -  streamkeeper@127.0.0.1

        TOPIC   PARTITION  OFFSET  END  LAG  CLIENT
        orders          1      20   50   30  streamkeeper@127.0.0.1
        orders          0       4   10    6  streamkeeper@127.0.0.1
        orders          2      99    0    0  streamkeeper@127.0.0.1
    "]]
    .assert_eq(&rest.concat());

    // The member has not fetched partition 1 yet. Partition 2 has no commit either, but it is empty.
    commit_offsets(&mut client, "partial", "orders", &[4]).await;
    Member::join(server.bootstrap(), "partial", "m", "orders").await;
    let partial = top(server.http(), &["partial"]).expect("top succeeds");
    assert!(partial.contains("1 member; lag 6 (excludes 1 partition without a commit)\n"), "{partial}");

    let json = top(server.http(), &["--json", "--search", "MAIL"]).expect("top succeeds");
    let json: serde_json::Value = serde_json::from_str(&json).expect("valid JSON");
    assert_eq!(json["groups"]["rows"][0]["id"], "mailer");
    assert_eq!(top(server.http(), &["nobody"]), Err("streamkeeper: group nobody does not exist\n".to_owned()));
}
