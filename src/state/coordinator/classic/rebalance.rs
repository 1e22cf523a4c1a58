//! The two phases of a rebalance. In the join phase all members send `JoinGroup`. In the sync phase the leader sends
//! the assignment and all members fetch it with `SyncGroup`. Kafka's counterpart is
//! `GroupMetadataManager.prepareRebalance` and the methods that follow it.
//!
//! A join phase that starts from `Stable` or `CompletingRebalance` lasts until every member has rejoined. Its time
//! limit is the longest rebalance timeout of any member. A join phase that starts from `Empty` lasts for the initial
//! rebalance delay, which is extended while new members keep arriving.

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{ErrorCode, MemberId};
use streamkeeper_protocol::consumer::{assigned_partitions, streams_process_id};

use super::ClassicGroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
use super::live::{Member, STREAMS_PROTOCOL};
use super::records::GroupMetadataValue;
use super::responses::{JoinResponseKind, join_response};
use super::subscription::Subscription;
use super::update::GroupUpdate;
use crate::Activity;
use crate::coordinator::TimerKey;
use crate::coordinator::members::history::{Cause, truncated_id};
use crate::coordinator::members::presence::arm_grace;

/// How often a dead member's open transaction is checked.
const TRANSACTION_CHECK_MS: i64 = 200;

impl GroupUpdate<'_> {
    /// Starts a rebalance or, if the group is already in the join phase, checks whether that phase can complete.
    pub(super) fn rebalance(&mut self) {
        match self.group.state {
            Empty | CompletingRebalance | Stable => self.prepare_rebalance(),
            PreparingRebalance => self.maybe_complete_join(),
            Dead => {}
        }
    }

    fn prepare_rebalance(&mut self) {
        self.reject_parked_syncs(ErrorCode::RebalanceInProgress);
        self.timers.cancel(&TimerKey::ClassicSync(self.group_id.clone()));
        self.group.is_initial_rebalance = self.group.state == Empty;
        self.set_state(PreparingRebalance);
        if self.group.is_initial_rebalance {
            let delay_ms = self.initial_delay_ms();
            self.group.new_member_added = false;
            self.group.remaining_delay_ms = self.group.rebalance_timeout_ms().saturating_sub(delay_ms).max(0);
            self.arm(TimerKey::ClassicJoin(self.group_id.clone()), delay_ms);
        } else if self.group.have_all_joined() {
            self.complete_join();
        } else {
            self.wait_for_joins();
        }
    }

    /// Sets the join timer to the group's rebalance timeout.
    fn wait_for_joins(&mut self) {
        let timeout_ms = self.group.rebalance_timeout_ms();
        self.arm(TimerKey::ClassicJoin(self.group_id.clone()), timeout_ms);
    }

    /// Fails the parked `SyncGroup` requests with `code`. The members keep their last assignments, which an upgrade needs.
    pub(super) fn reject_parked_syncs(&mut self, code: ErrorCode) {
        for member_id in self.member_ids() {
            if let Some(caller) = self.group.take_sync(&member_id) {
                self.group.reject_sync(caller, code);
                self.renew_session(&member_id);
            }
        }
    }

    /// Completes the join phase if all members have joined. The initial rebalance delay is never cut short, because
    /// more members may still arrive.
    pub(super) fn maybe_complete_join(&mut self) {
        let can_complete = self.group.state == PreparingRebalance && !self.group.is_initial_rebalance;
        if can_complete && self.group.have_all_joined() {
            self.complete_join();
        }
    }

    /// Completes the join phase and starts the next generation. Dynamic members that have not rejoined are removed.
    /// Static members that have not rejoined stay in the group. If only such members remain, there is no leader to
    /// elect, so the join phase continues for another rebalance timeout.
    fn complete_join(&mut self) {
        self.timers.cancel(&TimerKey::ClassicJoin(self.group_id.clone()));
        let is_missing_dynamic =
            |member: &Member| !member.is_awaiting_join() && member.metadata.group_instance_id.is_none();
        for member_id in self.member_ids_where(is_missing_dynamic) {
            self.record_cause(Cause::MissedRebalance(truncated_id(&member_id)));
            self.remove_member(&member_id);
        }

        let has_members = !self.group.members().is_empty();
        if has_members {
            let has_leader = self.group.elect_leader();
            if !has_leader {
                return self.wait_for_joins();
            }
        }
        self.group.generation = self.group.generation.checked_add(1).unwrap_or(1);
        self.group.member_epochs.clear();
        if has_members { self.begin_generation() } else { self.become_empty() }
    }

    fn become_empty(&mut self) {
        self.group.protocol = None;
        self.group.leader = None;
        self.group.applied_holds = Holds::default();
        self.group.subscription = Subscription::Nothing;
        self.set_state(Empty);
        self.record = Some(self.group.to_record());
    }

    fn begin_generation(&mut self) {
        self.group.protocol = self.group.select_protocol();
        self.group.drained = self.group.drained_members(&self.holds());
        self.group.update_subscription();
        self.set_state(CompletingRebalance);
        for member_id in self.member_ids() {
            if let Some(member) = self.group.member_mut(&member_id) {
                member.is_new = false;
                member.has_synced = false;
            }
            if let Some(caller) = self.group.take_join(&member_id) {
                let response = join_response(self.group, &member_id, JoinResponseKind::Full);
                self.group.outbox.push(caller.reply(response));
                self.unstored.set_activity((self.group_id.clone(), member_id.clone()), Activity::Idle);
            }
            self.renew_session(&member_id);
        }
        let timeout_ms = self.group.rebalance_timeout_ms();
        self.arm(TimerKey::ClassicSync(self.group_id.clone()), timeout_ms);
    }

    /// Makes the group stable, writes its record and sends the leader's assignment to the members awaiting a sync
    /// response.
    pub(super) fn propagate_assignments(&mut self) {
        self.set_state(Stable);
        self.record = Some(self.group.to_record());
        self.record_assignment();
        for member_id in self.member_ids() {
            self.release_unstored(&member_id);
            self.hold_or_send_assignment(&member_id);
        }
    }

    /// Removes a member and rebalances the rest of the group.
    pub(super) fn remove_and_rebalance(&mut self, member_id: &MemberId) {
        self.remove_member(member_id);
        self.rebalance();
    }

    /// Removes a member or a pending member. Its parked requests get `UNKNOWN_MEMBER_ID`, which makes a client that is
    /// still running rejoin.
    pub(super) fn remove_member(&mut self, member_id: &MemberId) {
        self.group.reject_parked(member_id, "", ErrorCode::UnknownMemberId);
        if let Some(member) = self.group.remove(member_id)
            && self.presence.death_of(self.group_id, member_id).is_some()
            && let Some(process_id) = streams_process_id(member.subscription(STREAMS_PROTOCOL))
        {
            let (client_id, process_id) = (&member.metadata.client_id, uuid::Uuid::from_bytes(process_id).to_string());
            self.presence.assume_producer(self.env, (self.group_id, member_id), client_id, &process_id);
        }
        self.group.pending_members.remove(member_id);
        self.cancel_session(member_id);
    }

    /// Restarts a member's session timeout, unless that was ended early.
    pub(super) fn renew_session(&mut self, member_id: &MemberId) {
        let session_timeout = self.group.members().get(member_id).map(|member| member.metadata.session_timeout);
        if let Some(session_timeout_ms) = session_timeout
            && self.presence.death_of(self.group_id, member_id).is_none()
        {
            self.arm_session(member_id, i64::from(session_timeout_ms));
        }
    }

    /// Handles the session timeout of a member or a pending member.
    pub(in crate::coordinator) fn on_session_timeout(&mut self, member_id: &MemberId) {
        let was_pending = self.group.pending_members.remove(member_id);
        if was_pending {
            self.cancel_session(member_id);
            return self.maybe_complete_join();
        }
        let Some(member) = self.group.members().get(member_id) else { return };
        let death = self.presence.death_of(self.group_id, member_id);
        if let Some(session_end) = death.map(|death| death.session_end).filter(|end| self.env.now < *end)
            && self.would_stall_without(member)
        {
            arm_grace(self.timers, self.group_id, self.env.now.plus_ms(TRANSACTION_CHECK_MS));
            return self.arm_session(member_id, session_end.0 - self.env.now.0);
        }
        // A member with a parked request is not expected to heartbeat, so it stays. A new member is removed even though
        // its join is parked, because its client may have died unnoticed.
        if member.is_new || !member.has_parked_request() || death.is_some() {
            self.record_cause(self.presence.cause_of_timeout(self.group_id, member_id)(truncated_id(member_id)));
            self.remove_and_rebalance(member_id);
        }
    }

    /// Whether removing a member would stop the others until a transaction ends. An eager consumer resumes none of its
    /// partitions while one has a pending offset. Only the transactions of Kafka Streams are aborted with their members.
    fn would_stall_without(&self, member: &Member) -> bool {
        let Some(stored) = self.coordinator.groups.get(self.group_id) else { return false };
        if self.group.state != Stable || stored.pending.is_empty() || self.group.is_streams_application() {
            return false;
        }
        let assigned = assigned_partitions(&member.metadata.assignment).unwrap_or_default();
        assigned.iter().any(|(topic, partitions)| {
            partitions.iter().any(|partition| stored.pending.contains_by_name(&topic.as_str().into(), *partition))
        })
    }

    fn member_ids(&self) -> Vec<MemberId> {
        self.group.members().keys().cloned().collect()
    }

    fn member_ids_where(&self, predicate: impl Fn(&Member) -> bool) -> Vec<MemberId> {
        let matching = self.group.members().iter().filter(|(_, member)| predicate(member));
        matching.map(|(member_id, _)| member_id.clone()).collect()
    }
}

/// Handles the join timer: extends the initial rebalance delay if new members have arrived, and otherwise completes the
/// join phase.
pub(super) fn on_join_timeout(update: &mut GroupUpdate<'_>) {
    if update.group.state != PreparingRebalance {
        return;
    }
    let initial_delay_ms = update.initial_delay_ms();
    let group = &mut *update.group;
    if !group.is_initial_rebalance {
        return update.complete_join();
    }

    let has_new_members = std::mem::take(&mut group.new_member_added);
    if has_new_members && group.remaining_delay_ms > 0 {
        let delay_ms = initial_delay_ms.min(group.remaining_delay_ms);
        group.remaining_delay_ms -= delay_ms;
        update.arm(TimerKey::ClassicJoin(update.group_id.clone()), delay_ms);
    } else {
        update.complete_join();
    }
}

/// Handles the sync timer: removes the members that have not sent `SyncGroup` and, if there were any, rebalances.
pub(super) fn on_sync_timeout(update: &mut GroupUpdate<'_>) {
    if !matches!(update.group.state, CompletingRebalance | Stable) {
        return;
    }
    let missing = update.member_ids_where(|member| !member.has_synced);
    for member_id in &missing {
        update.record_cause(Cause::MissedRebalance(truncated_id(member_id)));
        update.remove_member(member_id);
    }
    if !missing.is_empty() {
        update.rebalance();
    }
}

/// Resumes a group from its record and starts the members' sessions. Rebalances if the group exceeds `group.max.size`
/// or the record has no leader. A record with members but no leader comes from a downgrade that needs a rebalance,
/// or has an assignment that holds have changed.
pub(super) fn resume(update: &mut GroupUpdate<'_>, stored: &GroupMetadataValue) {
    for member_id in update.member_ids() {
        update.renew_session(&member_id);
    }
    let size_max = usize::try_from(update.env.config.group_max_size).unwrap_or(usize::MAX);
    if stored.leader.is_none() || update.group.members().len() > size_max {
        update.rebalance();
    }
}
