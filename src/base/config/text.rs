//! Reads user-written text files in UTF-8, or in UTF-16 with a byte order mark. No encoding is guessed.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use encoding_rs::UTF_8;

/// Maximum size of a properties file.
pub const PROPERTIES_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of a file that lists topics or users.
pub const LIST_BYTES_MAX: usize = 8 * 1024 * 1024;

const BOM: char = '\u{feff}';
const UNDECODABLE: &str = "not valid UTF-8 or UTF-16 with a byte order mark; save the file as UTF-8";

/// Reads a file, pipe or device, and fails as soon as it has yielded more than `bytes_max`.
pub fn read_bounded(path: impl AsRef<Path>, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = File::open(path)?;
    // One extra byte shows whether the file is too large.
    file.take(bytes_max as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > bytes_max {
        let message = format!("the file exceeds the limit of {} KiB; check the path", bytes_max / 1024);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Decodes a whole file and strips the byte order mark. Fails if any part cannot be decoded.
pub fn unicode_text(bytes: &[u8]) -> io::Result<String> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    // UTF-16 without a byte order mark can be valid UTF-8, but it is full of NUL characters.
    if is_malformed || text.contains('\0') {
        return Err(io::Error::new(io::ErrorKind::InvalidData, UNDECODABLE));
    }
    Ok(text.into_owned())
}

/// Strips the byte order mark that some editors prepend.
pub(super) fn strip_bom(text: &str) -> &str {
    text.strip_prefix(BOM).unwrap_or(text)
}

/// Decodes a file that may have comments, such as a `.properties` file. Bytes that cannot be decoded become U+FFFD, so
/// a comment in a legacy encoding is harmless. The parser of the file rejects them in a name or a value.
#[must_use]
pub fn properties_text(bytes: &[u8]) -> String {
    UTF_8.decode(bytes).0.into_owned()
}

/// Fails if a part of [`properties_text`] could not be decoded. The error does not quote it, because it may be a secret.
pub fn check_decoded(part: &str) -> Result<(), &'static str> {
    if part.contains([char::REPLACEMENT_CHARACTER, '\0']) { Err(UNDECODABLE) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{NewTopic, parse_properties};

    fn utf16_bytes(text: &str, write: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(write).collect()
    }

    #[test]
    fn decodes_utf8_and_utf16_with_a_bom() {
        for text in ["num.partitions=3", "a=\u{e9}\u{1f600}", "x"] {
            let marked = format!("{BOM}{text}");
            for bytes in [
                text.as_bytes().to_vec(),
                marked.as_bytes().to_vec(),
                utf16_bytes(&marked, u16::to_le_bytes),
                utf16_bytes(&marked, u16::to_be_bytes),
            ] {
                assert_eq!(unicode_text(&bytes).unwrap(), text, "{bytes:?}");
                assert_eq!(properties_text(&bytes), text, "{bytes:?}");
            }
        }
        assert_eq!(unicode_text(b"").unwrap(), "");
    }

    #[test]
    fn undecodable_text_is_rejected_with_the_cause() {
        for (case, bytes) in [
            ("Latin-1", b"a=Gr\xf6\xdfe".to_vec()),
            ("UTF-16LE without a BOM", utf16_bytes("a=1", u16::to_le_bytes)),
            ("UTF-16BE without a BOM", utf16_bytes("a=1", u16::to_be_bytes)),
            ("truncated code unit", vec![0xff, 0xfe, 0x41]),
            ("unpaired surrogate", vec![0xff, 0xfe, 0x00, 0xd8]),
        ] {
            assert_eq!(unicode_text(&bytes).unwrap_err().to_string(), UNDECODABLE, "{case}");
            let text = properties_text(&bytes);
            for error in [parse_properties("f", &text).unwrap_err(), NewTopic::parse_file("f", &text).unwrap_err()] {
                let message = error.to_string();
                assert!(message.contains("f, line 1") && message.contains(UNDECODABLE), "{case}: {message}");
            }
        }
    }

    #[test]
    fn a_comment_may_be_in_a_legacy_encoding() {
        let text = properties_text(b"# Gr\xf6\xdfe\na\n");
        assert_eq!(parse_properties("f", &text).unwrap().len(), 1);
        assert_eq!(NewTopic::parse_file("f", &text).unwrap().len(), 1);
    }
}
