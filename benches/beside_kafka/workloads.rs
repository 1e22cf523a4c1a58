//! The requests of each workload, and what a server needs to answer them. The topic has the workload's name.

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
/// Members that commit send no heartbeats.
pub const SESSIONS: [&str; 2] =
    ["group.streams.max.session.timeout.ms=900000", "group.streams.session.timeout.ms=900000"];
/// So many different ones: a group each, or a MiB to read.
const REQUESTS: i32 = 96;
const PARTITIONS: i32 = 20;
/// So many of them get records.
const WRITTEN: i32 = 6;
const PAUSE: Duration = Duration::from_millis(200);

pub async fn prepare(workload: &str, address: &str) -> Vec<(Request, i16)> {
    create_topic(&mut connect(address).await, workload, PARTITIONS).await;
    await_topic(address, workload, PARTITIONS).await;
    join_all((0..REQUESTS).map(|number| request(workload, address, number))).await
}

pub fn frame(request: &Request, version: i16) -> Bytes {
    request.encode(version, 1, Some("streamkeeper")).expect("it fits")
}

/// An answer with an error would be quick for the wrong reason.
pub fn check(request: &Request, version: i16, answer: Bytes) {
    let (_, answer) = Response::decode(request.api(), version, answer).expect("it is one");
    assert!(top_level_error(&answer) == 0 && part_errors(&answer).iter().all(|code| *code == 0), "{answer:?}");
}

/// Kafka answers the creation of a topic before it has the logs.
pub async fn await_topic(address: &str, topic: &str, partitions: i32) {
    let mut client = connect(address).await;
    for partition in 0..partitions {
        while produce(&mut client, topic, partition, 1).await.0 != 0 {
            sleep(PAUSE).await;
        }
    }
}

async fn request(topic: &str, address: &str, number: i32) -> (Request, i16) {
    let group = &*format!("{topic}-{number}");
    match topic {
        "heartbeats" => {
            let epoch = join(address, group, topic).await;
            (
                message!(StreamsGroupHeartbeatRequest {
                    group_id: group.into(),
                    member_id: "one".into(),
                    member_epoch: epoch
                })
                .into(),
                1,
            )
        }
        "fetch-offsets" => {
            commit_offsets(&mut connect(address).await, group, topic, &[7; PARTITIONS as usize]).await;
            let topic =
                message!(OffsetFetchRequestTopics { name: topic.into(), partition_indexes: (0..PARTITIONS).collect() });
            let group = message!(OffsetFetchRequestGroup { group_id: group.into(), topics: Some(vec![topic]) });
            (message!(OffsetFetchRequest { groups: vec![group] }).into(), 9)
        }
        "commit-admin" => (commit(group, topic, "", -1), 9),
        "commit-member" => (commit(group, topic, "one", join(address, group, topic).await), 9),
        "produce" => (records(topic, number).into(), 9),
        _ => {
            let mut client = connect(address).await;
            for _ in 0..64 {
                let written = client.ask(&records(topic, number), 9).await.expect("an answer");
                assert_eq!(written.responses[0].partition_responses[0].error_code, 0);
            }
            let (partition, offset) = (number % WRITTEN, i64::from(number / WRITTEN * 1024));
            let partitions = vec![message!(FetchPartition {
                partition: partition,
                fetch_offset: offset,
                partition_max_bytes: 1 << 20
            })];
            (
                message!(FetchRequest {
                    topics: vec![message!(FetchTopic { topic: topic.into(), partitions: partitions })]
                })
                .into(),
                12,
            )
        }
    }
}

/// The epoch of a member that has its tasks.
async fn join(address: &str, group: &str, topic: &str) -> i32 {
    let mut member = Member::new(address, 1, Member::joining(group, "one", topic)).await;
    while member.heartbeat().await.active_tasks.is_none_or(|tasks| tasks.is_empty()) {
        sleep(PAUSE).await;
    }
    member.heartbeat().await.member_epoch
}

fn commit(group: &str, topic: &str, member: &str, epoch: i32) -> Request {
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

/// 16 of 1 KiB.
fn records(topic: &str, number: i32) -> ProduceRequest {
    let mut batch = BatchBuilder::new();
    for _ in 0..16 {
        batch
            .push(&NewRecord { timestamp: Clock::system().wall(), value: Some(&[7; 1024]), ..NewRecord::default() })
            .expect("it fits");
    }
    let mut request = produce_request(topic, number % WRITTEN, 1);
    request.topic_data[0].partition_data[0].records = Some(batch.build().expect("it fits").freeze());
    request
}
