//! Online migration of a group between the classic protocol and KIP-848, one member at a time, as allowed by
//! `group.consumer.migration.policy` (Kafka's `convertToConsumerGroup` and `convertToClassicGroup`).

use std::sync::Arc;

use streamkeeper_base::config::MigrationPolicy;
use streamkeeper_base::types::{CollectMap, ErrorCode, GroupId, MetadataImage, TimestampMs, TopicName};
use streamkeeper_protocol::consumer::{assigned_partitions, has_user_data, subscription};
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;

use crate::coordinator::classic::records::{GroupMetadataValue, MemberMetadata};
use crate::coordinator::consumer::classic_members::{ClassicMember, partitions_by_id, upgraded_member_records};
use crate::coordinator::consumer::records::{
    ClassicMemberMetadata, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
};
use crate::coordinator::consumer::{self, ConsumerGroup, ConsumerGroupState, Partitions};
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::epochs::FIRST_EPOCH;
use crate::coordinator::members::{GroupRecords, TargetMetadata, timers};
use crate::coordinator::{ClassicGroupState, Coordinator, GroupError, Record, Soft, classic};
use crate::{Decision, Env, RequestContext};

// Reasons why a classic group cannot be upgraded.
const NOT_CONSUMER_PROTOCOL: &str = "the group does not use the consumer embedded protocol";
const MALFORMED: &str = "the embedded consumer protocol is malformed";
const USER_DATA: &str =
    "its assignor adds user data to the assignments. Stop all members first, or use an assignor such as range";

/// Upgrades a non-empty classic group to a consumer group when a KIP-848 member joins. If the join is rejected, the
/// group stays classic.
pub(super) fn upgrade(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    context: &RequestContext<ConsumerGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let group_id = GroupId::from(&*context.request.group_id);
    let (group, mut records) = match to_consumer_group(soft, env, &group_id) {
        Ok(upgraded) => upgraded,
        Err(reason) => {
            let text = format!("Cannot upgrade classic group {group_id} to consumer group because {reason}.");
            let error = GroupError::new(ErrorCode::GroupIdNotFound, text);
            // librdkafka reports only the error code, which says that the group does not exist.
            if let Some(history) = soft.classic.history_mut(&group_id) {
                history.record_rejected_join(env.now, &context.request.member_id, &error);
            }
            return consumer::heartbeat::decide(coordinator, soft, env, context, Err(error));
        }
    };
    let mut decision = consumer::heartbeat::decide(coordinator, soft, env, context, Ok(Some(&group)));
    let was_rejected = decision.records.is_empty();
    if was_rejected {
        return decision;
    }
    records.append(&mut decision.records);
    decision.records = records;
    // Fail the parked requests of the classic group, so that their members rejoin and reach the consumer group.
    decision.replies.extend(classic::groups::unload_for_conversion(soft, &group_id));
    timers::arm_all(soft, env, &group_id, &group);
    soft.loaded_at = Some(env.now);
    decision
}

/// Builds the consumer group that replaces a classic group, and its records. Fails with the reason if the group cannot
/// be upgraded.
fn to_consumer_group(soft: &Soft, env: &Env, group_id: &GroupId) -> Result<(ConsumerGroup, Vec<Record>), &'static str> {
    let live_group = soft.classic.get(group_id).ok_or(NOT_CONSUMER_PROTOCOL)?;
    let stored = live_group.to_record();
    if stored.protocol_type != CONSUMER {
        return Err(NOT_CONSUMER_PROTOCOL);
    }
    if !matches!(
        env.config.group_consumer_migration_policy.value(),
        MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional
    ) {
        return Err("online upgrade is disabled (group.consumer.migration.policy)");
    }
    let size_max = usize::try_from(env.config.group_consumer_max_size).unwrap_or(usize::MAX);
    if stored.members.len() > size_max {
        return Err("the group size exceeds the consumer group maximum size (group.consumer.max.size)");
    }

    let epoch = stored.generation.max(FIRST_EPOCH);
    let assignments = stored.members.iter().map(|member| last_assignment(member, &env.image));
    let assignments: Vec<Partitions> = assignments.collect::<Result<_, _>>()?;
    let mut all_assigned = Partitions::default();
    for assigned in &assignments {
        all_assigned.extend(assigned);
    }
    let mut records = Vec::new();
    for (member, assigned) in stored.members.iter().zip(&assignments) {
        let (metadata, owned) = to_consumer_member(member, stored.protocol.as_deref(), &env.image)?;
        // A cooperative assignor leaves a moving partition out of all assignments until its owner has revoked it.
        let revoking = owned.difference(&all_assigned);
        let member_epoch = live_group.generation_of(&member.member_id).max(FIRST_EPOCH);
        records.extend(upgraded_member_records(
            group_id,
            &member.member_id,
            metadata,
            assigned,
            &revoking,
            member_epoch,
        ));
    }
    if !env.limits.fits(&records) {
        return Err("the group is too large to convert");
    }
    let mut group = ConsumerGroup::default();
    for record in &records {
        group.apply(record);
    }

    // If the group is stable and fully assigned, store the current metadata hash of its subscribed topics, so that a
    // static member can change its protocol without a new assignment. A hash of 0 forces a new assignment.
    let is_stable = soft.classic.state_of(group_id) == ClassicGroupState::Stable;
    let metadata_hash = if is_stable { group.hash_if_fully_assigned(&env.image).unwrap_or(0) } else { 0 };
    let target = TargetMetadata { assignment_epoch: epoch, assignment_timestamp: TimestampMs(0) };
    let group_records = [
        Record::ConsumerGroupMetadata {
            group: group_id.clone(),
            value: Some(ConsumerGroupMetadataValue { epoch, metadata_hash }),
        },
        ConsumerGroup::target_metadata_record(group_id, target),
    ];
    for record in group_records {
        group.apply(&record);
        records.push(record);
    }
    Ok((group, records))
}

/// The partitions that the leader last assigned to the member.
fn last_assignment(member: &MemberMetadata, image: &MetadataImage) -> Result<Partitions, &'static str> {
    let assignment = member.assignment.clone().into();
    if has_user_data(&assignment) {
        return Err(USER_DATA);
    }
    match assigned_partitions(&assignment) {
        Some(assigned) => Ok(partitions_by_id(&assigned, image)),
        None if assignment.is_empty() => Ok(Partitions::default()),
        None => Err(MALFORMED),
    }
}

/// Converts a classic member to consumer group member metadata and the partitions that it owned when it last joined.
fn to_consumer_member(
    member: &MemberMetadata,
    protocol: Option<&str>,
    image: &MetadataImage,
) -> Result<(ConsumerGroupMemberMetadataValue, Partitions), &'static str> {
    let selected_metadata = protocol.and_then(|protocol| protocol_metadata(member, protocol));
    let bytes = selected_metadata.or_else(|| member.supported_protocols.first().map(|(_, encoded)| encoded.as_slice()));
    let member_subscription = bytes.and_then(subscription).ok_or(MALFORMED)?;
    let metadata = ConsumerGroupMemberMetadataValue {
        instance_id: member.group_instance_id.clone(),
        rack_id: member_subscription.rack_id,
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        subscribed_topic_names: Arc::new(member_subscription.topics.into_iter().map(TopicName::from).collect()),
        subscribed_topic_regex: None,
        rebalance_timeout_ms: member.rebalance_timeout,
        server_assignor: None,
        classic_member_metadata: Some(ClassicMemberMetadata {
            session_timeout_ms: member.session_timeout,
            supported_protocols: member.supported_protocols.clone(),
        }),
    };
    Ok((metadata, partitions_by_id(&member_subscription.owned, image)))
}

/// The member's encoded subscription for a protocol (an assignor), if it supports that protocol.
fn protocol_metadata<'a>(member: &'a MemberMetadata, protocol: &str) -> Option<&'a [u8]> {
    let mut protocols = member.supported_protocols.iter();
    protocols.find(|(name, _)| name == protocol).map(|(_, metadata)| metadata.as_slice())
}

/// Downgrades a consumer group to a classic group if only classic members remain after `records`, the migration policy
/// allows it and the members fit in `group.max.size` and in one decision. In that case, `records` is replaced by the
/// records of the downgrade.
///
/// The members keep their partitions and can continue to commit. They must rejoin, unless the only change is that a
/// static member of a stable group switched its protocol.
pub(in crate::coordinator) fn downgrade(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &mut Env,
    records: &mut Vec<Record>,
) {
    let is_member_record = |record: &&Record| matches!(record, Record::ConsumerGroupMemberMetadata { .. });
    let Some(group_id) = records.iter().find(is_member_record).map(|record| record.group().clone()) else { return };
    let Some(group) = coordinator.consumer_group(&group_id) else { return };
    let Some(remaining) = group.remaining_if_all_classic(records) else { return };
    if !matches!(
        env.config.group_consumer_migration_policy.value(),
        MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional
    ) {
        return;
    }
    let members: Vec<MemberMetadata> = remaining.classic_members(&env.image).map(to_classic_member).collect();
    if members.len() > usize::try_from(env.config.group_max_size).unwrap_or(usize::MAX) {
        return;
    }

    let protocol = first_common_protocol(&members);
    // In a consumer group, each classic member uses the first protocol in its own list. The assignment can be kept only
    // if every member already uses the protocol selected for the classic group.
    let uses_protocol =
        |member: &MemberMetadata| member.supported_protocols.first().map(|(name, _)| name) == protocol.as_ref();
    let keeps_assignment = remaining.epoch() == group.epoch()
        && remaining.state() == ConsumerGroupState::Stable
        && members.iter().all(uses_protocol);
    // Omitting the leader makes the group rebalance, even after a restart.
    let leader = if keeps_assignment { members.first().map(|member| member.member_id.clone()) } else { None };
    let member_epochs =
        members.iter().map(|member| (member.member_id.clone(), remaining.epoch_of(&member.member_id))).collect_map();
    let value = GroupMetadataValue {
        protocol_type: CONSUMER.to_owned(),
        // The generation is the highest of the member epochs and the group epoch before `records`. If a leave in
        // `records` bumps the group epoch, the new epoch is ignored because no member has seen it.
        generation: member_epochs.values().copied().fold(group.epoch(), i32::max),
        protocol,
        leader,
        current_state_timestamp: env.wall(),
        members,
    };

    let mut downgrade = group.tombstones(&group_id);
    downgrade.push(Record::GroupMetadata { group: group_id.clone(), value: Some(value.clone()) });
    if !env.limits.fits(&downgrade) {
        return;
    }
    *records = downgrade;
    for member_id in group.member_ids() {
        timers::end_session(soft, &group_id, member_id);
    }
    soft.consumers.remove(&group_id);
    classic::groups::load_downgraded(coordinator, soft, env, &group_id, &value, member_epochs);
}

fn to_classic_member(member: ClassicMember<'_>) -> MemberMetadata {
    let ClassicMember { member_id, metadata, classic, assignment } = member;
    MemberMetadata {
        member_id: member_id.clone(),
        group_instance_id: metadata.instance_id.clone(),
        client_id: metadata.client_id.clone(),
        client_host: metadata.client_host.clone(),
        rebalance_timeout: metadata.rebalance_timeout_ms,
        session_timeout: classic.session_timeout_ms,
        supported_protocols: classic.supported_protocols.clone(),
        assignment,
    }
}

/// The first protocol that all members support, in the order of the members and their preferences.
fn first_common_protocol(members: &[MemberMetadata]) -> Option<String> {
    let is_supported_by_all = |name: &String| members.iter().all(|member| protocol_metadata(member, name).is_some());
    let mut offered = members.iter().flat_map(|member| &member.supported_protocols).map(|(name, _)| name);
    offered.find(|name| is_supported_by_all(name)).cloned()
}
