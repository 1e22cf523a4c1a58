//! Coverage points: rare situations that the simulation must reach. Passing runs that never reach them would prove
//! nothing.

use std::collections::BTreeSet;

/// Each of these must be hit by at least one run.
pub(super) const COVERAGE_POINTS: [&str; 68] = [
    "a batch is retried",
    "a checkpoint completes",
    "a crash interrupts a checkpoint",
    "a KV store error interrupts a checkpoint",
    "a classic member is removed for its closed connections",
    "a classic member is replaced",
    "a client pauses",
    "a client restarts",
    "a commit of a removed member is rejected",
    "a consumer group assigns partitions",
    "a consumer is removed for its closed connections",
    "a copy is loaded after a power loss",
    "a copy is loaded with journal entries after its checkpoint",
    "a crash loses a topology change that was not acknowledged",
    "a decision is not durable at a crash",
    "a decision is too large",
    "a disconnected dynamic member is replaced",
    "a disconnected static member is replaced",
    "a group with a long id is full",
    "a full disk stops the broker",
    "a join is rejected because the group's topology is fixed",
    "a member commits offsets",
    "a member departs after its producer has closed its connection",
    "a member times out",
    "a revocation exceeds the rebalance timeout",
    "a member is removed for its silent host",
    "a member joins a classic group",
    "a member leaves temporarily",
    "a member takes over a task",
    "a member with the classic protocol is in a consumer group",
    "a producer is fenced",
    "an operator changes a group's holds",
    "a proxy restart removes nobody",
    "a running task moves to a copy that has caught up",
    "a segment sync overtakes another",
    "a share member is removed for its closed connections",
    "a share record is redelivered",
    "a share record is acknowledged",
    "a share record is acknowledged too late",
    "a request is rejected for low disk space",
    "a stalled member stays in its group",
    "a start is interrupted",
    "a static member gets tasks in the response to its first join",
    "a sync of a directory fails",
    "a sync of a file fails",
    "a streams member is asked for its task offsets",
    "a streams member is removed for its closed connections",
    "a task has a standby",
    "a task is warmed up",
    "the moves of a streams group end balanced",
    "a topic is deleted during a transaction",
    "a topology change is rejected because of an internal topic",
    "a topology change waits for old members",
    "a topology change removes a static member",
    "a topology change survives a crash",
    "a topology changes",
    "a topology changes after offset commits",
    "a source topic grows",
    "a source topic is deleted",
    "a transaction is aborted",
    "a transaction is committed",
    "a transaction is open at a crash",
    "a transaction times out",
    "a write fails",
    "a write fails partway",
    "internal topics are incorrectly partitioned",
    "power is lost",
    "replicas are spread over zones that have several processes",
];

/// The coverage points that one run has hit.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Coverage(BTreeSet<&'static str>);

impl Coverage {
    pub(super) fn hit(&mut self, point: &'static str) {
        assert!(COVERAGE_POINTS.contains(&point), "{point:?} is not a coverage point");
        self.0.insert(point);
    }

    pub(super) fn has(&self, point: &str) -> bool {
        self.0.contains(point)
    }
}
