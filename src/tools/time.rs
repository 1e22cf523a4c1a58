//! Parses the timestamps and durations of `--to-datetime`, `--by-duration` and `consume --from`.

use std::str::FromStr;
use std::sync::LazyLock;

use jiff::civil::{Date, Time, date};
use regex::{Captures, Regex};
use streamkeeper_base::types::duration;

use super::error::Failure;
use super::exceptions::PARSE;

/// Matches `2026-01-31T12:00:00.000` with an optional zone: `Z`, `+02`, `+0200` or `+02:00`. The default zone is UTC.
static DATETIME: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?x)^ (?<year>\d{4})-(?<month>\d\d?)-(?<day>\d\d?)
          T (?<hour>\d\d?):(?<minute>\d\d?):(?<second>\d\d?) (?:\.(?<ms>\d{3}))?
          (?: Z | (?<sign>[-+])(?<zone_hours>\d\d):?(?<zone_minutes>\d\d)? )? $",
    )
    .expect("the regex is valid")
});

/// Parses a date and time into milliseconds since the Unix epoch. The error messages match Kafka's.
pub(super) fn parse_datetime(text: &str) -> Result<i64, Failure> {
    let native = format!("'{text}' is not a time such as 2026-01-31T12:00:00Z");
    if !text.contains('T') {
        let reason = "Error parsing timestamp. It does not contain a 'T' according to ISO8601 format";
        return Err(Failure::exception(PARSE, reason).natively(native));
    }
    let parsed = DATETIME.captures(text).and_then(|parts| datetime_ms(&parts));
    parsed.ok_or_else(|| Failure::exception(PARSE, format!("Unparseable date: \"{text}\"")).natively(native))
}

fn datetime_ms(parts: &Captures<'_>) -> Option<i64> {
    /// A missing optional part is 0.
    fn number<T: FromStr>(parts: &Captures<'_>, name: &str) -> Option<T> {
        parts.name(name).map_or("0", |part| part.as_str()).parse().ok()
    }

    let day = Date::new(number(parts, "year")?, number(parts, "month")?, number(parts, "day")?).ok()?;
    let time = Time::new(number(parts, "hour")?, number(parts, "minute")?, number(parts, "second")?, 0).ok()?;
    // `jiff::Timestamp` ends before 9999-12-31, which users pass to mean "never".
    let local_seconds = day.to_datetime(time).duration_since(date(1970, 1, 1).into()).as_secs();

    let zone = Time::new(number(parts, "zone_hours")?, number(parts, "zone_minutes")?, 0, 0).ok()?;
    let zone_seconds = zone.duration_since(Time::MIN).as_secs();
    let is_west = parts.name("sign").is_some_and(|sign| sign.as_str() == "-");
    let seconds = if is_west { local_seconds + zone_seconds } else { local_seconds - zone_seconds };
    Some(seconds * 1000 + number::<i64>(parts, "ms")?)
}

/// Parses an ISO 8601 duration into milliseconds. The error message matches Kafka's.
pub(super) fn parse_duration(text: &str) -> Result<i64, String> {
    duration::parse_ms(text).ok_or_else(|| "Text cannot be parsed to a Duration".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::style::Style;

    #[test]
    fn datetime_without_a_zone_is_utc() {
        for (text, ms) in [
            ("1970-01-01T00:00:00.000", 0),
            ("2026-12-17T07:41:54.123", 1_797_493_314_123),
            ("2026-12-17T07:41:54.123Z", 1_797_493_314_123),
            ("2026-12-17T09:41:54.123+02:00", 1_797_493_314_123),
            ("2026-12-17T09:41:54.123+0200", 1_797_493_314_123),
            ("2026-12-17T02:11:54.123-05:30", 1_797_493_314_123),
            ("2024-02-29T00:00:00", 1_709_164_800_000),
            ("2000-03-01T00:00:00.000", 951_868_800_000),
            ("1969-12-31T23:59:59.999", -1),
            ("9999-12-31T23:59:59.999", 253_402_300_799_999),
        ] {
            assert_eq!(parse_datetime(text), Ok(ms), "{text}");
        }
    }

    #[test]
    fn invalid_dates_are_rejected() {
        let parse_datetime = |text| parse_datetime(text).map_err(|failure| failure.text(Style::Kafka));
        let expected =
            "java.text.ParseException: Error parsing timestamp. It does not contain a 'T' according to ISO8601 format";
        assert_eq!(parse_datetime("nonsense"), Err(expected.to_owned()));
        for text in
            ["2026-02-29T00:00:00.000", "2026-13-01T00:00:00.000", "2026-01-01T24:00:00.000", "2026-01-01T", "T"]
        {
            assert_eq!(parse_datetime(text), Err(format!("java.text.ParseException: Unparseable date: \"{text}\"")));
        }
    }

    #[test]
    fn durations_are_parsed_as_in_java() {
        for (text, ms) in [
            ("PT0S", 0),
            ("P1DT2H3M4.5S", 93_784_500),
            ("pt-0.5s", -500),
            ("-PT1H", -3_600_000),
            ("PT-1H+30M", -1_800_000),
            ("P2D", 172_800_000),
        ] {
            assert_eq!(parse_duration(text), Ok(ms), "{text}");
        }
        let malformed = ["nonsense", "P", "PT", "P1DT", "1D", "P99999999999999999999D", "P9223372036854775807D"];
        let unknown_to_java = ["P1Y", "P1M", "P1W", "PT1.5H", "--PT1S", "P-T1S", "PT1-1S"];
        for text in malformed.into_iter().chain(unknown_to_java) {
            assert_eq!(parse_duration(text), Err("Text cannot be parsed to a Duration".to_owned()), "{text}");
        }
    }
}
