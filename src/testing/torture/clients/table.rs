//! A producer to a compacted topic, with or without transactions. Each key must keep its last acknowledged value, even
//! if the broker crashes during compaction.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::TimestampMs;
use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::Client;

use super::acknowledged::Acknowledged;
use super::reader::{Isolation, read};
use super::transactional::TransactionalProducer;
use super::{Worker, WorkerError, check_error, single, writer};
use crate::torture::WorkloadRng;
use crate::torture::configuration::Variation;

/// Compaction removes this topic's tombstones at once.
pub(super) const TOPIC: &str = "balances";
/// This topic keeps its tombstones, so one read must return the latest values, even during a compaction.
pub(super) const KEEPING_TOPIC: &str = "accounts";
/// The number of keys in each partition.
const KEY_COUNT: u32 = 12;
/// The maximum number of partitions in one request.
const PARTITIONS_MAX: u64 = 60;

/// The latest value of each key that has not been deleted, [abbreviated](abbreviate).
type Latest = BTreeMap<String, String>;

pub(super) struct Table {
    topic: &'static str,
    partitions: Vec<Partition>,
    /// `None` if the producer uses no transactions.
    transactional: Option<TransactionalProducer>,
    base_timestamp: TimestampMs,
    rng: WorkloadRng,
}

#[derive(Default)]
struct Partition {
    topic: &'static str,
    index: i32,
    latest: Acknowledged<Latest>,
    write_count: i64,
}

impl Table {
    pub(super) fn new(
        topic: &'static str,
        variation: Variation,
        base_timestamp: TimestampMs,
        rng: WorkloadRng,
    ) -> Self {
        let partition_count = if topic == KEEPING_TOPIC { 1 } else { variation.table_partitions };
        let partitions = (0..partition_count).map(|index| Partition { topic, index, ..Partition::default() });
        let transactional = variation.is_table_transactional.then(|| TransactionalProducer::new(topic));
        Self { topic, partitions: partitions.collect(), transactional, base_timestamp, rng }
    }
}

impl Partition {
    fn location(&self) -> String {
        format!("{}-{}, compacted", self.topic, self.index)
    }

    /// Adds random records to `batch`, and returns the state after them.
    fn add_records(&mut self, batch: &mut BatchBuilder, base_timestamp: TimestampMs, rng: &mut WorkloadRng) -> Latest {
        let mut after = self.latest.acked().clone();
        for _ in 0..=rng.below(6) {
            self.write_count += 1;
            let key = format!("key {}", rng.below(u64::from(KEY_COUNT)));
            let is_tombstone = rng.one_in(5);
            let value = format!("{} {}", self.write_count, "x".repeat(rng.len_below(300))).into_bytes();
            let record = NewRecord {
                timestamp: base_timestamp.plus_ms(self.write_count),
                key: Some(key.as_bytes()),
                value: if is_tombstone { None } else { Some(&value) },
                ..NewRecord::default()
            };
            batch.push(&record).expect("a small record");
            if is_tombstone {
                after.remove(&key);
            } else {
                after.insert(key, abbreviate(&value));
            }
        }
        after
    }

    async fn read_latest(&self, broker: &mut Client) -> Result<Latest, WorkerError> {
        let records = read(broker, self.topic, self.index, 0, Isolation::Committed).await?.unwrap_or_default();
        let mut actual = Latest::new();
        for record in records {
            let key = String::from_utf8_lossy(&record.key).into_owned();
            match record.value {
                Some(value) => actual.insert(key, abbreviate(&value)),
                None => actual.remove(&key),
            };
        }
        Ok(actual)
    }

    /// Reads the partition until two reads agree. If the topic keeps its tombstones, one read is enough.
    ///
    /// A single read can return a deleted value: one fetch returns the value, and compaction removes its tombstone
    /// before the next fetch. A later read sees neither the value nor the tombstone.
    async fn read_table(&self, broker: &mut Client) -> Result<Latest, WorkerError> {
        let mut actual = self.read_latest(broker).await?;
        if self.topic == KEEPING_TOPIC {
            return Ok(actual);
        }
        for _ in 0..KEY_COUNT {
            let next = self.read_latest(broker).await?;
            if next == actual {
                break;
            }
            actual = next;
        }
        Ok(actual)
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let actual = self.read_table(broker).await?;
        self.latest.verify(actual, PartialEq::eq).map_err(|actual| {
            let key_names = self.latest.mismatched_keys(&actual);
            let count = self.latest.acked().len();
            let detail = format!("out of {count} keys, these differ from their acknowledged values: {key_names:?}");
            self.latest.violation(self.location(), &actual, detail).into()
        })
    }
}

/// Replaces a value's padding with the value's length, so that a report can show many values.
fn abbreviate(value: &[u8]) -> String {
    format!("{}({})", String::from_utf8_lossy(value).trim_end_matches('x'), value.len())
}

impl Worker for Table {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let mut empty_batch = BatchBuilder::new();
        let mut is_commit = true;
        if let Some(producer) = &mut self.transactional {
            let (id, epoch) = producer.identity(broker).await?;
            empty_batch = empty_batch.producer(id, epoch, 0).transactional();
            is_commit = !self.rng.one_in(5);
        }

        let draws = 0..=self.rng.below(PARTITIONS_MAX);
        let chosen: BTreeSet<usize> = draws.map(|_| self.rng.len_below(self.partitions.len())).collect();
        let mut written = Vec::new();
        let mut data = Vec::new();
        for (_, partition) in self.partitions.iter_mut().enumerate().filter(|(index, _)| chosen.contains(index)) {
            let mut batch = empty_batch.clone();
            let after = partition.add_records(&mut batch, self.base_timestamp, &mut self.rng);
            data.push(writer::encode(partition.index, &batch));
            if is_commit {
                partition.latest.begin_write(after);
                written.push(partition);
            }
        }

        let transactional_id = self.transactional.is_some().then_some(self.topic);
        let response = broker.call(&writer::request(self.topic, transactional_id, data), 12).await?;
        let topic_response = single(self.topic, response.responses)?;
        for result in topic_response.partition_responses {
            check_error(self.topic, result.error_code)?;
        }
        if let Some(producer) = &mut self.transactional {
            producer.end(broker, is_commit).await?;
        }
        for partition in written {
            partition.latest.acknowledge();
        }
        Ok(())
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        if let Some(producer) = &mut self.transactional {
            producer.init(broker).await?;
        }
        for partition in &mut self.partitions {
            partition.check(broker).await?;
        }
        Ok(())
    }

    fn mark(&mut self) {
        self.partitions.iter_mut().for_each(|partition| partition.latest.mark());
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        for partition in &self.partitions {
            let actual = partition.read_table(broker).await?;
            partition.latest.verify_since_mark(&partition.location(), &actual, PartialEq::eq)?;
        }
        Ok(())
    }

    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        if let Some(producer) = &mut self.transactional {
            producer.check_fenced(broker).await?;
        }
        for partition in &mut self.partitions {
            let actual = partition.read_table(broker).await?;
            partition.latest.roll_back(&partition.location(), actual, PartialEq::eq)?;
        }
        Ok(())
    }
}
