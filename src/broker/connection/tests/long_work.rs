//! Which requests leave the worker. With all blocking threads occupied, exactly those requests make no progress.

use futures_util::FutureExt;
use streamkeeper_batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::list_groups_response::ListedGroup;
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper_protocol::messages::{
    DescribeConfigsRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest, FetchRequest, MetadataRequest,
    ProduceRequest,
};
use tokio::io::DuplexStream;

use super::*;
use crate::testing::START;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// A batch of `count` records, each with a value of `bytes` zeros.
fn zeros(codec: Compression, count: usize, bytes: usize) -> Bytes {
    let value = vec![0; bytes];
    let mut builder = BatchBuilder::new().compression(codec);
    for _ in 0..count {
        builder.push(&NewRecord { timestamp: START, value: Some(&value), ..NewRecord::default() }).unwrap();
    }
    builder.build().unwrap().freeze()
}

fn produce_to(topic: &str, partitions: i32, batch: &Bytes) -> ProduceRequest {
    let data =
        (0..partitions).map(|index| message!(PartitionProduceData { index: index, records: Some(batch.clone()) }));
    let topic = message!(TopicProduceData { name: topic.into(), partition_data: data.collect() });
    message!(ProduceRequest { acks: -1, topic_data: vec![topic] })
}

/// Sends `batch` to each of the first `partitions` of `topic`. Returns whether that was long work, after checking that
/// every batch reached the runtime once.
async fn is_long_produce(fixture: &mut Fixture, topic: &str, partitions: i32, batch: &Bytes) -> bool {
    let threads = fixture.shared.offload.occupy().await;
    let mut client = fixture.connect_with_offload();
    client.submit(produce_to(topic, partitions, batch), 9).await.unwrap();
    client.submit(heartbeat(1), 0).await.unwrap();
    settle().await;
    let mut inputs = fixture.inbox.drain();
    let is_long = inputs.is_empty();
    drop(threads);
    let is_heartbeat = |input: &PendingInput| matches!(input.input(), Input::Coordinator(_));
    let mut order: Vec<bool> = inputs.drain(..).map(|input| is_heartbeat(&input)).collect();
    while !order.contains(&true) {
        order.extend(fixture.inbox.next().await.iter().map(is_heartbeat));
    }
    let position = order.iter().position(|is_heartbeat| *is_heartbeat);
    assert_eq!(position, usize::try_from(partitions).ok(), "the heartbeat follows all batches");
    for _ in 0..2 {
        client.receive().await.unwrap();
    }
    drop(client);
    let closed = fixture.inbox.next().await;
    assert!(matches!(closed[0].input(), Input::Coordinator(coordinator::Input::Connection(_))));
    is_long
}

/// Returns the response to the client's last request, and whether it needed a blocking thread. The threads must be
/// occupied by `threads`.
async fn finish(client: &mut Client<DuplexStream>, threads: impl Sized) -> (Response, bool) {
    settle().await;
    let mut receiving = pin!(client.receive());
    if let Some(response) = receiving.as_mut().now_or_never() {
        return (response.unwrap(), false);
    }
    drop(threads);
    (receiving.await.unwrap(), true)
}

async fn is_long(fixture: &Fixture, request: impl Into<Request>, version: i16) -> bool {
    let request = request.into();
    let estimate = cost::of_state(&fixture.context(version), &request);
    let threads = fixture.shared.offload.occupy().await;
    let mut client = fixture.connect_with_offload();
    client.submit(request, version).await.unwrap();
    let is_long = finish(&mut client, threads).await.1;
    assert_eq!(is_long, estimate > LONG_COST, "a long response must be known before it is built");
    is_long
}

#[tokio::test]
async fn produce_is_judged_by_its_decompressed_size() {
    let mut fixture = Fixture::new();
    fixture.topic("t", 20, &[]);
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        assert!(!is_long_produce(&mut fixture, "t", 20, &zeros(codec, 16, KIB)).await, "{codec:?}");
        let padded = zeros(codec, 1, MIB + 100 * KIB);
        assert!(padded.len() < 64 * KIB);
        assert!(is_long_produce(&mut fixture, "t", 1, &padded).await, "{codec:?}");
        assert!(is_long_produce(&mut fixture, "t", 4, &zeros(codec, 1, 300 * KIB)).await, "{codec:?} in total");
    }
}

#[tokio::test]
async fn slow_produce_waits_for_its_turn_while_long_ones_go_on() {
    let mut fixture = Fixture::new();
    fixture.topic("t", 10, &[]);
    let offload = fixture.shared.offload.clone();
    let turns: Vec<_> = std::iter::from_fn(|| tokio::task::unconstrained(offload.slow_turn()).now_or_never()).collect();
    let batch = zeros(Compression::Zstd, 8, MIB);
    let mut slow = fixture.connect_with_offload();
    slow.submit(produce_to("t", 10, &batch), 9).await.unwrap();
    settle().await;

    assert!(is_long_produce(&mut fixture, "t", 2, &batch).await);
    drop(turns);
    assert_eq!(fixture.inbox.next().await.len(), 10);
}

#[tokio::test]
async fn produce_is_judged_by_its_recompression_records_and_batches() {
    let mut fixture = Fixture::new();
    fixture.topic("plain", 2000, &[]);
    fixture.topic("gzip", 100, &[("compression.type", "gzip")]);
    let medium = zeros(Compression::Zstd, 1, 200 * KIB);
    let tiny = zeros(Compression::None, 1, 1);
    for (topic, partitions, batch, expected) in [
        ("plain", 1, &zeros(Compression::None, 1000, 1000), false),
        ("plain", 3, &zeros(Compression::None, 1000, 1000), true),
        ("plain", 1, &zeros(Compression::None, 70_000, 0), true),
        ("plain", 1, &medium, false),
        ("gzip", 1, &zeros(Compression::None, 1, 30 * KIB), true),
        ("gzip", 1, &medium, true),
        ("gzip", 1, &tiny, false),
        ("gzip", 100, &tiny, true),
        ("plain", 100, &tiny, false),
        ("plain", 2000, &tiny, true),
    ] {
        let is_long = is_long_produce(&mut fixture, topic, partitions, batch).await;
        assert_eq!(is_long, expected, "{partitions} batches of {} bytes to {topic}", batch.len());
    }
}

#[tokio::test]
async fn produce_to_many_new_partitions_is_submitted_in_steps_before_the_next_request() {
    check_produce_in_steps(Fixture::new()).await;
}

#[tokio::test]
async fn produce_in_steps_precedes_the_next_request_with_an_authorizer_too() {
    let config = streamkeeper_state::coordinator::harness::config(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("allow.everyone.if.no.acl.found", "true"),
    ]);
    let fixture = Fixture::with(Setup { config, ..Setup::default() });
    assert!(fixture.context(9).authorizer().acl_lsn().is_some());
    check_produce_in_steps(fixture).await;
}

async fn check_produce_in_steps(mut fixture: Fixture) {
    let id = fixture.topic("t", 300, &[]);
    let batch = zeros(Compression::None, 1, 1);
    let data = (0..300).map(|index| message!(PartitionProduceData { index: index, records: Some(batch.clone()) }));
    let topic = message!(TopicProduceData { name: "t".into(), partition_data: data.collect() });
    let (mut client, _) = fixture.connect();
    for steps in [&[128, 128, 44, 1][..], &[300 + 1]] {
        client.submit(message!(ProduceRequest { acks: -1, topic_data: vec![topic.clone()] }), 9).await.unwrap();
        client.submit(heartbeat(1), 0).await.unwrap();
        let mut counts = Vec::new();
        while counts.iter().sum::<usize>() <= 300 {
            settle().await;
            counts.push(fixture.inbox.drain().len());
        }
        assert_eq!(counts, steps);
        let Response::Produce(response) = client.receive().await.unwrap() else { panic!() };
        assert!(response.responses[0].partition_responses.iter().map(|partition| partition.index).eq(0..300));
        client.receive().await.unwrap();
        for index in 0..200 {
            fixture.append(crate::testing::partition(id, index), &["a"]);
        }
    }
}

#[tokio::test]
async fn produce_does_not_wait_for_codec_memory_on_the_worker() {
    let mut fixture = Fixture::new();
    fixture.topic("t", 1, &[]);
    let pool = fixture.pool(Purpose::Decompression).clone();
    let memory = pool.charge(pool.capacity() + pool.headroom());
    tokio::spawn(async move {
        pool.contended().await;
        drop(memory);
    });
    assert!(is_long_produce(&mut fixture, "t", 1, &zeros(Compression::Gzip, 1, 1)).await);
}

#[tokio::test]
async fn a_listing_is_judged_by_the_state_that_it_describes() {
    let mut fixture = Fixture::new();
    fixture.topic("small", 10, &[]);
    let metadata = |name: &str| {
        message!(MetadataRequest { topics: Some(vec![message!(MetadataRequestTopic { name: Some(name.into()) })]) })
    };
    for expected in [false, true] {
        assert_eq!(is_long(&fixture, message!(MetadataRequest { topics: None }), 12).await, expected);
        assert_eq!(is_long(&fixture, message!(MetadataRequest { topics: Some(Vec::new()) }), 0).await, expected);
        assert_eq!(is_long(&fixture, DescribeTopicPartitionsRequest::default(), 0).await, expected);
        assert_eq!(is_long(&fixture, message!(ElectLeadersRequest { topic_partitions: None }), 2).await, expected);
        fixture.topic("large", 2000, &[]);
    }
    assert!(!is_long(&fixture, metadata("small"), 12).await);
    assert!(is_long(&fixture, metadata("large"), 12).await);
    for (count, expected) in [(1, false), (100, true)] {
        let topic =
            |index| message!(DescribeConfigsResource { resource_type: 2, resource_name: format!("t{index}").into() });
        let request = message!(DescribeConfigsRequest { resources: (0..count).map(topic).collect() });
        assert_eq!(is_long(&fixture, request, 4).await, expected);
    }
}

#[tokio::test]
async fn an_incremental_fetch_is_judged_by_its_session() {
    let mut fixture = Fixture::new();
    fixture.topic("t", 2000, &[]);
    for (count, expected) in [(10, false), (2000, true)] {
        let partitions = (0..count).map(|index| message!(FetchPartition { partition: index }));
        let topic = message!(FetchTopic { topic: "t".into(), partitions: partitions.collect() });
        let mut client = fixture.connect_with_offload();
        client.submit(message!(FetchRequest { session_epoch: 0, topics: vec![topic] }), 12).await.unwrap();
        let Response::Fetch(full) = client.receive().await.unwrap() else { panic!() };
        let incremental = message!(FetchRequest { session_id: full.session_id, session_epoch: 1 });
        assert_eq!(is_long(&fixture, incremental, 12).await, expected);
    }
}

#[tokio::test]
async fn a_reply_of_the_runtime_is_judged_by_its_size() {
    let mut fixture = Fixture::new();
    for (count, expected) in [(10, false), (20_000, true)] {
        let threads = fixture.shared.offload.occupy().await;
        let mut client = fixture.connect_with_offload();
        client.submit(ListGroupsRequest::default(), 4).await.unwrap();
        let groups = vec![message!(ListedGroup { group_id: "g".into() }); count];
        let reply = Reply::Response(message!(ListGroupsResponse { groups: groups }).into());
        fixture.inbox.next().await.remove(0).reply(Ok(reply));
        let (Response::ListGroups(response), is_long) = finish(&mut client, threads).await else { panic!() };
        assert_eq!((response.groups.len(), is_long), (count, expected));
    }
}

#[tokio::test]
async fn slow_regexes_of_transaction_listings_are_matched_by_the_connection_one_at_a_time() {
    use streamkeeper_protocol::messages::list_transactions_response::TransactionState;
    use streamkeeper_protocol::messages::{ListTransactionsRequest, ListTransactionsResponse};
    use streamkeeper_state::transactions;

    let listing = |error_code, ids: &[&str]| -> Response {
        let states = ids.iter().map(|id| message!(TransactionState { transactional_id: (*id).into() }));
        message!(ListTransactionsResponse { error_code: error_code, transaction_states: states.collect() }).into()
    };
    let too_slow = || listing(streamkeeper_base::types::ErrorCode::CoordinatorLoadInProgress.code(), &[]);
    let mut fixture = Fixture::new();
    let mut clients = [(); 2].map(|()| fixture.connect_with_offload());
    let mut repeated = Vec::new();
    for client in &mut clients {
        let request = message!(ListTransactionsRequest { transactional_id_pattern: Some("pay-.".into()) });
        client.submit(request, 2).await.unwrap();
        fixture.inbox.next().await.remove(0).reply(Ok(Reply::Response(too_slow())));
        settle().await;
        repeated.extend(fixture.inbox.drain());
    }
    let encoded = |response: Response| response.encode(2, 0).unwrap();
    assert_eq!((repeated.len(), encoded(clients[1].receive().await.unwrap())), (1, encoded(too_slow())));

    clients[0].submit(ListGroupsRequest::default(), 0).await.unwrap();
    settle().await;
    assert!(fixture.inbox.drain().is_empty(), "a later listing takes no memory meanwhile");

    let Input::Transactions(transactions::Input::ListTransactions(context)) = repeated[0].input() else { panic!() };
    assert_eq!(context.request.transactional_id_pattern, None);
    repeated.remove(0).reply(Ok(Reply::Response(listing(0, &["log", "pay-1", "pay-10"]))));
    assert_eq!(encoded(clients[0].receive().await.unwrap()), encoded(listing(0, &["pay-1"])));
}
