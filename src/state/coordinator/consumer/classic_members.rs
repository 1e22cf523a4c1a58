//! Members of a consumer group that use the classic protocol during an online migration (KIP-848; Kafka's
//! `classicGroupJoinToConsumerGroup` and related methods).
//!
//! To such a member, the group looks like a classic group led by another member, and its member epoch serves as the
//! generation. The member rejoins whenever it has partitions to revoke or receive. It acknowledges a revocation by
//! omitting the partitions from the owned partitions in its `JoinGroup` request.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, MetadataImage, TopicId, TopicName, TopicPartition};
use streamkeeper_protocol::consumer::{assignment_for, subscription};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse,
};

use super::heartbeat::{new_member_id, update_member};
use super::holds::{drains_hash, unpaused};
use super::member::MemberRequest;
use super::reconcile::MemberState;
use super::records::{
    ClassicMemberMetadata, ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
};
use super::subscription::SubscribedTopics;
use super::{AssignedPartitions, ConsumerGroup, Partitions};
use crate::coordinator::members::classic_requests::{self, CONSUMER, MEMBER_ID_REQUIRED_SINCE};
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::presence::{ClassicKind, ClassicRequest};
use crate::coordinator::members::schedule::is_interval_over;
use crate::coordinator::members::{GroupRecords, leave, lookup, static_members, timers};
use crate::coordinator::{Coordinator, GroupError, Record, Soft};
use crate::{Connection, Decision, Env, RequestContext};

/// The reason a `JoinGroup` request did not add or update a member.
pub(in crate::coordinator) enum JoinError {
    /// The client must join again with this member id.
    MemberIdRequired(String),
    /// The response has this error code and no member id.
    Rejected(ErrorCode),
}

impl From<GroupError> for JoinError {
    fn from(error: GroupError) -> Self {
        Self::Rejected(error.code)
    }
}

/// A member that uses the classic protocol, with what a classic group stores about it.
pub(in crate::coordinator) struct ClassicMember<'a> {
    pub(in crate::coordinator) member_id: &'a MemberId,
    pub(in crate::coordinator) metadata: &'a ConsumerGroupMemberMetadataValue,
    pub(in crate::coordinator) classic: &'a ClassicMemberMetadata,
    /// All partitions that the member may still be reading, including those pending revocation, in encoded form.
    pub(in crate::coordinator) assignment: Vec<u8>,
}

/// Handles `JoinGroup`: adds a classic member to the group, or advances its reconciliation.
pub(in crate::coordinator) fn join(
    coordinator: &Coordinator,
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<JoinGroupRequest>,
) -> Result<(JoinGroupResponse, Vec<Record>), JoinError> {
    let request = &context.request;
    let instance_id = request.group_instance_id.as_deref();
    let is_id_generated = request.member_id.is_empty();
    let member_id = if is_id_generated { new_member_id(env) } else { request.member_id.to_string() };
    lookup::check_size(group, env.config.group_consumer_max_size, &member_id, instance_id)?;
    let Some(join) = parse_join(group, &env.image, context, &member_id) else {
        return Err(JoinError::Rejected(ErrorCode::InconsistentGroupProtocol));
    };
    if is_id_generated && instance_id.is_none() && context.version >= MEMBER_ID_REQUIRED_SINCE {
        return Err(JoinError::MemberIdRequired(member_id));
    }
    if !is_id_generated && let Some(instance_id) = instance_id {
        static_members::check_not_fenced(&group.instances, instance_id, &member_id)?;
    }
    let owns_partitions = join.owned.as_ref().is_some_and(|owned| !owned.is_empty());
    if owns_partitions && !group.members.contains_key(&*member_id) {
        // The member was fenced, and its partitions may have new owners. The error makes the member drop its partitions
        // before it rejoins.
        return Err(JoinError::Rejected(ErrorCode::UnknownMemberId));
    }

    let protocol = request.protocols.first().map(|protocol| protocol.name.clone());
    let group_id = GroupId::from(&*request.group_id);
    let (heartbeat_response, decision) = update_member(coordinator, soft, env, group_id.clone(), Some(group), &join)?;
    assert!(decision.effects.is_empty(), "a classic join offloads nothing");

    // The member must send `SyncGroup` within its rebalance timeout.
    let rebalance = timers::rebalance(&group_id, &MemberId::from(&*member_id));
    timers::arm(&mut soft.timers, rebalance, env.now, classic_requests::rebalance_timeout_ms(context));

    let response = message!(JoinGroupResponse {
        generation_id: heartbeat_response.member_epoch,
        protocol_type: Some(CONSUMER.into()),
        protocol_name: protocol,
        member_id: member_id.as_str().into(),
    });
    Ok((response, decision.records))
}

/// Parses a `JoinGroup` request. Returns `None` if the sender is not a consumer, its subscription is malformed, or it
/// has no protocol in common with the classic members. As in Kafka, those members include a rejoining sender itself,
/// with the protocols of its previous join.
fn parse_join(
    group: &ConsumerGroup,
    image: &MetadataImage,
    context: &RequestContext<JoinGroupRequest>,
    member_id: &str,
) -> Option<MemberRequest> {
    let request = &context.request;
    if *request.protocol_type != *CONSUMER {
        return None;
    }
    let preferred_protocol = request.protocols.first()?;
    let member_subscription = subscription(&preferred_protocol.metadata)?;

    // One protocol must be common to all classic members, or they could not form a group after a downgrade.
    let mut common_protocols: BTreeSet<&str> = request.protocols.iter().map(|protocol| &*protocol.name).collect();
    for other in group.members.values().filter_map(|metadata| metadata.classic_member_metadata.as_ref()) {
        let offered = other.supported_protocols.iter().map(|(name, _)| name.as_str());
        common_protocols = offered.filter(|name| common_protocols.contains(name)).collect();
    }
    if common_protocols.is_empty() {
        return None;
    }

    Some(MemberRequest {
        connection: context.connection,
        member_id: member_id.to_owned(),
        is_id_generated: request.member_id.is_empty(),
        member_epoch: JOIN_EPOCH,
        instance_id: request.group_instance_id.as_deref().map(str::to_owned),
        rack_id: member_subscription.rack_id,
        client_id: context.client_id.clone(),
        authorizer: context.authorizer.clone(),
        client_host: context.client_host.clone(),
        rebalance_timeout_ms: Some(classic_requests::rebalance_timeout_ms(context)),
        topic_names: Some(member_subscription.topics.into_iter().map(TopicName::from).collect()),
        regex: Some(String::new()),
        server_assignor: None,
        owned: Some(partitions_by_id(&member_subscription.owned, image)),
        classic: Some(ClassicMemberMetadata {
            session_timeout_ms: request.session_timeout_ms,
            supported_protocols: classic_requests::protocols(request),
        }),
    })
}

/// Converts partitions keyed by topic name to partitions keyed by topic id. Deleted topics are omitted.
pub(in crate::coordinator) fn partitions_by_id(
    by_name: &BTreeMap<String, Vec<i32>>,
    image: &MetadataImage,
) -> Partitions {
    let mut partitions = Partitions::default();
    for (topic, indexes) in by_name {
        if let Some(topic) = image.topic(topic) {
            partitions.insert_all(&topic.id, indexes.iter().copied());
        }
    }
    partitions
}

/// Encodes a member's assigned partitions in the classic consumer protocol.
fn encode_assignment(assigned: &AssignedPartitions, member: &ClassicMemberMetadata, image: &MetadataImage) -> Vec<u8> {
    let mut by_name: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, partition, _) in assigned.iter() {
        if let Some(name) = image.topic_name(*topic) {
            by_name.entry(name).or_default().push(partition);
        }
    }
    let metadata = member.supported_protocols.first().map(|(_, bytes)| bytes.as_slice());
    assignment_for(metadata.unwrap_or_default(), &by_name)
}

/// Handles `SyncGroup` by returning the member's current assignment, unless that is already out of date.
pub(in crate::coordinator) fn sync(
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<SyncGroupRequest>,
) -> Result<SyncGroupResponse, ErrorCode> {
    let request = &context.request;
    let instance_id = request.group_instance_id.as_deref();
    let (member_id, classic) = validate_member(group, &request.member_id, instance_id, request.generation_id)?;
    // If the member joined before the upgrade, the classic group may have selected any of its protocols.
    let protocols = || classic.supported_protocols.iter().map(|(name, _)| name.as_str());
    let protocol =
        protocols().find(|name| request.protocol_name.as_deref() == Some(*name)).or_else(|| protocols().next());
    if !classic_requests::has_protocol(request, CONSUMER, protocol) {
        return Err(ErrorCode::InconsistentGroupProtocol);
    }

    let group_id = GroupId::from(&*request.group_id);
    // A member that is behind the assignment epoch must rejoin. A revoking member is exempt: it is always behind, and
    // it needs this response to learn what to revoke.
    if group.epoch_of(member_id) < group.assignment_epoch() && !group.is_revoking(member_id) {
        arm_join_timeout(group, soft, env, &group_id, member_id);
        return Err(ErrorCode::RebalanceInProgress);
    }

    soft.timers.cancel(&timers::rebalance(&group_id, member_id));
    renew(group, soft, env, (&group_id, member_id), classic, context.connection, ClassicKind::Rebalance);
    if must_rejoin(group, soft, env, &group_id, member_id) {
        arm_join_timeout(group, soft, env, &group_id, member_id);
    }

    let assignment = match group.current.get(member_id) {
        Some(current) => encode_assignment(&current.assigned_partitions, classic, &env.image),
        None => Vec::new(),
    };
    Ok(message!(SyncGroupResponse {
        protocol_type: Some(CONSUMER.into()),
        protocol_name: protocol.map(Into::into),
        assignment: assignment.into(),
    }))
}

/// Handles `Heartbeat`. Returns `REBALANCE_IN_PROGRESS` if the member must rejoin.
pub(in crate::coordinator) fn heartbeat(
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<HeartbeatRequest>,
) -> Result<(), ErrorCode> {
    let request = &context.request;
    let instance_id = request.group_instance_id.as_deref();
    let (member_id, classic) = validate_member(group, &request.member_id, instance_id, request.generation_id)?;
    let group_id = GroupId::from(&*request.group_id);
    renew(group, soft, env, (&group_id, member_id), classic, context.connection, ClassicKind::Heartbeat);
    if !must_rejoin(group, soft, env, &group_id, member_id) {
        return Ok(());
    }
    arm_join_timeout(group, soft, env, &group_id, member_id);
    Err(ErrorCode::RebalanceInProgress)
}

fn renew(
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &Env,
    (group_id, member_id): (&GroupId, &MemberId),
    classic: &ClassicMemberMetadata,
    connection: Option<Connection>,
    kind: ClassicKind,
) {
    let session_timeout_ms = classic.session_timeout_ms;
    timers::renew_classic_session(soft, env, group_id, member_id, session_timeout_ms);
    let is_static = group.members.get(member_id).is_some_and(|member| member.instance_id.is_some());
    let has_work = group.current_of(member_id).has_work();
    let request = ClassicRequest { group_id, member_id, connection, kind, session_timeout_ms, is_static, has_work };
    soft.presence.on_classic_request(&mut soft.timers, env, request);
}

/// Looks up the sender of a request. Fails unless it is a classic member whose epoch matches `generation`.
fn validate_member<'a>(
    group: &'a ConsumerGroup,
    member_id: &str,
    instance_id: Option<&str>,
    generation: i32,
) -> Result<(&'a MemberId, &'a ClassicMemberMetadata), ErrorCode> {
    if let Some(instance_id) = instance_id {
        static_members::check_not_fenced(&group.instances, instance_id, member_id).map_err(|error| error.code)?;
    }
    let (member_id, metadata) = group.members.get_key_value(member_id).ok_or(ErrorCode::UnknownMemberId)?;
    let classic = metadata.classic_member_metadata.as_ref().ok_or(ErrorCode::UnknownMemberId)?;
    if generation == group.epoch_of(member_id) { Ok((member_id, classic)) } else { Err(ErrorCode::IllegalGeneration) }
}

/// Whether the member must rejoin to advance its epoch, revoke partitions or receive newly released ones.
///
/// A new group epoch alone does not make the member rejoin. Until that epoch has a target assignment, a rejoin would
/// revoke the member's partitions needlessly (KAFKA-20272).
fn must_rejoin(group: &ConsumerGroup, soft: &Soft, env: &Env, group_id: &GroupId, member_id: &MemberId) -> bool {
    let Some(current) = group.current.get(member_id) else { return true };
    if current.member_epoch < group.assignment_epoch() || assignment_awaits_join(group, soft, env, group_id) {
        return true;
    }
    let is_unreleased = |(topic, partition): (&TopicId, i32)| {
        !current.assigned_partitions.contains(topic, partition) && !group.holders.of(topic, partition).is_empty()
    };
    let target = group.target_of(member_id).map(|target| unpaused(target, env, group_id));
    match MemberState::from_byte(current.state) {
        // Only holds change the target within an epoch. A rejoin cannot get the topics that the member has dropped.
        MemberState::Stable => {
            group.epoch() == group.assignment_epoch()
                && target.is_some_and(|target| !current.assigned_partitions.equals(&target))
        }
        // Each rejoin interrupts the member, so wait until it can get all of its new partitions at once.
        MemberState::UnreleasedPartitions => target.is_none_or(|target| !target.iter().any(is_unreleased)),
        MemberState::UnrevokedPartitions | MemberState::Unknown => true,
    }
}

/// Whether a target assignment is due and no KIP-848 member is present to trigger it with a heartbeat. Only a
/// `JoinGroup` can then trigger it (KAFKA-21431, KAFKA-21458).
fn assignment_awaits_join(group: &ConsumerGroup, soft: &Soft, env: &Env, group_id: &GroupId) -> bool {
    let drains_hash = drains_hash(env, group_id);
    let checked = soft.consumers.get(group_id).map(|soft| (soft.topics_version, soft.drains_hash));
    let hash = || SubscribedTopics { group, resolved_regex: None }.metadata_hash(&env.image, &[], None) ^ drains_hash;
    let has_same_topics = checked == Some((Some(env.image.topics_version), drains_hash))
        || group.metadata.stored().is_some_and(|stored| stored.metadata_hash == hash());
    if group.epoch() <= group.assignment_epoch() && has_same_topics {
        return false;
    }
    let interval_ms = group.assignment_interval_ms(&group_config(env, group_id));
    let is_classic_or_away = |id: &MemberId| group.is_classic_member(id) || group.epoch_of(id) == LEAVE_STATIC_EPOCH;
    is_interval_over(group.assignment_timestamp(), interval_ms, env.wall())
        && group.members.keys().all(is_classic_or_away)
}

/// Starts the rebalance timeout within which the member must rejoin, unless it is already running.
fn arm_join_timeout(group: &ConsumerGroup, soft: &mut Soft, env: &Env, group_id: &GroupId, member_id: &MemberId) {
    let key = timers::rebalance(group_id, member_id);
    if soft.timers.deadline(&key).is_none() {
        let timeout_ms = group.members.get(member_id).expect("the member has been validated").rebalance_timeout_ms;
        timers::arm(&mut soft.timers, key, env.now, timeout_ms);
    }
}

/// Handles `LeaveGroup`. Returns one error code per leaving member.
pub(in crate::coordinator) fn leave(
    group: &ConsumerGroup,
    soft: &mut Soft,
    env: &Env,
    group_id: &GroupId,
    identities: &[MemberIdentity],
) -> (Vec<ErrorCode>, Decision<Coordinator>) {
    let mut codes = Vec::new();
    let mut leaving = BTreeSet::new();
    for identity in identities {
        match leaving_member(group, identity) {
            Ok(member_id) => {
                leaving.insert(member_id);
                codes.push(ErrorCode::None);
            }
            Err(code) => codes.push(code),
        }
    }

    let mut remaining = Cow::Borrowed(group);
    let mut decision = Decision::empty();
    for member_id in &leaving {
        let records = leave::fence_member(&*remaining, soft, env, group_id, member_id);
        if leaving.len() > 1 {
            // Update `remaining` for the next member, but skip the record with the new group epoch. Every removal then
            // writes the same epoch, so the request bumps it only once.
            for record in records.iter().filter(|record| !matches!(record, Record::ConsumerGroupMetadata { .. })) {
                remaining.to_mut().apply(record);
            }
        }
        decision.records.extend(records);
    }
    (codes, decision)
}

/// Looks up a leaving member, which may use either protocol.
fn leaving_member<'a>(group: &'a ConsumerGroup, identity: &MemberIdentity) -> Result<&'a MemberId, ErrorCode> {
    let member_id = match identity.group_instance_id.as_deref() {
        // An admin client can remove a static member by its instance id alone.
        Some(instance_id) if identity.member_id.is_empty() => group.instances.get(instance_id),
        Some(instance_id) => {
            let owner = static_members::check_not_fenced(&group.instances, instance_id, &identity.member_id);
            Some(owner.map_err(|error| error.code)?)
        }
        None => group.members.get_key_value(&*identity.member_id).map(|(member_id, _)| member_id),
    };
    member_id.ok_or(ErrorCode::UnknownMemberId)
}

/// The records of a member of a classic group that is being upgraded. Its target is what it has been assigned.
pub(in crate::coordinator) fn upgraded_member_records(
    group_id: &GroupId,
    member_id: &MemberId,
    metadata: ConsumerGroupMemberMetadataValue,
    assigned: &Partitions,
    revoking: &Partitions,
    epoch: i32,
) -> [Record; 3] {
    let state = if revoking.is_empty() { MemberState::Stable } else { MemberState::UnrevokedPartitions };
    let current = ConsumerGroupCurrentMemberAssignmentValue {
        member_epoch: epoch,
        previous_member_epoch: epoch,
        state: state.to_byte(),
        assigned_partitions: AssignedPartitions::at_epoch(assigned, epoch),
        partitions_pending_revocation: AssignedPartitions::at_epoch(revoking, epoch),
    };
    [
        Record::ConsumerGroupMemberMetadata {
            group: group_id.clone(),
            member: member_id.clone(),
            value: Some(metadata),
        },
        ConsumerGroup::target_record(group_id, member_id, assigned.clone()),
        ConsumerGroup::current_record(group_id, member_id, current),
    ]
}

impl ConsumerGroup {
    /// Returns the hash of the subscribed topics. Returns `None` unless each of their partitions is assigned to exactly
    /// one subscriber.
    pub(in crate::coordinator) fn hash_if_fully_assigned(&self, image: &MetadataImage) -> Option<i64> {
        let topics = SubscribedTopics { group: self, resolved_regex: None };
        let mut assigned = Partitions::default();
        for (member_id, metadata) in &self.members {
            let target = self.target_of(member_id)?;
            for (topic_id, partition) in target.iter() {
                let is_valid = image.has_partition(TopicPartition { topic_id: *topic_id, partition })
                    && topics.is_subscribed(metadata, image, *topic_id);
                if !is_valid {
                    return None;
                }
                let is_first_owner = assigned.insert(topic_id, partition);
                if !is_first_owner {
                    return None;
                }
            }
        }
        let subscribed = self.name_subscribers.keys().filter_map(|name| image.topic(name));
        let count: usize = subscribed.map(|topic| usize::try_from(topic.partition_count).unwrap_or(0)).sum();
        if assigned.len() != count {
            return None;
        }
        Some(topics.metadata_hash(image, &[], None))
    }

    /// Returns the group as it will be after `records`, provided that it still has members and all of them are classic.
    pub(in crate::coordinator) fn remaining_if_all_classic(&self, records: &[Record]) -> Option<Self> {
        if !self.may_become_all_classic(records) {
            return None;
        }
        let mut remaining = self.clone();
        for record in records {
            remaining.apply(record);
        }
        let is_all_classic = !remaining.is_empty() && remaining.classic_member_count == remaining.members.len();
        is_all_classic.then_some(remaining)
    }

    /// A cheap test that avoids cloning the group if `records` cannot leave it with only classic members.
    fn may_become_all_classic(&self, records: &[Record]) -> bool {
        let mut removed_count = 0;
        let mut writes_classic_member = false;
        for record in records {
            let Record::ConsumerGroupMemberMetadata { value, .. } = record else { continue };
            match value {
                Some(metadata) => writes_classic_member |= metadata.classic_member_metadata.is_some(),
                None => removed_count += 1,
            }
        }

        // Even without a tombstone, one non-classic member can disappear, because a classic join can overwrite it.
        let removed_count_max = usize::max(removed_count, 1);
        let non_classic_count = self.members.len() - self.classic_member_count;
        let has_classic_member = self.classic_member_count > 0 || writes_classic_member;
        has_classic_member && non_classic_count <= removed_count_max
    }

    /// The members that use the classic protocol.
    pub(in crate::coordinator) fn classic_members(
        &self,
        image: &MetadataImage,
    ) -> impl Iterator<Item = ClassicMember<'_>> {
        self.members.iter().filter_map(move |(member_id, metadata)| {
            let classic = metadata.classic_member_metadata.as_ref()?;
            let current = self.current_of(member_id).into_owned();
            let mut held = current.assigned_partitions;
            for (topic, partition, epoch) in current.partitions_pending_revocation.iter() {
                held.insert(topic, partition, epoch);
            }
            let assignment = encode_assignment(&held, classic, image);
            Some(ClassicMember { member_id, metadata, classic, assignment })
        })
    }
}
