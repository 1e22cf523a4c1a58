//! A bounded least-recently-used cache for open files and loaded indexes.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use streamkeeper_platform::budget::{Pool, Reservation};

/// Maps segment ids to values. The total weight stays within a limit, except that the newest entry is always kept.
pub(super) struct Lru<V> {
    max_weight: usize,
    inner: Mutex<Inner<V>>,
}

struct Inner<V> {
    slots: BTreeMap<u64, Slot<V>>,
    /// Maps the `clock` value of each entry's last use to its key.
    by_use: BTreeMap<u64, u64>,
    clock: u64,
    weight: usize,
    /// A reservation that tracks `weight`, if the weights are bytes.
    memory: Option<Reservation>,
}

struct Slot<V> {
    value: V,
    weight: usize,
    last_used: u64,
}

impl<V: Clone> Lru<V> {
    pub(super) fn new(max_weight: usize) -> Self {
        let inner = Inner { slots: BTreeMap::new(), by_use: BTreeMap::new(), clock: 0, weight: 0, memory: None };
        Self { max_weight, inner: Mutex::new(inner) }
    }

    /// A cache whose weights are bytes, charged to `pool`.
    pub(super) fn of_bytes(max_bytes: usize, pool: &Pool) -> Self {
        let cache = Self::new(max_bytes);
        cache.inner.lock().memory = Some(pool.charge(0));
        cache
    }

    pub(super) fn get(&self, key: u64) -> Option<V> {
        let mut guard = self.inner.lock();
        let inner = &mut *guard;
        let slot = inner.slots.get_mut(&key)?;
        inner.clock += 1;
        inner.by_use.remove(&slot.last_used);
        slot.last_used = inner.clock;
        inner.by_use.insert(inner.clock, key);
        Some(slot.value.clone())
    }

    pub(super) fn insert(&self, key: u64, value: V, weight: usize) {
        let mut guard = self.inner.lock();
        guard.remove(key);
        guard.clock += 1;
        let last_used = guard.clock;
        guard.by_use.insert(last_used, key);
        guard.slots.insert(key, Slot { value, weight, last_used });
        let total = guard.weight + weight;
        guard.set_weight(total);
        while guard.weight > self.max_weight && guard.slots.len() > 1 {
            let Some((_, &oldest)) = guard.by_use.first_key_value() else { break };
            guard.remove(oldest);
        }
    }

    pub(super) fn remove(&self, key: u64) {
        self.inner.lock().remove(key);
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.inner.lock().slots.len()
    }
}

impl<V> Inner<V> {
    fn remove(&mut self, key: u64) {
        if let Some(slot) = self.slots.remove(&key) {
            self.by_use.remove(&slot.last_used);
            self.set_weight(self.weight - slot.weight);
        }
    }

    fn set_weight(&mut self, weight: usize) {
        self.weight = weight;
        if let Some(memory) = &mut self.memory {
            memory.resize(weight);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn least_recently_used_entry_is_evicted_first() {
        let cache = Lru::new(3);
        for key in 1..=3 {
            cache.insert(key, key * 10, 1);
        }
        assert_eq!(cache.get(1), Some(10));
        cache.insert(4, 40, 1);
        assert_eq!((cache.get(1), cache.get(2), cache.get(3), cache.get(4)), (Some(10), None, Some(30), Some(40)));
        cache.insert(5, 50, 9);
        assert_eq!((cache.len(), cache.get(5)), (1, Some(50)));
        cache.remove(5);
        cache.insert(6, 60, 1);
        cache.insert(7, 70, 2);
        assert_eq!(cache.len(), 2);
    }
}
