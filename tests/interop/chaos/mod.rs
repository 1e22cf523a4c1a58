//! Chaos mode with real clients: correct applications pass, and those with bugs fail.

mod clients;
mod examples;

use std::ops::Range;

/// The seeds of the ignored tests.
fn seeds() -> Range<u64> {
    let text = std::env::var("STREAMKEEPER_CHAOS_SEEDS").unwrap_or_else(|_| "50".to_owned());
    let (start, end) = text.split_once("..").unwrap_or(("0", &text));
    let seeds = start.parse().ok().zip(end.parse().ok()).map(|(start, end)| start..end);
    seeds
        .filter(|seeds| !seeds.is_empty())
        .expect("STREAMKEEPER_CHAOS_SEEDS is a count such as 50, or a range such as 7..8")
}
