//! Handles `ShareGroupHeartbeat`. All validation comes first. An accepted heartbeat then updates, in order, the member
//! metadata, the group epoch, the target assignment and the member's current assignment.

use super::group::{Subscriptions, subscribed_topics};
use super::records::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
    ShareGroupTargetAssignmentMemberValue, ShareGroupTargetAssignmentMetadataValue,
};
use super::{Partitions, ShareGroup, SoftGroup, assignor, find, find_existing, leave, offsets};
use crate::protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH};
use crate::protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use crate::protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use crate::protocol::{is_share_member_id, message, wire_uuid};
use crate::state::coordinator::members::config::group_config;
use crate::state::coordinator::members::epochs::{self, unknown_member};
use crate::state::coordinator::members::history::{Cause, HistoryEntry};
use crate::state::coordinator::members::schedule::is_interval_over;
use crate::state::coordinator::members::timers;
use crate::state::coordinator::{Coordinator, GroupError, GroupType, Record, Soft};
use crate::state::{Decision, Env, RequestContext};
use crate::types::{ErrorCode, GroupId, MemberId, TopicId, TopicName};

/// Handles a join, a regular heartbeat or a leave.
pub(in crate::state::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<ShareGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let required_lsn = coordinator.lsn_of(&request.group_id).max(env.image.lsn);
    let mut decision = Decision { required_lsn, ..Decision::empty() };
    let response = handle(coordinator, soft, env, context, &mut decision).unwrap_or_else(|error| {
        if let Some(group) = soft.shares.get_mut(&*request.group_id).filter(|_| request.member_epoch == JOIN_EPOCH) {
            group.history.record_rejected_join(env.now, &request.member_id, &error);
        }
        message!(ShareGroupHeartbeatResponse {
            error_code: error.code.code(),
            error_message: error.message.map(Into::into),
        })
    });
    decision.replies.push(context.reply(response));
    decision
}

fn handle(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<ShareGroupHeartbeatRequest>,
    decision: &mut Decision<Coordinator>,
) -> Result<ShareGroupHeartbeatResponse, GroupError> {
    let request = &context.request;
    validate(request).map_err(|text| GroupError::new(ErrorCode::InvalidRequest, text))?;
    let (group_id, member_id) = (&GroupId::from(&*request.group_id), &MemberId::from(&*request.member_id));
    let empty_group = ShareGroup::default();
    let group = match request.member_epoch {
        JOIN_EPOCH => find(coordinator, soft, group_id)?.unwrap_or(&empty_group),
        _ => find_existing(coordinator, soft, group_id)?,
    };
    admit(group, request, env.config.group_share_max_size)?;
    let mut response =
        message!(ShareGroupHeartbeatResponse { member_id: Some(request.member_id.clone()), member_epoch: LEAVE_EPOCH });
    if request.member_epoch == LEAVE_EPOCH {
        decision.records = leave::fence_member(group, soft, env, (group_id, member_id), Cause::Left);
        return Ok(response);
    }
    let empty_assignment = ShareGroupCurrentMemberAssignmentValue::default();
    let current = group.current.get(member_id).unwrap_or(&empty_assignment);
    let stored_epochs = (current.member_epoch, current.previous_member_epoch);
    let lost_response = epochs::accept_or_fence(GroupType::Share.name(), request.member_epoch, stored_epochs, || true)?;

    let config = group_config(env, group_id);
    timers::arm(&mut soft.timers, timers::session(group_id, member_id), env.now, config.share_session_timeout_ms);
    let metadata = &updated_metadata(group.members.get(member_id), context);
    let mut heartbeat = Heartbeat { env, group, group_id, member_id, metadata, decision };
    let next =
        heartbeat.run(soft.shares.entry(group_id.clone()).or_default(), current, config.share_assignment_interval_ms);
    let latest_assignment = next.as_ref().unwrap_or(current);
    let includes_assignment = request.subscribed_topic_names.is_some()
        || lost_response
        || latest_assignment.assigned_partitions != current.assigned_partitions;
    response.member_epoch = latest_assignment.member_epoch;
    response.heartbeat_interval_ms = config.share_heartbeat_interval_ms;
    response.assignment = includes_assignment.then(|| assignment(&latest_assignment.assigned_partitions));
    Ok(response)
}

/// Stateless validation of the request.
fn validate(request: &ShareGroupHeartbeatRequest) -> Result<(), &'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    if is_blank(&request.member_id) || !is_share_member_id(&request.member_id) {
        return Err("MemberId must have 1 to 36 characters.");
    }
    if is_blank(&request.group_id) {
        return Err("GroupId can't be empty.");
    }
    if request.rack_id.as_deref().is_some_and(is_blank) {
        return Err("RackId can't be empty.");
    }
    if request.member_epoch == JOIN_EPOCH && request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty) {
        return Err("SubscribedTopicNames must be set in first request.");
    }
    if request.member_epoch < LEAVE_EPOCH {
        return Err("MemberEpoch is invalid.");
    }
    Ok(())
}

/// Accepts existing members, and joining members unless the group is full.
fn admit(group: &ShareGroup, request: &ShareGroupHeartbeatRequest, max_size: i32) -> Result<(), GroupError> {
    if group.has_member(&request.member_id) {
        return Ok(());
    }
    let is_full = group.members.len() >= usize::try_from(max_size).unwrap_or(0);
    if is_full && request.member_epoch != LEAVE_EPOCH {
        let text =
            format!("The share group has reached its maximum capacity of {max_size} members (group.share.max.size).");
        return Err(GroupError::new(ErrorCode::GroupMaxSizeReached, text));
    }
    if request.member_epoch != JOIN_EPOCH {
        return Err(unknown_member(&request.member_id, &request.group_id));
    }
    Ok(())
}

/// The member's metadata after applying the request.
fn updated_metadata(
    stored: Option<&ShareGroupMemberMetadataValue>,
    context: &RequestContext<ShareGroupHeartbeatRequest>,
) -> ShareGroupMemberMetadataValue {
    let request = &context.request;
    let names = request.subscribed_topic_names.as_ref();
    let names = names.map(|names| names.iter().map(|name| TopicName::from(&**name)).collect());
    ShareGroupMemberMetadataValue {
        rack_id: request.rack_id.as_deref().map(str::to_owned).or_else(|| stored?.rack_id.clone()),
        client_id: context.client_id.to_string(),
        client_host: context.client_host.to_string(),
        subscribed_topic_names: names.or_else(|| Some(stored?.subscribed_topic_names.clone())).unwrap_or_default(),
    }
}

/// An accepted heartbeat. Each step adds its records to the decision.
struct Heartbeat<'a> {
    env: &'a Env,
    group: &'a ShareGroup,
    group_id: &'a GroupId,
    member_id: &'a MemberId,
    /// The member's metadata after the heartbeat.
    metadata: &'a ShareGroupMemberMetadataValue,
    decision: &'a mut Decision<Coordinator>,
}

impl<'a> Heartbeat<'a> {
    /// Runs all steps. Returns the member's new current assignment, if one was written.
    fn run(
        &mut self,
        soft: &mut SoftGroup,
        current: &ShareGroupCurrentMemberAssignmentValue,
        interval_ms: i32,
    ) -> Option<ShareGroupCurrentMemberAssignmentValue> {
        let (env, group) = (self.env, self.group);
        let member_cause = self.write_member();
        let subscription_changed = member_cause.is_some();
        let (epoch, cause) = self.write_epoch(soft, member_cause);
        let is_assigned = epoch > group.target.assignment_epoch
            && is_interval_over(group.target.assignment_timestamp, interval_ms, env.wall());
        if cause.is_some() || is_assigned {
            let causes = vec![cause.unwrap_or(Cause::AssignmentDue)];
            soft.history.push(HistoryEntry { at: env.now, epoch, causes, is_assigned });
        }
        let (member_epoch, assigned_partitions) = if is_assigned {
            (epoch, self.write_target(epoch))
        } else if subscription_changed || current.member_epoch != group.target.assignment_epoch {
            let names = &self.metadata.subscribed_topic_names;
            let is_subscribed =
                |topic: &TopicId, _| env.image.topic_name(*topic).is_some_and(|name| names.contains(name));
            let target = group.target_of(self.member_id).map(|target| target.filter(is_subscribed));
            (group.target.assignment_epoch, target.unwrap_or_default())
        } else {
            return None;
        };
        let previous_member_epoch =
            if member_epoch == current.member_epoch { current.previous_member_epoch } else { current.member_epoch };
        let value =
            Some(ShareGroupCurrentMemberAssignmentValue { member_epoch, previous_member_epoch, assigned_partitions });
        let (group, member) = (self.group_id.clone(), self.member_id.clone());
        self.decision.records.push(Record::ShareGroupCurrentMemberAssignment { group, member, value: value.clone() });
        value
    }

    /// Writes the member's metadata if it changed. Returns the cause if the member needs a new assignment.
    fn write_member(&mut self) -> Option<Cause> {
        let stored = self.group.members.get(self.member_id);
        if stored != Some(self.metadata) {
            let (group, member) = (self.group_id.clone(), self.member_id.clone());
            let value = Some(self.metadata.clone());
            self.decision.records.push(Record::ShareGroupMemberMetadata { group, member, value });
        }
        let Some(stored) = stored else { return Some(Cause::Joined(self.member_id.clone())) };
        let is_changed = stored.subscribed_topic_names != self.metadata.subscribed_topic_names;
        is_changed.then(|| Cause::Changed(self.member_id.clone()))
    }

    /// Bumps the group epoch if necessary and initializes new partitions. Returns the group epoch and the cause of any
    /// bump.
    ///
    /// As in Kafka, newly initialized partitions are assigned by the next heartbeat, which bumps the epoch again. That
    /// bump is skipped if an assignment is already pending.
    fn write_epoch(&mut self, soft: &mut SoftGroup, member_cause: Option<Cause>) -> (i32, Option<Cause>) {
        let (image, stored) = (&self.env.image, self.group.metadata);
        if member_cause.is_none() && soft.verified_at == Some((image.topics_version, stored.epoch)) {
            return (stored.epoch, None);
        }
        let topics = subscribed_topics(&self.subscriptions(), image);
        let metadata_hash = self.group.hash_of(&topics);
        let hash_changed = metadata_hash != stored.metadata_hash;
        // Whether the only change to the hash is that the previous heartbeat initialized partitions.
        let was_just_initialized = soft.initialized_at == Some((metadata_hash, stored.epoch));
        let is_already_due = was_just_initialized && stored.epoch > self.group.target.assignment_epoch;
        let cause = member_cause.or((hash_changed && !is_already_due).then_some(Cause::TopicsChanged));
        let epoch = stored.epoch.saturating_add(cause.is_some().into());
        if cause.is_some() || hash_changed {
            let value = Some(ShareGroupMetadataValue { epoch, metadata_hash });
            self.decision.records.push(Record::ShareGroupMetadata { group: self.group_id.clone(), value });
        }
        let starts = offsets::initial_start_offsets(self.group, self.group_id, &topics);
        soft.verified_at = starts.is_empty().then_some((image.topics_version, epoch));
        let next_hash = ShareGroup::hash_with_initialized(metadata_hash, starts.len());
        soft.initialized_at = (!starts.is_empty()).then_some((next_hash, epoch));
        offsets::initialize(self.group, self.group_id, image, starts, self.decision);
        (epoch, cause)
    }

    /// Computes and writes the target assignment. Returns this member's part of it.
    fn write_target(&mut self, assignment_epoch: i32) -> Partitions {
        let mut targets = assignor::assign(self.group, &self.subscriptions(), &self.env.image);
        for (member, target) in targets.iter().filter(|(member, target)| self.group.target_of(member) != Some(target)) {
            self.decision.records.push(Record::ShareGroupTargetAssignmentMember {
                group: self.group_id.clone(),
                member: (*member).clone(),
                value: Some(ShareGroupTargetAssignmentMemberValue { topic_partitions: target.clone() }),
            });
        }
        let value =
            Some(ShareGroupTargetAssignmentMetadataValue { assignment_epoch, assignment_timestamp: self.env.wall() });
        self.decision.records.push(Record::ShareGroupTargetAssignmentMetadata { group: self.group_id.clone(), value });
        targets.remove(self.member_id).unwrap_or_default()
    }

    fn subscriptions(&self) -> Subscriptions<'a> {
        let mut subscriptions = self.group.subscriptions_without(self.member_id);
        subscriptions.insert(self.member_id, &self.metadata.subscribed_topic_names);
        subscriptions
    }
}

fn assignment(partitions: &Partitions) -> Assignment {
    let topics = partitions.by_key().map(|(topic, partitions)| {
        message!(TopicPartitions { topic_id: wire_uuid(*topic), partitions: partitions.iter().copied().collect() })
    });
    message!(Assignment { topic_partitions: topics.collect() })
}
