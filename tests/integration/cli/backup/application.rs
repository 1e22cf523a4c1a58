//! `restore --group` for Kafka Streams applications.

use serde_json::json;
use streamkeeper::client::admin::{CommittedOffset, TopicPartition};
use streamkeeper::client::{Admin, AdminOptions};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::JoinGroupRequest;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::TopicInfo;
use streamkeeper::types::ErrorCode;

use super::undo::records;
use super::{Host, with_address};
use crate::support::kafka::{Member, call, commit_offsets, connect, delete_prefix};
use crate::support::{Process, http};

const CHANGELOG: &str = "shop-counts-changelog";
const REPARTITION: &str = "shop-keys-repartition";
/// The offset metadata of Kafka Streams, with a partition time.
const METADATA: &str = "AgAAAYvP5WgA";
const RESTORE: &str = "at restore copies --group shop";

/// The application `shop` with the classic protocol, which has kept running after a backup.
struct Shop {
    broker: Process,
    host: Host,
    admin: Admin,
    backed_up: Vec<String>,
}

impl Shop {
    async fn start() -> Self {
        let host = Host::new();
        let broker = host.launcher("data").set("test.control.enable", "true").start();
        let admin = Admin::connect(&[broker.bootstrap()], AdminOptions::default()).await.expect("the broker listens");
        let mut shop = Self { broker, host, admin, backed_up: Vec::new() };
        shop.run(&format!("at topics create {CHANGELOG}:1:cleanup.policy=compact; seq 5 | at produce orders"));
        shop.run(&format!("echo ann:3 | at produce {CHANGELOG} -K :; seq 4 | at produce {REPARTITION}"));
        delete_prefix(&mut connect(shop.broker.bootstrap()).await, REPARTITION, 0, 2).await;
        shop.commit("shop", &[("orders", 4), (REPARTITION, 3)]).await;
        shop.commit("billing", &[("orders", 1)]).await;
        shop.run("sk backup copies");
        shop.backed_up = shop.state().await;

        shop.run(&format!("echo ann:5 | at produce {CHANGELOG} -K :; echo 5 | at produce {REPARTITION}"));
        shop.commit("shop", &[("orders", 5), (REPARTITION, 5)]).await;
        shop
    }

    fn run(&self, script: &str) -> String {
        self.host.run_at(&self.broker, script)
    }

    async fn commit(&mut self, group: &str, offsets: &[(&str, i64)]) {
        let offsets = offsets.iter().map(|(topic, offset)| {
            let committed = CommittedOffset { metadata: METADATA.to_owned(), ..CommittedOffset::new(*offset) };
            (TopicPartition::new(*topic, 0), committed)
        });
        let results = self.admin.alter_offsets(group, &offsets.collect()).await.expect("the broker responds");
        assert!(results.values().all(Result::is_ok));
    }

    /// The records of the changelog, and those that the application has yet to process.
    async fn state(&mut self) -> Vec<String> {
        let mut state = records(&self.host, &self.broker, CHANGELOG);
        for (partition, committed) in self.admin.group_offsets("shop", false).await.expect("the broker responds") {
            let pending = self.run(&format!("at consume {} --from {}", partition.topic, committed.offset));
            state.push(format!("{partition} {} {pending}", committed.metadata));
        }
        state
    }

    #[track_caller]
    fn assert_refused(&self, script: &str, expected: &str) {
        let describe = "at topics --describe; at groups export-offsets shop; at configs describe group shop";
        let before = self.run(describe);
        let error = self.run(&format!("! {script} 2>&1"));
        assert!(error.contains(expected) && error.contains("Nothing was changed"), "{error}");
        assert_eq!(self.run(describe), before);
    }

    /// Whether the broker rejects a member, with the classic protocol and with the streams protocol.
    async fn is_blocked(&self) -> [bool; 2] {
        let mut client = connect(self.broker.bootstrap()).await;
        let classic = message!(JoinGroupRequest {
            group_id: "shop".into(),
            session_timeout_ms: 1,
            protocol_type: "consumer".into(),
            protocols: vec![message!(JoinGroupRequestProtocol { name: "stream".into() })],
        });
        // Both requests are invalid, so that no member joins.
        let streams = Member::join_request("shop", "", "orders");
        [call!(client, JoinGroup 7, classic).error_code, call!(client, StreamsGroupHeartbeat 0, streams).error_code]
            .map(|code| code == ErrorCode::PolicyViolation.code())
    }
}

#[tokio::test]
async fn application_comes_back_whole_and_other_topics_stay() {
    let mut shop = Shop::start().await;
    // A store and an input that were added after the backup, and the topics of the application `shop-eu`.
    shop.run("for topic in shop-sums-changelog refunds shop-eu-counts-changelog; do echo 1 | at produce $topic; done");
    shop.commit("shop", &[("refunds", 1)]).await;
    shop.commit("shop-eu", &[("orders", 5)]).await;
    let newer = shop.state().await;
    assert!(shop.run(&format!("{RESTORE} --dry-run")).contains("would delete the current internal topic shop-sums"));
    assert_eq!(shop.state().await, newer);

    for _ in 0..2 {
        let report = shop.run(RESTORE);
        assert!(report.contains("delete the directory shop in the state.dir of each instance"), "{report}");
        assert_eq!(shop.state().await, shop.backed_up);
    }
    let topics = format!("orders\nrefunds\n{CHANGELOG}\nshop-eu-counts-changelog\n{REPARTITION}\n");
    assert_eq!(shop.run("at topics list"), topics);
    assert!(shop.run(&format!("at configs describe topic {CHANGELOG}")).contains("compact"));
}

#[tokio::test]
async fn interrupted_restore_admits_no_member_until_it_is_repeated() {
    let mut shop = Shop::start().await;
    assert_eq!(shop.is_blocked().await, [false; 2]);
    let restore = with_address(&shop.broker, RESTORE);
    for api in ["DeleteTopics", "CreateTopics", "Produce", "OffsetCommit"] {
        let fault = json!({"api": api, "times": 1, "error": "POLICY_VIOLATION"});
        assert_eq!(http::post(shop.broker.http(), "/test/v1/faults", &fault).0, 200);
        shop.host.assert_fails(&restore, "run the command again with --number 1");
        assert_eq!(shop.is_blocked().await, [true; 2], "{api}");
        shop.run(RESTORE);
        assert_eq!((shop.is_blocked().await, shop.state().await), ([false; 2], shop.backed_up.clone()), "{api}");
    }

    shop.run("at configs set group shop restore.unfinished=1; sk backup copies");
    shop.assert_refused(RESTORE, "backup 2 was taken during an unfinished restore of group shop");
}

#[tokio::test]
async fn part_of_an_application_is_refused_and_its_deleted_input_comes_back_with_it() {
    let mut shop = Shop::start().await;
    let advice = "pass --group shop and no --topic";
    shop.assert_refused(&format!("{RESTORE} --topic orders"), advice);
    shop.run("at topics delete orders");
    shop.assert_refused("at restore copies --topic orders", advice);
    shop.run("echo other | at produce orders");
    shop.assert_refused(RESTORE, "To keep the old and the new records");
    shop.run(&format!("at topics delete orders {CHANGELOG}"));
    shop.assert_refused(&format!("at restore copies --topic {CHANGELOG}"), advice);
    shop.run(&format!("at restore copies --topic {CHANGELOG} --as spare"));

    assert!(shop.run(RESTORE).contains("set the offset of group billing in orders-0 to 1\n"));
    assert_eq!(shop.state().await, shop.backed_up);
}

#[tokio::test]
async fn applications_that_share_a_deleted_input_are_restored_together() {
    let mut shop = Shop::start().await;
    shop.run("echo 1 | at produce billing-sums-changelog; sk backup copies");
    let backed_up = shop.state().await;
    shop.run("echo 2 | at produce billing-sums-changelog; at topics delete orders");
    shop.assert_refused(RESTORE, "pass --group billing");
    shop.run(&format!("{RESTORE} --group billing"));
    assert_eq!((shop.state().await, shop.run("at consume billing-sums-changelog")), (backed_up, "1\n".to_owned()));
}

#[tokio::test]
async fn application_is_not_rolled_back_while_it_runs_or_without_its_input() {
    let shop = Shop::start().await;
    let member = Member::join(shop.broker.bootstrap(), "shop", "member", "orders").await;
    shop.assert_refused(RESTORE, "has members");
    member.leave().await;
    delete_prefix(&mut connect(shop.broker.bootstrap()).await, "orders", 0, 5).await;
    shop.assert_refused(RESTORE, "must continue at offset 4 of orders-0, but the nearest is now 5");
    assert!(shop.run(&format!("{RESTORE} --give-up")).contains("group shop in orders-0 to 5\n"));
}

#[tokio::test]
async fn topic_is_deleted_only_if_more_than_its_name_makes_it_internal() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    let write = "for topic in orders shop-counts-changelog plain-audit-changelog; do echo 1 | at produce $topic; done";
    host.run_at(&broker, write);
    let mut client = connect(broker.bootstrap()).await;
    for group in ["shop", "plain"] {
        commit_offsets(&mut client, group, "orders", &[1]).await;
    }
    let mut request = Member::join_request("shop", "member", "orders");
    let changelog = message!(TopicInfo { name: CHANGELOG.into() });
    request.topology.as_mut().unwrap().subtopologies[0].state_changelog_topics = vec![changelog];
    let mut member = Member::new(broker.bootstrap(), 0, request).await;
    assert_eq!(member.heartbeat().await.error_code, 0);
    member.leave().await;
    host.run_at(&broker, "sk backup copies");
    assert!(!host.run_at(&broker, "at restore copies --group plain").contains("deleted"));

    host.run_at(&broker, &format!("{write}; echo 1 | at produce refunds"));
    commit_offsets(&mut client, "shop", "refunds", &[1]).await;
    host.assert_fails(&with_address(&broker, "at restore copies --group plain"), "only their names suggest");
    assert!(host.run_at(&broker, RESTORE).contains("deleted the offset 1 of group shop in refunds-0"));
    assert_eq!(host.run_at(&broker, &format!("at consume {CHANGELOG}; at consume plain-audit-changelog")), "1\n1\n1\n");
}
