//! The configurations that a run draws from its seed (swarm testing). Each feature is off in many of them, so that one
//! feature does not mask the faults of another.

use std::fmt::{self, Display, Formatter};
use std::path::Path;

use streamkeeper_platform::Os;

use super::Mode;
use super::rng::WorkloadRng;

const MIB: u64 = 1024 * 1024;
/// The `disk.free.min.bytes` of some disk-full rounds. It exceeds what the broker writes between two disk space checks.
pub(super) const MIN_FREE_BYTES: u64 = 3_000_000;
/// The shell that applies the process limits.
pub(super) const SHELL: &str = "/bin/sh";

/// The choices that hold for all rounds on a data directory.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the features are independent")]
pub(super) struct Variation {
    /// The partition count of the compacted topic.
    pub(super) table_partitions: i32,
    pub(super) is_table_transactional: bool,
    pub(super) has_static_members: bool,
    pub(super) reads_offsets_topic: bool,
    /// Whether each schema has metadata and a rule.
    pub(super) has_data_contracts: bool,
    /// The length of the names that the `neighbors` workload uses. `None` if that workload does not run.
    pub(super) neighbor_names: Option<Names>,
    consumer_assignor: &'static str,
    streams_assignor: &'static str,
    standby_replicas: u64,
}

/// The length of topic names, group ids and transactional ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Names {
    Short,
    /// The longest that Kafka accepts.
    Maximal,
}

impl Names {
    pub(super) fn topic(self, name: &str) -> String {
        self.pad(name, 249)
    }

    pub(super) fn id(self, name: &str) -> String {
        self.pad(name, 32_767)
    }

    fn pad(self, name: &str, len: usize) -> String {
        if self == Self::Maximal { format!("{name:x<len$}") } else { name.to_owned() }
    }
}

/// The workload that any Kafka-compatible broker can serve.
impl Default for Variation {
    fn default() -> Self {
        Self {
            table_partitions: 1,
            is_table_transactional: false,
            has_static_members: false,
            reads_offsets_topic: false,
            has_data_contracts: false,
            neighbor_names: None,
            consumer_assignor: "uniform",
            streams_assignor: "sticky",
            standby_replicas: 0,
        }
    }
}

impl Variation {
    pub(super) fn draw(rng: &mut WorkloadRng) -> Self {
        Self {
            table_partitions: rng.pick([1, 1, 1, 1, 3, 3, 30, 300]),
            is_table_transactional: rng.one_in(2),
            has_static_members: rng.one_in(2),
            reads_offsets_topic: rng.one_in(3),
            consumer_assignor: rng.pick(["uniform", "range"]),
            streams_assignor: rng.pick(["sticky", "highly_available"]),
            standby_replicas: rng.below(2),
            has_data_contracts: rng.one_in(2),
            neighbor_names: None,
        }
    }

    /// The names of the features that are on, for the report.
    pub(super) fn features(self) -> Vec<&'static str> {
        names_if([
            (self.table_partitions >= 100, "many partitions"),
            (self.is_table_transactional, "compacted transactions"),
            (self.has_static_members, "static members"),
            (self.reads_offsets_topic, "offsets topic"),
            (self.has_data_contracts, "data contracts"),
            (true, self.consumer_assignor),
            (true, self.streams_assignor),
        ])
    }
}

/// Which startup on a data directory a configuration is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Startup {
    First,
    Later,
}

/// The options for one startup of our own broker.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the features are independent")]
pub(super) struct Configuration {
    pub(super) is_dev: bool,
    pub(super) is_relaxed: bool,
    pub(super) has_registry: bool,
    /// Whether a backup runs until the crash.
    pub(super) has_backup: bool,
    has_small_budget: bool,
    /// Whether `disk.free.min.bytes` is [`MIN_FREE_BYTES`].
    pub(super) has_min_free: bool,
    /// The value for `ulimit -n`.
    pub(super) open_files_max: Option<u64>,
    /// The value for `ulimit -d`, in bytes.
    pub(super) memory_bytes_max: Option<u64>,
    /// The free space of a small volume at the startup.
    pub(super) free_bytes: Option<u64>,
    pub(super) settings: Vec<(&'static str, String)>,
}

/// `--dev` with the registry, and nothing else.
impl Default for Configuration {
    fn default() -> Self {
        Self {
            is_dev: true,
            is_relaxed: false,
            has_registry: true,
            has_backup: false,
            has_small_budget: false,
            has_min_free: false,
            open_files_max: None,
            memory_bytes_max: None,
            free_bytes: None,
            settings: Vec::new(),
        }
    }
}

impl Configuration {
    /// Draws a configuration. The first startup on a data directory has `--dev` and the registry, so that every client
    /// can begin. In power mode it also has synced durability, so that the clients' topics survive.
    pub(super) fn draw(rng: &mut WorkloadRng, mode: Mode, variation: Variation, startup: Startup) -> Self {
        let is_first = startup == Startup::First;
        // The first startup has no `ulimit`, because it must show that the broker loads the shim. `ulimit` needs a
        // shell, and the shell would load the shim even if the broker did not.
        let has_ulimit = Os::CURRENT == Os::Linux && Path::new(SHELL).exists() && !is_first;
        // The allocator of the static binary reserves more address space than any small limit allows.
        let can_limit_memory = has_ulimit && !cfg!(target_env = "musl");
        let mut drawn = Self {
            is_dev: !rng.one_in(5) || is_first,
            is_relaxed: rng.one_in(3) && !(is_first && mode == Mode::Power),
            // The registry is sometimes off. Each of its changes syncs the journal, leaving little for a power loss to
            // discard.
            has_registry: !rng.one_in(3) || is_first,
            has_backup: rng.one_in(5) && mode != Mode::DiskFull,
            has_small_budget: rng.one_in(4),
            has_min_free: rng.one_in(2) && mode == Mode::DiskFull,
            open_files_max: (rng.one_in(2) && has_ulimit).then_some(256),
            memory_bytes_max: (rng.one_in(4) && can_limit_memory).then_some(128 * MIB),
            free_bytes: (rng.one_in(4) && mode == Mode::Power).then_some(48 * MIB),
            settings: Vec::new(),
        };
        drawn.draw_storage_settings(rng, mode);
        drawn.set("group.consumer.assignors", variation.consumer_assignor);
        drawn.set("group.streams.assignors", variation.streams_assignor);
        drawn.set("group.streams.num.standby.replicas", variation.standby_replicas);
        drawn.set("group.streams.session.timeout.ms", 60_000);
        drawn
    }

    /// Small files and short intervals make rolls, checkpoints and cleanups frequent.
    fn draw_storage_settings(&mut self, rng: &mut WorkloadRng, mode: Mode) {
        self.set("durability", if self.is_relaxed { "relaxed" } else { "synced" });
        self.set("checkpoint.interval.ms", rng.pick([1, 20, 30_000]));
        // Keep the journal small in a disk-full round, which must write enough to make the journal grow.
        let has_large_journal = rng.one_in(4) && mode != Mode::DiskFull;
        self.set("journal.max.bytes", if has_large_journal { 16 * MIB } else { MIB });
        self.set("journal.bypass.min.bytes", rng.pick([3_000, 196_608]));
        self.set("log.segment.bytes", rng.pick([MIB, MIB, 1024 * MIB]));
        self.set("log.segment.delete.delay.ms", rng.pick([0, 0, 30]));
        self.set("log.retention.check.interval.ms", 20);
        self.set("log.cleaner.backoff.ms", 5);
        if self.has_small_budget {
            self.set("memory.budget.bytes", 4 * MIB);
        }
        // On a small volume, leave `disk.free.min.bytes` at its default.
        if self.free_bytes.is_none() {
            self.set("disk.free.min.bytes", if self.has_min_free { MIN_FREE_BYTES } else { 0 });
        }
    }

    fn set(&mut self, name: &'static str, value: impl Display) {
        self.settings.push((name, value.to_string()));
    }

    /// The names of the features that are on, for the report.
    pub(super) fn features(&self) -> Vec<&'static str> {
        names_if([
            (self.is_dev, "dev"),
            (self.is_relaxed, "relaxed"),
            (self.has_registry, "registry"),
            (self.has_backup, "running backup"),
            (self.open_files_max.is_some(), "open file limit"),
            (self.memory_bytes_max.is_some(), "memory limit"),
            (self.has_small_budget, "small budget"),
            (self.free_bytes.is_some(), "small volume"),
        ])
    }
}

impl Display for Configuration {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{};", self.features().join(", "))?;
        self.settings.iter().try_for_each(|(name, value)| write!(out, " {name}={value}"))
    }
}

fn names_if<const N: usize>(features: [(bool, &'static str); N]) -> Vec<&'static str> {
    features.into_iter().filter_map(|(is_on, name)| is_on.then_some(name)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use streamkeeper_base::config::Config;

    use super::*;

    #[test]
    fn drawn_settings_are_valid_and_every_pair_of_features_occurs() {
        let mut rng = WorkloadRng::new(1);
        let mut names = BTreeSet::new();
        let mut pairs = BTreeSet::new();
        for _ in 0..1_000 {
            let variation = Variation::draw(&mut rng);
            let configuration = Configuration::draw(&mut rng, Mode::Power, variation, Startup::Later);
            let settings = configuration.settings.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
            Config::from_sources(&[], &settings.collect::<Vec<_>>()).unwrap();
            let features = [configuration.features(), variation.features()].concat();
            pairs.extend(features.iter().flat_map(|first| features.iter().map(|second| (*first, *second))));
            names.extend(features);
        }
        // A group has only one assignor, which excludes two pairs in both orders.
        assert_eq!(pairs.len(), names.len() * names.len() - 4);
        assert!(names.len() >= 14, "{names:?}");
    }
}
