//! A share group client that produces jobs and consumes them in random order. An accepted or rejected job must never be
//! redelivered, every other job must be delivered, and each rejected job must appear exactly once in the dead-letter
//! topic.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{CollectMap, ErrorCode, TimestampMs, TopicId};
use streamkeeper_batch::{BatchBuilder, NewRecord};
use streamkeeper_client::Client;
use streamkeeper_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::{
    DescribeShareGroupOffsetsRequest, IncrementalAlterConfigsRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
};
use streamkeeper_protocol::{message, topic_id, wire_uuid};

use super::reader::{Isolation, end_offset, read};
use super::{Configs, Worker, WorkerError, check_error, single, topics, writer};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

const TOPIC: &str = "jobs";
const DEAD_LETTERS: &str = "dlq.jobs";
const GROUP: &str = "workers";
const MEMBER: &str = "worker";
const LOCATION: &str = "share group workers";
const GROUP_RESOURCE: i8 = 32;
const GROUP_CONFIGS: Configs = &[
    ("share.assignment.interval.ms", "0"),
    ("share.auto.offset.reset", "earliest"),
    ("share.delivery.count.limit", "10"),
    ("errors.deadletterqueue.topic.name", DEAD_LETTERS),
    ("errors.deadletterqueue.copy.record.enable", "true"),
];
/// A job delivered this many times is always accepted, so that it never reaches the group's delivery limit.
const DELIVERIES_MAX: i16 = 3;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// The share group client. Each job's key is its offset.
pub(super) struct Queue {
    is_prepared: bool,
    member_epoch: i32,
    /// Set once the member has been assigned its partition.
    topic_id: Option<TopicId>,
    /// The share session epoch of the next request, or 0 without a session.
    session_epoch: i32,
    /// The offset after the last job whose produce request was acknowledged.
    produced_end: i64,
    /// The jobs that the member has acquired, with their delivery counts.
    acquired: BTreeMap<i64, i16>,
    /// The jobs that the member has accepted or rejected, with their acknowledge types.
    done: BTreeMap<i64, i8>,
    /// The accepted or rejected jobs whose acknowledgement received no response, with their acknowledge types.
    in_doubt: BTreeMap<i64, i8>,
    /// The value of `produced_end` at the last mark.
    marked_end: i64,
    /// The jobs that were added to `done` after the last mark.
    done_since_mark: BTreeSet<i64>,
    base_timestamp: TimestampMs,
    rng: WorkloadRng,
}

fn violation(kind: ViolationKind, detail: String) -> Result<(), WorkerError> {
    Err(Violation::new(kind, LOCATION, detail).into())
}

impl Queue {
    pub(super) fn new(base_timestamp: TimestampMs, rng: WorkloadRng) -> Self {
        Self {
            is_prepared: false,
            member_epoch: 0,
            topic_id: None,
            session_epoch: 0,
            produced_end: 0,
            acquired: BTreeMap::new(),
            done: BTreeMap::new(),
            in_doubt: BTreeMap::new(),
            marked_end: 0,
            done_since_mark: BTreeSet::new(),
            base_timestamp,
            rng,
        }
    }

    async fn prepare(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        topics::ensure(broker, TOPIC, 1, &[("segment.ms", "200")]).await?;
        topics::ensure(broker, DEAD_LETTERS, 1, &[("errors.deadletterqueue.group.enable", "true")]).await?;
        let configs = GROUP_CONFIGS
            .iter()
            .map(|(name, value)| message!(AlterableConfig { name: (*name).into(), value: Some((*value).into()) }));
        let group = message!(AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: GROUP.into(),
            configs: configs.collect()
        });
        let response = broker.call(&message!(IncrementalAlterConfigsRequest { resources: vec![group] }), 1).await?;
        let result = single(LOCATION, response.responses)?;
        check_error(LOCATION, result.error_code)?;
        self.is_prepared = true;
        Ok(())
    }

    async fn heartbeat(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let request = message!(ShareGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: MEMBER.into(),
            member_epoch: self.member_epoch,
            subscribed_topic_names: Some(vec![TOPIC.into()]),
        });
        let response = broker.call(&request, 1).await?;
        check_error(LOCATION, response.error_code)?;

        let first_topic = response.assignment.as_ref().and_then(|assignment| assignment.topic_partitions.first());
        let assigned = first_topic.map(|topic| topic_id(topic.topic_id));
        let has_changed = assigned != self.topic_id || response.member_epoch != self.member_epoch;
        if self.topic_id.is_some() && has_changed {
            return violation(
                ViolationKind::Lost,
                format!("the member changed to epoch {} and assignment {assigned:?}", response.member_epoch),
            );
        }
        self.topic_id = assigned;
        self.member_epoch = response.member_epoch;
        Ok(())
    }

    async fn produce(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let first = end_offset(broker, TOPIC, 0).await?;
        let mut batch = BatchBuilder::new();
        for offset in (first..).take(1 + self.rng.len_below(6)) {
            let key = offset.to_be_bytes();
            let job =
                NewRecord { timestamp: self.base_timestamp.plus_ms(offset), key: Some(&key), ..NewRecord::default() };
            batch.push(&job).expect("a small record");
        }
        let request = writer::request(TOPIC, None, vec![writer::encode(0, &batch)]);

        let response = broker.call(&request, 12).await?;
        let topic_response = single(TOPIC, response.responses)?;
        let result = single(TOPIC, topic_response.partition_responses)?;
        check_error(TOPIC, result.error_code)?;
        self.produced_end = first + i64::from(batch.record_count());
        Ok(())
    }

    /// Randomly accepts, releases or rejects some of the acquired jobs. Returns the acknowledge type of each.
    fn choose_acks(&mut self) -> BTreeMap<i64, i8> {
        let mut acks = BTreeMap::new();
        for (&offset, &delivery_count) in &self.acquired {
            let ack_type = match self.rng.below(10) {
                _ if delivery_count >= DELIVERIES_MAX => ACCEPT,
                0..=3 => continue,
                4 => RELEASE,
                5 => REJECT,
                _ => ACCEPT,
            };
            acks.insert(offset, ack_type);
        }
        self.acquired.retain(|offset, _| !acks.contains_key(offset));
        acks
    }

    async fn fetch(&mut self, broker: &mut Client, topic_id: TopicId) -> Result<(), WorkerError> {
        let mut request = message!(ShareFetchRequest { group_id: Some(GROUP.into()), member_id: Some(MEMBER.into()) });
        // The stored epoch stays 0 until this fetch succeeds, so after a failure the next fetch opens a new session.
        let epoch = std::mem::take(&mut self.session_epoch);
        if epoch == 0 {
            // The broker may still have the session of an earlier connection. Replace and close it, to release its jobs.
            self.acquired.clear();
            for epoch in [0, -1] {
                request.share_session_epoch = epoch;
                broker.call(&request, 1).await?;
            }
        }

        let mut acks = self.choose_acks();
        let batches = acks.iter().map(|(offset, ack_type)| {
            message!(AcknowledgementBatch {
                first_offset: *offset,
                last_offset: *offset,
                acknowledge_types: vec![*ack_type]
            })
        });
        let partitions = vec![message!(FetchPartition { acknowledgement_batches: batches.collect() })];
        request.topics = vec![message!(FetchTopic { topic_id: wire_uuid(topic_id), partitions: partitions })];
        request.share_session_epoch = epoch;
        request.max_records = 10;
        // A released job is not done, so there is nothing to track for it.
        acks.retain(|_, ack_type| *ack_type != RELEASE);
        self.in_doubt.extend(&acks);

        let response = broker.call(&request, 1).await?;
        if response.error_code == ErrorCode::ShareSessionNotFound.code() {
            return Ok(());
        }
        check_error(LOCATION, response.error_code)?;
        let data = response.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        check_error(LOCATION, data.acknowledge_error_code)?;
        check_error(LOCATION, data.error_code)?;

        self.session_epoch = epoch + 1;
        self.in_doubt.retain(|offset, _| !acks.contains_key(offset));
        self.record_done(acks);
        for acquired in &data.acquired_records {
            for offset in acquired.first_offset..=acquired.last_offset {
                self.on_acquired(offset, acquired.delivery_count)?;
            }
        }
        if let Some(last) = data.acquired_records.last() {
            self.check_skipped(last.last_offset)?;
        }
        Ok(())
    }

    fn record_done(&mut self, acks: BTreeMap<i64, i8>) {
        self.done_since_mark.extend(acks.keys());
        self.done.extend(acks);
    }

    fn on_acquired(&mut self, offset: i64, delivery_count: i16) -> Result<(), WorkerError> {
        self.in_doubt.remove(&offset);
        if self.done.contains_key(&offset) {
            return violation(
                ViolationKind::Lost,
                format!("offset {offset} was redelivered after it was acknowledged"),
            );
        }
        let was_acquired = self.acquired.insert(offset, delivery_count).is_some();
        if was_acquired {
            let detail = format!("offset {offset} was redelivered while it was still acquired");
            return violation(ViolationKind::UnexpectedData, detail);
        }
        Ok(())
    }

    /// Checks that no job was skipped. Jobs are delivered oldest first, so every job before `last_delivered` must be
    /// acquired or done. This also resolves the in-doubt acknowledgements in that range.
    fn check_skipped(&mut self, last_delivered: i64) -> Result<(), WorkerError> {
        let resolved = self.in_doubt.extract_if(..last_delivered, |_, _| true).collect_map();
        self.record_done(resolved);
        let is_skipped = |offset: &i64| !self.done.contains_key(offset) && !self.acquired.contains_key(offset);
        match (0..last_delivered).find(is_skipped) {
            Some(offset) => violation(
                ViolationKind::Lost,
                format!("offset {offset} was skipped although it was never acknowledged"),
            ),
            None => Ok(()),
        }
    }

    /// Checks the number of produced jobs and the number of done jobs. Returns the share partition's start offset.
    /// `done_min_at` maps that start offset to the minimum number of done jobs.
    async fn check_progress(
        &self,
        broker: &mut Client,
        produced_end: i64,
        done_min_at: impl Fn(i64) -> usize,
    ) -> Result<i64, WorkerError> {
        let end = end_offset(broker, TOPIC, 0).await?;
        if end < produced_end {
            violation(
                ViolationKind::Lost,
                format!("jobs up to offset {produced_end} were produced, but the partition ends at {end}"),
            )?;
        }

        let group = message!(DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None });
        let response = broker.call(&message!(DescribeShareGroupOffsetsRequest { groups: vec![group] }), 1).await?;
        let group = single(LOCATION, response.groups)?;
        check_error(LOCATION, group.error_code)?;
        let described = group.topics.iter().flat_map(|topic| &topic.partitions).next();
        check_error(LOCATION, described.map_or(0, |partition| partition.error_code))?;

        let (start_offset, lag) = match described {
            Some(partition) if partition.lag >= 0 => (partition.start_offset, partition.lag),
            // The lag is unknown, so no job counts as done.
            _ => (0, end),
        };
        let done_min = done_min_at(start_offset);
        let done_max = self.done.len() + self.in_doubt.len();
        let done = end - lag;
        let is_in_range = usize::try_from(done).is_ok_and(|count| (done_min..=done_max).contains(&count));
        if !is_in_range {
            violation(ViolationKind::Lost, format!("{done} jobs are done, expected {done_min} to {done_max}"))?;
        }
        Ok(start_offset)
    }

    /// Checks that the dead-letter topic holds only rejected jobs, each at most once, and that it holds every rejected
    /// job below the share partition's `start_offset`.
    async fn check_dead_letters(&self, broker: &mut Client, start_offset: i64) -> Result<(), WorkerError> {
        let acks = self.done.iter().chain(&self.in_doubt);
        let mut rejected: BTreeSet<i64> =
            acks.filter(|(_, ack_type)| **ack_type == REJECT).map(|(offset, _)| *offset).collect();
        let dead_letters = read(broker, DEAD_LETTERS, 0, 0, Isolation::Uncommitted).await?;
        for record in dead_letters.unwrap_or_default() {
            // A malformed key becomes -1, which matches no job.
            let offset = record.key.try_into().map_or(-1, i64::from_be_bytes);
            let is_expected = rejected.remove(&offset);
            if !is_expected {
                return violation(
                    ViolationKind::UnexpectedData,
                    format!("unexpected or duplicate dead-letter record for offset {offset}"),
                );
            }
        }
        match rejected.first().filter(|offset| **offset < start_offset) {
            Some(offset) => {
                violation(ViolationKind::PartialWrite, format!("offset {offset} is done but has no dead-letter record"))
            }
            None => Ok(()),
        }
    }
}

impl Worker for Queue {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let Some(topic_id) = self.topic_id else { return self.heartbeat(broker).await };
        if self.rng.one_in(20) {
            self.heartbeat(broker).await
        } else if self.rng.one_in(3) {
            self.produce(broker).await
        } else {
            self.fetch(broker, topic_id).await
        }
    }

    /// Checks the log end offset, the share partition's lag and the dead-letter topic, and makes the next fetch open a
    /// new share session. The first call only creates the topics and the group config.
    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.session_epoch = 0;
        if !self.is_prepared {
            return self.prepare(broker).await;
        }
        // The broker counts a rejected job as done only once its dead-letter record is written. So the lower bound
        // includes a rejected job only if the share partition's start offset has passed it.
        let done_min_at = |start_offset| {
            self.done.iter().filter(|(offset, ack_type)| **ack_type == ACCEPT || **offset < start_offset).count()
        };
        let start_offset = self.check_progress(broker, self.produced_end, done_min_at).await?;
        self.check_dead_letters(broker, start_offset).await
    }

    fn mark(&mut self) {
        self.marked_end = self.produced_end;
        self.done_since_mark.clear();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        let done_at_mark = self.done.iter().filter(|(offset, _)| !self.done_since_mark.contains(offset));
        let accepted = done_at_mark.filter(|(_, ack_type)| **ack_type == ACCEPT).count();
        let start_offset = self.check_progress(broker, self.marked_end, |_| accepted).await?;
        self.check_dead_letters(broker, start_offset).await
    }

    /// Forgets the jobs that were lost, and treats the acknowledgements since the last mark as in doubt.
    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.check_backup(broker).await?;
        self.produced_end = end_offset(broker, TOPIC, 0).await?;
        for offset in std::mem::take(&mut self.done_since_mark) {
            self.in_doubt.extend(self.done.remove_entry(&offset));
        }
        self.in_doubt.retain(|offset, _| *offset < self.produced_end);
        self.member_epoch = 0;
        self.topic_id = None;
        self.check(broker).await
    }
}
