//! Minimal DER encoding and decoding helpers for keys and certificates.

use pkcs8::der::Decode;
use pkcs8::der::asn1::AnyRef;

pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_ID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const EXPLICIT_0: u8 = 0xa0;
pub(super) const EXPLICIT_1: u8 = 0xa1;

/// The content of the element at `index` of a sequence, without its tag and length.
pub(super) fn element(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let elements = Vec::<AnyRef<'_>>::from_der(sequence).ok()?;
    elements.into_iter().nth(index).map(AnyRef::value)
}

/// Encodes one value whose content is the concatenation of `parts`.
pub(super) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    [&[tag], &*encode_length(content.len()), &content].concat()
}

/// A length below 128 takes one byte. A larger length starts with a byte that holds the number of bytes that follow.
fn encode_length(length: usize) -> Vec<u8> {
    const LONG_FORM: u8 = 0x80;
    if let Ok(short) = u8::try_from(length)
        && short < LONG_FORM
    {
        return vec![short];
    }
    let mut bytes: Vec<u8> = length.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    let count = u8::try_from(bytes.len()).expect("a `usize` has few bytes, so their count fits in a `u8`");
    bytes.insert(0, LONG_FORM | count);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_round_trip_in_short_and_long_form() {
        for length in [0, 1, 127, 128, 255, 256, 70_000] {
            let content = vec![7; length];
            let sequence = encode(SEQUENCE, &[&encode(INTEGER, &[&[1]]), &encode(OCTET_STRING, &[&content])]);
            assert_eq!(element(&sequence, 1), Some(&*content), "{length}");
        }
    }
}
