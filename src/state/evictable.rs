//! Accounts for soft state that clients can make grow, and chooses what to evict when it exceeds its limit.
//!
//! Entries are grouped into classes of similar size. The victim is the oldest entry of the class that takes the most
//! memory. Neither a few huge entries nor a flood of small ones can therefore push out entries of another size.
//! If the owner reports the clients' [`Activity`], that takes precedence.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use streamkeeper_base::types::TimestampMs;

/// The memory of an entry in this index and in its owner's maps, in addition to the bytes that the owner reports.
const ENTRY_OVERHEAD_BYTES: usize = 512;

/// Idle entries are evicted before waiting ones, unless they take at most the limit divided by this.
const IDLE_RESERVE_DIVISOR: usize = 4;

/// What the owner knows about the client of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activity {
    /// The client has no request in progress, and may be gone.
    Idle,
    /// The client waits for a response.
    Waiting,
    /// The client disconnected while it waited. Such entries are evicted first.
    Abandoned,
}

/// The size and age of each entry. The owner keeps the entries themselves.
#[derive(Debug)]
pub struct Evictable<K> {
    entries: BTreeMap<K, Entry>,
    /// No class is empty.
    classes: BTreeMap<(Activity, u32), SizeClass<K>>,
    bytes: usize,
    update_count: u64,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The activity, and the binary logarithm of the size.
    class: (Activity, u32),
    bytes: usize,
    /// The value of `update_count` at the entry's last update.
    updated: u64,
    protected_until: Option<TimestampMs>,
}

#[derive(Debug)]
struct SizeClass<K> {
    bytes: usize,
    by_age: BTreeMap<u64, K>,
}

impl<K> Default for Evictable<K> {
    fn default() -> Self {
        Self { entries: BTreeMap::new(), classes: BTreeMap::new(), bytes: 0, update_count: 0 }
    }
}

impl<K: Ord + Clone> Evictable<K> {
    /// Adds or updates an entry, which becomes the newest idle one.
    pub fn set(&mut self, key: K, bytes: usize) {
        self.insert(key, Activity::Idle, bytes + ENTRY_OVERHEAD_BYTES, None);
    }

    /// Adds or updates a waiting entry. Until `protected_until`, newer entries of its class are evicted in its place.
    /// Under overload, each would otherwise be evicted before its wait ends.
    pub(crate) fn set_waiting(&mut self, key: K, bytes: usize, protected_until: TimestampMs) {
        self.insert(key, Activity::Waiting, bytes + ENTRY_OVERHEAD_BYTES, Some(protected_until));
    }

    /// Changes the activity of an entry, if it exists and is not abandoned. It becomes the newest.
    pub(crate) fn set_activity(&mut self, key: K, activity: Activity) {
        if let Some(entry) = self.entries.get(&key).filter(|entry| entry.class.0 != Activity::Abandoned) {
            self.insert(key, activity, entry.bytes, None);
        }
    }

    fn insert(&mut self, key: K, activity: Activity, bytes: usize, protected_until: Option<TimestampMs>) {
        self.remove(&key);
        self.update_count += 1;
        let entry = Entry { class: (activity, bytes.ilog2()), bytes, updated: self.update_count, protected_until };
        let class = self.classes.entry(entry.class).or_insert(SizeClass { bytes: 0, by_age: BTreeMap::new() });
        class.bytes += entry.bytes;
        class.by_age.insert(entry.updated, key.clone());
        self.bytes += entry.bytes;
        self.entries.insert(key, entry);
    }

    pub fn remove(&mut self, key: &K) {
        let Some(entry) = self.entries.remove(key) else { return };
        let class = self.classes.get_mut(&entry.class).expect("every entry is in its class");
        class.bytes -= entry.bytes;
        class.by_age.remove(&entry.updated);
        if class.by_age.is_empty() {
            self.classes.remove(&entry.class);
        }
        self.bytes -= entry.bytes;
    }

    /// Removes and returns an entry if the total exceeds `bytes_max`.
    pub fn pop_excess(&mut self, bytes_max: usize) -> Option<K> {
        self.pop_excess_at(bytes_max, TimestampMs(i64::MAX))
    }

    /// Like [`Self::pop_excess`], for an owner that has waiting entries.
    pub(crate) fn pop_excess_at(&mut self, bytes_max: usize, now: TimestampMs) -> Option<K> {
        if self.bytes <= bytes_max {
            return None;
        }
        let classes = |activity| self.classes.range((activity, 0)..=(activity, u32::MAX)).map(|(_, class)| class);
        let largest = |activity| classes(activity).max_by_key(|class| class.bytes);
        let idle_bytes: usize = classes(Activity::Idle).map(|class| class.bytes).sum();
        let activity = if idle_bytes > bytes_max / IDLE_RESERVE_DIVISOR { Activity::Idle } else { Activity::Waiting };
        let class = largest(Activity::Abandoned).or_else(|| largest(activity))?;
        let oldest = class.by_age.values().next()?;
        let is_protected = self.entries.get(oldest)?.protected_until.is_some_and(|end| now < end);
        // The newest entry stays, so that a burst which has ended keeps nobody out.
        let key = class.by_age.values().nth_back(1).filter(|_| is_protected).unwrap_or(oldest).clone();
        self.remove(&key);
        Some(key)
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn contains<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.entries.contains_key(key)
    }

    /// The keys, in their own order.
    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.entries.keys()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn evicted(entries: &mut Evictable<u32>, bytes_max: usize) -> Vec<u32> {
        std::iter::from_fn(|| entries.pop_excess(bytes_max)).collect()
    }

    #[test]
    fn huge_entry_is_evicted_before_older_small_ones() {
        let mut entries = Evictable::default();
        for (key, bytes) in [(1, 10), (2, 10), (3, 100_000)] {
            entries.set(key, bytes);
        }
        assert_eq!(evicted(&mut entries, 100_000), [3]);
    }

    #[test]
    fn abandoned_entries_go_first_and_then_idle_ones_down_to_their_reserve() {
        let mut entries = Evictable::default();
        for (key, bytes) in [(1, 50_000), (2, 8_000), (3, 8_000), (4, 10)] {
            entries.set(key, bytes);
        }
        entries.set_activity(1, Activity::Waiting);
        entries.set_activity(4, Activity::Abandoned);
        entries.set_activity(4, Activity::Idle);
        assert_eq!(evicted(&mut entries, 60_000), [4, 2]);
        assert_eq!(evicted(&mut entries, 50_000), [1]);
    }

    #[test]
    fn waiting_entries_keep_their_place_until_their_protection_ends() {
        let mut entries = Evictable::default();
        for key in 1..=5 {
            entries.set_waiting(key, 1_000, TimestampMs(10));
        }
        let victims = [9, 9, 10].map(|now| entries.pop_excess_at(0, TimestampMs(now)));
        assert_eq!(victims, [Some(4), Some(3), Some(1)]);
    }

    #[test]
    fn flood_of_small_entries_evicts_its_own_oldest() {
        let mut entries = Evictable::default();
        entries.set(0, 8 * ENTRY_OVERHEAD_BYTES);
        for key in (1..=20).chain([1]) {
            entries.set(key, 0);
        }
        entries.remove(&3);
        assert_eq!(evicted(&mut entries, 25 * ENTRY_OVERHEAD_BYTES), [2, 4, 5]);
    }
}
