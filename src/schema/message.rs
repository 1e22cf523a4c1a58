//! Keeps error messages short, however large the input that they quote.

use std::fmt::Display;

/// Maximum number of characters of a name or value that a message quotes.
const EXCERPT_CHARS_MAX: usize = 200;
/// Maximum number of items that a message lists.
const LISTED_MAX: usize = 20;

/// The start of a name or value.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(EXCERPT_CHARS_MAX) {
        Some((end, _)) => format!("{}...", text.get(..end).unwrap_or_default()),
        None => text.to_owned(),
    }
}

/// The first few items, separated by commas.
pub(super) fn first_few(mut items: impl Iterator<Item = impl Display>) -> String {
    let mut listed: Vec<_> = items.by_ref().take(LISTED_MAX).map(|item| item.to_string()).collect();
    if items.next().is_some() {
        listed.push("...".to_owned());
    }
    listed.join(", ")
}
