//! Splits a buffer of consecutive record batches, such as the result of a log read, into its batches.

use super::{BatchError, BatchHeader};

/// Iterates over the batches in `bytes` without checking their CRCs or records.
///
/// The iteration ends after the first error. A partial batch yields [`BatchError::Truncated`]. This error is normal at
/// the end of a `Fetch` response, whose last batch may be cut off.
#[doc(hidden)]
pub const fn split(bytes: &[u8]) -> Split<'_> {
    Split { rest: bytes }
}

/// The iterator returned by [`split()`]. It yields each batch's header and all its bytes, including the header's.
#[derive(Clone, Debug)]
pub struct Split<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Split<'a> {
    type Item = Result<(BatchHeader, &'a [u8]), BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        // Taking the bytes leaves the iterator empty after an error.
        let bytes = std::mem::take(&mut self.rest);
        if bytes.is_empty() {
            return None;
        }

        let header = match BatchHeader::parse(bytes) {
            Ok(header) => header,
            Err(error) => return Some(Err(error)),
        };
        let Some((batch, rest)) = bytes.split_at_checked(header.total_len()) else {
            return Some(Err(BatchError::Truncated));
        };
        self.rest = rest;
        Some(Ok((header, batch)))
    }
}

#[cfg(test)]
mod tests {
    use crate::{BatchBuilder, BatchError, BatchHeader, NewRecord, split};

    const MAGIC_AT: usize = 16;

    fn batch_of(record_count: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::new();
        for _ in 0..record_count {
            builder.push(&NewRecord::default()).unwrap();
        }
        builder.build().unwrap().to_vec()
    }

    fn record_counts(bytes: &[u8]) -> Vec<Result<i32, BatchError>> {
        split(bytes).map(|batch| batch.map(|(header, _)| header.record_count)).collect()
    }

    #[test]
    fn yields_each_batch_with_its_bytes() {
        let batches = [batch_of(1), batch_of(3)];
        let bytes = batches.concat();
        assert_eq!(record_counts(&bytes), [Ok(1), Ok(3)]);
        assert_eq!(split(&bytes).map(|batch| batch.unwrap().1.to_vec()).collect::<Vec<_>>(), batches);
        assert_eq!(record_counts(&[]), []);
    }

    #[test]
    fn partial_batch_is_reported_once() {
        let second = batch_of(3);
        for len in [1, BatchHeader::LEN - 1, BatchHeader::LEN, second.len() - 1] {
            let mut bytes = batch_of(1);
            bytes.extend_from_slice(&second[..len]);
            assert_eq!(record_counts(&bytes), [Ok(1), Err(BatchError::Truncated)], "{len}");
        }
    }

    #[test]
    fn invalid_header_is_reported_and_ends_the_iteration() {
        let mut invalid = batch_of(2);
        invalid[MAGIC_AT] = 1;
        let bytes = [batch_of(1), invalid, batch_of(3)].concat();
        assert_eq!(record_counts(&bytes), [Ok(1), Err(BatchError::UnsupportedMagic(1))]);
    }
}
