//! Splits a byte stream into lines. A stream with a UTF-16 byte order mark is converted to UTF-8. The lines of any other
//! stream pass unchanged, because they may be binary.

use bytes::{Buf, Bytes, BytesMut};
use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

const LINE_ENDS: [u8; 2] = *b"\r\n";
/// The length of the longest byte order mark, which is that of UTF-32.
const BOM_BYTES_MAX: usize = 4;

/// An incremental line splitter.
#[derive(Default)]
pub(super) struct LineSplitter {
    /// Whether the start of the stream has been checked for a byte order mark.
    has_started: bool,
    /// The start of the stream, until it has been checked.
    head: Vec<u8>,
    /// Set for UTF-16.
    decoder: Option<Decoder>,
    /// Decoded input that has not been returned as lines yet.
    text: BytesMut,
    /// The length of the prefix of `text` that is known to contain no line terminator.
    searched: usize,
}

impl LineSplitter {
    /// Appends the next bytes of the stream.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<(), String> {
        if self.has_started {
            return self.decode(bytes, false);
        }
        self.head.extend_from_slice(bytes);
        let is_enough = self.head.len() >= BOM_BYTES_MAX || self.head.iter().any(|byte| LINE_ENDS.contains(byte));
        if is_enough { self.start() } else { Ok(()) }
    }

    /// The length so far of the unterminated line, as of the last call to [`LineSplitter::next`].
    pub(super) fn incomplete_len(&self) -> usize {
        self.searched
    }

    /// Selects the encoding by the byte order mark, then decodes the bytes after it.
    fn start(&mut self) -> Result<(), String> {
        let head = std::mem::take(&mut self.head);
        if let [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] = head.as_slice() {
            return Err("stdin is UTF-32; convert it with iconv -f UTF-32 -t UTF-8".to_owned());
        }
        let (encoding, bom_len) = Encoding::for_bom(&head).unwrap_or((UTF_8, 0));
        self.decoder = (encoding != UTF_8).then(|| encoding.new_decoder_without_bom_handling());
        self.has_started = true;
        self.decode(head.get(bom_len..).unwrap_or_default(), false)
    }

    fn decode(&mut self, bytes: &[u8], is_end: bool) -> Result<(), String> {
        let Some(decoder) = &mut self.decoder else {
            self.text.extend_from_slice(bytes);
            return Ok(());
        };
        let capacity = decoder.max_utf8_buffer_length_without_replacement(bytes.len()).expect("a read is small");
        let mut text = String::with_capacity(capacity);
        let (result, _) = decoder.decode_to_string_without_replacement(bytes, &mut text, is_end);
        self.text.extend_from_slice(text.as_bytes());
        match result {
            DecoderResult::InputEmpty => Ok(()),
            _ if is_end => Err("stdin ends in the middle of a character".to_owned()),
            _ => Err("stdin was detected as UTF-16 but contains invalid UTF-16".to_owned()),
        }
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
        if !self.has_started {
            self.start()?;
        }
        self.decode(&[], true)?;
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
            format!("\u{feff}{text}").into_bytes(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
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
    fn lines_without_a_bom_pass_unchanged_and_utf32_is_rejected() {
        for line in ["a\0b", "ab\0", "\0\0\0\0\x02{}", "\0\x01\0\x02\0"] {
            assert_eq!(lines(format!("{line}\n").as_bytes(), 100).unwrap(), [line]);
        }
        for line in [&b"Gr\xf6\xdfe"[..], b"a\0b\0c\0", b"\0a\0b", b"\xff", b"\xef\xbb"] {
            let mut splitter = LineSplitter::default();
            splitter.push(&[line, b"\n"].concat()).unwrap();
            assert_eq!(splitter.next().unwrap(), line);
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
