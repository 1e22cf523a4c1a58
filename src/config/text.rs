//! Reads user-written text files in UTF-8, UTF-16 or Latin-1, with or without a byte order mark.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// Maximum size of a properties file.
pub(crate) const PROPERTIES_BYTES_MAX: usize = 1024 * 1024;
/// Maximum size of a file that lists topics or users.
pub(crate) const LIST_BYTES_MAX: usize = 8 * 1024 * 1024;

const BOM: char = '\u{feff}';

/// Reads a file, pipe or device, and fails as soon as it has yielded more than `bytes_max`.
pub(crate) fn read_bounded(path: impl AsRef<Path>, bytes_max: usize) -> io::Result<Vec<u8>> {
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

/// Decodes UTF-8 or UTF-16 and strips the byte order mark. Returns `None` for any other encoding.
pub(crate) fn unicode_text(bytes: &[u8]) -> Option<String> {
    let text = match bytes {
        [0xff, 0xfe, ..] => utf16(bytes, u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => utf16(bytes, u16::from_be_bytes)?,
        // UTF-16 without a byte order mark: if the first character is ASCII, one of its two bytes is zero. The position
        // of that byte gives the byte order.
        [1..=u8::MAX, 0, ..] if bytes.len().is_multiple_of(2) => utf16(bytes, u16::from_le_bytes)?,
        [0, 1..=u8::MAX, ..] if bytes.len().is_multiple_of(2) => utf16(bytes, u16::from_be_bytes)?,
        _ => str::from_utf8(bytes).ok()?.to_owned(),
    };
    Some(strip_bom(&text).to_owned())
}

fn utf16(bytes: &[u8], read: fn([u8; 2]) -> u16) -> Option<String> {
    let (units, rest) = bytes.as_chunks::<2>();
    if !rest.is_empty() {
        return None;
    }
    let units = units.iter().map(|unit| read(*unit));
    char::decode_utf16(units).collect::<Result<String, _>>().ok()
}

/// Strips the byte order mark that some editors prepend.
pub(super) fn strip_bom(text: &str) -> &str {
    text.strip_prefix(BOM).unwrap_or(text)
}

/// Decodes a `.properties` file. Anything that is not UTF-8 or UTF-16 is read as Latin-1, which is Java's encoding for
/// these files.
#[must_use]
pub fn properties_text(bytes: &[u8]) -> String {
    unicode_text(bytes).unwrap_or_else(|| bytes.iter().copied().map(char::from).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16_bytes(text: &str, write: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(write).collect()
    }

    #[test]
    fn decodes_utf8_and_utf16_with_and_without_a_bom() {
        for text in ["num.partitions=3", "a=\u{e9}\u{1f600}", "x"] {
            let marked = format!("{BOM}{text}");
            for bytes in [
                text.as_bytes().to_vec(),
                marked.as_bytes().to_vec(),
                utf16_bytes(text, u16::to_le_bytes),
                utf16_bytes(text, u16::to_be_bytes),
                utf16_bytes(&marked, u16::to_le_bytes),
                utf16_bytes(&marked, u16::to_be_bytes),
            ] {
                assert_eq!(unicode_text(&bytes).as_deref(), Some(text), "{bytes:?}");
            }
        }
        assert_eq!(unicode_text(b"").as_deref(), Some(""));
    }

    #[test]
    fn only_properties_files_fall_back_to_latin_1() {
        assert_eq!(unicode_text(b"# Gr\xf6\xdfe"), None);
        assert_eq!(properties_text(b"# Gr\xf6\xdfe"), "# Gr\u{f6}\u{df}e");
        assert_eq!(unicode_text(&[0xff, 0xfe, 0x41]), None, "truncated code unit");
        assert_eq!(unicode_text(&[0xff, 0xfe, 0x00, 0xd8]), None, "unpaired surrogate");
    }
}
