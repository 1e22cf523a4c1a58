//! `streamkeeper backup --list`: the backups in a directory, or the topics and groups in one of them.

use std::io::{self, IsTerminal, Write};

use super::progress::{ProgressBar, format_bytes};
use super::{describe, format_time, print_text};
use crate::backup::{BackupDir, BackupError};
use crate::runtime::StoredTopic;
use crate::types::printable::printable;

pub(super) fn backups(dir: &BackupDir) -> Result<(), BackupError> {
    let row = |number: &str, time: &str, lsn: &str, size: &str| {
        print_text(format_args!("{number:<6}  {time:<20}  {lsn:>12}  {size:>10}\n"))
    };
    dir.warn_of_discarded(&mut ProgressBar::unlimited())?;
    row("NUMBER", "TIME", "LSN", "SIZE")?;
    // An unreadable manifest fails the command, but only after the other backups have been listed.
    let mut result = Ok(());
    for number in dir.numbers()? {
        match dir.manifest(number) {
            Ok(manifest) => {
                let lsn = manifest.origin.lsn.to_string();
                let mark = if manifest.corrupt.is_empty() { "" } else { "  has corrupt batches" };
                let size = format!("{:>10}{mark}", format_bytes(manifest.bytes()));
                row(&number.to_string(), &format_time(&manifest), &lsn, &size)?;
            }
            Err(error) => result = Err(error),
        }
    }
    if io::stdout().is_terminal() {
        let _ = writeln!(
            io::stderr(),
            "Add --number N to see what a backup contains. `streamkeeper verify` checks the files."
        );
    }
    result
}

pub(super) fn contents(dir: &BackupDir, number: u64) -> Result<(), BackupError> {
    let manifest = dir.select(Some(number), &mut ProgressBar::unlimited())?;
    // The listing shows no committed offsets, so the filter selects none.
    let contents = dir.contents(&manifest, &|_, _| false, &mut ProgressBar::unlimited())?;
    let bytes = manifest.bytes_by_topic();
    print_text(format_args!("backup {number} ({})\n", describe(&manifest)))?;

    let topic_rows = contents.topics.values().map(|topic| topic_row(topic, bytes.get(&topic.id).copied().unwrap_or(0)));
    print_table(["TOPIC", "ID", "PARTITIONS", "OFFSETS", "SIZE"], topic_rows)?;

    let mut group_rows = Vec::new();
    for (id, group) in &contents.groups {
        for (topic, count) in &group.partition_counts {
            group_rows.push([id.to_string(), topic.to_string(), count.to_string()]);
        }
    }
    print_table(["GROUP", "TOPIC", "PARTITIONS"], group_rows.into_iter())
}

fn topic_row(topic: &StoredTopic, bytes: u64) -> [String; 5] {
    let ranges = topic.partitions.values().map(|partition| &partition.offsets);
    let offset_count = ranges.map(|range| range.end.0.saturating_sub(range.start.0)).fold(0, i64::saturating_add);
    [
        topic.name.to_string(),
        topic.id.to_string(),
        topic.partition_count.to_string(),
        offset_count.to_string(),
        format_bytes(bytes),
    ]
}

/// Prints a blank line and a table.
fn print_table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> Result<(), BackupError> {
    /// A longer cell shifts its own row instead of widening all rows.
    const WIDTH_MAX: usize = 60;
    let mut lines = vec![header.map(str::to_owned)];
    lines.extend(rows.map(|row| row.map(|cell| printable(&cell))));
    let mut widths = [0; N];
    for line in &lines {
        for (width, cell) in widths.iter_mut().zip(line) {
            *width = cell.chars().count().clamp(*width, WIDTH_MAX);
        }
    }
    print_text("\n")?;
    for line in &lines {
        let cells: Vec<_> = line.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}")).collect();
        print_text(format_args!("{}\n", cells.join("  ").trim_end()))?;
    }
    Ok(())
}
