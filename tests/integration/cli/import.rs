//! `streamkeeper import` copies a running broker into a data directory. Here the source is another Streamkeeper.

use std::path::{Path, PathBuf};
use std::process::Command;

use expect_test::expect;
use serde_json::{Value, json};
use streamkeeper::client::Client;
use tempfile::TempDir;

use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, delete_prefix, produce};
use crate::support::{Launcher, Process, expect_failure, http};

const TEST_CONTROL: (&str, &str) = ("test.control.enable", "true");
const AUTHORIZER: (&str, &str) = ("authorizer.class.name", "StandardAuthorizer");

struct Move {
    source: Process,
    client: Client,
    target: PathBuf,
    _dir: TempDir,
}

impl Move {
    async fn new(settings: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let launcher = Launcher::on(&dir.path().join("source")).argument("--dev").argument("--topic=orders:2").quiet();
        let source = settings.iter().fold(launcher, |launcher, (key, value)| launcher.set(key, value)).start();
        Self { client: connect(source.bootstrap()).await, source, target: dir.path().join("target"), _dir: dir }
    }

    fn command(&self, options: &[&str]) -> Command {
        import_command(&self.source, &self.target, options)
    }

    /// Returns the exit code and the report.
    fn import(&self, options: &[&str]) -> (i32, String) {
        let output = self.command(options).output().expect("the binary starts");
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        let report = String::from_utf8_lossy(&output.stdout).replace(&*self.target.to_string_lossy(), "DIR");
        (output.status.code().expect("an exit code"), report)
    }

    fn inject(&self, fault: &Value) {
        assert!(http::post(self.source.http(), "/test/v1/faults", fault).0 < 300);
    }

    fn start_target(&self) -> Process {
        let verified = streamkeeper().arg("verify").arg(&self.target).output().expect("the binary starts");
        assert!(verified.status.success(), "{verified:?}");
        Launcher::on(&self.target).set(AUTHORIZER.0, AUTHORIZER.1).set("super.users", "User:ANONYMOUS").quiet().start()
    }
}

fn streamkeeper() -> Command {
    Command::new(env!("CARGO_BIN_EXE_streamkeeper"))
}

fn import_command(source: &Process, target: &Path, options: &[&str]) -> Command {
    let mut command = streamkeeper();
    command.arg("import").arg(target).args(["-b", source.bootstrap()]).args(options);
    command
}

pub(super) fn tool(server: &Process, line: &str) -> String {
    let output = streamkeeper().args(line.split(' ')).args(["-b", server.bootstrap()]).output();
    let output = output.expect("the binary starts");
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// The offsets of the records in a partition of `orders`, as a `read_uncommitted` consumer sees them.
fn offsets(server: &Process, partition: i32) -> Vec<i64> {
    let lines =
        tool(server, &format!("consume orders --partition {partition} --json --isolation-level read_uncommitted"));
    let offset = |line: &str| serde_json::from_str::<Value>(line).ok()?.get("offset")?.as_i64();
    lines.lines().map(|line| offset(line).expect("a record")).collect()
}

#[tokio::test]
async fn first_start_of_a_copy_reports_no_lost_writes() {
    let it = Move::new(&[]).await;
    assert_eq!(it.import(&[]).0, 0);
    let log = it.target.with_extension("log");
    Launcher::on(&it.target).log(&log).start().terminate();
    let log = std::fs::read_to_string(log).expect("the log exists");
    assert!(log.contains("leader_epoch") && !log.contains("rollback"), "{log}");
}

#[tokio::test]
async fn import_continues_after_a_rejected_startup() {
    let mut it = Move::new(&[AUTHORIZER, ("super.users", "User:ANONYMOUS")]).await;
    tool(&it.source, "acls --add --allow-principal User:ann --operation Read --topic orders");
    let rejected = |launcher: Launcher| expect_failure(launcher.command().env("STREAMKEEPER_LOG", "off"));
    let launcher = || Launcher::on(&it.target).set(AUTHORIZER.0, AUTHORIZER.1);
    // A rejected startup also leaves no new data directory behind.
    assert!(rejected(launcher().argument("--topic=a:1:cleanup.policy=shred")).contains("Invalid value"));
    assert_eq!(it.import(&[]).0, 0);

    assert!(rejected(Launcher::on(&it.target)).contains("has ACLs"));
    for (option, expected) in [
        ("--topic=orders:3", "it has 2 partitions"),
        ("--topic=orders:2:retention.ms=5", "retention.ms is unset"),
        ("--topic=orders:2:compression.type=zip", "Invalid value"),
        ("--override=listeners=SSL://127.0.0.1:0", "ssl.keystore"),
    ] {
        let error = rejected(launcher().argument(option));
        assert!(error.contains(expected), "{option}: {error}");
    }
    produce(&mut it.client, "orders", 0, 2).await;
    assert_eq!(it.import(&[]).0, 0);
    assert_eq!(offsets(&it.start_target(), 0), [0, 1]);
}

#[tokio::test]
async fn copy_has_the_offsets_configs_groups_and_acls_but_no_aborted_record() {
    let mut it = Move::new(&[AUTHORIZER, ("super.users", "User:ANONYMOUS"), ("log.retention.ms", "-1")]).await;
    produce(&mut it.client, "orders", 0, 5).await;
    delete_prefix(&mut it.client, "orders", 0, 3).await;
    let mut producer = TxnProducer::new(it.source.bootstrap(), "job").await;
    for is_commit in [false, true, false] {
        assert_eq!((producer.write("orders", 0, 2).await, producer.end(is_commit).await), (0, 0));
    }
    produce(&mut it.client, "orders", 1, 4).await;
    delete_prefix(&mut it.client, "orders", 1, 4).await;
    commit_offsets(&mut it.client, "billing", "orders", &[9, 4]).await;
    for line in [
        "topics create empty:1:cleanup.policy=compact",
        "groups share --reset-offsets --group queue --topic orders --to-earliest --execute",
        "configs --alter --group billing --add-config consumer.session.timeout.ms=50000",
        "acls --add --allow-principal User:ann --operation Read --topic orders",
        "configs --alter --user ann --add-config producer_byte_rate=1000",
    ] {
        tool(&it.source, line);
    }

    let (code, report) = it.import(&[]);
    expect![[r"
        DIR has 2 topics, the offsets of 2 groups and 1 ACL
        copied and compared 7 new records (454 B)
        kept log.retention.ms=-1, which applies unless the broker sets it
        not copied: 1 quota by user; use `streamkeeper configs`
        not copied: the broker's own settings, such as listeners, PLAIN passwords and the authorizer
        the copy is complete: the source has not changed, and its groups have no members
    "]]
    .assert_eq(&report);
    assert_eq!(code, 0);

    let target = it.start_target();
    assert_eq!(offsets(&target, 0), [3, 4, 8, 9]);
    for line in ["groups describe billing", "groups describe queue", "acls list", "configs --describe --group billing"]
    {
        assert_eq!(tool(&target, line), tool(&it.source, line), "{line}");
    }
    assert!(tool(&target, "topics describe orders").contains("retention.ms=-1"));
    assert!(tool(&target, "topics describe empty").contains("cleanup.policy=compact"));
    let mut client = connect(target.bootstrap()).await;
    assert_eq!(produce(&mut client, "orders", 0, 1).await, (0, 14));
    assert_eq!(produce(&mut client, "orders", 1, 1).await, (0, 4));
    assert_eq!(offsets(&target, 0), [3, 4, 8, 9, 14]);
}

#[tokio::test]
async fn source_in_use_exits_with_3_and_the_next_run_copies_only_what_is_new() {
    let mut it = Move::new(&[]).await;
    tool(&it.source, "topics create again gone");
    for topic in ["orders", "again", "gone"] {
        produce(&mut it.client, topic, 0, 3).await;
    }
    let mut producer = TxnProducer::new(it.source.bootstrap(), "job").await;
    assert_eq!(producer.write("orders", 0, 2).await, 0);
    let member = Member::join(it.source.bootstrap(), "app", "m1", "orders").await;
    let (code, report) = it.import(&[]);
    assert_eq!(code, 3, "{report}");
    assert!(report.contains("compared 9 new records"), "{report}");
    assert!(report.contains("  an open transaction: topic orders\n  members: group app\n"), "{report}");

    member.leave().await;
    assert_eq!(producer.end(true).await, 0);
    assert_eq!(producer.commit_offset("billing", "orders", 1).await, 0);
    let (code, report) = it.import(&[]);
    assert!(code == 3 && report.contains("an open transaction with offsets: transactional id job"), "{report}");
    assert_eq!(producer.end(true).await, 0);
    tool(&it.source, "topics delete again gone");
    tool(&it.source, "topics create again");
    produce(&mut it.client, "again", 0, 1).await;
    delete_prefix(&mut it.client, "orders", 0, 1).await;
    let (code, report) = it.import(&[]);
    assert!(code == 0 && report.contains("compared 1 new record"), "{report}");

    let target = it.start_target();
    assert_eq!(offsets(&target, 0), [1, 2, 3, 4]);
    assert_eq!(tool(&target, "topics list"), "again\norders\n");
    assert_eq!(tool(&target, "consume again").lines().count(), 1);
    assert!(expect_failure(&mut it.command(&[])).contains("is in use"));
    assert_eq!(target.terminate(), Some(0));
    assert!(expect_failure(&mut it.command(&[])).contains("has been used by a broker"));
}

#[tokio::test]
async fn records_that_the_source_deletes_between_two_runs_leave_a_gap() {
    let mut it = Move::new(&[]).await;
    produce(&mut it.client, "orders", 0, 2).await;
    assert_eq!(it.import(&[]).0, 0);
    produce(&mut it.client, "orders", 0, 3).await;
    produce(&mut it.client, "orders", 0, 3).await;
    delete_prefix(&mut it.client, "orders", 0, 6).await;
    assert_eq!(it.import(&[]).0, 0);
    assert_eq!(offsets(&it.start_target(), 0), [6, 7]);
}

#[tokio::test]
async fn compacted_topic_is_copied_again_once_its_tombstones_may_be_gone() {
    let mut it = Move::new(&[]).await;
    produce(&mut it.client, "orders", 0, 2).await;
    tool(&it.source, "configs --alter --topic orders --add-config cleanup.policy=compact");
    assert!(it.import(&[]).1.contains("compared 2 new records"));
    assert!(it.import(&[]).1.contains("compared 0 new records"));
    tool(&it.source, "configs --alter --topic orders --add-config delete.retention.ms=0");
    assert!(it.import(&[]).1.contains("compared 2 new records"));
    assert_eq!(offsets(&it.start_target(), 0), [0, 1]);
}

#[tokio::test]
async fn failed_run_leaves_a_directory_that_no_broker_opens_and_the_next_run_completes() {
    let mut it = Move::new(&[]).await;
    produce(&mut it.client, "orders", 0, 2).await;
    assert_eq!(it.import(&[]).0, 0);
    // A run that is killed has removed FORMAT, and has written past its last checkpoint.
    let progress = std::fs::read(it.target.join("IMPORT")).expect("the file exists");
    produce(&mut it.client, "orders", 0, 3).await;
    produce(&mut it.client, "orders", 1, 1).await;
    assert_eq!(it.import(&[]).0, 0);
    std::fs::write(it.target.join("IMPORT"), progress).expect("the file is written");
    std::fs::remove_file(it.target.join("FORMAT")).expect("the file exists");

    assert!(expect_failure(&mut Launcher::on(&it.target).command()).contains("repeat `streamkeeper import`"));
    assert!(it.import(&[]).1.contains("compared 4 new records"));
    let target = it.start_target();
    assert_eq!([offsets(&target, 0), offsets(&target, 1)], [vec![0, 1, 2, 3, 4], vec![0]]);
}

#[tokio::test]
async fn selection_has_only_its_topics_and_their_groups() {
    let mut it = Move::new(&[]).await;
    tool(&it.source, "topics create other");
    commit_offsets(&mut it.client, "billing", "orders", &[0]).await;
    commit_offsets(&mut it.client, "audit", "other", &[0]).await;
    assert!(expect_failure(&mut it.command(&["--topic", "ordrs"])).contains("has no topic ordrs"));
    assert!(!it.target.exists());
    assert!(it.import(&["--topic", "orders"]).1.starts_with("DIR has 1 topic, the offsets of 1 group and 0 ACLs\n"));

    let other = Move::new(&[]).await;
    assert!(expect_failure(&mut import_command(&other.source, &it.target, &[])).contains("a copy of another cluster"));
    assert_eq!(tool(&it.start_target(), "topics list"), "orders\n");
}

#[tokio::test]
async fn source_that_hides_a_topic_is_not_copied() {
    let it = Move::new(&[AUTHORIZER, ("allow.everyone.if.no.acl.found", "true")]).await;
    tool(&it.source, "acls --add --allow-principal User:ann --operation Read --topic orders");
    assert!(expect_failure(&mut it.command(&[])).contains("the source may hide topics"));
}

#[tokio::test]
async fn files_of_a_run_that_stored_no_progress_do_not_stop_the_next() {
    let it = Move::new(&[]).await;
    std::fs::create_dir(&it.target).expect("the directory is created");
    for name in ["LOCK", "IMPORT.new", "notes"] {
        std::fs::write(it.target.join(name), "").expect("the file is written");
    }
    assert!(expect_failure(&mut it.command(&[])).contains("not empty"));
    std::fs::remove_file(it.target.join("notes")).expect("the file exists");
    assert_eq!(it.import(&[]).0, 0);
}

#[tokio::test]
async fn copy_keeps_the_retention_of_the_source() {
    let mut it = Move::new(&[("offsets.retention.minutes", "525600"), ("log.retention.hours", "8760")]).await;
    commit_offsets(&mut it.client, "monthly", "orders", &[0]).await;
    let (code, report) = it.import(&[]);
    assert!(code == 0 && report.contains("kept offsets.retention.minutes=525600"), "{report}");

    let target = Launcher::on(&it.target).set(TEST_CONTROL.0, TEST_CONTROL.1).quiet().start();
    tool(&target, "topics create later");
    produce(&mut connect(target.bootstrap()).await, "later", 0, 1).await;
    assert_eq!(http::post(target.http(), "/test/v1/clock", &json!({ "advance_ms": 12 * 86_400_000 })).0, 200);
    assert_eq!(tool(&target, "groups export-offsets monthly"), "orders,0,0\n");
    assert_eq!(tool(&target, "consume later").lines().count(), 1);
}

#[tokio::test]
async fn copy_is_incomplete_while_an_internal_partition_has_no_leader() {
    for topic in ["__consumer_offsets", "__transaction_state", "__share_group_state"] {
        let it = Move::new(&[TEST_CONTROL]).await;
        tool(&it.source, &format!("topics create {topic}"));
        it.inject(&json!({ "api": "Metadata", "topic": topic, "error": "LEADER_NOT_AVAILABLE", "times": 1000 }));
        let (code, report) = it.import(&[]);
        assert!(code == 3 && report.contains(&format!("may be missing: partition {topic}-0")), "{report}");
    }
}

#[tokio::test]
async fn topics_of_the_brokers_and_their_groups_are_left_out_unless_they_are_named() {
    let mut it = Move::new(&[]).await;
    tool(&it.source, "topics create __remote_log_metadata __amazon_msk_canary __debezium-heartbeat.shop");
    commit_offsets(&mut it.client, "canary", "__amazon_msk_canary", &[0]).await;
    let _member = Member::join(it.source.bootstrap(), "canary", "m1", "__amazon_msk_canary").await;
    let (code, report) = it.import(&["--topic", "__remote_log_metadata"]);
    assert!(code == 0 && report.starts_with("DIR has 1 topic"), "{report}");
    let (code, report) = it.import(&[]);
    assert_eq!(code, 0, "{report}");
    for topic in ["__remote_log_metadata", "__amazon_msk_canary"] {
        assert!(report.contains(&format!("not copied: topic {topic},")), "{report}");
    }
    assert_eq!(tool(&it.start_target(), "topics list"), "__debezium-heartbeat.shop\norders\n");
}

#[tokio::test]
async fn topic_that_vanishes_during_a_run_is_named_and_the_others_are_copied() {
    for (api, error) in [("ListOffsets", "UNKNOWN_TOPIC_OR_PARTITION"), ("Fetch", "UNKNOWN_TOPIC_ID")] {
        let mut it = Move::new(&[TEST_CONTROL]).await;
        tool(&it.source, "topics create gone");
        for topic in ["gone", "orders"] {
            produce(&mut it.client, topic, 0, 2).await;
        }
        it.inject(&json!({ "api": api, "topic": "gone", "error": error }));
        let (code, report) = it.import(&["--topic", "gone", "--topic", "orders"]);
        assert!(code == 3 && report.contains("  deleted: topic gone\n"), "{api}: {report}");
        assert_eq!(offsets(&it.start_target(), 0), [0, 1]);
    }
}
