//! `streamkeeper export` copies a running broker to a cluster. Here the target is another Streamkeeper.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::process::{Command, Stdio};

use expect_test::expect;
use serde_json::{Value, json};
use streamkeeper::Clock;
use streamkeeper::client::Client;
use tempfile::TempDir;

use super::import::tool;
use crate::support::kafka::{Member, TxnProducer, commit_offsets, connect, delete_prefix, produce};
use crate::support::{Launcher, Process, expect_failure, http};

const AUTHORIZER: [(&str, &str); 2] =
    [("authorizer.class.name", "StandardAuthorizer"), ("super.users", "User:ANONYMOUS")];
const FOREIGN: &str = "orders-0 has records that this export has not written";
const DAY_MS: i64 = 86_400_000;

struct Move {
    source: Process,
    target: Process,
    client: Client,
    dir: TempDir,
}

impl Move {
    async fn new(source: &[(&str, &str)], target: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let start = |name, settings: &[(&str, &str)]| {
            let launcher = Launcher::on(&dir.path().join(name)).argument("--dev").argument("--test-control").quiet();
            settings.iter().fold(launcher, |launcher, (key, value)| launcher.set(key, value)).start()
        };
        let (source, target) = (start("source", source), start("target", target));
        tool(&source, "topics create orders:2");
        Self { client: connect(source.bootstrap()).await, source, target, dir }
    }

    fn command(&self, options: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(["export", "-b", self.source.bootstrap(), "--target-bootstrap-server", self.target.bootstrap()]);
        command.args(options);
        command
    }

    /// Returns the report of a run that must exit with this code.
    #[track_caller]
    fn export(&self, code: i32, options: &[&str]) -> String {
        let output = self.command(options).output().expect("the binary starts");
        assert!(output.status.code() == Some(code) && output.stderr.is_empty(), "{output:?}");
        // The cluster id and the size differ between runs.
        let varying = regex::Regex::new(r"(export-)\S+| \(\d+ B\)").expect("a regex");
        varying.replace_all(&String::from_utf8_lossy(&output.stdout), "$1").into_owned()
    }

    #[track_caller]
    fn assert_refused(&self, options: &[&str], reason: &str) {
        let error = expect_failure(&mut self.command(options));
        assert!(error.contains(reason), "{error}");
    }

    /// Produces JSON records to the source, with these operands and options.
    fn write(&self, options: &str, records: impl IntoIterator<Item = Value>) {
        let path = self.dir.path().join("records");
        let lines = records.into_iter().fold(String::new(), |mut lines, record| {
            writeln!(lines, "{record}").expect("a string grows");
            lines
        });
        fs::write(&path, lines).expect("the file is written");
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(["produce", "--json", "-b", self.source.bootstrap()]).args(options.split(' '));
        assert!(command.stdin(File::open(path).expect("the file exists")).status().expect("it starts").success());
    }

    /// Writes one batch to partition 0, with a record for each character as its key.
    fn write_keys(&self, topic: &str, keys: &str) {
        self.write(&format!("{topic} -p 0"), keys.chars().map(|key| json!({"key": key, "value": keys})));
    }

    fn compact(&self, topic: &str, remaining: usize) {
        for _ in 0..100 {
            if records(&self.source, topic).len() == remaining {
                return;
            }
            assert_eq!(http::post(self.source.http(), "/test/v1/clock", &json!({"advance_ms": 20_000})).0, 200);
        }
        panic!("{topic} is not compacted: {:?}", records(&self.source, topic));
    }

    #[track_caller]
    fn assert_same(&self, options: &str) {
        let [source, target] = [&self.source, &self.target].map(|server| records(server, options));
        assert!(!source.is_empty() && source.len() == target.len(), "{} and {} records", source.len(), target.len());
        assert_eq!(source.iter().zip(&target).find(|(source, target)| source != target), None);
    }
}

/// The committed records that `consume` prints, by partition and without their offsets.
fn records(server: &Process, options: &str) -> Vec<Value> {
    let lines = tool(server, &format!("consume {options} --json --isolation-level read_committed"));
    let fields = |line| {
        let record: Value = serde_json::from_str(line).expect("a record");
        json!(
            ["partition", "key", "key_base64", "value", "value_base64", "headers", "timestamp"]
                .map(|field| record.get(field))
        )
    };
    let mut records: Vec<_> = lines.lines().map(fields).collect();
    records.sort_by_key(|record| record[0].as_i64());
    records
}

/// Returns the fault's id.
fn inject(server: &Process, fault: &Value) -> Value {
    let (status, added) = http::post(server.http(), "/test/v1/faults", fault);
    assert_eq!(status, 200, "{added}");
    added.get("id").expect("the fault has an id").clone()
}

#[tokio::test]
async fn copy_has_the_configs_groups_and_acls_but_no_aborted_record() {
    let mut it = Move::new(&AUTHORIZER, &[AUTHORIZER[0], AUTHORIZER[1], ("log.retention.ms", "3600000")]).await;
    produce(&mut it.client, "orders", 0, 5).await;
    delete_prefix(&mut it.client, "orders", 0, 3).await;
    let mut producer = TxnProducer::new(it.source.bootstrap(), "job").await;
    for is_commit in [false, true, false] {
        assert_eq!((producer.write("orders", 0, 2).await, producer.end(is_commit).await), (0, 0));
    }
    produce(&mut it.client, "orders", 1, 4).await;
    delete_prefix(&mut it.client, "orders", 1, 4).await;
    commit_offsets(&mut it.client, "billing", "orders", &[9, 4]).await;
    commit_offsets(&mut it.client, "in-aborted", "orders", &[6, 0]).await;
    commit_offsets(&mut it.client, "at-end", "orders", &[14]).await;
    for line in [
        "topics create billing-sums-changelog:1:cleanup.policy=compact,unclean.leader.election.enable=true",
        "groups share --reset-offsets --group queue --topic orders --to-earliest --execute",
        "configs --alter --group billing --add-config consumer.session.timeout.ms=50000",
        "acls --add --allow-principal User:ann --operation Read --topic orders",
        "configs --alter --user ann --add-config producer_byte_rate=1000",
    ] {
        tool(&it.source, line);
    }

    expect![[r"
        the target has 2 topics, the offsets of 4 groups and 1 ACL
        copied and compared 4 new records
        not copied: unclean.leader.election.enable=true of topic billing-sums-changelog, because the target's own value suits its replication
        not copied: 1 quota by user; use `streamkeeper configs`
        not copied: the broker's own settings, such as listeners, PLAIN passwords and the authorizer
        not copied: any schemas; use `streamkeeper copy-schemas`
        the copy is complete: the source has not changed, and its groups have no members
        after the move, you can delete the export's progress: topic __streamkeeper-export- on the target
        before the clients start: delete the local state of the Kafka Streams application billing on every instance, because it has the source's offsets
    "]].assert_eq(&it.export(0, &[]));
    it.assert_same("orders");
    assert_eq!(tool(&it.target, "consume orders --isolation-level read_uncommitted").lines().count(), 4);
    let offsets =
        ["billing", "in-aborted", "at-end"].map(|id| tool(&it.target, &format!("groups export-offsets {id}")));
    assert_eq!(offsets, ["orders,0,3\norders,1,0\n", "orders,0,2\norders,1,0\n", "orders,0,4\n"]);
    for line in ["acls list", "configs --describe --group billing"] {
        assert_eq!(tool(&it.target, line), tool(&it.source, line), "{line}");
    }
    assert!(tool(&it.target, "groups describe queue").contains("orders"));
    let changelog = tool(&it.target, "topics describe billing-sums-changelog");
    assert!(
        changelog.contains("cleanup.policy=compact") && changelog.contains("retention.ms=604800000"),
        "{changelog}"
    );
    assert!(!changelog.contains("message.timestamp"), "{changelog}");
}

#[tokio::test]
async fn records_keep_their_contents_and_times_with_every_codec_and_batch_size() {
    let it = Move::new(&[], &[("log.message.timestamp.type", "LogAppendTime"), ("compression.type", "gzip")]).await;
    tool(&it.source, "topics create stamped:1:message.timestamp.type=LogAppendTime large:1:max.message.bytes=4000000");
    let old = Clock::system().wall().0 - 2 * DAY_MS;
    let noise =
        |seed: u64| format!("{:x}", seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(23).wrapping_mul(seed | 1));
    let value = |seed: u64| (0..60).map(|part| noise(seed * 60 + part)).collect::<String>();
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let small = [
            json!({"key": null, "value": "", "timestamp": old}),
            json!({"key": "", "value": null, "headers": [{"key": "a", "value": null}, {"key": "a", "value": codec}]}),
        ];
        it.write(&format!("orders -p 0 -z {codec}"), small);
        it.write(&format!("orders -p 1 -z {codec}"), (0..700).map(|seed| json!({"value": value(seed)})));
    }
    it.write("stamped", (0..400).map(|seed| json!({"value": value(seed), "timestamp": old})));
    it.write("large", [json!({"value": "x".repeat(3_000_000)})]);
    // Configs that the stored records no longer meet.
    tool(&it.source, "configs set topic orders cleanup.policy=compact max.message.bytes=500000");
    tool(&it.source, "configs set topic orders message.timestamp.before.max.ms=1000 min.compaction.lag.ms=999999999");
    tool(&it.source, "configs set topic large max.message.bytes=1000000");

    it.assert_refused(&[], "raise the topic's max.message.bytes on the source");
    tool(&it.source, "configs set topic large max.message.bytes=4000000");
    it.export(0, &[]);
    it.write_keys("stamped", "ab");
    it.export(0, &[]);
    for topic in ["orders", "stamped", "large"] {
        it.assert_same(topic);
    }
    assert!(tool(&it.target, "topics describe orders").contains("message.timestamp.type=CreateTime"));
    assert!(!tool(&it.target, "topics describe stamped").contains("CreateTime"));
}

#[tokio::test]
async fn source_in_use_exits_with_3_and_the_next_run_copies_only_what_is_new() {
    let mut it = Move::new(&[], &[]).await;
    tool(&it.source, "topics create gone");
    it.write_keys("orders", "abc");
    commit_offsets(&mut it.client, "billing", "orders", &[1]).await;
    let mut producer = TxnProducer::new(it.source.bootstrap(), "job").await;
    assert_eq!(producer.write("orders", 0, 2).await, 0);
    let member = Member::join(it.source.bootstrap(), "app", "m1", "orders").await;
    let report = it.export(3, &[]);
    assert!(report.contains("compared 3 new records"), "{report}");
    assert!(report.contains("  an open transaction: topic orders\n  members: group app\n"), "{report}");
    assert!(!tool(&it.target, "groups list").contains("billing"));

    // The target forgets the export's producer.
    assert_eq!(http::post(it.target.http(), "/test/v1/clock", &json!({"advance_ms": 3 * DAY_MS})).0, 200);
    member.leave().await;
    assert_eq!(producer.end(true).await, 0);
    delete_prefix(&mut it.client, "orders", 0, 1).await;
    commit_offsets(&mut it.client, "billing", "orders", &[2]).await;
    tool(&it.source, "topics delete gone");
    tool(&it.source, "topics --alter --topic orders --partitions 3");
    produce(&mut it.client, "orders", 2, 1).await;
    let report = it.export(0, &[]);
    assert!(
        report.contains("compared 3 new records") && report.contains("delete topic gone on the target"),
        "{report}"
    );
    assert!(it.export(0, &[]).contains("compared 0 new records"));
    it.assert_same("orders");
    assert_eq!(tool(&it.target, "groups export-offsets billing"), "orders,0,2\n");
}

#[tokio::test]
async fn offsets_are_translated_across_compaction_before_and_after_a_run() {
    let mut it = Move::new(&[], &[]).await;
    tool(&it.source, "topics create table:1:cleanup.policy=compact,segment.ms=1,min.cleanable.dirty.ratio=0");
    it.write_keys("table", "abacdb");
    it.write_keys("table", "x");
    it.compact("table", 5);
    let member = Member::join(it.source.bootstrap(), "app", "m1", "orders").await;
    it.export(3, &[]);
    member.leave().await;

    // The target has the offsets 2 to 6. The source now loses 4, which is after both committed offsets.
    it.write_keys("table", "d");
    it.write_keys("table", "y");
    it.compact("table", 6);
    commit_offsets(&mut it.client, "in-gap", "table", &[1]).await;
    commit_offsets(&mut it.client, "at-c", "table", &[3]).await;
    it.export(0, &[]);
    let offsets = ["in-gap", "at-c"].map(|id| tool(&it.target, &format!("groups export-offsets {id}")));
    assert_eq!(offsets, ["table,0,0\n", "table,0,1\n"]);

    tool(&it.source, "configs set topic table delete.retention.ms=0");
    it.write_keys("table", "zz");
    it.write_keys("table", "w");
    it.compact("table", 8);
    it.assert_refused(&[], "may have removed a tombstone");
    tool(&it.target, "topics delete table");
    it.export(0, &[]);
    it.assert_same("table");
}

#[tokio::test]
async fn killed_runs_resume_without_loss_or_duplicates() {
    let mut it = Move::new(&[], &[]).await;
    // A run is killed while it reads its batches back, or after it has written only some of them.
    for (round, api) in ["Fetch", "Produce", "Produce"].into_iter().enumerate() {
        // A batch ends where the codec changes.
        for codec in ["none", "lz4", "zstd"] {
            it.write(&format!("orders -z {codec}"), (0..20).map(|key| json!({"key": key.to_string(), "value": round})));
        }
        let fault = inject(
            &it.target,
            &json!({"api": api, "topic": "orders", "error": "REQUEST_TIMED_OUT", "processed": api == "Produce", "times": 100_000}),
        );
        let mut export = it.command(&[]).stderr(Stdio::null()).spawn().expect("the binary starts");
        let (status, _) = http::get(it.target.http(), &format!("/test/v1/faults/{fault}/wait")).expect("a response");
        assert_eq!(status, 200);
        export.kill().expect("the export runs");
        assert_eq!(export.wait().expect("it ends").code(), None);
        assert!(http::json(it.target.http(), "DELETE", "/test/v1/faults", "").0 < 300);
    }
    assert!(records(&it.target, "orders").len() < 180);

    commit_offsets(&mut it.client, "billing", "orders", &[17, 40]).await;
    inject(&it.target, &json!({"api": "Produce", "lost_response": true, "times": 3}));
    inject(&it.target, &json!({"api": "Fetch", "error": "NOT_LEADER_OR_FOLLOWER", "times": 3}));
    it.export(0, &[]);
    it.assert_same("orders");
    assert_eq!(tool(&it.target, "groups export-offsets billing"), "orders,0,17\norders,1,40\n");
}

#[tokio::test]
async fn records_of_another_writer_are_refused() {
    let mut it = Move::new(&[], &[]).await;
    let mut other = connect(it.target.bootstrap()).await;
    produce(&mut it.client, "orders", 0, 2).await;
    tool(&it.target, "topics create orders:2");
    produce(&mut other, "orders", 0, 2).await;
    it.assert_refused(&[], FOREIGN);
    assert_eq!(tool(&it.target, "topics list"), "orders\n");

    // The foreign batch has the size of one that the journal has announced.
    tool(&it.target, "topics delete orders");
    inject(&it.target, &json!({"api": "Produce", "topic": "orders", "error": "TOPIC_AUTHORIZATION_FAILED"}));
    it.assert_refused(&[], "TOPIC_AUTHORIZATION_FAILED");
    produce(&mut other, "orders", 0, 2).await;
    it.assert_refused(&[], FOREIGN);

    tool(&it.target, "topics delete orders");
    it.export(0, &[]);
    it.assert_same("orders");
    produce(&mut other, "orders", 0, 1).await;
    it.assert_refused(&[], FOREIGN);
}

#[tokio::test]
async fn group_that_is_used_on_the_target_is_not_moved_back() {
    let mut it = Move::new(&[], &[]).await;
    produce(&mut it.client, "orders", 0, 3).await;
    commit_offsets(&mut it.client, "billing", "orders", &[1]).await;
    it.export(0, &[]);
    let member = Member::join(it.target.bootstrap(), "billing", "m1", "orders").await;
    it.assert_refused(&[], "target cluster: group billing has members");
    member.leave().await;
    commit_offsets(&mut connect(it.target.bootstrap()).await, "billing", "orders", &[3]).await;
    it.assert_refused(&[], "group billing has read further in orders-0");
    assert_eq!(tool(&it.target, "groups export-offsets billing"), "orders,0,3\n");
}

#[tokio::test]
async fn unsuitable_target_is_refused_before_any_change() {
    let mut it = Move::new(&[], &[]).await;
    it.assert_refused(&["--topic", "ordrs"], "has no topic ordrs");
    tool(&it.target, "topics create orders:1");
    it.assert_refused(&["--replication-factor", "3"], "topic orders has the replication factor 1");
    tool(&it.target, "topics --alter --topic orders --partitions 3");
    it.assert_refused(&[], "topic orders has 3 partitions, and 2 on the source");
    assert_eq!(tool(&it.target, "topics list"), "orders\n");
    let mut itself = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    itself.args(["export", "-b", it.source.bootstrap(), "--target-bootstrap-server", it.source.bootstrap()]);
    assert!(expect_failure(&mut itself).contains("this is the source itself"));

    tool(&it.target, "topics delete orders");
    produce(&mut it.client, "orders", 0, 1).await;
    it.export(0, &[]);
    tool(&it.source, "topics delete orders");
    tool(&it.source, "topics create orders:2");
    it.assert_refused(&[], "the records of an earlier topic of that name");
}

#[tokio::test]
async fn application_gets_its_offsets_only_with_all_of_its_state() {
    let mut it = Move::new(&[], &[]).await;
    tool(&it.source, "topics create app-a-changelog app-b-changelog");
    commit_offsets(&mut it.client, "app", "orders", &[0]).await;
    assert!(it.export(0, &["--topic", "orders"]).contains("not copied: group app, whose offsets need its state"));
    assert!(!tool(&it.target, "groups list").contains("app"));
    it.assert_refused(&["--topic", "orders", "--topic", "app-a-changelog"], "also needs its topic app-b-changelog");
    it.export(0, &["--topic", "orders", "--topic", "app-a-changelog", "--topic", "app-b-changelog"]);
    assert_eq!(tool(&it.target, "groups export-offsets app"), "orders,0,0\n");
}

#[tokio::test]
async fn report_names_what_the_target_does_not_get() {
    let target =
        [AUTHORIZER[0], AUTHORIZER[1], ("durability", "relaxed"), ("group.consumer.max.session.timeout.ms", "46000")];
    let mut it = Move::new(&AUTHORIZER, &target).await;
    tool(&it.target, "topics create payroll");
    it.write(
        "orders -p 0 --ignore-retention",
        [json!({"value": "old", "timestamp": Clock::system().wall().0 - 8 * DAY_MS})],
    );
    commit_offsets(&mut it.client, "billing", "orders", &[1]).await;
    for line in [
        "topics create other",
        "configs set topic orders flush.ms=5",
        "configs set group billing consumer.session.timeout.ms=50000",
        "acls --add --allow-principal User:ann --operation Read --topic orders --topic other --topic * --group billing",
    ] {
        tool(&it.source, line);
    }
    expect![[r"
        the target has 1 topic, the offsets of 1 group and 2 ACLs
        copied and compared 1 new record
        not copied: flush.ms=5 of topic orders, which the target does not support
        not copied: consumer.session.timeout.ms=50000 of group billing, which the target does not support
        not copied: 1 ACL on *, which would also affect the target's other users; use `streamkeeper acls`
        not copied: 1 ACL on neither the named topics nor their groups
        not copied: the broker's own settings, such as listeners, PLAIN passwords and the authorizer
        not copied: any schemas; use `streamkeeper copy-schemas`
        the copy is complete: the source has not changed, and its groups have no members
        after the move, you can delete the export's progress: topic __streamkeeper-export- on the target
        before the clients start: topic orders has records that are older than its retention.ms, which the target may delete once the copy is complete; to keep them, raise that config
    "]].assert_eq(&it.export(0, &["--topic", "orders"]));
    assert!(!tool(&it.target, "topics list").contains("other") && !tool(&it.target, "acls list").contains("name=*"));
}
