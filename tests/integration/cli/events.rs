//! The log has one line for each state change, and none for routine traffic.

use std::fs;
use std::path::Path;

use expect_test::expect;
use serde_json::json;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::delete_acls_request::DeleteAclsFilter;
use streamkeeper::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::{
    AlterClientQuotasRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest, DeleteAclsRequest, DeleteGroupsRequest,
    DeleteTopicsRequest, IncrementalAlterConfigsRequest, JoinGroupRequest, ShareGroupHeartbeatRequest,
};

use crate::support::kafka::{Member, TxnProducer, call, commit_offsets, connect, create_topic, produce};
use crate::support::{Launcher, Process, http};

fn launcher(dir: &Path) -> Launcher {
    Launcher::ephemeral(dir).argument("--dev").argument("--test-control").log(&dir.join("log"))
}

fn advance_clock(server: &Process, ms: u64) {
    assert_eq!(http::post(server.http(), "/test/v1/clock", &json!({ "advance_ms": ms })).0, 200);
}

/// Stops the server and returns what it logged after startup, without timestamps and random ids.
fn stop_and_read_log(server: Process, dir: &Path) -> String {
    let startup_line =
        format!("server started version=\"{}\" listeners=\"{}\"", env!("CARGO_PKG_VERSION"), server.bootstrap());
    assert_eq!(server.terminate(), Some(0));
    let log = fs::read_to_string(dir.join("log")).expect("the log is text");
    assert!(log.contains(&startup_line), "{log}");
    let lines = log.lines().skip_while(|line| !line.contains(&startup_line)).skip(1);
    let is_event = |line: &&str| !["unoptimized", "web UI", "stdin was closed"].iter().any(|text| line.contains(text));
    let lines: Vec<_> = lines.filter(is_event).collect();
    let timestamps_and_ids =
        regex::Regex::new(r"(?m)^\S+ +INFO | id=\S{22}| producer_id=\d+|-[0-9a-f-]{36}").expect("a valid regex");
    timestamps_and_ids.replace_all(&(lines.join("\n") + "\n"), "").into_owned()
}

#[tokio::test]
async fn changes_to_topics_configs_and_transactions_are_logged() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = launcher(dir.path()).start();
    let mut client = connect(server.bootstrap()).await;
    client.set_client_id(Some("ops\n\u{1b}[2J"));
    create_topic(&mut client, "orders", 1).await;
    client.set_client_id(Some("ops"));
    produce(&mut client, "orders", 0, 3).await;
    commit_offsets(&mut client, "billing", "orders", &[2]).await;
    for (resource_type, resource, name, value) in [
        (2, "orders", "retention.ms", "100000"),
        (4, "", "log.retention.ms", "200000"),
        (32, "billing", "consumer.session.timeout.ms", "50000"),
    ] {
        let configs = vec![message!(AlterableConfig { name: name.into(), value: Some(value.into()) })];
        let resources = vec![message!(AlterConfigsResource {
            resource_type: resource_type,
            resource_name: resource.into(),
            configs: configs
        })];
        call!(client, IncrementalAlterConfigs 1, message!(IncrementalAlterConfigsRequest { resources: resources }));
    }
    let mut producer = TxnProducer::new(server.bootstrap(), "payments").await;
    assert_eq!(
        [producer.write("orders", 0, 1).await, producer.end(true).await, producer.write("orders", 0, 1).await],
        [0; 3]
    );
    let mut producer = TxnProducer::new(server.bootstrap(), "payments").await;
    assert_eq!(producer.write("orders", 0, 1).await, 0);
    advance_clock(&server, 61_000);
    advance_clock(&server, 200_000);
    call!(client, DeleteTopics 5, message!(DeleteTopicsRequest { topic_names: vec!["orders".into()] }));
    expect![[r#"
        request{client_id="ops\n\u{1b}[2J" host="127.0.0.1"}: topic created topic="orders" partitions=1
        request{client_id="ops" host="127.0.0.1"}: offsets reset group_id="billing" topic="orders" changes="partition 0 from none to 2"
        request{client_id="ops" host="127.0.0.1"}: topic config changed topic="orders" changes="retention.ms=100000"
        request{client_id="ops" host="127.0.0.1"}: broker config changed scope="cluster" changes="log.retention.ms=200000"
        request{client_id="ops" host="127.0.0.1"}: group config changed group_id="billing" changes="consumer.session.timeout.ms=50000"
        request{client_id="streamkeeper" host="127.0.0.1"}: transaction aborted transactional_id="payments" reason="producer initialized again"
        transaction aborted transactional_id="payments" reason="transaction.timeout.ms exceeded"
        records deleted topic="orders" partition=0 from_offset=0 to_offset=9 reason="retention"
        request{client_id="ops" host="127.0.0.1"}: topic deleted topic="orders"
        committed offsets deleted group_id="billing" topic="orders" partitions=1 reason="topic deleted"
        stopping
        server stopped
    "#]].assert_eq(&stop_and_read_log(server, dir.path()));
}

#[tokio::test]
async fn changes_to_groups_of_every_type_are_logged() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = launcher(dir.path()).argument("--topic=orders").start();
    let mut client = connect(server.bootstrap()).await;
    client.set_client_id(Some("app"));
    let mut member = Member::join(server.bootstrap(), "streams\r\n", "m1", "orders").await;
    for _ in 0..3 {
        member.heartbeat().await;
    }
    member.leave().await;
    let consumer = message!(ConsumerGroupHeartbeatRequest {
        group_id: "consumer".into(),
        member_id: "m2".into(),
        rebalance_timeout_ms: 300_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
    });
    call!(client, ConsumerGroupHeartbeat 1, consumer);
    let share = message!(ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "m3".into(),
        subscribed_topic_names: Some(vec!["orders".into()]),
    });
    call!(client, ShareGroupHeartbeat 1, share);
    let classic = message!(JoinGroupRequest {
        group_id: "classic".into(),
        session_timeout_ms: 100_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: "connect".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "default".into() })],
    });
    call!(client, JoinGroup 3, classic);
    advance_clock(&server, 101_000);
    call!(client, DeleteGroups 2, message!(DeleteGroupsRequest { groups_names: vec!["share".into()] }));
    expect![[r#"
        group created group_id="streams\r\n" group_type="streams"
        member joined group_id="streams\r\n" epoch=2 member_id="m1" client_id="streamkeeper" host="127.0.0.1"
        group has a new assignment group_id="streams\r\n" epoch=2
        member got active tasks group_id="streams\r\n" member_id="m1" client_id="streamkeeper" host="127.0.0.1" tasks="0_0"
        member left group_id="streams\r\n" epoch=3 member_id="m1" client_id="streamkeeper" host="127.0.0.1"
        group created group_id="consumer" group_type="consumer"
        member joined group_id="consumer" epoch=2 member_id="m2" client_id="app" host="127.0.0.1"
        group has a new assignment group_id="consumer" epoch=2
        group created group_id="share" group_type="share"
        member joined group_id="share" epoch=2 member_id="m3" client_id="app" host="127.0.0.1"
        group has a new assignment group_id="share" epoch=2
        group created group_id="classic" group_type="classic"
        member joined group_id="classic" epoch=0 member_id="app" client_id="app" host="127.0.0.1"
        member removed: its session timeout expired group_id="consumer" epoch=3 member_id="m2" client_id="app" host="127.0.0.1"
        member removed: its session timeout expired group_id="share" epoch=3 member_id="m3" client_id="app" host="127.0.0.1"
        member removed: its session timeout expired group_id="classic" epoch=1 member_id="app"
        request{client_id="app" host="127.0.0.1"}: group deleted group_id="share" reason="request"
        stopping
        server stopped
    "#]]
    .assert_eq(&stop_and_read_log(server, dir.path()));
}

#[tokio::test]
async fn changes_to_acls_and_quotas_are_logged() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let with_authorizer =
        launcher(dir.path()).set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let server = with_authorizer.set("super.users", "User:ANONYMOUS").start();
    let mut client = connect(server.bootstrap()).await;
    client.set_client_id(Some("ops"));
    let acl = message!(AclCreation {
        resource_type: 2,
        resource_name: "orders".into(),
        resource_pattern_type: 3,
        principal: "User:ann".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    });
    call!(client, CreateAcls 3, message!(CreateAclsRequest { creations: vec![acl] }));
    let any = message!(DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    });
    call!(client, DeleteAcls 3, message!(DeleteAclsRequest { filters: vec![any] }));
    for remove in [false, true] {
        let entry = message!(EntryData {
            entity: vec![message!(EntityData { entity_type: "user".into(), entity_name: Some("ann".into()) })],
            ops: vec![message!(OpData { key: "producer_byte_rate".into(), value: 1024.0, remove: remove })],
        });
        call!(client, AlterClientQuotas 1, message!(AlterClientQuotasRequest { entries: vec![entry] }));
    }
    expect![[r#"
        request{client_id="ops" host="127.0.0.1"}: ACL created principal="User:ann" host="*" permission=Allow operation=Read resource=Topic pattern=Literal name="orders"
        request{client_id="ops" host="127.0.0.1"}: ACL deleted principal="User:ann" host="*" permission=Allow operation=Read resource=Topic pattern=Literal name="orders"
        request{client_id="ops" host="127.0.0.1"}: client quotas changed entity="user ann" quotas="producer_byte_rate=1024"
        request{client_id="ops" host="127.0.0.1"}: client quotas deleted entity="user ann"
        stopping
        server stopped
    "#]].assert_eq(&stop_and_read_log(server, dir.path()));
}

#[test]
fn only_an_unoptimized_build_says_so_at_startup() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    assert_eq!(launcher(dir.path()).start().terminate(), Some(0));
    let log = fs::read_to_string(dir.path().join("log")).expect("the log is text");
    let is_unoptimized = streamkeeper_base::types::IS_UNOPTIMIZED;
    assert_eq!(log.matches("unoptimized build").count(), usize::from(is_unoptimized), "{log}");
}
