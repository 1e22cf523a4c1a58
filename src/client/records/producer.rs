//! An idempotent producer. Acknowledged records are written exactly once, even if a connection fails.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use streamkeeper_base::types::{ErrorCode, Offset, ProducerEpoch, ProducerId};
use streamkeeper_batch::{
    Attributes, BatchBuilder, BatchError, BatchHeader, Compression, NewRecord, add_to_sequence, assemble,
};

use super::Record;
use super::partitioner::partition_of;
use crate::admin::{Admin, AdminError, Subject, TopicPartition};

/// The maximum uncompressed batch size. By default, brokers accept 1,048,588 bytes.
const BATCH_BYTES_MAX: usize = 1_000_000;
/// An upper bound on a record's encoded size, excluding its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 32;

/// The errors that a single record of a batch can cause. The broker writes nothing of such a batch.
const RECORD_ERRORS: [ErrorCode; 4] =
    [ErrorCode::MessageTooLarge, ErrorCode::RecordListTooLarge, ErrorCode::InvalidRecord, ErrorCode::InvalidTimestamp];

/// Why a flush failed. Records are identified by the numbers that were passed to [`Producer::add`].
#[derive(Debug)]
pub enum FlushError {
    /// The broker rejected this record. `written` has the records that this flush has written, in order. They include
    /// all records before the rejected one.
    Rejected { number: u64, error: AdminError, written: Vec<u64> },
    /// Any of the buffered records may have been written.
    Failed(AdminError),
}

impl From<AdminError> for FlushError {
    fn from(error: AdminError) -> Self {
        Self::Failed(error)
    }
}

/// Buffers records until they are flushed.
pub struct Producer {
    codec: Compression,
    identity: Option<(ProducerId, ProducerEpoch)>,
    topics: BTreeMap<String, Topic>,
    buffered_bytes: usize,
    /// Selects the initial partition for records without a key.
    seed: usize,
    /// Whether keyed records are partitioned as if they had no key (`partitioner.ignore.keys`).
    ignores_keys: bool,
}

/// The buffered records of one topic.
struct Topic {
    partitions: Vec<Queue>,
    /// The partition that takes records without a key until its batch is full. Taken modulo the partition count.
    sticky_partition: usize,
}

/// The unsent batches of one partition.
#[derive(Default)]
struct Queue {
    batches: VecDeque<Batch>,
    /// The sequence number of the next record.
    sequence: i32,
}

#[derive(Default)]
struct Batch {
    /// The records with their numbers.
    records: Vec<(u64, Record)>,
    bytes: usize,
}

/// Gives a stored batch the header of this producer, outside any transaction. The payload stays compressed.
///
/// The batch must have a record at each of its offsets.
pub fn as_produced(
    batch: &[u8],
    (producer_id, producer_epoch): (ProducerId, ProducerEpoch),
    base_sequence: i32,
) -> Result<Bytes, BatchError> {
    let stored = BatchHeader::parse(batch)?;
    let header = BatchHeader {
        base_offset: Offset(0),
        leader_epoch: -1,
        attributes: Attributes(0).with_compression(stored.attributes.compression()?),
        producer_id,
        producer_epoch,
        base_sequence,
        ..stored
    };
    Ok(assemble(&header, stored.payload(batch)?)?.freeze())
}

impl Record {
    pub fn push_to(&self, builder: &mut BatchBuilder) -> Result<(), BatchError> {
        let headers: Vec<_> = self.headers.iter().map(|(name, value)| (&**name, value.as_deref())).collect();
        let key = self.key.as_deref();
        let value = self.value.as_deref();
        builder.push(&NewRecord { timestamp: self.timestamp, key, value, headers: &headers })
    }

    /// An upper bound on the record's encoded size.
    pub fn size_estimate(&self) -> usize {
        let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter().map(|(name, value)| name.len() + len(value) + RECORD_OVERHEAD_BYTES);
        RECORD_OVERHEAD_BYTES + len(&self.key) + len(&self.value) + headers.sum::<usize>()
    }
}

impl Producer {
    /// Creates a producer. `seed` selects the initial partition for records without a key.
    pub fn new(codec: Compression, seed: usize, ignores_keys: bool) -> Self {
        Self { codec, identity: None, topics: BTreeMap::new(), buffered_bytes: 0, seed, ignores_keys }
    }

    /// The size of the records that have not been flushed yet.
    pub fn buffered_bytes(&self) -> usize {
        self.buffered_bytes
    }

    /// Buffers a record. If `partition` is `None`, the partitioner chooses one. Each record must have a higher `number`
    /// than the previous one.
    pub async fn add(
        &mut self,
        admin: &mut Admin,
        topic: &str,
        partition: Option<i32>,
        number: u64,
        record: Record,
    ) -> Result<(), AdminError> {
        if !self.topics.contains_key(topic) {
            let described = admin.open_topic(topic).await?;
            let partitions = described.partitions.keys().map(|_| Queue::default()).collect();
            self.topics.insert(topic.to_owned(), Topic { partitions, sticky_partition: self.seed });
        }
        let buffered = self.topics.get_mut(topic).expect("a missing topic has just been added");
        let count = buffered.partitions.len();
        let (index, is_sticky) = match (partition, &record.key) {
            (Some(partition), _) => (usize::try_from(partition).unwrap_or(usize::MAX), false),
            (None, Some(key)) if !self.ignores_keys => (partition_of(key, count), false),
            (None, _) => (buffered.sticky_partition % count.max(1), true),
        };
        let Some(queue) = buffered.partitions.get_mut(index) else {
            return Err(AdminError::Refused {
                subject: Subject::Partition(TopicPartition::new(topic, partition.unwrap_or(0))),
                code: ErrorCode::UnknownTopicOrPartition,
                message: Some(format!("the topic has {count} partitions, numbered from 0")),
            });
        };

        let len = record.size_estimate();
        let needs_new_batch = queue.batches.back().is_none_or(|batch| batch.bytes + len > BATCH_BYTES_MAX);
        if needs_new_batch {
            if is_sticky && !queue.batches.is_empty() {
                buffered.sticky_partition = buffered.sticky_partition.wrapping_add(1);
            }
            queue.batches.push_back(Batch::default());
        }
        if let Some(batch) = queue.batches.back_mut() {
            batch.bytes += len;
            batch.records.push((number, record));
        }
        self.buffered_bytes += len;
        Ok(())
    }

    /// Discovers partitions that have been added to the topics that this producer writes to.
    pub async fn refresh(&mut self, admin: &mut Admin) -> Result<(), AdminError> {
        for (name, topic) in &mut self.topics {
            let count = admin.open_topic(name).await?.partitions.len();
            topic.partitions.resize_with(count.max(topic.partitions.len()), Queue::default);
        }
        Ok(())
    }

    /// Sends all buffered records. On success, all of them have been acknowledged.
    pub async fn flush(&mut self, admin: &mut Admin) -> Result<(), FlushError> {
        let identity = match self.identity {
            Some(identity) => identity,
            None => admin.init_producer().await?,
        };
        self.identity = Some(identity);

        let mut written = Vec::new();
        let mut rejected: Option<(u64, AdminError)> = None;
        loop {
            let batches = self.first_batches(identity)?;
            if batches.is_empty() {
                break;
            }
            for (partition, result) in admin.append(batches).await? {
                let Some(queue) = self.queue(&partition) else { continue };
                let records = queue.batches.front().map_or(&[][..], |batch| &batch.records);
                match (result, records) {
                    (Ok(_), _) => {
                        written.extend(records.iter().map(|(number, _)| *number));
                        let count = i32::try_from(records.len()).unwrap_or(i32::MAX);
                        queue.sequence = add_to_sequence(queue.sequence, count);
                        queue.batches.pop_front();
                    }
                    (Err(error), _) if !error.code().is_some_and(|code| RECORD_ERRORS.contains(&code)) => {
                        return Err(error.into());
                    }
                    (Err(error), [(number, _)]) => {
                        if rejected.as_ref().is_none_or(|(first, _)| number < first) {
                            rejected = Some((*number, error));
                        }
                    }
                    // Smaller batches either fit or isolate the invalid record.
                    (Err(_), _) => queue.split_first(),
                }
            }
            if let Some((number, _)) = rejected {
                self.topics
                    .values_mut()
                    .flat_map(|topic| &mut topic.partitions)
                    .for_each(|queue| queue.drop_from(number));
            }
        }
        if let Some((number, error)) = rejected {
            written.sort_unstable();
            return Err(FlushError::Rejected { number, error, written });
        }
        self.buffered_bytes = 0;
        for topic in self.topics.values_mut() {
            topic.sticky_partition = topic.sticky_partition.wrapping_add(1);
        }
        Ok(())
    }

    fn queue(&mut self, partition: &TopicPartition) -> Option<&mut Queue> {
        let topic = self.topics.get_mut(&partition.topic)?;
        topic.partitions.get_mut(usize::try_from(partition.partition).ok()?)
    }

    /// Encodes the first queued batch of each partition.
    fn first_batches(
        &self,
        identity: (ProducerId, ProducerEpoch),
    ) -> Result<BTreeMap<TopicPartition, Bytes>, AdminError> {
        let mut batches = BTreeMap::new();
        for (name, topic) in &self.topics {
            for (queue, index) in topic.partitions.iter().zip(0..) {
                let Some(batch) = queue.batches.front() else { continue };
                let partition = TopicPartition::new(name, index);
                let built = batch.build(self.codec, identity, queue.sequence).map_err(|error| AdminError::Refused {
                    subject: Subject::Partition(partition.clone()),
                    code: ErrorCode::MessageTooLarge,
                    message: Some(error.to_string()),
                })?;
                batches.insert(partition, built);
            }
        }
        Ok(batches)
    }
}

impl Queue {
    /// Drops the records with this number or a higher one.
    fn drop_from(&mut self, first: u64) {
        self.batches.retain_mut(|batch| {
            batch.records.retain(|(number, _)| *number < first);
            !batch.records.is_empty()
        });
    }

    /// Splits the first batch in half.
    fn split_first(&mut self) {
        if let Some(mut first) = self.batches.pop_front() {
            let records = first.records.split_off(first.records.len() / 2);
            self.batches.push_front(Batch { bytes: first.bytes / 2, records });
            self.batches.push_front(first);
        }
    }
}

impl Batch {
    fn build(
        &self,
        codec: Compression,
        (id, epoch): (ProducerId, ProducerEpoch),
        sequence: i32,
    ) -> Result<Bytes, BatchError> {
        let mut builder = BatchBuilder::new().compression(codec).producer(id, epoch, sequence);
        self.records.iter().try_for_each(|(_, record)| record.push_to(&mut builder))?;
        Ok(builder.build()?.freeze())
    }
}
