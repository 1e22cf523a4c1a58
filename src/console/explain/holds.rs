//! Describes the holds on a group.

use streamkeeper_base::types::TimestampMs;
use streamkeeper_base::types::holds::{Action, Hold, SkippedRecord};
use streamkeeper_base::types::printable::{abbreviated, pluralize};
use streamkeeper_state::coordinator::stats::GroupStats;

use super::format_span;

/// The number of bytes that are shown of a list of partitions, a name or a reason.
const TEXT_BYTES_MAX: usize = 200;

/// One sentence for each hold, with who has set it and why.
pub(super) fn warnings(stats: &GroupStats, wall: TimestampMs) -> Vec<String> {
    let mut warnings: Vec<String> = stats.holds.0.iter().map(|hold| describe(hold, wall)).collect();
    if !stats.obeys_holds {
        warnings.insert(
            0,
            "Pauses and drains have no effect, because this group's protocol or assignor has no holds.".to_owned(),
        );
    }
    warnings
}

/// Reports the commits that would have undone a reset.
pub(super) fn about_ignored_commits(stats: &GroupStats) -> Option<String> {
    let offsets = pluralize(Some(stats.ignored_commit_count).filter(|count| *count > 0)?, "late offset");
    Some(format!("Since a reset, the broker has ignored {offsets} from members that were not reading the partition."))
}

fn describe(Hold { action, since, until, author, reason, .. }: &Hold, wall: TimestampMs) -> String {
    let short = |text: &str| abbreviated(text, TEXT_BYTES_MAX).into_owned();
    let (what, end) = match action {
        Action::Pause(selection) => (format!("Paused: {}", short(&selection.describe())), "`groups resume`"),
        Action::Drain(name) => (format!("Drained: {}", short(name)), "`groups undrain`"),
        Action::Move(task) => (
            format!("Moved: task {} to process {}", short(&task.task_id()), short(&task.process_id)),
            "`groups move --release` or until that process leaves",
        ),
        Action::Skip(SkippedRecord { topic, partition, offset, .. }) => {
            (format!("Skipped: offset {offset} of {topic}-{partition}"), "the group commits a later offset")
        }
    };
    let age = format_span(since.unwrap_or(wall), wall);
    let reason = if reason.is_empty() { String::new() } else { format!(" ({})", short(reason)) };
    let end = until.map_or_else(|| format!("until {end}"), |until| format!("for another {}", format_span(wall, until)));
    format!("{what}{reason}, by {} {age} ago, {end}.", short(author))
}
