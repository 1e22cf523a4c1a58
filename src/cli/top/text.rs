//! Formats the output of `top`. Names chosen by clients are escaped, so they cannot move the cursor or start a new
//! line.

use streamkeeper_base::types::TimestampMs;
use streamkeeper_base::types::printable::{pluralize, printable};
use streamkeeper_console::explain::format_span;
use streamkeeper_console::ui::group::{GroupView, StreamsView};
use streamkeeper_console::ui::groups::{GroupList, HighestLag};
use streamkeeper_console::ui::listing::Listing;

use super::View;

/// Maximum width of any column but the last. In interactive mode a longer cell is truncated. In plain output it shifts
/// the rest of its row instead.
const COLUMN_WIDTH_MAX: usize = 56;
/// Minimum age at which a sample is reported as stale.
const STALE_MS: u64 = 10_000;

/// The style of a line in a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    Plain,
    Header,
    Warning,
    Selected,
}

pub(super) struct Line {
    pub(super) text: String,
    pub(super) style: Style,
}

/// What happens to a cell that is wider than its column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LongCells {
    Truncate,
    /// The cell shifts the rest of its row.
    Shift,
}

struct Lines {
    lines: Vec<Line>,
    long_cells: LongCells,
}

pub(super) fn lines(view: &View, long_cells: LongCells) -> Vec<Line> {
    let mut out = Lines { lines: Vec::new(), long_cells };
    match view {
        View::Groups(list) => push_group_list(&mut out, list),
        View::Group(details) => push_group(&mut out, details),
    }
    out.lines
}

fn push_group_list(out: &mut Lines, list: &GroupList) {
    let groups = pluralize(list.by_type.values().sum::<usize>(), "group");
    let members = pluralize(list.members, "member");
    out.push(
        Style::Plain,
        &format!("{groups}, {} needing attention; {members}; lag {}", list.troubled, or_dash(list.lag)),
    );
    if let Some(HighestLag { group, topic, partition, lag }) = &list.worst {
        out.push(Style::Plain, &format!("Highest lag: {lag} on {topic}-{partition} in group {group}"));
    }
    for hint in &list.hints {
        out.push(Style::Plain, hint);
    }
    if let Some(low_disk_space) = &list.shortage {
        out.push(Style::Warning, &format!("Records and commits are being rejected: {low_disk_space}"));
    }
    if list.sample_age_ms >= STALE_MS {
        out.push(Style::Warning, &format!("This data is {} s old", list.sample_age_ms / 1000));
    }
    let rows = list.groups.rows.iter().map(|row| {
        let cells = [
            row.id.to_string(),
            row.group_type.clone(),
            row.state.clone(),
            row.members.to_string(),
            or_dash(row.lag),
            or_dash(row.lag_ms.filter(|ms| *ms > 0).map(short_span)),
            or_dash(row.trend.map(|trend| format!("{trend:+.1}"))),
            or_dash(row.rebalanced_ms_ago.map(short_span)),
            if row.beyond_end > 0 && !row.why.contains("beyond the log end") {
                format!("{}; an offset is beyond the log end", row.why)
            } else {
                row.why.clone()
            },
        ];
        (if row.is_troubled { Style::Warning } else { Style::Plain }, cells)
    });
    out.push_table(["GROUP", "TYPE", "STATE", ">MEMBERS", ">LAG", ">AGE", ">LAG/S", ">REBALANCED", "WHY"], rows);
    out.push_omitted_count(&list.groups);
}

fn push_group(out: &mut Lines, group: &GroupView) {
    let GroupView { summary, explanation, partitions, .. } = group;
    out.push(
        Style::Header,
        &format!("{} ({}) is {}. {}", summary.id, summary.group_type, summary.state, explanation.why),
    );
    let waits = explanation.waits.iter().map(|wait| format!("Waiting for {wait}"));
    for line in explanation.warnings.iter().cloned().chain(waits).chain(explanation.refused_join.clone()) {
        out.push(Style::Warning, &line);
    }
    for line in &explanation.lag {
        out.push(Style::Plain, &format!("Lag in {line}"));
    }
    let members = pluralize(summary.members, "member");
    let excluded = match group.uncommitted_partitions {
        0 => String::new(),
        count => format!(" (excludes {} without a commit)", pluralize(count, "partition")),
    };
    out.push(Style::Plain, &format!("{members}; lag {}{excluded}", or_dash(summary.lag)));
    if let Some(ms @ 1..) = summary.lag_ms {
        let age = format_span(TimestampMs(0), TimestampMs(ms));
        out.push(Style::Plain, &format!("The oldest unread record is {age} old."));
    }
    if summary.beyond_end > 0 {
        let partitions = pluralize(summary.beyond_end, "partition");
        out.push(Style::Warning, &format!("The committed offset is beyond the log end in {partitions}."));
    }
    let rows = partitions.rows.iter().map(|row| {
        let consumers = comma_separated(row.members.iter().map(|index| client_label(group, *index)));
        let cells = [
            row.topic.to_string(),
            row.partition.to_string(),
            or_dash(row.offset),
            or_dash(row.end),
            or_dash(row.lag),
            consumers,
        ];
        (Style::Plain, cells)
    });
    if let Some(streams) = &group.streams {
        push_tasks(out, group, streams);
    }
    out.push_table(["TOPIC", ">PARTITION", ">OFFSET", ">END", ">LAG", "CLIENT"], rows);
    out.push_omitted_count(partitions);
}

fn push_tasks(out: &mut Lines, group: &GroupView, streams: &StreamsView) {
    let prefix = format!("{}-", group.summary.id);
    let mut rows = Vec::new();
    for subtopology in &streams.subtopologies {
        let stores = comma_separated(subtopology.changelogs.iter().map(|topic| store_name(topic, &prefix).to_owned()));
        for copy in &subtopology.copies {
            let task = format!("{}_{}", subtopology.id, copy.partition);
            let restored =
                or_dash(copy.restore.map(|restore| format!("{}/{}", restore.end - restore.lag, restore.end)));
            let client = client_label(group, copy.member);
            let style = if copy.phase == "assigned" { Style::Plain } else { Style::Warning };
            rows.push((style, [task, stores.clone(), copy.role.clone(), copy.phase.clone(), restored, client]));
        }
    }
    out.push_table(["TASK", "STORES", "ROLE", "PHASE", ">RESTORED", "CLIENT"], rows.into_iter());
}

/// Extracts the store's name from a changelog topic's name. Returns the whole topic name if it has another form.
fn store_name<'a>(changelog: &'a str, prefix: &str) -> &'a str {
    changelog.strip_prefix(prefix).and_then(|rest| rest.strip_suffix("-changelog")).unwrap_or(changelog)
}

fn comma_separated(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.collect();
    if items.is_empty() { "-".to_owned() } else { items.join(",") }
}

fn client_label(group: &GroupView, index: usize) -> String {
    or_dash(group.explanation.members.get(index).map(|member| format!("{}@{}", member.client_id, member.host)))
}

impl Lines {
    fn push(&mut self, style: Style, text: &str) {
        self.lines.push(Line { text: printable(text), style });
    }

    /// Appends a table. A title that starts with `>` marks a right-aligned column.
    fn push_table<const N: usize>(&mut self, titles: [&str; N], rows: impl Iterator<Item = (Style, [String; N])>) {
        let header = (Style::Header, titles.map(|title| title.trim_start_matches('>').to_owned()));
        let rows = rows.map(|(style, cells)| (style, cells.map(|cell| printable(&cell))));
        let rows: Vec<_> = std::iter::once(header).chain(rows).collect();
        // The last column keeps the width 0, so it is neither padded nor truncated.
        let mut widths = [0; N];
        for (_, cells) in &rows {
            for (width, cell) in widths.iter_mut().zip(cells).take(N - 1) {
                *width = cell.chars().count().clamp(*width, COLUMN_WIDTH_MAX);
            }
        }

        self.push(Style::Plain, "");
        for (style, cells) in rows {
            let mut padded = Vec::with_capacity(N);
            for ((mut cell, width), title) in cells.into_iter().zip(widths).zip(titles) {
                if self.long_cells == LongCells::Truncate && width > 0 {
                    cell = truncate(&cell, width);
                }
                padded.push(if title.starts_with('>') { format!("{cell:>width$}") } else { format!("{cell:width$}") });
            }
            self.lines.push(Line { text: padded.join("  "), style });
        }
    }

    fn push_omitted_count<T>(&mut self, listing: &Listing<T>) {
        let more = listing.total.saturating_sub(listing.rows.len());
        if more > 0 {
            self.push(Style::Plain, &format!("and {more} more"));
        }
    }
}

/// Formats a duration as one word, such as `55s`.
fn short_span(ms: i64) -> String {
    format_span(TimestampMs(0), TimestampMs(ms)).replace(' ', "")
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Truncates `text` to `width` characters, ending with an ellipsis if anything was removed.
pub(super) fn truncate(text: &str, width: usize) -> String {
    if text.chars().nth(width).is_none() {
        return text.to_owned();
    }
    text.chars().take(width.saturating_sub(1)).chain(['…']).collect()
}
