//! Handles `JoinGroup`, versions 0 to 9 (KIP-345, KIP-394, KIP-814). Kafka's counterpart is
//! `GroupMetadataManager.classicGroupJoin`.

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{ErrorCode, GroupId, InstanceId, MemberId};
use streamkeeper_protocol::messages::JoinGroupRequest;

use super::ClassicGroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
use super::groups;
use super::live::{self, LiveGroup};
use super::records::MemberMetadata;
use super::responses::{JoinResponseKind, join_error, join_response};
use super::update::GroupUpdate;
use crate::coordinator::members::classic_requests::{
    CONSUMER, MEMBER_ID_REQUIRED_SINCE, protocols, rebalance_timeout_ms,
};
use crate::coordinator::members::history::{Cause, truncated_id};
use crate::coordinator::members::presence::{ClassicKind, ClassicRequest};
use crate::coordinator::{Coordinator, GroupError, Soft};
use crate::{Caller, Decision, Env, RequestContext};

/// The first version with the `skip_assignment` flag (KIP-814).
const SKIP_ASSIGNMENT_SINCE: i16 = 9;
/// A new member is removed if its first join does not complete within this time.
const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 300_000;
/// The maximum length of the client id prefix in a generated member id, so that the id fits in a response.
const CLIENT_ID_CHARS_MAX: usize = 1_000;

/// Runs the `JoinGroup` checks that do not depend on the group's state.
pub(in crate::coordinator) fn check(request: &JoinGroupRequest, config: &Config) -> Result<(), ErrorCode> {
    let session_timeouts_ms = config.group_min_session_timeout_ms..=config.group_max_session_timeout_ms;
    if request.group_id.is_empty() {
        Err(ErrorCode::InvalidGroupId)
    } else if !session_timeouts_ms.contains(&request.session_timeout_ms) {
        Err(ErrorCode::InvalidSessionTimeout)
    } else {
        Ok(())
    }
}

/// Rejects a join and returns `member_id` in the response. With `MEMBER_ID_REQUIRED`, the client retries with that id.
pub(in crate::coordinator) fn reject(
    coordinator: &Coordinator,
    context: &RequestContext<JoinGroupRequest>,
    member_id: &str,
    code: ErrorCode,
) -> Decision<Coordinator> {
    let response = join_error(context.version, member_id, code);
    Decision::respond(context, response, coordinator.lsn_of(&context.request.group_id))
}

/// Handles a `JoinGroup` request for a classic group, creating the group if it does not exist.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<JoinGroupRequest>,
) -> Decision<Coordinator> {
    let group_id = GroupId::from(&*context.request.group_id);
    groups::decide(coordinator, soft, env, &group_id, &|update| update.join(context))
}

impl GroupUpdate<'_> {
    fn join(&mut self, context: &RequestContext<JoinGroupRequest>) {
        let request = &context.request;
        let caller = context.caller();
        if !self.has_capacity_for(&request.member_id, context) {
            // As in Kafka, the join phase continues without the member. In other states, it keeps its earlier metadata.
            if self.group.state == PreparingRebalance {
                self.remove_member(&MemberId::from(&*request.member_id));
            }
            self.record_rejection(context, &ErrorCode::GroupMaxSizeReached.into());
            self.group.reject_join(caller, "", ErrorCode::GroupMaxSizeReached);
            return self.maybe_complete_join();
        }
        let protocols = request.protocols.iter().map(|protocol| &*protocol.name);
        if !self.group.supports(&request.protocol_type, protocols) {
            self.record_rejection(context, &self.group.protocol_mismatch(request));
            return self.group.reject_join(caller, &request.member_id, ErrorCode::InconsistentGroupProtocol);
        }
        if request.member_id.is_empty() {
            self.join_as_new_member(context, caller);
        } else {
            self.join_as_known_member(context, caller);
        }
    }

    /// Records why a join was rejected, for `explain`. Does nothing if the group has no members, because such a group
    /// might not exist at all.
    fn record_rejection(&mut self, context: &RequestContext<JoinGroupRequest>, error: &GroupError) {
        if !self.group.members().is_empty() {
            let member_id = &*context.request.member_id;
            let name = if member_id.is_empty() { &*context.client_id } else { member_id };
            self.group.history.record_rejected_join(self.env.now, name, error);
        }
    }

    /// Whether this join keeps the group within `group.max.size` and `memory.state.bytes`. During the join phase, only
    /// members that have already joined count toward `group.max.size`, so an oversized group shrinks to that size.
    ///
    /// The members are stored only when the rebalance ends, all in one record. Their metadata may therefore take half of
    /// a decision, which leaves the other half for the assignments.
    fn has_capacity_for(&self, member_id: &str, context: &RequestContext<JoinGroupRequest>) -> bool {
        let size_max = usize::try_from(self.env.config.group_max_size).unwrap_or(usize::MAX);
        let member = self.group.members().get(member_id);
        let is_within_size = match self.group.state {
            Empty | Dead => true,
            PreparingRebalance => {
                member.is_some_and(live::Member::is_awaiting_join) || self.group.awaiting_join_count() < size_max
            }
            CompletingRebalance | Stable => member.is_some() || self.group.members().len() < size_max,
        };

        let request = &context.request;
        let protocol_sizes = request.protocols.iter().map(|protocol| protocol.name.len() + protocol.metadata.len());
        let instance_id = request.group_instance_id.as_deref();
        let bytes = live::metadata_bytes(&context.client_id, instance_id, protocol_sizes);
        // A member that rejoins replaces its own metadata.
        let replaced_bytes = member.map_or(0, live::Member::metadata_bytes);
        is_within_size
            && self.group.metadata_bytes() - replaced_bytes + bytes <= self.env.limits.decision_bytes / 2
            && self.coordinator.may_grow(self.env, self.group_id, bytes.saturating_sub(replaced_bytes))
    }

    fn join_as_new_member(&mut self, context: &RequestContext<JoinGroupRequest>, caller: Caller<JoinGroupRequest>) {
        let uuid = uuid::Uuid::from_bytes(self.env.rng.uuid_bytes());
        if let Some(instance_id) = context.request.group_instance_id.as_deref() {
            let member_id = MemberId::from(format!("{instance_id}-{uuid}"));
            return match self.group.static_member_id(instance_id).cloned() {
                Some(old_member_id) => self.replace_static_member(context, caller, &old_member_id, &member_id),
                None => self.add_member(context, caller, &member_id),
            };
        }

        let client_id: String = context.client_id.chars().take(CLIENT_ID_CHARS_MAX).collect();
        let member_id = MemberId::from(format!("{client_id}-{uuid}"));
        if context.version < MEMBER_ID_REQUIRED_SINCE {
            return self.add_member(context, caller, &member_id);
        }
        self.arm_session(&member_id, i64::from(context.request.session_timeout_ms));
        self.group.reject_join(caller, &member_id, ErrorCode::MemberIdRequired);
        self.group.pending_members.insert(member_id.clone());
        if *context.request.protocol_type == *CONSUMER {
            let request = ClassicRequest {
                group_id: self.group_id,
                member_id: &member_id,
                connection: context.connection,
                kind: ClassicKind::ExpectedJoin,
                session_timeout_ms: context.request.session_timeout_ms,
                is_static: false,
                has_work: false,
            };
            self.presence.on_classic_request(self.timers, self.env, request);
        }
        self.account_unstored(&member_id);
    }

    fn join_as_known_member(&mut self, context: &RequestContext<JoinGroupRequest>, caller: Caller<JoinGroupRequest>) {
        let request = &context.request;
        let member_id = MemberId::from(&*request.member_id);
        let instance_id = request.group_instance_id.as_deref();
        if instance_id.is_none() && self.group.pending_members.contains(&member_id) {
            return self.add_member(context, caller, &member_id);
        }
        if let Err(code) = self.group.check_member(&member_id, instance_id) {
            return self.group.reject_join(caller, &member_id, code);
        }

        let member = self.group.members().get(&member_id);
        let is_unchanged = member.is_some_and(|member| member.metadata.supported_protocols == protocols(request));
        let is_leader = self.group.is_leader(&member_id);
        let is_told = member.is_some_and(|member| member.is_told);
        let kind = if is_told { ClassicKind::ExpectedJoin } else { ClassicKind::Rebalance };
        self.note_request(&member_id, context.connection, kind);
        match self.group.state {
            // The previous response may have been lost, so send it again.
            CompletingRebalance if is_unchanged => self.send_join_response(caller, &member_id, JoinResponseKind::Full),
            // A follower with unchanged metadata needs no rebalance. The leader always triggers a rebalance, because it
            // rejoins to recompute the assignment, for example after partitions were added.
            Stable if is_unchanged && !is_leader => {
                self.send_join_response(caller, &member_id, JoinResponseKind::WithoutMembers);
            }
            PreparingRebalance | CompletingRebalance | Stable => {
                if self.group.state != PreparingRebalance {
                    let short_id = truncated_id(&member_id);
                    let cause = if is_unchanged { Cause::LeaderRejoined(short_id) } else { Cause::Changed(short_id) };
                    self.record_cause(cause);
                }
                self.update_member(context, caller, &member_id);
                self.rebalance();
            }
            Empty | Dead => self.group.reject_join(caller, &member_id, ErrorCode::UnknownMemberId),
        }
    }

    fn send_join_response(
        &mut self,
        caller: Caller<JoinGroupRequest>,
        member_id: &MemberId,
        kind: JoinResponseKind<'_>,
    ) {
        self.renew_session(member_id);
        let response = join_response(self.group, member_id, kind);
        self.group.outbox.push(caller.reply(response));
    }

    /// Adds a new member and parks its request until the join phase completes.
    fn add_member(
        &mut self,
        context: &RequestContext<JoinGroupRequest>,
        caller: Caller<JoinGroupRequest>,
        member_id: &MemberId,
    ) {
        let request = &context.request;
        if self.group.members().is_empty() {
            self.group.protocol_type = request.protocol_type.to_string();
        }
        let metadata = MemberMetadata {
            member_id: member_id.clone(),
            group_instance_id: request.group_instance_id.as_deref().map(InstanceId::from),
            client_id: context.client_id.to_string(),
            client_host: context.client_host.to_string(),
            rebalance_timeout: rebalance_timeout_ms(context),
            session_timeout: request.session_timeout_ms,
            supported_protocols: protocols(request),
            assignment: Vec::new(),
        };
        self.record_cause(Cause::Joined(truncated_id(member_id)));
        self.group.new_member_added = true;
        self.group.insert(live::Member::new(metadata, Some(caller)));
        self.arm_session(member_id, NEW_MEMBER_JOIN_TIMEOUT_MS);
        self.note_request(member_id, context.connection, ClassicKind::ExpectedJoin);
        if let Some(predecessor) = context.connection.and_then(|connection| self.predecessor(connection.client_hash)) {
            self.record_cause(Cause::Replaced(truncated_id(&predecessor)));
            self.remove_member(&predecessor);
        }
        self.rebalance();
        self.account_unstored(member_id);
    }

    /// The dead member that a new member of this client replaces. One join replaces one member, because all processes of a
    /// host may share a client id. A member that was told to rejoin is spared, because kafka-go closes its connections then.
    fn predecessor(&self, client_hash: u64) -> Option<MemberId> {
        let may_be_dead = |id: &&MemberId| self.group.members().get(*id).is_some_and(|member| !member.is_told);
        self.presence
            .suspects_of(self.group_id, client_hash)
            .find(may_be_dead)
            .filter(|_| self.tracks_presence())
            .cloned()
    }

    /// Updates a member's protocols and timeouts, and parks its request until the join phase completes.
    fn update_member(
        &mut self,
        context: &RequestContext<JoinGroupRequest>,
        caller: Caller<JoinGroupRequest>,
        member_id: &MemberId,
    ) {
        self.release(member_id);
        self.group.modify_member(member_id, |metadata| {
            metadata.supported_protocols = protocols(&context.request);
            metadata.rebalance_timeout = rebalance_timeout_ms(context);
            metadata.session_timeout = context.request.session_timeout_ms;
        });
        if let Some(previous_caller) = self.group.park_join(member_id, caller) {
            // The client has abandoned its earlier request, or it would not have sent a new one.
            self.group.reject_join(previous_caller, member_id, ErrorCode::RebalanceInProgress);
        }
        if self.unstored.contains(&(self.group_id.clone(), member_id.clone())) {
            self.account_unstored(member_id);
        }
    }

    /// Moves a rejoining static member to a new member id and fences the old id.
    fn replace_static_member(
        &mut self,
        context: &RequestContext<JoinGroupRequest>,
        caller: Caller<JoinGroupRequest>,
        old_member_id: &MemberId,
        member_id: &MemberId,
    ) {
        let previous_leader = self.group.leader.clone().unwrap_or_default();
        let was_leader = self.group.is_leader(old_member_id);
        self.group.reject_parked(old_member_id, old_member_id, ErrorCode::FencedInstanceId);

        self.record_cause(Cause::StaticRejoined(truncated_id(member_id)));
        self.cancel_session(old_member_id);
        self.group.modify_member(old_member_id, |metadata| {
            metadata.member_id = member_id.clone();
            metadata.client_id = context.client_id.to_string();
            metadata.client_host = context.client_host.to_string();
        });
        self.update_member(context, caller, member_id);
        self.note_request(member_id, context.connection, ClassicKind::ExpectedJoin);
        self.renew_session(member_id);
        if self.group.state != Stable || self.group.select_protocol() != self.group.protocol {
            return self.rebalance();
        }

        // No rebalance is needed: the member keeps its assignment. Unpark the request that `update_member` has parked,
        // and respond to it now.
        self.group.take_join(member_id);
        self.group.update_subscription();
        self.record = Some(self.group.to_record());
        let kind = if !was_leader {
            JoinResponseKind::WithoutMembers
        } else if context.version >= SKIP_ASSIGNMENT_SINCE {
            JoinResponseKind::SkipAssignment
        } else {
            JoinResponseKind::PreviousLeader(&previous_leader)
        };
        self.send_join_response(caller, member_id, kind);
    }
}

impl LiveGroup {
    /// Builds the error for a join whose protocol type or protocols are incompatible with the group.
    fn protocol_mismatch(&self, request: &JoinGroupRequest) -> GroupError {
        let client_protocols: Vec<&str> = request.protocols.iter().map(|protocol| &*protocol.name).collect();
        let message = if *request.protocol_type == *self.protocol_type {
            format!(
                "the client supports protocols [{}], but the group requires one of [{}]",
                client_protocols.join(", "),
                self.common_protocols().join(", ")
            )
        } else {
            format!(
                "the client's protocol type is {}, but the group's is {}",
                request.protocol_type, self.protocol_type
            )
        };
        GroupError::new(ErrorCode::InconsistentGroupProtocol, message)
    }
}
