//! The admin client against an embedded server.

use std::collections::BTreeMap;

use streamkeeper::client::admin::{
    Admin, AdminError, AdminOptions, CommittedOffset, DescribeGroupsOptions, GroupState, GroupType, Isolation,
    ListGroupsOptions, OffsetSpec, TopicPartition, all,
};
use streamkeeper::protocol::messages::OffsetCommitRequest;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::{Response, message};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Server};
use tokio::task::JoinSet;

use crate::support::http;
use crate::support::kafka::{Member, connect, create_topic};

/// Starts a server with the two-partition topic `orders`, the streams group `counting`, and a group `plain` that only
/// has offsets.
async fn start_server(settings: &[(&str, &str)]) -> (Server, Admin) {
    let mut config = Config::default();
    let no_delays = [("group.streams.initial.rebalance.delay.ms", "0"), ("group.streams.assignment.interval.ms", "0")];
    for (name, value) in no_delays.iter().chain(settings) {
        config.set(name, value).expect("a known key").expect("a valid value");
    }
    let server = Server::builder().ephemeral().http("127.0.0.1:0").config(config);
    let server = server.start().await.expect("the server starts");
    create_topic(&mut connect(server.bootstrap()).await, "orders", 2).await;
    let mut member = Member::join(server.bootstrap(), "counting", "m1", "orders").await;
    assert_eq!(member.heartbeat().await.error_code, 0);
    let mut admin = Admin::connect(&[server.bootstrap()], AdminOptions::default()).await.expect("the client connects");
    let offsets = BTreeMap::from([(TopicPartition::new("orders", 1), CommittedOffset::new(7))]);
    all(admin.alter_offsets("plain", &offsets).await.expect("a response")).expect("the offset is committed");
    (server, admin)
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_of_all_types_are_described_with_and_without_the_generic_api() {
    for enabled in ["false", "true"] {
        let (server, mut admin) = start_server(&[("unstable.api.versions.enable", enabled)]).await;
        let options = DescribeGroupsOptions { include_authorized_operations: true, ..Default::default() };
        let ids = ["counting", "plain", "none", ""];

        let generic = admin.describe_groups(&ids, &options).await;
        if enabled == "true" {
            let generic = generic.expect("the API is enabled");
            let group = |id: &str| generic[id].as_ref().expect("the group exists");
            assert_eq!(
                (group("counting").group_type, group("counting").state),
                (GroupType::Streams, GroupState::Stable)
            );
            assert_eq!((group("plain").group_type, group("plain").state), (GroupType::Classic, GroupState::Empty));
            assert_eq!(group("plain").authorized_operations.as_ref().map(std::collections::BTreeSet::len), Some(5));
            let error = |id: &str| generic[id].as_ref().expect_err("an error").code();
            assert_eq!((error("none"), error("")), (Some(ErrorCode::GroupIdNotFound), Some(ErrorCode::InvalidGroupId)));
        } else {
            let error = generic.expect_err("the API is disabled").to_string();
            assert_eq!(error, "DescribeGroupsGeneric: the broker does not support it");
        }

        let details = admin.describe_groups_in_detail(&ids, &options).await.expect("a response");
        let counting = details["counting"].as_ref().expect("the group exists");
        assert_eq!((counting.group.group_type, counting.group.state), (GroupType::Streams, GroupState::Stable));
        assert_eq!(counting.topology.as_ref().expect("a topology").input_topics(), ["orders"]);
        let [member] = &counting.members[..] else { panic!("{counting:?}") };
        let tasks = &member.streams.as_ref().expect("a streams member").tasks;
        assert_eq!((member.member_id.as_str(), tasks.active.values().flatten().count()), ("m1", 2));
        assert_eq!(details["plain"].as_ref().expect("the group exists").group.group_type, GroupType::Classic);
        assert!(details["none"].as_ref().is_err_and(AdminError::is_group_not_found));
        server.stop().await.expect("a clean shutdown");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_are_read_altered_and_deleted_and_only_empty_groups_can_be_deleted() {
    let (server, mut admin) = start_server(&[]).await;
    let listed = admin.list_groups(&ListGroupsOptions::default()).await.expect("a response");
    assert_eq!(listed.iter().map(|group| group.group_id.as_str()).collect::<Vec<_>>(), ["counting", "plain"]);
    let streams_only = ListGroupsOptions { types: [GroupType::Streams].into(), ..Default::default() };
    assert_eq!(admin.list_groups(&streams_only).await.expect("a response").len(), 1);

    let partition = TopicPartition::new("orders", 1);
    let offsets = all(admin.committed_offsets(&["plain", "none"], None).await.expect("a response")).expect("no error");
    assert_eq!(offsets["plain"], BTreeMap::from([(partition.clone(), CommittedOffset::new(7))]));
    assert_eq!(offsets["none"], BTreeMap::new());
    all(admin.delete_offsets("plain", &[partition]).await.expect("a response")).expect("the deletion succeeds");

    let deleted = admin.delete_groups(&["counting", "none"]).await.expect("a response");
    let error = |id: &str| deleted[id].as_ref().expect_err("the deletion fails").to_string();
    assert_eq!(error("counting"), "group 'counting': NON_EMPTY_GROUP");
    assert_eq!(error("none"), "group 'none': GROUP_ID_NOT_FOUND");
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_offsets_are_listed_and_topics_are_deleted() {
    let (server, mut admin) = start_server(&[]).await;
    assert_eq!(admin.list_topics().await.expect("a response")["orders"].partitions.len(), 2);
    let existing = TopicPartition::new("orders", 0);
    let missing = TopicPartition::new("orders", 2);
    let specs = BTreeMap::from([(existing.clone(), OffsetSpec::Latest), (missing.clone(), OffsetSpec::Earliest)]);
    let listed = admin.list_offsets(&specs, Isolation::default()).await.expect("a response");
    assert_eq!(listed[&existing].as_ref().expect("the partition exists").found(), Some(0));
    assert_eq!(
        listed[&missing].as_ref().expect_err("an error").to_string(),
        "partition orders-2: UNKNOWN_TOPIC_OR_PARTITION"
    );

    let deleted = admin.delete_topics(&["orders", "none"]).await.expect("a response");
    assert!(deleted["orders"].is_ok());
    let error = deleted["none"].as_ref().expect_err("an error").to_string();
    assert!(error.starts_with("topic 'none': UNKNOWN_TOPIC_OR_PARTITION"), "{error}");
    server.stop().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_groups_are_described_in_one_call() {
    const GROUPS: usize = 10_000;
    const CLIENTS: usize = 8;
    let (server, mut admin) = start_server(&[("unstable.api.versions.enable", "true")]).await;
    let ids: Vec<String> = (0..GROUPS).map(|index| format!("group-{index}")).collect();
    let mut commit_tasks = JoinSet::new();
    for ids in ids.chunks(GROUPS / CLIENTS) {
        let ids = ids.to_vec();
        let mut client = connect(server.bootstrap()).await;
        commit_tasks.spawn(async move {
            for id in &ids {
                let partition = message!(OffsetCommitRequestPartition { committed_offset: 1 });
                let topic = message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition] });
                let request = message!(OffsetCommitRequest {
                    group_id: id.as_str().into(),
                    generation_id_or_member_epoch: -1,
                    topics: vec![topic],
                });
                client.submit(request, 8).await.expect("the request is sent");
            }
            for _ in &ids {
                let Response::OffsetCommit(response) = client.receive().await.expect("a response") else { panic!() };
                assert_eq!(response.topics[0].partitions[0].error_code, 0);
            }
        });
    }
    commit_tasks.join_all().await;

    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let described = admin.describe_groups(&ids, &DescribeGroupsOptions::default()).await.expect("a response");
    let described = all(described).expect("all groups exist");
    assert_eq!(described.len(), GROUPS);
    let address = server.http_address().expect("an HTTP address").to_string();
    let (_, metrics) = http::get(&address, "/metrics").expect("a response");
    let one_request = "streamkeeper_request_duration_seconds_count{api=\"DescribeGroupsGeneric\"} 1\n";
    assert!(metrics.contains(one_request), "{metrics}");
    assert!(described.values().all(|group| (group.group_type, group.state) == (GroupType::Classic, GroupState::Empty)));
    let details = admin.describe_groups_in_detail(&ids, &DescribeGroupsOptions::default()).await.expect("a response");
    assert_eq!(all(details).expect("all groups exist").len(), GROUPS);
    server.stop().await.expect("a clean shutdown");
}
