//! The hard state that consumer, share and streams groups have in common (Kafka's `ModernGroup`), and the rules that
//! each type supplies.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Deref;

use streamkeeper_base::config::{GroupConfig, Timing};
use streamkeeper_base::types::{GroupId, InstanceId, MemberId, TimestampMs};

use super::epochs::MemberEpochs;
use super::records::{GroupRecords, TargetMetadata};
use super::replay::OrDefault;
use super::static_members::StaticMembers;
use super::{Counts, pace, schedule};
use crate::Env;
use crate::coordinator::changes::MemberClient;
use crate::coordinator::{GroupType, Record, Soft};

/// A type of group whose members have epochs. It dereferences to its [`BaseGroup`].
pub trait EpochGroup: GroupRecords + Deref<Target = BaseGroup<Self>> {
    const TYPE: GroupType;
    /// Whether an offloaded assignment is stored although the group epoch has changed meanwhile.
    const STORES_LATE_TARGETS: bool = false;

    fn timing(config: &GroupConfig) -> Timing;

    fn info(metadata: &Self::Member) -> MemberInfo<'_>;

    /// Whether the member has reached the target assignment of its epoch.
    fn is_stable(current: &Self::Current) -> bool;

    /// Whether the member has a revocation to acknowledge.
    fn must_revoke(current: &Self::Current) -> bool;

    /// Whether an expired rebalance timeout removes the member. That of a classic member also limits its `JoinGroup`
    /// and `SyncGroup`.
    fn rebalance_timeout_applies(&self, _soft: &Soft, _group_id: &GroupId, member_id: &MemberId) -> bool {
        self.is_revoking(member_id) || self.is_classic_member(member_id)
    }

    /// Updates the type's own soft state for a member that is being removed. Returns the records that follow the
    /// member's tombstones, which include the group metadata with the next epoch.
    fn on_removal(&self, soft: &mut Soft, env: &Env, removal: &Removal<'_, Self>) -> Vec<Record>;

    /// The assignment timestamp to store when the last member is removed.
    fn emptied_timestamp(wall: TimestampMs) -> TimestampMs {
        schedule::emptied_timestamp(wall)
    }
}

/// A type of group that has static members.
pub(in crate::coordinator) trait StaticMembership: EpochGroup {
    /// The assignment that is kept for the successor of a member, with these epochs. Whatever was pending revocation
    /// counts as revoked. The successor starts at epoch 0, so all assignment epochs are reset to 0.
    fn kept_assignment(current: &Self::Current, epochs: MemberEpochs) -> Self::Current;
}

/// The part of a member's metadata that does not depend on the group type.
pub struct MemberInfo<'a> {
    pub(in crate::coordinator) instance_id: Option<&'a InstanceId>,
    pub(in crate::coordinator) client_id: &'a str,
    pub(in crate::coordinator) client_host: &'a str,
    pub(in crate::coordinator) rebalance_timeout_ms: i32,
    /// Set for a member that uses the classic protocol, and so chooses its own session timeout.
    pub(in crate::coordinator) classic_session_timeout_ms: Option<i32>,
}

/// A member that is being removed from its group.
pub struct Removal<'a, G: GroupRecords> {
    pub(in crate::coordinator) group_id: &'a GroupId,
    pub(in crate::coordinator) member_id: &'a MemberId,
    pub(in crate::coordinator) metadata: &'a G::Member,
    /// The group epoch after the removal.
    pub(in crate::coordinator) next_epoch: i32,
    pub(in crate::coordinator) is_last: bool,
}

/// A group's epochs, members and assignments. No field depends on the order in which the records were replayed.
///
/// A member exists while it has an entry in `members`. Target and current assignments for other member ids are kept,
/// but have no effect until that entry is replayed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BaseGroup<G: GroupRecords> {
    pub(in crate::coordinator) metadata: OrDefault<G::Metadata>,
    pub(in crate::coordinator) members: BTreeMap<MemberId, G::Member>,
    pub(in crate::coordinator) target: OrDefault<TargetMetadata>,
    pub(in crate::coordinator) member_targets: BTreeMap<MemberId, G::Assignment>,
    pub(in crate::coordinator) current: BTreeMap<MemberId, G::Current>,
    pub(in crate::coordinator) instances: StaticMembers,
    /// The number of stable members at each member epoch.
    pub(super) stable_counts: Counts<i32>,
}

impl<G: EpochGroup> BaseGroup<G> {
    /// Whether the group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub fn has_member(&self, member_id: &str) -> bool {
        self.members.contains_key(member_id)
    }

    pub(in crate::coordinator) fn member_ids(&self) -> impl Iterator<Item = &MemberId> {
        self.members.keys()
    }

    /// The group epoch.
    pub(in crate::coordinator) fn epoch(&self) -> i32 {
        G::group_epoch(&self.metadata)
    }

    /// The epoch of the target assignment.
    pub(in crate::coordinator) fn assignment_epoch(&self) -> i32 {
        self.target.assignment_epoch
    }

    /// The group epoch and the epoch of the target assignment.
    pub fn epochs(&self) -> (i32, i32) {
        (self.epoch(), self.assignment_epoch())
    }

    /// When the target assignment was computed. 0 if there has been none since the group was created, was upgraded or
    /// last became empty.
    pub(in crate::coordinator) fn assignment_timestamp(&self) -> TimestampMs {
        schedule::assigned_at(self.target.assignment_timestamp)
    }

    /// When the last member left, or 0 if the group has had an assignment since.
    pub(in crate::coordinator) fn emptied_at(&self) -> TimestampMs {
        schedule::emptied_at(self.target.assignment_timestamp)
    }

    /// The minimum time between two target assignments.
    pub(in crate::coordinator) fn assignment_interval_ms(&self, config: &GroupConfig) -> i32 {
        pace::assignment_interval_ms(G::timing(config), self.members.len())
    }

    /// Whether every member has reached the target assignment.
    pub(in crate::coordinator) fn is_reconciled(&self) -> bool {
        self.stable_counts.of(&self.assignment_epoch()) == self.members.len()
    }

    /// The member's target assignment, if one has been computed.
    pub(in crate::coordinator) fn target_of(&self, member_id: &str) -> Option<&G::Assignment> {
        self.member_targets.get(member_id)
    }

    /// The member's current assignment, which is empty until one is stored.
    pub(in crate::coordinator) fn current_of(&self, member_id: &str) -> Cow<'_, G::Current> {
        self.current.get(member_id).map(Cow::Borrowed).unwrap_or_default()
    }

    /// The member epoch, or 0 if the member has none yet.
    pub(in crate::coordinator) fn epoch_of(&self, member_id: &str) -> i32 {
        self.current.get(member_id).map_or(0, |current| G::member_epochs(current).current)
    }

    /// Whether the member has a revocation to acknowledge.
    pub(in crate::coordinator) fn is_revoking(&self, member_id: &str) -> bool {
        self.current.get(member_id).is_some_and(G::must_revoke)
    }

    /// Whether the member exists and uses the classic protocol.
    pub(in crate::coordinator) fn is_classic_member(&self, member_id: &str) -> bool {
        self.members.get(member_id).is_some_and(|metadata| G::info(metadata).classic_session_timeout_ms.is_some())
    }

    pub(in crate::coordinator) fn client_of(&self, member_id: &MemberId) -> Option<MemberClient> {
        let member = G::info(self.members.get(member_id)?);
        Some(MemberClient::new(member.client_id, member.client_host, member.instance_id))
    }
}
