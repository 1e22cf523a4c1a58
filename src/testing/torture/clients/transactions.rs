//! A transactional producer with its own topic and group. Each transaction writes its number to some partitions and
//! commits that number as their offset. After a crash, either all of these writes are visible or none is.

use std::collections::BTreeMap;

use streamkeeper_base::types::{CollectMap, TimestampMs};
use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::Client;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::TxnOffsetCommitRequest;
use streamkeeper_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};

use super::offsets::fetch_request;
use super::reader::{FetchedRecord, Isolation, read};
use super::transactional::{Identity, TransactionalProducer};
use super::{Worker, WorkerError, check_error, single, writer};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

/// The minimum number of most recent records that are read back after each restart.
const READ_BACK_RECORDS: usize = 100;

/// The expected contents of a partition, as a `read_committed` consumer sees them.
#[derive(Default)]
struct Partition {
    /// The transaction number of each record, starting at offset `read_from`.
    committed: Vec<i64>,
    read_from: i64,
}

/// A transaction whose outcome is not known yet.
struct OpenTransaction {
    number: i64,
    /// The number of records written to each partition.
    records: BTreeMap<i32, usize>,
    /// Whether the commit request was sent. If so, the transaction may have committed.
    commit_sent: bool,
}

/// The transactional producer.
pub(super) struct Transactions {
    topic: String,
    /// The group id and the transactional id.
    id: String,
    partitions: BTreeMap<i32, Partition>,
    producer: TransactionalProducer,
    open: Option<OpenTransaction>,
    last_number: i64,
    /// The number of the last transaction that had ended at the last mark.
    marked_number: i64,
    base_timestamp: TimestampMs,
    rng: WorkloadRng,
}

impl Transactions {
    /// `name` is used as the topic name, the group id and the transactional id.
    pub(super) fn new(name: &str, partition_count: i32, base_timestamp: TimestampMs, rng: WorkloadRng) -> Self {
        let partitions = (0..partition_count).map(|index| (index, Partition::default())).collect_map();
        Self {
            topic: name.to_owned(),
            id: name.to_owned(),
            partitions,
            producer: TransactionalProducer::new(name),
            open: None,
            last_number: 0,
            marked_number: 0,
            base_timestamp,
            rng,
        }
    }

    /// Uses `id` as the group id and the transactional id.
    pub(super) fn with_id(self, id: &str) -> Self {
        Self { id: id.to_owned(), producer: TransactionalProducer::new(id), ..self }
    }

    fn location(&self) -> String {
        self.producer.location()
    }

    async fn write(
        &self,
        broker: &mut Client,
        (id, epoch): Identity,
        number: i64,
        records: &BTreeMap<i32, usize>,
    ) -> Result<(), WorkerError> {
        let data = records.iter().map(|(index, count)| {
            let mut batch = BatchBuilder::new().producer(id, epoch, 0).transactional();
            let value = number.to_be_bytes();
            for _ in 0..*count {
                let timestamp = self.base_timestamp.plus_ms(number);
                let record = NewRecord { timestamp, value: Some(&value), ..NewRecord::default() };
                batch.push(&record).expect("a small record");
            }
            writer::encode(*index, &batch)
        });
        let request = writer::request(&self.topic, Some(self.id.as_str()), data.collect());
        let response = broker.call(&request, 12).await?;
        let topic_response = single(&self.location(), response.responses)?;
        for result in topic_response.partition_responses {
            check_error(&self.location(), result.error_code)?;
        }
        Ok(())
    }

    async fn send_offsets(
        &self,
        broker: &mut Client,
        (id, epoch): Identity,
        number: i64,
        records: &BTreeMap<i32, usize>,
    ) -> Result<(), WorkerError> {
        let partitions = records.keys().map(|index| {
            message!(TxnOffsetCommitRequestPartition { partition_index: *index, committed_offset: number })
        });
        let topic = message!(TxnOffsetCommitRequestTopic {
            name: self.topic.as_str().into(),
            partitions: partitions.collect()
        });
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: self.id.as_str().into(),
            group_id: self.id.as_str().into(),
            producer_id: id.0,
            producer_epoch: epoch.0,
            generation_id_or_member_epoch: -1,
            topics: vec![topic],
        });
        let response = broker.call(&request, 5).await?;
        let topic_response = single(&self.location(), response.topics)?;
        for result in topic_response.partitions {
            check_error(&self.location(), result.error_code)?;
        }
        Ok(())
    }

    fn record_commit(&mut self, ended: &OpenTransaction) {
        for (index, count) in &ended.records {
            if let Some(partition) = self.partitions.get_mut(index) {
                partition.committed.extend(std::iter::repeat_n(ended.number, *count));
            }
        }
    }

    /// Fetches the committed offset of each partition with `require_stable`, since no transaction should be open.
    async fn committed_offsets(&self, broker: &mut Client) -> Result<BTreeMap<i32, i64>, WorkerError> {
        let mut request = fetch_request(&self.id, &self.topic, self.partitions.keys().copied().collect());
        request.require_stable = true;
        let response = broker.call(&request, 9).await?;
        let group_response = single(&self.location(), response.groups)?;
        check_error(&self.location(), group_response.error_code)?;
        let topic_response = single(&self.location(), group_response.topics)?;

        let mut offsets = BTreeMap::new();
        for partition in topic_response.partitions {
            check_error(&self.location(), partition.error_code)?;
            offsets.insert(partition.partition_index, partition.committed_offset.max(0));
        }
        Ok(offsets)
    }
}

impl Partition {
    /// The group's committed offset: the number of the last committed transaction that wrote to this partition, or 0 if
    /// there is none.
    fn committed_offset(&self) -> i64 {
        self.committed.last().copied().unwrap_or(0)
    }

    /// Checks the records that were read against the committed transactions. Forgets the oldest ones once there are
    /// many, so that later checks read less.
    fn check_records(&mut self, location: &str, records: &[FetchedRecord]) -> Result<(), Violation> {
        let numbers: Vec<i64> = records.iter().map(transaction_number).collect();
        if numbers != self.committed {
            let read_from = self.read_from;
            let committed = &self.committed;
            let missing = committed.len().saturating_sub(numbers.len());
            let kind = if missing > 0 { ViolationKind::Lost } else { ViolationKind::UnexpectedData };
            let detail = format!("found transactions {numbers:?} from offset {read_from}, expected {committed:?}");
            return Err(Violation::new(kind, location, detail).of(missing.max(1)));
        }
        let excess = records.len().saturating_sub(READ_BACK_RECORDS);
        if excess > READ_BACK_RECORDS
            && let Some(first) = records.get(excess)
        {
            self.read_from = first.offset;
            self.committed.drain(..excess);
        }
        Ok(())
    }
}

/// The transaction number in a record's value. A malformed value yields -1, which matches no transaction.
fn transaction_number(record: &FetchedRecord) -> i64 {
    let value = record.value.as_deref().unwrap_or_default();
    value.first_chunk().map_or(-1, |bytes| i64::from_be_bytes(*bytes))
}

impl Worker for Transactions {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let identity = self.producer.identity(broker).await?;
        self.last_number += 1;
        let number = self.last_number;
        let partition_count = i32::try_from(self.partitions.len()).unwrap_or(i32::MAX);
        let mut records = BTreeMap::new();
        for index in self.rng.some_of(partition_count) {
            records.insert(index, if self.rng.one_in(3) { 3 } else { 1 });
        }
        self.open = Some(OpenTransaction { number, records: records.clone(), commit_sent: false });
        self.write(broker, identity, number, &records).await?;
        self.send_offsets(broker, identity, number, &records).await?;

        let is_commit = !self.rng.one_in(3);
        if let Some(open) = &mut self.open {
            open.commit_sent = is_commit;
        }
        self.producer.end(broker, is_commit).await?;
        let ended = self.open.take();
        if is_commit && let Some(ended) = ended {
            self.record_commit(&ended);
        }
        Ok(())
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.producer.init(broker).await?;
        let offsets = self.committed_offsets(broker).await?;
        if let Some(open) = self.open.take() {
            // If any of the transaction's offsets is visible, it committed, and the checks below expect all its other
            // writes too.
            let is_committed = open.records.keys().any(|index| offsets.get(index) == Some(&open.number));
            if is_committed && !open.commit_sent {
                let detail = format!("transaction {} is visible although it was never committed", open.number);
                return Err(Violation::new(ViolationKind::UnexpectedData, self.location(), detail).into());
            }
            if is_committed {
                self.record_commit(&open);
            }
        }

        let expected: BTreeMap<i32, i64> =
            self.partitions.iter().map(|(index, partition)| (*index, partition.committed_offset())).collect_map();
        if offsets != expected {
            let lost = expected.iter().filter(|(index, offset)| offsets.get(index) != Some(offset)).count();
            let detail = format!("found offsets {offsets:?}, expected {expected:?}");
            return Err(Violation::new(ViolationKind::Lost, self.location(), detail).of(lost).into());
        }
        for (index, partition) in &mut self.partitions {
            let records = read(broker, &self.topic, *index, partition.read_from, Isolation::Committed).await?;
            partition.check_records(&format!("{}-{index}", self.topic), &records.unwrap_or_default())?;
        }
        Ok(())
    }

    fn mark(&mut self) {
        self.marked_number = self.last_number;
    }

    /// Checks that the records and the offsets are exactly those of the transactions up to some number. The broker
    /// must have no open transaction.
    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        let offsets = self.committed_offsets(broker).await?;
        let last = offsets.values().copied().fold(self.marked_number, i64::max);
        for (index, partition) in &self.partitions {
            let mut committed = partition.committed.clone();
            if let Some(open) = &self.open
                && open.commit_sent
                && let Some(count) = open.records.get(index)
            {
                committed.extend(std::iter::repeat_n(open.number, *count));
            }
            committed.retain(|number| *number <= last);

            let mut expected = Partition { committed, ..*partition };
            let location = format!("{}-{index}", self.topic);
            let offset = expected.committed_offset();
            if offsets.get(index) != Some(&offset) {
                let detail = format!("found offsets {offsets:?}, expected {offset} for this partition");
                return Err(Violation::new(ViolationKind::PartialWrite, location, detail).into());
            }
            let records = read(broker, &self.topic, *index, partition.read_from, Isolation::Committed).await?;
            expected.check_records(&location, &records.unwrap_or_default())?;
        }
        Ok(())
    }

    /// Forgets the transactions that were lost. They must be the most recent ones, and each must be lost completely.
    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.producer.check_fenced(broker).await?;
        let offsets = self.committed_offsets(broker).await?;
        let last = offsets.values().copied().fold(self.marked_number, i64::max);
        for partition in self.partitions.values_mut() {
            partition.committed.retain(|number| *number <= last);
        }
        self.check(broker).await
    }
}
