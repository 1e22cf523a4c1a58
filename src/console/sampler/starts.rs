//! Finds the offset from which lag counts in an assigned partition that has no committed offset.
//!
//! The broker does not know a consumer's `auto.offset.reset`, but the consumer's first fetch shows where it started.
//! Later fetches prove nothing, because clients fetch ahead of what the application has processed. A Fetch request
//! names no group, so it is attributed to a member by client id and host.
//!
//! Members outlive a restart of the broker, and then fetch from where they are. Their starts are therefore kept in a file.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::memory::Share;
use streamkeeper_base::types::{CollectMap, GroupId, MemberId, MetadataImage, TimestampMs, TopicPartition};
use streamkeeper_broker::recent_fetches::{FetchClient, PartitionFetch, RecentFetches};
use streamkeeper_node::Handle;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_platform::budget::in_place;
use streamkeeper_state::coordinator::stats::{GroupStats, Owner};

use super::sample::Sample;
use crate::waits::changelogs::is_changelog_name;

/// How long a member may take to send its first fetch. Until then, the lag of the partition is unknown.
const FIRST_FETCH_WAIT_MS: i64 = 3_000;
/// The approximate memory for one start in two samples.
const START_BYTES: usize = 384;

/// The starts of one group.
pub(super) type Starts = BTreeMap<TopicPartition, Start>;

/// Where a group starts in a partition. It is carried from sample to sample while the partition keeps its owner, so it
/// outlasts a connection.
#[derive(Clone, Debug)]
pub(super) struct Start {
    /// `None` while it is unknown. May be below the log start offset.
    pub(super) offset: Option<i64>,
    owner: Arc<Owner>,
    /// When a sample first saw the assignment.
    seen_at: TimestampMs,
    /// The fetches up to this sequence number preceded the assignment. `None` once the first fetch is known.
    awaits_fetch_after: Option<u64>,
}

/// The known starts of members, as the history's file has them.
#[derive(Default)]
pub(super) struct KeptStarts(BTreeMap<(GroupId, MemberId, TopicPartition), i64>);

impl KeptStarts {
    pub(super) async fn load(handle: &Handle) -> Self {
        let Some(history) = handle.history() else { return Self::default() };
        let starts = run_blocking(move || history.kept_starts::<Vec<_>>()).await;
        Self(starts.ok().flatten().into_iter().flatten().collect_map())
    }

    /// Writes the starts of a sample, if they have changed.
    pub(super) async fn update(&mut self, handle: &Handle, sample: &Sample) {
        let starts = sample.groups.iter().flat_map(|group| {
            let fetched = group.starts.iter().filter(|(_, start)| start.awaits_fetch_after.is_none());
            fetched.filter_map(|(partition, start)| {
                Some(((group.stats.id.clone(), start.owner.member_id.clone(), *partition), start.offset?))
            })
        });
        let starts = in_place(sample.is_large(), || starts.collect_map());
        if starts != self.0
            && let Some(history) = handle.history()
        {
            self.0.clone_from(&starts);
            let _ = run_blocking(move || history.keep_starts(&Vec::from_iter(starts))).await;
        }
    }
}

/// The first fetches from the partitions whose start the previous sample did not know.
pub(super) struct FirstFetches<'a> {
    kept: &'a KeptStarts,
    by_partition: BTreeMap<TopicPartition, Vec<(FetchClient, PartitionFetch)>>,
    /// The fetches up to this sequence number preceded the previous sample.
    previous_sequence: u64,
    /// How many more starts the sample may keep. The lag of further partitions is unknown.
    starts_left: usize,
    /// The number of fetches that were examined.
    pub(super) weight: usize,
}

impl<'a> FirstFetches<'a> {
    pub(super) fn collect(fetches: &RecentFetches, previous: Option<&Sample>, kept: &'a KeptStarts) -> Self {
        let starts = previous.into_iter().flat_map(|sample| &sample.groups).flat_map(|group| &group.starts);
        let mut by_partition = BTreeMap::new();
        for (partition, _) in starts.filter(|(_, start)| start.awaits_fetch_after.is_some()) {
            by_partition.insert(*partition, Vec::new());
        }
        let mut weight = 0;
        if !by_partition.is_empty() {
            fetches.for_each_first(|client, partition, fetch| {
                weight += 1;
                if let Some(found) = by_partition.get_mut(&partition) {
                    found.push((client.clone(), fetch));
                }
            });
        }
        let previous_sequence = previous.map_or(0, |sample| sample.fetch_sequence);
        let starts_left = Share::CLIENT_TABLE.items(START_BYTES);
        Self { kept, by_partition, previous_sequence, starts_left, weight }
    }

    /// Finds the starts of a group, given its starts in the previous sample.
    pub(super) fn starts_of(
        &mut self,
        group: &GroupStats,
        previous: Option<&Starts>,
        image: &MetadataImage,
        now: TimestampMs,
    ) -> Starts {
        let mut starts = Starts::new();
        for (topic, position) in group.positions() {
            let Some(owner) = position.owner.as_ref().filter(|_| position.offset.is_none()) else { continue };
            // Faust and Quix Streams assign their changelogs to themselves, but only write to them.
            let is_read = image.topic_by_id(topic.id).is_some() && !is_changelog_name(&group.id, &topic.name);
            if !is_read || self.starts_left == 0 {
                continue;
            }
            let partition = TopicPartition { topic_id: topic.id, partition: position.partition };
            let known = previous.and_then(|starts| starts.get(&partition)).filter(|start| start.owner == *owner);
            let mut start = known.cloned().unwrap_or_else(|| {
                let offset = self.kept.0.get(&(group.id.clone(), owner.member_id.clone(), partition)).copied();
                let awaits_fetch_after = offset.is_none().then_some(self.previous_sequence);
                Start { offset, owner: Arc::clone(owner), seen_at: now, awaits_fetch_after }
            });
            start.update(self.by_partition.get(&partition).map_or(&[], Vec::as_slice), now);
            starts.insert(partition, start);
            self.starts_left -= 1;
        }
        starts
    }
}

impl Start {
    fn update(&mut self, fetches: &[(FetchClient, PartitionFetch)], now: TimestampMs) {
        let Some(after) = self.awaits_fetch_after else { return };
        let owner = &self.owner;
        let is_owner = |client: &FetchClient| *client.id == owner.client_id && *client.host == owner.client_host;
        let own = || fetches.iter().filter(|(client, _)| is_owner(client)).map(|(_, fetch)| fetch);

        // Other groups may use the same client id. In doubt, the lowest offset hides no unread record.
        let since_assignment = own().filter(|fetch| fetch.arrival.sequence > after);
        if let Some(offset) = since_assignment.map(|fetch| fetch.offset.0).min() {
            self.offset = Some(offset);
            self.awaits_fetch_after = None;
        } else if now >= self.seen_at.plus_ms(FIRST_FETCH_WAIT_MS) {
            // The member has either got the partition back on the same connection, or has never fetched it.
            self.offset = own().map(|fetch| fetch.offset.0).min().or(self.offset).or(Some(0));
        }
    }
}
