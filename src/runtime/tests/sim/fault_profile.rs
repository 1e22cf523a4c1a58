//! The fault rates and broker config of a run, both derived from the seed.

use streamkeeper_base::config::{Config, DEV_SETTINGS};
use streamkeeper_base::types::Rng;
use streamkeeper_state::coordinator::harness::config;

use super::application::BROKER_UPDATES;

/// The fault rates of one run. Each is zero in many runs, so that one kind of fault does not mask another (swarm
/// testing).
#[derive(Clone, Debug)]
pub(super) struct FaultProfile {
    pub(super) loss_percent: u64,
    pub(super) delay_percent: u64,
    pub(super) duplicate_percent: u64,
    sync_ms_max: u64,
    checkpoint_ms_max: u64,
    /// Maximum time between two faults, or `None` if faults are disabled.
    pub(super) fault_interval_ms_max: Option<i64>,
    /// The relative frequency of each [`FaultKind`].
    weights: [u64; FAULT_KINDS.len()],
    /// The percentage of startups that crash.
    pub(super) startup_crash_percent: u64,
    /// Maximum clock jump, in either direction, at a restart.
    pub(super) clock_jump_ms_max: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FaultKind {
    /// The broker is killed, either immediately or during one of its next file operations.
    Kill,
    /// Like `Kill`, but unsynced data may be lost.
    PowerLoss,
    /// A write, an fsync or a directory operation fails.
    IoError,
    /// The disk is nearly full.
    FullDisk,
    /// A KV store checkpoint fails.
    StoreError,
    /// The broker process pauses.
    BrokerPause,
    /// A client is replaced by a new process.
    ClientRestart,
    /// A client process pauses.
    ClientPause,
}

const FAULT_KINDS: [FaultKind; 8] = [
    FaultKind::Kill,
    FaultKind::PowerLoss,
    FaultKind::IoError,
    FaultKind::FullDisk,
    FaultKind::StoreError,
    FaultKind::BrokerPause,
    FaultKind::ClientRestart,
    FaultKind::ClientPause,
];

impl FaultProfile {
    pub(super) fn random(rng: &mut Rng) -> Self {
        let mut up_to = |max: u64| rng.below(max + 1);
        let mut zero_or_up_to = |max: u64| up_to(1) * up_to(max);
        Self {
            loss_percent: zero_or_up_to(15),
            delay_percent: zero_or_up_to(10),
            duplicate_percent: zero_or_up_to(20),
            sync_ms_max: zero_or_up_to(100),
            checkpoint_ms_max: zero_or_up_to(3_000),
            fault_interval_ms_max: Some(500 + i64::try_from(zero_or_up_to(5_000)).unwrap()),
            weights: FAULT_KINDS.map(|_| zero_or_up_to(4)),
            startup_crash_percent: zero_or_up_to(60),
            clock_jump_ms_max: i64::try_from(zero_or_up_to(100_000)).unwrap(),
        }
    }

    pub(super) fn no_faults() -> Self {
        Self {
            loss_percent: 0,
            delay_percent: 0,
            duplicate_percent: 0,
            sync_ms_max: 5,
            checkpoint_ms_max: 50,
            fault_interval_ms_max: None,
            weights: [0; FAULT_KINDS.len()],
            startup_crash_percent: 0,
            clock_jump_ms_max: 0,
        }
    }

    pub(super) fn sync_ms(&self, rng: &mut Rng) -> i64 {
        i64::try_from(rng.below(self.sync_ms_max + 1)).unwrap()
    }

    pub(super) fn checkpoint_ms(&self, rng: &mut Rng) -> i64 {
        i64::try_from(rng.below(self.checkpoint_ms_max + 1)).unwrap()
    }

    /// Picks the next fault. With relaxed durability, power losses and I/O errors become kills, because they may lose
    /// acknowledged writes.
    pub(super) fn next_fault(&self, rng: &mut Rng, is_relaxed: bool) -> FaultKind {
        let mut remaining = rng.below(self.weights.iter().sum());
        for (kind, weight) in FAULT_KINDS.into_iter().zip(self.weights) {
            if remaining < weight {
                let needs_syncs = matches!(kind, FaultKind::PowerLoss | FaultKind::IoError);
                return if is_relaxed && needs_syncs { FaultKind::Kill } else { kind };
            }
            remaining -= weight;
        }
        FaultKind::Kill
    }
}

/// Broker settings that half of the runs have.
const OPTIONAL_SETTINGS: [(&str, &str); 3] = [
    (BROKER_UPDATES, "when-empty"),
    ("group.streams.num.standby.replicas", "1"),
    ("group.streams.rack.aware.assignment.tags", "zone"),
];

/// Picks a random broker config.
pub(super) fn random_config(rng: &mut Rng) -> Config {
    let (heartbeat_ms, session_ms) = if rng.below(3) == 0 { ("3000", "12000") } else { ("500", "3000") };
    // Joins are held for the first two.
    let initial_delay_ms = ["100", "500", "600"][usize::try_from(rng.below(3)).unwrap()];
    let mut config = config(&[
        ("group.streams.assignors", "sticky,highly_available"),
        ("group.streams.min.session.timeout.ms", "1000"),
        ("group.streams.session.timeout.ms", session_ms),
        ("group.streams.min.heartbeat.interval.ms", "500"),
        ("group.streams.heartbeat.interval.ms", heartbeat_ms),
        ("group.streams.initial.rebalance.delay.ms", initial_delay_ms),
        ("group.consumer.min.session.timeout.ms", "1000"),
        ("group.consumer.session.timeout.ms", session_ms),
        ("group.consumer.min.heartbeat.interval.ms", "500"),
        ("group.consumer.heartbeat.interval.ms", heartbeat_ms),
        ("group.share.min.session.timeout.ms", "1000"),
        ("group.share.session.timeout.ms", session_ms),
        ("group.share.min.heartbeat.interval.ms", "500"),
        ("group.share.heartbeat.interval.ms", heartbeat_ms),
        ("group.share.min.record.lock.duration.ms", "1000"),
        ("group.share.record.lock.duration.ms", "2000"),
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "500"),
        ("durability", if rng.below(4) == 0 { "relaxed" } else { "synced" }),
    ]);
    if rng.below(3) == 0 {
        for (name, value) in DEV_SETTINGS {
            config.set(name, value).expect("a known setting").expect("a valid value");
        }
    }
    for (name, value) in OPTIONAL_SETTINGS {
        if rng.below(2) == 0 {
            config.set(name, value).expect("a known setting").expect("a valid value");
        }
    }
    if rng.below(2) == 0 {
        // The log cache then holds only a few batches.
        config.memory_budget_bytes = Some(1 << (14 + rng.below(8)));
    }
    if rng.below(2) == 0 {
        config.log_segment_bytes = 1 << (9 + rng.below(8));
    }
    // Below the allowed minimum, so that journal rolls and checkpoints happen within seconds.
    config.journal_max_bytes = 1 << (17 + rng.below(6));
    config.checkpoint_interval_ms = 1 << rng.below(14);
    config.journal_bypass_min_bytes = 1 << (6 + rng.below(6));
    // Without reserved space, a full disk is a fatal error. With `reserved_bytes` reserved, the broker always survives
    // a full disk.
    let reserved_bytes = 4 * 1024 * 1024 + 8 * config.journal_max_bytes;
    config.disk_free_min_bytes = Some(if rng.below(2) == 0 { 0 } else { reserved_bytes });
    config
}
