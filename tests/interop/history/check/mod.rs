//! Finds anomalies in a history. tests/interop/history/README.md defines them.
//!
//! The checker reads the history twice. The first pass builds an index of the writes, the transactions and the final
//! read, and the second compares each read with that index, so the polls are never held in memory.

mod cycles;
mod index;
mod ownership;
mod progress;
mod reads;
mod tests;
mod writes;

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use self::index::Index;
use self::ownership::Ownership;
pub use self::progress::Progress;
use super::event::Event;

/// The number of examples that a report keeps of each anomaly.
const EXAMPLES_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    LostWrite,
    DuplicateWrite,
    ReorderedWrite,
    OffsetConflict,
    PhantomRead,
    AbortedRead,
    UncommittedRead,
    PollSkip,
    PollRewind,
    Cycle,
    TwoOwners,
    ProcessedTwice,
    Unprocessed,
    NoProgress,
}

impl Anomaly {
    fn name(self) -> &'static str {
        match self {
            Self::LostWrite => "lost-write",
            Self::DuplicateWrite => "duplicate-write",
            Self::ReorderedWrite => "reordered-write",
            Self::OffsetConflict => "offset-conflict",
            Self::PhantomRead => "phantom-read",
            Self::AbortedRead => "aborted-read",
            Self::UncommittedRead => "uncommitted-read",
            Self::PollSkip => "poll-skip",
            Self::PollRewind => "poll-rewind",
            Self::Cycle => "cycle",
            Self::TwoOwners => "two-owners",
            Self::ProcessedTwice => "processed-twice",
            Self::Unprocessed => "unprocessed",
            Self::NoProgress => "no-progress",
        }
    }
}

#[derive(Default)]
pub struct Report {
    /// The number of occurrences of each anomaly, and the first few.
    anomalies: BTreeMap<Anomaly, (usize, Vec<String>)>,
    summary: Vec<String>,
}

impl Report {
    fn add(&mut self, anomaly: Anomaly, example: String) {
        let (count, examples) = self.anomalies.entry(anomaly).or_default();
        *count += 1;
        if examples.len() < EXAMPLES_MAX {
            examples.push(example);
        }
    }

    pub fn anomalies(&self) -> Vec<Anomaly> {
        self.anomalies.keys().copied().collect()
    }
}

impl Display for Report {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        self.summary.iter().try_for_each(|line| writeln!(out, "{line}"))?;
        for (anomaly, (count, examples)) in &self.anomalies {
            writeln!(out, "anomaly {}: {count}", anomaly.name())?;
            examples.iter().try_for_each(|example| writeln!(out, "  {example}"))?;
        }
        if self.anomalies.is_empty() { writeln!(out, "No anomalies.") } else { Ok(()) }
    }
}

/// Checks the history that each call of `events` returns.
pub fn check<I: Iterator<Item = Event>>(events: impl Fn() -> I) -> Report {
    let mut report = Report::default();
    let mut index = Index::default();
    let mut ownership = Ownership::default();
    let mut progress = Progress::default();
    let mut faults = BTreeMap::<String, usize>::new();
    for (event, time) in events().zip(1..) {
        progress.observe(&event);
        index.observe(time, &event, &mut report);
        match event {
            Event::Heartbeat(heartbeat) => ownership.observe(time, heartbeat),
            Event::Fault { name, .. } => *faults.entry(name).or_default() += 1,
            Event::Stalled { reason } => report.add(Anomaly::NoProgress, format!("line {time}: {reason}")),
            _ => {}
        }
    }
    reads::check(&index, events(), &mut report);
    writes::check(&index, &mut report);
    ownership.check(&mut report);

    for shortfall in progress.shortfalls() {
        report.add(Anomaly::NoProgress, shortfall);
    }
    if !index.input.is_complete || (progress.streams_instances() > 0 && !index.copy.is_complete) {
        report.add(Anomaly::NoProgress, "the final read is incomplete".to_owned());
    }
    report.summary = vec![
        format!("succeeded     {}", list(progress.totals())),
        format!("values        {}", list(index.value_counts())),
        format!("transactions  {}", list(index.transaction_counts())),
        format!("faults        {}", list(faults)),
    ];
    report
}

fn list(counts: impl IntoIterator<Item = (impl Display, usize)>) -> String {
    counts.into_iter().map(|(name, count)| format!("{name} {count}")).collect::<Vec<_>>().join(", ")
}
