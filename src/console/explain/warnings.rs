//! Warnings about problems that a group's state does not show.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::memory::StateKind;
use streamkeeper_base::types::MetadataImage;
use streamkeeper_base::types::access::{Operation, ResourceType};
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_broker::ConnectionRegistry;
use streamkeeper_broker::hindrances::{Hindrance, Reason};
use streamkeeper_broker::lookups::Lookup;
use streamkeeper_node::Handle;
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::members::explain::Member;
use streamkeeper_state::coordinator::members::findings::NameSample;
use streamkeeper_state::coordinator::stats::GroupStats;
use streamkeeper_state::coordinator::streams::explain::StreamsDetails;
use streamkeeper_state::coordinator::streams::tasks::Role;

use super::diagnoses::crash_loop;
use super::messages::assignment_unit;
use super::{format_span, holds, nearest_topic, tags, with_suggestion};
use crate::sampler::LagRise;

/// Maximum number of clients named in the warnings of one kind.
const CLIENTS_MAX: usize = 3;

/// Returns what keeps a group from consuming, the gravest first.
pub(crate) fn obstacles(handle: &Handle, connections: &ConnectionRegistry, group: &GroupDescription) -> Vec<String> {
    let stats = &group.stats;
    let image = handle.image();
    let mut warnings = Vec::from_iter(about_disk(handle));
    warnings.extend(holds::warnings(stats, handle.wall()));
    warnings.extend(stats.findings.lost_state.as_ref().map(|lost| format!("State is lost. {}", lost.summary())));
    warnings.extend(about_topics(stats, &image));
    warnings.extend(crash_loop::warning(stats, &image));
    if stats.findings.has_pending_dead_letters
        && let Some(cause) = handle.dead_letter_failure(&stats.id)
    {
        warnings
            .push(format!("Dead letters cannot be written: {cause}. Their records wait, and can block a partition."));
    }
    if let count @ 1.. = stats.findings.overdue_count {
        let (members, unit) = (pluralize(count, "member"), assignment_unit(stats));
        warnings.push(format!("{members} missed heartbeats. A silent member keeps its {unit}s until it is removed."));
    }
    warnings.extend(disconnected_members(stats));
    warnings.extend(about_hindrances(handle, connections, &stats.id, &group.members));
    warnings.extend(about_restores(stats));
    warnings.extend(group.streams().and_then(|streams| about_uneven_sources(streams, &image)));
    warnings
}

/// Returns the remaining warnings, which follow the [`obstacles`].
pub(super) fn symptoms(group: &GroupDescription, rise: Option<LagRise>) -> Vec<String> {
    let stats = &group.stats;
    let mut warnings = Vec::new();
    if let count @ 1.. = stats.health.stale_member_count {
        warnings.push(format!("The group has {} with a different topology.", pluralize(count, "member")));
    }
    warnings.extend(idle_members(stats));
    warnings.extend(holds::about_ignored_commits(stats));
    warnings.extend(group.streams().into_iter().flat_map(tags::warnings));
    if let Some(LagRise { from, to, over }) = rise {
        let seconds = over.as_secs();
        let no_members_note = if stats.membership.member_count == 0 { ", and the group has no members" } else { "" };
        warnings.push(format!(
            "Lag keeps rising: from {from:.0} to {to:.0} in the last {seconds} s of samples{no_members_note}."
        ));
    }
    warnings
}

/// Returns a warning if the disk is nearly full, which stalls every application that writes or commits.
pub(crate) fn about_disk(handle: &Handle) -> Option<String> {
    handle.low_disk_space().map(|low_space| format!("The broker rejects records and commits, because {low_space}."))
}

/// Returns warnings about clients that may not join the group, and about members that are denied or throttled.
pub(super) fn about_hindrances(
    handle: &Handle,
    connections: &ConnectionRegistry,
    group: &str,
    members: &[Member],
) -> Vec<String> {
    let concerns_group = |(hindrance, _): &(Hindrance, _)| match &hindrance.reason {
        Reason::Denied { resource: ResourceType::Group, operation, name } => {
            name == group && *operation == Operation::Read
        }
        Reason::Denied { resource: ResourceType::Cluster, .. } => false,
        _ => members.iter().any(|member| is_client_of(member, hindrance)),
    };
    let now = handle.now();
    let current = connections.hindrances.current(now, handle.access().lsn);
    let describe = |(Hindrance { reason, client_id, host, principal }, at)| {
        let what = match reason {
            Reason::Denied { operation, resource, name } => {
                format!("An ACL check denied {operation:?} on {resource:?} {name} to")
            }
            Reason::Throttled(quota) => format!("The quota {} throttled", quota.key()),
        };
        format!("{what} client {client_id} on {host} ({principal}) {} ago.", format_span(at, now))
    };
    let shortage = handle.is_short_of_group_memory().then(|| StateKind::Groups.shortage());
    current.into_iter().filter(concerns_group).take(CLIENTS_MAX).map(describe).chain(shortage).collect()
}

/// The client ids of a Kafka Streams thread's consumer and producer differ only in their last word.
fn is_client_of(member: &Member, Hindrance { client_id, host, .. }: &Hindrance) -> bool {
    let thread = member.client_id.strip_suffix("-consumer").filter(|thread| thread.contains("-StreamThread-"));
    let is_producer = thread.is_some() && client_id.strip_suffix("-producer") == thread;
    member.host() == host && (member.client_id == *client_id || is_producer)
}

fn about_restores(stats: &GroupStats) -> Option<String> {
    let restoring = stats.health.restores().filter(|restore| restore.role == Role::Active && restore.lag > 0);
    let lags: Vec<i64> = restoring.map(|restore| restore.lag).collect();
    let records = pluralize(lags.iter().copied().reduce(i64::saturating_add)?, "record");
    Some(format!(
        "The state of {} is being restored, with {records} left. Processing waits for that.",
        pluralize(lags.len(), "task")
    ))
}

/// Returns a warning if a subtopology with tasks reads topics of different partition counts. With the streams protocol,
/// the 4.4.0 client waits for the lag of the partitions that the smaller topic lacks.
fn about_uneven_sources(streams: &StreamsDetails, image: &MetadataImage) -> Option<String> {
    let uneven = streams.subtopologies.iter().find(|subtopology| {
        let counts: BTreeSet<i32> =
            subtopology.inputs().filter_map(|name| Some(image.topic(name)?.partition_count)).collect();
        counts.len() > 1 && streams.task_counts.contains_key(&subtopology.subtopology_id)
    })?;
    Some(format!(
        "Subtopology {} reads topics with different partition counts. Kafka Streams 4.4.0 may never process the extra \
         partitions, unless max.task.idle.ms=-1.",
        uneven.subtopology_id
    ))
}

/// Returns warnings about subscribed topics that do not exist and regexes that match no topic.
fn about_topics(stats: &GroupStats, image: &MetadataImage) -> Vec<String> {
    let mut warnings = Vec::new();
    let missing = &stats.findings.missing_topics;
    for topic in &missing.first {
        let text = format!("Topic {} does not exist", display_name(topic));
        let text = with_suggestion(text, nearest_topic(image, topic).as_deref());
        warnings.push(format!("{text}."));
    }
    if missing.count > missing.first.len() {
        warnings.push(format!("{} topics are missing in total.", missing.count));
    }

    for pattern in &stats.findings.unmatched_regexes.first {
        warnings.push(format!(
            "No topic matches the regex {pattern}. It must match the entire name of a topic that the member is \
             authorized to describe."
        ));
    }
    warnings
}

/// Returns hints for a group that has no members or does not exist. Any of the clients may be one of its consumers.
pub(crate) fn absent_consumer_hints(lookups: &[Arc<Lookup>], image: &MetadataImage) -> Vec<String> {
    let hints = about_blocked_clients(lookups, image).into_iter();
    hints.map(|hint| format!("{hint} The client may be unrelated to this group.")).collect()
}

/// Names the connected clients that request a missing topic, and may therefore be unable to join a group.
pub(crate) fn about_blocked_clients(lookups: &[Arc<Lookup>], image: &MetadataImage) -> Vec<String> {
    let mut missing = BTreeSet::new();
    for lookup in lookups.iter().filter(|lookup| lookup.prevents_join()) {
        if let Some(topic) = lookup.missing(image).next() {
            missing.insert((&lookup.client, topic));
        }
    }

    let mut hints = Vec::new();
    for ((client_id, host), topic) in missing.into_iter().take(CLIENTS_MAX) {
        let host = host.trim_start_matches('/');
        let text = format!("Client {client_id} on {host} requests topic {}, which does not exist", display_name(topic));
        let text = with_suggestion(text, nearest_topic(image, topic).as_deref());
        hints.push(format!("{text}. A missing topic can prevent a consumer from joining its group."));
    }
    hints
}

/// Starts a sentence about some members, if there are any.
fn subject(members: &NameSample) -> Option<String> {
    match members.count {
        0 => None,
        1 => Some(format!("Member {} is", members.listed())),
        _ => Some(format!("Members {} are", members.listed())),
    }
}

fn disconnected_members(stats: &GroupStats) -> Option<String> {
    let (subject, unit) = (subject(&stats.findings.disconnected_members)?, assignment_unit(stats));
    Some(format!("{subject} disconnected. A member keeps its {unit}s until it is removed."))
}

fn idle_members(stats: &GroupStats) -> Option<String> {
    let subject = subject(&stats.findings.idle_members)?;
    let unit = assignment_unit(stats);
    let assigned_count = stats.findings.assigned_count;
    let member_count = stats.membership.member_count;
    let reason = if assigned_count == 0 {
        format!("the group has no {unit}s assigned")
    } else if assigned_count < member_count {
        format!("the group has {member_count} members but only {}", pluralize(assigned_count, unit))
    } else {
        format!(
            "the assignor gave all {assigned_count} {unit}s to the other members; check the assignor and the \
             subscriptions"
        )
    };
    Some(format!("{subject} idle: {reason}."))
}

/// Quotes a topic name if it has spaces or other characters that are easy to overlook.
fn display_name(topic: &str) -> String {
    let is_plain = !topic.is_empty() && topic.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
    if is_plain { topic.to_owned() } else { format!("{topic:?}") }
}
