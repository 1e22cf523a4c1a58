//! A model of transactional producers, which writes to a runtime and tracks what a consumer must read.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::types::{
    CollectMap, ErrorCode, Offset, ProducerEpoch, ProducerId, Rng, TimestampMs, TopicPartition, TransactionalId,
};
use streamkeeper_batch::{BatchBuilder, BatchHeader, BatchMeta, NewRecord, RecordIter, records};
use streamkeeper_cluster::partitions;
use streamkeeper_log::{PartitionLog, ReadLimit};
use streamkeeper_platform::clock::Clock;
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::messages::{CreateTopicsRequest, EndTxnRequest, InitProducerIdRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::metadata;
use streamkeeper_state::transactions::{self, IfNotAdded, TxnWrite};

use super::{context, submit};
use crate::{ClusterInput, ClusterReply, Handle, Input, Reply};

pub const PRODUCERS: usize = 3;
pub const TIMEOUT_MS: i32 = 10_000;
const KEYS: u64 = 5;
/// Each topic's name and whether it is compacted.
pub const TOPICS: [(&str, bool); 2] = [("ledger", false), ("table", true)];

/// The transaction status of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnStatus {
    /// In the open transaction of this producer.
    Open(usize),
    Committed,
    Aborted,
}

#[derive(Clone, Copy, Debug)]
pub struct WrittenRecord {
    pub offset: i64,
    pub key: u64,
    pub number: u64,
    pub status: TxnStatus,
}

/// Drives the producers and tracks what a consumer must read.
pub struct Model {
    pub rng: Rng,
    /// Each producer's id, epoch and next sequence number per topic.
    pub producers: Vec<Option<(i64, i16, [i32; TOPICS.len()])>>,
    pub logs: [Vec<WrittenRecord>; TOPICS.len()],
    pub last_number: u64,
}

impl Model {
    pub fn new(seed: u64) -> Self {
        let rng = Rng::from_seed(seed);
        let producers = vec![None; PRODUCERS];
        Self { rng, producers, logs: Default::default(), last_number: 0 }
    }

    pub fn random_below(&mut self, bound: usize) -> usize {
        usize::try_from(self.rng.below(bound as u64)).unwrap()
    }

    fn has_open_txn(&self, producer: usize) -> bool {
        self.logs.iter().flatten().any(|written| written.status == TxnStatus::Open(producer))
    }

    pub fn complete(&mut self, producer: usize, status: TxnStatus) {
        let open_records = self.logs.iter_mut().flatten().filter(|written| written.status == TxnStatus::Open(producer));
        open_records.for_each(|written| written.status = status);
    }

    /// Writes one or two records in the transaction of `producer`, or non-transactionally if it is `None`.
    pub async fn write(&mut self, handle: &Handle, now: TimestampMs, producer: Option<usize>) {
        let topic = self.random_below(TOPICS.len());
        let partition = partition_of(handle, topic);
        let count = 1 + self.random_below(2);
        let mut batch = BatchBuilder::new();
        let mut txn_write = None;
        if let Some(producer) = producer {
            let (id, epoch, sequences) = self.init_producer(handle, producer).await;
            batch = batch.producer(ProducerId(id), ProducerEpoch(epoch), sequences[topic]).transactional();
            txn_write = Some(TxnWrite {
                transactional_id: transactional_id_of(producer),
                producer_id: ProducerId(id),
                producer_epoch: ProducerEpoch(epoch),
                if_not_added: IfNotAdded::Add,
            });
        }
        let mut written = Vec::new();
        for _ in 0..count {
            self.last_number += 1;
            let key = self.rng.below(KEYS);
            let number = self.last_number;
            let key_bytes = key.to_be_bytes();
            let value = number.to_be_bytes();
            let record =
                NewRecord { timestamp: now, key: Some(&key_bytes), value: Some(&value), ..NewRecord::default() };
            batch.push(&record).unwrap();
            written.push((key, number));
        }
        let batch = batch.build().unwrap();
        let meta = BatchMeta::from(&BatchHeader::parse(&batch).unwrap());
        let reply = submit(handle, |to| {
            let append =
                partitions::Append { to, partition, meta, batch: batch.freeze(), has_epoch_per_transaction: true };
            match txn_write {
                Some(txn_write) => Input::Extension(ClusterInput::TransactionalAppend(txn_write, append)),
                None => Input::Extension(ClusterInput::Partitions(partitions::Input::Append(append))),
            }
        });
        let Reply::Extension(ClusterReply::Partitions(partitions::Reply::Appended { base_offset, .. })) = reply.await
        else {
            panic!("the batch was rejected")
        };
        let status = producer.map_or(TxnStatus::Committed, TxnStatus::Open);
        let offsets = base_offset.0..;
        self.logs[topic].extend(offsets.zip(written).map(|(offset, (key, number))| WrittenRecord {
            offset,
            key,
            number,
            status,
        }));
        if let Some((_, _, sequences)) = producer.and_then(|producer| self.producers[producer].as_mut()) {
            sequences[topic] += i32::try_from(count).unwrap();
        }
    }

    /// Returns the producer's state, first sending `InitProducerId` if it has none. That request fences the previous
    /// instance and aborts its open transaction.
    pub async fn init_producer(&mut self, handle: &Handle, producer: usize) -> (i64, i16, [i32; TOPICS.len()]) {
        if let Some(state) = self.producers[producer] {
            return state;
        }
        let request = message!(InitProducerIdRequest {
            transactional_id: Some((&*transactional_id_of(producer)).into()),
            transaction_timeout_ms: TIMEOUT_MS,
        });
        let reply =
            submit(handle, |to| Input::Transactions(transactions::Input::InitProducerId(context(to, 5, request))));
        let Reply::Response(Response::InitProducerId(response)) = reply.await else { unreachable!() };
        assert_eq!(response.error_code, 0);
        self.complete(producer, TxnStatus::Aborted);
        *self.producers[producer].insert((response.producer_id, response.producer_epoch, [0; TOPICS.len()]))
    }

    pub async fn end_txn(&mut self, handle: &Handle, producer: usize) {
        let Some((id, epoch, _)) = self.producers[producer] else { return };
        if !self.has_open_txn(producer) {
            return;
        }
        let committed = self.random_below(3) > 0;
        let request = message!(EndTxnRequest {
            transactional_id: (&*transactional_id_of(producer)).into(),
            producer_id: id,
            producer_epoch: epoch,
            committed: committed,
        });
        let reply = submit(handle, |to| Input::Transactions(transactions::Input::EndTxn(context(to, 5, request))));
        let Reply::Response(Response::EndTxn(response)) = reply.await else { unreachable!() };
        assert_eq!(response.error_code, 0);
        self.producers[producer] = Some((response.producer_id, response.producer_epoch, [0; TOPICS.len()]));
        self.complete(producer, if committed { TxnStatus::Committed } else { TxnStatus::Aborted });
    }

    /// Compares each topic's contents with the model.
    pub fn check(&self, handle: &Handle, label: &str) {
        for (topic, (name, is_compacted)) in TOPICS.into_iter().enumerate() {
            let log = handle.logs().get_or_empty(partition_of(handle, topic));
            let written = &self.logs[topic];
            let first_open = written.iter().find(|written| matches!(written.status, TxnStatus::Open(_)));
            let stable = first_open.map_or(i64::MAX, |open| open.offset);
            let committed =
                written.iter().filter(|written| written.offset < stable && written.status == TxnStatus::Committed);
            let expected: Vec<_> = committed.map(|written| (written.offset, written.key, written.number)).collect();
            let actual = read_committed(&log);
            if !is_compacted {
                assert_eq!(actual, expected, "{label}, {name}");
                continue;
            }
            let unexpected: Vec<_> = actual.iter().filter(|record| !expected.contains(record)).collect();
            assert!(unexpected.is_empty() && actual.is_sorted(), "{label}, {name}: {unexpected:?}");
            let last_by_key = |records: &[(i64, u64, u64)]| -> BTreeMap<u64, u64> {
                records.iter().map(|(_, key, number)| (*key, *number)).collect_map()
            };
            assert_eq!(last_by_key(&actual), last_by_key(&expected), "{label}, {name}: the last record of each key");
        }
    }
}

pub fn transactional_id_of(producer: usize) -> TransactionalId {
    TransactionalId::from(format!("producer-{producer}"))
}

pub fn partition_of(handle: &Handle, topic: usize) -> TopicPartition {
    TopicPartition { topic_id: handle.image().topic(TOPICS[topic].0).unwrap().id, partition: 0 }
}

pub async fn create_topics(handle: &Handle) {
    let topics = TOPICS.into_iter().map(|(name, is_compacted)| {
        let policy = if is_compacted { "compact" } else { "delete" };
        let configs = [("cleanup.policy", policy), ("segment.ms", "1"), ("retention.ms", "-1")];
        let configs = configs
            .map(|(name, value)| message!(CreatableTopicConfig { name: name.into(), value: Some(value.into()) }));
        message!(CreatableTopic {
            name: name.into(),
            num_partitions: 1,
            replication_factor: 1,
            configs: configs.to_vec(),
        })
    });
    let request = message!(CreateTopicsRequest { topics: topics.collect() });
    let reply = submit(handle, |to| Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request))));
    let Reply::Response(Response::CreateTopics(response)) = reply.await else { unreachable!() };
    assert!(response.topics.iter().all(|topic| topic.error_code == ErrorCode::None.code()), "{response:?}");
}

/// The offset, key and number of each record that a `read_committed` consumer receives.
pub fn read_committed(log: &PartitionLog) -> Vec<(i64, u64, u64)> {
    let limit = ReadLimit { max_bytes: 1 << 16, at_least_one: true, allow_partial: false };
    let stable = log.bounds().last_stable_offset;
    let mut visible = Vec::new();
    let mut next = Offset(0);
    while next < stable {
        let read = log.read(next, limit, stable).unwrap();
        assert!(read.next_offset > next, "the log is readable up to the last stable offset");
        let aborted = log.aborted_txns(next, read.next_offset);
        next = read.next_offset;
        let mut rest = &read.bytes[..];
        while !rest.is_empty() {
            let header = BatchHeader::parse(rest).unwrap();
            let (batch, after) = rest.split_at(header.total_len());
            rest = after;
            let is_aborted = aborted.iter().any(|aborted| {
                aborted.producer_id == header.producer_id
                    && (aborted.first_offset..=aborted.last_offset).contains(&header.base_offset)
            });
            if header.attributes.is_control() || is_aborted {
                continue;
            }
            let bytes = records(&header, batch, 1 << 20).unwrap();
            let number = |bytes: Option<&[u8]>| u64::from_be_bytes(*bytes.unwrap().first_chunk().unwrap());
            visible.extend(RecordIter::new(&header, &bytes).map(Result::unwrap).map(|record| {
                (header.base_offset.0 + i64::from(record.offset_delta), number(record.key), number(record.value))
            }));
        }
    }
    visible
}

/// Runs `steps` random writes and transaction ends, advancing the clock between them.
pub async fn fill_logs(model: &mut Model, handle: &Handle, clock: &Clock, steps: usize) {
    for _ in 0..steps {
        clock.advance(Duration::from_millis(2));
        let producer = model.random_below(PRODUCERS);
        match model.random_below(10) {
            0..5 => model.write(handle, clock.now(), Some(producer)).await,
            5..7 => model.write(handle, clock.now(), None).await,
            _ => model.end_txn(handle, producer).await,
        }
    }
}
