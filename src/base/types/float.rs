//! The range of floating-point numbers in the text of a record.

use std::str::FromStr;

/// Whether `text` is a number that is too large for `T`. Rust parses such a number as infinity.
pub fn overflows<T: FromStr + Into<f64>>(text: &str) -> bool {
    let is_infinite = text.parse::<T>().is_ok_and(|number| number.into().is_infinite());
    is_infinite && text.contains(|char: char| char.is_ascii_digit())
}
