//! The spill file: a temporary file for the keys that do not fit in memory, partitioned by hash as in a Grace hash
//! join.
//!
//! All records of a key land in one bucket, in log order, so each bucket can be deduplicated on its own. A bucket is a
//! list of blocks of equal size, and the blocks of all buckets are appended to one file.

use std::io;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use streamkeeper_base::types::Offset;
use streamkeeper_platform::budget::Reservation;
use streamkeeper_storage::disk::DiskFile;

use super::marks::BitSet;
use super::offset_map::{Entry, HashSlice, OffsetMap};
use super::output::TempFile;
use super::{CompactionError, CompactionRun, SpaceGuard};
use crate::error::LogError;
use crate::names::unfinished_path;

/// An entry holds the 128-bit hash, the 39-bit record number and the expiry flag.
pub(super) const ENTRY_BYTES: usize = 16 + TAG_BYTES;
const TAG_BYTES: usize = 5;
/// Distinguishes the file's name from those of unfinished segments.
const FILE_NUMBER: u32 = 2;
/// Target number of entries per bucket, chosen so that a bucket's map fits in the CPU cache.
const BUCKET_ENTRIES: u64 = 32 * 1024;
/// Minimum block size. Smaller blocks would cost too many system calls.
const BLOCK_BYTES_MIN: usize = 2 * 1024;
const BLOCK_BYTES_MAX: usize = 64 * 1024;

pub(super) struct Spill<'a> {
    run: &'a CompactionRun<'a>,
    guard: SpaceGuard,
    file: Arc<dyn DiskFile>,
    temp_file: TempFile,
    buckets: Vec<Bucket>,
    block_bytes: usize,
    blocks_written: u32,
    _memory: Reservation,
}

#[derive(Default)]
struct Bucket {
    /// The block number in the file and the checksum of each full block.
    blocks: Vec<(u32, u32)>,
    /// The last block, which stays in memory.
    buffer: Vec<u8>,
}

impl<'a> Spill<'a> {
    /// Creates the file for about `entries` entries, with buffers totalling `memory_bytes`.
    pub(super) fn create(run: &'a CompactionRun<'a>, entries: u64, memory_bytes: usize) -> Result<Self, LogError> {
        let preferred_count = usize::try_from(entries / BUCKET_ENTRIES).unwrap_or(usize::MAX).max(64);
        let bucket_count = preferred_count.min(memory_bytes / BLOCK_BYTES_MIN).max(2);
        let block_bytes_max = (memory_bytes / bucket_count).min(BLOCK_BYTES_MAX);
        let block_bytes = (block_bytes_max / ENTRY_BYTES).max(1) * ENTRY_BYTES;
        let mut buckets: Vec<Bucket> = std::iter::repeat_with(Bucket::default).take(bucket_count).collect();
        for bucket in &mut buckets {
            bucket.buffer.try_reserve_exact(block_bytes).map_err(|_| run.out_of_memory())?;
        }
        let guard = run.space_guard();
        let memory = run.charge(bucket_count * block_bytes);
        let (temp_file, file) = TempFile::create(run.disk(), unfinished_path(run.log.dir(), Offset(0), FILE_NUMBER))?;
        Ok(Self { run, guard, file, temp_file, buckets, block_bytes, blocks_written: 0, _memory: memory })
    }

    pub(super) fn push(
        &mut self,
        Entry { hash: [first, second], record, is_expired }: Entry,
    ) -> Result<(), CompactionError> {
        let index = usize::try_from(second % self.buckets.len() as u64).expect("an index fits in `usize`");
        let Bucket { blocks, buffer } = self.buckets.get_mut(index).expect("the index is in range");
        if buffer.len() == self.block_bytes {
            let position = u64::from(self.blocks_written) * self.block_bytes as u64;
            self.file.write_all_at(buffer, position).map_err(LogError::io("write", self.temp_file.path()))?;
            blocks.push((self.blocks_written, crc32c::crc32c(buffer)));
            self.blocks_written += 1;
            buffer.clear();
            self.run.after_write(self.block_bytes as u64, self.guard)?;
        }

        buffer.put_u64_le(first);
        buffer.put_u64_le(second);
        buffer.put_uint_le((record << 1) | u64::from(is_expired), TAG_BYTES);
        Ok(())
    }

    /// Marks the obsolete records, with a map of at most `map_bytes`, and removes the file.
    pub(super) fn deduplicate(self, map_bytes: usize, obsolete: &mut BitSet) -> Result<(), CompactionError> {
        let mut block = vec![0; self.block_bytes];
        for bucket in &self.buckets {
            let entries = (bucket.blocks.len() * self.block_bytes + bucket.buffer.len()) / ENTRY_BYTES;
            HashSlice::for_all(|slice| {
                let (mut map, _memory) = self.run.new_offset_map(entries as u64, map_bytes)?;
                for (index, crc) in &bucket.blocks {
                    self.run.before_read(block.len())?;
                    self.read(*index, *crc, &mut block).map_err(LogError::io("read", self.temp_file.path()))?;
                    let keys_fit = insert_block(&block, slice, &mut map, obsolete);
                    if !keys_fit {
                        return Ok(false);
                    }
                }
                Ok::<_, CompactionError>(insert_block(&bucket.buffer, slice, &mut map, obsolete))
            })?;
        }
        Ok(())
    }

    fn read(&self, index: u32, crc: u32, block: &mut [u8]) -> io::Result<()> {
        self.file.read_exact_at(block, u64::from(index) * self.block_bytes as u64)?;
        if crc32c::crc32c(block) == crc { Ok(()) } else { Err(io::Error::other("the temporary file is corrupt")) }
    }
}

/// Inserts the entries of a block that belong to `slice`. Returns `false` if the map is full.
fn insert_block(block: &[u8], slice: HashSlice, map: &mut OffsetMap, obsolete: &mut BitSet) -> bool {
    for entry in decode(block).filter(|entry| slice.contains(entry.hash[0])) {
        let fits = map.insert(entry, obsolete);
        if !fits {
            return false;
        }
    }
    true
}

fn decode(block: &[u8]) -> impl Iterator<Item = Entry> {
    block.chunks_exact(ENTRY_BYTES).map(|mut bytes| {
        let hash = [bytes.get_u64_le(), bytes.get_u64_le()];
        let tag = bytes.get_uint_le(TAG_BYTES);
        Entry { hash, record: tag >> 1, is_expired: tag & 1 == 1 }
    })
}
