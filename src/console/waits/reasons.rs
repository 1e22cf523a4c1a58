//! The reasons why a group does not meet a condition, for the broker and for an external Kafka.

use streamkeeper_state::coordinator::stats::Position;

/// Maximum number of items listed in a message. The rest are only counted.
const LISTED_MAX: usize = 5;

pub fn no_offsets(group: &str) -> String {
    format!("{group} has no committed offsets")
}

pub fn no_partitions(group: &str) -> String {
    format!("{group} has no assigned partitions")
}

pub fn no_topic(topic: &str) -> String {
    format!("topic {topic} does not exist")
}

/// Describes the partitions with lag, each by its [`position`]. Returns `None` if there are none.
pub fn lag(group: &str, positions: &[String]) -> Option<String> {
    in_partitions(group, "has not caught up on", positions)
}

pub fn position(topic: &str, Position { partition, offset, pending_producer, .. }: &Position, end: i64) -> String {
    let committed = match offset {
        _ if pending_producer.is_some() => "commit pending".to_owned(),
        Some(offset) => format!("committed offset {offset}"),
        None => "no committed offset".to_owned(),
    };
    format!("{topic}-{partition} ({committed}, end offset {end})")
}

/// Describes a problem that a group has in some partitions. Returns `None` if there are none.
pub fn in_partitions(group: &str, problem: &str, partitions: &[String]) -> Option<String> {
    (!partitions.is_empty()).then(|| format!("{group} {problem} {}", format_list("partition", partitions)))
}

pub(crate) fn format_list(noun: &str, items: &[String]) -> String {
    let (listed, omitted) = items.split_at(LISTED_MAX.min(items.len()));
    let names = listed.join(", ");
    let plural = if items.len() == 1 { "" } else { "s" };
    match omitted.len() {
        0 => format!("{noun}{plural} {names}"),
        more => format!("{noun}{plural} {names} and {more} more"),
    }
}
