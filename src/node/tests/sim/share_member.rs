//! Share group members that consume the topic `events`. Each also performs the steps of the broker's `ShareFetch`
//! handler.
//!
//! The members check that a record is never redelivered after a confirmed acknowledgement. They finish only when every
//! record has been acknowledged or has reached the delivery limit, counting requests whose reply was lost as
//! successful.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use streamkeeper_base::types::{CollectMap, ErrorCode, TopicPartition};
use streamkeeper_cluster::share_partitions::{
    self, AcknowledgeType, AcquireLimits, AcquiredRecords, Available, FetchedBatch, OPEN_EPOCH, SessionId,
    SessionUpdate, ShareRequest,
};
use streamkeeper_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use streamkeeper_protocol::{Response, message, topic_id};
use streamkeeper_state::coordinator::GroupType;
use streamkeeper_state::{ConnectionId, ReplyTo, coordinator};

use super::actor::{Actor, NEVER, RETRY_MS, SimContext, SimRequest, context};
use super::traffic::Process;
use crate::{ClusterInput, ClusterReply, Input, Reply};

const DELIVERY_COUNT_LIMIT: i16 = 5;
const MAX_RECORDS: i64 = 100;

/// The expected state of one record.
#[derive(Clone, Copy, Default)]
struct RecordModel {
    /// The number of fetches that acquired the record, or may have.
    deliveries: i16,
    /// The number of acknowledgements that succeeded, or may have.
    acknowledgements: u32,
    /// When an acknowledgement was first confirmed.
    acknowledged_at: Option<i64>,
}

/// The records to consume, by partition and offset.
type Queue = Rc<RefCell<BTreeMap<TopicPartition, Vec<RecordModel>>>>;

/// The member's next request: a heartbeat, or one step of a `ShareFetch`.
#[derive(Clone)]
enum Step {
    Heartbeat,
    UpdateSession,
    FindAvailable,
    InitStartOffset(TopicPartition),
    Acquire(TopicPartition, Range<i64>),
}

struct ShareMember {
    queue: Queue,
    /// Identifies the process and its client.
    number: u64,
    id: SessionId,
    member_epoch: i32,
    session_epoch: i32,
    assigned: Vec<TopicPartition>,
    /// The acquired records, each with the acknowledgement to send.
    held: Vec<(TopicPartition, i64, AcknowledgeType)>,
    step: Step,
    sent_at: i64,
    next_at: i64,
    faults_stopped: bool,
}

/// Creates one to three members of one share group.
pub(super) fn group(ctx: &mut SimContext) -> impl Iterator<Item = Box<dyn Actor>> {
    let queue = Queue::default();
    (0..=ctx.rng.below(3)).map(move |_| Box::new(ShareMember::new(&queue, ctx)) as Box<dyn Actor>)
}

fn share_request(make: impl Fn(ReplyTo) -> share_partitions::Input + 'static) -> SimRequest {
    SimRequest::new(move |to| Input::Extension(ClusterInput::SharePartitions(make(to))))
}

impl ShareMember {
    fn new(queue: &Queue, ctx: &mut SimContext) -> Self {
        let member = Self::starting_at(queue, ctx.rng.next_u64(), ctx.now + ctx.random_between(0, 2_000));
        Self { faults_stopped: ctx.faults_stopped, ..member }
    }

    fn starting_at(queue: &Queue, number: u64, at: i64) -> Self {
        Self {
            queue: Rc::clone(queue),
            number,
            id: SessionId { group: "queue".into(), member: number.to_string().into() },
            member_epoch: 0,
            session_epoch: OPEN_EPOCH,
            assigned: Vec::new(),
            held: Vec::new(),
            step: Step::Heartbeat,
            sent_at: at,
            next_at: at,
            faults_stopped: false,
        }
    }

    fn update_record<T>(
        &self,
        partition: TopicPartition,
        offset: i64,
        change: impl FnOnce(&mut RecordModel) -> T,
    ) -> T {
        change(&mut self.queue.borrow_mut().get_mut(&partition).unwrap()[usize::try_from(offset).unwrap()])
    }

    /// Applies `change` to each held record that will be accepted or rejected, as opposed to released.
    fn update_acknowledged(&self, change: impl Fn(&mut RecordModel)) {
        for (partition, offset, _) in self.held.iter().filter(|(.., ack_type)| *ack_type != AcknowledgeType::Release) {
            self.update_record(*partition, *offset, &change);
        }
    }

    fn heartbeat(&self) -> SimRequest {
        let request = message!(ShareGroupHeartbeatRequest {
            group_id: self.id.group.as_str().into(),
            member_id: self.id.member.as_str().into(),
            member_epoch: self.member_epoch,
            subscribed_topic_names: (self.member_epoch == 0).then(|| vec!["events".into()]),
        });
        SimRequest::new(move |to| {
            Input::Coordinator(coordinator::Input::ShareGroupHeartbeat(context(to, 1, request.clone())))
        })
    }

    fn update_session(&self) -> SimRequest {
        self.update_acknowledged(|record| record.acknowledgements += 1);
        let acks = self.held.iter().map(|(_, offset, ack_type)| (*offset..offset + 1, *ack_type));
        let begin = ShareRequest {
            authorizer: streamkeeper_base::types::Authorizer::default(),
            session: self.id.clone(),
            epoch: self.session_epoch,
            connection: ConnectionId(0),
            is_fetch: true,
            added: self.assigned.clone(),
            forgotten: Vec::new(),
            acknowledgements: self
                .held
                .first()
                .map(|(partition, ..)| (*partition, Ok(acks.collect())))
                .into_iter()
                .collect_map(),
        };
        share_request(move |to| share_partitions::Input::Begin { to, request: begin.clone() })
    }

    fn find_available(&self, ctx: &SimContext) -> SimRequest {
        let mut queue = self.queue.borrow_mut();
        let logs = self.assigned.iter().map(|partition| {
            let records = queue.entry(*partition).or_default();
            let end = usize::try_from(ctx.oracle.known_end(*partition).0).unwrap();
            records.resize(end.max(records.len()), RecordModel::default());
            (*partition, 0..i64::try_from(records.len()).unwrap())
        });
        let session = self.id.clone();
        let logs: Vec<_> = logs.collect();
        share_request(move |to| share_partitions::Input::FindAvailable {
            to,
            session: session.clone(),
            logs: logs.clone(),
            max_records: MAX_RECORDS,
            may_wait: false,
        })
    }

    fn on_heartbeat_response(&mut self, response: &ShareGroupHeartbeatResponse) {
        if response.error_code == ErrorCode::UnknownMemberId.code()
            || response.error_code == ErrorCode::FencedMemberEpoch.code()
        {
            self.member_epoch = 0;
            return;
        }
        assert!(response.error_code == 0 && response.member_epoch >= self.member_epoch.max(1), "{response:?}");
        self.member_epoch = response.member_epoch;
        if let Some(assignment) = &response.assignment {
            let topics = assignment.topic_partitions.iter();
            let partitions =
                topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic_id(topic.topic_id), *index)));
            self.assigned = partitions.map(|(topic_id, partition)| TopicPartition { topic_id, partition }).collect();
        }
    }

    fn on_session_update(&mut self, update: &Result<SessionUpdate, ErrorCode>, ctx: &mut SimContext) {
        self.session_epoch = if update.is_ok() { self.session_epoch + 1 } else { OPEN_EPOCH };
        let outcome =
            update.as_ref().ok().and_then(|begun| begun.acknowledged.first()).map(|(_, outcome)| outcome.is_ok());
        if outcome == Some(true) {
            ctx.coverage.hit("a share record is acknowledged");
            self.update_acknowledged(|record| record.acknowledged_at = record.acknowledged_at.or(Some(ctx.now)));
        } else {
            self.update_acknowledged(|record| record.acknowledgements -= 1);
        }
        if outcome == Some(false) {
            ctx.coverage.hit("a share record is acknowledged too late");
        }
        self.held.clear();
    }

    fn on_acquired(&mut self, partition: TopicPartition, acquired: &AcquiredRecords, ctx: &mut SimContext) {
        if acquired.delivery_count > 1 {
            ctx.coverage.hit("a share record is redelivered");
        }
        for offset in acquired.offsets.clone() {
            self.update_record(partition, offset, |record| {
                record.deliveries += 1;
                assert!(
                    record.acknowledged_at.is_none_or(|at| at >= self.sent_at),
                    "{partition:?} {offset} was redelivered after its acknowledgement"
                );
                assert!(acquired.delivery_count <= record.deliveries.min(DELIVERY_COUNT_LIMIT), "{acquired:?}");
            });
            let ack_type = match ctx.rng.below(8) {
                0 if !ctx.faults_stopped => AcknowledgeType::Release,
                1 => AcknowledgeType::Reject,
                _ => AcknowledgeType::Accept,
            };
            self.held.push((partition, offset, ack_type));
        }
    }
}

impl Actor for ShareMember {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        (self.next_at, self.sent_at) = (NEVER, ctx.now);
        let id = self.id.clone();
        Some(match self.step.clone() {
            Step::Heartbeat => self.heartbeat(),
            Step::UpdateSession => self.update_session(),
            Step::FindAvailable => self.find_available(ctx),
            Step::InitStartOffset(partition) => share_request(move |to| share_partitions::Input::InitStartOffsets {
                to,
                group: id.group.clone(),
                starts: vec![(partition, 0)],
            }),
            Step::Acquire(partition, offsets) => {
                offsets
                    .clone()
                    .for_each(|offset| self.update_record(partition, offset, |record| record.deliveries += 1));
                let batches = vec![(partition, vec![FetchedBatch { offsets, is_skipped: false }])];
                let limits = AcquireLimits { max_records: MAX_RECORDS, batch_size: MAX_RECORDS, is_strict: true };
                share_request(move |to| share_partitions::Input::Acquire {
                    to,
                    session: id.clone(),
                    batches: batches.clone(),
                    limits,
                })
            }
        })
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        use share_partitions::Reply as ShareReply;
        self.next_at = ctx.now;
        match (std::mem::replace(&mut self.step, Step::Heartbeat), reply) {
            (_, Some(Reply::Response(Response::ShareGroupHeartbeat(response)))) => {
                self.on_heartbeat_response(&response);
                self.step = Step::UpdateSession;
            }
            (_, Some(Reply::Extension(ClusterReply::SharePartitions(ShareReply::Begun(begun))))) => {
                self.on_session_update(&begun, ctx);
                self.step = Step::FindAvailable;
            }
            (_, Some(Reply::Extension(ClusterReply::SharePartitions(ShareReply::Available(mut available))))) => {
                match available.pop() {
                    Some((partition, Available::NoStartOffset)) => self.step = Step::InitStartOffset(partition),
                    Some((partition, Available::Offsets(ranges))) => {
                        self.step = Step::Acquire(partition, ranges[0].start..ranges[ranges.len() - 1].end);
                    }
                    None => self.next_at += 10 * RETRY_MS,
                }
            }
            (
                Step::Acquire(partition, offsets),
                Some(Reply::Extension(ClusterReply::SharePartitions(ShareReply::Acquired(acquired)))),
            ) => {
                offsets.for_each(|offset| self.update_record(partition, offset, |record| record.deliveries -= 1));
                acquired.iter().flatten().flatten().for_each(|acquired| self.on_acquired(partition, acquired, ctx));
                self.next_at += if ctx.faults_stopped { 0 } else { ctx.random_between(0, 300) };
            }
            (_, Some(Reply::Extension(ClusterReply::SharePartitions(ShareReply::Changed)))) => {
                self.step = Step::FindAvailable;
            }
            // No reply, or no session. The held records are released when their locks expire.
            _ => {
                self.held.clear();
                (self.session_epoch, self.next_at) = (OPEN_EPOCH, ctx.now + RETRY_MS);
            }
        }
    }

    fn restart(&mut self, ctx: &mut SimContext) -> bool {
        *self = Self::new(&self.queue, ctx);
        true
    }

    fn process(&self) -> Option<Process> {
        let number = self.number;
        let has_work = !self.assigned.is_empty();
        Some(Process {
            number,
            group_type: GroupType::Share,
            client_hash: number,
            is_static: false,
            has_work,
            library: None,
        })
    }

    fn kill(&mut self, restart_at: Option<i64>) {
        *self = Self::starting_at(&self.queue, self.number.wrapping_add(1), restart_at.unwrap_or(NEVER));
    }

    fn on_faults_stopped(&mut self, ctx: &mut SimContext) {
        let has_started = self.sent_at <= ctx.now;
        if !has_started {
            self.next_at = ctx.now;
        }
        self.faults_stopped = true;
    }

    fn is_finished(&self) -> bool {
        let is_done = |record: &RecordModel| record.acknowledgements > 0 || record.deliveries >= DELIVERY_COUNT_LIMIT;
        self.faults_stopped && !self.assigned.is_empty() && self.queue.borrow().values().flatten().all(is_done)
    }
}
