//! Share group workloads. Each member has its own connection and one request in flight.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use streamkeeper::protocol::messages::share_fetch_request::{FetchPartition, FetchTopic};
use streamkeeper::protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest};

use crate::kafka::{connect, create_topic, produce};
use crate::{Measurements, RUN_TIME, percentile};

const ACCEPT: i8 = 1;
const BATCH_SIZE: u16 = 100;
/// The default of `group.share.partition.max.record.locks`.
const MAX_RECORD_LOCKS: u16 = 2000;

struct Worker {
    client: Client,
    next_fetch: ShareFetchRequest,
}

impl Worker {
    /// Joins the group. Returns once the member has an assignment and the share partitions have their start offsets.
    async fn join(broker: &str, name: &str, number: i32) -> Self {
        let mut client = connect(broker).await;
        let member = format!("worker-{number}");
        let mut heartbeat = message!(ShareGroupHeartbeatRequest {
            group_id: name.into(),
            member_id: member.as_str().into(),
            subscribed_topic_names: Some(vec![name.into()]),
        });
        let assigned = loop {
            let response = client.call(&heartbeat, 1).await.expect("a response");
            assert_eq!(response.error_code, 0);
            heartbeat.member_epoch = response.member_epoch;
            match response.assignment.and_then(|mut all| all.topic_partitions.pop()) {
                Some(assigned) => break assigned,
                None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        };

        let partitions = assigned.partitions.iter().map(|index| message!(FetchPartition { partition_index: *index }));
        let next_fetch = message!(ShareFetchRequest {
            group_id: Some(name.into()),
            member_id: Some(member.as_str().into()),
            max_wait_ms: 500,
            min_bytes: 1,
            max_records: BATCH_SIZE.into(),
            batch_size: BATCH_SIZE.into(),
            topics: vec![message!(FetchTopic { topic_id: assigned.topic_id, partitions: partitions.collect() })],
        });
        let mut worker = Self { client, next_fetch };
        assert!(worker.fetch().await.is_empty());
        worker
    }

    /// Sends a `ShareFetch` and returns the acquired offsets.
    async fn fetch(&mut self) -> Vec<i64> {
        let response = self.client.call(&self.next_fetch, 2).await.expect("a response");
        assert_eq!(response.error_code, 0);
        self.next_fetch.share_session_epoch += 1;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions
            .flat_map(|partition| &partition.acquired_records)
            .flat_map(|range| range.first_offset..=range.last_offset)
            .collect()
    }

    /// Accepts a record of partition 0.
    async fn accept(&mut self, offset: i64) {
        let batch = message!(AcknowledgementBatch {
            first_offset: offset,
            last_offset: offset,
            acknowledge_types: vec![ACCEPT]
        });
        let partitions = vec![message!(AcknowledgePartition { acknowledgement_batches: vec![batch] })];
        let request = message!(ShareAcknowledgeRequest {
            group_id: self.next_fetch.group_id.clone(),
            member_id: self.next_fetch.member_id.clone(),
            share_session_epoch: self.next_fetch.share_session_epoch,
            topics: vec![message!(AcknowledgeTopic {
                topic_id: self.next_fetch.topics[0].topic_id,
                partitions: partitions
            })],
        });
        self.next_fetch.share_session_epoch += 1;
        let response = self.client.call(&request, 2).await.expect("a response");
        assert_eq!(response.responses[0].partitions[0].error_code, 0);
    }

    /// Accepts records one at a time until `end`. Returns each record's offset and the time it was received.
    async fn work(mut self, end: Instant) -> Vec<(i64, Instant)> {
        let mut accepted = Vec::new();
        while Instant::now() < end {
            let offsets = self.fetch().await;
            let received = Instant::now();
            for offset in offsets.into_iter().take_while(|_| Instant::now() < end) {
                self.accept(offset).await;
                accepted.push((offset, received));
            }
        }
        accepted
    }
}

async fn set_up(broker: &str, name: &str, partitions: i32, workers: i32) -> (Client, Vec<Worker>) {
    let mut producer = connect(broker).await;
    create_topic(&mut producer, name, partitions).await;
    let joins = (0..workers).map(|number| Worker::join(broker, name, number));
    (producer, join_all(joins).await)
}

async fn run_workers(workers: Vec<Worker>, end: Instant) -> Vec<(i64, Instant)> {
    join_all(workers.into_iter().map(|worker| worker.work(end))).await.concat()
}

/// Measures acknowledgement throughput. The workers share one partition with more records than they can process.
pub async fn acknowledge(broker: &str, name: &str, workers: i32) -> Measurements {
    let (mut producer, workers) = set_up(broker, name, 1, workers).await;
    for _ in 0..3000 {
        assert_eq!(produce(&mut producer, name, 0, BATCH_SIZE.into()).await.0, 0);
    }

    let accepted = run_workers(workers, Instant::now() + RUN_TIME).await.len();
    let accepted = u32::try_from(accepted).expect("the count fits in u32");
    vec![("acknowledged per s", f64::from(accepted) / RUN_TIME.as_secs_f64())]
}

/// Measures delivery latency. The workers wait on one partition, which receives a record every 5 ms.
pub async fn deliver(broker: &str, name: &str, workers: i32) -> Measurements {
    let (mut producer, workers) = set_up(broker, name, 1, workers).await;
    let end = Instant::now() + RUN_TIME;
    let mut sent = Vec::new();
    let producing = async {
        while Instant::now() < end {
            sent.push(Instant::now());
            assert_eq!(produce(&mut producer, name, 0, 1).await.0, 0);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let (mut accepted, ()) = tokio::join!(run_workers(workers, end + Duration::from_secs(1)), producing);

    accepted.sort_unstable();
    assert_eq!(accepted.len(), sent.len());
    let mut latencies: Vec<f64> =
        accepted.iter().zip(sent).map(|((_, received), sent)| (*received - sent).as_secs_f64() * 1e3).collect();
    vec![("delivered, p50 ms", percentile(&mut latencies, 50)), ("delivered, p99 ms", percentile(&mut latencies, 99))]
}

/// One worker acquires records, a batch at a time, until every partition reaches its lock limit. It then holds them for
/// a while so that the broker's memory usage can be inspected.
pub async fn in_flight(broker: &str, name: &str, partitions: i32) -> Measurements {
    let (mut producer, mut workers) = set_up(broker, name, partitions, 1).await;
    for _ in 0..MAX_RECORD_LOCKS / BATCH_SIZE {
        for partition in 0..partitions {
            assert_eq!(produce(&mut producer, name, partition, BATCH_SIZE.into()).await.0, 0);
        }
    }

    let started = Instant::now();
    let mut held = 0;
    while held < partitions * i32::from(MAX_RECORD_LOCKS) {
        held += i32::try_from(workers[0].fetch().await.len()).expect("the count fits in i32");
    }
    let seconds = started.elapsed().as_secs_f64();
    println!("{held} records are in flight at {broker}");
    tokio::time::sleep(RUN_TIME).await;
    vec![("acquired per s", f64::from(held) / seconds)]
}
