//! Why a group has unread records, judged by its partitions with the most lag.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::printable::pluralize;
use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_broker::ConnectionRegistry;
use streamkeeper_broker::recent_fetches::PartitionFetch;
use streamkeeper_http::requests::submit;
use streamkeeper_node::{Handle, Input, Unavailable};
use streamkeeper_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use streamkeeper_protocol::{Response, message, shortened};
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::members::explain::Member;
use streamkeeper_state::transactions;

use super::format_span;
use crate::lag::InputPartition;
use crate::waits::groups::{describe_rebalance, partitions_to_read};

/// The number of partitions that are examined.
const PARTITIONS_MAX: usize = 20;
/// The number of open transactions that are searched for the one that holds back a partition.
const TRANSACTIONS_MAX: usize = 1_000;

pub(crate) const OPEN_TRANSACTION: &str =
    "A transaction is still open, which holds back its own records and all later ones.";
const BEYOND_END: &str = "The committed offset is beyond the log end, so consumers fall back to auto.offset.reset.";
const PENDING_COMMIT: &str = "The offset is in a transaction that is still open.";
const UNASSIGNED: &str = "No member has this partition. The group's offset counts until it expires or is deleted. \
    Keep it if the group may read the topic again, as after a rollback.";
pub(crate) const NO_MEMBERS: &str = "The group has no members.";
const STREAMS_COMMIT: &str = "A client with the application's id is past all records, and may still be processing them. \
    Kafka Streams commits only every commit.interval.ms (30 s by default without exactly-once). Set it to 100 in \
    tests, or wait for the output records instead.";
const NOT_COMMITTED: &str = "A client with the consumer's client.id has fetched all records, and has not committed \
    them. Clients fetch ahead, so the application may be slow or stuck. With enable.auto.commit, it commits what it has \
    taken every auto.commit.interval.ms (5 s by default).";
const LATEST: &str = "With auto.offset.reset=latest, a consumer skips the records that were produced before its first \
    fetch, and may commit nothing for them. Wait for 'consuming' before you produce, or use 'earliest'. Until the \
    first commit, a rebalance can skip records too.";
const OWNER_LEFT: &str = "The consumer is a static member that has left. It keeps its partitions until it rejoins or its \
    session times out.";

/// The reason for a partition's lag.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    BeyondEnd,
    NoMembers,
    PendingCommit,
    Unassigned,
    OwnerLeft,
    OpenTransaction,
    NotFetched,
    NotCommitted,
    /// The group's offset is before the log start. This comes on top of another kind.
    Deleted,
}

/// A cause, with the partition in which it causes the most lag.
pub(crate) struct LagCause {
    pub(crate) partition: InputPartition,
    pub(crate) text: String,
    /// Whether further partitions lag for the same reason.
    pub(crate) has_others: bool,
    kind: Kind,
}

impl LagCause {
    pub(crate) fn line(&self) -> String {
        let others = if self.has_others { " and others" } else { "" };
        format!("{}{others}. {}", self.partition.describe(), self.text)
    }
}

/// Returns the causes of a group's lag, the one with the most lag first. A share group has none. Only the partitions that
/// `is_examined` accepts count.
pub(crate) async fn causes(
    handle: &Handle,
    connections: &ConnectionRegistry,
    group: &GroupDescription,
    is_examined: impl Fn(&InputPartition) -> bool,
) -> Result<Vec<LagCause>, Unavailable> {
    if group.is_share_group() || super::is_gateway(handle) {
        return Ok(Vec::new());
    }
    let mut partitions = partitions_to_read(handle, group, &BTreeSet::new());
    partitions.retain(is_examined);
    partitions.sort_by_cached_key(|partition| Reverse(partition.distance()));

    let overtaken = partitions.iter().filter(|partition| partition.deleted_count() > 0).take(PARTITIONS_MAX);
    let overtaken: Vec<_> = overtaken.map(|partition| (partition.clone(), Kind::Deleted, None, None)).collect();
    let mut findings = Vec::new();
    for partition in partitions.into_iter().take(PARTITIONS_MAX) {
        if !partition.is_behind().await {
            continue;
        }
        let owner = group.members.iter().find(|member| member.owns(&partition.topic, partition.id.partition));
        let fetch = owner.and_then(|owner| last_fetch(connections, owner, &partition));
        let kind = kind_of(group, &partition, owner, fetch);
        findings.push((partition, kind, owner, fetch));
    }

    let mut causes: Vec<LagCause> = Vec::new();
    for (partition, kind, owner, fetch) in findings.into_iter().chain(overtaken) {
        if let Some(cause) = causes.iter_mut().find(|cause| cause.kind == kind) {
            cause.has_others = true;
            continue;
        }
        let text = match kind {
            Kind::BeyondEnd => BEYOND_END.to_owned(),
            Kind::NoMembers => NO_MEMBERS.to_owned(),
            Kind::PendingCommit => PENDING_COMMIT.to_owned(),
            Kind::Unassigned => describe_rebalance(handle, group).unwrap_or_else(|| UNASSIGNED.to_owned()),
            Kind::OwnerLeft => OWNER_LEFT.to_owned(),
            Kind::OpenTransaction => open_transaction(handle, &partition).await?,
            Kind::NotFetched => not_fetched(&partition, fetch, handle.now()),
            Kind::Deleted => format!(
                "The log starts {} after the committed offset, so those records were deleted before the group committed \
                 them. A consumer that resumes there falls back to auto.offset.reset.",
                pluralize(partition.deleted_count(), "offset")
            ),
            Kind::NotCommitted => {
                let is_streams = owner.is_some_and(|owner| is_kafka_streams(group, owner));
                let cause = if is_streams { STREAMS_COMMIT } else { NOT_COMMITTED };
                if partition.position.offset.is_none() { format!("{cause} {LATEST}") } else { cause.to_owned() }
            }
        };
        causes.push(LagCause { partition, text, has_others: false, kind });
    }
    Ok(causes)
}

fn kind_of(
    group: &GroupDescription,
    partition: &InputPartition,
    owner: Option<&Member>,
    fetch: Option<PartitionFetch>,
) -> Kind {
    let bounds = partition.bounds;
    // A consumer that has not reached the transaction, or that reads beyond it, is not waiting for it.
    let position = fetch.map_or_else(|| partition.start(), |fetch| fetch.offset);
    let is_held_back = bounds.last_stable_offset < bounds.high_watermark && position == bounds.last_stable_offset;
    match owner {
        _ if partition.position.is_pending && !group.members.is_empty() => Kind::PendingCommit,
        _ if partition.is_beyond_end() => Kind::BeyondEnd,
        None if group.members.is_empty() => Kind::NoMembers,
        None => Kind::Unassigned,
        Some(owner) if owner.has_left() => Kind::OwnerLeft,
        Some(_) if is_held_back => Kind::OpenTransaction,
        Some(_) if position < bounds.high_watermark => Kind::NotFetched,
        Some(_) => Kind::NotCommitted,
    }
}

/// The furthest fetch of the connections that have the owner's client id and host.
fn last_fetch(connections: &ConnectionRegistry, owner: &Member, partition: &InputPartition) -> Option<PartitionFetch> {
    let fetches = connections.fetches.of(partition.id).into_iter();
    let own = fetches.filter(|(client, _)| owner.is_client(&client.id, &client.host));
    own.map(|(_, fetch)| fetch).max_by_key(|fetch| fetch.offset)
}

fn not_fetched(partition: &InputPartition, fetch: Option<PartitionFetch>, now: TimestampMs) -> String {
    let Some(PartitionFetch { offset: Offset(offset), arrival }) = fetch else {
        return "The consumer has not fetched past these records on an open connection.".to_owned();
    };
    let remaining = pluralize(partition.bounds.high_watermark.0 - offset, "record");
    format!(
        "The consumer has not fetched past these records. It last fetched {} ago, {remaining} before the end.",
        format_span(arrival.at, now)
    )
}

/// Names the oldest open transaction that includes the partition.
async fn open_transaction(
    handle: &Handle,
    InputPartition { topic, id, .. }: &InputPartition,
) -> Result<String, Unavailable> {
    let request = message!(ListTransactionsRequest {
        state_filters: vec![transactions::State::Ongoing.name().into()],
        duration_filter: -1
    });
    let input = |context| Input::Transactions(transactions::Input::ListTransactions(context));
    let Response::ListTransactions(listed) = submit(handle, 0, request, input).await? else {
        return Err(Unavailable::unexpected_reply("Response::ListTransactions"));
    };
    let ids = listed.transaction_states.into_iter().take(TRANSACTIONS_MAX).map(|state| state.transactional_id);
    let request = message!(DescribeTransactionsRequest { transactional_ids: ids.collect() });
    let input = |context| Input::Transactions(transactions::Input::DescribeTransactions(context));
    let Response::DescribeTransactions(described) = submit(handle, 0, request, input).await? else {
        return Err(Unavailable::unexpected_reply("Response::DescribeTransactions"));
    };
    let mut by_start = BTreeMap::new();
    for state in &described.transaction_states {
        if state.topics.iter().any(|data| *data.topic == **topic && data.partitions.contains(&id.partition)) {
            by_start.insert(TimestampMs(state.transaction_start_time_ms), &state.transactional_id);
        }
    }
    let Some((started, id)) = by_start.pop_first() else { return Ok(OPEN_TRANSACTION.to_owned()) };
    Ok(format!(
        "{OPEN_TRANSACTION} Its transactional id is {}, and it started {} ago. `streamkeeper transactions` describes or aborts it.",
        shortened(id.to_string()),
        format_span(started, handle.wall())
    ))
}

fn is_kafka_streams(group: &GroupDescription, member: &Member) -> bool {
    group.streams().is_some() || member.client_id.contains("-StreamThread-")
}
