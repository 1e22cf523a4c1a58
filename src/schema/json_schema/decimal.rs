//! Exact JSON numbers. An `f64` cannot tell the bounds of a 64-bit integer from their neighbors, and does not find that
//! 19.99 is a multiple of 0.01.

use std::cmp::Ordering;
use std::fmt;

/// Maximum number of significant digits of a divisor, so that remainders fit in a `u128`.
pub(super) const DIVISOR_DIGITS_MAX: usize = 37;

/// `digits` times 10 to the power of `exponent`. Equal numbers have equal fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Decimal {
    negative: bool,
    /// Without leading and trailing zeros, so it is empty for 0.
    digits: Box<str>,
    exponent: i64,
}

fn length(digits: &str) -> i64 {
    u32::try_from(digits.len()).unwrap_or(u32::MAX).into()
}

impl Decimal {
    /// Converts a valid JSON number. An exponent that does not fit in 32 bits is clamped.
    pub(super) fn new(number: &str) -> Self {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let exponent = exponent.parse().unwrap_or(if exponent.starts_with('-') { i32::MIN } else { i32::MAX });
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let padded = format!("{whole}{fraction}");
        let padded = padded.trim_start_matches(['-', '0']);
        let digits = padded.trim_end_matches('0');
        if digits.is_empty() {
            return Self::default();
        }
        let exponent = i64::from(exponent) - length(fraction) + length(padded) - length(digits);
        Self { negative: number.starts_with('-'), digits: digits.into(), exponent }
    }

    pub(super) fn digits(&self) -> &str {
        &self.digits
    }

    pub(super) fn is_integer(&self) -> bool {
        self.exponent >= 0
    }

    /// The value of a non-negative integer, clamped to `usize`.
    pub(super) fn to_count(&self) -> Option<usize> {
        if !self.is_integer() || self.negative {
            return None;
        }
        Some(self.to_string().parse().unwrap_or(usize::MAX))
    }

    /// `divisor` must be positive and have at most `DIVISOR_DIGITS_MAX` digits.
    pub(super) fn is_multiple_of(&self, divisor: &Self) -> bool {
        let Ok(modulus) = divisor.digits.parse::<u128>() else { return self.digits.is_empty() };
        // The digits never end in 0, so a number with a smaller exponent than the divisor's is a multiple only if it
        // is 0.
        let Ok(zeros) = usize::try_from(self.exponent - divisor.exponent) else { return self.digits.is_empty() };
        // The modulus has fewer than 128 factors of 2 or 5, so further zeros change nothing.
        let digits = self.digits.bytes().map(|digit| digit - b'0').chain(std::iter::repeat_n(0, zeros.min(128)));
        digits.fold(0, |remainder, digit| (remainder * 10 + u128::from(digit)) % modulus) == 0
    }

    /// A key that orders numbers by absolute value: whether the number is nonzero, the position of its first digit, and
    /// its digits.
    fn magnitude(&self) -> (bool, i64, &str) {
        (!self.digits.is_empty(), self.exponent + length(&self.digits), &self.digits)
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self.negative, other.negative) {
            (false, false) => self.magnitude().cmp(&other.magnitude()),
            (true, true) => other.magnitude().cmp(&self.magnitude()),
            (false, true) => Ordering::Greater,
            (true, false) => Ordering::Less,
        }
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { negative, digits, exponent } = self;
        let sign = if *negative { "-" } else { "" };
        match usize::try_from(exponent.unsigned_abs()) {
            _ if digits.is_empty() => f.write_str("0"),
            Ok(zeros @ ..=20) if *exponent >= 0 => write!(f, "{sign}{digits}{}", "0".repeat(zeros)),
            Ok(places @ ..=20) => {
                let padded = format!("{digits:0>width$}", width = places + 1);
                let (whole, fraction) = padded.split_at(padded.len() - places);
                write!(f, "{sign}{whole}.{fraction}")
            }
            _ => write!(f, "{sign}{digits}e{exponent}"),
        }
    }
}
