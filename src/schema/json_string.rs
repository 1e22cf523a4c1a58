//! Writes JSON strings straight into an output buffer, for all schema languages.
//!
//! The decoders write a string in pieces, so that they can stop at their size limit. `serde_json` cannot do that. It
//! also writes escapes such as `\u001f` only in lower case, but Avro needs upper case.

/// The case of the hex digits in an escape such as `\u001f`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HexCase {
    /// As in `serde_json`.
    Lower,
    /// As in Java's Avro library.
    Upper,
}

/// Appends a JSON string.
pub(super) fn push_string(out: &mut String, text: &str, case: HexCase) {
    out.push('"');
    push_escaped(out, text, case);
    out.push('"');
}

/// Appends the contents of a JSON string.
pub(super) fn push_escaped(out: &mut String, text: &str, case: HexCase) {
    let mut rest = text;
    while let Some(position) = rest.bytes().position(needs_escape) {
        let (plain, special) = rest.split_at(position);
        out.push_str(plain);
        let (special, after) = special.split_at(1);
        special.bytes().for_each(|byte| push_escape(out, byte, case));
        rest = after;
    }
    out.push_str(rest);
}

/// Appends the contents of a string in Avro's JSON encoding of bytes: one character from U+0000 to U+00FF per byte.
pub(super) fn push_escaped_bytes(out: &mut String, bytes: &[u8]) {
    for &byte in bytes {
        if needs_escape(byte) || byte > b'~' {
            push_escape(out, byte, HexCase::Upper);
        } else {
            out.push(char::from(byte));
        }
    }
}

fn needs_escape(byte: u8) -> bool {
    byte < b' ' || byte == b'"' || byte == b'\\'
}

fn push_escape(out: &mut String, byte: u8, case: HexCase) {
    out.push('\\');
    match byte {
        b'"' | b'\\' => out.push(char::from(byte)),
        0x08 => out.push('b'),
        b'\t' => out.push('t'),
        b'\n' => out.push('n'),
        0x0c => out.push('f'),
        b'\r' => out.push('r'),
        _ => {
            out.push_str("u00");
            for nibble in [byte >> 4, byte & 0xf] {
                let digit = char::from_digit(nibble.into(), 16).expect("a nibble is below 16");
                out.push(if case == HexCase::Upper { digit.to_ascii_uppercase() } else { digit });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quoted(text: &str, case: HexCase) -> String {
        let mut out = String::new();
        push_string(&mut out, text, case);
        out
    }

    #[test]
    fn lowercase_spelling_is_that_of_serde_json() {
        let text: String = ('\0'..='\u{17f}').chain(['\u{2028}', '😀']).collect();
        assert_eq!(quoted(&text, HexCase::Lower), serde_json::to_string(&text).unwrap());
    }

    #[test]
    fn uppercase_spelling_changes_only_hex_digits() {
        assert_eq!(quoted("a\u{1f}\n", HexCase::Upper), r#""a\u001F\n""#);
    }
}
