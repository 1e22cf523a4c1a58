//! What readers of `__consumer_offsets` see.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

pub mod reader;

use std::time::Duration;

use bytes::Bytes;
use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_partitions_request::CreatePartitionsTopic;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use streamkeeper::protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper::protocol::messages::{
    CreatePartitionsRequest, DeleteGroupsRequest, DeleteTopicsRequest, DescribeConfigsRequest, DescribeLogDirsRequest,
    JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest, OffsetDeleteRequest, SyncGroupRequest,
};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Server, ServerBuilder};

use crate::support::http;
use crate::support::kafka::{Member, TxnProducer, call, commit_offsets, connect, create_topic, produce};
use reader::{NOT_LEADER_OR_FOLLOWER, Reader, TOPIC, end_offset, partition_count};

/// Longer than the topic stays up to date after a read.
const IDLE: Duration = Duration::from_mins(6);
const NOTHING: [&str; 0] = [];
/// The partition in which Kafka stores the group `billing`.
const BILLING: i32 = 9;

fn builder(settings: &[(&str, &str)]) -> ServerBuilder {
    let mut config = Config::default();
    for (key, value) in [("group.initial.rebalance.delay.ms", "0")].iter().chain(settings) {
        config.set(key, value).expect("a known key").expect("a valid value");
    }
    Server::builder().config(config).manual_clock()
}

/// Starts a server with the topic `orders`.
async fn start(builder: ServerBuilder) -> (Server, Client) {
    let server = builder.start().await.expect("the server starts");
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 2).await;
    (server, client)
}

async fn delete_group(client: &mut Client, group: &str) {
    let response = call!(client, DeleteGroups 2, message!(DeleteGroupsRequest { groups_names: vec![group.into()] }));
    assert_eq!(response.results[0].error_code, 0);
}

async fn delete_topic(client: &mut Client, topic: &str) {
    let response = call!(client, DeleteTopics 5, message!(DeleteTopicsRequest { topic_names: vec![topic.into()] }));
    assert_eq!(response.responses[0].error_code, 0);
}

/// Deletes the offset of partition 0 of `orders`.
async fn delete_offset(client: &mut Client, group: &str) {
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topics = vec![message!(OffsetDeleteRequestTopic { name: "orders".into(), partitions: partitions })];
    let response =
        call!(client, OffsetDelete 0, message!(OffsetDeleteRequest { group_id: group.into(), topics: topics }));
    assert_eq!((response.error_code, response.topics[0].partitions[0].error_code), (0, 0));
}

/// A commit of offset 7 for partition 0 of `orders`, with all optional fields.
fn detailed_commit(group: &str) -> OffsetCommitRequest {
    let partition = message!(OffsetCommitRequestPartition {
        committed_offset: 7,
        committed_leader_epoch: 4,
        committed_metadata: Some("note".into())
    });
    let topics = vec![message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition] })];
    message!(OffsetCommitRequest { group_id: group.into(), topics: topics })
}

/// Joins `billing` as its only member and completes the rebalance. Returns the member id.
async fn join(client: &mut Client, assignment: Bytes) -> String {
    let protocol = |(name, metadata): (&str, &'static str)| {
        message!(JoinGroupRequestProtocol { name: name.into(), metadata: metadata.into() })
    };
    client.set_client_id(Some("app"));
    let request = message!(JoinGroupRequest {
        group_id: "billing".into(),
        session_timeout_ms: 1_800_000,
        rebalance_timeout_ms: 20_000,
        protocol_type: "custom".into(),
        // A protocol that is listed twice counts once.
        protocols: [("range", "subscription"), ("other", "unused"), ("range", "ignored")].map(protocol).to_vec(),
    });
    let joined = call!(client, JoinGroup 3, request);
    assert_eq!((joined.error_code, joined.protocol_name.as_deref()), (0, Some("range")));
    let member_id = joined.member_id;
    let request = message!(SyncGroupRequest {
        group_id: "billing".into(),
        generation_id: joined.generation_id,
        member_id: member_id.clone(),
        assignments: vec![message!(SyncGroupRequestAssignment {
            member_id: member_id.clone(),
            assignment: assignment
        })],
    });
    assert_eq!(call!(client, SyncGroup 3, request).error_code, 0);
    member_id.to_string()
}

async fn leave(client: &mut Client, member_id: &str) {
    let request = message!(LeaveGroupRequest { group_id: "billing".into(), member_id: member_id.into() });
    assert_eq!(call!(client, LeaveGroup 2, request).error_code, 0);
}

/// The size of the topic's logs. Asking for it is not a read.
async fn log_bytes(client: &mut Client) -> i64 {
    let topics = Some(vec![message!(DescribableLogDirTopic { topic: TOPIC.into(), partitions: (0..50).collect() })]);
    let response = call!(client, DescribeLogDirs 4, message!(DescribeLogDirsRequest { topics: topics }));
    response.results[0].topics.iter().flat_map(|topic| &topic.partitions).map(|log| log.partition_size).sum()
}

fn view(reader: &Reader) -> Vec<String> {
    reader.view.iter().map(|(key, value)| format!("{key} = {value}")).collect()
}

#[tokio::test]
async fn first_read_gets_the_current_state_and_later_reads_get_each_change() {
    let (_server, mut client) = start(builder(&[])).await;
    let mut reader = Reader::default();
    commit_offsets(&mut client, "billing", "orders", &[1, 1]).await;
    commit_offsets(&mut client, "billing", "orders", &[2, 3]).await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing/orders/0 = 2", "9 billing/orders/1 = 3"]);
    assert_eq!(reader.poll(&mut client).await, NOTHING);

    call!(client, OffsetCommit 8, detailed_commit("billing"));
    let mut expiring = detailed_commit("billing");
    expiring.retention_time_ms = 5000;
    expiring.topics[0].partitions[0].committed_leader_epoch = -1;
    call!(client, OffsetCommit 4, expiring);
    delete_offset(&mut client, "billing").await;
    delete_group(&mut client, "billing").await;
    let expected = [
        "9 billing/orders/0 = 7, epoch 4, note",
        "9 billing/orders/0 = 7, note, expires after 5000",
        "9 billing/orders/0 = tombstone",
        "9 billing/orders/1 = tombstone",
        "9 billing = tombstone",
    ];
    assert_eq!(reader.poll(&mut client).await, expected);
    assert_eq!(produce(&mut client, TOPIC, BILLING, 1).await, (ErrorCode::InvalidTopicException.code(), -1));
}

#[tokio::test]
async fn classic_group_is_published_when_it_becomes_stable_or_empty() {
    let (_server, mut client) = start(builder(&[])).await;
    let mut reader = Reader::default();
    let member_id = join(&mut client, "assignment".into()).await;
    let stable = "9 billing = custom 1 range [leader null app /127.0.0.1 20000 1800000 subscription assignment]";
    assert_eq!(reader.poll(&mut client).await, [stable]);
    leave(&mut client, &member_id).await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing = custom 2 null []"]);

    let member_id = join(&mut client, vec![b'a'; 1 << 20].into()).await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing = custom 3 range []"], "the members are too large");
    leave(&mut client, &member_id).await;
    delete_group(&mut client, "billing").await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing = custom 4 null []", "9 billing = tombstone"]);
}

#[tokio::test]
async fn offsets_of_a_streams_group_are_published_without_the_group() {
    let (server, mut client) = start(builder(&[])).await;
    let mut reader = Reader::default();
    Member::join(server.bootstrap(), "billing", "member", "orders").await.leave().await;
    commit_offsets(&mut client, "billing", "orders", &[5]).await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing/orders/0 = 5"]);
    delete_group(&mut client, "billing").await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing/orders/0 = tombstone"]);
}

#[tokio::test]
async fn transactional_offsets_appear_only_once_committed() {
    let (server, mut client) = start(builder(&[])).await;
    let mut reader = Reader::default();
    let mut producer = TxnProducer::new(server.bootstrap(), "writer").await;
    for (offset, is_commit, expected) in [(1, false, &[][..]), (2, true, &["9 billing/orders/0 = 2"])] {
        assert_eq!(producer.commit_offset("billing", "orders", offset).await, 0);
        assert_eq!(reader.poll(&mut client).await, NOTHING);
        assert_eq!(producer.end(is_commit).await, 0);
        assert_eq!(reader.poll(&mut client).await, expected);
    }
}

#[tokio::test]
async fn expired_offsets_and_offsets_of_deleted_topics_get_tombstones() {
    let (server, mut client) = start(builder(&[("offsets.retention.minutes", "1")])).await;
    let mut reader = Reader::default();
    create_topic(&mut client, "doomed", 1).await;
    commit_offsets(&mut client, "billing", "orders", &[1]).await;
    commit_offsets(&mut client, "billing", "doomed", &[1]).await;
    assert_eq!(reader.poll(&mut client).await.len(), 2);
    delete_topic(&mut client, "doomed").await;
    assert_eq!(reader.poll(&mut client).await, ["9 billing/doomed/0 = tombstone"]);
    server.advance(Duration::from_mins(2)).await.expect("the server is running");
    reader.poll(&mut client).await;
    assert_eq!(view(&reader), NOTHING);
}

#[tokio::test]
async fn nothing_is_written_without_readers_and_a_returning_reader_misses_nothing() {
    let (server, mut client) = start(builder(&[])).await;
    let mut reader = Reader::default();
    partition_count(&mut client).await;
    for group in ["billing", "deleted", "unchanged"] {
        commit_offsets(&mut client, group, "orders", &[1, 1]).await;
    }
    assert_eq!(log_bytes(&mut client).await, 0);
    assert_eq!(reader.poll(&mut client).await.len(), 6);

    server.advance(IDLE).await.expect("the server is running");
    let bytes = log_bytes(&mut client).await;
    commit_offsets(&mut client, "billing", "orders", &[2, 2]).await;
    delete_offset(&mut client, "billing").await;
    delete_group(&mut client, "deleted").await;
    assert_eq!(log_bytes(&mut client).await, bytes);
    assert_eq!(reader.poll(&mut client).await.len(), 5, "tombstones of three offsets and a group, and one offset");
    assert_eq!(view(&reader), ["billing/orders/1 = 2", "unchanged/orders/0 = 1", "unchanged/orders/1 = 1"]);
}

#[tokio::test]
async fn reader_that_survives_a_crash_gets_the_deletions_that_it_missed() {
    let (server, mut client) = start(builder(&[])).await;
    let mut survivor = Reader::default();
    let member_id = join(&mut client, Bytes::new()).await;
    leave(&mut client, &member_id).await;
    commit_offsets(&mut client, "billing", "orders", &[1]).await;
    let before_crash = survivor.poll(&mut client).await;

    let server = server.crash_and_restart().await.expect("the server restarts");
    let mut client = connect(server.bootstrap()).await;
    delete_group(&mut client, "billing").await;
    commit_offsets(&mut client, "shipping", "orders", &[4]).await;
    // The second crash erases every trace of the deletion from memory.
    let server = server.crash_and_restart().await.expect("the server restarts");
    let mut client = connect(server.bootstrap()).await;
    let after_crash = survivor.poll(&mut client).await;
    assert_eq!(view(&survivor), ["shipping/orders/0 = 4"]);

    let mut seen = [before_crash, after_crash].concat();
    let mut stored = Reader::default().poll(&mut client).await;
    for lines in [&mut seen, &mut stored] {
        lines.sort_by_key(|line| line.split(' ').next().map(str::to_owned));
    }
    assert_eq!(seen, stored, "an offset names the same record before and after the crash");
}

#[tokio::test]
async fn group_without_a_group_record_gets_one_tombstone_when_catching_up() {
    for is_streams in [false, true] {
        let (server, mut client) = start(builder(&[])).await;
        let mut reader = Reader::default();
        if is_streams {
            Member::join(server.bootstrap(), "billing", "member", "orders").await.leave().await;
        }
        commit_offsets(&mut client, "billing", "orders", &[1]).await;
        reader.poll(&mut client).await;

        let server = server.crash_and_restart().await.expect("the server restarts");
        let mut client = connect(server.bootstrap()).await;
        assert_eq!(reader.poll(&mut client).await, ["9 billing/orders/0 = 1"], "the group still exists");
        let server = server.crash_and_restart().await.expect("the server restarts");
        let mut client = connect(server.bootstrap()).await;
        delete_group(&mut client, "billing").await;
        assert_eq!(reader.poll(&mut client).await, ["9 billing/orders/0 = tombstone", "9 billing = tombstone"]);

        let server = server.crash_and_restart().await.expect("the server restarts");
        assert_eq!(reader.poll(&mut connect(server.bootstrap()).await).await, NOTHING);
    }
}

#[tokio::test]
async fn simple_group_gets_a_tombstone_when_it_is_removed_after_its_last_offset() {
    for removal in ["request", "expiration check", "restart"] {
        let (mut server, mut client) = start(builder(&[("offsets.retention.check.interval.ms", "1000")])).await;
        let mut reader = Reader::default();
        commit_offsets(&mut client, "billing", "orders", &[1]).await;
        reader.poll(&mut client).await;
        delete_offset(&mut client, "billing").await;
        assert_eq!(reader.poll(&mut client).await, ["9 billing/orders/0 = tombstone"]);
        match removal {
            "request" => delete_group(&mut client, "billing").await,
            "expiration check" => server.advance(Duration::from_secs(2)).await.expect("the server is running"),
            _ => server = server.crash_and_restart().await.expect("the server restarts"),
        }
        let mut client = connect(server.bootstrap()).await;
        assert_eq!(reader.poll(&mut client).await, ["9 billing = tombstone"], "{removal}");
    }
}

#[tokio::test]
async fn end_offset_covers_the_current_state_and_a_waiting_fetch_gets_the_next_commit() {
    let (server, mut client) = start(builder(&[])).await;
    commit_offsets(&mut client, "billing", "orders", &[1, 1]).await;
    partition_count(&mut client).await;
    assert_eq!(end_offset(&mut client, BILLING).await, (0, 2));

    let mut at_latest = Reader { positions: [(BILLING, 2)].into(), ..Reader::default() };
    let mut waiting = connect(server.bootstrap()).await;
    let fetch = async { call!(waiting, Fetch 12, at_latest.fetch_request(50, i32::MAX)) };
    // The manual clock stands still, so the fetch cannot time out.
    let (fetched, ()) = tokio::join!(fetch, commit_offsets(&mut client, "billing", "orders", &[2]));
    let partition = &fetched.responses[0].partitions[9];
    assert!(partition.high_watermark == 3 || partition.error_code == NOT_LEADER_OR_FOLLOWER, "{partition:?}");
    assert_eq!(at_latest.poll(&mut client).await, ["9 billing/orders/0 = 2"]);
}

/// The long group id makes a few hundred offsets fill several pages.
#[tokio::test]
async fn state_and_changes_larger_than_a_page_are_complete() {
    let (_server, mut client) = start(builder(&[])).await;
    let mut reader = Reader::default();
    let group = "g".repeat(10_000);
    create_topic(&mut client, "wide", 200).await;
    commit_offsets(&mut client, "z", "orders", &[1]).await;
    for offset in [1, 2] {
        commit_offsets(&mut client, &group, "orders", &[offset; 2]).await;
        commit_offsets(&mut client, &group, "wide", &[offset; 200]).await;
        reader.poll(&mut client).await;
        let current = reader.view.iter().filter(|(key, value)| key.starts_with('g') && **value == offset.to_string());
        assert_eq!((current.count(), reader.view.len()), (202, 203));
    }
    delete_group(&mut client, &group).await;
    reader.poll(&mut client).await;
    assert_eq!(view(&reader), ["z/orders/0 = 1"]);
}

#[tokio::test]
async fn compaction_keeps_the_last_commit_and_segments_are_small() {
    let fixture = streamkeeper::Fixture::embedded(builder(&[])).await.expect("the server starts");
    let mut client = connect(fixture.bootstrap()).await;
    create_topic(&mut client, "orders", 1).await;
    Reader::default().poll(&mut client).await;
    for offset in 1..=20 {
        commit_offsets(&mut client, "billing", "orders", &[offset]).await;
    }
    fixture.compact(TOPIC).await.expect("the topic is compacted");
    assert_eq!(Reader::default().poll(&mut client).await, ["9 billing/orders/0 = 20"]);

    let resource = message!(DescribeConfigsResource {
        resource_type: 2,
        resource_name: TOPIC.into(),
        configuration_keys: Some(vec!["segment.bytes".into()])
    });
    let response = call!(client, DescribeConfigs 4, message!(DescribeConfigsRequest { resources: vec![resource] }));
    assert_eq!(response.results[0].configs[0].value.as_deref(), Some("4194304"));
}

#[tokio::test]
async fn topic_is_filled_again_after_it_is_re_created_or_gets_more_partitions() {
    let (_server, mut client) = start(builder(&[])).await;
    commit_offsets(&mut client, "billing", "orders", &[1]).await;
    Reader::default().poll(&mut client).await;
    delete_topic(&mut client, TOPIC).await;
    commit_offsets(&mut client, "billing", "orders", &[2]).await;
    create_topic(&mut client, TOPIC, 1).await;
    let mut reader = Reader::default();
    assert_eq!(reader.poll(&mut client).await, ["0 billing/orders/0 = 2"]);

    let topics = vec![message!(CreatePartitionsTopic { name: TOPIC.into(), count: 50, assignments: None })];
    call!(client, CreatePartitions 3, message!(CreatePartitionsRequest { topics: topics }));
    assert_eq!(reader.poll(&mut client).await, ["0 billing/orders/0 = tombstone", "9 billing/orders/0 = 2"]);
}

#[tokio::test]
async fn nearly_full_disk_gives_a_retriable_error_instead_of_stale_records() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (server, mut client) = start(builder(&[]).data_dir(dir.path())).await;
    partition_count(&mut client).await;
    commit_offsets(&mut client, "billing", "orders", &[1]).await;
    server.stop().await.expect("the server stops");

    let full = builder(&[("disk.free.min.bytes", "1000000000000000000")]).data_dir(dir.path());
    let server = full.start().await.expect("the server starts");
    let mut client = connect(server.bootstrap()).await;
    assert_eq!(end_offset(&mut client, BILLING).await, (ErrorCode::KafkaStorageError.code(), -1));
    let response = call!(client, Fetch 12, Reader::default().fetch_request(50, 0));
    assert!(response.responses[0].partitions.iter().all(|partition| {
        [ErrorCode::KafkaStorageError.code(), NOT_LEADER_OR_FOLLOWER].contains(&partition.error_code)
    }));
}

#[tokio::test(flavor = "multi_thread")]
async fn web_ui_shows_current_records() {
    let (server, mut client) = start(builder(&[]).http("127.0.0.1:0").test_control()).await;
    partition_count(&mut client).await;
    commit_offsets(&mut client, "billing", "orders", &[1]).await;
    let address = server.http_address().expect("an HTTP listener").to_string();
    let page =
        http::get_until(&address, &format!("/api/browse?topic={TOPIC}&partition={BILLING}&key=hex"), "\"offset\":0")
            .await;
    assert!(page.replace(' ', "").contains("62696c6c696e67"), "the key has the group id in hex: {page}");
}
