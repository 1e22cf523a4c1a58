//! The limits on the size of a decision, of the hard state and of the evictable soft state. All follow the process's
//! memory limit.
//!
//! The engine checks the size of a request's decision before it replays the records (`runtime/engine/entry.rs`). It
//! cannot undo changes to soft state, so a handler that makes such changes calls [`Limits::fits`] first. Work that the
//! broker starts itself is never rejected, and proceeds in steps of one [`Limits::step`] each.

use streamkeeper_base::memory::{Share, process_limit};

use crate::StoredSize;

const MIB: usize = 1 << 20;
/// The size of one step of the broker's own work. Requests are served between two steps.
const STEP_BYTES_MAX: usize = MIB;
/// If the members' subscriptions differ, an assignor takes about a microsecond for each.
const INLINE_SUBSCRIPTIONS_MAX: usize = 50_000;
/// Keeps a join from blocking the sequencer for long.
pub(crate) const TOPOLOGY_ELEMENTS_MAX: usize = 50_000;
/// A topology may have one element for this much of the memory limit. A topology change takes about 3 KiB for each.
const MEMORY_PER_TOPOLOGY_ELEMENT: usize = 32 * 1024;

/// The size limits of the state machines.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum size of the records that one request writes. It leaves half of a journal entry for changes that come
    /// with them. Record batches have their own limits.
    pub decision_bytes: usize,
    /// The maximum memory of each kind of evictable soft state.
    pub soft_bytes: usize,
    /// The default of `memory.state.bytes`.
    pub state_bytes: usize,
    /// A higher `memory.state.bytes` counts as this.
    pub state_bytes_max: usize,
    /// The most subscribed topics, summed over its members, with which a consumer group is assigned on the sequencer.
    pub inline_subscriptions: usize,
    /// The most list elements in a streams topology.
    pub topology_elements: usize,
}

impl Default for Limits {
    /// The limits of this process.
    fn default() -> Self {
        Self::for_memory(process_limit().unwrap_or(usize::MAX))
    }
}

impl Limits {
    fn for_memory(memory: usize) -> Self {
        Self {
            decision_bytes: Share::CHANGES.of(memory),
            soft_bytes: Share::GROUP_CACHE.of(memory),
            state_bytes: Share::state_bytes(memory),
            state_bytes_max: Share::state_bytes_max(memory),
            inline_subscriptions: INLINE_SUBSCRIPTIONS_MAX,
            topology_elements: (memory / MEMORY_PER_TOPOLOGY_ELEMENT).min(TOPOLOGY_ELEMENTS_MAX),
        }
    }

    /// Whether one request may write `records`.
    pub fn fits<R: StoredSize>(self, records: &[R]) -> bool {
        let mut allowance = self.decision();
        records.iter().all(|record| allowance.spend(record.stored_bytes()))
    }

    /// The allowance of one request.
    pub fn decision(self) -> Allowance {
        Allowance(Some(self.decision_bytes))
    }

    /// The allowance of one step of the broker's own work. A step ends after the record that exceeds it, so even a
    /// record larger than the allowance is written.
    pub fn step(self) -> Allowance {
        Allowance(Some(self.decision_bytes.min(STEP_BYTES_MAX)))
    }
}

/// The bytes that a decision may still write, or `None` once it has exceeded its limit.
#[derive(Debug)]
pub struct Allowance(Option<usize>);

impl Allowance {
    /// Counts `bytes`, and returns whether the total is still within the limit.
    pub fn spend(&mut self, bytes: usize) -> bool {
        self.0 = self.0.and_then(|left| left.checked_sub(bytes));
        !self.is_exceeded()
    }

    pub fn is_exceeded(&self) -> bool {
        self.0.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topology_limit_follows_the_memory_limit() {
        assert_eq!([128 * MIB, usize::MAX].map(|memory| Limits::for_memory(memory).topology_elements), [4_096, 50_000]);
    }
}
