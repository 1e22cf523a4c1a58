//! A queue: one client writes jobs and works them off as a member of a share group, in no order. What it has accepted or
//! rejected must never come back, all else must, and each rejected job must be in the dead-letter topic once.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::reader::{Isolation, end, read};
use super::{Configs, Halt, Worker, accept, one, topics};
use crate::client::Client;
use crate::protocol::batch::{BatchBuilder, NewRecord};
use crate::protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use crate::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use crate::protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use crate::protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use crate::protocol::messages::{
    DescribeShareGroupOffsetsRequest, IncrementalAlterConfigsRequest, ProduceRequest, ShareFetchRequest,
    ShareGroupHeartbeatRequest,
};
use crate::protocol::{message, topic_id, wire_uuid};
use crate::torture::{Dice, Fault, FaultKind};
use crate::types::{ErrorCode, TimestampMs, TopicId};

const TOPIC: &str = "jobs";
const DEAD_LETTERS: &str = "dlq.jobs";
const GROUP: &str = "workers";
const MEMBER: &str = "worker";
const PLACE: &str = "share group workers";
const GROUP_RESOURCE: i8 = 32;
const GROUP_CONFIGS: Configs = &[
    ("share.assignment.interval.ms", "0"),
    ("share.auto.offset.reset", "earliest"),
    ("share.delivery.count.limit", "10"),
    ("errors.deadletterqueue.topic.name", DEAD_LETTERS),
    ("errors.deadletterqueue.copy.record.enable", "true"),
];
/// A job that was delivered so often is accepted at once, far from the limit.
const DELIVERIES_MAX: i16 = 3;
const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;

/// The client. A job's key is its offset.
pub(super) struct Queue {
    is_prepared: bool,
    member_epoch: i32,
    /// Known once the member has its partition.
    topic_id: Option<TopicId>,
    /// Of the next request; 0 without a session.
    session_epoch: i32,
    /// The offset behind the last job that was acknowledged.
    written: i64,
    /// The jobs that it has, with their delivery counts.
    held: BTreeMap<i64, i16>,
    /// The jobs that it has accepted or rejected.
    done: BTreeMap<i64, i8>,
    /// The same, without an answer.
    in_doubt: BTreeMap<i64, i8>,
    began: TimestampMs,
    dice: Dice,
}

fn broken(kind: FaultKind, detail: String) -> Result<(), Halt> {
    Err(Fault::new(kind, PLACE, detail).into())
}

impl Queue {
    pub(super) fn new(began: TimestampMs, dice: Dice) -> Self {
        let (held, done, in_doubt) = Default::default();
        Self {
            is_prepared: false,
            member_epoch: 0,
            topic_id: None,
            session_epoch: 0,
            written: 0,
            held,
            done,
            in_doubt,
            began,
            dice,
        }
    }

    async fn work(&mut self, broker: &mut Client) -> Result<(), Halt> {
        match self.topic_id.filter(|_| !self.dice.one_in(20)) {
            None => self.heartbeat(broker).await,
            Some(_) if self.dice.one_in(3) => self.write(broker).await,
            Some(topic_id) => self.fetch(broker, topic_id).await,
        }
    }

    async fn prepare(&mut self, broker: &mut Client) -> Result<(), Halt> {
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
        let answer = broker.ask(&message!(IncrementalAlterConfigsRequest { resources: vec![group] }), 1).await?;
        accept(PLACE, one(PLACE, answer.responses)?.error_code)?;
        self.is_prepared = true;
        Ok(())
    }

    async fn heartbeat(&mut self, broker: &mut Client) -> Result<(), Halt> {
        let request = message!(ShareGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: MEMBER.into(),
            member_epoch: self.member_epoch,
            subscribed_topic_names: Some(vec![TOPIC.into()]),
        });
        let answer = broker.ask(&request, 1).await?;
        accept(PLACE, answer.error_code)?;
        let assigned = answer.assignment.and_then(|all| Some(topic_id(all.topic_partitions.first()?.topic_id)));
        if self.topic_id.is_some() && (assigned, answer.member_epoch) != (self.topic_id, self.member_epoch) {
            return broken(FaultKind::Lost, format!("the member has epoch {} and {assigned:?}", answer.member_epoch));
        }
        (self.topic_id, self.member_epoch) = (assigned, answer.member_epoch);
        Ok(())
    }

    async fn write(&mut self, broker: &mut Client) -> Result<(), Halt> {
        let first = end(broker, TOPIC, 0).await?;
        let mut batch = BatchBuilder::new();
        for offset in (first..).take(1 + self.dice.len_below(6)) {
            let key = offset.to_be_bytes();
            let job = NewRecord { timestamp: self.began.plus_ms(offset), key: Some(&key), ..NewRecord::default() };
            batch.push(&job).expect("a small record");
        }
        let data = message!(PartitionProduceData { records: Some(batch.build().expect("a small batch").freeze()) });
        let topic = message!(TopicProduceData { name: TOPIC.into(), partition_data: vec![data] });
        let answer =
            broker.ask(&message!(ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![topic] }), 12).await?;
        accept(TOPIC, one(TOPIC, one(TOPIC, answer.responses)?.partition_responses)?.error_code)?;
        self.written = first + i64::from(batch.record_count());
        Ok(())
    }

    /// What it says of some of its jobs.
    fn verdicts(&mut self) -> BTreeMap<i64, i8> {
        let mut verdicts = BTreeMap::new();
        self.held.retain(|offset, deliveries| {
            let verdict = match self.dice.below(10) {
                _ if *deliveries >= DELIVERIES_MAX => ACCEPT,
                0..=3 => return true,
                4 => RELEASE,
                5 => REJECT,
                _ => ACCEPT,
            };
            verdicts.insert(*offset, verdict);
            false
        });
        verdicts
    }

    async fn fetch(&mut self, broker: &mut Client, topic_id: TopicId) -> Result<(), Halt> {
        let mut request = message!(ShareFetchRequest {
            group_id: Some(GROUP.into()),
            member_id: Some(MEMBER.into()),
            share_session_epoch: -1,
            max_records: 10
        });
        let epoch = std::mem::take(&mut self.session_epoch);
        if epoch == 0 {
            // Ends the session of an earlier connection, if the server still has it.
            self.held.clear();
            broker.ask(&request, 1).await?;
        }
        let mut verdicts = self.verdicts();
        let batches = verdicts.iter().map(|(offset, verdict)| {
            message!(AcknowledgementBatch {
                first_offset: *offset,
                last_offset: *offset,
                acknowledge_types: vec![*verdict]
            })
        });
        let partitions = vec![message!(FetchPartition { acknowledgement_batches: batches.collect() })];
        request.topics = vec![message!(FetchTopic { topic_id: wire_uuid(topic_id), partitions: partitions })];
        request.share_session_epoch = epoch;
        verdicts.retain(|_, verdict| *verdict != RELEASE);
        self.in_doubt.extend(&verdicts);
        let answer = broker.ask(&request, 1).await?;
        if answer.error_code == ErrorCode::ShareSessionNotFound.code() {
            return Ok(());
        }
        accept(PLACE, answer.error_code)?;
        let data = answer.responses.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
        accept(PLACE, data.acknowledge_error_code).and(accept(PLACE, data.error_code))?;
        self.session_epoch = epoch + 1;
        self.in_doubt.retain(|offset, _| !verdicts.contains_key(offset));
        self.done.append(&mut verdicts);
        for acquired in &data.acquired_records {
            (acquired.first_offset..=acquired.last_offset)
                .try_for_each(|offset| self.take(offset, acquired.delivery_count))?;
        }
        data.acquired_records.last().map_or(Ok(()), |last| self.check_passed_over(last.last_offset))
    }

    fn take(&mut self, offset: i64, deliveries: i16) -> Result<(), Halt> {
        self.in_doubt.remove(&offset);
        if self.done.contains_key(&offset) {
            return broken(FaultKind::Lost, format!("offset {offset} was acknowledged, and has come back"));
        }
        match self.held.insert(offset, deliveries) {
            Some(_) => broken(FaultKind::Strange, format!("offset {offset} is delivered while it is locked")),
            None => Ok(()),
        }
    }

    /// Jobs go out oldest first. So what was passed over is done, as far as the server knows.
    fn check_passed_over(&mut self, delivered: i64) -> Result<(), Halt> {
        self.done.extend(self.in_doubt.extract_if(..delivered, |_, _| true));
        match (0..delivered).find(|offset| !self.done.contains_key(offset) && !self.held.contains_key(offset)) {
            Some(offset) => broken(FaultKind::Lost, format!("offset {offset} was not acknowledged, and does not come")),
            None => Ok(()),
        }
    }

    /// Changes nothing once all is prepared.
    async fn compare(&mut self, broker: &mut Client) -> Result<(), Halt> {
        self.session_epoch = 0;
        if !self.is_prepared {
            return self.prepare(broker).await;
        }
        let end = end(broker, TOPIC, 0).await?;
        if end < self.written {
            return broken(FaultKind::Lost, format!("jobs up to {} were written, they end at {end}", self.written));
        }
        let group = message!(DescribeShareGroupOffsetsRequestGroup { group_id: GROUP.into(), topics: None });
        let answer = broker.ask(&message!(DescribeShareGroupOffsetsRequest { groups: vec![group] }), 1).await?;
        let group = one(PLACE, answer.groups)?;
        accept(PLACE, group.error_code)?;
        let found = group.topics.iter().flat_map(|topic| &topic.partitions).next();
        accept(PLACE, found.map_or(0, |found| found.error_code))?;
        let (start, lag) =
            found.filter(|found| found.lag >= 0).map_or((0, end), |found| (found.start_offset, found.lag));
        // A rejected job is done when its dead letter is written.
        let least = self.done.iter().filter(|(offset, verdict)| **verdict == ACCEPT || **offset < start).count();
        let most = self.done.len() + self.in_doubt.len();
        if !usize::try_from(end - lag).is_ok_and(|done| (least..=most).contains(&done)) {
            return broken(FaultKind::Lost, format!("{} jobs are done, and {least} to {most} were", end - lag));
        }
        self.compare_dead_letters(broker, start).await
    }

    async fn compare_dead_letters(&self, broker: &mut Client, start: i64) -> Result<(), Halt> {
        let verdicts = self.done.iter().chain(&self.in_doubt);
        let mut rejected: BTreeSet<i64> =
            verdicts.filter(|(_, verdict)| **verdict == REJECT).map(|(offset, _)| *offset).collect();
        for letter in read(broker, DEAD_LETTERS, 0, 0, Isolation::Uncommitted).await?.unwrap_or_default() {
            let offset = letter.key.try_into().map_or(-1, i64::from_be_bytes);
            if !rejected.remove(&offset) {
                return broken(FaultKind::Strange, format!("the dead letter of offset {offset} is one too many"));
            }
        }
        match rejected.first().filter(|offset| **offset < start) {
            Some(offset) => broken(FaultKind::HalfThere, format!("offset {offset} is done without its dead letter")),
            None => Ok(()),
        }
    }
}

impl Worker for Queue {
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>> {
        self.work(broker).boxed()
    }

    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), Halt>> {
        self.compare(broker).boxed()
    }
}
