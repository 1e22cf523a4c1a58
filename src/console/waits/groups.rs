//! The wait conditions for groups.

use std::collections::BTreeSet;
use std::time::Duration;

use streamkeeper_base::types::TopicName;
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_client::admin::{Admin, DescribeGroupsOptions};
use streamkeeper_node::{Handle, Unavailable};
use streamkeeper_state::coordinator::stats::{InputTopic, Position};
use streamkeeper_state::coordinator::{ClassicGroupState, Details, GroupDescription};

use super::changelogs::is_own_changelog;
use super::condition::{CheckResult, WaitOutcome};
use super::consuming::ConsumingCheck;
use super::goals::{Goal, GroupWait, Requirement};
use super::inputs::InputTopics;
use super::reasons::{self, format_list};
use crate::explain::{is_gateway, nearest_group, query_group, state_reason, unknown_group, wait_texts};
use crate::lag::InputPartition;
use crate::readiness::pending_moves;

/// The bounds on how long one check waits for a gateway's upstream cluster. The minimum allows a check at the deadline,
/// which is the only check if the timeout is 0.
const UPSTREAM_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const UPSTREAM_TIMEOUT_MAX: Duration = Duration::from_secs(5);

pub(super) async fn check(
    handle: &Handle,
    id: &str,
    (wait, topic): (GroupWait, Option<&str>),
    consuming: &mut ConsumingCheck,
    inputs: &mut InputTopics,
    time_left: Duration,
) -> Result<CheckResult, Unavailable> {
    let timeout = time_left.clamp(UPSTREAM_TIMEOUT_MIN, UPSTREAM_TIMEOUT_MAX);
    if wait.goal == Goal::CaughtUp
        && let Err(reason) = handle.refresh_offsets(id, timeout).await
    {
        return Ok(CheckResult::NotMet(format!("the gateway cannot read the offsets of {id}: {reason}")));
    }
    let Some(group) = &query_group(handle, id).await? else {
        if wait.goal != Goal::Empty {
            return Ok(CheckResult::NotMet(unknown_group(handle, id)));
        }
        let nearest = nearest_group(handle, id).await?;
        let state = ClassicGroupState::Dead.name().to_owned();
        return Ok(CheckResult::Met(WaitOutcome::Group { group: id.to_owned(), state, members: 0, nearest }));
    };

    let members = group.members.len();
    for requirement in wait.requirements() {
        let unmet_reason = match (requirement, wait.members) {
            (Requirement::NoMembers, _) => (members > 0).then(|| format!("{id} still has {}", list_members(group))),
            (Requirement::Stable, _) => (!group.is_settled()).then(|| describe_state(handle, group)),
            (Requirement::Rebalanced, Some(expected)) if expected != members => {
                let list = if members == 0 { String::new() } else { format!(" ({})", list_members(group)) };
                let state = describe_state(handle, group);
                Some(format!("{id} has {}, not {expected}{list}. {state}", pluralize(members, "member")))
            }
            (Requirement::Rebalanced, _) => describe_rebalance(handle, group),
            (Requirement::Fetched, _) => consuming.describe_unfetched(handle, group).await?,
            (Requirement::NoLag, _) => describe_lag(handle, group, inputs, topic).await,
        };
        if let Some(reason) = unmet_reason {
            return Ok(CheckResult::NotMet(reason));
        }
    }
    if let Some(reason) = pending_moves(group).filter(|_| wait.goal == Goal::Stable) {
        return Ok(CheckResult::NotMet(reason));
    }
    let state = group.stats.label.state_name().to_owned();
    Ok(CheckResult::Met(WaitOutcome::Group { group: id.to_owned(), state, members, nearest: None }))
}

/// Checks that the group has no members in a gateway's upstream cluster, which coordinates the other group types.
/// Returns `None` if the cluster has no such group.
pub(super) async fn check_empty_upstream(admin: &mut Admin, group: &str, time_left: Duration) -> Option<CheckResult> {
    let ids = [group];
    let options = DescribeGroupsOptions::default();
    let timeout = time_left.clamp(UPSTREAM_TIMEOUT_MIN, UPSTREAM_TIMEOUT_MAX);
    let described = match tokio::time::timeout(timeout, admin.describe_existing_groups(&ids, &options)).await {
        Ok(Ok(mut groups)) => groups.remove(group)?,
        Ok(Err(error)) => Err(error),
        Err(_) => return Some(CheckResult::NotMet("the upstream cluster did not respond in time".to_owned())),
    };
    let reason = match described {
        Ok(details) if details.members.is_empty() => {
            let state = details.group.state.to_string();
            let outcome = WaitOutcome::Group { group: group.to_owned(), state, members: 0, nearest: None };
            return Some(CheckResult::Met(outcome));
        }
        Ok(details) => {
            format!("{group} still has {} in the upstream cluster", pluralize(details.members.len(), "member"))
        }
        Err(error) => format!("the gateway cannot describe {group} in the upstream cluster: {error}"),
    };
    Some(CheckResult::NotMet(reason))
}

fn list_members(group: &GroupDescription) -> String {
    let ids: Vec<String> = group.members.iter().map(|member| member.id.to_string()).collect();
    format_list("member", &ids)
}

/// Describes the group's rebalance. Returns `None` if the group has members and has finished rebalancing.
pub(crate) fn describe_rebalance(handle: &Handle, group: &GroupDescription) -> Option<String> {
    if !group.is_settled() {
        return Some(describe_state(handle, group));
    }
    let is_revoking = matches!(&group.details, Details::Classic(classic) if classic.is_revoking);
    let id = group.id();
    is_revoking.then(|| format!("{id} is in a cooperative rebalance: a member must still revoke partitions and rejoin"))
}

fn describe_state(handle: &Handle, group: &GroupDescription) -> String {
    let waits = wait_texts(group, handle.now());
    let waits: Vec<&str> = waits.iter().map(|wait| wait.trim_end_matches('.')).collect();
    let waits = if waits.is_empty() { String::new() } else { format!(" Waiting for {}.", waits.join("; ")) };
    format!("{} is {}. {}{waits}", group.id(), group.stats.label.state_name(), state_reason(group))
}

/// Whether the group has committed offsets. A share group needs only partitions.
pub(super) fn has_offsets(group: &GroupDescription) -> bool {
    group.stats.inputs.iter().any(|input| input.has_offsets() || group.is_share_group())
}

/// Describes what the group still has to read. Returns `None` if it has caught up.
async fn describe_lag(
    handle: &Handle,
    group: &GroupDescription,
    inputs: &mut InputTopics,
    only_topic: Option<&str>,
) -> Option<String> {
    let image = handle.image();
    let rebalance = describe_rebalance(handle, group);
    inputs.update(group, rebalance.is_none());
    if !has_offsets(group) {
        return Some(reasons::no_offsets(group.id()));
    }
    let whole_topics = match only_topic {
        // A gateway samples only the topics of the topology.
        Some(name) if is_gateway(handle) && !inputs.topics(group, &image).contains(name) => {
            return Some(format!("{} does not read {name}", group.id()));
        }
        Some(name) if image.topic(name).is_none() => return Some(reasons::no_topic(name)),
        Some(name) => BTreeSet::from([name.into()]),
        None if rebalance.is_some() => inputs.topics(group, &image),
        None => BTreeSet::new(),
    };
    let mut descriptions = Vec::new();
    for partition in partitions_to_read(handle, group, &whole_topics) {
        if only_topic.is_none_or(|topic| topic == partition.topic.as_str()) && partition.is_behind().await {
            descriptions.push(partition.describe());
        }
    }
    // Members that wait for their first assignment may have subscribed to further topics.
    let is_unassigned = !group.members.is_empty() && !group.has_assigned_partitions();
    reasons::lag(group.id(), &descriptions).or(rebalance.filter(|_| is_unassigned))
}

/// Returns the group's partitions and all those of `whole_topics`, without the group's own changelogs.
pub(crate) fn partitions_to_read(
    handle: &Handle,
    group: &GroupDescription,
    whole_topics: &BTreeSet<TopicName>,
) -> Vec<InputPartition> {
    let image = handle.image();
    let mut partitions = InputPartition::all_of(handle, &group.stats);
    for topic in whole_topics.iter().filter_map(|name| image.topic(name)) {
        let positions = (0..topic.partition_count).map(|partition| Position { partition, ..Position::default() });
        partitions.extend(positions.filter_map(|position| InputPartition::new(handle, topic, position)));
    }
    // The sort is stable, so a partition keeps the group's own position.
    partitions.sort_by_key(|partition| (partition.topic.clone(), partition.id));
    partitions.dedup_by_key(|partition| partition.id);

    let committed = group.stats.inputs.iter().filter(|input| input.has_offsets());
    let committed_topics: BTreeSet<_> = committed.map(|InputTopic { topic, .. }| &topic.name).collect();
    partitions.retain(|InputPartition { topic, log, .. }| {
        committed_topics.contains(topic) || log.as_ref().is_none_or(|log| !is_own_changelog(group, topic, log))
    });
    partitions
}
