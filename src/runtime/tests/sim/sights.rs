//! What a simulation has met. One in which nothing remarkable happens would prove nothing.

use std::collections::BTreeSet;

/// Everything that is to happen in some of the runs.
pub(super) const SIGHTS: [&str; 39] = [
    "a batch is sent again",
    "a checkpoint has ended",
    "a checkpoint is cut short by the end",
    "a checkpoint is cut short by the store",
    "a client stands still",
    "a client takes another one's place",
    "a consumer group assigns partitions",
    "a copy is loaded that has lost its power",
    "a copy is loaded with a journal behind its checkpoint",
    "a decision is not durable at the end",
    "a full disk ends the server",
    "a member commits offsets",
    "a member is silent for too long",
    "a member is too slow to give up what it has",
    "a member joins a classic group",
    "a member leaves for a while",
    "a member takes over a task",
    "a member with the classic protocol is in a consumer group",
    "a producer is fenced",
    "a record of a queue comes again",
    "a record of a queue is acknowledged",
    "a record of a queue is acknowledged too late",
    "a server works on a nearly full disk",
    "a start is interrupted",
    "a sync of a directory fails",
    "a sync of a file fails",
    "a task has a standby",
    "a task is warmed up",
    "a topic goes under a transaction",
    "a topic that groups read grows",
    "a topic that groups read is deleted",
    "a transaction is aborted",
    "a transaction is committed",
    "a transaction is open at the end",
    "a transaction takes too long",
    "a write fails",
    "half of a write fails",
    "the internal topics of a group do not fit",
    "the power is gone",
];

/// What one run has met.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Sights(BTreeSet<&'static str>);

impl Sights {
    pub(super) fn sees(&mut self, sight: &'static str) {
        assert!(SIGHTS.contains(&sight), "{sight:?} is not in the list");
        self.0.insert(sight);
    }

    pub(super) fn has(&self, sight: &str) -> bool {
        self.0.contains(sight)
    }
}
