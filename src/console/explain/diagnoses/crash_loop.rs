//! The diagnosis of a group whose members keep dying at one offset.

use std::cmp::Reverse;

use streamkeeper_base::types::holds::Action;
use streamkeeper_base::types::{MetadataImage, TimestampMs};
use streamkeeper_state::coordinator::members::departures::Stall;
use streamkeeper_state::coordinator::stats::GroupStats;

use super::{Diagnosis, Step};
use crate::explain::commands::Commands;
use crate::explain::format_span;

/// The number of partitions that a warning names.
const NAMED_MAX: usize = 3;

/// The stalled partitions with their topics, the most departures first.
fn suspects<'a>(stats: &'a GroupStats, image: &'a MetadataImage) -> Vec<(&'a str, &'a Stall)> {
    let with_topic = |stall: &'a Stall| Some((image.topic_name(stall.partition.topic_id)?.as_str(), stall));
    let mut suspects: Vec<_> = stats.findings.crash_loops.iter().filter_map(with_topic).collect();
    // A skip has ended the loop, unless another member dies.
    let skips = stats.holds.0.iter().filter(|hold| matches!(hold.action, Action::Skip(_)));
    let skipped_at = skips.filter_map(|hold| hold.since).max();
    suspects.retain(|(_, stall)| Some(stall.last_at) > skipped_at);
    suspects.sort_by_key(|(topic, stall)| (Reverse(stall.departure_count), *topic));
    suspects
}

pub(in crate::explain) fn warning(stats: &GroupStats, image: &MetadataImage) -> Option<String> {
    let suspects = suspects(stats, image);
    let describe = |(topic, Stall { partition, offset, .. }): &(&str, &Stall)| {
        format!("{topic}-{}, at or after offset {offset}", partition.partition)
    };
    let mut named: Vec<String> = suspects.iter().take(NAMED_MAX).map(describe).collect();
    if let more @ 1.. = suspects.len() - named.len() {
        named.push(format!("{more} more"));
    }
    (!named.is_empty()).then(|| format!("Members keep dying while they own {}.", named.join(", and ")))
}

pub(super) fn diagnosis(
    stats: &GroupStats,
    image: &MetadataImage,
    commands: &Commands<'_>,
    now: TimestampMs,
) -> Option<Diagnosis> {
    let suspects = suspects(stats, image);
    let &(topic, stall) = suspects.first()?;
    let doubt = if suspects.len() > 1 { " The record may also be in another partition that they owned." } else { "" };
    let summary = format!(
        "{} owners of {topic}-{} have died or left within {}, the last one {} ago. None of them committed past offset {}, \
         so they may fail on a record at or after it.{doubt}",
        stall.departure_count,
        stall.partition.partition,
        format_span(stall.first_at, stall.last_at),
        format_span(stall.last_at, now),
        stall.offset
    );
    Some(Diagnosis {
        kind: "crash_loop".to_owned(),
        title: "Crash loop".to_owned(),
        summary,
        differences: Vec::new(),
        state_changes: Vec::new(),
        steps: steps(commands, &suspects),
    })
}

/// The remedy for a record that the application cannot process.
fn steps(commands: &Commands<'_>, suspects: &[(&str, &Stall)]) -> Vec<Step> {
    let mut steps = vec![Step::new("Read the error in the application's log.", None)];
    for (topic, Stall { partition, offset, .. }) in suspects.iter().take(NAMED_MAX) {
        let text = format!("Look for its record in {topic}-{}.", partition.partition);
        steps.push(Step::new(text, commands.consume(topic, partition.partition, *offset)));
    }
    let partition = match suspects {
        [(topic, stall)] => format!("{topic}:{}", stall.partition.partition),
        _ => "TOPIC:PARTITION".to_owned(),
    };
    steps.push(if commands.is_gateway {
        Step::new("Fix the application, or move the group past that record with `groups reset-offsets`.", None)
    } else {
        Step::new("Fix the application, or skip that record.", commands.skip(&partition))
    });
    steps
}
