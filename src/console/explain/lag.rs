//! Why a group has unread records, judged by its partitions with the most lag.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::printable::pluralize;
use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_broker::ConnectionRegistry;
use streamkeeper_broker::recent_fetches::PartitionFetch;
use streamkeeper_http::requests::submit;
use streamkeeper_node::{Handle, Input, Unavailable};
use streamkeeper_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use streamkeeper_protocol::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use streamkeeper_protocol::{Response, message, shortened};
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::members::explain::Member;
use streamkeeper_state::transactions;

use super::format_span;
use super::messages::assignment_unit;
use crate::lag::{InputPartition, is_recent};
use crate::members::{STREAM_THREAD, instance_name};
use crate::waits::groups::{describe_rebalance, partitions_to_read};
use crate::waits::reasons::format_list;

/// The number of partitions that are examined.
const PARTITIONS_MAX: usize = 20;
/// The number of open transactions that are searched for the one that holds back a partition.
const TRANSACTIONS_MAX: usize = 1_000;

pub(crate) const OPEN_TRANSACTION: &str =
    "A transaction is still open, which holds back its own records and all later ones.";
const BEYOND_END: &str = "The committed offset is beyond the log end, so consumers fall back to auto.offset.reset.";
const PENDING_COMMIT: &str = "The offset is in a transaction that is still open.";
const PAUSED: &str = "The partition is paused.";
const UNASSIGNED: &str = "No member has this partition. The group's offset counts until it expires or is deleted. \
    Keep it if the group may read the topic again, as after a rollback.";
pub(crate) const NO_MEMBERS: &str = "The group has no members.";
const STREAMS_COMMIT: &str = "A client with the application's id is past all records, and may still be processing them. \
    Kafka Streams commits only every commit.interval.ms (30 s by default without exactly-once).";
const STREAMS_COMMIT_IN_TESTS: &str = "Set it to 100 in tests, or wait for the output records instead.";
const NOT_COMMITTED: &str = "A client with the consumer's client.id has fetched all records, and has not committed \
    them. Clients fetch ahead, so the application may be slow or stuck. With enable.auto.commit, it commits what it has \
    taken every auto.commit.interval.ms (5 s by default).";
const UNPROCESSED: &str = "The owner has not committed these records. It may be slow, stuck or restoring state. Kafka \
    Streams commits only every commit.interval.ms (30 s by default without exactly-once).";
const LATEST: &str = "With auto.offset.reset=latest, a consumer skips the records that were produced before its first \
    fetch, and may commit nothing for them. Wait for 'consuming' before you produce, or use 'earliest'. Until the \
    first commit, a rebalance can skip records too.";
const OWNER_LEFT: &str = "The consumer is a static member that has left. It keeps its partitions until it rejoins or its \
    session times out.";

/// Which unread records need a cause.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// A wait has timed out on them.
    All,
    /// Not those that a healthy member is still working on.
    Overdue,
}

/// The reason for a partition's lag.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    BeyondEnd,
    NoMembers,
    PendingCommit,
    Paused,
    Unassigned,
    OwnerLeft,
    OpenTransaction,
    NotFetched,
    NotCommitted,
    /// One of the two above. A gateway does not see fetches.
    Unprocessed,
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

fn deleted_unread(partition: &InputPartition) -> String {
    format!(
        "The log starts {} after the committed offset, so those records were deleted before the group committed them. A \
         consumer that resumes there falls back to auto.offset.reset.",
        pluralize(partition.deleted_count(), "offset")
    )
}

/// Returns the causes of a group's lag, the one with the most lag first, after any loss of records. A share group has
/// none. Only the partitions that `is_examined` accepts count.
pub(crate) async fn causes(
    handle: &Handle,
    connections: &ConnectionRegistry,
    group: &GroupDescription,
    scope: Scope,
    is_examined: impl Fn(&InputPartition) -> bool,
) -> Result<Vec<LagCause>, Unavailable> {
    if group.is_share_group() {
        return Ok(Vec::new());
    }
    let mut partitions = partitions_to_read(handle, group, &BTreeSet::new());
    partitions.retain(is_examined);
    partitions.sort_by_cached_key(|partition| Reverse(partition.distance()));

    let overtaken = partitions.iter().filter(|partition| partition.deleted_count() > 0).take(PARTITIONS_MAX);
    let mut findings: Vec<Finding<'_>> =
        overtaken.map(|partition| Finding { partition, kind: Kind::Deleted, owner: None, fetch: None }).collect();
    let overtaken_count = findings.len();
    for partition in partitions.iter().take(PARTITIONS_MAX) {
        if !partition.is_behind().await {
            continue;
        }
        let owner = group.members.iter().find(|member| member.owns(&partition.topic, partition.id.partition));
        let fetch = owner.and_then(|owner| last_fetch(connections, owner, partition));
        let mut finding = Finding { partition, kind: Kind::PendingCommit, owner, fetch };
        if partition.position.pending_producer.is_none() || group.members.is_empty() {
            finding.kind = finding.kind_without_pending_commit(group);
        }
        if finding.kind == Kind::NotFetched && super::is_gateway(handle) {
            finding.kind = Kind::Unprocessed;
        }
        findings.extend(if scope == Scope::All { Some(finding) } else { finding.if_overdue(group, handle).await });
    }
    let uneven = if scope == Scope::Overdue { uneven_load(group, &findings, &partitions) } else { None };

    let mut causes: Vec<LagCause> = Vec::new();
    for Finding { partition, kind, owner, fetch } in findings {
        if let Some(cause) = causes.iter_mut().find(|cause| cause.kind == kind) {
            cause.has_others = true;
            continue;
        }
        let text = match kind {
            Kind::BeyondEnd => BEYOND_END.to_owned(),
            Kind::NoMembers => NO_MEMBERS.to_owned(),
            Kind::PendingCommit => {
                let producer_id = partition.position.pending_producer.map(|id| id.0);
                name_transaction(handle, PENDING_COMMIT, |state| Some(state.producer_id) == producer_id).await?
            }
            Kind::Paused => PAUSED.to_owned(),
            Kind::Unassigned => describe_rebalance(handle, group).unwrap_or_else(|| UNASSIGNED.to_owned()),
            Kind::OwnerLeft => OWNER_LEFT.to_owned(),
            Kind::OpenTransaction => {
                let InputPartition { topic, id, .. } = partition;
                let has_partition =
                    |data: &TopicData| *data.topic == **topic && data.partitions.contains(&id.partition);
                name_transaction(handle, OPEN_TRANSACTION, |state| state.topics.iter().any(has_partition)).await?
            }
            Kind::NotFetched => not_fetched(partition, fetch, handle.now()),
            Kind::Unprocessed => UNPROCESSED.to_owned(),
            Kind::Deleted => deleted_unread(partition),
            Kind::NotCommitted => {
                let is_streams = owner.is_some_and(|owner| is_kafka_streams(group, owner));
                let mut sentences = vec![if is_streams { STREAMS_COMMIT } else { NOT_COMMITTED }];
                sentences.extend((is_streams && scope == Scope::All).then_some(STREAMS_COMMIT_IN_TESTS));
                sentences.extend(partition.position.offset.is_none().then_some(LATEST));
                sentences.join(" ")
            }
        };
        causes.push(LagCause { partition: partition.clone(), text, has_others: false, kind });
    }
    if let Some(cause) = uneven {
        causes.insert(overtaken_count.min(1), cause);
    }
    Ok(causes)
}

/// A partition with lag.
#[derive(Clone, Copy)]
struct Finding<'a> {
    partition: &'a InputPartition,
    kind: Kind,
    owner: Option<&'a Member>,
    fetch: Option<PartitionFetch>,
}

impl Finding<'_> {
    fn kind_without_pending_commit(&self, group: &GroupDescription) -> Kind {
        let bounds = self.partition.bounds;
        // A consumer that has not reached the transaction, or that reads beyond it, is not waiting for it.
        let position = self.fetch.map_or_else(|| self.partition.start(), |fetch| fetch.offset);
        let is_held_back = bounds.last_stable_offset < bounds.high_watermark && position == bounds.last_stable_offset;
        match self.owner {
            _ if self.partition.is_beyond_end() => Kind::BeyondEnd,
            None if group.members.is_empty() => Kind::NoMembers,
            None if group.stats.holds.pauses(&self.partition.topic, self.partition.id.partition) => Kind::Paused,
            None => Kind::Unassigned,
            Some(owner) if owner.has_left() => Kind::OwnerLeft,
            Some(_) if is_held_back => Kind::OpenTransaction,
            Some(_) if position < bounds.high_watermark => Kind::NotFetched,
            Some(_) => Kind::NotCommitted,
        }
    }

    /// Returns `None` if the owner is merely working on the records. A busy application nearly always has an open
    /// transaction, which is therefore a cause only if it lasts.
    async fn if_overdue(mut self, group: &GroupDescription, handle: &Handle) -> Option<Self> {
        let (partition, wall) = (self.partition, handle.wall());
        if self.kind == Kind::PendingCommit && partition.position.committed_at.is_some_and(|at| is_recent(at, wall)) {
            self.kind = self.kind_without_pending_commit(group);
        }
        if self.kind == Kind::OpenTransaction
            && !partition.is_overdue(partition.bounds.last_stable_offset, handle).await
        {
            self.kind = if super::is_gateway(handle) { Kind::Unprocessed } else { Kind::NotCommitted };
        }
        let is_at_work = matches!(self.kind, Kind::PendingCommit | Kind::NotCommitted | Kind::Unprocessed)
            || (self.kind == Kind::NotFetched && self.fetch.is_some());
        (!is_at_work || partition.is_overdue(partition.start(), handle).await).then_some(self)
    }
}

/// Names the instance with the most overdue records, if it has more than twice the average lag of the others.
fn uneven_load(group: &GroupDescription, findings: &[Finding<'_>], all: &[InputPartition]) -> Option<LagCause> {
    let processes = group.streams().into_iter().flat_map(|streams| &streams.members);
    let processes: BTreeMap<&str, &str> =
        processes.map(|it| (it.id.as_str(), it.metadata.process_id.as_str())).collect();
    let instance_of = |member: &'_ Member| processes.get(member.id.as_str()).copied().unwrap_or(&member.id).to_owned();
    let instances: BTreeSet<String> = group.members.iter().map(instance_of).collect();
    let other_count = u64::try_from(instances.len()).ok()?.checked_sub(1).filter(|count| *count > 0)?;

    let mut by_instance = BTreeMap::<String, Vec<&Finding<'_>>>::new();
    let is_slow = |it: &&Finding<'_>| {
        it.kind == Kind::Unprocessed || (it.fetch.is_some() && matches!(it.kind, Kind::NotFetched | Kind::NotCommitted))
    };
    for finding in findings.iter().filter(is_slow) {
        by_instance.entry(instance_of(finding.owner?)).or_default().push(finding);
    }
    let lag_of =
        |findings: &[&Finding<'_>]| findings.iter().map(|it| it.partition.distance()).fold(0, u64::saturating_add);
    let hot = by_instance.into_values().max_by_key(|findings| lag_of(findings))?;
    let total = all.iter().filter(|it| !it.is_beyond_end()).map(InputPartition::distance).fold(0, u64::saturating_add);
    if lag_of(&hot) <= (total.saturating_sub(lag_of(&hot)) / other_count).saturating_mul(2) {
        return None;
    }

    let describe = |Finding { partition: input @ InputPartition { topic, id, .. }, .. }: &&Finding<'_>| {
        let mut subtopologies = group.streams().into_iter().flat_map(|streams| &streams.subtopologies);
        match subtopologies.find(|subtopology| subtopology.inputs().any(|name| name == topic)) {
            Some(subtopology) => format!("{}_{} ({})", subtopology.subtopology_id, id.partition, input.distance()),
            None => format!("{topic}-{} ({})", id.partition, input.distance()),
        }
    };
    let Finding { partition, kind, owner, .. } = **hot.first()?;
    let owner = owner?;
    let name = if group.streams().is_some() {
        format!("Instance {}", instance_name(&owner.client_id, &owner.id))
    } else {
        format!("Client {}", owner.client_id)
    };
    let work = format_list(assignment_unit(&group.stats), &hot.iter().map(describe).collect::<Vec<_>>());
    let text = format!("{name} on {} has {} of the group's lag of {total}, in {work}.", owner.host(), lag_of(&hot));
    Some(LagCause { partition: partition.clone(), text, has_others: hot.len() > 1, kind })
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

/// Adds the oldest matching open transaction to a cause.
async fn name_transaction(
    handle: &Handle,
    cause: &str,
    is_match: impl Fn(&TransactionState) -> bool,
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
        if is_match(state) {
            by_start.insert(TimestampMs(state.transaction_start_time_ms), &state.transactional_id);
        }
    }
    let Some((started, id)) = by_start.pop_first() else { return Ok(cause.to_owned()) };
    let advice =
        if is_recent(started, handle.wall()) { "" } else { " `streamkeeper transactions` describes or aborts it." };
    Ok(format!(
        "{cause} Its transactional id is {}, and it started {} ago.{advice}",
        shortened(id.to_string()),
        format_span(started, handle.wall())
    ))
}

fn is_kafka_streams(group: &GroupDescription, member: &Member) -> bool {
    group.streams().is_some() || member.client_id.contains(STREAM_THREAD)
}
