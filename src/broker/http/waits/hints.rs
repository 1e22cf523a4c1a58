//! The likely causes of a timeout. They are looked for only once the wait has timed out, because that is too expensive
//! to do on every check.

use std::collections::BTreeSet;

use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;
use streamkeeper_runtime::{Handle, Unavailable};
use streamkeeper_state::coordinator::GroupExplanation;
use streamkeeper_state::coordinator::stats::StatsQuery;
use streamkeeper_storage::log::PartitionLog;

use super::committed::{Committed, committed_offsets};
use super::condition::WaitCondition;
use super::goals::{Goal, GroupWait};
use super::groups::{Lagging, describe_rebalance, lagging};
use crate::http::explain::{nearest_group, nearest_topic, to_explanation, warnings, with_suggestion};
use crate::http::members::{GroupMember, members_of};
use crate::http::sampler::query_stats;
use crate::server::ConnectionRegistry;

const OPEN_TRANSACTION: &str = "A transaction is still open, which holds back its own records and all later ones.";
const BEYOND_END: &str = "The committed offset is beyond the log end, so consumers fall back to auto.offset.reset.";
const PENDING_COMMIT: &str = "The offset is in a transaction that is still open.";
const UNASSIGNED: &str = "No member has this partition. The group's offset counts until it expires or is deleted. \
    Keep it if the group may read the topic again, as after a rollback.";
const NO_MEMBERS: &str =
    "The group has no members. Its consumers may not be running, may be unable to join, or may use assign().";
const TOO_FEW_MEMBERS: &str = "A consumer joins only once it has subscribed. Some also need to poll.";
const TOO_MANY_MEMBERS: &str = "A consumer that stops without leaving stays a member until its session times out. Static \
    members and Kafka Streams may stay even when they are closed, and each stream thread is a member.";
const STREAMS_COMMIT: &str = "A client with the application's id is past all records, and may still be processing them. \
    Kafka Streams commits only every commit.interval.ms (30 s by default without exactly-once). Set it to 100 in \
    tests, or wait for the output records instead.";
const NOT_COMMITTED: &str = "A client with the consumer's client.id is past all records. If that is the consumer, it may \
    still be processing them, be stuck on one, or commit only every auto.commit.interval.ms (5 s by default), in a \
    transaction that is still open, or not at all.";
const LATEST: &str = "With auto.offset.reset=latest, a consumer skips the records that were produced before its first \
    fetch, and may commit nothing for them. Wait for 'consuming' before you produce, or use 'earliest'. Until the \
    first commit, a rebalance can skip records too.";
const NOT_FETCHED: &str = "The consumer has not fetched past these records on an open connection. It may be \
    stopped, restoring state, slow, stuck on one, paused, or not polling.";
const OWNER_LEFT: &str = "The consumer is a static member that has left. It keeps its partitions until it rejoins or its \
    session times out.";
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
        WaitCondition::Group { group, wait } => {
            for_group(handle, connections, group, *wait, reason.clone()).await.unwrap_or(reason)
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
    wait: GroupWait,
    reason: String,
) -> Result<String, Unavailable> {
    let image = handle.image();
    let absent_consumers = warnings::absent_consumer_hints(&connections.lookups.all(), &image);
    let mut page = query_stats(handle, StatsQuery::Group(group.into())).await?;
    let (Some(stats), Some(details)) = (page.groups.pop(), page.details) else {
        let nearest = nearest_group(handle, group).await?;
        return Ok(join(with_suggestion(reason, nearest.as_deref()), &absent_consumers));
    };

    let count = stats.membership.member_count;
    let mut hints = Vec::new();
    if matches!(wait.goal, Goal::CaughtUp | Goal::Consuming) {
        hints = warnings::about_topics(&stats, &image);
    }
    match wait.members {
        Some(expected) if count < expected => {
            hints.extend(absent_consumers);
            hints.push(TOO_FEW_MEMBERS.to_owned());
        }
        Some(expected) if count > expected => hints.push(TOO_MANY_MEMBERS.to_owned()),
        _ if wait.goal == Goal::CaughtUp && hints.is_empty() => {
            hints.extend(details.streams.as_ref().and_then(|streams| warnings::about_uneven_sources(streams, &image)));
            let cause = lag_cause(handle, connections, group, &details.explained).await?;
            hints.extend(cause.filter(|cause| *cause != reason));
        }
        _ => {}
    }
    Ok(join(reason, &hints))
}

/// Explains why a group has not caught up, judging by its first lagging partition.
async fn lag_cause(
    handle: &Handle,
    connections: &ConnectionRegistry,
    group: &str,
    explained: &GroupExplanation,
) -> Result<Option<String>, Unavailable> {
    let members = members_of(explained, &handle.image());
    if members.is_empty() {
        return Ok(Some(NO_MEMBERS.to_owned()));
    }
    let explanation = to_explanation(handle, group, explained);
    let rebalance = explanation.and_then(|explanation| describe_rebalance(explained, &explanation, None));
    if matches!(explained, GroupExplanation::Share(_)) || members.iter().all(|member| member.partitions.is_empty()) {
        return Ok(rebalance);
    }
    let offsets = committed_offsets(handle, group, explained).await?;
    let lagging = lagging(handle, group, explained, &offsets, BTreeSet::new()).await;
    let Some(Lagging { key, log, committed }) = lagging.first() else {
        return Ok(offsets.is_empty().then(|| NOTHING_TO_READ.to_owned()));
    };
    let has_fetched_all = |owner: &GroupMember| {
        connections.fetches.of(log.partition()).iter().any(|(client, fetch)| {
            owner.is_client(&client.id, &client.host) && fetch.offset >= log.bounds().high_watermark
        })
    };
    let cause = match members.iter().find(|member| member.partitions.contains(key)) {
        _ if *committed == Committed::Pending => PENDING_COMMIT,
        _ if matches!(*committed, Committed::At(offset) if offset > log.bounds().high_watermark) => BEYOND_END,
        None => rebalance.as_deref().unwrap_or(UNASSIGNED),
        Some(_) if has_open_transaction(log) => OPEN_TRANSACTION,
        Some(owner) if has_left(explained, &owner.id) => OWNER_LEFT,
        Some(owner) if !has_fetched_all(owner) => NOT_FETCHED,
        Some(owner) => {
            let cause = if is_kafka_streams(explained, owner) { STREAMS_COMMIT } else { NOT_COMMITTED };
            if *committed == Committed::Nothing { &format!("{cause} {LATEST}") } else { cause }
        }
    };
    // The other partitions may have other causes.
    let (topic, partition) = key;
    Ok(Some(if lagging.len() > 1 { format!("On {topic}-{partition}: {cause}") } else { cause.to_owned() }))
}

/// Whether a static member has left temporarily. The classic protocol does not report that.
fn has_left(explained: &GroupExplanation, member_id: &str) -> bool {
    let is_match = |id: &str, epoch: i32| id == member_id && epoch == LEAVE_STATIC_EPOCH;
    match explained {
        GroupExplanation::Consumer(group) => group.members.iter().any(|it| is_match(&it.member_id, it.epoch)),
        GroupExplanation::Streams(group) => group.members.iter().any(|it| is_match(&it.member_id, it.epoch)),
        _ => false,
    }
}

fn is_kafka_streams(explained: &GroupExplanation, member: &GroupMember) -> bool {
    matches!(explained, GroupExplanation::Streams(_)) || member.client_id.contains("-StreamThread-")
}

fn has_open_transaction(log: &PartitionLog) -> bool {
    let bounds = log.bounds();
    bounds.last_stable_offset < bounds.high_watermark
}

fn join(reason: String, hints: &[String]) -> String {
    if hints.is_empty() { reason } else { format!("{}. {}", reason.trim_end_matches('.'), hints.join(" ")) }
}
