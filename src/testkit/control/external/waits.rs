//! Waits for a group or a topic by polling the cluster.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use streamkeeper_client::Admin;
use streamkeeper_client::admin::{GroupDetails, GroupState, TopicPartition};
use streamkeeper_client::records::FetchedRecord;
use streamkeeper_console::call::Call;
use streamkeeper_console::waits::changelogs::is_changelog_name;
use streamkeeper_console::waits::records::COUNT_LIMIT_MIN;
use streamkeeper_console::waits::routes::{self, TIMEOUT, Timeout, acquire_permit, not_reached, reached};
use streamkeeper_console::waits::{CheckResult, Goal, Requirement, WaitOutcome, reasons};
use streamkeeper_console::{GroupWait, WaitCondition, WaitError};
use streamkeeper_http::responses::{HttpError, HttpResult};
use streamkeeper_state::coordinator::stats::Position;
use tokio::time::Instant;

use super::groups::{describe_state, members_of, offsets};
use super::records::{scan, whole};
use super::usable;
use crate::control::enabled;
use crate::control::fixtures::GroupOffset;
use crate::external::ExternalKafka;

const PAUSE: Duration = Duration::from_millis(50);

pub(super) async fn for_group(call: &Call<'_>) -> HttpResult {
    wait(call, routes::group_condition(call)?).await
}

pub(super) async fn for_topic(call: &Call<'_>) -> HttpResult {
    wait(call, routes::topic_condition(call)?).await
}

async fn wait(call: &Call<'_>, condition: WaitCondition) -> HttpResult {
    if let Some(conflict) = condition.conflict() {
        return Err(HttpError::bad_request(conflict));
    }
    let Timeout(timeout) = call.get(&TIMEOUT)?;
    let deadline = Instant::now() + timeout;
    let _permit = acquire_permit(call.context)?;
    let mut admin = usable(call)?.admin();
    while !call.context.stop.is_cancelled() {
        let kafka = usable(call)?;
        let failure = enabled(call.context)?.faults.applications.failure();
        let result = match &condition {
            WaitCondition::Records { topic, count } => check_records(kafka, &mut admin, topic, *count).await?,
            WaitCondition::Group { group, wait, topic } => {
                check_group(kafka, &mut admin, group, *wait, topic.as_deref()).await?
            }
        };
        let reason = match (result, failure) {
            (CheckResult::Met(outcome), _) => return Ok(reached(outcome)),
            (CheckResult::NotMet(reason), Some(failure)) => format!("{failure}, and {reason}"),
            (CheckResult::NotMet(reason), None) if Instant::now() >= deadline => reason,
            (CheckResult::NotMet(_), None) => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        return Ok(not_reached(&WaitError::TimedOut(reason)));
    }
    Ok(not_reached(&WaitError::Stopping))
}

async fn check_records(
    kafka: &ExternalKafka,
    admin: &mut Admin,
    name: &str,
    count: u64,
) -> Result<CheckResult, HttpError> {
    let Some(topic) = kafka.topic(name).await? else { return Ok(CheckResult::of_count(name, None, count)) };
    let mut records = 0;
    let add = |_: &FetchedRecord<'_>| {
        records += 1;
        if records < count.max(COUNT_LIMIT_MIN) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    scan(admin, whole(&topic), add).await?;
    Ok(CheckResult::of_count(name, Some(records), count))
}

async fn check_group(
    kafka: &ExternalKafka,
    admin: &mut Admin,
    name: &str,
    wait: GroupWait,
    topic: Option<&str>,
) -> Result<CheckResult, HttpError> {
    let met = |state: GroupState, members| {
        let state = state.to_string();
        CheckResult::Met(WaitOutcome::Group { group: name.to_owned(), state, members, nearest: None })
    };
    let Some(group) = kafka.group(admin, name).await? else {
        let missing = CheckResult::NotMet(format!("group {name} does not exist"));
        return Ok(if wait.goal == Goal::Empty { met(GroupState::Dead, 0) } else { missing });
    };
    let count = group.members.len();
    for requirement in wait.requirements() {
        let unmet_reason = match (requirement, wait.members) {
            (Requirement::NoMembers, _) => (count > 0).then(|| describe_state(&group)),
            (Requirement::Rebalanced, Some(expected)) if expected != count => {
                Some(format!("{}, not {expected}", describe_state(&group)))
            }
            (Requirement::Stable | Requirement::Rebalanced, _) if !is_stable(&group) => Some(describe_state(&group)),
            (Requirement::Stable, _) => None,
            (Requirement::Rebalanced, _) => describe_unassigned(kafka, &group).await?,
            (Requirement::Fetched, _) => describe_unfetched(kafka, &group),
            (Requirement::NoLag, _) => describe_lag(kafka, admin, &group, topic).await?,
        };
        if let Some(reason) = unmet_reason {
            return Ok(CheckResult::NotMet(reason));
        }
    }
    Ok(met(group.group.state, count))
}

fn is_stable(group: &GroupDetails) -> bool {
    group.group.state == GroupState::Stable && !group.members.is_empty()
}

/// Between the two rounds of a cooperative rebalance, a group is stable, but the revoked partitions have no owner.
async fn describe_unassigned(kafka: &ExternalKafka, group: &GroupDetails) -> Result<Option<String>, HttpError> {
    let assigned: Vec<_> = members_of(group).into_iter().flat_map(|member| member.partitions).collect();
    let topics: BTreeSet<_> = assigned.iter().map(|(topic, _)| topic).collect();
    let mut unassigned = Vec::new();
    for name in topics {
        let Some(topic) = kafka.topic(name).await? else { continue };
        let indexes = topic.partitions.into_keys().filter(|index| !assigned.contains(&(name.clone(), *index)));
        unassigned.extend(indexes.map(|index| format!("{name}-{index}")));
    }
    Ok(reasons::in_partitions(&group.group.group_id, "has not assigned", &unassigned))
}

fn describe_unfetched(kafka: &ExternalKafka, group: &GroupDetails) -> Option<String> {
    let name = &group.group.group_id;
    let members = members_of(group);
    if members.iter().all(|member| member.partitions.is_empty()) {
        return Some(reasons::no_partitions(name));
    }
    let mut unfetched = Vec::new();
    for member in members {
        for (topic, index) in member.partitions.into_iter().filter(|(topic, _)| !is_changelog_name(name, topic)) {
            let partition = TopicPartition::new(topic, index);
            if !kafka.has_fetched(&member.client_id, &partition) {
                unfetched.push(partition.to_string());
            }
        }
    }
    reasons::in_partitions(name, "has not fetched", &unfetched)
}

async fn describe_lag(
    kafka: &ExternalKafka,
    admin: &mut Admin,
    group: &GroupDetails,
    only_topic: Option<&str>,
) -> Result<Option<String>, HttpError> {
    let name = &group.group.group_id;
    // Consumers that assign partitions to themselves may read only some partitions of a topic.
    let has_had_members = !group.protocol.is_empty();
    let mut inputs = Vec::new();
    if let Some(topic) = only_topic {
        let Some(topic) = kafka.topic(topic).await? else { return Ok(Some(reasons::no_topic(topic))) };
        inputs.extend(whole(&topic).into_keys());
    }
    let offsets = offsets(kafka, admin, group, has_had_members, inputs).await?;
    if offsets.iter().all(|offset| offset.committed.is_none()) {
        return Ok(Some(reasons::no_offsets(name)));
    }
    let mut lagging = Vec::new();
    for GroupOffset { topic, partition, committed, end, lag } in offsets {
        let is_own_changelog = committed.is_none() && is_changelog_name(name, &topic);
        let is_covered = only_topic.map_or(!is_own_changelog, |only| only == topic);
        if is_covered && (lag > 0 || committed > Some(end)) {
            let position = Position { partition, offset: committed, ..Position::default() };
            lagging.push(reasons::position(&topic, &position, end));
        }
    }
    // Members that wait for their first assignment may have subscribed to further topics.
    let is_joining = !group.members.is_empty() && !is_stable(group);
    Ok(reasons::lag(name, &lagging).or_else(|| is_joining.then(|| describe_state(group))))
}
