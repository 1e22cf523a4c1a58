//! Reads and extends an index file without keeping its entries in memory.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use crc32c::{crc32c, crc32c_append, crc32c_combine};
use streamkeeper_storage::disk::{Disk, DiskFile, OpenMode};

use super::index::{self, ENTRY_BYTES, INDEX_HEADER_BYTES, IndexEntry};
use super::segment_info::SegmentInfo;

/// The most entries that a lookup reads, which is 4 KiB.
const PAGE_ENTRIES: usize = 256;

type Header = [u8; INDEX_HEADER_BYTES];

/// What a lookup needs to find one page of an index file, and to verify it.
#[derive(Clone)]
pub(super) struct Outline {
    /// The start of the segment that the file covers.
    pub(super) covered: SegmentInfo,
    pages: Vec<Page>,
}

#[derive(Clone)]
struct Page {
    first: IndexEntry,
    /// The position in the index file.
    start: u64,
    bytes: u32,
    crc: u32,
}

impl Outline {
    pub(super) fn new(covered: SegmentInfo, entries: &[IndexEntry]) -> Self {
        Self { covered, pages: Vec::new() }.extended(covered, entries)
    }

    /// The outline after an [`append`] of `entries`.
    pub(super) fn extended(mut self, covered: SegmentInfo, entries: &[IndexEntry]) -> Self {
        let mut start = self.pages.last().map_or(INDEX_HEADER_BYTES as u64, |last| last.start + u64::from(last.bytes));
        for page in entries.chunks(PAGE_ENTRIES) {
            let encoded = index::encode_entries(page);
            let bytes = u32::try_from(encoded.len()).expect("a page is small");
            self.pages.extend(page.first().map(|&first| Page { first, start, bytes, crc: crc32c(&encoded) }));
            start += u64::from(bytes);
        }
        Self { covered, ..self }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.pages.capacity() * size_of::<Page>()
    }

    /// Returns the last entry that satisfies `is_before`. Fails if the file has changed.
    pub(super) fn floor(
        &self,
        disk: &dyn Disk,
        path: &Path,
        is_before: &dyn Fn(&IndexEntry) -> bool,
    ) -> io::Result<Option<IndexEntry>> {
        let after = self.pages.partition_point(|page| is_before(&page.first));
        let Some(page) = after.checked_sub(1).and_then(|last| self.pages.get(last)) else { return Ok(None) };
        let mut bytes = vec![0; page.bytes as usize];
        disk.open(path, OpenMode::Read)?.read_exact_at(&mut bytes, page.start)?;
        if crc32c(&bytes) != page.crc {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(index::floor(&index::decode_entries(&bytes), is_before))
    }
}

/// Returns the start of the segment that an index file covers, if its header is valid.
pub(super) fn covered_by(disk: &dyn Disk, path: &Path) -> Option<SegmentInfo> {
    let mut header = [0; INDEX_HEADER_BYTES];
    disk.open(path, OpenMode::Read).ok()?.read_exact_at(&mut header, 0).ok()?;
    index::decode_header(&header).map(|(covered, _)| covered)
}

/// Writes an index file, replacing any existing one. The file is not synced, because a torn index fails its checksum
/// and is rebuilt.
pub(super) fn write(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<Arc<dyn DiskFile>> {
    let file = match disk.open(path, OpenMode::CreateNew) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            disk.remove_file(path)?;
            disk.open(path, OpenMode::CreateNew)?
        }
        opened => opened?,
    };
    if let Err(error) = file.write_all_at(bytes, 0) {
        // If the removal fails too, the checksum reveals the torn file.
        let _ = disk.remove_file(path);
        return Err(error);
    }
    Ok(file)
}

/// Adds the entries for the batches between `from` and `to`. Returns `None` if the file does not end at `from`.
pub(super) fn append(
    disk: &dyn Disk,
    path: &Path,
    from: &SegmentInfo,
    to: &SegmentInfo,
    entries: &[IndexEntry],
) -> io::Result<Option<Arc<dyn DiskFile>>> {
    if from.bytes == 0 {
        return write(disk, path, &index::encode(to, entries)).map(Some);
    }
    let Some((file, old_header, count, old_crc)) = open_at_end(disk, path, from) else { return Ok(None) };

    // A CRC is linear, so the header's part of it can be exchanged without reading the earlier entries.
    let header = index::encode_header(to, count + entries.len());
    let crc = crc32c_combine(crc32c(&old_header) ^ crc32c(&header), old_crc, count * ENTRY_BYTES);
    let mut tail = index::encode_entries(entries);
    tail.extend(crc32c_append(crc, &tail).to_be_bytes());
    file.write_all_at(&tail, (INDEX_HEADER_BYTES + count * ENTRY_BYTES) as u64)?;
    file.write_all_at(&header, 0)?;
    Ok(Some(file))
}

/// Opens a file that covers exactly `covered`. Also returns its header, its entry count and its final checksum.
fn open_at_end(disk: &dyn Disk, path: &Path, covered: &SegmentInfo) -> Option<(Arc<dyn DiskFile>, Header, usize, u32)> {
    let file = disk.open(path, OpenMode::ReadWrite).ok()?;
    let (mut header, mut crc) = ([0; INDEX_HEADER_BYTES], [0; 4]);
    file.read_exact_at(&mut header, 0).ok()?;
    let (_, count) = index::decode_header(&header).filter(|(stored, _)| stored == covered)?;
    file.read_exact_at(&mut crc, (INDEX_HEADER_BYTES + count * ENTRY_BYTES) as u64).ok()?;
    Some((file, header, count, u32::from_be_bytes(crc)))
}
