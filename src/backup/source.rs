//! The broker as the source of a backup: verified reads from the files that it has listed.

use std::ops::Range;

use bytes::Bytes;
use streamkeeper_base::types::{IS_CHECKED_BUILD, Offset};
use streamkeeper_log::{BatchChecker, SegmentFile};
use streamkeeper_node::backup::listing::{CHECKSUM_BYTES_MAX, Listing, READ_BYTES_MAX, pieces};

use super::manifest::{FileKind, Manifest, StoredFile};
use super::{BackupError, Progress};

/// Reads the files of a [`Listing`], by their numbers.
pub trait Source {
    /// Returns the bytes in `range`. The range is at most [`READ_BYTES_MAX`] long.
    fn read(&mut self, file: usize, range: Range<u64>) -> Result<Bytes, BackupError>;
    /// Returns the CRC-32C of the bytes in `range`. The range is at most [`CHECKSUM_BYTES_MAX`] long.
    fn checksum(&mut self, file: usize, range: Range<u64>) -> Result<u32, BackupError>;
}

/// One file to bring into a backup.
#[derive(Clone, Debug)]
pub(super) struct Transfer {
    /// The file's number in the listing.
    pub(super) number: usize,
    /// `None` for the exported KV store.
    pub(super) segment: Option<SegmentFile>,
    /// The destination, with the size and checksum of the part that it has already.
    pub(super) stored: StoredFile,
    /// The size after the transfer.
    pub(super) bytes: u64,
    /// Whether the bytes already in the destination include a corrupt batch.
    pub(super) is_corrupt: bool,
}

/// A file after its transfer.
pub(super) struct Transferred {
    pub(super) file: StoredFile,
    /// Whether the broker's file has a corrupt batch.
    pub(super) is_corrupt: bool,
}

/// Builds the manifest of these files, and warns about each corrupt segment. Fails if the KV store is corrupt.
pub(super) fn manifest_of(
    number: u64,
    listing: &Listing,
    files: Vec<Transferred>,
    progress: &mut dyn Progress,
) -> Result<Manifest, BackupError> {
    assert_eq!(files.len(), 1 + listing.segments.len(), "a backup has the KV store and every segment");
    let mut manifest = Manifest::new(number, listing);
    for Transferred { file, is_corrupt } in files {
        if is_corrupt && let Some(FileKind::Segment(segment)) = FileKind::of(&file.path) {
            progress.warn(&format!("the broker's file logs/{} has a corrupt batch", segment.relative_path()));
            manifest.corrupt.insert(file.path.clone());
        }
        manifest.files.push(file);
    }
    assert_eq!(manifest.state().bytes, listing.state_bytes, "the KV store is complete");
    if IS_CHECKED_BUILD {
        let stored = manifest.segments().map(|(segment, file)| (Some(segment), file.bytes));
        let listed = listing.segments.iter().map(|(name, bytes)| (SegmentFile::parse(name), *bytes));
        assert!(stored.eq(listed), "each segment is complete, and its path identifies it");
    }
    if listing.state_crc32c != manifest.state().crc32c {
        let reason = "the broker's temporary copy of its KV store is corrupt; check the broker's disk, and try again";
        return Err(BackupError::Rejected(reason.to_owned()));
    }
    Ok(manifest)
}

impl Transfer {
    pub(super) fn missing_bytes(&self) -> u64 {
        self.bytes.checked_sub(self.stored.bytes).expect("a transfer never shortens a file")
    }

    /// Passes the missing bytes to `write` with their positions, and checks their record batches.
    pub(super) fn run(
        self,
        source: &mut dyn Source,
        progress: &mut dyn Progress,
        mut write: impl FnMut(&[u8], u64) -> Result<(), BackupError>,
    ) -> Result<Transferred, BackupError> {
        let Self { number, segment, mut stored, bytes, is_corrupt } = self;
        let mut checker = segment.map(|segment| {
            BatchChecker::new(if stored.bytes == 0 {
                Some(segment.base_offset())
            } else {
                stored.end_offset.map(Offset)
            })
        });
        for range in pieces(stored.bytes..bytes, READ_BYTES_MAX) {
            let piece = source.read(number, range.clone())?;
            if piece.len() as u64 != range.end - range.start {
                return Err(BackupError::Rejected(format!("the broker sent an incomplete part of {}", stored.path)));
            }
            if let Some(checker) = &mut checker {
                checker.push(&piece);
            }
            write(&piece, range.start)?;
            stored.append(&piece);
            progress.advance(range.end - range.start);
        }
        assert_eq!(stored.bytes, bytes, "the checksum covers the whole file");
        stored.end_offset = checker.as_ref().and_then(|checker| checker.expected_offset).map(|offset| offset.0);
        let has_copied_corrupt_batch = checker.is_some_and(|checker| !checker.is_intact());
        Ok(Transferred { file: stored, is_corrupt: is_corrupt || has_copied_corrupt_batch })
    }

    /// Whether the broker's file starts with the bytes that the destination has.
    pub(super) fn has_same_prefix(
        &self,
        source: &mut dyn Source,
        progress: &mut dyn Progress,
    ) -> Result<bool, BackupError> {
        let mut crc = 0;
        for range in pieces(0..self.stored.bytes, CHECKSUM_BYTES_MAX) {
            let bytes = range.end - range.start;
            let len = usize::try_from(bytes).expect("a piece has at most `CHECKSUM_BYTES_MAX`");
            let piece_crc = source.checksum(self.number, range)?;
            crc = crc32c::crc32c_combine(crc, piece_crc, len);
            progress.advance(bytes);
        }
        Ok(crc == self.stored.crc32c)
    }
}
