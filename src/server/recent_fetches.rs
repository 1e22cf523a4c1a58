//! Tracks the latest Fetch request of each connection for each partition, so that a wait can tell whether a group's
//! members have started to read.
//!
//! Each connection records its own fetches. A fetch that continues a session records only what has changed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio_util::sync::CancellationToken;

use super::context::Context;
use crate::types::{Offset, TimestampMs, TopicPartition};

/// The maximum number of partition and connection pairs. At the limit, all are forgotten until their next fetch.
const ENTRIES_MAX: usize = 200_000;

/// A connection that may fetch. Its fetches are forgotten when the connection drops this value.
#[derive(Debug, Default)]
pub(super) struct Fetcher(Mutex<Option<Fetches>>);

/// The fetches of one connection.
#[derive(Debug)]
struct Fetches {
    all: Arc<RecentFetches>,
    /// The connection's key in [`RecentFetches::fetchers`].
    key: u64,
    client: FetchClient,
    latest: Arrival,
    /// The id and the epoch of the fetch that would continue the latest fetch's session.
    next_in_session: Option<(i32, i32)>,
    /// The partitions of the latest fetch.
    current: BTreeMap<TopicPartition, Offset>,
    /// The last fetch of each partition that the latest fetch does not include.
    earlier: BTreeMap<TopicPartition, PartitionFetch>,
    /// The number of entries that this connection has added to [`RecentFetches::entry_count`].
    counted: usize,
}

/// The sender of a connection's latest fetch.
#[derive(Clone, Debug)]
pub(crate) struct FetchClient {
    pub(crate) id: Arc<str>,
    /// The address in Kafka's format: `/127.0.0.1`.
    pub(crate) host: Arc<str>,
    /// Cancelling this token makes the fetch return now instead of waiting for records.
    pub(crate) long_poll_end: CancellationToken,
}

/// A fetch from one partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartitionFetch {
    pub(crate) offset: Offset,
    pub(crate) arrival: Arrival,
}

/// When a fetch arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// The monotonic time.
    pub(crate) at: TimestampMs,
    /// Orders fetches, even while a manual clock stands still.
    pub(crate) sequence: u64,
}

/// The partitions of a fetch.
pub(super) enum Fetched {
    /// Exactly these partitions.
    All(BTreeMap<TopicPartition, Offset>),
    /// Those of the connection's previous fetch, with these changes.
    Changes { updated: BTreeMap<TopicPartition, Offset>, removed: Vec<TopicPartition> },
}

/// The fetches of all connections.
#[derive(Debug, Default)]
pub(crate) struct RecentFetches {
    last_sequence: AtomicU64,
    entry_count: AtomicUsize,
    /// The connections that have fetched. Its holder must not lock a [`Fetcher`].
    fetchers: Mutex<BTreeMap<u64, Weak<Fetcher>>>,
}

/// Records a fetch that has just arrived.
pub(super) fn record(context: &Context, fetched: Fetched) {
    let all = &context.shared.registry.fetches;
    if all.entry_count.load(Ordering::Relaxed) > ENTRIES_MAX {
        for fetcher in all.open_fetchers() {
            *lock(&fetcher.0) = None;
        }
    }
    let client = FetchClient {
        id: Arc::clone(&context.client_id),
        host: Arc::clone(&context.client_host),
        long_poll_end: context.long_poll_end().clone(),
    };
    let sequence = all.last_sequence.fetch_add(1, Ordering::AcqRel) + 1;
    let arrival = Arrival { at: context.handle().now(), sequence };
    let mut state = lock(&context.fetcher.0);
    if state.is_none() && matches!(fetched, Fetched::Changes { .. }) {
        // The previous fetch has just been forgotten. The next one will list all partitions.
        return;
    }
    let fetches = state.get_or_insert_with(|| Fetches::register(context, client.clone(), arrival));
    fetches.set_partitions(fetched);
    fetches.client = client;
    fetches.latest = arrival;
    fetches.next_in_session = None;
}

impl Fetcher {
    /// Whether the fetch with this session id and epoch directly follows one that this connection has recorded.
    pub(super) fn continues(&self, session_id: i32, epoch: i32) -> bool {
        lock(&self.0).as_ref().is_some_and(|fetches| fetches.next_in_session == Some((session_id, epoch)))
    }

    /// Records the session id and the epoch that would continue the latest fetch.
    pub(super) fn expect_next(&self, session_id: i32, epoch: i32) {
        if let Some(fetches) = &mut *lock(&self.0) {
            fetches.next_in_session = Some((session_id, epoch));
        }
    }
}

impl Fetches {
    fn register(context: &Context, client: FetchClient, latest: Arrival) -> Self {
        let all = Arc::clone(&context.shared.registry.fetches);
        let key = latest.sequence;
        lock(&all.fetchers).insert(key, Arc::downgrade(&context.fetcher));
        let (current, earlier) = Default::default();
        Self { all, key, client, latest, next_in_session: None, current, earlier, counted: 0 }
    }

    /// Replaces the partitions of the latest fetch with those of the next one.
    fn set_partitions(&mut self, fetched: Fetched) {
        let arrival = self.latest;
        match fetched {
            Fetched::All(partitions) => {
                let previous = std::mem::replace(&mut self.current, partitions);
                let removed = previous.into_iter().filter(|(partition, _)| !self.current.contains_key(partition));
                self.earlier.extend(removed.map(|(partition, offset)| (partition, PartitionFetch { offset, arrival })));
            }
            Fetched::Changes { updated, removed } => {
                for partition in removed {
                    if let Some(offset) = self.current.remove(&partition) {
                        self.earlier.insert(partition, PartitionFetch { offset, arrival });
                    }
                }
                self.current.extend(updated);
            }
        }
        let count = self.current.len() + self.earlier.len();
        if count != self.counted {
            self.all.entry_count.fetch_add(count, Ordering::Relaxed);
            self.all.entry_count.fetch_sub(self.counted, Ordering::Relaxed);
            self.counted = count;
        }
    }

    fn last_fetch_of(&self, partition: TopicPartition) -> Option<PartitionFetch> {
        match self.current.get(&partition) {
            Some(offset) => Some(PartitionFetch { offset: *offset, arrival: self.latest }),
            None => self.earlier.get(&partition).copied(),
        }
    }
}

impl Drop for Fetches {
    fn drop(&mut self) {
        self.all.entry_count.fetch_sub(self.counted, Ordering::Relaxed);
        lock(&self.all.fetchers).remove(&self.key);
    }
}

impl RecentFetches {
    /// The latest fetch from a partition on each open connection.
    pub(crate) fn of(&self, partition: TopicPartition) -> Vec<(FetchClient, PartitionFetch)> {
        let mut found = Vec::new();
        for fetcher in self.open_fetchers() {
            let state = lock(&fetcher.0);
            let Some(fetches) = &*state else { continue };
            let Some(fetch) = fetches.last_fetch_of(partition) else { continue };
            found.push((fetches.client.clone(), fetch));
        }
        found
    }

    /// Every later fetch has a higher sequence number than this.
    pub(crate) fn last_sequence(&self) -> u64 {
        self.last_sequence.load(Ordering::Acquire)
    }

    fn open_fetchers(&self) -> Vec<Arc<Fetcher>> {
        lock(&self.fetchers).values().filter_map(Weak::upgrade).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
