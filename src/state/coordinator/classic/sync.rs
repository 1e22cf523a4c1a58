//! Handles `SyncGroup`, versions 0 to 5 (Kafka's `GroupMetadataManager.classicGroupSync`).

use streamkeeper_base::types::{CollectMap, ErrorCode, GroupId, MemberId};
use streamkeeper_protocol::messages::SyncGroupRequest;

use super::ClassicGroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
use super::groups;
use super::live::LiveGroup;
use super::responses::sync_error;
use super::update::GroupUpdate;
use crate::coordinator::members::classic_requests::has_protocol;
use crate::coordinator::members::presence::ClassicKind;
use crate::coordinator::{Coordinator, Record, Soft, capacity};
use crate::{Decision, Env, RequestContext};

/// The first version in which a request must include the protocol type and name (KIP-559).
const PROTOCOL_SINCE: i16 = 5;

/// Whether the request lacks the protocol type or name although its version requires them.
pub(in crate::coordinator) fn lacks_protocol(context: &RequestContext<SyncGroupRequest>) -> bool {
    let request = &context.request;
    context.version >= PROTOCOL_SINCE && (request.protocol_type.is_none() || request.protocol_name.is_none())
}

/// Runs the `SyncGroup` checks that do not depend on the member.
fn check(soft: &Soft, context: &RequestContext<SyncGroupRequest>) -> Result<(), ErrorCode> {
    let request = &context.request;
    if lacks_protocol(context) {
        Err(ErrorCode::InconsistentGroupProtocol)
    } else if request.group_id.is_empty() {
        Err(ErrorCode::InvalidGroupId)
    } else if soft.classic.get(&request.group_id).is_none() {
        Err(ErrorCode::UnknownMemberId)
    } else {
        Ok(())
    }
}

/// Handles a `SyncGroup` request for a classic group.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<SyncGroupRequest>,
) -> Decision<Coordinator> {
    if let Err(code) = check(soft, context) {
        return Decision::respond(context, sync_error(code), coordinator.lsn_of(&context.request.group_id));
    }
    let group_id = GroupId::from(&*context.request.group_id);
    groups::decide(coordinator, soft, env, &group_id, &|update| update.sync(context))
}

impl GroupUpdate<'_> {
    fn sync(&mut self, context: &RequestContext<SyncGroupRequest>) {
        let request = &context.request;
        let caller = context.caller();
        if let Err(code) = self.group.check_sync(request) {
            return self.group.reject_sync(caller, code);
        }
        let member_id = MemberId::from(&*request.member_id);
        self.note_request(&member_id, context.connection, ClassicKind::Rebalance);
        let may_hold = self.may_hold_sync(&member_id, context.connection);
        if let Some(member) = self.group.member_mut(&member_id) {
            member.has_synced = true;
            member.may_hold_sync &= may_hold;
        }
        if let Some(previous_caller) = self.group.park_sync(&member_id, caller) {
            self.group.reject_sync(previous_caller, ErrorCode::RebalanceInProgress);
        }
        if self.group.state == Stable {
            self.hold_or_send_assignment(&member_id);
        } else if self.group.is_leader(&member_id) {
            self.assign(request);
        }
    }

    /// Applies the leader's assignment. A member that the leader omits gets an empty assignment.
    fn assign(&mut self, request: &SyncGroupRequest) {
        let assignments = request.assignments.iter().map(|entry| (&*entry.member_id, &entry.assignment));
        let by_member = assignments.collect_map();
        let holds = self.holds();
        // The leader has assigned to other members than it would now.
        if self.group.drained_members(&holds) != self.group.drained {
            return self.rebalance();
        }
        let edited = self.group.edit(&holds, |id| by_member.get(id).map(|bytes| bytes.to_vec()).unwrap_or_default());
        let assignment_of = |member_id: &str| edited.get(member_id).cloned().unwrap_or_default();
        let mut value = self.group.to_record();
        for member in &mut value.members {
            member.assignment = assignment_of(&member.member_id);
        }
        let record = Record::GroupMetadata { group: self.group_id.clone(), value: Some(value) };
        if let Err(error) = capacity::check_fits(self.coordinator, self.env, &[record]) {
            // The Java client does not retry `NO_ROOM` here (KAFKA-21468). On the other code it backs off and rejoins.
            let code = if error.code == capacity::NO_ROOM { ErrorCode::CoordinatorNotAvailable } else { error.code };
            self.reject_parked_syncs(code);
            return self.rebalance();
        }
        self.group.set_assignments(assignment_of);
        self.group.applied_holds = holds;
        self.propagate_assignments();
    }
}

impl LiveGroup {
    fn check_sync(&self, request: &SyncGroupRequest) -> Result<(), ErrorCode> {
        self.check_member(&request.member_id, request.group_instance_id.as_deref())?;
        if !self.accepts_generation(&request.member_id, request.generation_id) {
            return Err(ErrorCode::IllegalGeneration);
        }
        if self.member_epochs.contains_key(&*request.member_id) {
            // The group was downgraded from a consumer group, and the member has not rejoined since. It still uses its
            // own preferred protocol. The classic group may have selected a different protocol. Clients treat a
            // protocol mismatch as fatal, so make the member rejoin instead.
            return Err(ErrorCode::RebalanceInProgress);
        }
        if !has_protocol(request, &self.protocol_type, self.protocol.as_deref()) {
            return Err(ErrorCode::InconsistentGroupProtocol);
        }
        match self.state {
            Empty | Dead => Err(ErrorCode::UnknownMemberId),
            PreparingRebalance => Err(ErrorCode::RebalanceInProgress),
            CompletingRebalance | Stable => Ok(()),
        }
    }
}
