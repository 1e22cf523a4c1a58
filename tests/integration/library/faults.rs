//! Faults with selectors, processed faults, coordinator faults and waits for faults.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper::client::Client;
use streamkeeper::protocol::errors::{part_errors, top_level_error};
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::{
    FetchRequest, FetchResponse, HeartbeatRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
    ProduceRequest, SyncGroupRequest,
};
use streamkeeper::protocol::{ApiKey, message};
use streamkeeper::types::ErrorCode::{
    CoordinatorLoadInProgress, LeaderNotAvailable, NotCoordinator, NotLeaderOrFollower, RebalanceInProgress,
    RequestTimedOut, UnknownMemberId, UnknownTopicOrPartition,
};
use streamkeeper::{Fault, FaultError, Faults, NewTopic, Server};

use crate::support::kafka::{Member, TxnProducer, call, commit_offsets, connect, produce, produce_request};

async fn start() -> (Server, Client) {
    let builder = Server::builder().topic(NewTopic::new("orders").partitions(2)).topic(NewTopic::new("prices"));
    let server = builder.start().await.expect("the server starts");
    let client = connect(server.bootstrap()).await;
    (server, client)
}

fn add(server: &Server, fault: Fault) -> u64 {
    server.faults().try_add(fault).expect("the fault is valid")
}

/// One record for each partition of `orders` and `prices`.
fn produce_to_all() -> ProduceRequest {
    let mut request = produce_request("orders", 0, 1);
    request.topic_data[0].partition_data.append(&mut produce_request("orders", 1, 1).topic_data[0].partition_data);
    request.topic_data.append(&mut produce_request("prices", 0, 1).topic_data);
    request
}

#[tokio::test]
async fn an_error_fails_only_the_selected_partition_by_name_or_id() {
    let (server, mut client) = start().await;
    add(&server, Fault::of(ApiKey::Produce).topic("orders").partition(1).times(2).error(NotLeaderOrFollower));
    assert_eq!(produce(&mut client, "prices", 0, 1).await, (0, 0), "another topic does not use up the fault");
    let topics = call!(client, Metadata 12, message!(MetadataRequest { topics: None })).topics;
    for (version, offset) in [(9, 0), (13, 1)] {
        let mut request = produce_to_all();
        if version == 13 {
            for topic in &mut request.topic_data {
                let name = Some(std::mem::take(&mut topic.name));
                topic.topic_id = topics.iter().find(|known| known.name == name).expect("the topic exists").topic_id;
            }
        }

        let response = call!(client, Produce version, request);
        let results: Vec<Vec<_>> = response
            .responses
            .iter()
            .map(|topic| topic.partition_responses.iter().map(|it| (it.index, it.error_code, it.base_offset)).collect())
            .collect();
        assert_eq!(results, [vec![(0, 0, offset), (1, NotLeaderOrFollower.code(), -1)], vec![(0, 0, offset + 1)]]);
    }
    assert_eq!(produce(&mut client, "orders", 1, 1).await, (0, 0), "the failed batches were not written");
}

#[tokio::test]
async fn a_processed_fault_applies_the_write_and_keeps_real_errors() {
    let (server, mut client) = start().await;
    add(&server, Fault::of(ApiKey::Produce).topic("orders").times(2).error(RequestTimedOut).processed());
    let response = call!(client, Produce 9, produce_to_all());
    let errors = response.responses.iter().map(|topic| (topic.name.as_str(), topic.partition_responses[0].error_code));
    assert_eq!(errors.collect::<BTreeMap<_, _>>(), [("orders", RequestTimedOut.code()), ("prices", 0)].into());
    assert_eq!(produce(&mut client, "orders", 7, 1).await.0, UnknownTopicOrPartition.code());
    assert_eq!(produce(&mut client, "orders", 1, 1).await, (0, 1));
}

#[tokio::test]
async fn a_fetch_fault_finds_its_partition_in_the_session_and_keeps_the_session() {
    let (server, mut client) = start().await;
    let partition = |index| message!(FetchPartition { partition: index, partition_max_bytes: 10_000 });
    let topic = message!(FetchTopic { topic: "orders".into(), partitions: vec![partition(0), partition(1)] });
    let full = message!(FetchRequest { session_epoch: 0, topics: vec![topic] });
    let session_id = call!(client, Fetch 12, full).session_id;
    call!(client, Produce 9, produce_to_all());
    add(&server, Fault::of(ApiKey::Fetch).topic("prices").error(NotLeaderOrFollower));
    add(&server, Fault::of(ApiKey::Fetch).topic("orders").partition(1).error(NotLeaderOrFollower));
    let summary = |response: FetchResponse| {
        assert_eq!((response.error_code, response.session_id, response.responses.len()), (0, session_id, 1));
        let partitions = response.responses[0].partitions.iter();
        let has_records = |records: &Option<bytes::Bytes>| records.as_ref().is_some_and(|bytes| !bytes.is_empty());
        partitions.map(|it| (it.partition_index, (it.error_code, has_records(&it.records)))).collect::<BTreeMap<_, _>>()
    };
    for (epoch, second) in [(1, (NotLeaderOrFollower.code(), false)), (2, (0, true))] {
        let incremental = message!(FetchRequest { session_id: session_id, session_epoch: epoch });
        assert_eq!(summary(call!(client, Fetch 12, incremental)), [(0, (0, true)), (1, second)].into());
    }
}

#[tokio::test]
async fn a_metadata_fault_finds_its_topic_among_all_topics() {
    let (server, mut client) = start().await;
    add(&server, Fault::of(ApiKey::Metadata).topic("orders").error(LeaderNotAvailable));
    let topics = call!(client, Metadata 12, message!(MetadataRequest { topics: None })).topics;
    let errors: Vec<_> = topics.iter().map(|topic| (topic.name.as_deref(), topic.partitions[0].error_code)).collect();
    assert_eq!(errors, [(Some("prices"), 0), (Some("orders"), LeaderNotAvailable.code())]);
}

#[tokio::test]
async fn a_moved_coordinator_fails_every_api_of_one_group() {
    let (server, mut client) = start().await;
    let mut member = Member::join(server.bootstrap(), "billing", "m1", "orders").await;
    add(&server, Fault::coordinator_moved().group("billing").times(3));
    commit_offsets(&mut client, "shipping", "orders", &[5]).await;
    assert_eq!(member.heartbeat().await.error_code, NotCoordinator.code());

    let partitions = vec![message!(OffsetCommitRequestPartition { committed_offset: 1 })];
    let topics = vec![message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: partitions })];
    let commit = client.send(message!(OffsetCommitRequest { group_id: "billing".into(), topics: topics }), 8).await;
    assert_eq!(part_errors(&commit.expect("a response")), [NotCoordinator.code()].into());

    let groups =
        ["billing", "shipping"].map(|id| message!(OffsetFetchRequestGroup { group_id: id.into(), topics: None }));
    let groups = call!(client, OffsetFetch 8, message!(OffsetFetchRequest { groups: groups.to_vec() })).groups;
    let groups: Vec<_> = groups.iter().map(|it| (it.group_id.as_str(), it.error_code, it.topics.len())).collect();
    assert_eq!(groups, [("shipping", 0, 1), ("billing", NotCoordinator.code(), 0)]);
    assert!(server.faults().list().is_empty());
}

#[tokio::test]
async fn a_loading_coordinator_responds_as_kafka_does() {
    let (server, mut client) = start().await;
    add(&server, Fault::coordinator_loading().group("billing"));
    let heartbeat = client.send(message!(HeartbeatRequest { group_id: "billing".into() }), 4).await;
    assert_eq!(top_level_error(&heartbeat.expect("a response")), UnknownMemberId.code());
    let sync = call!(client, SyncGroup 4, message!(SyncGroupRequest { group_id: "billing".into() }));
    assert_eq!(sync.error_code, RebalanceInProgress.code());

    let mut producer = TxnProducer::new(server.bootstrap(), "payments").await;
    add(&server, Fault::coordinator_loading().transactional_id("payments"));
    TxnProducer::new(server.bootstrap(), "refunds").await;
    assert_eq!(producer.write("orders", 0, 1).await, 0, "Produce does not go to the coordinator");
    assert_eq!(producer.end(true).await, CoordinatorLoadInProgress.code());
    assert_eq!(producer.end(true).await, 0);
}

#[tokio::test]
async fn a_disconnect_drops_the_requests_pipelined_after_it() {
    let (server, mut client) = start().await;
    // The delay keeps the connection open until the other two requests have arrived.
    add(&server, Fault::of(ApiKey::Produce).delay(Duration::from_millis(200)));
    add(&server, Fault::of(ApiKey::Produce).disconnect());
    for topic in ["prices", "orders", "orders"] {
        // The last write fails if the connection is closed already.
        let _ = client.submit(produce_request(topic, 0, 1), 9).await;
    }
    while client.read_frame().await.is_ok() {}
    assert_eq!(produce(&mut connect(server.bootstrap()).await, "orders", 0, 1).await, (0, 0));
}

#[tokio::test]
async fn a_wait_ends_with_the_hit_or_says_why_there_was_none() {
    let (server, mut client) = start().await;
    let faults = server.faults();
    let long = Duration::from_mins(5);
    let id = add(&server, Fault::of(ApiKey::Produce).topic("orders").error(NotLeaderOrFollower));
    let timed_out = |cause: &str| Err(FaultError::TimedOut(format!("fault 1 has 0 of 1 hits: {cause}")));
    assert_eq!(faults.wait(id, 1, Duration::ZERO).await, timed_out("no further Produce request arrived"));
    produce(&mut client, "prices", 0, 1).await;
    let cause = "the last Produce request was for topic \"prices\", partition 0";
    assert_eq!(faults.wait(id, 1, Duration::ZERO).await, timed_out(cause));

    assert_eq!(tokio::join!(faults.wait(id, 1, long), produce(&mut client, "orders", 0, 1)).0, Ok(1));
    assert_eq!(faults.wait(id, 1, long).await, Ok(1), "a finished fault is remembered");
    assert!(matches!(faults.wait(id, 2, long).await, Err(FaultError::Invalid(_))));
    assert_eq!(faults.wait(id + 1, 1, long).await, Err(FaultError::NotFound(id + 1)));

    let id = add(&server, Fault::of(ApiKey::Fetch).disconnect());
    let (waited, _) = tokio::join!(biased; faults.wait(id, 1, long), async { faults.remove(id) });
    assert!(matches!(waited, Err(FaultError::Invalid(_))), "{waited:?}");
}

#[test]
fn invalid_fault_is_not_added() {
    let faults = Faults::default();
    assert_eq!(faults.add(Fault::of(ApiKey::Heartbeat).topic("orders").disconnect()), None);
    assert!(faults.list().is_empty());
}
