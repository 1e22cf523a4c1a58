//! Parses durations and sizes as users type them on the command line, such as `1h30m` and `64MiB`.

use std::borrow::Cow;

use super::duration;

/// The units are lowercase, because `1M` could mean a month.
const DURATION_UNITS: [(&str, u64); 5] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];

/// Parses a duration with units, or one in ISO 8601, into milliseconds.
pub fn duration_ms(text: &str) -> Option<u64> {
    if text.starts_with(['P', 'p']) {
        return duration::parse_ms(text)?.try_into().ok();
    }
    let (mut sum, mut rest) = (0_u64, text);
    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        rest = tail.trim_start_matches(char::is_alphabetic);
        let (_, unit_ms) = DURATION_UNITS.into_iter().find(|(unit, _)| tail.strip_suffix(rest) == Some(unit))?;
        sum = sum.checked_add(multiply(number, unit_ms)?)?;
        if rest.is_empty() {
            return Some(sum);
        }
    }
}

/// Parses a size with a unit into bytes. `MB` is a power of 1,000, and `M` and `MiB` are powers of 1,024.
pub fn size_bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = unit.to_ascii_lowercase();
    if unit == "b" {
        return multiply(number, 1);
    }
    let (prefix, exponent) = "kmgt".chars().zip(1..).find(|(prefix, _)| unit.starts_with(*prefix))?;
    let base: u64 = match unit.strip_prefix(prefix)? {
        "" | "i" | "ib" => 1024,
        "b" => 1000,
        _ => return None,
    };
    multiply(number, base.pow(exponent))
}

/// Converts a value with a unit to the number that the config `name` takes. Any other value is unchanged.
pub fn config_value<'a>(name: &str, value: &'a str) -> Cow<'a, str> {
    let number = match name.rsplit('.').next() {
        Some("ms") => duration_ms(value),
        Some("bytes" | "producer_byte_rate" | "consumer_byte_rate") => size_bytes(value),
        _ => None,
    };
    number.map_or(Cow::Borrowed(value), |number| number.to_string().into())
}

/// Multiplies a decimal number by a unit. It rounds up, because 0 often means no limit.
fn multiply(number: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    digits.checked_mul(unit.into())?.div_ceil(divisor).try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::Rng;

    #[test]
    fn config_values_are_converted_by_the_unit_in_their_name() {
        for (name, value, expected) in [
            ("retention.ms", "7d", "604800000"),
            ("retention.ms", "1.5s", "1500"),
            ("retention.ms", "0.1ms", "1"),
            ("retention.ms", "5m", "300000"),
            ("segment.bytes", "5m", "5242880"),
            ("segment.bytes", "1.5GiB", "1610612736"),
            ("producer_byte_rate", "2MB", "2000000"),
            ("log.retention.hours", "7d", "7d"),
        ] {
            assert_eq!(config_value(name, value), expected, "{name}={value}");
        }
        for value in ["", "-1", "5", "s", ".s", "1M", "1h5", "-5s", "PT-1S", "1é", "5 s", "999999999999999d"] {
            assert_eq!(config_value("retention.ms", value), value);
        }
        for value in ["5", "GiB", "1x", "1GiBs", "-1k", "99999999999TB"] {
            assert_eq!(size_bytes(value), None, "{value}");
        }
    }

    #[test]
    fn random_durations_equal_their_iso_form() {
        let mut rng = Rng::from_seed(1);
        for _ in 0..500 {
            let [days, hours, minutes, seconds, ms] = [(); 5].map(|()| rng.below(1000));
            let iso = duration_ms(&format!("P{days}DT{hours}H{minutes}M{seconds}.{ms:03}S")).unwrap();
            let text = format!("{days}d{hours}h{minutes}m{seconds}s{ms}ms");
            assert_eq!(duration_ms(&text), Some(iso), "{text}");
        }
    }
}
