//! The cache of all fetch sessions, bounded in number and total size. Kafka's counterparts are `FetchManager` and
//! `FetchSessionCache`.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use streamkeeper_base::memory::Share;
use streamkeeper_base::types::{ErrorCode, IS_CHECKED_BUILD, Rng, TimestampMs, topic_names};
use streamkeeper_log::{Bounds, Watcher};

use super::partition::{Partition, PartitionKey, PartitionParams, TopicKey};
use super::session::{FetchSession, PartitionStatus, ReadConditions};
use crate::handlers::log_changes::any_change;
use crate::recent_fetches::Fetcher;

/// The epoch of a full fetch that creates a session.
const INITIAL_EPOCH: i32 = 0;
/// The epoch of a full fetch that creates no session.
const FINAL_EPOCH: i32 = -1;
/// The session id that means "no session".
pub(super) const NO_SESSION: i32 = 0;
/// The minimum age for eviction. A session that has been unused for longer than this can be evicted by any new session.
/// A session that was created longer ago than this can be evicted by a larger one.
const EVICTION_MS: i64 = 120_000;
/// The approximate memory for one partition of a session.
const PARTITION_BYTES: usize = 512;

/// The session fields and partitions of a Fetch request.
pub(super) struct SessionRequest {
    pub(super) session_id: i32,
    pub(super) session_epoch: i32,
    pub(super) uses_topic_ids: bool,
    pub(super) partitions: Vec<(PartitionKey, PartitionParams)>,
    pub(super) forgotten: Vec<PartitionKey>,
    pub(super) conditions: ReadConditions,
    /// Whether the session's previous fetch came from the same connection. If not, no partition counts as idle.
    pub(super) is_continuation: bool,
    pub(super) connection: Weak<Fetcher>,
}

/// A fetch in progress, with its partitions resolved against its session. Kafka's counterpart is `FetchContext`.
pub(super) struct FetchContext {
    /// The partitions to read, which exclude the session's idle ones.
    partitions: Vec<(PartitionKey, PartitionParams)>,
    kind: Kind,
}

enum Kind {
    Sessionless,
    Full { uses_topic_ids: bool, conditions: ReadConditions, connection: Weak<Fetcher> },
    Incremental(SessionUse),
}

/// An incremental fetch's reference to its session.
struct SessionUse {
    id: i32,
    /// The epoch that this fetch gave the session. If the session has another epoch, a later fetch has used it.
    epoch: i32,
    /// The number of partitions in the session.
    size: usize,
    session: Arc<Mutex<FetchSession>>,
    watcher: Watcher,
}

impl SessionUse {
    /// Locks the session. Returns `None` if a later fetch has used the session, which a stale fetch must not change.
    fn lock(&self) -> Option<MutexGuard<'_, FetchSession>> {
        let session = self.session.lock();
        (session.epoch() == self.epoch).then_some(session)
    }
}

pub(crate) struct FetchSessionCache {
    slots: usize,
    partitions_max: usize,
    cache: Mutex<Cache>,
}

struct Cache {
    rng: Rng,
    entries: BTreeMap<i32, Entry>,
    /// The sum of the entries' sizes.
    partition_count: usize,
}

struct Entry {
    session: Arc<Mutex<FetchSession>>,
    size: usize,
    created: TimestampMs,
    last_used: TimestampMs,
    /// The connection that used the session last.
    connection: Weak<Fetcher>,
}

impl FetchContext {
    /// The partitions to read, in order, with their fetch parameters.
    pub(super) fn partitions(&self) -> &[(PartitionKey, PartitionParams)] {
        &self.partitions
    }

    /// Whether the session has idle partitions, which [`FetchContext::partitions`] omits.
    pub(super) fn has_idle_partitions(&self) -> bool {
        matches!(&self.kind, Kind::Incremental(used) if used.size > self.partitions.len())
    }

    /// Whether a later fetch has used the session.
    pub(super) fn is_stale(&self) -> bool {
        matches!(&self.kind, Kind::Incremental(used) if used.lock().is_none())
    }

    /// The epoch of the session's next fetch.
    pub(super) fn next_epoch(&self) -> i32 {
        match &self.kind {
            Kind::Incremental(used) => used.epoch,
            Kind::Sessionless | Kind::Full { .. } => INITIAL_EPOCH + 1,
        }
    }

    /// Waits until logs of idle partitions change, and returns those partitions. Returns `None` if the fetch is stale.
    pub(super) async fn idle_partitions_changed(&self) -> Option<Vec<(Partition, Bounds)>> {
        let Kind::Incremental(used) = &self.kind else { return std::future::pending().await };
        any_change(&used.watcher).await;
        let mut session = used.lock()?;
        Some(session.wake_changed())
    }

    /// Adds the partitions that are no longer idle to those to read. Returns whether there were any.
    pub(super) fn add_ready_partitions(&mut self) -> bool {
        let Kind::Incremental(used) = &self.kind else { return false };
        let Some(mut session) = used.lock() else { return false };
        session.wake_changed();
        if session.ready_count() == self.partitions.len() {
            return false;
        }
        self.partitions = session.ready_partitions();
        true
    }
}

impl FetchSessionCache {
    /// Creates a cache for up to `slots` sessions, whose ids are generated from `seed`.
    pub(crate) fn new(slots: usize, seed: u64) -> Self {
        Self::bounded(slots, Share::FETCH_SESSIONS.items(PARTITION_BYTES), seed)
    }

    pub(super) fn bounded(slots: usize, partitions_max: usize, seed: u64) -> Self {
        let cache = Cache { rng: Rng::from_seed(seed), entries: BTreeMap::new(), partition_count: 0 };
        Self { slots, partitions_max, cache: Mutex::new(cache) }
    }

    /// Determines which partitions a fetch reads. A full fetch closes the session that it names.
    pub(super) fn begin(&self, request: SessionRequest, now: TimestampMs) -> Result<FetchContext, ErrorCode> {
        // A session stores topic names, but the size limit counts only partitions, so overlong names must not be
        // cached.
        let is_too_long =
            |topic: &TopicKey| matches!(topic, TopicKey::Name(name) if name.len() > topic_names::BYTES_MAX);
        let has_long_name = request.partitions.iter().any(|(key, _)| is_too_long(&key.topic));

        let is_full = matches!(request.session_epoch, INITIAL_EPOCH | FINAL_EPOCH);
        if !is_full {
            if has_long_name {
                // An overlong name closes the session. The error makes the client fall back to a full fetch.
                self.cache.lock().remove(request.session_id);
                return Err(ErrorCode::FetchSessionIdNotFound);
            }
            return self.begin_incremental(request, now);
        }

        if request.session_id != NO_SESSION {
            self.cache.lock().remove(request.session_id);
        }
        let kind = if request.session_epoch == INITIAL_EPOCH && !has_long_name {
            Kind::Full {
                uses_topic_ids: request.uses_topic_ids,
                conditions: request.conditions,
                connection: request.connection,
            }
        } else {
            Kind::Sessionless
        };
        Ok(FetchContext { partitions: request.partitions, kind })
    }

    /// The partitions of a session, or none if it does not exist.
    pub(super) fn partitions_of(&self, id: i32) -> Vec<(PartitionKey, PartitionParams)> {
        let Some(session) = self.session(id) else { return Vec::new() };
        session.lock().all_partitions()
    }

    /// The number of a session's partitions that its next fetch reads, or 0 if the session does not exist.
    pub(super) fn count_to_read(&self, id: i32, conditions: &ReadConditions, is_continuation: bool) -> usize {
        let Some(session) = self.session(id) else { return 0 };
        let session = session.lock();
        if is_continuation && session.has_conditions(conditions) { session.ready_count() } else { session.len() }
    }

    fn session(&self, id: i32) -> Option<Arc<Mutex<FetchSession>>> {
        self.cache.lock().entries.get(&id).map(|entry| Arc::clone(&entry.session))
    }

    fn begin_incremental(&self, request: SessionRequest, now: TimestampMs) -> Result<FetchContext, ErrorCode> {
        let id = request.session_id;
        let shared_session =
            self.cache.lock().touch(id, request.connection, now).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let mut session = shared_session.lock();
        session.check(request.session_epoch, request.uses_topic_ids)?;
        session.update(&request.partitions, &request.forgotten);
        if request.is_continuation && session.has_conditions(&request.conditions) {
            session.wake_changed();
        } else {
            session.wake_all(request.conditions);
        }
        let partitions = session.ready_partitions();
        let used = SessionUse {
            id,
            epoch: session.advance(),
            size: session.len(),
            session: Arc::clone(&shared_session),
            watcher: session.watcher().clone(),
        };
        drop(session);

        if used.size == 0 {
            self.cache.lock().remove(id);
            return Ok(FetchContext { partitions, kind: Kind::Sessionless });
        }
        let fits = self.cache.lock().resize(id, used.size, self.partitions_max, now);
        if !fits {
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        Ok(FetchContext { partitions, kind: Kind::Incremental(used) })
    }

    /// Records the results of a fetch. Returns the session id and, for each partition, whether the response must
    /// include it.
    pub(super) fn finish(
        &self,
        fetch: &FetchContext,
        statuses: &[PartitionStatus],
        now: TimestampMs,
    ) -> Result<(i32, Vec<bool>), ErrorCode> {
        match &fetch.kind {
            Kind::Sessionless => Ok((NO_SESSION, vec![true; statuses.len()])),
            Kind::Full { uses_topic_ids, conditions, connection } => {
                // Duplicate partitions count twice here, which only makes the check stricter.
                let has_space = self.cache.lock().try_make_space(self, statuses.len(), now);
                let mut id = NO_SESSION;
                if has_space {
                    let session = FetchSession::new(*uses_topic_ids, conditions.clone(), &fetch.partitions, statuses);
                    id = self.cache.lock().insert(session, Weak::clone(connection), now);
                }
                Ok((id, vec![true; statuses.len()]))
            }
            Kind::Incremental(used) => {
                let mut session = used.lock().ok_or(ErrorCode::InvalidFetchSessionEpoch)?;
                let results = fetch.partitions.iter().zip(statuses);
                let included = results.map(|((key, _), status)| session.record_result(key, status)).collect();
                Ok((used.id, included))
            }
        }
    }

    #[cfg(test)]
    pub(super) fn sizes(&self) -> (usize, usize) {
        let cache = self.cache.lock();
        (cache.entries.len(), cache.partition_count)
    }
}

impl Cache {
    fn touch(&mut self, id: i32, connection: Weak<Fetcher>, now: TimestampMs) -> Option<Arc<Mutex<FetchSession>>> {
        let entry = self.entries.get_mut(&id)?;
        entry.last_used = now;
        entry.connection = connection;
        Some(Arc::clone(&entry.session))
    }

    fn remove(&mut self, id: i32) {
        if let Some(entry) = self.entries.remove(&id) {
            self.partition_count = self.partition_count.checked_sub(entry.size).expect("every session is counted");
        }
    }

    /// Updates a session's size. Evicts the session and returns false if the total would exceed the limit.
    fn resize(&mut self, id: i32, size: usize, partitions_max: usize, now: TimestampMs) -> bool {
        let Some(entry) = self.entries.get_mut(&id) else { return true };
        self.partition_count = self.partition_count.checked_sub(entry.size).expect("every session is counted") + size;
        entry.size = size;
        let fits = size <= partitions_max && self.shrink_to(partitions_max, now);
        if !fits {
            self.remove(id);
        }
        fits
    }

    /// Evicts abandoned sessions, least recently used first, until at most `partitions_max` partitions are left.
    /// Returns whether that was enough. A session is abandoned if its connection is closed or if it has been unused for
    /// [`EVICTION_MS`].
    fn shrink_to(&mut self, partitions_max: usize, now: TimestampMs) -> bool {
        while self.partition_count > partitions_max {
            let is_abandoned = |entry: &Entry| entry.connection.strong_count() == 0 || is_old(entry.last_used, now);
            let abandoned = self.entries.iter().filter(|(_, entry)| is_abandoned(entry));
            let Some((id, _)) = abandoned.min_by_key(|(_, entry)| entry.last_used) else { return false };
            self.remove(*id);
        }
        true
    }

    /// Returns whether a new session of `size` partitions fits, evicting eligible sessions if necessary.
    fn try_make_space(&mut self, limits: &FetchSessionCache, size: usize, now: TimestampMs) -> bool {
        let Some(others_max) = limits.partitions_max.checked_sub(size) else { return false };
        if !self.shrink_to(others_max, now) {
            return false;
        }
        if self.entries.len() < limits.slots {
            return true;
        }
        let Some(victim) = self.eviction_victim(size, now) else { return false };
        self.remove(victim);
        true
    }

    /// Chooses the session to evict for a new one of `size` partitions. The first choice is the least recently used
    /// session, if it has been unused for [`EVICTION_MS`]. The second choice is the smallest of the sessions that are
    /// older than [`EVICTION_MS`], if it has fewer than `size` partitions.
    fn eviction_victim(&self, size: usize, now: TimestampMs) -> Option<i32> {
        let (id, least_recently_used) = self.entries.iter().min_by_key(|(_, entry)| entry.last_used)?;
        if is_old(least_recently_used.last_used, now) {
            return Some(*id);
        }
        let old_entries = self.entries.iter().filter(|(_, entry)| is_old(entry.created, now));
        let (id, smallest) = old_entries.min_by_key(|(_, entry)| entry.size)?;
        (smallest.size < size).then_some(*id)
    }

    fn insert(&mut self, session: FetchSession, connection: Weak<Fetcher>, now: TimestampMs) -> i32 {
        let id = loop {
            let id = i32::try_from(self.rng.next_u64() >> 33).expect("31 bits fit");
            if id != NO_SESSION && !self.entries.contains_key(&id) {
                break id;
            }
        };
        let size = session.len();
        self.partition_count += size;
        let session = Arc::new(Mutex::new(session));
        self.entries.insert(id, Entry { session, size, created: now, last_used: now, connection });
        let sizes = self.entries.values().map(|entry| entry.size);
        assert!(!IS_CHECKED_BUILD || sizes.sum::<usize>() == self.partition_count, "every session is counted once");
        id
    }
}

fn is_old(since: TimestampMs, now: TimestampMs) -> bool {
    now.0.saturating_sub(since.0) > EVICTION_MS
}
