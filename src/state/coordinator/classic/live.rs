//! The in-memory state of a classic group: its members, their parked requests and the progress of a rebalance. Kafka's
//! counterpart is `ClassicGroup`.
//!
//! This is soft state. After a restart it is rebuilt from the group's record, so members keep their generation and
//! assignment. Parked requests are lost, and clients retry them.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{ErrorCode, GroupId, InstanceId, MemberId, TimestampMs};
use streamkeeper_protocol::consumer::assigns_topics;
use streamkeeper_protocol::messages::{HeartbeatRequest, JoinGroupRequest, SyncGroupRequest};

use super::ClassicGroupState;
use super::records::{GroupMetadataValue, MemberMetadata};
use super::subscription::Subscription;
use crate::coordinator::members::Counts;
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::history::History;
use crate::coordinator::members::presence::{ClassicKind, ClassicRequest};
use crate::{Caller, CheckedResponse, Connection, ReplyTo};

/// The name of Kafka Streams' assignor.
pub(super) const STREAMS_PROTOCOL: &str = "stream";

/// A member of a classic group (Kafka's `ClassicGroupMember`).
#[derive(Clone, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Member {
    /// The fields that are stored when the group becomes stable.
    pub(super) metadata: MemberMetadata,
    /// The member's parked `JoinGroup` request.
    awaiting_join: Option<Caller<JoinGroupRequest>>,
    /// The member's parked `SyncGroup` request.
    awaiting_sync: Option<Caller<SyncGroupRequest>>,
    /// Whether the member has yet to complete its first join. A new member may not know its id, so it cannot send
    /// heartbeats.
    pub(super) is_new: bool,
    /// Whether the member has sent `SyncGroup` in this generation.
    pub(super) has_synced: bool,
    /// Whether a heartbeat response has told the member to rejoin, and it has not done so yet.
    pub(super) is_told: bool,
    /// Whether the member has not had an assignment yet, and its client can wait for it (see [`super::held_responses`]).
    pub(super) may_hold_sync: bool,
}

impl Member {
    /// A member that is awaiting its first join response if there is a `caller`, and otherwise a stored one.
    pub(super) fn new(metadata: MemberMetadata, caller: Option<Caller<JoinGroupRequest>>) -> Self {
        let is_new = caller.is_some();
        Self {
            metadata,
            awaiting_join: caller,
            awaiting_sync: None,
            is_new,
            has_synced: !is_new,
            is_told: false,
            may_hold_sync: is_new,
        }
    }

    /// Describes a request of this member, which must be a consumer.
    pub(super) fn request<'a>(
        &'a self,
        group_id: &'a GroupId,
        connection: Option<Connection>,
        kind: ClassicKind,
    ) -> ClassicRequest<'a> {
        ClassicRequest {
            group_id,
            member_id: &self.metadata.member_id,
            connection,
            kind,
            session_timeout_ms: self.metadata.session_timeout,
            is_static: self.metadata.group_instance_id.is_some(),
            has_work: self.has_partitions(),
        }
    }

    /// Whether the last assignment of a consumer has any partitions.
    pub(super) fn has_partitions(&self) -> bool {
        assigns_topics(&self.metadata.assignment)
    }

    pub(super) fn is_awaiting_sync(&self) -> bool {
        self.awaiting_sync.is_some()
    }

    pub(super) fn is_awaiting_join(&self) -> bool {
        self.awaiting_join.is_some()
    }

    pub(super) fn has_parked_join(&self, to: ReplyTo) -> bool {
        self.awaiting_join.is_some_and(|caller| caller.to == to)
    }

    /// Whether the member is awaiting a join or sync response, and is therefore not expected to send heartbeats.
    pub(super) fn has_parked_request(&self) -> bool {
        self.awaiting_join.is_some() || self.awaiting_sync.is_some()
    }

    /// Returns the member's metadata for `protocol`. For a consumer, this is its encoded subscription.
    pub(super) fn subscription(&self, protocol: &str) -> &[u8] {
        let entry = self.metadata.supported_protocols.iter().find(|(name, _)| name == protocol);
        entry.map(|(_, bytes)| bytes.as_slice()).unwrap_or_default()
    }

    /// The names of the member's supported protocols, in order of preference.
    fn protocol_names(&self) -> impl Iterator<Item = &String> {
        self.metadata.supported_protocols.iter().map(|(name, _)| name)
    }

    /// The names of the member's supported protocols, without duplicates.
    fn distinct_protocol_names(&self) -> BTreeSet<&String> {
        self.protocol_names().collect()
    }

    pub(super) fn metadata_bytes(&self) -> usize {
        let metadata = &self.metadata;
        let protocol_sizes = metadata.supported_protocols.iter().map(|(name, bytes)| name.len() + bytes.len());
        metadata_bytes(&metadata.client_id, metadata.group_instance_id.as_deref(), protocol_sizes)
    }
}

/// The memory that a member takes without its assignment. Its member id starts with its instance id or its client id.
pub(super) fn metadata_bytes(
    client_id: &str,
    instance_id: Option<&str>,
    protocol_sizes: impl Iterator<Item = usize>,
) -> usize {
    let id_bytes = client_id.len() + instance_id.map_or(0, str::len);
    let protocol_bytes: usize = protocol_sizes.map(|bytes| bytes + size_of::<(String, Vec<u8>)>()).sum();
    size_of::<Member>() + 2 * id_bytes + protocol_bytes
}

/// The soft state of a classic group that has members or pending members.
#[derive(Debug, Default)]
pub(crate) struct LiveGroup {
    pub(super) state: ClassicGroupState,
    /// The wall-clock time at which the group entered its current state.
    pub(super) state_since: TimestampMs,
    /// Whether the current rebalance started from `Empty`, so that the initial rebalance delay applies.
    pub(super) is_initial_rebalance: bool,
    /// Whether a new member has joined since the initial rebalance delay was started or last extended.
    pub(super) new_member_added: bool,
    /// How much longer the initial rebalance delay may be extended.
    pub(super) remaining_delay_ms: i64,
    pub(super) protocol_type: String,
    pub(super) generation: i32,
    /// After a downgrade from a consumer group (KIP-848): each member's last epoch in that group. A member uses that
    /// epoch as its generation until it rejoins. The map is filled only if the downgrade needs a rebalance, and is
    /// cleared when the next join phase completes.
    pub(super) member_epochs: BTreeMap<MemberId, i32>,
    pub(super) protocol: Option<String>,
    pub(super) leader: Option<MemberId>,
    members: BTreeMap<MemberId, Member>,
    /// Maps each static member's instance id to its member id.
    static_members: BTreeMap<InstanceId, MemberId>,
    /// The number of members that support each protocol.
    protocol_member_counts: Counts<String>,
    /// The number of members awaiting a join response.
    awaiting_join_count: usize,
    metadata_bytes: usize,
    /// The member ids that were returned with `MEMBER_ID_REQUIRED` and have not joined yet (KIP-394).
    pub(super) pending_members: BTreeSet<MemberId>,
    pub(super) held_heartbeats: BTreeMap<MemberId, Caller<HeartbeatRequest>>,
    /// The topics that the members subscribe to in this generation.
    pub(super) subscription: Subscription,
    /// The holds that the members' assignments obey.
    pub(super) applied_holds: Holds,
    /// The members that were drained when this generation began.
    pub(super) drained: BTreeSet<MemberId>,
    /// The replies queued by the current decision. They are kept in the group so that `waiting_callers` still includes
    /// their recipients if the decision fails.
    pub(super) outbox: Vec<(ReplyTo, CheckedResponse)>,
    /// Recent decisions, for `explain`.
    pub(super) history: History,
    /// The state under which `LiveGroups` currently counts this group.
    pub(super) counted_state: Option<ClassicGroupState>,
}

impl LiveGroup {
    /// Builds the group from its record. Without a record, the group is empty as of the wall-clock time `now`.
    pub(super) fn from_record(stored: Option<&GroupMetadataValue>, now: TimestampMs) -> Self {
        let Some(stored) = stored else { return Self { state_since: now, ..Self::default() } };
        let mut group = Self {
            state_since: stored.current_state_timestamp,
            protocol_type: stored.protocol_type.clone(),
            generation: stored.generation,
            protocol: stored.protocol.clone(),
            leader: stored.leader.clone(),
            ..Self::default()
        };
        for metadata in &stored.members {
            group.state = ClassicGroupState::Stable;
            group.insert(Member::new(metadata.clone(), None));
        }
        group.update_subscription();
        group
    }

    /// Recomputes `subscription` from the members' metadata for the selected protocol.
    pub(super) fn update_subscription(&mut self) {
        self.subscription = match &self.protocol {
            Some(protocol) if self.protocol_type == CONSUMER => {
                Subscription::decode(self.members.values().map(|member| member.subscription(protocol)))
            }
            _ => Subscription::Nothing,
        };
    }

    /// Returns a record of the group's current state.
    pub(in crate::coordinator) fn to_record(&self) -> GroupMetadataValue {
        GroupMetadataValue {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            // Without a leader, the group rebalances after a restart. The holds may have ended by then.
            leader: self.leader.clone().filter(|_| self.applied_holds.is_empty()),
            current_state_timestamp: self.state_since,
            members: self.members.values().map(|member| member.metadata.clone()).collect(),
        }
    }

    pub(super) fn members(&self) -> &BTreeMap<MemberId, Member> {
        &self.members
    }

    pub(super) fn member_mut(&mut self, member_id: &str) -> Option<&mut Member> {
        self.members.get_mut(member_id)
    }

    /// Whether the group is empty and has no pending members, so that its soft state can be dropped.
    pub(super) fn is_idle(&self) -> bool {
        self.state == ClassicGroupState::Empty && self.members.is_empty() && self.pending_members.is_empty()
    }

    /// Whether the members are threads of Kafka Streams.
    pub(in crate::coordinator) fn is_streams_application(&self) -> bool {
        let mut protocols = self.protocol_member_counts.keys();
        self.protocol_type == CONSUMER && protocols.any(|protocol| protocol == STREAMS_PROTOCOL)
    }

    pub(super) fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    /// Returns the current member id of a static member.
    pub(super) fn static_member_id(&self, instance_id: &str) -> Option<&MemberId> {
        self.static_members.get(instance_id)
    }

    /// Checks that the member exists and, if an instance id is given, that the member has not been fenced.
    pub(super) fn check_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<&Member, ErrorCode> {
        if let Some(instance_id) = instance_id {
            let owner = self.static_member_id(instance_id).ok_or(ErrorCode::UnknownMemberId)?;
            if **owner != *member_id {
                return Err(ErrorCode::FencedInstanceId);
            }
        }
        self.members.get(member_id).ok_or(ErrorCode::UnknownMemberId)
    }

    /// Returns the generation that a member is expected to send: its entry in `member_epochs` after a downgrade, and
    /// otherwise the group's generation.
    pub(in crate::coordinator) fn generation_of(&self, member_id: &str) -> i32 {
        self.member_epochs.get(member_id).copied().unwrap_or(self.generation)
    }

    /// Whether a member may send requests with this generation.
    pub(super) fn accepts_generation(&self, member_id: &str, generation: i32) -> bool {
        generation == self.generation || generation == self.generation_of(member_id)
    }

    /// Whether a joining client has the group's protocol type and offers a protocol that all members support. An empty
    /// group accepts any client that gives a protocol type and at least one protocol.
    pub(super) fn supports<'a>(&self, protocol_type: &str, mut protocols: impl Iterator<Item = &'a str>) -> bool {
        if self.members.is_empty() {
            return !protocol_type.is_empty() && protocols.next().is_some();
        }
        protocol_type == self.protocol_type && protocols.any(|protocol| self.is_common(protocol))
    }

    /// Returns the protocols that all members support.
    pub(super) fn common_protocols(&self) -> Vec<&str> {
        self.protocol_member_counts.keys().map(String::as_str).filter(|protocol| self.is_common(protocol)).collect()
    }

    /// Whether all members support `protocol`.
    fn is_common(&self, protocol: &str) -> bool {
        self.protocol_member_counts.get(protocol) == Some(&self.members.len())
    }

    /// Selects the group's protocol by vote. Each member votes for its most preferred protocol among those that all
    /// members support. The leader's preference breaks ties.
    pub(super) fn select_protocol(&self) -> Option<String> {
        let vote_of = |member: &Member| member.protocol_names().find(|name| self.is_common(name)).cloned();
        let mut votes = BTreeMap::<String, usize>::new();
        for name in self.members.values().filter_map(vote_of) {
            *votes.entry(name).or_default() += 1;
        }
        let max_votes = votes.values().copied().max()?;
        let leader = self.leader.as_ref().and_then(|leader| self.members.get(leader));
        let mut leader_preferences = leader.into_iter().flat_map(Member::protocol_names);
        let winner = leader_preferences.find(|name| votes.get(*name) == Some(&max_votes));
        match winner {
            Some(name) => Some(name.clone()),
            None => votes.into_keys().next(),
        }
    }

    /// The group's rebalance timeout, which is the maximum over its members.
    pub(super) fn rebalance_timeout_ms(&self) -> i64 {
        self.members.values().map(|member| i64::from(member.metadata.rebalance_timeout)).max().unwrap_or(0)
    }

    /// The memory that the members take without their assignments.
    pub(super) fn metadata_bytes(&self) -> usize {
        self.metadata_bytes
    }

    pub(super) fn awaiting_join_count(&self) -> usize {
        self.awaiting_join_count
    }

    /// Whether every member is awaiting a join response and there are no pending members.
    pub(super) fn have_all_joined(&self) -> bool {
        self.awaiting_join_count == self.members.len() && self.pending_members.is_empty()
    }

    /// Adds a member. It becomes the leader if the group has none.
    pub(super) fn insert(&mut self, member: Member) {
        let member_id = member.metadata.member_id.clone();
        self.pending_members.remove(&member_id);
        self.leader.get_or_insert_with(|| member_id.clone());
        for name in member.distinct_protocol_names() {
            self.protocol_member_counts.increment(name);
        }
        if let Some(instance_id) = &member.metadata.group_instance_id {
            self.static_members.insert(instance_id.clone(), member_id.clone());
        }
        self.awaiting_join_count += usize::from(member.is_awaiting_join());
        self.metadata_bytes += member.metadata_bytes();
        self.members.insert(member_id, member);
    }

    /// Removes a member and returns it, along with any requests it has parked.
    pub(super) fn remove(&mut self, member_id: &str) -> Option<Member> {
        let member = self.members.remove(member_id)?;
        for name in member.distinct_protocol_names() {
            self.protocol_member_counts.decrement(name);
        }
        if let Some(instance_id) = &member.metadata.group_instance_id {
            self.static_members.remove(instance_id);
        }
        self.awaiting_join_count -= usize::from(member.is_awaiting_join());
        self.metadata_bytes -= member.metadata_bytes();
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    /// Modifies a member's metadata, possibly including its member id, and keeps the indexes and counters in sync.
    pub(super) fn modify_member(&mut self, member_id: &str, change: impl FnOnce(&mut MemberMetadata)) {
        let was_leader = self.is_leader(member_id);
        let Some(mut member) = self.remove(member_id) else { return };
        change(&mut member.metadata);
        if was_leader {
            self.leader = Some(member.metadata.member_id.clone());
        }
        self.insert(member);
    }

    /// Parks a member's `JoinGroup` request. Returns the previously parked request, if any.
    pub(super) fn park_join(
        &mut self,
        member_id: &str,
        caller: Caller<JoinGroupRequest>,
    ) -> Option<Caller<JoinGroupRequest>> {
        let member = self.members.get_mut(member_id)?;
        member.is_told = false;
        let previous_caller = member.awaiting_join.replace(caller);
        self.awaiting_join_count += usize::from(previous_caller.is_none());
        previous_caller
    }

    /// Takes a member's parked `JoinGroup` request, which must then be given a response.
    pub(super) fn take_join(&mut self, member_id: &str) -> Option<Caller<JoinGroupRequest>> {
        let member = self.members.get_mut(member_id)?;
        let caller = member.awaiting_join.take()?;
        self.awaiting_join_count -= 1;
        Some(caller)
    }

    /// Parks a member's `SyncGroup` request. Returns the previously parked request, if any.
    pub(super) fn park_sync(
        &mut self,
        member_id: &str,
        caller: Caller<SyncGroupRequest>,
    ) -> Option<Caller<SyncGroupRequest>> {
        let member = self.members.get_mut(member_id)?;
        member.awaiting_sync.replace(caller)
    }

    /// Takes a member's parked `SyncGroup` request, which must then be given a response.
    pub(super) fn take_sync(&mut self, member_id: &str) -> Option<Caller<SyncGroupRequest>> {
        let member = self.members.get_mut(member_id)?;
        member.awaiting_sync.take()
    }

    /// Elects a new leader if the current one has not rejoined. Returns `false` if no member has joined.
    pub(super) fn elect_leader(&mut self) -> bool {
        let has_joined = |member_id: &MemberId| self.members.get(member_id).is_some_and(Member::is_awaiting_join);
        if self.leader.as_ref().is_some_and(has_joined) {
            return true;
        }
        let Some(leader) = self.members.keys().find(|member_id| has_joined(member_id)).cloned() else { return false };
        self.leader = Some(leader);
        true
    }

    /// Sets each member's assignment to `assignment(member_id)`.
    pub(super) fn set_assignments(&mut self, assignment: impl Fn(&str) -> Vec<u8>) {
        for (member_id, member) in &mut self.members {
            member.metadata.assignment = assignment(member_id);
        }
    }

    /// Returns all callers still waiting for a reply: those with parked requests and those with queued replies.
    pub(super) fn waiting_callers(&self) -> impl Iterator<Item = ReplyTo> {
        let parked_callers = self.members.values().flat_map(|member| {
            [member.awaiting_join.map(|caller| caller.to), member.awaiting_sync.map(|sync_caller| sync_caller.to)]
        });
        let held = self.held_heartbeats.values().map(|caller| caller.to);
        parked_callers.flatten().chain(held).chain(self.outbox.iter().map(|(to, _)| *to))
    }
}
