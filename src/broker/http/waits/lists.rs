//! Formats the lists of members and partitions in the messages of waits.

/// Maximum number of items listed in a message. The rest are only counted.
const LISTED_MAX: usize = 5;

pub(in crate::http) fn format_list(noun: &str, items: &[String]) -> String {
    let (listed, omitted) = items.split_at(LISTED_MAX.min(items.len()));
    let names = listed.join(", ");
    let plural = if items.len() == 1 { "" } else { "s" };
    match omitted.len() {
        0 => format!("{noun}{plural} {names}"),
        more => format!("{noun}{plural} {names} and {more} more"),
    }
}
