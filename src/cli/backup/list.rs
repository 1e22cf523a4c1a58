//! `streamkeeper backup --list`: the backups in a directory, or the topics and groups in one of them.

use std::io::{self, IsTerminal, Write};

use serde_json::{Value, json};
use streamkeeper_backup::StoredTopic;
use streamkeeper_backup::console::{ProgressBar, describe, format_bytes, format_time, print_text};
use streamkeeper_backup::{BackupDir, BackupError};
use streamkeeper_base::types::printable::{printable, printable_json};

use crate::values::Output;

pub(super) fn backups(dir: &BackupDir, output: Output) -> Result<(), BackupError> {
    let row = |number: &str, time: &str, lsn: &str, size: &str| {
        print_text(format_args!("{number:<6}  {time:<20}  {lsn:>12}  {size:>10}\n"))
    };
    dir.warn_of_discarded(&mut ProgressBar::unlimited())?;
    if output == Output::Text {
        row("NUMBER", "TIME", "LSN", "SIZE")?;
    }
    let mut objects = Vec::new();
    // An unreadable manifest fails the command, but only after the other backups have been listed.
    let mut result = Ok(());
    for number in dir.numbers()? {
        match dir.manifest(number) {
            Ok(manifest) if output == Output::Json => objects.push(json!({
                "number": number,
                "time": format_time(&manifest),
                "lsn": manifest.origin.lsn,
                "bytes": manifest.bytes(),
                "has_corrupt_batches": !manifest.corrupt.is_empty(),
            })),
            Ok(manifest) => {
                let lsn = manifest.origin.lsn.to_string();
                let mark = if manifest.corrupt.is_empty() { "" } else { "  has corrupt batches" };
                let size = format!("{:>10}{mark}", format_bytes(manifest.bytes()));
                row(&number.to_string(), &format_time(&manifest), &lsn, &size)?;
            }
            Err(error) => result = Err(error),
        }
    }
    if output == Output::Json {
        print_json(&objects.into())?;
    } else if io::stdout().is_terminal() {
        let _ = writeln!(
            io::stderr(),
            "Add --number N to see what a backup contains. `streamkeeper verify` checks the files."
        );
    }
    result
}

pub(super) fn contents(dir: &BackupDir, number: u64, output: Output) -> Result<(), BackupError> {
    let manifest = dir.select(Some(number), &mut ProgressBar::unlimited())?;
    // The listing shows no committed offsets, so the filter selects none.
    let contents = dir.contents(&manifest, &|_, _| false, &mut ProgressBar::unlimited())?;
    let bytes = manifest.bytes_by_topic();
    let bytes_of = |topic: &StoredTopic| bytes.get(&topic.id).copied().unwrap_or(0);
    let groups = contents.groups.iter().flat_map(|(id, group)| {
        group.partition_counts.iter().map(move |(topic, count)| (id.to_string(), topic.to_string(), count))
    });
    if output == Output::Json {
        let topics = contents.topics.values().map(|topic| {
            json!({
                "topic": topic.name.to_string(),
                "id": topic.id.to_string(),
                "partitions": topic.partition_count,
                "offsets": offset_count(topic),
                "bytes": bytes_of(topic),
            })
        });
        let groups = groups.map(|(id, topic, count)| json!({ "group": id, "topic": topic, "partitions": count }));
        return print_json(&json!({ "topics": topics.collect::<Value>(), "groups": groups.collect::<Value>() }));
    }
    print_text(format_args!("backup {number} ({})\n", describe(&manifest)))?;

    let topic_rows = contents.topics.values().map(|topic| topic_row(topic, bytes_of(topic)));
    print_table(["TOPIC", "ID", "PARTITIONS", "OFFSETS", "SIZE"], topic_rows)?;
    print_table(["GROUP", "TOPIC", "PARTITIONS"], groups.map(|(id, topic, count)| [id, topic, count.to_string()]))
}

fn print_json(value: &Value) -> Result<(), BackupError> {
    print_text(printable_json(&format!("{value:#}\n")))
}

fn offset_count(topic: &StoredTopic) -> i64 {
    let ranges = topic.partitions.values().map(|partition| &partition.offsets);
    ranges.map(|range| range.end.0.saturating_sub(range.start.0)).fold(0, i64::saturating_add)
}

fn topic_row(topic: &StoredTopic, bytes: u64) -> [String; 5] {
    [
        topic.name.to_string(),
        topic.id.to_string(),
        topic.partition_count.to_string(),
        offset_count(topic).to_string(),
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
