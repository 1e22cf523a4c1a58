//! Splits a UTF-8 or UTF-16 byte stream into lines.

use bytes::{Buf, Bytes, BytesMut};

const LINE_ENDS: [u8; 2] = *b"\r\n";
const UTF8_BOM: &[u8] = b"\xef\xbb\xbf";
/// The UTF-16 code units that begin a pair.
const HIGH_SURROGATES: std::ops::Range<u16> = 0xd800..0xdc00;
/// How many bytes are examined to detect UTF-16 without a byte order mark.
const SAMPLE_BYTES: usize = 4096;

/// An incremental line splitter that detects the encoding and converts UTF-16 to UTF-8.
#[derive(Default)]
pub(super) struct LineSplitter {
    encoding: Option<Encoding>,
    /// Bytes not yet decoded: an incomplete UTF-16 character, or the start of the stream until the encoding is known.
    undecoded: Vec<u8>,
    /// Decoded input that has not been returned as lines yet.
    text: BytesMut,
    /// The length of the prefix of `text` that is known to contain no line terminator.
    searched: usize,
}

#[derive(Clone, Copy)]
enum Encoding {
    Passthrough,
    Utf16(fn([u8; 2]) -> u16),
}

impl LineSplitter {
    /// Appends the next bytes of the stream.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), String> {
        let Some(encoding) = self.encoding else {
            self.undecoded.extend_from_slice(bytes);
            let is_enough =
                self.undecoded.len() >= SAMPLE_BYTES || self.undecoded.iter().any(|byte| LINE_ENDS.contains(byte));
            return if is_enough { self.start_decoding() } else { Ok(()) };
        };
        match encoding {
            Encoding::Passthrough => self.text.extend_from_slice(bytes),
            Encoding::Utf16(read) => {
                self.undecoded.extend_from_slice(bytes);
                self.decode(read)?;
            }
        }
        Ok(())
    }

    /// The length so far of the unterminated line, as of the last call to [`LineSplitter::next`].
    pub(super) fn incomplete_len(&self) -> usize {
        self.searched
    }

    /// Detects the encoding from the first bytes, then decodes them.
    fn start_decoding(&mut self) -> Result<(), String> {
        let head = std::mem::take(&mut self.undecoded);
        let (encoding, rest) = match head.as_slice() {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
                return Err("stdin is UTF-32; convert it with iconv -f UTF-32 -t UTF-8".to_owned());
            }
            [0xff, 0xfe, rest @ ..] => (Encoding::Utf16(u16::from_le_bytes), rest),
            [0xfe, 0xff, rest @ ..] => (Encoding::Utf16(u16::from_be_bytes), rest),
            all => match all.strip_prefix(UTF8_BOM) {
                Some(rest) => (Encoding::Passthrough, rest),
                None => (detect(all.get(..SAMPLE_BYTES).unwrap_or(all))?, all),
            },
        };
        self.encoding = Some(encoding);
        self.push(rest)
    }

    fn decode(&mut self, read: fn([u8; 2]) -> u16) -> Result<(), String> {
        let (pairs, _) = self.undecoded.as_chunks::<2>();
        let mut units: Vec<u16> = pairs.iter().map(|pair| read(*pair)).collect();
        // Hold back a high surrogate until its low surrogate arrives.
        units.pop_if(|unit| HIGH_SURROGATES.contains(unit));
        let Ok(text) = String::from_utf16(&units) else {
            return Err("stdin was detected as UTF-16 but contains invalid UTF-16".to_owned());
        };
        self.text.extend_from_slice(text.as_bytes());
        self.undecoded.drain(..units.len() * 2);
        Ok(())
    }

    /// Returns the next complete line without its terminator. As in Java, the terminator is LF, CRLF or CR.
    pub(super) fn next(&mut self) -> Option<Bytes> {
        let unsearched = self.text.get(self.searched..).unwrap_or_default();
        let terminator_index = unsearched.iter().position(|byte| LINE_ENDS.contains(byte)).map(|at| self.searched + at);
        let Some(end) = terminator_index else {
            self.searched = self.text.len();
            return None;
        };
        // A trailing CR may be the first half of a CRLF, so wait for the next byte.
        let terminator_len = match (self.text.get(end), self.text.get(end + 1)) {
            (Some(b'\r'), Some(b'\n')) => 2,
            (Some(b'\r'), None) => {
                self.searched = end;
                return None;
            }
            _ => 1,
        };
        let line = self.text.split_to(end).freeze();
        self.text.advance(terminator_len);
        self.searched = 0;
        Some(line)
    }

    /// Returns the final unterminated line, if any. Call this at the end of the stream.
    pub(super) fn finish(&mut self) -> Result<Option<Bytes>, String> {
        if self.encoding.is_none() {
            self.start_decoding()?;
        }
        if !self.undecoded.is_empty() {
            return Err("stdin ends in the middle of a character".to_owned());
        }
        if self.text.is_empty() {
            return Ok(None);
        }

        let mut rest = self.text.split().freeze();
        if rest.ends_with(b"\r") {
            rest.truncate(rest.len() - 1);
        }
        Ok(Some(rest))
    }
}

/// Detects UTF-16 without a byte order mark.
///
/// Binary lines must pass unchanged, so a sample counts as UTF-16 only if it decodes to mostly ASCII characters. A
/// sample that decodes to other text with a line break could be either UTF-16 or binary data. It passes unchanged if it
/// is also valid UTF-8 text, and is rejected otherwise.
fn detect(sample: &[u8]) -> Result<Encoding, String> {
    let is_text = |char: char| !char.is_control() || char.is_ascii_whitespace();
    let is_utf8_text = str::from_utf8(sample).is_ok_and(|text| text.chars().all(|char| char == '\0' || is_text(char)));
    let mut suspected = None;
    for (name, read) in [("UTF-16LE", u16::from_le_bytes as fn([u8; 2]) -> u16), ("UTF-16BE", u16::from_be_bytes)] {
        let mut units: Vec<u16> = sample.as_chunks::<2>().0.iter().map(|pair| read(*pair)).collect();
        units.pop_if(|unit| HIGH_SURROGATES.contains(unit));
        let Ok(text) = String::from_utf16(&units) else { continue };
        if units.len() < 2 || !text.chars().all(is_text) {
            continue;
        }
        let is_mostly_ascii = 2 * text.chars().filter(char::is_ascii).count() > units.len();
        if is_mostly_ascii {
            return Ok(Encoding::Utf16(read));
        }
        if text.contains(['\r', '\n']) && !is_utf8_text {
            suspected.get_or_insert(name);
        }
    }

    let Some(name) = suspected else { return Ok(Encoding::Passthrough) };
    Err(format!(
        "stdin looks like {name} without a byte order mark; convert it with iconv -f {name} -t UTF-8, or write binary \
         data with --json and value_base64"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(bytes: &[u8], chunk_size: usize) -> Result<Vec<String>, String> {
        let mut splitter = LineSplitter::default();
        let mut output = Vec::new();
        for part in bytes.chunks(chunk_size) {
            splitter.push(part)?;
            output.extend(std::iter::from_fn(|| splitter.next()));
        }
        output.extend(splitter.finish()?);
        Ok(output.iter().map(|line| String::from_utf8_lossy(line).into_owned()).collect())
    }

    #[test]
    fn lines_are_independent_of_encoding_and_chunk_size() {
        let text = "one\r\n\r\n\u{1f600} two\nthree";
        let utf16 = |write: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("\u{feff}{text}").encode_utf16().flat_map(write).collect()
        };
        for bytes in [
            text.as_bytes().to_vec(),
            [UTF8_BOM, text.as_bytes()].concat(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ] {
            for chunk_size in [1, 2, 3, 7, 1000] {
                assert_eq!(
                    lines(&bytes, chunk_size).unwrap(),
                    ["one", "", "\u{1f600} two", "three"],
                    "{bytes:?} by {chunk_size}"
                );
            }
        }
        assert_eq!(lines(b"", 1).unwrap(), Vec::<String>::new());
        assert_eq!(lines(b"\n", 1).unwrap(), [""]);
        assert_eq!(lines(b"a", 1).unwrap(), ["a"]);
        assert_eq!(lines(b"a\rb\r\rc\r", 1).unwrap(), ["a", "b", "", "c"]);
    }

    #[test]
    fn binary_lines_pass_unchanged_and_ambiguous_input_is_rejected() {
        for line in ["a\0b", "ab\0", "\0\0\0\0\x02{}", "\0\x01\0\x02\0"] {
            assert_eq!(lines(format!("{line}\n").as_bytes(), 100).unwrap(), [line]);
        }
        for text in ["привет\n", "日本語\r\n"] {
            let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            assert!(lines(&bytes, 100).unwrap_err().starts_with("stdin looks like UTF-16LE"), "{text}");
        }
        assert!(lines(b"\xff\xfe\0\0a\0\0\0", 100).unwrap_err().starts_with("stdin is UTF-32"));
    }

    #[test]
    fn invalid_utf16_is_rejected() {
        assert_eq!(lines(b"\xff\xfea\0\n\0b", 100), Err("stdin ends in the middle of a character".to_owned()));
        assert_eq!(
            lines(b"\xff\xfe\x00\xdc\n\0", 100),
            Err("stdin was detected as UTF-16 but contains invalid UTF-16".to_owned())
        );
    }
}
