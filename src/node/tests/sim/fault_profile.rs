//! The fault rates and broker config of a run, both derived from the seed.

use streamkeeper_base::config::{Config, DEV_SETTINGS};
use streamkeeper_base::types::Rng;
use streamkeeper_state::coordinator::harness::config;

use super::application::BROKER_UPDATES;

/// Maximum time between two faults in a run that concentrates on the members' connections.
const CALM_INTERVAL_MS_MAX: i64 = 40_000;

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
    /// Maximum time between two faults of the members' connections, or `None` if there are none.
    connection_interval_ms_max: Option<i64>,
    /// The relative frequency of each [`ConnectionFault`].
    connection_weights: [u64; CONNECTION_FAULTS.len()],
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

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionFault {
    /// A member's process is killed, which closes all its connections.
    Kill,
    /// A member closes only its heartbeat connection, and pauses.
    Stall,
    /// A live member loses all its connections, and cannot reconnect for a while.
    Cut,
    /// The same happens to all clients at once.
    ProxyRestart,
}

const CONNECTION_FAULTS: [ConnectionFault; 4] =
    [ConnectionFault::Kill, ConnectionFault::Stall, ConnectionFault::Cut, ConnectionFault::ProxyRestart];

impl FaultProfile {
    pub(super) fn random(rng: &mut Rng, config: &Config) -> Self {
        let has_connection_faults = has_default_sessions(config) || rng.below(3) == 0;
        let is_calm = has_default_sessions(config) && rng.below(4) > 0;
        let mut up_to = |max: u64| rng.below(max + 1);
        let mut zero_or_up_to = |max: u64| up_to(1) * up_to(max);
        let mut profile = Self {
            loss_percent: zero_or_up_to(15),
            delay_percent: zero_or_up_to(10),
            duplicate_percent: zero_or_up_to(20),
            sync_ms_max: zero_or_up_to(100),
            checkpoint_ms_max: zero_or_up_to(3_000),
            fault_interval_ms_max: Some(500 + i64::try_from(zero_or_up_to(5_000)).unwrap()),
            connection_interval_ms_max: has_connection_faults
                .then_some(4_000 + i64::try_from(zero_or_up_to(8_000)).unwrap()),
            connection_weights: CONNECTION_FAULTS.map(|_| zero_or_up_to(4)),
            weights: FAULT_KINDS.map(|_| zero_or_up_to(4)),
            startup_crash_percent: zero_or_up_to(60),
            clock_jump_ms_max: i64::try_from(zero_or_up_to(100_000)).unwrap(),
        };
        // An early removal needs several seconds in which the broker runs and a witness keeps its connection.
        if is_calm {
            profile.fault_interval_ms_max = Some(CALM_INTERVAL_MS_MAX);
            profile.loss_percent /= 5;
            profile.delay_percent /= 5;
        }
        profile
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
            connection_interval_ms_max: None,
            connection_weights: [0; CONNECTION_FAULTS.len()],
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
        let kind = pick(rng, FAULT_KINDS, self.weights);
        let needs_syncs = matches!(kind, FaultKind::PowerLoss | FaultKind::IoError);
        if is_relaxed && needs_syncs { FaultKind::Kill } else { kind }
    }

    /// Picks the next fault of the members' connections. Also returns the maximum time until the one after it.
    pub(super) fn next_connection_fault(&self, rng: &mut Rng) -> Option<(ConnectionFault, i64)> {
        let interval_ms_max = self.connection_interval_ms_max?;
        Some((pick(rng, CONNECTION_FAULTS, self.connection_weights), interval_ms_max))
    }
}

/// Picks one of `choices` by weight, or the first if all weights are zero.
fn pick<T: Copy, const N: usize>(rng: &mut Rng, choices: [T; N], weights: [u64; N]) -> T {
    let mut remaining = rng.below(weights.iter().sum());
    for (choice, weight) in choices.into_iter().zip(weights) {
        if remaining < weight {
            return choice;
        }
        remaining -= weight;
    }
    choices[0]
}

/// Broker settings that half of the runs have.
const OPTIONAL_SETTINGS: [(&str, &str); 3] = [
    (BROKER_UPDATES, "when-empty"),
    ("group.streams.num.standby.replicas", "1"),
    ("group.streams.rack.aware.assignment.tags", "zone"),
];

/// The longest session timeout that a run sets.
const LONG_SESSION_MS: &str = "12000";
const GROUP_TYPES: [&str; 3] = ["consumer", "share", "streams"];

/// Whether the session timeouts are not set, which lets the broker remove members early.
pub(super) fn has_default_sessions(config: &Config) -> bool {
    config.group_streams_session_timeout_ms == Config::default().group_streams_session_timeout_ms
}

/// Returns the config with session timeouts that are set.
pub(super) fn with_short_sessions(config: &Config) -> Config {
    let mut config = config.clone();
    if has_default_sessions(&config) {
        set_for_groups(&mut config, "session.timeout.ms", LONG_SESSION_MS);
    }
    config
}

fn set(config: &mut Config, name: &str, value: &str) {
    config.set(name, value).expect("a known setting").expect("a valid value");
}

fn set_for_groups(config: &mut Config, setting: &str, value: &str) {
    for group_type in GROUP_TYPES {
        set(config, &format!("group.{group_type}.{setting}"), value);
    }
}

/// Sets the intervals and timeouts of consumer, share and streams groups. The broker then obeys them exactly.
fn set_random_timing(config: &mut Config, rng: &mut Rng) {
    let (heartbeat_ms, session_ms) = if rng.below(3) == 0 { ("3000", LONG_SESSION_MS) } else { ("500", "3000") };
    set_for_groups(config, "session.timeout.ms", session_ms);
    set_for_groups(config, "min.heartbeat.interval.ms", "500");
    set_for_groups(config, "heartbeat.interval.ms", heartbeat_ms);
    if rng.below(2) == 0 {
        set_for_groups(config, "assignment.interval.ms", "1000");
    }
    // Joins are held for the first two.
    let initial_delay_ms = ["100", "500", "600"][usize::try_from(rng.below(3)).unwrap()];
    set(config, "group.streams.initial.rebalance.delay.ms", initial_delay_ms);
}

/// Picks a random broker config.
pub(super) fn random_config(rng: &mut Rng) -> Config {
    let mut config = config(&[
        ("group.streams.assignors", "sticky,highly_available"),
        ("group.disconnect.detection.enable", if rng.below(16) == 0 { "false" } else { "true" }),
        ("group.share.min.record.lock.duration.ms", "1000"),
        ("group.share.record.lock.duration.ms", "2000"),
        ("group.min.session.timeout.ms", "1000"),
        ("group.initial.rebalance.delay.ms", "500"),
        ("durability", if rng.below(4) == 0 { "relaxed" } else { "synced" }),
    ]);
    set_for_groups(&mut config, "min.session.timeout.ms", "1000");
    if rng.below(4) > 0 {
        set_random_timing(&mut config, rng);
    }
    if rng.below(3) == 0 {
        for (name, value) in DEV_SETTINGS {
            set(&mut config, name, value);
        }
    }
    for (name, value) in OPTIONAL_SETTINGS {
        if rng.below(2) == 0 {
            set(&mut config, name, value);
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
