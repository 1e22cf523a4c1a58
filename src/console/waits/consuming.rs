//! The `consuming` condition: every assigned partition has been fetched by its owner since it was assigned.
//!
//! A Fetch request names no group or member, so a fetch is attributed to a member by client id and host. Many libraries
//! give all consumers the same client id, which makes two precautions necessary:
//!
//! - The fetch could come from the partition's previous owner. It counts only if it arrived after that owner had to
//!   revoke the partition.
//! - The fetch could come from another group. Each group that has the partition assigned to the same client id and host
//!   needs a connection of its own that fetches it.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::{MemberId, TimestampMs, TopicPartition};
use streamkeeper_broker::ConnectionRegistry;
use streamkeeper_broker::recent_fetches::Arrival;
use streamkeeper_node::{Handle, Unavailable};
use streamkeeper_state::coordinator::members::explain::{Member, NamedPartitions};
use streamkeeper_state::coordinator::{Details, GroupDescription};

use super::changelogs::may_be_own_changelog;
use super::reasons::{format_list, no_partitions};
use crate::explain::{group_ids, query_group};

/// Maximum number of other groups that are searched for members with the same client id.
const OTHER_GROUPS_MAX: usize = 1_000;
/// The states in which a group's members may be fetching.
const ACTIVE_STATES: [&str; 5] = ["Stable", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"];

/// The state that one wait keeps between its checks.
pub(super) struct ConsumingCheck {
    connections: Arc<ConnectionRegistry>,
    /// The group epoch and the assignment at the last check.
    seen: Option<(i32, Vec<(MemberId, NamedPartitions)>)>,
    /// The sequence number of the latest fetch at the time when `seen` last changed.
    seen_after: u64,
}

/// The fetches of an assigned partition.
struct Fetched<'a> {
    owner: &'a Member,
    /// The number of connections with the owner's client id and host that have fetched the partition.
    connections: usize,
}

impl ConsumingCheck {
    pub(super) fn new(connections: Arc<ConnectionRegistry>) -> Self {
        Self { connections, seen: None, seen_after: 0 }
    }

    /// Describes the partitions that the group has not fetched yet. Returns `None` if the group is consuming. Call this
    /// only once the group has finished rebalancing.
    pub(super) async fn describe_unfetched(
        &mut self,
        handle: &Handle,
        group: &GroupDescription,
    ) -> Result<Option<String>, Unavailable> {
        let (id, members) = (group.id(), &group.members);
        if !group.has_assigned_partitions() {
            return Ok(Some(no_partitions(id)));
        }
        // A share group is stable only once its first fetches have set the start offsets.
        if group.is_share_group() {
            return Ok(None);
        }
        let owners = members.iter().map(|member| (member.id.clone(), member.partitions.clone()));
        let current = Some((group.epoch, owners.collect()));
        if self.seen != current {
            self.seen = current;
            self.seen_after = self.connections.fetches.last_sequence();
        }

        let assignment = group.history.decisions.iter().rfind(|entry| entry.is_assigned);
        let assigned_at = assignment.map_or(TimestampMs(i64::MIN), |entry| entry.at);
        let mut member_counts = BTreeMap::new();
        for member in members {
            *member_counts.entry((&member.client_id, member.host())).or_insert(0_usize) += 1;
        }

        let mut fetched = BTreeMap::new();
        for owner in members {
            // Fetches count from the time of the assignment, unless they could be the previous owner's. In a classic
            // group they cannot be, because partitions are revoked before they are assigned. In other groups the
            // previous owner keeps fetching for a while, so the owner's client id and host must be unique.
            let is_unambiguous = matches!(group.details, Details::Classic(_))
                || member_counts.get(&(&owner.client_id, owner.host())) == Some(&1);
            let counts_from = if is_unambiguous { Some(assigned_at) } else { None };
            for (topic, partition, _) in
                owner.partitions.iter().filter(|(topic, ..)| !may_be_own_changelog(group, topic))
            {
                let connections = self.count_connections(handle, owner, topic, partition, counts_from);
                fetched.insert((Arc::clone(topic), partition), Fetched { owner, connections });
            }
        }

        let mut unfetched = Vec::new();
        for ((topic, partition), Fetched { owner, connections }) in &fetched {
            if *connections == 0 {
                unfetched.push(format!("{topic}-{partition} (client {})", owner.client_id));
            }
        }
        if unfetched.is_empty() {
            return describe_ambiguity(handle, id, fetched).await;
        }
        Ok(Some(format!(
            "{id} has not fetched {} on an open connection since the assignment. The consumer may be stopped, \
             paused, not polling, or still restoring state.",
            format_list("partition", &unfetched)
        )))
    }

    /// Counts the connections with the owner's client id and host that have fetched a partition from a valid offset.
    /// A fetch counts if it arrived after this wait first saw the assignment. If `counts_from` is set, any fetch after
    /// that time counts too.
    fn count_connections(
        &self,
        handle: &Handle,
        owner: &Member,
        topic: &str,
        partition: i32,
        counts_from: Option<TimestampMs>,
    ) -> usize {
        let Some(topic_id) = handle.image().topic(topic).map(|topic| topic.id) else { return 0 };
        let partition = TopicPartition { topic_id, partition };
        let bounds = handle.logs().get(partition).map(|log| log.bounds()).unwrap_or_default();
        let mut count = 0;
        for (client, fetch) in self.connections.fetches.of(partition) {
            if !owner.is_client(&client.id, &client.host) {
                continue;
            }
            let Arrival { at, sequence } = fetch.arrival;
            if sequence > self.seen_after || counts_from.is_some_and(|from| at > from) {
                // A fetch that is out of range does not count, because the consumer has yet to reset its position.
                if (bounds.log_start..=bounds.high_watermark).contains(&fetch.offset) {
                    count += 1;
                }
            } else {
                // End the long poll, which may last seconds, so that the client fetches again now.
                client.long_poll_end.cancel();
            }
        }
        count
    }
}

/// Describes a partition whose fetches could all belong to other groups. Returns `None` if there is none.
async fn describe_ambiguity(
    handle: &Handle,
    group: &str,
    mut fetched: BTreeMap<(Arc<str>, i32), Fetched<'_>>,
) -> Result<Option<String>, Unavailable> {
    let groups = group_ids(handle, &ACTIVE_STATES).await?;
    let other_groups = groups.iter().map(|other| &**other).filter(|other| *other != group);
    for other in other_groups.take(OTHER_GROUPS_MAX) {
        let Some(other_group) = query_group(handle, other).await?.filter(|group| !group.is_share_group()) else {
            continue;
        };
        for member in &other_group.members {
            for (topic, partition, _) in member.partitions.iter() {
                let Some(shared) = fetched.get_mut(&(Arc::clone(topic), partition)) else { continue };
                if !shared.owner.is_client(&member.client_id, &member.client_host) {
                    continue;
                }
                // Assume that one of the connections belongs to the other group.
                shared.connections = shared.connections.saturating_sub(1);
                if shared.connections == 0 {
                    return Ok(Some(format!(
                        "{group} and {other} both read {topic}-{partition} with the client id {}, and one of them has \
                         not fetched it. To tell them apart, give each consumer its own client.id.",
                        member.client_id
                    )));
                }
            }
        }
    }
    Ok(None)
}
