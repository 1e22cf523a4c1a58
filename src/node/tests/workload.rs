//! A workload of pipelined operations from one client. Their order is known, so the state after a crash must match a
//! prefix of them, with each operation applied atomically.

use std::collections::BTreeMap;

use bytes::BytesMut;
use streamkeeper_base::types::{CollectMap, Offset, Rng, TimestampMs, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchHeader, BatchMeta, NewRecord, RecordIter, records};
use streamkeeper_cluster::partitions;
use streamkeeper_log::ReadLimit;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper_protocol::messages::{CreateTopicsRequest, OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{ReplyTo, coordinator, metadata};
use tokio::task::JoinSet;

use super::super::{Handle, Input, Reply, Runtime, Unavailable};
use super::harness::Harness;
use crate::ClusterInput;
use crate::testing::{SubmitAny, context};

pub(super) const TOPIC: &str = "orders";
const PARTITIONS: i32 = 6;

#[derive(Clone, Debug)]
enum Operation {
    /// Commits the operation's number as the offset of these partitions.
    OffsetCommit(Vec<i32>),
    /// Appends records containing the operation's number: (partition, record count).
    Append(i32, usize),
}

/// The state that a client can observe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ObservedState {
    offsets: BTreeMap<i32, i64>,
    records: BTreeMap<i32, Vec<u64>>,
}

pub(super) struct Workload {
    /// Operations are numbered from 1. Number 0 is the creation of the topic.
    operations: Vec<Operation>,
    rng: Rng,
}

impl Workload {
    pub(super) fn new(seed: u64) -> Self {
        Self { operations: Vec::new(), rng: Rng::from_seed(seed) }
    }

    /// Submits `count` operations, at most 100 in flight, and reports each acknowledgement to the harness. Stops early
    /// if the runtime fails.
    pub(super) async fn run(&mut self, runtime: &Runtime, harness: &Harness, count: usize) {
        let handle = runtime.handle();
        if self.operations.is_empty() {
            create_topic(handle).await;
        }
        let acks = harness.ack_tracker();
        let mut responses = JoinSet::new();
        for _ in 0..count {
            while responses.len() >= 100 {
                responses.join_next().await;
            }
            let Ok(slot) = handle.reserve().await else { break };
            let operation = self.next_operation();
            self.operations.push(operation.clone());
            let number = self.operations.len() as u64;
            let pending = match operation {
                Operation::OffsetCommit(partitions) => slot.submit_any(|to| commit(to, number, &partitions)),
                Operation::Append(partition, records) => {
                    let partition = partition_of(handle, partition);
                    slot.submit_any(|to| append(to, number, partition, records))
                }
            };
            let task_acks = acks.clone();
            responses.spawn(async move {
                if pending.await.is_ok() {
                    task_acks.acknowledge(number);
                }
            });
            if number.is_multiple_of(50) {
                harness.capture_image();
            }
            if number.is_multiple_of(7) {
                let handle = handle.clone();
                let reader_acks = acks.clone();
                responses.spawn(async move {
                    // Reading an offset counts as an acknowledgement of the operation that committed it.
                    if let Ok(offsets) = committed_offsets(&handle).await {
                        let newest = offsets.values().max().map_or(0, |offset| u64::try_from(*offset).unwrap());
                        reader_acks.acknowledge(newest);
                    }
                });
            }
        }
        while responses.join_next().await.is_some() {}
    }

    fn next_operation(&mut self) -> Operation {
        let partition = i32::try_from(self.rng.below(6)).unwrap();
        if self.rng.below(2) == 0 {
            let partitions = (0..PARTITIONS).filter(|other| *other == partition || self.rng.below(3) == 0);
            Operation::OffsetCommit(partitions.collect())
        } else {
            Operation::Append(partition, 1 + usize::try_from(self.rng.below(4)).unwrap())
        }
    }

    /// Returns the last operation of the prefix that matches the runtime's state, or that state if no prefix matches.
    pub(super) async fn recovered_prefix(&self, handle: &Handle) -> Result<u64, ObservedState> {
        let observed = observe(handle).await;
        let mut state = ObservedState::default();
        let mut last = (state == observed).then_some(0);
        for (number, operation) in (1..).zip(&self.operations) {
            state.apply(number, operation);
            if state == observed {
                last = Some(number);
            }
        }
        last.ok_or(observed)
    }
}

impl ObservedState {
    fn apply(&mut self, number: u64, operation: &Operation) {
        match operation {
            Operation::OffsetCommit(partitions) => {
                self.offsets.extend(partitions.iter().map(|partition| (*partition, i64::try_from(number).unwrap())));
            }
            Operation::Append(partition, count) => {
                self.records.entry(*partition).or_default().extend(std::iter::repeat_n(number, *count));
            }
        }
    }
}

pub(super) fn topic_creation(to: ReplyTo) -> Input {
    let topic = message!(CreatableTopic { name: TOPIC.into(), num_partitions: PARTITIONS, replication_factor: 1 });
    let request = message!(CreateTopicsRequest { topics: vec![topic] });
    Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request)))
}

pub(super) async fn create_topic(handle: &Handle) {
    handle.reserve().await.unwrap().submit_any(topic_creation).await.unwrap();
}

pub(super) fn partition_of(handle: &Handle, partition: i32) -> TopicPartition {
    TopicPartition { topic_id: handle.image().topic(TOPIC).unwrap().id, partition }
}

pub(super) fn commit(to: ReplyTo, number: u64, partitions: &[i32]) -> Input {
    let partitions = partitions.iter().map(|partition| {
        let committed_offset = i64::try_from(number).unwrap();
        message!(OffsetCommitRequestPartition { partition_index: *partition, committed_offset: committed_offset })
    });
    let topic = message!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions.collect() });
    let request = message!(OffsetCommitRequest {
        group_id: "tool".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
    });
    Input::Coordinator(coordinator::Input::OffsetCommit(context(to, 9, request)))
}

pub(super) fn append(to: ReplyTo, number: u64, partition: TopicPartition, count: usize) -> Input {
    let mut builder = BatchBuilder::new();
    let mut value = number.to_be_bytes().to_vec();
    value.resize(8 + usize::try_from(number * 37 % 3_000).unwrap(), 7);
    for _ in 0..count {
        let record = NewRecord { timestamp: TimestampMs(1), value: Some(&value), ..NewRecord::default() };
        builder.push(&record).unwrap();
    }
    let batch: BytesMut = builder.build().unwrap();
    let meta = BatchMeta::from(&BatchHeader::parse(&batch).unwrap());
    Input::Extension(ClusterInput::Partitions(partitions::Input::Append(partitions::Append {
        to,
        partition,
        meta,
        batch: batch.freeze(),
        has_epoch_per_transaction: false,
    })))
}

/// Builds an `OffsetFetch` for all partitions.
pub(super) fn offset_fetch(to: ReplyTo) -> Input {
    let topic = message!(OffsetFetchRequestTopics { name: TOPIC.into(), partition_indexes: (0..PARTITIONS).collect() });
    let group =
        message!(OffsetFetchRequestGroup { group_id: "tool".into(), member_epoch: -1, topics: Some(vec![topic]) });
    let request = message!(OffsetFetchRequest { groups: vec![group] });
    Input::Coordinator(coordinator::Input::OffsetFetch(context(to, 9, request)))
}

pub(super) async fn committed_offsets(handle: &Handle) -> Result<BTreeMap<i32, i64>, Unavailable> {
    let response = handle.reserve().await?.submit_any(offset_fetch).await?;
    let Reply::Response(Response::OffsetFetch(fetched)) = response else { panic!("{response:?}") };
    let partitions = fetched.groups[0].topics.iter().flat_map(|topic| &topic.partitions);
    let with_offset = partitions.filter(|partition| partition.committed_offset >= 0);
    Ok(with_offset.map(|partition| (partition.partition_index, partition.committed_offset)).collect_map())
}

/// Reads all committed offsets and records.
async fn observe(handle: &Handle) -> ObservedState {
    let mut state = ObservedState { offsets: committed_offsets(handle).await.unwrap(), ..ObservedState::default() };
    if handle.image().topic(TOPIC).is_none() {
        return state;
    }
    for partition in 0..PARTITIONS {
        let Some(log) = handle.logs().get(partition_of(handle, partition)) else { continue };
        let limit = ReadLimit { max_bytes: 1 << 20, at_least_one: true, allow_partial: false };
        let mut next = Offset(0);
        loop {
            let read = log.read(next, limit, log.bounds().high_watermark).unwrap();
            if read.next_offset == next {
                break;
            }
            next = read.next_offset;
            state.records.entry(partition).or_default().extend(numbers(&read.bytes));
        }
    }
    state
}

fn numbers(mut batches: &[u8]) -> Vec<u64> {
    let mut numbers = Vec::new();
    while !batches.is_empty() {
        let header = BatchHeader::parse(batches).unwrap();
        let (batch, rest) = batches.split_at(header.total_len());
        header.check_crc(batch).unwrap();
        let bytes = records(&header, batch, 1 << 20).unwrap();
        let first_bytes = |value: &[u8]| u64::from_be_bytes(*value.first_chunk().unwrap());
        numbers.extend(RecordIter::new(&header, &bytes).map(|record| first_bytes(record.unwrap().value.unwrap())));
        batches = rest;
    }
    numbers
}
