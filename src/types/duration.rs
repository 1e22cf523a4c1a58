//! Parses ISO 8601 durations, as used by Kafka's settings and tools.

use std::sync::LazyLock;

use regex::{Captures, Regex};

/// Matches durations such as `P1DT2H3M4.5S`. As in Java's `Duration`, each component and the whole value may have a
/// sign.
static DURATION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?xi)^ (?<sign>[-+])? P (?:(?<days>[-+]?\d+)D)?
          (?: T (?:(?<hours>[-+]?\d+)H)? (?:(?<minutes>[-+]?\d+)M)?
                (?:(?<seconds>[-+]?\d+)(?:[.,](?<fraction>\d{0,9}))?S)? )? $",
    )
    .expect("the regex is valid")
});

/// The components of a duration, by their names in [`DURATION`], with their units in milliseconds.
const COMPONENTS: [(&str, i64); 4] =
    [("days", 86_400_000), ("hours", 3_600_000), ("minutes", 60_000), ("seconds", 1_000)];

/// Parses a duration into milliseconds.
pub(crate) fn parse_ms(text: &str) -> Option<i64> {
    let parts = DURATION.captures(text)?;
    let has_component = COMPONENTS.iter().any(|(name, _)| parts.name(name).is_some());
    // The regex also matches `P` without a component, and a trailing `T` as in `P1DT`. Neither is valid.
    if !has_component || text.ends_with(['T', 't']) {
        return None;
    }
    duration_ms(&parts)
}

fn duration_ms(parts: &Captures<'_>) -> Option<i64> {
    let part = |name| parts.name(name).map(|part| part.as_str());

    let mut sum = 0_i64;
    for (name, unit_ms) in COMPONENTS {
        if let Some(number) = part(name) {
            let number: i64 = number.parse().ok()?;
            let component_ms = number.checked_mul(unit_ms)?;
            sum = sum.checked_add(component_ms)?;
        }
    }

    let digits = part("fraction").unwrap_or("");
    // The first three digits of the fraction are the milliseconds.
    let padded = format!("{digits:0<3}");
    let ms_digits = padded.get(..3)?;
    let fraction_ms: i64 = ms_digits.parse().ok()?;
    let is_seconds_negative = part("seconds").is_some_and(|seconds| seconds.starts_with('-'));
    sum = sum.checked_add(if is_seconds_negative { -fraction_ms } else { fraction_ms })?;

    if part("sign") == Some("-") { sum.checked_neg() } else { Some(sum) }
}
