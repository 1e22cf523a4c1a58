//! Handles `ShareGroupHeartbeat`. All validation comes first. An accepted heartbeat then updates, in order, the member
//! metadata, the group epoch, the target assignment and the member's current assignment.

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, TopicName};
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH};
use streamkeeper_protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use streamkeeper_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use streamkeeper_protocol::{is_share_member_id, message, wire_uuid};

use super::group::{Subscriptions, subscribed_topics};
use super::records::{ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue};
use super::{HashCheck, Partitions, ShareGroup, assignor, find, find_existing, membership, offsets};
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::epochs::unknown_member;
use crate::coordinator::members::history::{Cause, HistoryEntry};
use crate::coordinator::members::lookup::{self, Sender};
use crate::coordinator::members::schedule::is_interval_over;
use crate::coordinator::members::validation::{check_not_blank, check_null_or_not_blank, invalid, is_blank};
use crate::coordinator::members::{GroupRecords, TargetMetadata, pace, presence};
use crate::coordinator::{Coordinator, GroupError, Record, Soft, capacity};
use crate::{Decision, Env, RequestContext};

/// Handles a join, a regular heartbeat or a leave.
pub(in crate::coordinator) fn decide(
    coordinator: &Coordinator,
    soft: &mut Soft,
    env: &Env,
    context: &RequestContext<ShareGroupHeartbeatRequest>,
) -> Decision<Coordinator> {
    let request = &context.request;
    let required_lsn = coordinator.heartbeat_lsn(env, &request.group_id, request.member_epoch);
    let mut decision = Decision { required_lsn, ..Decision::empty() };
    let response = match handle(coordinator, soft, env, context, &mut decision) {
        Ok(response) => response,
        Err(error) => {
            decision = Decision { required_lsn, ..Decision::empty() };
            if request.member_epoch == JOIN_EPOCH
                && let Some(group) = soft.shares.get_mut(&*request.group_id)
            {
                group.history.record_rejected_join(env.now, &request.member_id, &error);
            }
            message!(ShareGroupHeartbeatResponse {
                error_code: error.code.code(),
                error_message: error.message.map(Into::into),
            })
        }
    };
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
    validate(request)?;
    let group_id = &coordinator.shared_id(&request.group_id);
    let member_id = &MemberId::from(&*request.member_id);
    let empty_group = ShareGroup::default();
    let group = match request.member_epoch {
        JOIN_EPOCH => find(coordinator, soft, group_id)?.unwrap_or(&empty_group),
        _ => find_existing(coordinator, soft, group_id)?,
    };
    let mut response =
        message!(ShareGroupHeartbeatResponse { member_id: Some(request.member_id.clone()), member_epoch: LEAVE_EPOCH });
    if request.member_epoch == LEAVE_EPOCH {
        if !group.has_member(member_id) {
            return Err(unknown_member(member_id, group_id));
        }
        decision.records = membership::fence_member(group, soft, env, group_id, member_id, Cause::Left);
        return Ok(response);
    }

    check_size(group, member_id, env.config.group_share_max_size)?;
    let sender = Sender { group_id, member_id, instance_id: None, epoch: request.member_epoch };
    // Partitions are shared, so it is harmless if a member that missed a response still reads its old partitions.
    let member = lookup::by_member_id(group, &soft.presence, sender, &|_| true)?;
    let current = &*member.current;

    let timing = group_config(env, group_id).share_timing();
    if member.is_new {
        capacity::check_room(env, group_id, member_id, group.members.len())?;
    }
    let metadata = &updated_metadata(&member.metadata, context);
    let hash_check = soft.shares.get(group_id).map(|soft| soft.hash_check).unwrap_or_default();
    let mut heartbeat = Heartbeat {
        env,
        group,
        group_id,
        member_id,
        metadata,
        decision,
        hash_check,
        history_entry: None,
        is_waiting: false,
    };
    let next = heartbeat.run(current, pace::assignment_interval_ms(timing, group.members.len()));
    capacity::check_fits(coordinator, env, &heartbeat.decision.records)?;

    let latest_assignment = next.as_ref().unwrap_or(current);
    let renewal = presence::Heartbeat {
        group_id,
        member_id,
        connection: context.connection,
        timing,
        is_new: member.is_new,
        is_static: false,
        has_work: !latest_assignment.assigned_partitions.is_empty(),
        is_waiting: heartbeat.is_waiting,
    };
    response.heartbeat_interval_ms = presence::renew(soft, env, renewal);
    let soft_group = soft.shares.entry(group_id.clone()).or_default();
    soft_group.hash_check = heartbeat.hash_check;
    if let Some(entry) = heartbeat.history_entry {
        soft_group.history.push(entry);
    }

    let includes_assignment = request.subscribed_topic_names.is_some()
        || member.lost_response
        || latest_assignment.assigned_partitions != current.assigned_partitions;
    response.member_epoch = latest_assignment.member_epoch;
    if includes_assignment {
        response.assignment = Some(assignment(&latest_assignment.assigned_partitions));
    }
    Ok(response)
}

/// Stateless validation of the request.
fn validate(request: &ShareGroupHeartbeatRequest) -> Result<(), GroupError> {
    if is_blank(&request.member_id) || !is_share_member_id(&request.member_id) {
        return invalid("MemberId must have 1 to 36 characters.");
    }
    check_not_blank("GroupId", &request.group_id)?;
    check_null_or_not_blank("RackId", request.rack_id.as_deref())?;
    if request.member_epoch == JOIN_EPOCH && request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty) {
        return invalid("SubscribedTopicNames must be set in first request.");
    }
    if request.member_epoch < LEAVE_EPOCH {
        return invalid("MemberEpoch is invalid.");
    }
    Ok(())
}

/// Rejects a heartbeat from outside the group if the group is full.
fn check_size(group: &ShareGroup, member_id: &str, max_size: i32) -> Result<(), GroupError> {
    let is_full = group.members.len() >= usize::try_from(max_size).unwrap_or(0);
    if is_full && !group.has_member(member_id) {
        let text =
            format!("The share group has reached its maximum capacity of {max_size} members (group.share.max.size).");
        return Err(GroupError::new(ErrorCode::GroupMaxSizeReached, text));
    }
    Ok(())
}

/// The member's metadata after applying the request.
fn updated_metadata(
    stored: &ShareGroupMemberMetadataValue,
    context: &RequestContext<ShareGroupHeartbeatRequest>,
) -> ShareGroupMemberMetadataValue {
    let request = &context.request;
    let rack_id = match &request.rack_id {
        Some(rack_id) => Some(rack_id.as_str().to_owned()),
        None => stored.rack_id.clone(),
    };
    let subscribed_topic_names = match &request.subscribed_topic_names {
        Some(names) => names.iter().map(|name| TopicName::from(&**name)).collect(),
        None => stored.subscribed_topic_names.clone(),
    };
    ShareGroupMemberMetadataValue {
        rack_id,
        client_id: context.client_id.to_string(),
        client_host: context.client_host.to_string(),
        subscribed_topic_names,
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
    /// The changes to the soft state, which are applied only if the decision fits.
    hash_check: HashCheck,
    history_entry: Option<HistoryEntry>,
    /// Whether a later heartbeat will compute another target assignment.
    is_waiting: bool,
}

impl<'a> Heartbeat<'a> {
    /// Runs all steps. Returns the member's new current assignment, if one was written.
    fn run(
        &mut self,
        current: &ShareGroupCurrentMemberAssignmentValue,
        interval_ms: i32,
    ) -> Option<ShareGroupCurrentMemberAssignmentValue> {
        let env = self.env;
        let group = self.group;
        let member_cause = self.write_member();
        let subscription_changed = member_cause.is_some();
        let (epoch, cause) = self.write_epoch(member_cause);
        let assigns_target = epoch > group.target.assignment_epoch
            && is_interval_over(group.target.assignment_timestamp, interval_ms, env.wall());
        let has_new_partitions = self.hash_check.initialized_at.is_some();
        self.is_waiting = has_new_partitions || (epoch > group.target.assignment_epoch && !assigns_target);
        if cause.is_some() || assigns_target {
            let causes = vec![cause.unwrap_or(Cause::AssignmentDue)];
            self.history_entry = Some(HistoryEntry { at: env.now, epoch, causes, is_assigned: assigns_target });
        }

        let is_outdated = subscription_changed || current.member_epoch != group.target.assignment_epoch;
        if !assigns_target && !is_outdated {
            return None;
        }

        let member_epoch = if assigns_target { epoch } else { group.target.assignment_epoch };
        let assigned_partitions =
            if assigns_target { self.write_target(epoch) } else { self.subscribed_part_of_target() };
        let previous_member_epoch =
            if member_epoch == current.member_epoch { current.previous_member_epoch } else { current.member_epoch };
        let next = ShareGroupCurrentMemberAssignmentValue { member_epoch, previous_member_epoch, assigned_partitions };
        self.decision.records.push(ShareGroup::current_record(self.group_id, self.member_id, next.clone()));
        Some(next)
    }

    /// The member's stored target assignment, without the topics that it no longer subscribes to.
    fn subscribed_part_of_target(&self) -> Partitions {
        let Some(target) = self.group.target_of(self.member_id) else { return Partitions::default() };
        let names = &self.metadata.subscribed_topic_names;
        target.filter(|topic, _| self.env.image.topic_name(*topic).is_some_and(|name| names.contains(name)))
    }

    /// Writes the member's metadata if it changed. Returns the cause if the member needs a new assignment.
    fn write_member(&mut self) -> Option<Cause> {
        let stored = self.group.members.get(self.member_id);
        if stored != Some(self.metadata) {
            self.decision.records.push(Record::ShareGroupMemberMetadata {
                group: self.group_id.clone(),
                member: self.member_id.clone(),
                value: Some(self.metadata.clone()),
            });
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
    fn write_epoch(&mut self, member_cause: Option<Cause>) -> (i32, Option<Cause>) {
        let image = &self.env.image;
        let stored = *self.group.metadata;
        if member_cause.is_none() && self.hash_check.verified_at == Some((image.topics_version, stored.epoch)) {
            return (stored.epoch, None);
        }

        let topics = subscribed_topics(&self.subscriptions(), image);
        let metadata_hash = self.group.hash_of(&topics);
        let hash_changed = metadata_hash != stored.metadata_hash;
        // Whether the only change to the hash is that the previous heartbeat initialized partitions.
        let was_just_initialized = self.hash_check.initialized_at == Some((metadata_hash, stored.epoch));
        let is_already_due = was_just_initialized && stored.epoch > self.group.target.assignment_epoch;
        let cause = match member_cause {
            None if hash_changed && !is_already_due => Some(Cause::TopicsChanged),
            cause => cause,
        };
        let epoch = if cause.is_some() { stored.epoch.saturating_add(1) } else { stored.epoch };
        if cause.is_some() || hash_changed {
            let value = Some(ShareGroupMetadataValue { epoch, metadata_hash });
            self.decision.records.push(Record::ShareGroupMetadata { group: self.group_id.clone(), value });
        }

        let starts = offsets::initial_start_offsets(self.env, self.group, self.group_id, &topics);
        if starts.is_empty() {
            self.hash_check.verified_at = Some((image.topics_version, epoch));
            self.hash_check.initialized_at = None;
        } else {
            let next_hash = ShareGroup::hash_with_initialized(metadata_hash, starts.len());
            self.hash_check.verified_at = None;
            self.hash_check.initialized_at = Some((next_hash, epoch));
        }
        offsets::initialize(self.group, self.group_id, image, starts, self.decision);
        (epoch, cause)
    }

    /// Computes and writes the target assignment. Returns this member's part of it.
    fn write_target(&mut self, assignment_epoch: i32) -> Partitions {
        let mut targets = assignor::assign(self.group, &self.subscriptions(), &self.env.image);
        for (member, target) in &targets {
            if self.group.target_of(member) != Some(target) {
                self.decision.records.push(ShareGroup::target_record(self.group_id, member, target.clone()));
            }
        }
        let metadata = TargetMetadata { assignment_epoch, assignment_timestamp: self.env.wall() };
        self.decision.records.push(ShareGroup::target_metadata_record(self.group_id, metadata));
        targets.remove(self.member_id).expect("the assignor returns a target for every member")
    }

    fn subscriptions(&self) -> Subscriptions<'a> {
        let mut subscriptions = self.group.subscriptions();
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
