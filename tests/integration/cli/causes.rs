//! Each cause of lag is staged with a client, and comes first in `explain`, `top`, the web UI's API and the waits.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use streamkeeper::client::Client;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{TaskOffset, TopicInfo};
use streamkeeper::protocol::messages::{
    AlterClientQuotasRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest, FetchRequest, JoinGroupRequest,
    SyncGroupRequest,
};
use streamkeeper::types::TimestampMs;
use tempfile::TempDir;

use crate::support::kafka::{
    Member, TxnProducer, call, commit_offsets, connect, create_topic, delete_prefix, produce, produce_request_of,
};
use crate::support::{Launcher, Process, expect_failure, http};

/// The group `billing` has one unread record in `pay-0`, and five in `pay-1`. To the broker, the records of a test are
/// old unless the stage is `fresh`.
struct Stage {
    server: Process,
    admin: Client,
    consumer: Client,
    _dir: TempDir,
}

impl Stage {
    async fn new() -> Self {
        let stage = Self::fresh().await;
        stage.advance_clock(120_000);
        stage
    }

    async fn fresh() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let server = Launcher::ephemeral(dir.path())
            .argument("--test-control")
            .argument("--topic=pay:2")
            .argument("--topic=log:2")
            .set("group.initial.rebalance.delay.ms", "0")
            .set("group.streams.initial.rebalance.delay.ms", "0")
            .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .set("allow.everyone.if.no.acl.found", "true")
            .start();
        let (mut admin, mut consumer) = (connect(server.bootstrap()).await, connect(server.bootstrap()).await);
        consumer.set_client_id(Some("worker"));
        produce(&mut admin, "pay", 0, 1).await;
        produce(&mut admin, "pay", 1, 5).await;
        commit_offsets(&mut admin, "billing", "pay", &[0, 0]).await;
        Self { server, admin, consumer, _dir: dir }
    }

    async fn joined(topics: &[&str]) -> Self {
        Self::new().await.join(topics).await
    }

    async fn join(mut self, topics: &[&str]) -> Self {
        let join = message!(ConsumerGroupHeartbeatRequest {
            group_id: "billing".into(),
            member_id: "m1".into(),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(topics.iter().map(|topic| (*topic).into()).collect()),
            topic_partitions: Some(Vec::new()),
        });
        assert_eq!(call!(self.consumer, ConsumerGroupHeartbeat 1, join).error_code, 0);
        self
    }

    async fn fetch(&mut self, partition: i32, offset: i64) {
        let partition =
            message!(FetchPartition { partition: partition, fetch_offset: offset, partition_max_bytes: 1 << 20 });
        let topics = vec![message!(FetchTopic { topic: "pay".into(), partitions: vec![partition] })];
        call!(self.consumer, Fetch 12, message!(FetchRequest { topics: topics, isolation_level: 1 }));
    }

    async fn add_acl(&mut self, (resource_type, name): (i8, &str), operation: i8, permission_type: i8) {
        let acl = message!(AclCreation {
            resource_type: resource_type,
            resource_name: name.into(),
            resource_pattern_type: 3,
            principal: "User:*".into(),
            host: "*".into(),
            operation: operation,
            permission_type: permission_type,
        });
        call!(self.admin, CreateAcls 3, message!(CreateAclsRequest { creations: vec![acl] }));
    }

    fn advance_clock(&self, ms: u64) {
        assert_eq!(http::post(self.server.http(), "/test/v1/clock", &json!({ "advance_ms": ms })).0, 200);
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command.args(arguments).args(["--http", self.server.http()]);
        command
    }

    fn output(&self, arguments: &[&str]) -> String {
        String::from_utf8(self.command(arguments).output().expect("the binary starts").stdout).expect("text")
    }

    async fn assert_first_cause(&self, expected: &str) {
        let first = |explanation: &Value| {
            let cause = explanation.pointer("/warnings/0").or_else(|| explanation.pointer("/lag/0"));
            cause.and_then(Value::as_str).unwrap_or_default().to_owned()
        };
        let as_json: Value = self.output(&["explain", "billing", "--output", "json"]).parse().expect("JSON");
        let line = |text: String, number: usize| text.lines().nth(number).unwrap_or_default().to_owned();
        // The views behind the web UI and `top` are cached for a moment.
        let (mut in_web_ui, mut in_top) = (String::new(), String::new());
        for _ in 0..300 {
            let (_, view) = http::json(self.server.http(), "GET", "/api/group?id=billing", "");
            in_web_ui = first(view.get("explanation").expect("an explanation"));
            in_top = line(self.output(&["top", "billing", "--once"]), 1);
            if in_web_ui.contains(expected) && in_top.contains(expected) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        // The group list has the first sentence of a cause. An age in it may differ between two requests.
        let cause = first(&as_json);
        let without_partition =
            if as_json.get("warnings").is_some() { &*cause } else { cause.split_once(". ").map_or("", |it| it.1) };
        let start: String = without_partition.chars().take(24).collect();
        http::get_until(self.server.http(), "/api/groups?q=billing", &format!(r#""why":"{start}"#)).await;
        let mut wait = self.command(&["explain", "billing", "--wait", "caught-up", "--timeout", "0"]);
        for (view, text) in [
            ("JSON", first(&as_json)),
            ("web UI", in_web_ui),
            ("explain", line(self.output(&["explain", "billing"]), 3)),
            ("top", in_top),
            ("wait", expect_failure(&mut wait)),
        ] {
            assert!(text.contains(expected), "{view}: {text}\n{as_json}");
        }
    }
}

#[tokio::test]
async fn no_members() {
    Stage::new().await.assert_first_cause("The group has no members.").await;
}

#[tokio::test]
async fn offset_beyond_the_end_of_a_partition_that_was_never_written() {
    let mut stage = Stage::new().await;
    commit_offsets(&mut stage.admin, "audit", "log", &[4]).await;
    http::get_until(stage.server.http(), "/api/group?id=audit", r#""beyond_end":1"#).await;
    let cause = "log-0 (committed offset 4, end offset 0)";
    let explanation = stage.output(&["explain", "audit"]);
    assert!(explanation.contains(&format!("{cause}. The committed offset is beyond the log end")), "{explanation}");
    let reason = expect_failure(&mut stage.command(&["explain", "audit", "--wait", "caught-up", "--timeout", "0"]));
    assert!(reason.contains(cause), "{reason}");
}

#[tokio::test]
async fn missing_topic() {
    Stage::joined(&["pay", "pai"]).await.assert_first_cause("Topic pai does not exist (did you mean pay?).").await;
}

#[tokio::test]
async fn silent_member() {
    let stage = Stage::joined(&["pay"]).await;
    stage.advance_clock(20_000);
    stage.assert_first_cause("1 member missed heartbeats.").await;
}

#[tokio::test]
async fn silent_classic_member_is_flagged_in_the_group_list() {
    let mut stage = Stage::new().await;
    let join = message!(JoinGroupRequest {
        group_id: "billing".into(),
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: "consumer".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "range".into() })],
    });
    let member_id = call!(stage.consumer, JoinGroup 3, join).member_id;
    let sync = message!(SyncGroupRequest { group_id: "billing".into(), generation_id: 1, member_id: member_id });
    assert_eq!(call!(stage.consumer, SyncGroup 3, sync).error_code, 0);
    stage.advance_clock(210_000);
    stage.assert_first_cause("1 member missed heartbeats.").await;
    http::get_until(stage.server.http(), "/api/groups", r#""why":"1 member missed heartbeats","is_troubled":true"#)
        .await;
}

#[tokio::test]
async fn open_transaction_in_the_partition_with_the_most_lag() {
    let mut stage = Stage::joined(&["pay"]).await;
    let mut producer = TxnProducer::new(stage.server.bootstrap(), "nightly-job").await;
    assert_eq!(producer.write("pay", 1, 200).await, 0);
    stage.fetch(1, 2).await;
    stage.assert_first_cause("ago, 203 records before the end.").await;
    stage.fetch(1, 5).await;
    stage
        .assert_first_cause("holds back its own records and all later ones. Its transactional id is nightly-job,")
        .await;
}

#[tokio::test]
async fn denying_acl_until_the_acls_change() {
    const TOPIC: (i8, &str) = (2, "pay");
    let [all, read, deny, allow] = [2, 3, 2, 3];
    let mut stage = Stage::joined(&["pay"]).await;
    stage.add_acl(TOPIC, read, deny).await;
    stage.fetch(1, 0).await;
    stage
        .assert_first_cause("An ACL check denied Read on Topic pay to client worker on 127.0.0.1 (User:ANONYMOUS)")
        .await;
    stage.add_acl(TOPIC, all, allow).await;
    stage.assert_first_cause("The consumer has not fetched past these records").await;
}

#[tokio::test]
async fn acl_that_keeps_a_group_from_being_created() {
    let mut stage = Stage::new().await;
    stage.add_acl((3, "new"), 3, 2).await;
    let join = message!(ConsumerGroupHeartbeatRequest { group_id: "new".into(), member_id: "m1".into() });
    assert_eq!(call!(stage.consumer, ConsumerGroupHeartbeat 1, join).error_code, 30);
    let error = expect_failure(&mut stage.command(&["explain", "new"]));
    assert!(
        error.starts_with("group new does not exist. An ACL check denied Read on Group new to client worker"),
        "{error}"
    );
}

#[tokio::test]
async fn quota() {
    let mut stage = Stage::joined(&["pay"]).await;
    let entry = message!(EntryData {
        entity: vec![message!(EntityData { entity_type: "client-id".into(), entity_name: Some("worker".into()) })],
        ops: vec![message!(OpData { key: "consumer_byte_rate".into(), value: 1.0 })],
    });
    call!(stage.admin, AlterClientQuotas 1, message!(AlterClientQuotasRequest { entries: vec![entry] }));
    stage.fetch(1, 0).await;
    stage.assert_first_cause("The quota consumer_byte_rate throttled client worker on 127.0.0.1").await;
}

#[tokio::test]
async fn restore() {
    let mut stage = Stage::new().await;
    let mut request = Member::join_request("billing", "m1", "pay");
    let subtopology = request.topology.as_mut().and_then(|topology| topology.subtopologies.first_mut());
    subtopology.expect("a subtopology").state_changelog_topics = vec![message!(TopicInfo { name: "log".into() })];
    let offsets =
        |offset| Some(vec![message!(TaskOffset { subtopology_id: "0".into(), partition: 1, offset: offset })]);
    (request.task_offsets, request.task_end_offsets) = (offsets(100), offsets(500));
    produce(&mut stage.admin, "log", 1, 500).await;
    let mut member = Member::new(stage.server.bootstrap(), 1, request).await;
    for _ in 0..3 {
        assert_eq!(member.heartbeat().await.error_code, 0);
    }
    stage.assert_first_cause("The state of 1 task is being restored, with 400 records left.").await;
}

#[tokio::test]
async fn consumer_that_is_slow_and_then_does_not_commit() {
    let mut stage = Stage::joined(&["pay"]).await;
    stage.fetch(1, 1).await;
    stage.advance_clock(3_000);
    stage.assert_first_cause(" s ago, 4 records before the end.").await;
    stage.fetch(1, 5).await;
    stage.assert_first_cause("has fetched all records, and has not committed them.").await;
}

#[tokio::test]
async fn deleted_records_are_reported_and_are_no_lag() {
    let mut stage = Stage::new().await;
    for (log_start, lag) in [(3, 3), (5, 1)] {
        delete_prefix(&mut stage.admin, "pay", 1, log_start).await;
        let explanation = stage.output(&["explain", "billing"]);
        let loss =
            format!("pay-1 (committed offset 0, end offset 5). The log starts {log_start} offsets after the committed");
        assert!(explanation.contains(&loss) && explanation.contains("The group has no members."), "{explanation}");
        http::get_until(stage.server.http(), "/api/groups?q=billing", &format!(r#""lag":{lag},"#)).await;
        let series = format!("deleted_unread_offsets{{group=\"billing\",protocol=\"classic\"}} {log_start}\n");
        http::get_until(stage.server.http(), "/metrics", &series).await;
        let row =
            http::get_until(stage.server.http(), "/api/groups", &format!(r#""why":"The log starts {log_start}"#)).await;
        assert!(row.contains(r#""troubled":1"#), "{row}");
    }
}

#[tokio::test]
async fn consumer_in_a_stopped_streams_group_is_told_how_to_skip_a_record() {
    let stage = Stage::new().await;
    Member::join(stage.server.bootstrap(), "billing", "m1", "pay").await.leave().await;
    let mut consume = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let error = expect_failure(consume.args(["consume", "pay", "--group", "billing", "-b", stage.server.bootstrap()]));
    let (_, advice) = error.split_once("run `streamkeeper ").expect(&error);
    let advice = advice.trim_end_matches('`').replace("GROUP", "billing").replace("TOPIC:PARTITION", "pay:1");
    let mut reset = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    let output = reset.args(advice.split(' ')).args(["-b", stage.server.bootstrap()]).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    assert!(stage.output(&["explain", "billing"]).contains("pay-1 (committed offset 1, end offset 5)"));
}

#[tokio::test]
async fn wait_for_one_topic_ignores_the_lag_in_others() {
    let mut stage = Stage::new().await;
    produce(&mut stage.admin, "log", 1, 2).await;
    commit_offsets(&mut stage.admin, "billing", "log", &[0]).await;
    let wait = |stage: &Stage, goal, topic| {
        stage.command(&["explain", "billing", "--wait", goal, "--topic", topic, "--timeout", "0"])
    };
    let unread = expect_failure(&mut wait(&stage, "caught-up", "log"));
    assert!(unread.contains("log-1 (no committed offset, end offset 2)") && !unread.contains("pay"), "{unread}");
    commit_offsets(&mut stage.admin, "billing", "log", &[0, 2]).await;
    assert!(wait(&stage, "caught-up", "log").output().expect("the binary starts").status.success());
    assert_eq!(expect_failure(&mut wait(&stage, "caught-up", "pai")), "topic pai does not exist (did you mean pay?)");
    assert!(expect_failure(&mut wait(&stage, "empty", "log")).contains("'topic' applies only to 'caught-up'"));
}

#[tokio::test]
async fn group_that_keeps_up_has_no_causes_except_in_a_wait() {
    let mut stage = Stage::fresh().await;
    let mut member = Member::join(stage.server.bootstrap(), "billing", "m1", "pay").await;
    assert_eq!(member.heartbeat().await.error_code, 0);
    let mut producer = TxnProducer::new(stage.server.bootstrap(), "upstream").await;
    assert_eq!(producer.write("pay", 1, 2).await, 0);
    stage.consumer.set_client_id(Some("streamkeeper"));
    stage.fetch(0, 1).await;
    stage.fetch(1, 5).await;
    let explanation = stage.output(&["explain", "billing"]);
    assert_eq!(explanation.lines().nth(2), Some("Members:"), "{explanation}");
    let reason = expect_failure(&mut stage.command(&["explain", "billing", "--wait", "caught-up", "--timeout", "0"]));
    assert!(reason.contains("Set it to 100 in tests") && reason.contains("transactional id is upstream"), "{reason}");
    assert!(!reason.contains("aborts it"), "{reason}");
}

#[tokio::test]
async fn instance_with_hot_tasks_is_named_although_a_young_transaction_is_open() {
    let mut stage = Stage::fresh().await;
    create_topic(&mut stage.admin, "orders", 4).await;
    stage.consumer.set_client_id(Some("streamkeeper"));
    let address = stage.server.bootstrap().to_owned();
    let mut members = Vec::new();
    for id in ["a", "b"] {
        members.push(Member::join(&address, "shop", id, "orders").await);
    }
    let hot: Vec<i32> = loop {
        for member in &mut members {
            assert_eq!(member.heartbeat().await.error_code, 0);
        }
        let (_, explanation) = http::json(stage.server.http(), "GET", "/groups/shop/explain", "");
        if explanation["state"] == "Stable" {
            break serde_json::from_value(explanation["tasks"][0]["partitions"].clone()).expect("the tasks of a");
        }
        stage.advance_clock(500);
    };
    let [first, second] = hot[..] else { panic!("{hot:?}") };
    let mut old_records = async |partition, count| {
        let mut batch = BatchBuilder::new();
        for _ in 0..count {
            batch.push(&NewRecord { timestamp: TimestampMs(1), ..NewRecord::default() }).expect("a valid batch");
        }
        call!(stage.admin, Produce 9, produce_request_of(batch, "orders", partition, 0));
    };
    old_records(first, 300).await;
    old_records(second, 200).await;
    let mut producer = TxnProducer::new(&address, "upstream").await;
    assert_eq!(producer.write("orders", first, 2).await, 0);
    crate::cli::lag::fetch(&mut stage.consumer, first, 300).await;
    crate::cli::lag::fetch(&mut stage.consumer, second, 0).await;

    let explanation = stage.output(&["explain", "shop"]);
    let cause = format!(
        "Instance a on 127.0.0.1 has 502 of the group's lag of 502, in tasks 0_{first} (302), 0_{second} (200)."
    );
    assert!(
        explanation.lines().skip_while(|line| *line != "Lag:").nth(1).is_some_and(|line| line.ends_with(&cause)),
        "{explanation}"
    );
    assert!(!explanation.contains("transaction") && !explanation.contains("in tests"), "{explanation}");
}
