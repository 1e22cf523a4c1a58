//! The report of a torture run, as text or JSON.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;
use std::time::Duration;

use serde::Serialize;

use super::Mode;
use super::violation::{Violation, ViolationKind};

/// The maximum number of violations that a report lists individually.
const VIOLATIONS_SHOWN_MAX: usize = 10;

/// The results of a torture run in one mode.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The name of the failure mode.
    pub mode: &'static str,
    /// The seed that reproduces the run's random choices.
    pub seed: u64,
    /// The number of rounds that were run.
    pub rounds: u64,
    /// The total duration in seconds.
    pub seconds: f64,
    /// The number of successful operations, by client kind. An operation may consist of several requests.
    pub answered: BTreeMap<&'static str, u64>,
    /// The number of requests rejected with a retriable error, by a broker that was stopping or out of disk space.
    pub refused: u64,
    /// The number of rounds by the broker's state at the crash, such as `working` or `idle`.
    pub endings: BTreeMap<&'static str, u64>,
    /// The number of rounds by feature of the drawn configuration, such as `relaxed` or `static members`.
    pub features: BTreeMap<&'static str, u64>,
    /// The number of simulated power losses. A round with a failed fsync may have none.
    pub power_losses: u64,
    /// The number of power losses with `durability=relaxed`. Each may lose recent writes without being a violation.
    pub rollbacks: u64,
    /// The number of successful broker startups.
    pub starts: u64,
    /// The median startup time, in milliseconds.
    pub median_start_ms: u64,
    /// The longest startup time, in milliseconds.
    pub slowest_start_ms: u64,
    /// The number of rounds with at least one violation.
    pub bad_rounds: u64,
    /// The first violations that were found.
    pub faults: Vec<FoundViolation>,
    /// The number of violations beyond those listed in `faults`.
    pub more_faults: u64,
    /// The number of acknowledged changes that were lost, as far as they can be counted.
    pub lost_changes: u64,
    /// The command that repeats the random choices that led to the first violation.
    pub repeat_command: Option<String>,
    #[serde(skip)]
    pub(super) start_times: Vec<Duration>,
}

/// A detected violation, with the information needed to reproduce it.
#[derive(Clone, Debug, Serialize)]
pub struct FoundViolation {
    /// The round number, starting at 1.
    pub round: u64,
    /// The violation.
    #[serde(flatten)]
    pub fault: Violation,
    /// The seed of the data directory in which the violation was found. A run with this seed skips the earlier
    /// directories and repeats this one's random choices.
    pub seed: u64,
    /// The path where that data directory was preserved. It is set only on the run's first violation, but also applies
    /// to the other violations of the same round.
    pub kept: Option<PathBuf>,
}

impl Report {
    /// Whether the run found no violations.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.bad_rounds == 0
    }

    pub(super) fn record_start(&mut self, ready_after: Duration) {
        self.start_times.push(ready_after);
        self.start_times.sort_unstable();
        let millis =
            |time: Option<&Duration>| time.map_or(0, |time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        self.starts += 1;
        self.median_start_ms = millis(self.start_times.get(self.start_times.len() / 2));
        self.slowest_start_ms = millis(self.start_times.last());
    }

    pub(super) fn record_crash_point(&mut self, crash_point: &'static str) {
        *self.endings.entry(crash_point).or_default() += 1;
    }

    pub(super) fn record_features(&mut self, features: &[&'static str]) {
        for &feature in features {
            *self.features.entry(feature).or_default() += 1;
        }
    }

    pub(super) fn record_requests(&mut self, succeeded: BTreeMap<&'static str, u64>, rejected: u64) {
        for (kind, count) in succeeded {
            *self.answered.entry(kind).or_default() += count;
        }
        self.refused += rejected;
    }

    pub(super) fn record_violations(&mut self, violations: Vec<Violation>, seed: u64, mut kept_dir: Option<PathBuf>) {
        self.bad_rounds += 1;
        for violation in violations {
            if violation.kind == ViolationKind::Lost {
                self.lost_changes += violation.changes;
            }
            if self.faults.len() < VIOLATIONS_SHOWN_MAX {
                self.faults.push(FoundViolation { round: self.rounds, fault: violation, seed, kept: kept_dir.take() });
            } else {
                self.more_faults += 1;
            }
        }
    }
}

fn format_counts(counts: &BTreeMap<&'static str, u64>) -> String {
    let counts: Vec<String> = counts.iter().map(|(name, count)| format!("{name} {count}")).collect();
    counts.join(", ")
}

impl Display for Report {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        writeln!(out, "{} rounds in {} mode, {:.1} s, seed {}", self.rounds, self.mode, self.seconds, self.seed)?;
        writeln!(out, "  crashes   {}", format_counts(&self.endings))?;
        if self.mode == Mode::Power.name() {
            writeln!(out, "  power     lost {} times", self.power_losses)?;
        }
        if !self.features.is_empty() {
            writeln!(out, "  features  {}", format_counts(&self.features))?;
        }
        let succeeded: u64 = self.answered.values().sum();
        writeln!(out, "  requests  {succeeded} succeeded: {}", format_counts(&self.answered))?;
        if self.refused > 0 {
            writeln!(out, "  rejected  {} requests with a retriable error", self.refused)?;
        }
        let Self { starts, median_start_ms, slowest_start_ms, .. } = self;
        writeln!(out, "  startups  {starts}, median {median_start_ms} ms, max {slowest_start_ms} ms")?;
        if self.is_good() {
            writeln!(out, "No acknowledged write was lost or partially applied.")?;
            if self.rollbacks > 0 {
                let count = self.rollbacks;
                writeln!(out, "The exception: {count} power losses with durability=relaxed could undo recent writes.")?;
            }
            return Ok(());
        }
        for violation in &self.faults {
            writeln!(out, "  round {}: {}", violation.round, violation.fault)?;
            if let Some(kept) = &violation.kept {
                writeln!(out, "    data directory kept in {}", kept.display())?;
            }
        }
        if self.more_faults > 0 {
            writeln!(out, "  and {} more", self.more_faults)?;
        }
        if let Some(command) = &self.repeat_command {
            writeln!(out, "  to repeat the first failure: {command}")?;
        }
        let Self { bad_rounds, rounds, lost_changes, .. } = self;
        writeln!(out, "FAILED in {bad_rounds} of {rounds} rounds; {lost_changes} acknowledged changes were lost.")
    }
}
