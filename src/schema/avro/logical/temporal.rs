//! Converts dates, times and timestamps between their numbers and ISO 8601 text.

use std::fmt::Write as _;

use jiff::SignedDuration;
use jiff::civil::{self, Date, Time};

const EPOCH: Date = civil::date(1970, 1, 1);
const SECONDS_PER_DAY: i64 = 86_400;

/// `digits` gives the unit as decimal places of a second: 3 for milliseconds, 6 for microseconds, 9 for nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(in crate::avro) enum Temporal {
    Date,
    Time { digits: u8 },
    Timestamp { digits: u8, is_utc: bool },
}

impl Temporal {
    /// Appends the value as a JSON string. Appends nothing and returns `None` for a time outside the day, or a date
    /// outside the years 0 to 9999.
    pub(in crate::avro) fn push(self, out: &mut String, value: i64) -> Option<()> {
        let written = match self {
            Self::Date => write!(out, "\"{}\"", date(value)?),
            Self::Time { digits } => write!(out, "\"{:.*}\"", digits.into(), time(value, digits)?),
            Self::Timestamp { digits, is_utc } => {
                let date = date(value.div_euclid(units_per_day(digits)))?;
                let time = time(value.rem_euclid(units_per_day(digits)), digits)?;
                let zone = if is_utc { "Z" } else { "" };
                write!(out, "\"{date}T{time:.*}{zone}\"", digits.into())
            }
        };
        written.ok()
    }

    /// Fails if the text is more precise than the type. A UTC timestamp must have an offset, and a local timestamp must
    /// not.
    pub(in crate::avro) fn parse(self, text: &str) -> Option<i64> {
        match self {
            Self::Date => parse_date(text),
            Self::Time { digits } => parse_time(text, digits),
            Self::Timestamp { digits, is_utc } => {
                let (date, time) = text.split_once(['T', 't', ' '])?;
                let (time, offset_seconds) = if is_utc { split_offset(time)? } else { (time, 0) };
                let seconds = parse_date(date)? * SECONDS_PER_DAY - offset_seconds;
                let units = i128::from(seconds) * i128::from(units_per_second(digits));
                let time_units = parse_time(time, digits)?;
                i64::try_from(units + i128::from(time_units)).ok()
            }
        }
    }

    /// Describes the accepted values, for error messages.
    pub(in crate::avro) fn expectation(self) -> String {
        let time = |digits: u8| format!("12:30:00.{}", "0".repeat(digits.into()));
        match self {
            Self::Date => "an integer or a date like \"2025-01-31\"".to_owned(),
            Self::Time { digits } => format!("an integer or a time like \"{}\"", time(digits)),
            Self::Timestamp { digits, is_utc } => {
                let zone = if is_utc { "Z" } else { "" };
                format!("an integer or a timestamp like \"2025-01-31T{}{zone}\"", time(digits))
            }
        }
    }
}

fn units_per_second(digits: u8) -> i64 {
    10_i64.pow(digits.into())
}

fn units_per_day(digits: u8) -> i64 {
    SECONDS_PER_DAY * units_per_second(digits)
}

fn nanos_per_unit(digits: u8) -> i64 {
    1_000_000_000 / units_per_second(digits)
}

fn date(days: i64) -> Option<Date> {
    let date = EPOCH.checked_add(SignedDuration::from_secs(days.checked_mul(SECONDS_PER_DAY)?)).ok()?;
    (date.year() >= 0).then_some(date)
}

fn time(units: i64, digits: u8) -> Option<Time> {
    Time::MIN.checked_add(SignedDuration::from_nanos(units.checked_mul(nanos_per_unit(digits))?)).ok()
}

/// Parses `YYYY-MM-DD`.
fn parse_date(text: &str) -> Option<i64> {
    let date: Date = text.parse().ok()?;
    // The parser also accepts a time after the date, which would be lost.
    let is_exact = date.year() >= 0 && date.to_string() == text;
    is_exact.then(|| date.duration_since(EPOCH).as_secs() / SECONDS_PER_DAY)
}

/// Parses `HH:MM`, `HH:MM:SS` or `HH:MM:SS.fraction`.
fn parse_time(text: &str, digits: u8) -> Option<i64> {
    let time: Time = text.parse().ok()?;
    let nanos = i64::try_from(time.duration_since(Time::MIN).as_nanos()).ok()?;
    // The parser also accepts a date, an offset and a leap second, which would be lost.
    let is_exact = text.contains(':') && format!("{time:.9}").starts_with(text);
    (is_exact && nanos % nanos_per_unit(digits) == 0).then(|| nanos / nanos_per_unit(digits))
}

/// Splits off the UTC offset: `Z`, `+HH:MM` or `-HH:MM`. Returns the text before it, and the offset in seconds.
fn split_offset(text: &str) -> Option<(&str, i64)> {
    if let Some(time) = text.strip_suffix(['Z', 'z']) {
        return Some((time, 0));
    }
    let (time, offset) = text.split_once(['+', '-'])?;
    if offset.len() != "HH:MM".len() {
        return None;
    }
    let seconds = parse_time(offset, 3)? / 1000;
    Some((time, if text.contains('-') { -seconds } else { seconds }))
}
