//! An idempotent producer with its own topic. It remembers the acknowledged records and reads them back. A batch that
//! received no response is retried, and must appear exactly once.

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, ErrorCode, ProducerEpoch, ProducerId, TimestampMs};
use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::Client;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::InitProducerIdRequest;

use super::reader::{FetchedRecord, Isolation, end_offset, read};
use super::{Worker, WorkerError, check_error, single, writer};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

/// The minimum number of most recent records that are read back after each restart.
const READ_BACK_RECORDS: usize = 100;
/// The errors with which a broker that has lost records rejects the next sequence number.
const SEQUENCE_ERRORS: [i16; 2] = [ErrorCode::OutOfOrderSequenceNumber.code(), ErrorCode::UnknownProducerId.code()];

/// The expected contents of a partition. This producer is its only writer, so it knows every record's offset.
#[derive(Default)]
struct Partition {
    /// The most recently acknowledged values.
    acknowledged: Vec<Vec<u8>>,
    /// The offset of the first value in `acknowledged`.
    start_offset: i64,
    /// The values of the batch that has been sent but not acknowledged.
    in_doubt: Vec<Vec<u8>>,
    /// The offset of the current producer id's sequence number 0.
    sequence_start: i64,
    /// The offset after the last acknowledged record at the last mark.
    marked_end: i64,
    /// The broker has lost records of the current producer id, so it may reject the next sequence number.
    has_sequence_gap: bool,
}

impl Partition {
    /// The offset after the last acknowledged record.
    fn end(&self) -> i64 {
        self.start_offset + i64::try_from(self.acknowledged.len()).unwrap_or(i64::MAX)
    }

    /// Forgets the records from offset `end` on. The sequence numbers are not rewound, just as in a real producer.
    fn truncate(&mut self, end: i64) {
        self.sequence_start -= self.end() - end;
        self.has_sequence_gap = true;
        self.start_offset = self.start_offset.min(end);
        self.acknowledged.truncate(usize::try_from(end - self.start_offset).expect("the start is not after the end"));
        self.in_doubt.clear();
    }

    /// Encodes the values that are in doubt.
    fn in_doubt_batch(&self, id: ProducerId, epoch: ProducerEpoch, base_timestamp: TimestampMs) -> BatchBuilder {
        let sequence = i32::try_from(self.end() - self.sequence_start).unwrap_or(i32::MAX);
        let timestamp = base_timestamp.plus_ms(self.end());
        let mut batch = BatchBuilder::new().producer(id, epoch, sequence);
        for value in &self.in_doubt {
            batch.push(&NewRecord { timestamp, value: Some(value), ..NewRecord::default() }).expect("a small record");
        }
        batch
    }

    fn acknowledge(&mut self) {
        self.has_sequence_gap = false;
        self.acknowledged.append(&mut self.in_doubt);
        if self.acknowledged.len() > 2 * READ_BACK_RECORDS {
            let excess = self.acknowledged.len() - READ_BACK_RECORDS;
            self.acknowledged.drain(..excess);
            self.start_offset += i64::try_from(excess).unwrap_or(0);
        }
    }
}

pub(super) struct Producer {
    topic: String,
    partitions: BTreeMap<i32, Partition>,
    id: Option<(ProducerId, ProducerEpoch)>,
    /// The highest producer id received so far. Each new id must be higher.
    last_id: i64,
    /// The broker has rejected a sequence number, so the producer needs a new id.
    was_rejected: bool,
    base_timestamp: TimestampMs,
    has_large_batches: bool,
    rng: WorkloadRng,
}

impl Producer {
    pub(super) fn new(topic: &str, partition_count: i32, base_timestamp: TimestampMs, rng: WorkloadRng) -> Self {
        let partitions = (0..partition_count).map(|index| (index, Partition::default())).collect_map();
        Self {
            topic: topic.to_owned(),
            partitions,
            id: None,
            last_id: -1,
            was_rejected: false,
            base_timestamp,
            has_large_batches: false,
            rng,
        }
    }

    /// Mixes in batches of up to 800 KB, which may take a different write path in the broker. The topic must have no
    /// size limit, or retention could delete the records that are read back.
    pub(super) fn with_large_batches(self) -> Self {
        Self { has_large_batches: true, ..self }
    }

    async fn init_producer_id(&mut self, broker: &mut Client) -> Result<(ProducerId, ProducerEpoch), WorkerError> {
        let request = message!(InitProducerIdRequest { transactional_id: None, producer_id: -1, producer_epoch: -1 });
        let response = broker.call(&request, 4).await?;
        check_error("producer ids", response.error_code)?;
        if response.producer_id <= self.last_id {
            let detail = format!("producer id {} was allocated after {}", response.producer_id, self.last_id);
            return Err(Violation::new(ViolationKind::Lost, "producer ids", detail).into());
        }
        self.last_id = response.producer_id;
        self.was_rejected = false;
        for partition in self.partitions.values_mut() {
            partition.sequence_start = partition.end();
            partition.has_sequence_gap = false;
        }
        let id = (ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch));
        self.id = Some(id);
        Ok(id)
    }
}

impl Partition {
    fn loss_violation(&self, location: &str, end: i64) -> Violation {
        let detail = format!("offsets up to {} were acknowledged, but the partition ends at {end}", self.end());
        Violation::new(ViolationKind::Lost, location, detail).of(usize::try_from(self.end() - end).unwrap_or(1))
    }

    /// Compares the values read from `start_offset` onwards with the expected ones.
    fn find_violation(&self, location: &str, values: &[Vec<u8>]) -> Option<Violation> {
        let Some((expected_part, extra)) = values.split_at_checked(self.acknowledged.len()) else {
            return Some(self.loss_violation(location, self.start_offset + i64::try_from(values.len()).unwrap_or(0)));
        };
        let mismatch_count =
            expected_part.iter().zip(&self.acknowledged).filter(|(value, acknowledged)| value != acknowledged).count();
        if mismatch_count > 0 {
            let detail = format!(
                "{mismatch_count} records at or after offset {} differ from those acknowledged",
                self.start_offset
            );
            return Some(Violation::new(ViolationKind::UnexpectedData, location, detail).of(mismatch_count));
        }
        if extra.is_empty() || extra == self.in_doubt {
            return None;
        }
        let detail = format!("found {} records of a batch of {}", extra.len(), self.in_doubt.len());
        Some(Violation::new(ViolationKind::PartialWrite, location, detail))
    }
}

fn new_records(rng: &mut WorkloadRng, partition: i32, offset: i64, len_max: usize) -> Vec<Vec<u8>> {
    let mut records = Vec::new();
    for record_offset in (offset..).take(1 + rng.len_below(4)) {
        let padding = "x".repeat(rng.len_below(len_max));
        records.push(format!("{partition} {record_offset} {padding}").into_bytes());
    }
    records
}

impl Worker for Producer {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let none_in_doubt = self.partitions.values().all(|partition| partition.in_doubt.is_empty());
        let is_restarting = none_in_doubt && (self.was_rejected || self.rng.one_in(100));
        let (id, epoch) = match self.id {
            Some(id) if !is_restarting => id,
            _ => self.init_producer_id(broker).await?,
        };

        let count = i32::try_from(self.partitions.len()).unwrap_or(i32::MAX);
        let chosen = self.rng.some_of(count);
        let mut data = Vec::new();
        for (index, partition) in self.partitions.iter_mut().filter(|(index, _)| chosen.contains(index)) {
            if partition.in_doubt.is_empty() {
                let len_max = if self.has_large_batches && self.rng.one_in(20) { 200_000 } else { 2_000 };
                partition.in_doubt = new_records(&mut self.rng, *index, partition.end(), len_max);
            }
            let batch = partition.in_doubt_batch(id, epoch, self.base_timestamp);
            data.push(writer::encode(*index, &batch));
        }
        let response = broker.call(&writer::request(&self.topic, None, data), 12).await?;

        let topic_response = single(&self.topic, response.responses)?;
        let mut result = Ok(());
        for partition_response in topic_response.partition_responses {
            let location = format!("{}-{}", self.topic, partition_response.index);
            let Some(partition) = self.partitions.get_mut(&partition_response.index) else {
                return Err(Violation::new(
                    ViolationKind::InvalidResponse,
                    location,
                    "the partition was not in the request",
                )
                .into());
            };
            if partition.has_sequence_gap && SEQUENCE_ERRORS.contains(&partition_response.error_code) {
                partition.in_doubt.clear();
                self.was_rejected = true;
                continue;
            }
            if let Err(error) = check_error(&location, partition_response.error_code) {
                // Keep the first error, but still record the acknowledgements of the other partitions.
                result = result.and(Err(error));
                continue;
            }
            if partition_response.base_offset != partition.end() {
                let detail = format!(
                    "the batch was appended at offset {}, expected {}",
                    partition_response.base_offset,
                    partition.end()
                );
                return Err(Violation::new(ViolationKind::UnexpectedData, location, detail).into());
            }
            partition.acknowledge();
        }
        result
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let mut first_violation: Option<Violation> = None;
        let mut changes = 0;
        for (index, partition) in &self.partitions {
            let records = read(broker, &self.topic, *index, partition.start_offset, Isolation::Uncommitted).await?;
            let location = format!("{}-{index}", self.topic);
            let violation = if let Some(records) = records {
                let values: Vec<_> = records.into_iter().map(|record| record.value.unwrap_or_default()).collect();
                partition.find_violation(&location, &values)
            } else {
                let end = end_offset(broker, &self.topic, *index).await?;
                Some(partition.loss_violation(&location, end))
            };
            if let Some(violation) = violation {
                changes += violation.changes;
                first_violation.get_or_insert(violation);
            }
        }
        match first_violation {
            Some(violation) => Err(Violation { changes, ..violation }.into()),
            None => Ok(()),
        }
    }

    fn mark(&mut self) {
        for partition in self.partitions.values_mut() {
            partition.marked_end = partition.end();
        }
    }

    /// Checks the end of each partition, and that its last records are the ones that were written at their offsets.
    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        for (index, partition) in &self.partitions {
            let location = format!("{}-{index}", self.topic);
            let end = end_offset(broker, &self.topic, *index).await?;
            if end < partition.marked_end {
                let detail = format!(
                    "offsets up to {} were acknowledged, but the partition ends at {end}",
                    partition.marked_end
                );
                return Err(Violation::new(ViolationKind::Lost, location, detail).into());
            }
            let from = (end - i64::try_from(READ_BACK_RECORDS).unwrap_or(0)).max(0);
            let records = read(broker, &self.topic, *index, from, Isolation::Uncommitted).await?.unwrap_or_default();
            let is_intact = |record: &&FetchedRecord| {
                let prefix = format!("{index} {} ", record.offset);
                record.value.as_ref().is_some_and(|value| value.starts_with(prefix.as_bytes()))
            };
            let intact = records.iter().filter(is_intact).count();
            if i64::try_from(intact) != Ok(end - from) {
                let detail = format!("found {intact} intact records between offsets {from} and {end}");
                return Err(Violation::new(ViolationKind::UnexpectedData, location, detail).into());
            }
        }
        Ok(())
    }

    /// Forgets the records that were lost, which must be the most recent ones.
    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.check_backup(broker).await?;
        for (index, partition) in &mut self.partitions {
            let end = end_offset(broker, &self.topic, *index).await?;
            if end < partition.end() {
                partition.truncate(end);
            }
        }
        self.check(broker).await
    }
}
