//! Builds the requests of each workload and creates the broker state they need. Each workload uses a topic of the same
//! name, which may have a suffix after a dot.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use streamkeeper::Clock;
use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::errors::{part_errors, top_level_error};
use streamkeeper::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper::protocol::messages::{
    FetchRequest, OffsetCommitRequest, OffsetFetchRequest, ProduceRequest, StreamsGroupHeartbeatRequest,
};
use streamkeeper::protocol::{Request, Response, message};
use tokio::time::sleep;

use crate::support::kafka::{Member, commit_offsets, connect, create_topic, produce, produce_request};

pub const ALL: &[&str] = &["heartbeats", "fetch-offsets", "commit-admin", "commit-member", "consume", "produce"];
/// Long session timeouts, because the members in the commit workload send no heartbeats.
pub const SESSION_SETTINGS: [&str; 2] =
    ["group.streams.max.session.timeout.ms=900000", "group.streams.session.timeout.ms=900000"];
/// Number of distinct requests per workload. Each uses its own group, or reads its own MiB of records.
const REQUESTS: i32 = 96;
const PARTITIONS: i32 = 20;
/// Number of partitions that the produce and consume workloads use.
const USED_PARTITIONS: i32 = 6;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

pub async fn prepare(workload: &str, address: &str) -> Vec<(Request, i16)> {
    create_topic(&mut connect(address).await, workload, PARTITIONS).await;
    await_topic(address, workload, PARTITIONS).await;
    join_all((0..REQUESTS).map(|number| request(workload, address, number))).await
}

pub fn frame(request: &Request, version: i16) -> Bytes {
    request.encode(version, 1, Some("streamkeeper")).expect("the request encodes")
}

/// Asserts that a response has no errors. Error responses are fast and would skew the results.
pub fn check_response(request: &Request, version: i16, response: Bytes) {
    let (_, decoded) = Response::decode(request.api(), version, response).expect("the response decodes");
    assert!(top_level_error(&decoded) == 0 && part_errors(&decoded).iter().all(|code| *code == 0), "{decoded:?}");
}

/// Waits until every partition accepts records. Kafka responds to `CreateTopics` before it has created the logs.
pub async fn await_topic(address: &str, topic: &str, partitions: i32) {
    let mut client = connect(address).await;
    for partition in 0..partitions {
        while produce(&mut client, topic, partition, 1).await.0 != 0 {
            sleep(RETRY_INTERVAL).await;
        }
    }
}

async fn request(topic: &str, address: &str, number: i32) -> (Request, i16) {
    let group = &*format!("{topic}-{number}");
    match topic.split_once('.').map_or(topic, |(workload, _)| workload) {
        "heartbeats" => {
            let epoch = join(address, group, topic).await;
            let request = message!(StreamsGroupHeartbeatRequest {
                group_id: group.into(),
                member_id: "one".into(),
                member_epoch: epoch
            });
            (request.into(), 1)
        }
        "fetch-offsets" => {
            commit_offsets(&mut connect(address).await, group, topic, &[7; PARTITIONS as usize]).await;
            let topic =
                message!(OffsetFetchRequestTopics { name: topic.into(), partition_indexes: (0..PARTITIONS).collect() });
            let group = message!(OffsetFetchRequestGroup { group_id: group.into(), topics: Some(vec![topic]) });
            (message!(OffsetFetchRequest { groups: vec![group] }).into(), 9)
        }
        "commit-admin" => (commit_request(group, topic, "", -1), 9),
        "commit-member" => {
            let epoch = join(address, group, topic).await;
            (commit_request(group, topic, "one", epoch), 9)
        }
        "produce-small" => (produce_request(topic, number % USED_PARTITIONS, 1).into(), 9),
        "produce" => (produce_16_kib(topic, number).into(), 9),
        _ => {
            let mut client = connect(address).await;
            for _ in 0..64 {
                let response = client.call(&produce_16_kib(topic, number), 9).await.expect("a response");
                assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
            }

            let partition = number % USED_PARTITIONS;
            let offset = i64::from(number / USED_PARTITIONS * 1024);
            let partitions = vec![message!(FetchPartition {
                partition: partition,
                fetch_offset: offset,
                partition_max_bytes: 1 << 20
            })];
            let topics = vec![message!(FetchTopic { topic: topic.into(), partitions: partitions })];
            (message!(FetchRequest { topics: topics }).into(), 12)
        }
    }
}

/// Joins a streams group, waits for tasks, and returns the member epoch.
async fn join(address: &str, group: &str, topic: &str) -> i32 {
    let mut member = Member::new(address, 1, Member::join_request(group, "one", topic)).await;
    while member.heartbeat().await.active_tasks.is_none_or(|tasks| tasks.is_empty()) {
        sleep(RETRY_INTERVAL).await;
    }
    member.heartbeat().await.member_epoch
}

fn commit_request(group: &str, topic: &str, member: &str, epoch: i32) -> Request {
    let partitions = (0..PARTITIONS).map(|index| message!(OffsetCommitRequestPartition { partition_index: index }));
    let topics = vec![message!(OffsetCommitRequestTopic { name: topic.into(), partitions: partitions.collect() })];
    message!(OffsetCommitRequest {
        group_id: group.into(),
        member_id: member.into(),
        generation_id_or_member_epoch: epoch,
        topics: topics
    })
    .into()
}

/// Builds a produce request with 16 records of 1 KiB.
fn produce_16_kib(topic: &str, number: i32) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    for _ in 0..16 {
        let record = NewRecord { timestamp: Clock::system().wall(), value: Some(&[7; 1024]), ..NewRecord::default() };
        batch.push(&record).expect("the record fits");
    }
    let mut request = produce_request(topic, number % USED_PARTITIONS, 1);
    request.topic_data[0].partition_data[0].records = Some(batch.build().expect("the batch builds").freeze());
    request
}
