//! A group's recent decisions and their causes, for explanations and log lines.
//!
//! The history is soft state and never influences a decision. Consumer and streams groups derive the causes from a
//! decision's records and the prior state, so their decision code is unaware of the history. Classic and share groups
//! add their entries directly. Classic groups cannot derive the causes, because they write no records for the events
//! that lead to a new generation.

use std::collections::VecDeque;

use streamkeeper_base::types::{ErrorCode, MemberId, TimestampMs};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;
use streamkeeper_protocol::{any_of, shortened};

use super::departures::Departures;
use super::{BaseGroup, Change, EpochGroup};
use crate::coordinator::{GroupError, Input, Record, Soft, TimerKey};

/// The maximum number of history entries per group.
const DECISIONS_MAX: usize = 64;
/// The maximum length of a member id that the history keeps in full. Longer ids are truncated.
const MEMBER_ID_BYTES_MAX: usize = 1_000;

/// The most recent decisions about a group.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// Oldest first.
    pub decisions: VecDeque<HistoryEntry>,
    /// The most recent rejected join.
    pub rejected_join: Option<RejectedJoin>,
    pub(in crate::coordinator) departures: Departures,
    pub(in crate::coordinator) totals: Totals,
    /// The number of entries added since the last [`History::take_new`].
    pub(crate) new_count: usize,
}

/// Counts that begin with the history.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// The members that were removed without having asked to leave.
    pub removed_members: u64,
    /// The active tasks that members have received.
    pub task_moves: u64,
}

/// A decision that affects the whole group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    pub at: TimestampMs,
    /// The group epoch after the decision. For a classic group, the generation at the time of the decision.
    pub epoch: i32,
    pub causes: Vec<Cause>,
    /// Whether a new assignment was computed for the whole group.
    pub is_assigned: bool,
}

/// The cause of a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A new member joined.
    Joined(MemberId),
    /// A static member rejoined with this member id.
    StaticRejoined(MemberId),
    /// A member changed its metadata, such as its subscription.
    Changed(MemberId),
    /// A member left permanently.
    Left(MemberId),
    /// A static member left temporarily.
    LeftTemporarily(MemberId),
    /// A member was fenced because its session timed out.
    SessionTimedOut(MemberId),
    /// A member was fenced because its client had closed its connections.
    Disconnected(MemberId),
    /// A member was fenced because its host had stopped answering.
    Unreachable(MemberId),
    /// A disconnected member was replaced by its restarted instance.
    Replaced(MemberId),
    /// A member was fenced by test control or chaos mode.
    FenceInjected(MemberId),
    /// A member was fenced because it did not revoke its partitions or tasks within the rebalance timeout.
    RevocationTimedOut(MemberId),
    /// A member of a classic group was removed because it did not take part in a rebalance in time.
    MissedRebalance(MemberId),
    /// The leader of a classic group rejoined, which triggers a rebalance.
    LeaderRejoined(MemberId),
    /// The topology was initialized after members had joined.
    TopologyInitialized,
    /// A joining member replaced the topology.
    TopologyChanged,
    /// Topics that the group needs were created, deleted or expanded.
    TopicsChanged,
    /// All topics that the group needs now exist and have valid partition counts.
    TopicsReady,
    /// Topics that the group needs are now missing or have invalid partition counts.
    TopicsNotReady,
    /// The named setting, which affects the assignment, changed.
    ConfigChanged(String),
    /// A hold began or ended.
    HoldsChanged,
    /// The initial rebalance delay elapsed.
    InitialDelayOver,
    /// A deferred assignment was computed. It was deferred because members had left or the previous assignment was too
    /// recent.
    AssignmentDue,
    /// The assignor of an unchanged streams group has moved tasks, usually because replicas have caught up.
    NextStep,
}

/// A join that the coordinator rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedJoin {
    pub at: TimestampMs,
    /// The member id, or the client id if the member has no member id yet.
    pub member_id: MemberId,
    pub reason: String,
    /// Whether the error only makes the client wait and retry.
    pub(crate) is_deferred: bool,
}

/// The kind of input that triggered a decision. The decision's records alone do not show this: a leave and a session
/// timeout, for example, write the same records.
#[derive(Clone, Copy, Debug)]
pub(in crate::coordinator) enum Trigger {
    /// A heartbeat, or the result of an assignment that a heartbeat requested.
    Heartbeat,
    /// A member's timer, which removes it for this cause.
    Timeout(fn(MemberId) -> Cause),
    InitialDelay,
    /// A `StreamsGroupInitialize` request.
    Topology,
}

impl Trigger {
    /// The trigger for an input, or `None` if no history entry is derived from its records.
    #[allow(clippy::unnested_or_patterns, reason = "`any_of!` expands to an or-pattern")]
    pub(in crate::coordinator) fn of(input: &Input, soft: &Soft) -> Option<Self> {
        match input {
            Input::ConsumerGroupHeartbeat(_)
            | Input::StreamsGroupHeartbeat(_)
            | Input::StreamsGroupJoin(_)
            | Input::DraftStreamsGroupHeartbeat(_)
            | Input::AssignmentComputed { .. } => Some(Self::Heartbeat),
            Input::StreamsGroupInitialize(_) => Some(Self::Topology),
            Input::Expired(TimerKey::Session(group, member)) => {
                Some(Self::Timeout(soft.presence.cause_of_timeout(group, member)))
            }
            Input::Expired(TimerKey::Rebalance(..)) => Some(Self::Timeout(Cause::RevocationTimedOut)),
            Input::Expired(TimerKey::StreamsInitialRebalance(_) | TimerKey::StreamsHeldJoin(..)) => {
                Some(Self::InitialDelay)
            }
            // Classic groups and share groups record their own history.
            Input::Expired(any_of! { TimerKey: ClassicJoin ClassicSync ClassicHold Grace OffsetRetention })
            | any_of! { Input:
                JoinGroup SyncGroup Heartbeat LeaveGroup ShareGroupHeartbeat AlterShareGroupOffsets
                DeleteShareGroupOffsets StreamsGroupTopologyDescriptionUpdate OffsetCommit TxnOffsetCommit OffsetFetch
                OffsetDelete Describe ListGroups DeleteGroups InternalTopicsCreated ResetSessions RegexScan TopicsDeleted
                JoinAbandoned Connection
            } => None,
        }
    }
}

impl Cause {
    /// Whether the cause gets an entry even if the group keeps its epoch and its assignment.
    pub(in crate::coordinator) fn is_kept_alone(&self) -> bool {
        matches!(self, Self::LeftTemporarily(_) | Self::Replaced(_))
    }

    /// The member id or the setting that the cause names, if any.
    pub fn text(&self) -> &str {
        match self {
            Self::Joined(member_id)
            | Self::StaticRejoined(member_id)
            | Self::Changed(member_id)
            | Self::Left(member_id)
            | Self::LeftTemporarily(member_id)
            | Self::SessionTimedOut(member_id)
            | Self::Disconnected(member_id)
            | Self::Unreachable(member_id)
            | Self::Replaced(member_id)
            | Self::FenceInjected(member_id)
            | Self::RevocationTimedOut(member_id)
            | Self::MissedRebalance(member_id)
            | Self::LeaderRejoined(member_id) => member_id,
            Self::ConfigChanged(name) => name,
            Self::TopologyInitialized
            | Self::TopologyChanged
            | Self::TopicsChanged
            | Self::TopicsReady
            | Self::TopicsNotReady
            | Self::InitialDelayOver
            | Self::AssignmentDue
            | Self::HoldsChanged
            | Self::NextStep => "",
        }
    }
}

impl History {
    /// Appends an entry, and drops the oldest one if the history is full.
    pub(in crate::coordinator) fn push(&mut self, entry: HistoryEntry) {
        if self.decisions.len() == DECISIONS_MAX {
            self.decisions.pop_front();
        }
        self.decisions.push_back(entry);
        self.new_count = self.decisions.len().min(self.new_count + 1);
    }

    /// The memory that the history takes.
    pub(in crate::coordinator) fn bytes(&self) -> usize {
        let causes = self.decisions.iter().flat_map(|entry| &entry.causes);
        let cause_bytes: usize = causes.map(|cause| size_of::<Cause>() + cause.text().len()).sum();
        let rejection_bytes = self.rejected_join.as_ref().map_or(0, |join| join.member_id.len() + join.reason.len());
        self.decisions.capacity() * size_of::<HistoryEntry>() + cause_bytes + rejection_bytes + self.departures.bytes()
    }

    /// The entries added since the last call.
    pub(in crate::coordinator) fn take_new(&mut self) -> impl Iterator<Item = &HistoryEntry> {
        let new_count = std::mem::take(&mut self.new_count);
        let first_new_index = self.decisions.len().saturating_sub(new_count);
        self.decisions.range(first_new_index..)
    }

    /// Corrects the new entries after a test has expired a member's session.
    pub(in crate::coordinator) fn record_injected_fence(&mut self, member_id: &MemberId) {
        let new_entries = self.decisions.iter_mut().rev().take(self.new_count);
        for cause in new_entries.flat_map(|entry| &mut entry.causes) {
            if *cause == Cause::SessionTimedOut(truncated_id(member_id)) {
                *cause = Cause::FenceInjected(truncated_id(member_id));
            }
        }
    }

    /// Records the reason a join was rejected.
    pub(in crate::coordinator) fn record_rejected_join(
        &mut self,
        at: TimestampMs,
        member_id: &str,
        error: &GroupError,
    ) {
        let member_id = truncated_id(&MemberId::from(member_id));
        let is_deferred = error.code == ErrorCode::CoordinatorLoadInProgress;
        self.rejected_join = Some(RejectedJoin { at, member_id, reason: shortened(error.to_string()), is_deferred });
    }
}

/// What the records of a decision change in a [`BaseGroup`].
pub(in crate::coordinator) struct Summary<'a, G: EpochGroup> {
    /// The new group metadata, if any.
    pub(in crate::coordinator) metadata: Option<&'a G::Metadata>,
    /// The group epoch after the decision.
    pub(in crate::coordinator) epoch: i32,
    pub(in crate::coordinator) is_assigned: bool,
    /// The changes to members. A decision concerns at most one member and the one that it replaces.
    pub(in crate::coordinator) causes: Vec<Cause>,
}

/// Summarizes records that have not been replayed yet.
pub(in crate::coordinator) fn summarize<'a, G: EpochGroup>(
    group: &BaseGroup<G>,
    trigger: Trigger,
    records: &'a [Record],
) -> Summary<'a, G> {
    let mut removed_member = None;
    let mut written_member = None;
    let mut temporary_leave = None;
    let mut metadata = None;
    let mut is_assigned = false;
    for change in records.iter().filter_map(G::change) {
        match change {
            Change::Member(member_id, None) => removed_member = Some(member_id),
            Change::Member(member_id, Some(_)) => written_member = Some(member_id),
            Change::Current(member_id, Some(next)) if G::member_epochs(next).current == LEAVE_STATIC_EPOCH => {
                temporary_leave = Some(Cause::LeftTemporarily(truncated_id(member_id)));
            }
            Change::Metadata(Some(next)) => metadata = Some(next),
            // Without a positive timestamp, no assignment was computed.
            Change::TargetMetadata(Some(target)) => is_assigned = target.assignment_timestamp > TimestampMs(0),
            _ => {}
        }
    }
    let causes = match temporary_leave {
        Some(cause) => vec![cause],
        None => member_causes(group, trigger, removed_member, written_member),
    };
    Summary { metadata, epoch: metadata.map_or(group.epoch(), G::group_epoch), is_assigned, causes }
}

/// Derives the causes of a decision from the member metadata records that it removes and writes. A decision that both
/// removes and writes such a record replaces a member.
fn member_causes<G: EpochGroup>(
    group: &BaseGroup<G>,
    trigger: Trigger,
    removed_member: Option<&MemberId>,
    written_member: Option<&MemberId>,
) -> Vec<Cause> {
    // A classic member cannot signal a temporary leave.
    let has_left = |member: &MemberId| group.epoch_of(member) == LEAVE_STATIC_EPOCH || group.is_classic_member(member);
    let cause = match (removed_member, written_member) {
        (None, None) => return Vec::new(),
        (Some(removed), Some(member)) if removed != member && !has_left(removed) => {
            return vec![Cause::Joined(truncated_id(member)), Cause::Replaced(truncated_id(removed))];
        }
        (Some(_), Some(member)) => Cause::StaticRejoined(truncated_id(member)),
        (None, Some(member)) if group.has_member(member) => Cause::Changed(truncated_id(member)),
        (None, Some(member)) => Cause::Joined(truncated_id(member)),
        (Some(member), None) => match trigger {
            Trigger::Timeout(cause) => cause(truncated_id(member)),
            Trigger::Heartbeat | Trigger::InitialDelay | Trigger::Topology => Cause::Left(truncated_id(member)),
        },
    };
    vec![cause]
}

/// Truncates an excessively long member id, because the history keeps the id after the member has left.
pub(in crate::coordinator) fn truncated_id(member_id: &MemberId) -> MemberId {
    if member_id.len() <= MEMBER_ID_BYTES_MAX { member_id.clone() } else { shortened(member_id.to_string()).into() }
}
