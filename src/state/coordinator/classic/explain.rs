//! The description of a classic group.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{GroupId, MemberId, MetadataImage, TopicPartition};
use streamkeeper_protocol::consumer::{assigned_partitions, subscription};

use super::ClassicGroup;
use super::ClassicGroupState::{CompletingRebalance, Dead, Empty, PreparingRebalance, Stable};
use super::live::{self, LiveGroup};
use super::records::MemberMetadata;
use super::subscription::Subscription;
use crate::Env;
use crate::coordinator::changes::MemberClient;
use crate::coordinator::members::classic_requests::CONSUMER;
use crate::coordinator::members::explain::{Member, MemberWait, NamedPartitions, Wait};
use crate::coordinator::members::findings::{ClassicConsumers, NameSample};
use crate::coordinator::members::membership::{Assignee, Summary};
use crate::coordinator::members::timers;
use crate::coordinator::stats::GroupStats;
use crate::coordinator::{Details, GroupDescription, Soft, TimerKey};

/// The facts that only a classic group has.
#[derive(Debug)]
pub struct ClassicDetails {
    pub leader: Option<MemberId>,
    /// The selected protocol. For consumers, this is the assignor name.
    pub protocol: Option<String>,
    /// Whether the protocol type is `consumer`, the only type whose assignments the coordinator can decode.
    pub uses_consumer_protocol: bool,
    /// The number of members that have joined in the current join phase.
    pub joined_count: usize,
    /// Whether the group is between the two rounds of a cooperative rebalance (KIP-429).
    pub is_revoking: bool,
}

/// Only a group with the consumer protocol has assignees. It has missing topics and idle members only if all of its
/// subscriptions can be decoded.
pub(in crate::coordinator) fn summary<'a>(id: &GroupId, soft: &'a Soft, env: &Env) -> Summary<'a> {
    let mut summary = Summary::default();
    let Summary { membership, findings, assignees } = &mut summary;
    let last_assignment =
        soft.classic.history(id).and_then(|history| history.decisions.iter().rfind(|entry| entry.is_assigned));
    membership.assigned_at = last_assignment.map(|entry| entry.at.plus_ms(env.wall_ahead_ms));
    let Some(live) = soft.classic.get(id) else { return summary };
    membership.member_count = live.members().len();
    findings.overdue_count =
        live.members().values().filter_map(|member| missed_heartbeats(id, member, soft, env)).count();

    match &live.subscription {
        Subscription::Nothing => return summary,
        Subscription::Unknown => {}
        Subscription::Topics(topics) => {
            let topics = topics.iter().map(String::as_str);
            let clients =
                live.members().values().map(|member| (&member.metadata.client_id, &member.metadata.client_host));
            findings.missing_topics = NameSample::missing(topics.clone(), &env.image);
            findings.classic_consumers = Some(ClassicConsumers::new(clients, topics, &env.image));
        }
    }

    let can_find_idle = live.state == Stable && live.subscription != Subscription::Unknown;
    for (member_id, live::Member { metadata, .. }) in live.members() {
        let assigned = match assigned_partitions(&metadata.assignment) {
            Some(assigned) => assigned,
            None if metadata.assignment.is_empty() => BTreeMap::new(),
            // The assignment is in a format the coordinator cannot decode.
            None => continue,
        };
        if can_find_idle {
            match assigned.values().map(Vec::len).sum::<usize>() {
                0 => findings.idle_members.add(member_id),
                count => findings.assigned_count += count,
            }
        }
        assignees.push(Assignee {
            member_id,
            client_id: &metadata.client_id,
            client_host: &metadata.client_host,
            partitions: in_existing_topics(assigned, &env.image),
        });
    }
    summary
}

pub(super) fn in_existing_topics(
    assigned: impl IntoIterator<Item = (String, Vec<i32>)>,
    image: &MetadataImage,
) -> Vec<TopicPartition> {
    let mut partitions = Vec::new();
    for (name, indexes) in assigned {
        let Some(topic) = image.topic(&name) else { continue };
        partitions.extend(indexes.into_iter().map(|partition| TopicPartition { topic_id: topic.id, partition }));
    }
    partitions
}

/// A group without soft state is described as empty.
pub(in crate::coordinator) fn describe(
    stats: GroupStats,
    stored: &ClassicGroup,
    soft: &Soft,
    env: &Env,
) -> GroupDescription {
    let id = &stats.id;
    let live = soft.classic.get(id);
    let stored_generation = stored.metadata.as_ref().map_or(0, |metadata| metadata.generation);
    let epoch = live.map_or(stored_generation, |live| live.generation);
    let members = live.map(|live| members(id, live, soft, env)).unwrap_or_default();
    let waits = live.map(|live| waits(id, live, soft)).unwrap_or_default();
    let details = ClassicDetails {
        leader: live.and_then(|live| live.leader.clone()),
        protocol: live.and_then(|live| live.protocol.clone()),
        uses_consumer_protocol: soft.classic.protocol_type(id, stored) == CONSUMER,
        joined_count: live.map_or(0, LiveGroup::awaiting_join_count),
        is_revoking: live.is_some_and(|live| is_revoking(live, &members)),
    };
    let history = soft.classic.history(id).cloned().unwrap_or_default();
    let base = GroupDescription::new(stats, Details::Classic(details), soft);
    GroupDescription { epoch, assignment_epoch: epoch, members, waits, history, ..base }
}

pub(in crate::coordinator) fn client_of(
    soft: &Soft,
    group_id: &str,
    stored: Option<&ClassicGroup>,
    member_id: &MemberId,
) -> Option<MemberClient> {
    let member = find_member(soft, group_id, stored, member_id)?;
    Some(MemberClient::new(&member.client_id, &member.client_host, member.group_instance_id.as_ref()))
}

/// The last assignment of a consumer.
pub(in crate::coordinator) fn partitions_of(
    soft: &Soft,
    group_id: &str,
    stored: &ClassicGroup,
    member_id: &MemberId,
    env: &Env,
) -> Vec<TopicPartition> {
    let member = find_member(soft, group_id, Some(stored), member_id).filter(|_| stored.protocol_type() == CONSUMER);
    let assigned = member.and_then(|member| assigned_partitions(&member.assignment));
    in_existing_topics(assigned.unwrap_or_default(), &env.image)
}

/// Finds a live member, or else a member in the `stored` group.
fn find_member<'a>(
    soft: &'a Soft,
    group_id: &str,
    stored: Option<&'a ClassicGroup>,
    member_id: &MemberId,
) -> Option<&'a MemberMetadata> {
    let live = soft.classic.get(group_id).and_then(|live| live.members().get(member_id));
    let find_stored = || stored?.metadata()?.members.iter().find(|member| member.member_id == *member_id);
    live.map(|member| &member.metadata).or_else(find_stored)
}

fn members(group_id: &GroupId, live: &LiveGroup, soft: &Soft, env: &Env) -> Vec<Member> {
    let members = live.members().values().map(|member| {
        let mut partitions = NamedPartitions::default();
        for (topic, indexes) in owned_partitions(live, member).unwrap_or_default() {
            let name = topic.into();
            for partition in indexes {
                partitions.insert(&name, partition, 0);
            }
        }
        Member {
            id: member.metadata.member_id.clone(),
            client_id: member.metadata.client_id.clone(),
            client_host: member.metadata.client_host.clone(),
            epoch: live.generation,
            partitions,
            waits: Vec::from_iter(missed_heartbeats(group_id, member, soft, env)),
        }
    });
    members.collect()
}

/// Whether a member owned a partition when it joined, and that partition is now assigned to no member. The member will
/// revoke the partition and rejoin. The next generation then assigns the partition.
fn is_revoking(live: &LiveGroup, members: &[Member]) -> bool {
    if live.state != Stable || live.protocol_type != CONSUMER {
        return false;
    }
    let Some(protocol) = live.protocol.as_deref() else { return false };

    let assigned = members.iter().flat_map(|member| member.partitions.iter());
    let assigned: BTreeSet<(&str, i32)> = assigned.map(|(topic, partition, _)| (&**topic, partition)).collect();
    for member in live.members().values() {
        let Some(joined) = subscription(member.subscription(protocol)) else { continue };
        let subscribed: BTreeSet<&String> = joined.topics.iter().collect();
        for (topic, partitions) in &joined.owned {
            let is_unassigned = |partition: &i32| !assigned.contains(&(topic.as_str(), *partition));
            if subscribed.contains(topic) && partitions.iter().any(is_unassigned) {
                return true;
            }
        }
    }
    false
}

/// Returns the partitions that a consumer owns. They come from its assignment if the member has synced, has no parked
/// request, and the assignment is not empty. Otherwise they come from its `JoinGroup` subscription.
fn owned_partitions(live: &LiveGroup, member: &live::Member) -> Option<BTreeMap<String, Vec<i32>>> {
    if live.protocol_type != CONSUMER {
        return None;
    }
    let assignment = &member.metadata.assignment;
    if member.has_synced && !member.has_parked_request() && !assignment.is_empty() {
        return assigned_partitions(assignment);
    }
    let protocol = live.protocol.as_deref()?;
    let joined = subscription(member.subscription(protocol))?;
    Some(joined.owned)
}

fn waits(group_id: &GroupId, live: &LiveGroup, soft: &Soft) -> Vec<Wait> {
    let session_deadline = |member: &MemberId| soft.timers.deadline(&timers::session(group_id, member));
    let join_deadline = soft.timers.deadline(&TimerKey::ClassicJoin(group_id.clone()));
    let sync_deadline = soft.timers.deadline(&TimerKey::ClassicSync(group_id.clone()));

    let mut waits = Vec::new();
    match live.state {
        PreparingRebalance => {
            let Some(until) = join_deadline else { return Vec::new() };
            if live.is_initial_rebalance {
                return vec![Wait::InitialDelay { until }];
            }
            let missing = live.members().iter().filter(|(_, member)| !member.is_awaiting_join());
            waits.extend(missing.map(|(member, _)| Wait::Join { member: member.clone(), until }));
            for member in &live.pending_members {
                if let Some(until) = session_deadline(member) {
                    waits.push(Wait::PendingMember { member: member.clone(), until });
                }
            }
        }
        CompletingRebalance => {
            if let Some(until) = sync_deadline
                && let Some(leader) = &live.leader
            {
                waits.push(Wait::Assignment { leader: leader.clone(), until });
            }
        }
        Stable => {
            if let Some(until) = sync_deadline {
                let unsynced = live.members().iter().filter(|(_, member)| !member.has_synced);
                waits.extend(unsynced.map(|(member, _)| Wait::Sync { member: member.clone(), until }));
            }
        }
        Empty | Dead => {}
    }
    waits
}

fn missed_heartbeats(group_id: &GroupId, member: &live::Member, soft: &Soft, env: &Env) -> Option<MemberWait> {
    // Members awaiting a join or sync response do not send heartbeats.
    if member.has_parked_request() {
        return None;
    }
    let fenced_at = soft.timers.deadline(&timers::session(group_id, &member.metadata.member_id))?;
    let session_ms = member.metadata.session_timeout;
    let heartbeat_ms = session_ms / timers::CLASSIC_HEARTBEATS_PER_SESSION;
    let last_heartbeat_at = timers::last_heartbeat_if_overdue(env.now, fenced_at, session_ms, heartbeat_ms)?;
    Some(MemberWait::MissedHeartbeats { last_heartbeat_at, fenced_at })
}
