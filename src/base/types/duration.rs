//! Parses ISO 8601 durations, as used by Kafka's settings and tools.

use jiff::fmt::temporal::SpanParser;

/// Parses a duration such as `P1DT2H3M4.5S` into milliseconds, by the rules of Java's `Duration`.
pub fn parse_ms(text: &str) -> Option<i64> {
    let text = text.to_ascii_uppercase();
    // Java allows a sign on each component, as in `PT-1H+30M`. ISO 8601 does not, so the signs are applied afterwards.
    let parts = || text.split_inclusive(char::is_alphabetic);
    let sign = |unit| if parts().any(|part| part.starts_with('-') && part.ends_with(unit)) { -1 } else { 1 };
    let unsigned: String = parts().map(|part| part.strip_prefix(['+', '-']).unwrap_or(part)).collect();
    let span = SpanParser::new().parse_span(&unsigned).ok()?;

    // Java has no unit above days, and allows a fraction only in the seconds.
    let has_calendar_unit = unsigned.split('T').next()?.contains(['Y', 'M', 'W']);
    let has_stray_fraction = parts().any(|part| part.contains(['.', ',']) && !part.ends_with('S'));
    if has_calendar_unit || has_stray_fraction || !unsigned.starts_with('P') || sign('T') < 0 {
        return None;
    }

    // A span is limited to 20,000 years in each unit, so the sum cannot overflow.
    let ms = sign('D') * i64::from(span.get_days()) * 86_400_000
        + sign('H') * i64::from(span.get_hours()) * 3_600_000
        + sign('M') * span.get_minutes() * 60_000
        + sign('S') * (span.get_seconds() * 1_000 + span.get_milliseconds());
    Some(sign('P') * ms)
}
