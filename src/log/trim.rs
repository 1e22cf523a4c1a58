//! Trimming: frees the expired beginning of a log's first segment when disk space is low.
//!
//! Retention deletes whole segments, so a segment much larger than `retention.bytes` could fill the disk permanently.
//! Trimming advances the log start offset into the segment, rolls the segment, and copies the batches from that offset
//! on to a new segment.
//!
//! The copy is an ordinary segment. It gets its final name only after it has been synced and the log start offset has
//! been checkpointed. Recovery keeps the last segment that begins at or before the log start offset, so it uses the
//! copy if that exists and the original otherwise.

use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{ExpiryTime, Offset, TimestampMs};
use streamkeeper_storage::disk::OpenMode;

use super::batch::BatchSpan;
use super::cursor::BatchCursor;
use super::error::LogError;
use super::index::{self, DEFAULT_INTERVAL_BYTES, IndexEntry};
use super::index_file;
use super::names::{FileKind, unfinished_path};
use super::partition::PartitionLog;
use super::retention::Retention;
use super::segment::Segment;
use super::segment_info::SegmentInfo;

/// Minimum number of freed bytes that justifies a copy.
const FREED_BYTES_MIN: u64 = 16 * 1024;
/// The copy is written in chunks of this size.
const WRITE_BYTES: usize = 256 * 1024;
/// The number in the copy's temporary file name. Compaction never uses it.
const FILE_NUMBER: u32 = u32::MAX;

/// The next step towards a trimmed segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrimStep {
    /// Advance the log start offset to this offset.
    RaiseLogStart(Offset),
    /// Roll the active segment, which has this base offset.
    Roll(Offset),
    /// Call [`PartitionLog::trim`], which will write this many bytes.
    Copy(u64),
}

/// Why a segment was not trimmed. The log is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum TrimError {
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("interrupted")]
    Interrupted,
}

impl PartitionLog {
    /// Returns the next step, or `None` if there is nothing to do yet. Trimming must free at least `FREED_BYTES_MIN`,
    /// and at least `1 / copy_factor` of the bytes that it copies. May read from the disk.
    pub fn trim_step(
        &self,
        retention: Retention,
        now: ExpiryTime,
        copy_factor: u64,
    ) -> Result<Option<TrimStep>, LogError> {
        let bounds = self.bounds();
        let Some(segment) = self.trimmable_segment(bounds.log_start) else { return Ok(None) };
        let info = segment.info();
        let is_worthwhile = |freed: u64| freed >= FREED_BYTES_MIN.max(info.bytes.saturating_sub(freed) / copy_factor);
        if bounds.log_start > info.base_offset {
            let (position, first) = self.cursor_near(&segment, bounds.log_start)?.find(bounds.log_start)?;
            if is_worthwhile(position) {
                if !segment.is_closed() {
                    return Ok(Some(TrimStep::Roll(info.base_offset)));
                }
                let is_start_durable = first.base_offset <= self.checkpointed_start();
                let is_ready = is_start_durable && info.next_offset <= self.checkpointed_end();
                if !is_ready {
                    return Ok(None);
                }
                return Ok(Some(TrimStep::Copy(info.bytes.saturating_sub(position))));
            }
        }

        let expired_bytes = self.expired_bytes(&segment, retention, now)?;
        if !is_worthwhile(expired_bytes) {
            return Ok(None);
        }

        // Only whole batches are freed, so check again at the batch boundary.
        let Some((position, first_kept)) = self.batch_at(&segment, expired_bytes)? else { return Ok(None) };
        let new_start = first_kept.base_offset;
        let is_readable = bounds.log_start < new_start && new_start <= bounds.high_watermark;
        if !is_worthwhile(position) || !is_readable {
            return Ok(None);
        }
        Ok(Some(TrimStep::RaiseLogStart(new_start)))
    }

    /// Replaces the first segment with a copy that omits the batches below the checkpointed log start offset. May block
    /// for a long time.
    ///
    /// `proceed` is called with the size of each chunk written, and with 0 before each read. It interrupts the copy by
    /// returning `false`.
    pub fn trim(&self, proceed: &dyn Fn(usize) -> bool) -> Result<(), TrimError> {
        let start = self.checkpointed_start();
        let Some(original) = self.trimmable_segment(start) else { return Ok(()) };
        let is_stable = original.is_closed() && original.info().next_offset <= self.checkpointed_end();
        if !is_stable {
            return Ok(());
        }

        let (_, first_kept) = self.cursor_near(&original, start)?.find(start)?;
        let base_offset = first_kept.base_offset;
        if base_offset == original.base_offset() {
            return Ok(());
        }

        let temp_path = unfinished_path(self.dir(), base_offset, FILE_NUMBER);
        let copy_name = SegmentInfo::empty(base_offset).name();
        let result = match self.copy_from(&original, base_offset, &temp_path, proceed) {
            Ok((info, entries)) => self.install_copy(&original, &temp_path, info, &entries),
            Err(error) => Err(error),
        };

        let obsolete = match result {
            Ok(()) => vec![original.log_path(self.dir()), original.index_path(self.dir())],
            Err(_) => {
                vec![temp_path, copy_name.path(self.dir(), FileKind::Log), copy_name.path(self.dir(), FileKind::Index)]
            }
        };
        for path in obsolete {
            // Some of these files may not exist. Recovery removes any that cannot be removed now.
            let _ = self.location().shared.disk.remove_file(&path);
        }
        result
    }

    /// Gives the synced copy at `temp_path` its final name, and puts it in the place of `original`.
    fn install_copy(
        &self,
        original: &Segment,
        temp_path: &Path,
        info: SegmentInfo,
        entries: &[IndexEntry],
    ) -> Result<(), TrimError> {
        let shared = self.location().shared;
        let path = info.name().path(self.dir(), FileKind::Log);
        let index_path = info.name().path(self.dir(), FileKind::Index);
        // Ignore errors, because a missing or torn index is rebuilt on demand.
        let _ = index_file::write(&*shared.disk, &index_path, &index::encode(&info, entries));
        shared.disk.rename(temp_path, &path).map_err(LogError::io("rename", temp_path))?;
        shared.disk.sync_dir(self.dir()).map_err(LogError::io("sync", self.dir()))?;

        let is_replaced = self.replace_first_segment(original, Arc::new(Segment::closed(shared.new_id(), info)));
        if is_replaced { Ok(()) } else { Err(TrimError::Interrupted) }
    }

    /// The log's first segment, if it contains `offset` and has never been compacted.
    fn trimmable_segment(&self, offset: Offset) -> Option<Arc<Segment>> {
        let segment = self.segments().into_iter().next()?;
        let info = segment.info();
        let contains_offset = (info.base_offset..info.next_offset).contains(&offset);
        if contains_offset && !info.is_compacted() { Some(segment) } else { None }
    }

    /// The number of bytes at the start of the first segment that retention allows to be deleted.
    fn expired_bytes(&self, segment: &Segment, retention: Retention, now: ExpiryTime) -> Result<u64, LogError> {
        let by_size = retention.bytes.map_or(0, |bytes| self.size_bytes().saturating_sub(bytes));
        let Some(retention_ms) = retention.ms else { return Ok(by_size) };

        let first_timestamp = segment.info().first_timestamp;
        let oldest_kept = now.since(first_timestamp).0.saturating_sub(retention_ms);
        let is_first_batch_expired = (0..oldest_kept).contains(&first_timestamp.0);
        if !is_first_batch_expired {
            return Ok(by_size);
        }
        let by_time = segment.floor_of_timestamp(self.location(), TimestampMs(oldest_kept))?.position;
        Ok(by_size.max(by_time.into()))
    }

    /// Returns the start position and span of the batch that contains the byte at `position`.
    fn batch_at(&self, segment: &Segment, position: u64) -> Result<Option<(u64, BatchSpan)>, LogError> {
        let entry = segment.floor_of_position(self.location(), position)?;
        let mut cursor = self.cursor_at(segment, entry)?;
        loop {
            let batch = cursor.next()?;
            if batch.is_none() || cursor.position() > position {
                return Ok(batch);
            }
        }
    }

    /// Writes the batches of `original` from `base_offset` on to a new file at `path`, and syncs it.
    fn copy_from(
        &self,
        original: &Segment,
        base_offset: Offset,
        path: &Path,
        proceed: &dyn Fn(usize) -> bool,
    ) -> Result<(SegmentInfo, Vec<IndexEntry>), TrimError> {
        let disk = &*self.location().shared.disk;
        let mut batches = BatchCursor::open_whole(disk, &original.log_path(self.dir()), &original.info())?;
        let file = disk.open(path, OpenMode::CreateNew).map_err(LogError::io("create", path))?;
        let mut info = SegmentInfo::empty(base_offset);
        let mut entries = Vec::new();
        let mut pending = Vec::new();
        let end = original.info().next_offset;
        let before_read = |_| if proceed(0) { Ok(()) } else { Err(TrimError::Interrupted) };
        while let Some(batch) = batches.next_batch(&before_read)? {
            if batch.span.base_offset < base_offset {
                continue;
            }
            index::note_batch(&mut entries, &info, &batch.span, DEFAULT_INTERVAL_BYTES);
            info.add(&batch.span);
            pending.extend_from_slice(batch.bytes);
            if pending.len() >= WRITE_BYTES || info.next_offset == end {
                file.write_all_at(&pending, info.bytes - pending.len() as u64).map_err(LogError::io("write", path))?;
                let may_proceed = proceed(pending.len());
                if !may_proceed {
                    return Err(TrimError::Interrupted);
                }
                pending.clear();
            }
        }

        if let Some(modified) = batches.modified() {
            // Retention uses the modification time for records without a timestamp. If setting it fails, they are only
            // retained longer.
            let _ = file.set_modified(modified);
        }
        file.sync_data().map_err(LogError::io("sync", path))?;
        Ok((info, entries))
    }
}
