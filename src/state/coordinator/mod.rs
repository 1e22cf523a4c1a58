//! The group coordinator: the state machine (see [`crate`]) for groups of every type and their committed
//! offsets. Kafka's counterpart is `GroupCoordinatorShard`.
//!
//! This file defines the state, inputs and effects, and dispatches each input to its module. The modules of the group
//! types do not depend on each other. Code that spans types is in [`group`], [`describe`], [`list`], `delete` and
//! `convert`.

mod capacity;
pub mod changes;
pub mod classic;
pub mod consumer;
mod convert;
mod counts;
mod delete;
mod describe;
mod error;
mod explain;
mod group;
mod invariants;
mod list;
pub mod members;
mod memory;
mod meters;
mod notes;
mod offload;
pub mod offsets;
mod records;
pub mod remote;
mod replay;
mod restore;
pub mod share;
pub mod stats;
pub mod streams;
pub mod unstable;

#[cfg(any(test, feature = "test-support"))]
pub mod harness;
#[cfg(test)]
mod recovery_tests;
#[cfg(any(test, feature = "test-support"))]
pub mod test_support;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use classic::ClassicGroupState;
pub use classic::explain::ClassicDetails;
pub use consumer::ConsumerGroupState;
pub(crate) use counts::GroupCounts;
pub(crate) use describe::Describe;
pub use describe::DescribeRequest;
pub(crate) use error::GroupError;
pub use explain::{Details, GroupDescription};
pub(crate) use group::GroupKind;
pub use group::{Group, GroupLabel, GroupType};
pub use members::presence::{ClosedConnection, ConnectionEvent};
use meters::Meter;
pub use meters::Meters;
pub use offload::{AssignmentTask, Computed, TaskInput};
pub use records::{OffsetCommitValue, Record, values};
pub use share::ShareGroupState;
pub use streams::assignor::Assignors;
pub(crate) use streams::assignor::Plan;
pub use streams::{Logs, StreamsGroupState};

use streamkeeper_base::types::{
    ErrorCode, GroupId, Lsn, MemberId, TimestampMs, TopicId, TopicName, TopicPartition, TransactionalId,
};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::{
    AlterShareGroupOffsetsRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, DeleteShareGroupOffsetsRequest,
    DraftStreamsGroupHeartbeatRequest, HeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, ListGroupsRequest,
    OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest, StreamsGroupInitializeRequest, StreamsGroupTopologyDescriptionUpdateRequest,
    SyncGroupRequest, TxnOffsetCommitRequest,
};
use streamkeeper_protocol::tags::is_trial;

use crate::{CheckedResponse, Decision, Env, Evictable, ReplyTo, RequestContext, StateMachine, Timers};

/// The hard state of all groups and their committed offsets.
#[derive(Debug, Default)]
pub struct Coordinator {
    groups: BTreeMap<GroupId, Group>,
    counts: GroupCounts,
    offset_index: offsets::OffsetIndex,
    open_transactions: offsets::OpenTransactions,
    /// The sum of [`Group::memory_bytes`].
    memory_bytes: usize,
    /// The LSN of the latest coordinator record. It must be durable before a response about a nonexistent group is
    /// sent.
    last_lsn: Lsn,
}

impl Coordinator {
    pub fn groups(&self) -> &BTreeMap<GroupId, Group> {
        &self.groups
    }

    /// The number of groups by type and state.
    pub fn counts(&self) -> &GroupCounts {
        &self.counts
    }

    /// The number of committed offsets across all groups.
    pub fn offset_count(&self) -> usize {
        self.offset_index.count()
    }

    /// The number of groups of all types.
    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    /// Whether the group is a share group that has initialized partitions of the topic.
    pub fn has_share_state(&self, group_id: &str, topic: TopicId) -> bool {
        let kind = self.groups.get(group_id).map(|group| &group.kind);
        matches!(kind, Some(GroupKind::Share(group)) if group.has_initialized(topic))
    }

    /// The LSN that must be durable before a response about this group is sent.
    fn lsn_of(&self, group_id: &str) -> Lsn {
        self.groups.get(group_id).map_or(self.last_lsn, |group| group.lsn)
    }

    /// The LSN that must be durable before the response to a heartbeat is sent. Only a join can depend on offsets, so a
    /// slow commit delays no other heartbeat.
    fn heartbeat_lsn(&self, env: &Env, group_id: &str, member_epoch: i32) -> Lsn {
        let lsn = match self.groups.get(group_id) {
            Some(group) if member_epoch != JOIN_EPOCH && !matches!(group.kind, GroupKind::Simple) => group.members_lsn,
            _ => self.lsn_of(group_id),
        };
        lsn.max(env.image.lsn)
    }

    /// The id, sharing its memory with the stored group if there is one.
    fn shared_id(&self, group_id: &str) -> GroupId {
        self.groups.get_key_value(group_id).map_or_else(|| group_id.into(), |(id, _)| id.clone())
    }

    /// Looks up a group, including a simple group that has lost its last offset and remains only in soft state.
    fn find<'a>(&'a self, soft: &'a Soft, group_id: &str) -> Option<&'a Group> {
        self.groups.get(group_id).or_else(|| soft.drained_groups.get(group_id))
    }

    /// Returns the group if it is a consumer group.
    fn consumer_group(&self, group_id: &str) -> Option<&consumer::ConsumerGroup> {
        let GroupKind::Consumer(group) = &self.groups.get(group_id)?.kind else { return None };
        Some(group)
    }

    /// Returns the group if it is a streams group.
    pub fn streams_group(&self, group_id: &str) -> Option<&streams::StreamsGroup> {
        self.groups.get(group_id)?.kind.as_streams()
    }

    /// Returns the group if it is a classic group. Simple groups, which only have offsets, are excluded.
    fn classic_group(&self, group_id: &str) -> Option<&classic::ClassicGroup> {
        match &self.groups.get(group_id)?.kind {
            GroupKind::Classic(group) => Some(group),
            GroupKind::Simple | GroupKind::Consumer(_) | GroupKind::Share(_) | GroupKind::Streams(_) => None,
        }
    }

    /// The group's contribution to the totals: its label, its number of warm-up tasks and its memory.
    fn contribution(&self, group_id: &str) -> (Option<GroupLabel>, usize, usize) {
        let Some(group) = self.groups.get(group_id) else { return (None, 0, 0) };
        (Some(group.label()), group.warmup_count(), group.memory_bytes(group_id))
    }
}

/// The coordinator's soft state, which is kept in memory and rebuilt after a restart.
#[derive(Debug, Default)]
pub struct Soft {
    timers: Timers<TimerKey>,
    presence: members::presence::Presence,
    /// When any group was last loaded, which renews its sessions without a heartbeat.
    loaded_at: Option<TimestampMs>,
    classic: classic::LiveGroups,
    streams: BTreeMap<GroupId, streams::SoftGroup>,
    held_joins: streams::held_joins::HeldJoins,
    awaited_assignments: memory::AwaitedAssignments,
    consumers: BTreeMap<GroupId, consumer::SoftGroup>,
    slow_regexes: consumer::SlowRegexes,
    shares: BTreeMap<GroupId, share::SoftGroup>,
    expiry_cursor: Option<offsets::expiry::Cursor>,
    drained_groups: offsets::DrainedGroups,
    fences: BTreeMap<GroupId, offsets::fence::Fence>,
    /// The groups that have [`notes`].
    notes: Evictable<GroupId>,
    /// The streams members that have reported task offsets.
    task_offsets: Evictable<(GroupId, MemberId)>,
    /// The member whose session a test has expired, until the history has recorded that.
    fenced_by_test: Option<MemberId>,
    meters: Meters,
    unstable: unstable::UnstableGroups,
}

impl Soft {
    /// Cancels a member's session timer, and returns the input for its expiration. Returns `None` if the member has no
    /// session.
    pub fn expire_session(&mut self, group: &GroupId, member: &MemberId) -> Option<Input> {
        let session = members::timers::session(group, member);
        let has_session = self.timers.cancel(&session);
        self.fenced_by_test = has_session.then(|| member.clone());
        if has_session { Some(Input::Expired(session)) } else { None }
    }

    /// The counters accumulated since startup.
    pub fn meters(&self) -> &Meters {
        &self.meters
    }

    /// The number of classic groups in `state`.
    pub fn classic_in_state(&self, coordinator: &Coordinator, state: ClassicGroupState) -> usize {
        if state != ClassicGroupState::Empty {
            return self.classic.count_in_state(state);
        }
        let other_states = ClassicGroupState::ALL.iter().filter(|state| **state != ClassicGroupState::Empty);
        let non_empty: usize = other_states.map(|state| self.classic.count_in_state(*state)).sum();
        coordinator.counts.of_type(GroupType::Classic).saturating_sub(non_empty)
    }

    /// The group's type and state as clients see them. A classic group's state comes from soft state.
    fn label(&self, group_id: &str, group: &Group) -> GroupLabel {
        match group.label() {
            GroupLabel::Classic(_) => GroupLabel::Classic(self.classic.state_of(group_id)),
            label => label,
        }
    }

    /// Whether the group has no members.
    fn is_group_empty(&self, group_id: &str, group: &Group) -> bool {
        match &group.kind {
            GroupKind::Classic(_) => self.classic.state_of(group_id) == ClassicGroupState::Empty,
            kind => kind.is_empty(),
        }
    }

    /// The protocol type that `ListGroups` reports for the group.
    fn protocol_type<'a>(&'a self, group_id: &str, group: &'a Group) -> &'a str {
        match &group.kind {
            GroupKind::Classic(stored) => self.classic.protocol_type(group_id, stored),
            _ => group.protocol_type(),
        }
    }
}

/// Identifies a timer. Some timers apply to one epoch only. The group's soft state stores that epoch, which is checked
/// when the timer fires.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TimerKey {
    /// The session timeout of a member of any group type.
    Session(GroupId, MemberId),
    /// The rebalance timeout, within which a member must revoke its partitions or tasks. For a classic member of a
    /// consumer group, it is the deadline for the next `JoinGroup` or `SyncGroup`.
    Rebalance(GroupId, MemberId),
    /// The initial rebalance delay, which postpones a streams group's first assignment.
    StreamsInitialRebalance(GroupId),
    /// The end of a streams member's held join. It has the same deadline as `StreamsInitialRebalance`, and fires second
    /// because this variant sorts later.
    StreamsHeldJoin(GroupId, MemberId),
    /// The deadline for the members of a classic group to send `JoinGroup`.
    ClassicJoin(GroupId),
    /// The deadline for the members of a classic group to send `SyncGroup`.
    ClassicSync(GroupId),
    /// The end of a hold on a classic member's `Heartbeat` or `SyncGroup`. A connection submits it early when a further
    /// request arrives.
    ClassicHold(GroupId, MemberId),
    /// The next time at which a disconnected member of a group may be removed.
    Grace(GroupId),
    /// The periodic scan for expired offsets and groups.
    OffsetRetention,
}

/// A request or event for the coordinator.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "inputs are passed on one at a time and never stored")]
pub enum Input {
    /// See KIP-848.
    ConsumerGroupHeartbeat(RequestContext<ConsumerGroupHeartbeatRequest>),
    /// Joins a classic group. The request is parked until the other members have joined.
    JoinGroup(RequestContext<JoinGroupRequest>),
    /// The connection of a parked `JoinGroup` has closed.
    JoinAbandoned(GroupId, ReplyTo),
    /// News of a connection that a client has used as a member, for fetches or for transactional commits.
    Connection(ConnectionEvent),
    /// Submits (as the leader) or fetches the assignment of a classic group.
    SyncGroup(RequestContext<SyncGroupRequest>),
    /// A heartbeat from a member of a classic group.
    Heartbeat(RequestContext<HeartbeatRequest>),
    /// Leaves a classic group.
    LeaveGroup(RequestContext<LeaveGroupRequest>),
    /// See KIP-932.
    ShareGroupHeartbeat(RequestContext<ShareGroupHeartbeatRequest>),
    /// See KIP-932.
    AlterShareGroupOffsets(RequestContext<AlterShareGroupOffsetsRequest>),
    /// See KIP-932.
    DeleteShareGroupOffsets(RequestContext<DeleteShareGroupOffsetsRequest>),
    /// See KIP-1071.
    StreamsGroupHeartbeat(RequestContext<StreamsGroupHeartbeatRequest>),
    /// A `StreamsGroupHeartbeat` that joins, and whose response may be held (see [`streams::held_joins`]).
    StreamsGroupJoin(RequestContext<StreamsGroupHeartbeatRequest>),
    /// See KIP-1331.
    StreamsGroupTopologyDescriptionUpdate(RequestContext<StreamsGroupTopologyDescriptionUpdateRequest>),
    /// See [`streams::draft`].
    DraftStreamsGroupHeartbeat(RequestContext<DraftStreamsGroupHeartbeatRequest>),
    /// See [`streams::draft`].
    StreamsGroupInitialize(RequestContext<StreamsGroupInitializeRequest>),
    /// Commits offsets.
    OffsetCommit(RequestContext<OffsetCommitRequest>),
    /// Commits offsets in a transaction. The error code is set if the transaction coordinator rejected the commit.
    TxnOffsetCommit(RequestContext<TxnOffsetCommitRequest>, Option<ErrorCode>),
    /// Reads committed offsets.
    OffsetFetch(RequestContext<OffsetFetchRequest>),
    /// Deletes committed offsets.
    OffsetDelete(RequestContext<OffsetDeleteRequest>),
    /// Describes groups. Created by [`Input::describe`].
    Describe(Describe),
    /// Lists groups of all types.
    ListGroups(RequestContext<ListGroupsRequest>),
    /// Deletes groups of all types.
    DeleteGroups(RequestContext<DeleteGroupsRequest>),
    /// A timer has expired.
    Expired(TimerKey),
    /// Restarts the timeouts of a streams group's members in full. A gateway needs this while its cluster has no
    /// coordinator for the group, because their heartbeats cannot arrive then.
    ResetSessions(GroupId),
    /// The result of [`Effect::CreateInternalTopics`].
    InternalTopicsCreated {
        /// The group that needs the topics.
        group: GroupId,
        /// Each topic, with an error message if it could not be created.
        outcome: Vec<(TopicName, Option<String>)>,
    },
    /// The result of [`Effect::ComputeAssignment`].
    AssignmentComputed {
        group: GroupId,
        /// The group epoch the assignment was computed for.
        epoch: i32,
        /// The target of every member, or an error message.
        outcome: Result<Computed, String>,
    },
    /// One step of matching the slow subscription regexes.
    RegexScan,
    /// Topics were deleted. Their committed offsets are removed, a bounded number per input.
    TopicsDeleted {
        /// The deleted topics whose offsets remain to be removed.
        topics: Vec<(TopicId, TopicName)>,
        /// The resume point for the last topic in `topics`. Groups up to and including this one are already processed.
        after: Option<GroupId>,
    },
}

impl Input {
    /// The input for a request of any describe API.
    pub fn describe<R: DescribeRequest>(context: RequestContext<R>) -> Self {
        Self::Describe(R::wrap(context))
    }

    /// The one group that the input concerns, if any.
    fn group(&self) -> Option<GroupId> {
        match self {
            Self::ConsumerGroupHeartbeat(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::ShareGroupHeartbeat(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::JoinGroup(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::SyncGroup(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::Heartbeat(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::LeaveGroup(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::StreamsGroupHeartbeat(context) | Self::StreamsGroupJoin(context) => {
                Some(GroupId::from(&*context.request.group_id))
            }
            Self::StreamsGroupTopologyDescriptionUpdate(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::DraftStreamsGroupHeartbeat(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::StreamsGroupInitialize(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::OffsetCommit(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::TxnOffsetCommit(context, _) => Some(GroupId::from(&*context.request.group_id)),
            Self::OffsetDelete(context) => Some(GroupId::from(&*context.request.group_id)),
            Self::Expired(key) => key.group().cloned(),
            Self::InternalTopicsCreated { group, .. }
            | Self::AssignmentComputed { group, .. }
            | Self::ResetSessions(group) => Some(group.clone()),
            Self::Describe(_)
            | Self::AlterShareGroupOffsets(_)
            | Self::DeleteShareGroupOffsets(_)
            | Self::ListGroups(_)
            | Self::DeleteGroups(_)
            | Self::OffsetFetch(_)
            | Self::JoinAbandoned(..)
            | Self::Connection(_)
            | Self::RegexScan
            | Self::TopicsDeleted { .. } => None,
        }
    }

    /// The error for a request whose decision is too large. It is `None` if the input may change soft state, which
    /// cannot be undone. Such an input is checked before it does.
    pub fn error_if_too_large(&self) -> Option<ErrorCode> {
        match self {
            Self::OffsetCommit(_) => Some(ErrorCode::InvalidCommitOffsetSize),
            // Kafka returns this error when the records exceed its batch size.
            Self::OffsetDelete(_) | Self::DeleteGroups(_) => Some(ErrorCode::UnknownServerError),
            Self::AlterShareGroupOffsets(_) => Some(ErrorCode::InvalidRequest),
            _ => None,
        }
    }

    /// Whether this input cannot change a group's state or a counter without writing a record. Only frequent inputs are
    /// listed.
    pub fn changes_only_by_records(&self) -> bool {
        matches!(
            self,
            Self::StreamsGroupHeartbeat(_)
                | Self::ConsumerGroupHeartbeat(_)
                | Self::ShareGroupHeartbeat(_)
                | Self::OffsetFetch(_)
                | Self::Connection(_)
        )
    }
}

/// The soft state that one input can touch.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    pub group: Option<GroupId>,
    meter: Option<Meter>,
}

/// Work that the coordinator delegates to the runtime.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Creates the internal topics of a streams group. The result arrives as [`Input::InternalTopicsCreated`].
    CreateInternalTopics {
        /// The group that needs the topics.
        group: GroupId,
        topics: Vec<InternalTopic>,
    },
    /// Computes the target assignment of a group. The result arrives as [`Input::AssignmentComputed`].
    ComputeAssignment(Box<AssignmentTask>),
    /// Initializes a group's share partitions at these start offsets, in the same journal entry as this decision.
    InitializeShareState { group: GroupId, starts: Vec<(TopicPartition, i64)> },
    /// Deletes a group's share partitions for a topic, in the same journal entry as this decision.
    DeleteShareState { group: GroupId, topic: TopicId },
    /// Aborts the open transaction of a removed member, unless it started after the wall-clock time `started_by`.
    AbortTransaction { id: TransactionalId, started_by: TimestampMs },
    /// Logs what an accepted topology change does.
    LogTopologyChange { group: GroupId, change: Arc<streams::explain::TopologyChange> },
    /// Requests an [`Input::RegexScan`] in the next commit batch.
    ContinueRegexScan,
    /// Continues [`Input::TopicsDeleted`] in the next commit batch.
    ContinueTopicsDeleted {
        /// The deleted topics whose offsets remain to be removed.
        topics: Vec<(TopicId, TopicName)>,
        /// The resume point for the last topic in `topics`. Groups up to and including this one are already processed.
        after: Option<GroupId>,
    },
}

/// A topic that the coordinator creates for a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    /// The name, as sent by the client.
    pub name: TopicName,
    pub partition_count: i32,
    /// 0 or -1 selects the broker's default.
    pub replication_factor: i16,
    /// The topic configs, as sent by the client.
    pub configs: BTreeMap<String, String>,
}

impl StateMachine for Coordinator {
    type Input = Input;
    type View<'a> = Logs<'a>;
    type Record = Record;
    type Reply = CheckedResponse;
    type Effect = Effect;
    type Soft = Soft;
    type Scope = Scope;

    fn decide(&self, soft: &mut Soft, env: &mut Env, logs: Logs<'_>, input: Input) -> Decision<Self> {
        if let Input::StreamsGroupHeartbeat(context) = &input
            && let Some(decision) = streams::heartbeat::unchanged::try_decide(self, soft, env, context)
        {
            return decision;
        }
        if let Some(rejection) =
            restore::reject_join(env, &input).or_else(|| capacity::reject_if_full(self, soft, env, &input))
        {
            return rejection;
        }

        let trigger = members::history::Trigger::of(&input, soft);
        let noted_group = if input.adds_notes_without_records() { input.group() } else { None };
        let mut decision = self.dispatch(soft, env, logs, input);
        if let Some(trigger) = trigger {
            consumer::history::record_decision(self, soft, env.now, trigger, &decision.records);
            streams::history::record_decision(self, soft, env.now, trigger, &decision.records);
        }
        convert::replace_empty_group(self, soft, &mut decision.records);
        convert::downgrade(self, soft, env, &mut decision.records);
        self.assert_valid_changes(&decision.records);
        decision.effects.extend(soft.presence.take_aborts());

        let changed_group = decision.records.first().filter(|record| record.group_type().is_some()).map(Record::group);
        if let Some(group_id) = changed_group.or(noted_group.as_ref()) {
            soft.account_notes(env, group_id);
        }
        decision
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        self.replay_all(lsn, std::slice::from_ref(record));
    }

    fn on_loaded(&self, env: &mut Env) -> Soft {
        let mut soft = Soft::default();
        offsets::expiry::schedule_sweep(&mut soft, env);
        for (group_id, group) in &self.groups {
            self.rebuild_soft_state(&mut soft, env, group_id, &group.kind);
            offsets::fence::Members { id: group_id, group, image: &env.image }.restore_fence(&mut soft);
            self.track_stability(&mut soft, group_id.clone(), env.now);
        }
        soft
    }

    fn next_deadline(soft: &Soft) -> Option<TimestampMs> {
        soft.timers.next_deadline()
    }

    fn pop_due(soft: &mut Soft, now: TimestampMs) -> Option<Input> {
        soft.timers.pop_due(now).map(Input::Expired)
    }

    fn scope(input: &Input) -> Scope {
        Scope { group: input.group(), meter: Meter::of(input) }
    }

    fn reset(&self, soft: &mut Soft, env: &mut Env, scope: Scope) -> Vec<ReplyTo> {
        let Some(group_id) = scope.group else { return Vec::new() };
        soft.timers.cancel_matching(|key| key.group() == Some(&group_id));
        soft.presence.forget_group(&group_id);
        soft.streams.remove(&group_id);
        soft.consumers.remove(&group_id);
        soft.shares.remove(&group_id);
        let mut parked = classic::groups::unload(soft, &group_id);
        parked.extend(soft.held_joins.remove_group(&group_id));
        if let Some(group) = self.groups.get(&group_id) {
            self.rebuild_soft_state(soft, env, &group_id, &group.kind);
        }
        parked
    }
}

impl Coordinator {
    /// Updates the soft state for a decision's records before they are replayed, unless they are dropped as too large.
    pub fn accept(&self, soft: &mut Soft, env: &Env, scope: &Scope, records: &[Record]) {
        if let Some(meter) = scope.meter {
            soft.meters.count(meter, records);
        }
        for record in records {
            match record {
                Record::GroupDeleted { group } => {
                    streams::timers::clear_group(soft, group);
                    soft.consumers.remove(group);
                    soft.shares.remove(group);
                    soft.notes.remove(group);
                    soft.fences.remove(group);
                    classic::groups::unload(soft, group);
                }
                // A member has left, or has inherited the offsets of the static member that it replaces.
                Record::StreamsGroupMemberMetadata { group, member, .. } => {
                    streams::account_task_offsets(soft, env, group, member);
                }
                _ => {}
            }
        }
        // The retention scan itself deletes the groups that it drains, so those groups need no tracking.
        if !matches!(scope.meter, Some(Meter::OffsetExpirations)) {
            soft.drained_groups.observe(self, env, records);
        }
    }

    /// Replays records of one LSN, in order.
    pub fn replay_all(&mut self, lsn: Lsn, mut records: &[Record]) {
        while let Some((record, rest)) = records.split_first() {
            self.last_lsn = self.last_lsn.max(lsn);
            let count = self.replay_leading_offsets(lsn, records);
            if count > 0 {
                records = records.split_at(count).1;
                continue;
            }

            let group_id = record.group();
            let (label_before, warmups_before, bytes_before) = self.contribution(group_id);
            self.apply(lsn, record);
            let (label, warmups, bytes) = self.contribution(group_id);
            self.counts.update_label(label_before, label);
            self.counts.update_warmups(warmups_before, warmups);
            self.memory_bytes = self.memory_bytes + bytes - bytes_before;
            records = rest;
        }
    }

    /// Replays the leading records that commit offsets for one existing group, and returns their number. Nearly all
    /// records are of this kind. They leave the group counts unchanged.
    fn replay_leading_offsets(&mut self, lsn: Lsn, records: &[Record]) -> usize {
        let Some(Record::OffsetCommit { group: group_id, .. }) = records.first() else { return 0 };
        // Startup loads groups in id order, so trying the last group first avoids a search.
        let group = match self.groups.last_entry() {
            Some(last) if last.key() == group_id => Some(last.into_mut()),
            _ => self.groups.get_mut(group_id),
        };
        let Some(group) = group else { return 0 };

        let bytes_before = group.offsets.memory_bytes();
        let mut count = 0;
        for record in records {
            let Record::OffsetCommit { group: next_id, topic, partition, value: Some(value) } = record else { break };
            if next_id != group_id {
                break;
            }
            offsets::replay_in_group(group, &mut self.offset_index, lsn, (group_id, topic, *partition), Some(value));
            count += 1;
        }
        self.memory_bytes = self.memory_bytes + group.offsets.memory_bytes() - bytes_before;
        count
    }

    fn dispatch(&self, soft: &mut Soft, env: &mut Env, logs: Logs<'_>, input: Input) -> Decision<Self> {
        match input {
            Input::ConsumerGroupHeartbeat(context) => convert::consumer_heartbeat(self, soft, env, &context),
            Input::JoinGroup(context) => convert::join_group(self, soft, env, &context),
            Input::JoinAbandoned(group_id, to) => {
                soft.classic.abandon_join(group_id, to);
                Decision::empty()
            }
            Input::Connection(event) => {
                soft.presence.on_event(&mut soft.timers, env, event);
                Decision::empty()
            }
            Input::SyncGroup(context) => convert::sync_group(self, soft, env, &context),
            Input::Heartbeat(context) => convert::heartbeat(self, soft, env, &context),
            Input::LeaveGroup(context) => convert::leave_group(self, soft, env, &context),
            Input::ShareGroupHeartbeat(context) => share::heartbeat::decide(self, soft, env, &context),
            Input::AlterShareGroupOffsets(context) => share::offsets::alter(self, soft, env, &context),
            Input::DeleteShareGroupOffsets(context) => share::offsets::delete(self, soft, env, &context),
            Input::StreamsGroupHeartbeat(context) | Input::StreamsGroupJoin(context)
                if is_trial(&context.request.unknown_tagged_fields) =>
            {
                streams::trial::decide(self, soft, env, logs, &context)
            }
            Input::StreamsGroupHeartbeat(context) => streams::heartbeat::decide(self, soft, env, logs, &context),
            Input::StreamsGroupJoin(context) => streams::held_joins::join(self, soft, env, logs, &context),
            Input::StreamsGroupTopologyDescriptionUpdate(context) => {
                streams::topology_description::update(self, soft, env, &context)
            }
            Input::DraftStreamsGroupHeartbeat(context) => streams::draft::heartbeat::decide(self, soft, env, &context),
            Input::StreamsGroupInitialize(context) => streams::draft::initialize::decide(self, soft, env, &context),
            Input::Describe(request) => request.decide(self, soft, env),
            Input::ListGroups(context) => list::decide(self, soft, env, &context),
            Input::DeleteGroups(context) => delete::decide(self, soft, &context),
            Input::Expired(key) => self.on_timer(soft, env, &key),
            Input::ResetSessions(group) => self.reset_sessions(soft, env, &group),
            Input::InternalTopicsCreated { group, outcome } => {
                streams::internal_topics::on_created(soft, env, &group, outcome);
                Decision::empty()
            }
            Input::AssignmentComputed { group, epoch, outcome } => {
                offload::on_computed(self, soft, env, (&group, epoch), outcome)
            }
            Input::OffsetCommit(context) => offsets::commit::decide(self, soft, env, &context),
            Input::TxnOffsetCommit(context, txn_error) => {
                offsets::txn_commit::decide(self, soft, env, &context, txn_error)
            }
            Input::OffsetFetch(context) => offsets::fetch::decide(self, soft, env, &context),
            Input::OffsetDelete(context) => offsets::delete::decide(self, soft, env, &context),
            Input::RegexScan => {
                Decision { effects: soft.slow_regexes.step(env).into_iter().collect(), ..Decision::empty() }
            }
            Input::TopicsDeleted { topics, after } => offsets::topic_deletion::decide(self, env, topics, after),
        }
    }

    fn on_timer(&self, soft: &mut Soft, env: &mut Env, key: &TimerKey) -> Decision<Self> {
        let kind = key.group().and_then(|group| self.groups.get(group)).map(|group| &group.kind);
        match key {
            TimerKey::Session(group, member) => match kind {
                Some(GroupKind::Consumer(stored)) => members::timers::fence_on_timeout(soft, env, &**stored, key),
                Some(GroupKind::Streams(stored)) => members::timers::fence_on_timeout(soft, env, &**stored, key),
                Some(GroupKind::Classic(_)) => classic::timers::expired(self, soft, env, group, key),
                Some(GroupKind::Share(share_group)) => {
                    share::membership::session_expired(share_group, soft, env, (group, member))
                }
                Some(GroupKind::Simple) | None => Decision::empty(),
            },
            TimerKey::Rebalance(..) => match kind {
                Some(GroupKind::Consumer(stored)) => members::timers::fence_on_timeout(soft, env, &**stored, key),
                Some(GroupKind::Streams(stored)) => members::timers::fence_on_timeout(soft, env, &**stored, key),
                Some(GroupKind::Simple | GroupKind::Classic(_) | GroupKind::Share(_)) | None => Decision::empty(),
            },
            TimerKey::StreamsInitialRebalance(group) => streams::timers::initial_delay_expired(self, soft, env, group),
            TimerKey::StreamsHeldJoin(group, member) => streams::held_joins::release(self, soft, env, group, member),
            TimerKey::ClassicJoin(group) | TimerKey::ClassicSync(group) | TimerKey::ClassicHold(group, _) => {
                classic::timers::expired(self, soft, env, group, key)
            }
            TimerKey::Grace(group) => {
                soft.presence.on_grace_over(&mut soft.timers, env, group);
                Decision::empty()
            }
            TimerKey::OffsetRetention => offsets::expiry::decide(self, soft, env),
        }
    }

    /// Rebuilds a group's soft state after a load or a panic. All member timeouts restart in full.
    fn rebuild_soft_state(&self, soft: &mut Soft, env: &mut Env, group_id: &GroupId, kind: &GroupKind) {
        soft.loaded_at = Some(env.now);
        match kind {
            GroupKind::Simple => {}
            GroupKind::Classic(_) => classic::groups::load(self, soft, env, group_id),
            GroupKind::Consumer(group) => members::timers::arm_all(soft, env, group_id, group),
            GroupKind::Share(group) => members::timers::arm_all(soft, env, group_id, group),
            GroupKind::Streams(group) => streams::timers::arm_all(soft, env, group_id, group),
        }
    }

    fn apply(&mut self, lsn: Lsn, record: &Record) {
        match record {
            Record::OffsetCommit { group, topic, partition, value } => {
                offsets::replay(self, lsn, group, topic, *partition, value.as_ref());
            }
            Record::PendingOffset { group, topic, partition, producer_id, value } => {
                offsets::replay_pending(self, lsn, group, (topic, *partition), *producer_id, value.as_ref());
            }
            Record::GroupDeleted { group: group_id } => {
                if let Some(group) = self.groups.remove(group_id) {
                    self.offset_index.on_group_deleted(group_id, &group.offsets);
                    self.open_transactions.on_group_deleted(group_id, &group.pending);
                }
            }
            _ => {
                replay::apply(&mut self.groups, lsn, record);
                if let Some(group) = self.groups.get_mut(record.group()) {
                    group.record_sizes.apply(record);
                }
            }
        }
    }
}

impl TimerKey {
    /// The group that the timer belongs to, if any.
    fn group(&self) -> Option<&GroupId> {
        match self {
            Self::Session(group, _)
            | Self::Rebalance(group, _)
            | Self::StreamsInitialRebalance(group)
            | Self::StreamsHeldJoin(group, _)
            | Self::ClassicJoin(group)
            | Self::ClassicSync(group)
            | Self::ClassicHold(group, _)
            | Self::Grace(group) => Some(group),
            Self::OffsetRetention => None,
        }
    }
}
