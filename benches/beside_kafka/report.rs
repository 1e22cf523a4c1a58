//! The table of results. Each row is printed and saved at once, so an interrupted run keeps what it has measured.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use crate::rounds::Subject;
use crate::{Options, plot};

/// A measured quantity.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Metric {
    pub name: &'static str,
    pub is_higher_better: bool,
}

impl Metric {
    /// A metric for which higher is better.
    pub const fn rate(name: &'static str) -> Self {
        Self { name, is_higher_better: true }
    }

    /// A metric for which lower is better.
    pub const fn cost(name: &'static str) -> Self {
        Self { name, is_higher_better: false }
    }
}

/// A bound on Streamkeeper's figure: a minimum for a rate, and a maximum for a cost.
#[derive(Clone, Copy)]
pub enum Aim {
    None,
    Absolute(f64),
    TimesKafka(f64),
    TimesKfake(f64),
    TimesDisk(f64),
}

pub struct Row {
    pub workload: String,
    pub metric: Metric,
    pub aim: Aim,
    pub values: BTreeMap<Subject, f64>,
}

impl Row {
    /// Streamkeeper's figure divided by the subject's.
    pub fn ratio_to(&self, subject: Subject) -> Option<f64> {
        Some(self.values.get(&Subject::Streamkeeper)? / self.values.get(&subject)?)
    }

    /// The figure that just meets the aim. `None` if there is no aim, or if it refers to a subject that was left out.
    pub fn bound(&self) -> Option<f64> {
        let times = |factor: f64, subject| self.values.get(&subject).map(|value| value * factor);
        match self.aim {
            Aim::None => None,
            Aim::Absolute(bound) => Some(bound),
            Aim::TimesKafka(factor) => times(factor, Subject::Kafka),
            Aim::TimesKfake(factor) => times(factor, Subject::Kfake),
            Aim::TimesDisk(factor) => times(factor, Subject::Disk),
        }
    }

    pub fn misses_aim(&self) -> bool {
        let Some(&value) = self.values.get(&Subject::Streamkeeper) else { return false };
        let Some(bound) = self.bound() else { return false };
        if self.metric.is_higher_better { value < bound } else { value > bound }
    }

    fn aim_cell(&self) -> String {
        let sign = if self.metric.is_higher_better { '≥' } else { '≤' };
        let text = match self.aim {
            Aim::None => String::new(),
            // An aim that cannot be checked must not look as if it were met.
            _ if self.bound().is_none() => "not checked".to_owned(),
            Aim::Absolute(bound) => format!("{sign} {bound}"),
            Aim::TimesKafka(factor) => format!("{sign} {factor} × Kafka"),
            Aim::TimesKfake(factor) => format!("{sign} {factor} × kfake"),
            Aim::TimesDisk(factor) => format!("{sign} {factor} × disk"),
        };
        if self.misses_aim() { format!("**{text}**") } else { text }
    }
}

pub struct Report {
    directory: PathBuf,
    columns: Vec<Subject>,
    /// The subject of the ratio column and of the plot.
    baseline: Subject,
    markdown: String,
    rows: Vec<Row>,
}

impl Report {
    pub fn new(options: &Options) -> Self {
        fs::create_dir_all(&options.output).expect("the output directory can be created");
        let columns: Vec<_> = Subject::COLUMNS.iter().copied().filter(|subject| subject.is_enabled(options)).collect();
        let baseline = [Subject::Kafka, Subject::Other].into_iter().find(|subject| columns.contains(subject));
        let baseline = baseline.unwrap_or(Subject::Disk);

        let titles: Vec<_> = columns.iter().map(|subject| title(*subject)).collect();
        let markdown = format!(
            "Medians of {} alternating rounds of {} s, unless a row states otherwise. Ratios, including those in \
             parentheses, are\nStreamkeeper's figure divided by the other. Aims in **bold** are missed.\n\n\
             | Workload | Measurement | {} | Ratio to {} | Aim |\n|{}\n",
            options.rounds,
            options.seconds.as_secs(),
            titles.join(" | "),
            title(baseline),
            "---|".repeat(columns.len() + 4),
        );
        print!("{markdown}");
        Self { directory: options.output.clone(), columns, baseline, markdown, rows: Vec::new() }
    }

    pub fn add(&mut self, row: Row) {
        let is_continued = self.rows.last().is_some_and(|last| last.workload == row.workload);
        let workload = if is_continued { String::new() } else { row.workload.clone() };
        let ratio = row.ratio_to(self.baseline).map(format_number).unwrap_or_default();
        let mut cells = vec![workload, row.metric.name.into()];
        cells.extend(self.columns.iter().map(|subject| self.value_cell(&row, *subject)));
        cells.extend([ratio, row.aim_cell()]);

        let line = format!("| {} |\n", cells.join(" | "));
        print!("{line}");
        self.markdown.push_str(&line);
        self.rows.push(row);

        let svg = plot::draw(&self.rows, self.baseline, title(self.baseline));
        fs::write(self.directory.join("results.md"), &self.markdown).expect("the table can be written");
        fs::write(self.directory.join("results.svg"), svg).expect("the plot can be written");
    }

    fn value_cell(&self, row: &Row, subject: Subject) -> String {
        let value = row.values.get(&subject).copied().map(format_number).unwrap_or_default();
        if subject == self.baseline || subject == Subject::Streamkeeper {
            return value;
        }
        match row.ratio_to(subject) {
            Some(ratio) => format!("{value} ({})", format_number(ratio)),
            None => value,
        }
    }
}

fn title(subject: Subject) -> &'static str {
    match subject {
        Subject::Kafka => "Kafka",
        Subject::KafkaWithFsync => "Kafka with fsync",
        Subject::Kfake => "kfake",
        Subject::Disk => "Disk limit",
        Subject::Other => "Other build",
        Subject::Streamkeeper => "Streamkeeper",
    }
}

/// Formats a number with two or three significant digits, or as a whole number with thousands separators.
pub fn format_number(number: f64) -> String {
    let decimals = [100.0, 10.0, 0.1, 0.01].into_iter().filter(|limit| number < *limit).count();
    let mut text = format!("{number:.decimals$}");
    if decimals == 0 {
        for position in (1..text.len().saturating_sub(2)).rev().step_by(3) {
            text.insert(position, ',');
        }
    }
    text
}
