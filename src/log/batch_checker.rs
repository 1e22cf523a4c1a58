//! Checks the record batches of a segment that arrives in pieces of any size, without buffering a batch.

use streamkeeper_base::types::Offset;
use streamkeeper_batch::BatchHeader;

use super::batch::BatchSpan;

/// Checks each batch's checksum, and that its offsets continue those of the previous batch.
pub struct BatchChecker {
    has_failed: bool,
    /// The base offset that the current batch must have, if it is known.
    pub expected_offset: Option<Offset>,
    /// The part of the current batch's header that has arrived.
    header_bytes: Vec<u8>,
    /// Set once the header is complete.
    body: Option<Body>,
}

struct Body {
    header: BatchHeader,
    remaining: usize,
    crc: u32,
}

impl BatchChecker {
    /// Starts at a batch whose base offset must be `expected_offset`, if that is known.
    pub fn new(expected_offset: Option<Offset>) -> Self {
        Self { has_failed: false, expected_offset, header_bytes: Vec::new(), body: None }
    }

    pub fn push(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.has_failed {
            let wanted = match &self.body {
                Some(body) => body.remaining,
                None => BatchHeader::LEN - self.header_bytes.len(),
            };
            let (part, rest) = bytes.split_at(wanted.min(bytes.len()));
            bytes = rest;
            if let Some(body) = &mut self.body {
                body.crc = crc32c::crc32c_append(body.crc, part);
                body.remaining -= part.len();
            } else {
                self.header_bytes.extend(part);
                if self.header_bytes.len() == BatchHeader::LEN {
                    self.body = self.parse_header();
                    self.has_failed = self.body.is_none();
                }
            }

            let complete_body = self.body.take_if(|body| body.remaining == 0);
            if let Some(Body { header, crc, .. }) = complete_body {
                self.has_failed = crc != header.crc;
                self.expected_offset = Some(header.next_offset());
                self.header_bytes.clear();
            }
        }
    }

    /// Whether all batches are valid and the last one is complete.
    pub fn is_intact(&self) -> bool {
        !self.has_failed && self.header_bytes.is_empty()
    }

    fn parse_header(&self) -> Option<Body> {
        let span = BatchSpan::parse(&self.header_bytes).ok()?;
        if self.expected_offset.is_some_and(|offset| offset != span.base_offset) {
            return None;
        }
        let header = BatchHeader::parse(&self.header_bytes).ok()?;
        let crc = crc32c::crc32c(self.header_bytes.get(BatchHeader::CRC_FROM..).expect("the header is complete"));
        let remaining = header.total_len().checked_sub(BatchHeader::LEN)?;
        Some(Body { header, remaining, crc })
    }
}
