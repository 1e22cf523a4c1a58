//! The likely causes of a timeout. They are looked for only once the wait has timed out, because that is too expensive
//! to do on every check.

use streamkeeper_broker::{ConnectionRegistry, lookups};
use streamkeeper_log::PartitionLog;
use streamkeeper_node::{Handle, Unavailable};
use streamkeeper_state::coordinator::GroupDescription;

use super::condition::WaitCondition;
use super::goals::{Goal, GroupWait};
use super::groups::{describe_rebalance, has_offsets};
use crate::explain::lag::{self, NO_MEMBERS, OPEN_TRANSACTION};
use crate::explain::{nearest_group, nearest_topic, query_group, report, warnings, with_suggestion};
use crate::lag::InputPartition;

const TOO_FEW_MEMBERS: &str = "A consumer joins only once it has subscribed. Some also need to poll.";
const TOO_MANY_MEMBERS: &str = "A consumer that stops without leaving stays a member until its session times out. Static \
    members and Kafka Streams may stay even when they are closed, and each stream thread is a member.";
const NOTHING_TO_READ: &str = "Its partitions have no records, and most consumers commit only after they have read \
    one. To wait until the group is ready for records, wait for 'consuming'.";

/// Appends the likely causes to the `reason` for a timeout.
pub(super) async fn append(
    handle: &Handle,
    connections: &ConnectionRegistry,
    condition: &WaitCondition,
    reason: String,
) -> String {
    let needs_writes = !matches!(condition, WaitCondition::Group { wait, .. } if wait.goal == Goal::Empty);
    if let Some(warning) = warnings::about_disk(handle).filter(|_| needs_writes) {
        return join(reason, &[warning]);
    }
    let image = handle.image();
    match condition {
        WaitCondition::Group { topic: Some(topic), .. } if image.topic(topic).is_none() => {
            with_suggestion(reason, nearest_topic(&image, topic).as_deref())
        }
        WaitCondition::Group { group, wait, topic } => {
            for_group(handle, connections, group, (*wait, topic.as_deref()), reason.clone()).await.unwrap_or(reason)
        }
        WaitCondition::Records { topic, .. } => match image.topic(topic) {
            None => with_suggestion(reason, nearest_topic(&image, topic).as_deref()),
            Some(topic) if handle.logs_of(topic.id).iter().any(|log| has_open_transaction(log)) => {
                join(reason, &[OPEN_TRANSACTION.to_owned()])
            }
            Some(_) => reason,
        },
    }
}

async fn for_group(
    handle: &Handle,
    connections: &ConnectionRegistry,
    group: &str,
    (wait, topic): (GroupWait, Option<&str>),
    reason: String,
) -> Result<String, Unavailable> {
    let Some(mut description) = query_group(handle, group).await? else {
        let nearest = nearest_group(handle, group).await?;
        return Ok(join(
            with_suggestion(reason, nearest.as_deref()),
            &report::absence_hints(handle, connections, group),
        ));
    };
    lookups::attribute_missing_topics(&mut description.stats.findings, &connections.lookups.all(), &handle.image());

    let GroupDescription { stats, members, .. } = &description;
    let mut hints = Vec::new();
    if matches!(wait.goal, Goal::CaughtUp | Goal::Consuming) {
        hints = warnings::obstacles(handle, connections, &description);
    }
    let has_topics = stats.findings.missing_topics.count + stats.findings.unmatched_regexes.count == 0;
    match wait.members {
        Some(expected) if members.len() < expected => {
            let further: Vec<String> = report::absence_hints(handle, connections, group)
                .into_iter()
                .filter(|hint| !hints.contains(hint))
                .collect();
            hints.extend(further);
            hints.push(TOO_FEW_MEMBERS.to_owned());
        }
        Some(expected) if members.len() > expected => hints.push(TOO_MANY_MEMBERS.to_owned()),
        _ if wait.goal == Goal::CaughtUp && has_topics => {
            let causes = lag_causes(handle, connections, &description, topic).await?;
            hints.extend(causes.into_iter().filter(|cause| *cause != reason));
        }
        _ => {}
    }
    Ok(join(reason, &hints))
}

/// Explains why a group has not caught up. That can also be because it has never committed.
async fn lag_causes(
    handle: &Handle,
    connections: &ConnectionRegistry,
    group: &GroupDescription,
    topic: Option<&str>,
) -> Result<Vec<String>, Unavailable> {
    if group.members.is_empty() {
        return Ok(vec![NO_MEMBERS.to_owned()]);
    }
    if group.is_share_group() || !group.has_assigned_partitions() {
        return Ok(Vec::from_iter(describe_rebalance(handle, group)));
    }
    let is_awaited = |partition: &InputPartition| topic.is_none_or(|topic| topic == partition.topic.as_str());
    Ok(match &*lag::causes(handle, connections, group, lag::Scope::All, is_awaited).await? {
        [] if !has_offsets(group) => vec![NOTHING_TO_READ.to_owned()],
        [only] if !only.has_others => vec![only.text.clone()],
        causes => causes
            .iter()
            .map(|cause| format!("On {}-{}: {}", cause.partition.topic, cause.partition.id.partition, cause.text))
            .collect(),
    })
}

fn has_open_transaction(log: &PartitionLog) -> bool {
    let bounds = log.bounds();
    bounds.last_stable_offset < bounds.high_watermark
}

fn join(reason: String, hints: &[String]) -> String {
    if hints.is_empty() { reason } else { format!("{}. {}", reason.trim_end_matches('.'), hints.join(" ")) }
}
