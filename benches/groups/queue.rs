//! Members of a share group, each with a connection and one request in flight.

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
use crate::{Figures, SPAN, percentile};

const ACCEPT: i8 = 1;
const BATCH: u16 = 100;
/// The default of `group.share.partition.max.record.locks`.
const LOCKS: u16 = 2000;

struct Worker {
    client: Client,
    next: ShareFetchRequest,
}

impl Worker {
    /// Returns once it has partitions and the group has its start in them.
    async fn join(broker: &str, name: &str, number: i32) -> Self {
        let (mut client, member) = (connect(broker).await, format!("worker-{number}"));
        let mut heartbeat = message!(ShareGroupHeartbeatRequest {
            group_id: name.into(),
            member_id: member.as_str().into(),
            subscribed_topic_names: Some(vec![name.into()]),
        });
        let assigned = loop {
            let answer = client.ask(&heartbeat, 1).await.expect("an answer");
            assert_eq!(answer.error_code, 0);
            heartbeat.member_epoch = answer.member_epoch;
            match answer.assignment.and_then(|mut all| all.topic_partitions.pop()) {
                Some(assigned) => break assigned,
                None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        };
        let partitions = assigned.partitions.iter().map(|index| message!(FetchPartition { partition_index: *index }));
        let next = message!(ShareFetchRequest {
            group_id: Some(name.into()),
            member_id: Some(member.as_str().into()),
            max_wait_ms: 500,
            min_bytes: 1,
            max_records: BATCH.into(),
            batch_size: BATCH.into(),
            topics: vec![message!(FetchTopic { topic_id: assigned.topic_id, partitions: partitions.collect() })],
        });
        let mut worker = Self { client, next };
        assert!(worker.fetch().await.is_empty());
        worker
    }

    /// The offsets that it has acquired.
    async fn fetch(&mut self) -> Vec<i64> {
        let answer = self.client.ask(&self.next, 2).await.expect("an answer");
        assert_eq!(answer.error_code, 0);
        self.next.share_session_epoch += 1;
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.flat_map(|of| &of.acquired_records).flat_map(|got| got.first_offset..=got.last_offset).collect()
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
            group_id: self.next.group_id.clone(),
            member_id: self.next.member_id.clone(),
            share_session_epoch: self.next.share_session_epoch,
            topics: vec![message!(AcknowledgeTopic { topic_id: self.next.topics[0].topic_id, partitions: partitions })],
        });
        self.next.share_session_epoch += 1;
        let answer = self.client.ask(&request, 2).await.expect("an answer");
        assert_eq!(answer.responses[0].partitions[0].error_code, 0);
    }

    /// Accepts records one by one until `end`. Returns their offsets, and when they came.
    async fn work(mut self, end: Instant) -> Vec<(i64, Instant)> {
        let mut done = Vec::new();
        while Instant::now() < end {
            let (offsets, came) = (self.fetch().await, Instant::now());
            for offset in offsets.into_iter().take_while(|_| Instant::now() < end) {
                self.accept(offset).await;
                done.push((offset, came));
            }
        }
        done
    }
}

async fn queue(broker: &str, name: &str, partitions: i32, workers: i32) -> (Client, Vec<Worker>) {
    let mut producer = connect(broker).await;
    create_topic(&mut producer, name, partitions).await;
    (producer, join_all((0..workers).map(|number| Worker::join(broker, name, number))).await)
}

async fn work(workers: Vec<Worker>, end: Instant) -> Vec<(i64, Instant)> {
    join_all(workers.into_iter().map(|worker| worker.work(end))).await.concat()
}

/// The workers share one partition that has more records than they get done.
pub async fn acknowledge(broker: &str, name: &str, workers: i32) -> Figures {
    let (mut producer, workers) = queue(broker, name, 1, workers).await;
    for _ in 0..3000 {
        assert_eq!(produce(&mut producer, name, 0, BATCH.into()).await.0, 0);
    }
    let done = u32::try_from(work(workers, Instant::now() + SPAN).await.len()).expect("at most what was written");
    vec![("acknowledged per s", f64::from(done) / SPAN.as_secs_f64())]
}

/// The workers wait at one partition, which gets a record every 5 ms.
pub async fn deliver(broker: &str, name: &str, workers: i32) -> Figures {
    let (mut producer, workers) = queue(broker, name, 1, workers).await;
    let (end, mut sent) = (Instant::now() + SPAN, Vec::new());
    let writing = async {
        while Instant::now() < end {
            sent.push(Instant::now());
            assert_eq!(produce(&mut producer, name, 0, 1).await.0, 0);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let (mut done, ()) = tokio::join!(work(workers, end + Duration::from_secs(1)), writing);
    done.sort_unstable();
    assert_eq!(done.len(), sent.len());
    let mut times: Vec<f64> =
        done.iter().zip(sent).map(|((_, came), sent)| (*came - sent).as_secs_f64() * 1e3).collect();
    vec![("delivered, p50 ms", percentile(&mut times, 50)), ("delivered, p99 ms", percentile(&mut times, 99))]
}

/// One worker takes all that the partitions allow, a batch at a time, and holds it: the time to look at the broker's memory.
pub async fn in_flight(broker: &str, name: &str, partitions: i32) -> Figures {
    let (mut producer, mut workers) = queue(broker, name, partitions, 1).await;
    for partition in (0..LOCKS / BATCH).flat_map(|_| 0..partitions) {
        assert_eq!(produce(&mut producer, name, partition, BATCH.into()).await.0, 0);
    }
    let (began, mut held) = (Instant::now(), 0);
    while held < partitions * i32::from(LOCKS) {
        held += i32::try_from(workers[0].fetch().await.len()).expect("at most what was written");
    }
    let seconds = began.elapsed().as_secs_f64();
    println!("{held} records are in flight at {broker}");
    tokio::time::sleep(SPAN).await;
    vec![("acquired per s", f64::from(held) / seconds)]
}
