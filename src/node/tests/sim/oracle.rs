//! The oracle for logs and transactions: whatever was acknowledged to a client, or read by one, must never be lost or
//! changed.

use std::collections::BTreeMap;
use std::rc::Rc;

use streamkeeper_base::types::{MetadataImage, Offset, TopicPartition};
use streamkeeper_batch::{BatchHeader, RecordIter, records};
use streamkeeper_log::{Logs, PartitionLog, ReadLimit};

use super::offset_oracle::OffsetOracle;

/// The payload that identifies a record. `transaction` is 0 for a non-transactional record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecordTag {
    pub(super) producer: u64,
    pub(super) transaction: u64,
    pub(super) number: u64,
}

impl RecordTag {
    pub(super) fn to_bytes(self) -> Vec<u8> {
        [self.producer, self.transaction, self.number].iter().flat_map(|part| part.to_be_bytes()).collect()
    }

    fn from_bytes(bytes: &[u8]) -> Self {
        let part = |index| u64::from_be_bytes(*bytes.as_chunks().0.get(index).unwrap());
        Self { producer: part(0), transaction: part(1), number: part(2) }
    }
}

/// A transaction's status as its producer knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TxnStatus {
    /// No `EndTxn` has been sent.
    #[default]
    Open,
    /// A commit was requested but not acknowledged, so the transaction may have been committed.
    Unknown,
    Committed,
    /// Aborted, or abandoned without a commit request.
    Aborted,
}

#[derive(Clone, Copy, Debug, Default)]
struct Transaction {
    status: TxnStatus,
    /// Whether `read_committed` consumers saw the transaction's data (`true`) or skipped it (`false`). `None` until
    /// some of it has been read.
    visible: Option<bool>,
}

#[derive(Default)]
pub(super) struct Oracle {
    partitions: BTreeMap<TopicPartition, PartitionModel>,
    transactions: BTreeMap<(u64, u64), Transaction>,
    /// The oracles for the offsets that group members commit, by group and partition.
    pub(super) committed: BTreeMap<(Rc<str>, TopicPartition), OffsetOracle>,
}

/// The expected state of one partition.
#[derive(Default)]
struct PartitionModel {
    /// Every record that was acknowledged or read, by offset.
    records: BTreeMap<i64, RecordTag>,
    /// The acknowledged and the requested log start offset. The actual log start offset lies between the two.
    acked_log_start: i64,
    requested_log_start: i64,
    /// The positions of the `read_uncommitted` and `read_committed` readers.
    read_uncommitted: i64,
    read_committed: i64,
    /// The number of the last record read from each producer.
    last_numbers: BTreeMap<u64, u64>,
}

impl Oracle {
    /// Records the offsets that a produce response acknowledged.
    pub(super) fn on_produce_ack(&mut self, partition: TopicPartition, offset: Offset, tags: &[RecordTag]) {
        let model = self.partitions.entry(partition).or_default();
        (offset.0..).zip(tags).for_each(|(offset, tag)| model.record(offset, *tag));
    }

    /// The offset after the last known record.
    pub(super) fn known_end(&self, partition: TopicPartition) -> Offset {
        let last = self.partitions.get(&partition).and_then(|model| model.records.last_key_value());
        last.map_or(Offset(0), |(last, _)| Offset(last + 1))
    }

    /// Records a request to delete the records below `offset`.
    pub(super) fn on_delete_records_sent(&mut self, partition: TopicPartition, offset: Offset) {
        let model = self.partitions.entry(partition).or_default();
        model.requested_log_start = model.requested_log_start.max(offset.0);
    }

    /// Records an acknowledged log start offset.
    pub(super) fn on_delete_records_ack(&mut self, partition: TopicPartition, offset: Offset) {
        let model = self.partitions.entry(partition).or_default();
        model.acked_log_start = model.acked_log_start.max(offset.0);
    }

    pub(super) fn set_txn_status(&mut self, producer: u64, transaction: u64, status: TxnStatus) {
        let model = self.transactions.entry((producer, transaction)).or_default();
        model.status = status;
        model.check(producer, transaction);
    }

    /// Records that part of a transaction was observed as committed or as aborted, and checks atomicity.
    pub(super) fn observe_txn(&mut self, producer: u64, transaction: u64, is_visible: bool) {
        let model = self.transactions.entry((producer, transaction)).or_default();
        let before = model.visible.replace(is_visible);
        assert!(
            before.is_none_or(|before| before == is_visible),
            "only part of transaction {transaction} of {producer} is visible"
        );
        model.check(producer, transaction);
    }

    /// Reads and checks the new records in every log. If `is_restarted`, rereads each log from its start.
    pub(super) fn verify_logs(&mut self, logs: &Logs, image: &MetadataImage, is_restarted: bool) {
        for topic in image.topics.values() {
            for partition in 0..topic.partition_count {
                let partition = TopicPartition { topic_id: topic.id, partition };
                let mut model = self.partitions.remove(&partition).unwrap_or_default();
                if is_restarted {
                    (model.read_uncommitted, model.read_committed) = (0, 0);
                    model.last_numbers.clear();
                }
                match logs.get(partition) {
                    Some(log) => self.verify_log(&mut model, &log, partition),
                    None => assert!(model.records.is_empty(), "{partition:?} was lost"),
                }
                self.partitions.insert(partition, model);
            }
        }
    }

    fn verify_log(&mut self, model: &mut PartitionModel, log: &PartitionLog, partition: TopicPartition) {
        let bounds = log.bounds();
        let start = bounds.log_start.0;
        let stable = bounds.last_stable_offset.0;
        let end = bounds.high_watermark.0;
        assert!(start <= stable && stable <= end, "{partition:?}: {bounds:?}");
        assert!(
            (model.acked_log_start..=model.requested_log_start.max(model.acked_log_start)).contains(&start),
            "{partition:?} begins at {start}"
        );
        let last = model.records.last_key_value().map_or(-1, |(last, _)| *last);
        assert!(last < end, "{partition:?} ends at {end}, but there was a record at {last}");

        model.read_uncommitted = visit_records(log, model.read_uncommitted.max(start), end, |offset, tag, _| {
            model.record(offset, tag);
            let before = model.last_numbers.insert(tag.producer, tag.number);
            assert!(before.is_none_or(|before| before < tag.number), "{partition:?} has {tag:?} after {before:?}");
        });
        model.read_committed = visit_records(log, model.read_committed.max(start), stable, |_, tag, is_aborted| {
            if tag.transaction > 0 {
                self.observe_txn(tag.producer, tag.transaction, !is_aborted);
            }
        });
        model.records = model.records.split_off(&start);
    }

    /// Whether the last stable offset of every partition has reached its high watermark.
    pub(super) fn is_all_stable(&self, logs: &Logs, image: &MetadataImage) -> bool {
        let is_live = |partition: &TopicPartition| image.topic_by_id(partition.topic_id).is_some();
        self.partitions.keys().filter(|partition| is_live(partition)).filter_map(|partition| logs.get(*partition)).all(
            |log| {
                let bounds = log.bounds();
                bounds.last_stable_offset == bounds.high_watermark
            },
        )
    }
}

impl Transaction {
    fn check(self, producer: u64, transaction: u64) {
        let is_consistent = match self.status {
            TxnStatus::Unknown => true,
            TxnStatus::Committed => self.visible != Some(false),
            TxnStatus::Open | TxnStatus::Aborted => self.visible != Some(true),
        };
        assert!(is_consistent, "transaction {transaction} of {producer}: {self:?}");
    }
}

impl PartitionModel {
    fn record(&mut self, offset: i64, tag: RecordTag) {
        let before = self.records.insert(offset, tag);
        assert!(before.is_none_or(|before| before == tag), "at {offset} there was {before:?}, now it is {tag:?}");
    }
}

/// Visits each data record from `next` to `end`, with whether its transaction is aborted. Returns the next offset to
/// read.
fn visit_records(log: &PartitionLog, mut next: i64, end: i64, mut visit: impl FnMut(i64, RecordTag, bool)) -> i64 {
    let limit = ReadLimit { max_bytes: 1 << 20, at_least_one: true, allow_partial: false };
    while next < end {
        let read = log.read(Offset(next), limit, Offset(end)).unwrap();
        assert!(read.next_offset > Offset(next), "the log is readable to its end");
        let aborted = log.aborted_txns(Offset(next), read.next_offset);
        let mut rest = &read.bytes[..];
        while !rest.is_empty() {
            let header = BatchHeader::parse(rest).unwrap();
            let (batch, after) = rest.split_at(header.total_len());
            rest = after;
            header.check_crc(batch).unwrap();
            let base = header.base_offset.0;
            let is_aborted = aborted.iter().any(|aborted| {
                aborted.producer_id == header.producer_id
                    && (aborted.first_offset..=aborted.last_offset).contains(&header.base_offset)
            });
            let bytes = records(&header, batch, 1 << 20).unwrap();
            let mut next_in_batch = base;
            for record in RecordIter::new(&header, &bytes).map(Result::unwrap) {
                let offset = base + i64::from(record.offset_delta);
                assert_eq!(offset, next_in_batch, "a batch has no gaps");
                next_in_batch += 1;
                if offset >= next && !header.attributes.is_control() {
                    visit(offset, RecordTag::from_bytes(record.value.unwrap()), is_aborted);
                }
            }
            assert!(base <= next && next < next_in_batch, "the batch at {base} does not follow {next}");
            next = next_in_batch;
        }
        assert_eq!(read.next_offset, Offset(next));
    }
    next
}
