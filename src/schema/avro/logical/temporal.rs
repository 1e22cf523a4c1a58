//! Converts dates, times and timestamps between their numbers and ISO 8601 text.

use std::fmt::Write as _;

use time::{Date, Month};

/// The Julian day of 1970-01-01.
const EPOCH_DAY: i32 = 2_440_588;
const SECONDS_PER_DAY: i64 = 86_400;

/// `digits` gives the unit as decimal places of a second: 3 for milliseconds, 6 for microseconds, 9 for nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(in crate::schema::avro) enum Temporal {
    Date,
    Time { digits: u8 },
    Timestamp { digits: u8, is_utc: bool },
}

impl Temporal {
    /// Appends the value as a JSON string. Appends nothing and returns `None` for a time outside the day, or a date
    /// outside the years 0 to 9999.
    pub(in crate::schema::avro) fn push(self, out: &mut String, value: i64) -> Option<()> {
        match self {
            Self::Date => {
                let date = date(value)?;
                out.push('"');
                push_date(out, date);
            }
            Self::Time { digits } => {
                if !(0..units_per_day(digits)).contains(&value) {
                    return None;
                }
                out.push('"');
                push_time(out, value, digits);
            }
            Self::Timestamp { digits, is_utc } => {
                let date = date(value.div_euclid(units_per_day(digits)))?;
                out.push('"');
                push_date(out, date);
                out.push('T');
                push_time(out, value.rem_euclid(units_per_day(digits)), digits);
                if is_utc {
                    out.push('Z');
                }
            }
        }
        out.push('"');
        Some(())
    }

    /// Fails if the text is more precise than the type. A UTC timestamp must have an offset, and a local timestamp must
    /// not.
    pub(in crate::schema::avro) fn parse(self, text: &str) -> Option<i64> {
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
    pub(in crate::schema::avro) fn expectation(self) -> String {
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

fn date(days: i64) -> Option<Date> {
    let days = i32::try_from(days).ok()?;
    let julian_day = days.checked_add(EPOCH_DAY)?;
    let date = Date::from_julian_day(julian_day).ok()?;
    (0..=9999).contains(&date.year()).then_some(date)
}

fn push_date(out: &mut String, date: Date) {
    let (year, month, day) = date.to_calendar_date();
    let _ = write!(out, "{year:04}-{:02}-{day:02}", u8::from(month));
}

fn push_time(out: &mut String, units: i64, digits: u8) {
    let seconds = units / units_per_second(digits);
    let fraction = units % units_per_second(digits);
    let hour = seconds / 3600;
    let minute = seconds / 60 % 60;
    let second = seconds % 60;
    let width = usize::from(digits);
    let _ = write!(out, "{hour:02}:{minute:02}:{second:02}.{fraction:0width$}");
}

/// Parses exactly `width` digits.
fn number<T: std::str::FromStr>(text: &str, width: usize) -> Option<T> {
    if text.len() != width || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

fn parse_date(text: &str) -> Option<i64> {
    let (year, rest) = text.split_once('-')?;
    let (month, day) = rest.split_once('-')?;
    let year: i32 = number(year, 4)?;
    let month: u8 = number(month, 2)?;
    let day: u8 = number(day, 2)?;
    let month = Month::try_from(month).ok()?;
    let date = Date::from_calendar_date(year, month, day).ok()?;
    Some((date.to_julian_day() - EPOCH_DAY).into())
}

/// Parses `HH:MM`, `HH:MM:SS` or `HH:MM:SS.fraction`.
fn parse_time(text: &str, digits: u8) -> Option<i64> {
    let below = |text, limit| number::<i64>(text, 2).filter(|number| *number < limit);
    let (hour, rest) = text.split_once(':')?;
    let (minute, rest) = rest.split_once(':').unwrap_or((rest, "00"));
    let (second, fraction) = rest.split_once('.').unwrap_or((rest, ""));
    let seconds = below(hour, 24)? * 3600 + below(minute, 60)? * 60 + below(second, 60)?;
    let width = usize::from(digits);
    let fraction: i64 = number(&format!("{:0<width$}", fraction.trim_end_matches('0')), width)?;
    Some(seconds * units_per_second(digits) + fraction)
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
