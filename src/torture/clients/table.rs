//! A producer to a compacted topic. Each key must keep its last acknowledged value, even if the broker crashes during
//! compaction.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::acknowledged::Acknowledged;
use super::reader::{Isolation, read};
use super::{Worker, WorkerError, check_error, single};
use crate::client::Client;
use crate::protocol::batch::{BatchBuilder, NewRecord};
use crate::protocol::message;
use crate::protocol::messages::ProduceRequest;
use crate::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::torture::WorkloadRng;
use crate::types::TimestampMs;

const KEY_COUNT: u32 = 12;

/// The latest value of each key that has not been deleted.
type Latest = BTreeMap<Vec<u8>, Vec<u8>>;

pub(super) struct Table {
    topic: String,
    latest: Acknowledged<Latest>,
    write_count: i64,
    base_timestamp: TimestampMs,
    rng: WorkloadRng,
}

impl Table {
    pub(super) fn new(topic: &str, base_timestamp: TimestampMs, rng: WorkloadRng) -> Self {
        Self { topic: topic.to_owned(), latest: Acknowledged::default(), write_count: 0, base_timestamp, rng }
    }

    async fn write(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let mut after = self.latest.acked().clone();
        let mut batch = BatchBuilder::new();
        for _ in 0..=self.rng.below(6) {
            self.write_count += 1;
            let key = format!("key {}", self.rng.below(u64::from(KEY_COUNT))).into_bytes();
            let value =
                (!self.rng.one_in(5)).then(|| format!("{} {}", self.write_count, "x".repeat(self.rng.len_below(300))));
            let value = value.map(String::into_bytes);
            let record = NewRecord {
                timestamp: self.base_timestamp.plus_ms(self.write_count),
                key: Some(&key),
                value: value.as_deref(),
                ..NewRecord::default()
            };
            batch.push(&record).expect("a small record");
            match value {
                Some(value) => after.insert(key, value),
                None => after.remove(&key),
            };
        }
        let records = batch.build().expect("a small batch").freeze();
        let data = message!(PartitionProduceData { index: 0, records: Some(records) });
        let topic = message!(TopicProduceData { name: self.topic.as_str().into(), partition_data: vec![data] });
        let request = message!(ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![topic] });
        self.latest.begin_write(after);
        let response = broker.call(&request, 12).await?;
        let partition_response = single(&self.topic, single(&self.topic, response.responses)?.partition_responses)?;
        check_error(&self.topic, partition_response.error_code)?;
        self.latest.acknowledge();
        Ok(())
    }

    async fn read_latest(&self, broker: &mut Client) -> Result<Latest, WorkerError> {
        let records = read(broker, &self.topic, 0, 0, Isolation::Uncommitted).await?.unwrap_or_default();
        let mut actual = Latest::new();
        for record in records {
            match record.value {
                Some(value) => actual.insert(record.key, value),
                None => actual.remove(&record.key),
            };
        }
        Ok(actual)
    }

    async fn check_state(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        // Compaction may remove a tombstone after one fetch has returned the value that it deletes, and before the next
        // fetch. The following read no longer sees that value, so read until the result repeats.
        let mut actual = self.read_latest(broker).await?;
        for _ in 0..KEY_COUNT {
            if std::mem::replace(&mut actual, self.read_latest(broker).await?) == actual {
                break;
            }
        }
        self.latest.verify(actual, PartialEq::eq).map_err(|actual| {
            let mismatched_keys = self.latest.mismatched_keys(&actual).into_iter();
            let key_names: Vec<String> = mismatched_keys.map(|key| String::from_utf8_lossy(key).into_owned()).collect();
            let count = self.latest.acked().len();
            let detail = format!("out of {count} keys, these differ from their acknowledged values: {key_names:?}");
            self.latest.violation(format!("{}-0, compacted", self.topic), &actual, detail).into()
        })
    }
}

impl Worker for Table {
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        self.write(broker).boxed()
    }

    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        self.check_state(broker).boxed()
    }

    fn mark(&mut self) {
        self.latest.mark();
    }

    fn check_backup<'a>(&'a self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        async { Ok(self.latest.verify_backup(&self.topic, &self.read_latest(broker).await?, PartialEq::eq)?) }.boxed()
    }
}
