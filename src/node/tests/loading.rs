//! Tests that the time spent loading state at startup does not count against timeouts.

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{Lsn, TimestampMs};
use streamkeeper_platform::clock::Clock;
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::store::{Change, KvStore, MemStore, StoreError, Visit};

use super::sim::node;

/// A KV store whose load advances the clock.
struct SlowStore {
    store: MemStore,
    clock: Clock,
    load_time: Duration,
}

impl KvStore for SlowStore {
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError> {
        self.store.checkpoint_lsn()
    }

    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError> {
        self.clock.advance(self.load_time);
        self.store.load(visit)
    }

    fn checkpoint(&mut self, lsn: Lsn, changes: &[Change]) -> Result<(), StoreError> {
        self.store.checkpoint(lsn, changes)
    }

    fn disk_bytes(&self) -> u64 {
        self.store.disk_bytes()
    }
}

/// The milliseconds until the first timer fires, after a load that takes `load_time`.
fn time_left_ms(load_time: Duration) -> i64 {
    let clock = Clock::manual(TimestampMs(1_700_000_000_000));
    let store = SlowStore { store: MemStore::default(), clock: clock.clone(), load_time };
    let config = Arc::new(Config::default());
    let loaded = node::load(&SimDisk::new(), Box::new(store), &config, clock.clone(), 1).unwrap();
    loaded.engine().next_deadline().unwrap().0 - clock.now().0
}

/// If the load counted against their timeouts, sessions and transactions would expire right after startup.
#[test]
fn timers_start_when_the_load_ends() {
    let baseline_ms = time_left_ms(Duration::ZERO);
    assert!(baseline_ms > 0);
    assert_eq!(time_left_ms(Duration::from_hours(1)), baseline_ms);
}
