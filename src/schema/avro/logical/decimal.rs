//! Converts decimals between JSON numbers and their big-endian two's complement form, without rounding.

use std::iter::repeat_n;

use crate::Value;

/// Maximum size of a value that is converted, because the conversion takes quadratic time.
pub(super) const BYTES_MAX: usize = 64;
/// The number of digits that always fit into `BYTES_MAX`.
const DIGITS_MAX: u16 = 150;
const SCALE_MAX: u16 = 1000;

/// The type that holds the bytes of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::avro) enum Storage {
    /// `bytes`, in which a decimal is as short as possible.
    Bytes,
    Fixed,
}

#[derive(Clone, Copy, Debug)]
pub(in crate::avro) struct Decimal {
    precision: u16,
    scale: u16,
}

impl Decimal {
    pub(super) fn from_attributes(json: &Value) -> Option<Self> {
        let number = |value: &Value| if let Value::Number(text) = value { text.parse::<u32>().ok() } else { None };
        let precision = json.get("precision").and_then(number)?;
        let scale = match json.get("scale") {
            Some(value) => number(value)?,
            None => 0,
        };
        if precision == 0 || scale > precision {
            return None;
        }
        Some(Self {
            precision: u16::try_from(precision).unwrap_or(DIGITS_MAX).min(DIGITS_MAX),
            scale: u16::try_from(scale).ok().filter(|scale| *scale <= SCALE_MAX)?,
        })
    }

    /// Appends `bytes` as a JSON number. If `to_bytes` could not convert that number back to the same bytes, appends
    /// nothing and returns `None`.
    pub(in crate::avro) fn push(self, out: &mut String, bytes: &[u8], storage: Storage) -> Option<()> {
        let is_too_long = storage == Storage::Bytes && has_redundant_sign(bytes);
        if bytes.len() > BYTES_MAX || is_too_long {
            return None;
        }
        let is_negative = *bytes.first()? >= 0x80;
        let mut magnitude = bytes.to_vec();
        if is_negative {
            negate(&mut magnitude);
        }
        let mut digits = convert_base(&magnitude, 256, 10);
        if digits.len() > self.precision.into() {
            return None;
        }

        let scale = usize::from(self.scale);
        digits.resize(digits.len().max(scale + 1), 0);
        if is_negative {
            out.push('-');
        }
        for (position, digit) in digits.into_iter().enumerate().rev() {
            if position + 1 == scale {
                out.push('.');
            }
            out.push(char::from(b'0' + digit));
        }
        Some(())
    }

    /// Converts a JSON number to `size` bytes, or to as few as possible.
    pub(in crate::avro) fn to_bytes(self, number: &str, size: Option<usize>) -> Option<Vec<u8>> {
        let digits = self.unscaled_digits(number)?;
        let mut bytes = convert_base(&digits, 10, 256);
        bytes.resize(bytes.len().max(size.unwrap_or(0)) + 1, 0);
        bytes.reverse();
        if number.starts_with('-') {
            negate(&mut bytes);
        }

        let mut rest = bytes.as_slice();
        while rest.len() > size.unwrap_or(1) && has_redundant_sign(rest) {
            rest = rest.get(1..)?;
        }
        if size.is_some_and(|size| rest.len() != size) {
            return None;
        }
        Some(rest.to_vec())
    }

    /// Multiplies a JSON number by ten to the power of the scale, and returns the digits of the product. Returns `None`
    /// unless the product is an integer within the precision.
    fn unscaled_digits(self, number: &str) -> Option<Vec<u8>> {
        let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all_digits = [whole.trim_start_matches('-'), fraction].concat();
        let without_trailing_zeros = all_digits.trim_end_matches('0');
        let significant = without_trailing_zeros.trim_start_matches('0');
        if significant.is_empty() {
            return Some(Vec::new());
        }

        // Count the zeros that follow the significant digits in the product. A negative count means a fraction.
        let trailing_zeros = all_digits.len() - without_trailing_zeros.len();
        let scaled = trailing_zeros + usize::from(self.scale);
        let exponent: isize = exponent.parse().ok()?;
        let shifted = scaled.checked_add_signed(exponent)?;
        let zeros = shifted.checked_sub(fraction.len())?;
        if zeros.checked_add(significant.len())? > self.precision.into() {
            return None;
        }
        Some(significant.bytes().map(|digit| digit - b'0').chain(repeat_n(0, zeros)).collect())
    }

    /// Describes the numbers that fit, for error messages.
    pub(in crate::avro) fn expectation(self) -> String {
        format!("a decimal with at most {} digits, {} of them after the point", self.precision, self.scale)
    }
}

/// The value of a JSON number that is an integer, also if it is written like `1.0` or `1e3`.
pub(in crate::avro) fn integer(number: &str) -> Option<i64> {
    if let Ok(integer) = number.parse() {
        return Some(integer);
    }
    let bytes = Decimal { precision: 19, scale: 0 }.to_bytes(number, Some(8))?;
    Some(i64::from_be_bytes(bytes.try_into().ok()?))
}

fn has_redundant_sign(bytes: &[u8]) -> bool {
    matches!(bytes, [0, ..=0x7f, ..] | [0xff, 0x80..=0xff, ..])
}

fn negate(bytes: &mut [u8]) {
    let mut carry = true;
    for byte in bytes.iter_mut().rev() {
        (*byte, carry) = (!*byte).overflowing_add(carry.into());
    }
}

/// Takes the most significant digit first, and returns the least significant digit first, without leading zeros.
fn convert_base(digits: &[u8], from: u32, to: u32) -> Vec<u8> {
    let lowest_digit = |number: u32| u8::try_from(number % to).expect("the base is at most 256");
    let mut converted = Vec::with_capacity(3 * digits.len());
    for &digit in digits {
        let mut carry = u32::from(digit);
        for place in &mut converted {
            carry += u32::from(*place) * from;
            *place = lowest_digit(carry);
            carry /= to;
        }
        while carry > 0 {
            converted.push(lowest_digit(carry));
            carry /= to;
        }
    }
    converted
}
