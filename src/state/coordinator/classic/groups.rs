//! The soft state of all classic groups, and the wrapper that turns an update of one group into a decision.

use std::collections::BTreeMap;

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId};

use super::live::LiveGroup;
use super::records::GroupMetadataValue;
use super::update::GroupUpdate;
use super::{ClassicGroup, ClassicGroupState, rebalance};
use crate::coordinator::members::Counts;
use crate::coordinator::members::history::History;
use crate::coordinator::{Coordinator, Record, Soft, TimerKey};
use crate::{Activity, CheckedResponse, Decision, Env, Evictable, ReplyTo};

/// The classic groups that have members or pending members. Any other classic group is empty and fully described by its
/// record.
#[derive(Debug, Default)]
pub(crate) struct LiveGroups {
    groups: BTreeMap<GroupId, LiveGroup>,
    /// The decision histories of groups that are no longer in `groups`.
    histories: BTreeMap<GroupId, History>,
    /// The pending members, and the members that are not in their group's record yet.
    unstored: Evictable<(GroupId, MemberId)>,
    /// The number of live groups in each state.
    by_state: Counts<ClassicGroupState>,
}

impl LiveGroups {
    /// Makes the member with this parked join the first to be evicted. Until then it stays in its group, as in Kafka.
    pub(crate) fn abandon_join(&mut self, group_id: GroupId, to: ReplyTo) {
        let Some(group) = self.groups.get(&group_id) else { return };
        if let Some((member_id, _)) = group.members().iter().find(|(_, member)| member.has_parked_join(to)) {
            self.unstored.set_activity((group_id, member_id.clone()), Activity::Abandoned);
        }
    }

    /// Returns the group if it has members or pending members.
    pub(crate) fn get(&self, group_id: &str) -> Option<&LiveGroup> {
        self.groups.get(group_id)
    }

    /// Like [`LiveGroups::get`]. Also returns the stored id, which timers share instead of copying a request's.
    pub(super) fn get_with_id(&self, group_id: &str) -> Option<(&GroupId, &LiveGroup)> {
        self.groups.get_key_value(group_id)
    }

    pub(in crate::coordinator) fn drop_idle_history(&mut self, group_id: &str) {
        self.histories.remove(group_id);
    }

    /// Returns a group's recent decisions.
    pub(in crate::coordinator) fn history(&self, group_id: &str) -> Option<&History> {
        self.get(group_id).map(|group| &group.history).or_else(|| self.histories.get(group_id))
    }

    pub(in crate::coordinator) fn history_mut(&mut self, group_id: &str) -> Option<&mut History> {
        self.groups.get_mut(group_id).map(|group| &mut group.history).or_else(|| self.histories.get_mut(group_id))
    }

    /// Returns a group's current state, which unlike the stored state reflects a rebalance in progress.
    pub(crate) fn state_of(&self, group_id: &str) -> ClassicGroupState {
        self.get(group_id).map_or(ClassicGroupState::Empty, |group| group.state)
    }

    /// Returns a group's current protocol type, or the stored one if the group is not live.
    pub(crate) fn protocol_type<'a>(&'a self, group_id: &str, stored: &'a ClassicGroup) -> &'a str {
        self.get(group_id).map_or(stored.protocol_type(), |group| &group.protocol_type)
    }

    /// Returns the number of live groups in `state`.
    pub(crate) fn count_in_state(&self, state: ClassicGroupState) -> usize {
        self.by_state.of(&state)
    }
}

/// Runs `change` on a group and returns the resulting records and replies. Builds the group's soft state first if
/// necessary, and drops the soft state afterwards if the group has neither members nor pending members.
///
/// A new group gets a record as soon as it has a member or a pending member, so that its id is reserved for a classic
/// group from then on.
pub(super) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
    change: &dyn Fn(&mut GroupUpdate<'_>),
) -> Decision<Coordinator> {
    let stored = coordinator.classic_group(group_id).and_then(|group| group.metadata.as_ref());
    let Soft { classic, timers, presence, .. } = soft;
    let wall = env.wall();
    let entry = classic.groups.entry(group_id.clone());
    // Timers share this copy of the id.
    let group_id = &entry.key().clone();
    let group = entry.or_insert_with(|| {
        let mut group = LiveGroup::from_record(stored, wall);
        group.history = classic.histories.remove(group_id).unwrap_or_default();
        group
    });

    let unstored = &mut classic.unstored;
    let mut update = GroupUpdate { coordinator, group_id, group, timers, presence, unstored, env, record: None };
    change(&mut update);
    update.release_for_rebalance();
    update.assert_can_progress();

    let mut record = update.record;
    let is_idle = group.is_idle();
    if record.is_none() && stored.is_none() && !is_idle {
        // Reserve the id of a new group with the record of an empty group.
        record = Some(LiveGroup::from_record(None, wall).to_record());
    }
    let replies = std::mem::take(&mut group.outbox);

    let state = if is_idle { None } else { Some(group.state) };
    let state_before = std::mem::replace(&mut group.counted_state, state);
    if is_idle {
        let group = classic.groups.remove(group_id).expect("the group is live during an update");
        let has_record = stored.is_some() || record.is_some();
        if has_record {
            classic.histories.insert(group_id.clone(), group.history);
        }
        timers.cancel(&TimerKey::ClassicJoin(group_id.clone()));
        timers.cancel(&TimerKey::ClassicSync(group_id.clone()));
    }
    classic.by_state.transfer(state_before, state);

    let records = record.map(|value| Record::GroupMetadata { group: group_id.clone(), value: Some(value) });
    Decision {
        records: records.into_iter().collect(),
        replies,
        effects: Vec::new(),
        required_lsn: coordinator.lsn_of(group_id),
    }
}

/// Builds the soft state of a group that was just loaded, if its record has members. Every member starts with a full
/// session timeout.
pub(in crate::coordinator) fn load(coordinator: &Coordinator, soft: &mut Soft, env: &mut Env, group_id: &GroupId) {
    let stored = coordinator.classic_group(group_id).and_then(|group| group.metadata.as_ref());
    if let Some(stored) = stored
        && !stored.members.is_empty()
    {
        decide(coordinator, soft, env, group_id, &|update| rebalance::resume(update, stored));
    }
}

/// Drops the soft state and timers of a group that was deleted or will be rebuilt from its record. Returns the callers
/// that were still waiting for a reply.
pub(in crate::coordinator) fn unload(soft: &mut Soft, group_id: &GroupId) -> Vec<ReplyTo> {
    soft.classic.histories.remove(group_id);
    let Some(group) = soft.classic.groups.remove(group_id) else { return Vec::new() };
    soft.classic.by_state.transfer(group.counted_state, None);
    for member_id in group.members().keys().chain(&group.pending_members) {
        soft.timers.cancel(&TimerKey::Session(group_id.clone(), member_id.clone()));
        soft.timers.cancel(&TimerKey::ClassicHold(group_id.clone(), member_id.clone()));
        soft.presence.forget(group_id, member_id);
        soft.classic.unstored.remove(&(group_id.clone(), member_id.clone()));
    }
    soft.timers.cancel(&TimerKey::ClassicJoin(group_id.clone()));
    soft.timers.cancel(&TimerKey::ClassicSync(group_id.clone()));
    group.waiting_callers().collect()
}

/// Unloads a group that is being converted to another group type. Parked requests get `REBALANCE_IN_PROGRESS`, which
/// makes their members rejoin.
pub(in crate::coordinator) fn unload_for_conversion(
    soft: &mut Soft,
    group_id: &GroupId,
) -> Vec<(ReplyTo, CheckedResponse)> {
    let Some(group) = soft.classic.groups.get_mut(group_id) else { return Vec::new() };
    let member_ids: Vec<MemberId> = group.members().keys().cloned().collect();
    for member_id in member_ids {
        group.reject_parked(&member_id, &member_id, ErrorCode::RebalanceInProgress);
    }
    let responses = std::mem::take(&mut group.outbox);
    unload(soft, group_id);
    responses
}

/// Builds the soft state of a group that is being downgraded from a consumer group. `stored` is the record about to be
/// written. If that record has no leader, the members must rejoin. Until they do, each member may use its epoch in
/// `member_epochs` as its generation.
pub(in crate::coordinator) fn load_downgraded(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    group_id: &GroupId,
    stored: &GroupMetadataValue,
    member_epochs: BTreeMap<MemberId, i32>,
) {
    let mut group = LiveGroup::from_record(Some(stored), env.wall());
    if stored.leader.is_none() {
        group.member_epochs = member_epochs;
    }
    soft.loaded_at = Some(env.now);
    soft.classic.groups.insert(group_id.clone(), group);
    decide(coordinator, soft, env, group_id, &|update| rebalance::resume(update, stored));
}
