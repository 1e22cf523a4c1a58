//! URL-safe base64 without padding, the format in which Kafka prints its ids.

use std::fmt;

use base64::display::Base64Display;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};

/// Encodes `bytes` into `out`.
pub(crate) fn write(bytes: &[u8], out: &mut impl fmt::Write) -> fmt::Result {
    write!(out, "{}", Base64Display::new(bytes, &BASE64_URL_SAFE_NO_PAD))
}

pub fn encode(bytes: &[u8]) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes `text`. Returns `None` unless it is in the canonical form that [`encode`] produces.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoding_round_trips_and_is_canonical() {
        for len in 0..40u8 {
            let bytes: Vec<u8> = (0..len).map(|index| index.wrapping_mul(91).wrapping_add(len)).collect();
            let text = encode(&bytes);
            assert_eq!(decode(&text), Some(bytes));
            assert_eq!(decode(&format!("{text}=")), None);
        }
        assert_eq!(encode(&[0xfb, 0xff]), "-_8");
        for invalid in ["A", "AB", "-_9", "+/8", "\u{e9}A"] {
            assert_eq!(decode(invalid), None, "{invalid}");
        }
    }
}
