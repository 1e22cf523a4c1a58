//! The description of a share group.

use std::collections::BTreeSet;

use streamkeeper_base::types::{GroupId, MemberId, ShareProgress, TopicName};

use super::ShareGroup;
use super::group::subscribed_topics;
use super::records::ShareGroupMemberMetadataValue;
use crate::Env;
use crate::coordinator::members::config::group_config;
use crate::coordinator::members::explain::{Member, MemberWait, NamedPartitions, Wait, session_wait};
use crate::coordinator::members::findings::{Findings, NameSample};
use crate::coordinator::members::membership::{Membership, Summary};
use crate::coordinator::members::timers;
use crate::coordinator::stats::GroupStats;
use crate::coordinator::{Details, GroupDescription, Soft};

/// The facts that only a share group has.
#[derive(Debug)]
pub struct ShareDetails {
    /// Whether a record produced now would be delivered: every member has its latest assignment, and every partition of
    /// an assigned topic has a start offset.
    pub is_ready: bool,
    /// The group's `share.auto.offset.reset`.
    pub offset_reset: String,
    pub progress: Vec<ShareProgress>,
}

/// Members share partitions, so none is idle, and none chooses where the group starts.
pub(in crate::coordinator) fn summary(
    id: &GroupId,
    group: &ShareGroup,
    soft: &Soft,
    env: &Env,
    progress: &[ShareProgress],
) -> Summary<'static> {
    let findings = Findings {
        missing_topics: NameSample::missing(topic_names(group).into_iter().map(TopicName::as_str), &env.image),
        overdue_count: timers::overdue_count(&soft.timers, id, group.members.keys(), env.now),
        has_pending_dead_letters: progress.iter().any(|entry| entry.dead_letters > 0),
        ..Findings::default()
    };
    let membership = Membership::new(group.members.len(), group.target.assignment_timestamp);
    Summary { membership, findings, assignees: Vec::new() }
}

pub(in crate::coordinator) fn describe(
    stats: GroupStats,
    group: &ShareGroup,
    soft: &Soft,
    env: &Env,
    progress: &[ShareProgress],
) -> GroupDescription {
    let id = &stats.id;
    let (epoch, assignment_epoch) = group.epochs();
    let members: Vec<Member> = group.members.iter().map(|entry| member(id, group, entry, soft, env)).collect();

    let missing_topics = topic_names(group).into_iter().filter(|name| env.image.topic(name).is_none());
    let mut waits: Vec<Wait> = missing_topics.cloned().map(Wait::MissingTopic).collect();
    let metadata_hash = group.hash_of(&subscribed_topics(&group.subscriptions(), &env.image));
    let is_assignment_due = epoch > assignment_epoch || metadata_hash != group.metadata.metadata_hash;
    waits.extend(is_assignment_due.then_some(Wait::Heartbeat));

    let assigned = members.iter().flat_map(|member| member.partitions.iter());
    let assigned_topics: BTreeSet<&str> = assigned.map(|(topic, ..)| &**topic).collect();
    let lacks_start_offset =
        |entry: &ShareProgress| entry.start_offset.is_none() && assigned_topics.contains(entry.topic.as_str());
    let is_any_behind = members.iter().any(|member| member.epoch < assignment_epoch);
    let details = ShareDetails {
        is_ready: !is_assignment_due && !is_any_behind && !progress.iter().any(lacks_start_offset),
        offset_reset: group_config(env, id).share_auto_offset_reset.text().to_owned(),
        progress: progress.to_vec(),
    };
    let history = soft.shares.get(id).map(|soft| soft.history.clone()).unwrap_or_default();
    let base = GroupDescription::new(stats, Details::Share(details), soft);
    GroupDescription { epoch, assignment_epoch, members, waits, history, ..base }
}

fn member(
    group_id: &GroupId,
    group: &ShareGroup,
    (id, metadata): (&MemberId, &ShareGroupMemberMetadataValue),
    soft: &Soft,
    env: &Env,
) -> Member {
    let current = group.current.get(id).cloned().unwrap_or_default();
    let epoch = current.member_epoch;
    let mut partitions = NamedPartitions::default();
    for (topic, indexes) in current.assigned_partitions.with_topics(&env.image) {
        let name = topic.name.as_str().into();
        for partition in indexes {
            partitions.insert(&name, partition, 0);
        }
    }
    let mut waits = Vec::new();
    waits.extend((epoch < group.target.assignment_epoch).then_some(MemberWait::Heartbeat));
    waits.extend(session_wait(&soft.timers, group_id, id, epoch, env.now));
    let (client_id, client_host) = (metadata.client_id.clone(), metadata.client_host.clone());
    Member { id: id.clone(), client_id, client_host, epoch, partitions, waits }
}

fn topic_names(group: &ShareGroup) -> BTreeSet<&TopicName> {
    group.members.values().flat_map(|member| &member.subscribed_topic_names).collect()
}
