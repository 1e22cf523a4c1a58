//! Offset commits and fetches by group members. A partition's next owner must fetch at least the last acknowledged
//! offset.

use std::collections::BTreeMap;
use std::rc::Rc;

use streamkeeper_base::types::{CollectMap, ErrorCode, TopicId, TopicPartition};
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper_protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper_protocol::{Response, message, topic_id, wire_uuid};
use streamkeeper_state::coordinator;

use super::actor::{SimContext, SimRequest, context};
use super::offset_oracle::OffsetOracle;
use crate::Input;

/// The errors expected when a member has been removed, has a stale epoch, or its topic was deleted.
const EXPECTED_ERRORS: [ErrorCode; 7] = [
    ErrorCode::UnknownMemberId,
    ErrorCode::StaleMemberEpoch,
    ErrorCode::IllegalGeneration,
    ErrorCode::RebalanceInProgress,
    ErrorCode::FencedInstanceId,
    ErrorCode::GroupIdNotFound,
    ErrorCode::UnknownTopicId,
];

/// The identity that a member commits with, and its partitions.
pub(super) struct CommitContext {
    pub(super) group: Rc<str>,
    pub(super) member_id: Rc<str>,
    pub(super) instance_id: Option<Rc<str>>,
    /// The generation in a classic group, and otherwise the member epoch.
    pub(super) epoch: i32,
    pub(super) partitions: Vec<TopicPartition>,
}

/// The request in flight.
enum Step {
    /// An `OffsetCommit`, with the offsets that were sent.
    OffsetCommit(BTreeMap<TopicPartition, i64>),
    /// An `OffsetFetch`, with each partition's oracle state when the request was sent.
    OffsetFetch(BTreeMap<TopicPartition, OffsetOracle>),
}

/// One member's commits.
#[derive(Default)]
pub(super) struct Commits {
    group: Option<Rc<str>>,
    step: Option<Step>,
    /// Whether the member had no partitions at its last attempt.
    has_no_partitions: bool,
    acked_after_faults: u32,
    fetches_after_faults: u32,
}

impl Commits {
    /// Commits or fetches the offsets of all the member's partitions. Returns `None` if it has none.
    pub(super) fn next_request(&mut self, member: &CommitContext, ctx: &mut SimContext) -> Option<SimRequest> {
        let partition_count = |topic_id| ctx.image.topic_by_id(topic_id).map_or(0, |topic| topic.partition_count);
        let partitions = member.partitions.iter().copied();
        let partitions: Vec<_> = partitions.filter(|owned| owned.partition < partition_count(owned.topic_id)).collect();
        self.has_no_partitions = partitions.is_empty();
        if self.has_no_partitions {
            return None;
        }
        self.group = Some(Rc::clone(&member.group));
        let should_fetch = if ctx.faults_stopped { self.acked_after_faults > 0 } else { ctx.is_one_in(3) };
        let oracles = &mut ctx.oracle.committed;
        let key = |partition| (Rc::clone(&member.group), partition);
        if should_fetch {
            let oracles_at_send =
                partitions.into_iter().map(|owned| (owned, *oracles.entry(key(owned)).or_default())).collect_map();
            let sim_request = offset_fetch_request(member, &oracles_at_send);
            self.step = Some(Step::OffsetFetch(oracles_at_send));
            return Some(sim_request);
        }
        let sent = partitions.into_iter().map(|partition| {
            let oracle = oracles.entry(key(partition)).or_default();
            let number = oracle.next_number();
            oracle.on_commit_sent(number);
            (partition, number)
        });
        let sent = sent.collect_map();
        let sim_request = offset_commit_request(member, &sent);
        self.step = Some(Step::OffsetCommit(sent));
        Some(sim_request)
    }

    pub(super) fn on_response(&mut self, response: Response, ctx: &mut SimContext) {
        let group = self.group.clone().expect("a request was sent");
        match (self.step.take(), response) {
            (Some(Step::OffsetCommit(sent)), Response::OffsetCommit(response)) => {
                let mut is_accepted = true;
                for topic in &response.topics {
                    for stored in &topic.partitions {
                        if is_rejected(stored.error_code) {
                            is_accepted = false;
                            continue;
                        }
                        let partition =
                            TopicPartition { topic_id: topic_id(topic.topic_id), partition: stored.partition_index };
                        let oracle = ctx.oracle.committed.get_mut(&(Rc::clone(&group), partition));
                        oracle.expect("the partition was committed").on_commit_ack(sent[&partition]);
                    }
                }
                if is_accepted {
                    ctx.coverage.hit("a member commits offsets");
                }
                self.acked_after_faults += u32::from(ctx.faults_stopped && is_accepted);
            }
            (Some(Step::OffsetFetch(oracles_at_send)), Response::OffsetFetch(response)) => {
                let mut is_accepted = !is_rejected(response.groups[0].error_code);
                let topics = if is_accepted { &response.groups[0].topics[..] } else { &[] };
                let has_transactions = ctx.applications.get(&*group).is_some_and(|app| app.is_exactly_once);
                for topic in topics {
                    for fetched in &topic.partitions {
                        let is_pending = fetched.error_code == ErrorCode::UnstableOffsetCommit.code();
                        if (has_transactions && is_pending) || is_rejected(fetched.error_code) {
                            is_accepted = false;
                            continue;
                        }
                        let partition =
                            TopicPartition { topic_id: topic_id(topic.topic_id), partition: fetched.partition_index };
                        let oracle = ctx.oracle.committed.get_mut(&(Rc::clone(&group), partition));
                        oracle
                            .expect("the partition was requested")
                            .check_fetched_since(fetched.committed_offset, oracles_at_send[&partition]);
                    }
                }
                self.fetches_after_faults += u32::from(ctx.faults_stopped && is_accepted);
            }
            (_, response) => panic!("{response:?}"),
        }
    }

    /// Whether a commit and a fetch have succeeded since the faults stopped, or there is nothing to commit.
    pub(super) fn is_finished(&self) -> bool {
        self.fetches_after_faults > 0 || self.has_no_partitions
    }
}

fn is_rejected(code: i16) -> bool {
    let error = ErrorCode::from_code(code).unwrap();
    assert!(error == ErrorCode::None || EXPECTED_ERRORS.contains(&error), "{error:?}");
    error != ErrorCode::None
}

/// Groups per-partition values by topic.
fn by_topic<T>(partitions: impl Iterator<Item = (TopicPartition, T)>) -> BTreeMap<TopicId, Vec<T>> {
    let mut topics: BTreeMap<TopicId, Vec<T>> = BTreeMap::new();
    for (partition, value) in partitions {
        topics.entry(partition.topic_id).or_default().push(value);
    }
    topics
}

fn offset_commit_request(member: &CommitContext, offsets: &BTreeMap<TopicPartition, i64>) -> SimRequest {
    let partitions = offsets.iter().map(|(partition, number)| {
        let index = partition.partition;
        (*partition, message!(OffsetCommitRequestPartition { partition_index: index, committed_offset: *number }))
    });
    let topics = by_topic(partitions).into_iter().map(|(topic_id, partitions)| {
        message!(OffsetCommitRequestTopic { topic_id: wire_uuid(topic_id), partitions: partitions })
    });
    let request = message!(OffsetCommitRequest {
        group_id: (&*member.group).into(),
        member_id: (&*member.member_id).into(),
        group_instance_id: member.instance_id.as_deref().map(Into::into),
        generation_id_or_member_epoch: member.epoch,
        topics: topics.collect(),
    });
    let sim_request = SimRequest::new(move |to| {
        Input::Coordinator(coordinator::Input::OffsetCommit(context(to, 10, request.clone())))
    });
    sim_request.idempotent()
}

fn offset_fetch_request(member: &CommitContext, partitions: &BTreeMap<TopicPartition, OffsetOracle>) -> SimRequest {
    let indexes = partitions.keys().map(|partition| (*partition, partition.partition));
    let topics = by_topic(indexes).into_iter().map(|(topic_id, indexes)| {
        message!(OffsetFetchRequestTopics { topic_id: wire_uuid(topic_id), partition_indexes: indexes })
    });
    let group = message!(OffsetFetchRequestGroup {
        group_id: (&*member.group).into(),
        member_id: Some((&*member.member_id).into()),
        member_epoch: member.epoch,
        topics: Some(topics.collect()),
    });
    let request = message!(OffsetFetchRequest { groups: vec![group], require_stable: true });
    SimRequest::new(move |to| Input::Coordinator(coordinator::Input::OffsetFetch(context(to, 10, request.clone()))))
}
