//! The description of a consumer group.

use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MemberId, TopicId, TopicName, TopicPartition};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::holds::unpaused;
use super::reconcile::MemberState;
use super::records::{ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue};
use super::{ConsumerGroup, ConsumerGroupState};
use crate::Env;
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::explain::{Member, MemberWait, NamedPartitions, Wait, interval_wait, session_wait};
use crate::coordinator::members::findings::{ClassicConsumers, Findings, NameSample};
use crate::coordinator::members::membership::{Assignee, Membership, Summary};
use crate::coordinator::members::partitions::PartitionSet;
use crate::coordinator::members::timers;
use crate::coordinator::stats::GroupStats;
use crate::coordinator::{Details, GroupDescription, Soft};

pub(in crate::coordinator) fn summary<'a>(
    id: &GroupId,
    group: &'a ConsumerGroup,
    soft: &Soft,
    env: &Env,
) -> Summary<'a> {
    let assignees = group.members.iter().filter_map(|(member_id, metadata)| {
        let assigned = group.current.get(member_id)?.assigned_partitions.iter();
        let partitions = assigned.map(|(&topic_id, partition, _)| TopicPartition { topic_id, partition }).collect();
        Some(Assignee { member_id, client_id: &metadata.client_id, client_host: &metadata.client_host, partitions })
    });
    Summary {
        membership: Membership::new(group.members.len(), group.assignment_timestamp()),
        findings: findings(id, group, soft, env),
        assignees: assignees.collect(),
    }
}

/// Reports missing topics, regexes that match no topic, and idle or overdue members.
fn findings(group_id: &GroupId, group: &ConsumerGroup, soft: &Soft, env: &Env) -> Findings {
    let topics = group.name_subscribers.keys().map(TopicName::as_str);
    let unmatched = group.resolved_regexes.iter().filter(|(_, resolved)| resolved.topics.is_empty());
    let mut findings = Findings {
        missing_topics: NameSample::missing(topics.clone(), &env.image),
        unmatched_regexes: unmatched.map(|(pattern, _)| &**pattern).collect(),
        overdue_count: timers::overdue_count(&soft.timers, group_id, group.members.keys(), env.now),
        ..Findings::default()
    };
    if group.classic_member_count > 0 {
        let classic = group.members.values().filter(|member| member.classic_member_metadata.is_some());
        let clients = classic.map(|member| (&member.client_id, &member.client_host));
        findings.classic_consumers = Some(ClassicConsumers::new(clients, topics, &env.image));
    }
    if group.state() == ConsumerGroupState::Stable {
        let idle = group.current.iter().filter(|(_, current)| current.assigned_partitions.is_empty());
        findings.idle_members = idle.map(|(member_id, _)| member_id.as_str()).collect();
    }
    if findings.idle_members.count > 0 {
        findings.assigned_count = group.current.values().flat_map(|current| current.assigned_partitions.iter()).count();
    }
    findings
}

pub(in crate::coordinator) fn describe(
    stats: GroupStats,
    group: &ConsumerGroup,
    soft: &Soft,
    env: &Env,
) -> GroupDescription {
    let explainer = Explainer { group_id: &stats.id, group, soft, env };
    GroupDescription {
        epoch: group.epoch(),
        assignment_epoch: group.assignment_epoch(),
        members: group.members.iter().map(|(member_id, metadata)| explainer.member(member_id, metadata)).collect(),
        waits: Vec::from_iter(explainer.assignment_wait()),
        history: soft.consumers.get(&stats.id).map(|soft| soft.history.clone()).unwrap_or_default(),
        ..GroupDescription::new(stats, Details::Consumer, soft)
    }
}

struct Explainer<'a> {
    group_id: &'a GroupId,
    group: &'a ConsumerGroup,
    soft: &'a Soft,
    env: &'a Env,
}

impl Explainer<'_> {
    fn assignment_wait(&self) -> Option<Wait> {
        if self.group.state() != ConsumerGroupState::Assigning {
            return None;
        }
        let soft_group = self.soft.consumers.get(self.group_id);
        if let Some(reason) = soft_group.and_then(|soft| soft.offload_delay(self.group.epoch(), self.env.now)) {
            return Some(Wait::Assignor { reason });
        }
        let interval_ms = self.group.assignment_interval_ms(&group_config(self.env, self.group_id));
        interval_wait(self.group.assignment_timestamp(), interval_ms, self.env).or(Some(Wait::Heartbeat))
    }

    fn member(&self, member_id: &MemberId, metadata: &ConsumerGroupMemberMetadataValue) -> Member {
        let mut partitions = NamedPartitions::default();
        let mut waits = Vec::new();
        if let Some(current) = self.group.current.get(member_id) {
            for (topic, partition, epoch) in current.assigned_partitions.iter() {
                partitions.insert(&self.topic_name(topic), partition, epoch);
            }
            waits.extend(self.reconciliation_wait(member_id, current));
        }
        if metadata
            .subscribed_topic_regex
            .as_deref()
            .is_some_and(|regex| !self.group.resolved_regexes.contains_key(regex))
        {
            waits.push(MemberWait::Regex);
        }
        let epoch = self.group.epoch_of(member_id);
        waits.extend(session_wait(&self.soft.timers, self.group_id, member_id, epoch, self.env.now));

        let (client_id, client_host) = (metadata.client_id.clone(), metadata.client_host.clone());
        Member { id: member_id.clone(), client_id, client_host, epoch, partitions, waits }
    }

    /// The condition that keeps a member from reaching its target assignment, if any.
    fn reconciliation_wait(
        &self,
        member_id: &MemberId,
        current: &ConsumerGroupCurrentMemberAssignmentValue,
    ) -> Option<MemberWait> {
        let state = MemberState::from_byte(current.state);
        if state == MemberState::UnrevokedPartitions {
            let partitions = self.by_topic_name(current.partitions_pending_revocation.to_set().iter());
            let fenced_at = self.soft.timers.deadline(&timers::rebalance(self.group_id, member_id));
            return Some(MemberWait::Revocation { partitions, fenced_at });
        }
        if current.member_epoch == LEAVE_STATIC_EPOCH {
            return None;
        }
        if current.member_epoch < self.group.assignment_epoch() {
            return Some(MemberWait::Heartbeat);
        }
        if state != MemberState::UnreleasedPartitions {
            return None;
        }

        let target = unpaused(self.group.target_of(member_id)?, self.env, self.group_id);
        let unreleased = target.filter(|topic, partition| !current.assigned_partitions.contains(topic, partition));
        let holders = unreleased.iter().flat_map(|(topic, partition)| self.group.holders.of(topic, partition));
        let holders = holders.filter(|holder| *holder != member_id).cloned().collect();
        Some(MemberWait::Release { partitions: self.by_topic_name(unreleased.iter()), holders })
    }

    fn by_topic_name<'p>(&self, partitions: impl Iterator<Item = (&'p TopicId, i32)>) -> PartitionSet<Arc<str>> {
        partitions.map(|(topic, partition)| (self.topic_name(topic), partition)).collect()
    }

    /// The topic's name, or its id if the topic has been deleted.
    fn topic_name(&self, topic: &TopicId) -> Arc<str> {
        match self.env.image.topic_name(*topic) {
            Some(name) => name.as_str().into(),
            None => topic.to_string().into(),
        }
    }
}
