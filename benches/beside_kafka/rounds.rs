//! Runs a workload in rounds that alternate between the brokers and the disk, and keeps the brokers between workloads.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Options;
use crate::report::{Aim, Metric, Report, Row};
use crate::servers::{Durability, Server};

/// What is measured. Each subject has a column in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Kafka,
    /// Kafka with `log.flush.interval.messages=1`.
    KafkaWithFsync,
    /// franz-go's test broker, which keeps everything in memory.
    Kfake,
    /// The disk without a broker.
    Disk,
    /// The binary of `--other`.
    Other,
    Streamkeeper,
}

impl Subject {
    pub const COLUMNS: &[Self] =
        &[Self::Kafka, Self::KafkaWithFsync, Self::Kfake, Self::Disk, Self::Other, Self::Streamkeeper];
    /// The subjects that write to the disk.
    pub const ALL: &[Self] = &[Self::Kafka, Self::KafkaWithFsync, Self::Disk, Self::Other, Self::Streamkeeper];
    pub const DEFAULT_BROKERS: &[Self] = &[Self::Kafka, Self::Other, Self::Streamkeeper];

    pub fn is_kafka(self) -> bool {
        matches!(self, Self::Kafka | Self::KafkaWithFsync)
    }

    pub fn is_enabled(self, options: &Options) -> bool {
        match self {
            Self::Kafka | Self::KafkaWithFsync | Self::Kfake => !options.no_kafka,
            Self::Other => options.other.is_some(),
            Self::Disk | Self::Streamkeeper => true,
        }
    }
}

/// The measurements of one subject in one round.
pub type Sample = Vec<(Metric, f64)>;

/// How to run a workload.
#[derive(Clone, Copy)]
pub struct Plan {
    pub subjects: &'static [Subject],
    pub rounds: u32,
    pub duration: Duration,
    /// The duration of an unmeasured round, in which Kafka's JIT compiler warms up and Streamkeeper creates the journal
    /// files that it later reuses. Zero for none.
    pub warm_up: Duration,
}

impl Plan {
    /// Limits the rounds to three, to keep the whole run short. The workload's rows must state the number.
    pub fn shortened(self) -> Self {
        Self { rounds: self.rounds.min(3), ..self }
    }
}

/// The samples of each round.
pub struct Results(Vec<BTreeMap<Subject, Sample>>);

impl Results {
    fn medians(&self, metric: Metric) -> BTreeMap<Subject, f64> {
        let mut medians = BTreeMap::new();
        for &subject in Subject::COLUMNS {
            let mut values: Vec<f64> = self.0.iter().filter_map(|round| value(round, subject, metric)).collect();
            if values.is_empty() {
                continue;
            }
            values.sort_by(f64::total_cmp);
            let lower = values[(values.len() - 1) / 2];
            let upper = values[values.len() / 2];
            medians.insert(subject, lower.midpoint(upper));
        }
        medians
    }

    /// Keeps only the round in which Streamkeeper's `metric` was lowest, relative to Kafka's if Kafka took part.
    pub fn worst_round(self, metric: Metric) -> Self {
        let ratio = |round: &BTreeMap<Subject, Sample>| {
            let ours = value(round, Subject::Streamkeeper, metric).unwrap_or(0.0);
            let kafka = value(round, Subject::Kafka, metric).unwrap_or(1.0);
            ours / kafka
        };
        let worst = self.0.into_iter().min_by(|left, right| ratio(left).total_cmp(&ratio(right)));
        Self(worst.into_iter().collect())
    }
}

fn value(round: &BTreeMap<Subject, Sample>, subject: Subject, metric: Metric) -> Option<f64> {
    value_in(round.get(&subject)?, metric)
}

pub fn value_in(sample: &[(Metric, f64)], metric: Metric) -> Option<f64> {
    sample.iter().find(|(other, _)| *other == metric).map(|(_, value)| *value)
}

/// The state of a run.
pub struct Bench {
    pub options: Options,
    report: Report,
    servers: BTreeMap<(Subject, Durability), Server>,
}

impl Bench {
    pub fn new(options: Options) -> Self {
        Self { report: Report::new(&options), options, servers: BTreeMap::new() }
    }

    /// The plan of most workloads: short rounds, after a warm-up as long as `warm_up_rounds` of them.
    pub fn plan(&self, subjects: &'static [Subject], warm_up_rounds: u32) -> Plan {
        let duration = self.options.seconds;
        Plan { subjects, rounds: self.options.rounds, duration, warm_up: duration * warm_up_rounds }
    }

    /// Returns the subject's broker with default durability, and starts it if necessary.
    pub fn server(&mut self, subject: Subject) -> &mut Server {
        self.server_with(subject, Durability::Default)
    }

    pub fn server_with(&mut self, subject: Subject, durability: Durability) -> &mut Server {
        self.servers.entry((subject, durability)).or_insert_with(|| Server::start(&self.options, subject, durability))
    }

    pub fn stop_servers(&mut self) {
        self.servers.clear();
    }

    /// Calls `measure` for each subject in turn, once per round. Logs every sample on stderr.
    pub fn alternate(
        &mut self,
        plan: Plan,
        mut measure: impl FnMut(&mut Self, Subject, Duration) -> Sample,
    ) -> Results {
        let mut subjects = plan.subjects.to_vec();
        subjects.retain(|subject| subject.is_enabled(&self.options));
        if !plan.warm_up.is_zero() {
            for subject in subjects.iter().filter(|subject| **subject != Subject::Disk) {
                measure(self, *subject, plan.warm_up);
            }
        }

        let mut rounds = Vec::new();
        for _ in 0..plan.rounds {
            let mut samples = BTreeMap::new();
            for &subject in &subjects {
                let sample = measure(self, subject, plan.duration);
                let values: Vec<_> =
                    sample.iter().map(|(metric, value)| format!("{} {value:.2}", metric.name)).collect();
                eprintln!("  {subject:?}: {}", values.join("; "));
                samples.insert(subject, sample);
            }
            rounds.push(samples);
            // The subject that runs last in a round has longer write tails, so the subjects take turns.
            if !subjects.is_empty() {
                subjects.rotate_left(1);
            }
        }
        Results(rounds)
    }

    /// Adds a row with the medians of each metric to the table.
    pub fn report(&mut self, workload: &str, results: &Results, rows: &[(Metric, Aim)]) {
        for &(metric, aim) in rows {
            self.report.add(Row { workload: workload.to_owned(), metric, aim, values: results.medians(metric) });
        }
    }
}
