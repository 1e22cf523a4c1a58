//! Parses integers in the formats that spreadsheets write.

/// Spreadsheets use 64-bit floating point, so they may have rounded any integer of this size or larger.
const INEXACT_MIN: i64 = 1 << 53;

const ROUNDED: &str =
    "was rounded by a spreadsheet; export the offsets again, and open the file with that column as text";
const AMBIGUOUS: &str = "is ambiguous; write the number without separators";

/// Parses a non-negative integer. Returns `Err(None)` if the field is not one, and `Err(Some(reason))` if it is rounded
/// or ambiguous.
pub(super) fn parse(field: &str) -> Result<i64, Option<&'static str>> {
    let text = field.trim();
    // Both `="12"` and `'12` are ways to stop a spreadsheet from reformatting a number.
    let text = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"')).unwrap_or(text);
    let text = text.strip_prefix('\'').unwrap_or(text);
    if text.is_empty() || !text.starts_with(|first: char| first.is_ascii_digit()) {
        return Err(None);
    }
    if is_digits(text) {
        return text.parse().map_err(|_| None);
    }
    if let Some(number) = scientific(text) {
        return number.map_err(Some);
    }
    let separators: Vec<char> = text.chars().filter(|char| !char.is_ascii_digit()).collect();
    let Some((first, others)) = separators.split_first() else { return Err(None) };
    let parts: Vec<&str> = text.split(|char: char| !char.is_ascii_digit()).collect();
    let Some((head, tail)) = parts.split_first() else { return Err(None) };
    let is_grouped = (1..=3).contains(&head.len()) && tail.iter().all(|part| part.len() == 3);
    let is_decimal = matches!(first, '.' | ',');
    match tail {
        // A floating-point column writes 12 as 12.0. Three zeros are excluded, because 12.000 may mean 12000.
        [decimals] if is_decimal && !matches!(decimals.len(), 0 | 3) && is_all_zeros(decimals) => {
            let number = head.parse().map_err(|_| None)?;
            if number < INEXACT_MIN { Ok(number) } else { Err(Some(ROUNDED)) }
        }
        [_] if is_decimal && is_grouped => Err(Some(AMBIGUOUS)),
        _ if is_grouped && is_group_separator(*first) && others.iter().all(|other| other == first) => {
            parts.concat().parse().map_err(|_| None)
        }
        _ => Err(None),
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_all_zeros(digits: &str) -> bool {
    digits.bytes().all(|digit| digit == b'0')
}

fn is_group_separator(char: char) -> bool {
    matches!(char, '.' | ',' | '\'' | '\u{2019}') || char.is_whitespace()
}

/// Parses scientific notation such as `1,23E+11`. Returns `None` for any other format, and an error if digits were
/// lost.
fn scientific(text: &str) -> Option<Result<i64, &'static str>> {
    let (number, power) = text.split_once(['E', 'e'])?;
    let power: usize = power.strip_prefix('+').unwrap_or(power).parse().ok()?;
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, "0"));
    if !is_digits(whole) || !is_digits(fraction) {
        return None;
    }
    if is_all_zeros(whole) && is_all_zeros(fraction) {
        return Some(Ok(0));
    }

    // If the fraction has fewer digits than the exponent, as in `1.23E+11`, the integer's last digits are lost.
    let Some((shown, decimals)) = fraction.split_at_checked(power) else { return Some(Err(ROUNDED)) };
    if !is_all_zeros(decimals) {
        return Some(Err(ROUNDED));
    }
    Some(format!("{whole}{shown}").parse().map_err(|_| ROUNDED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_number_formats_are_parsed() {
        for text in [
            "1234567",
            "1,234,567",
            "1.234.567",
            "1 234 567",
            "1\u{a0}234\u{a0}567",
            "1'234'567",
            "1\u{202f}234\u{202f}567",
        ] {
            assert_eq!(parse(text), Ok(1_234_567), "{text}");
        }
        for text in ["12", "12.0", "12,00", " 12 ", "=\"12\"", "'12", "0012", "1,20E+01", "1.2e1"] {
            assert_eq!(parse(text), Ok(12), "{text}");
        }
        assert_eq!(parse("9223372036854775807"), Ok(i64::MAX));
        assert_eq!(parse("0E+00"), Ok(0));
    }

    #[test]
    fn rounded_ambiguous_and_invalid_numbers_are_rejected() {
        for text in ["1,23E+11", "1.23E+11", "1e5", "9007199254740993.0"] {
            assert_eq!(parse(text), Err(Some(ROUNDED)), "{text}");
        }
        for text in ["1.234", "1,234", "12.000"] {
            assert_eq!(parse(text), Err(Some(AMBIGUOUS)), "{text}");
        }
        for text in [
            "",
            "x",
            "-1",
            "1.5",
            "1,23",
            "1.2.3",
            "1,234.567",
            "1,,234",
            "1.",
            ".5",
            "9223372036854775808",
            "1E",
            "1/2",
        ] {
            assert_eq!(parse(text), Err(None), "{text}");
        }
    }
}
