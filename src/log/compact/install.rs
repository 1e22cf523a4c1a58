//! Swaps compacted segments into the log, in an order that leaves a consistent log after a crash at any step. The steps
//! are specified in `migrations/logs.md`.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use streamkeeper_storage::disk::OpenMode;

use super::output::{OutputSegment, TempFile};
use super::{CompactionError, CompactionRun};
use crate::cursor::BatchCursor;
use crate::error::LogError;
use crate::index::{self, IndexEntry};
use crate::index_file;
use crate::names::{FileKind, SegmentName};
use crate::segment::Segment;
use crate::segment_info::SegmentInfo;

impl CompactionRun<'_> {
    /// Adds `output` to the log and returns the output's size. Without a `prefix`, the output replaces entire segments.
    /// With a `prefix`, it replaces the rest of that segment. A reader that has a removed file open can keep reading.
    pub(super) fn install(
        &self,
        mut output: OutputSegment,
        prefix: Option<(&SegmentInfo, &[IndexEntry])>,
    ) -> Result<u64, CompactionError> {
        output.flush()?;
        self.count_written(output.take_written_bytes());
        let (finished, mut log_file) = output.finish()?;
        let info = finished.info;
        // The segment that is being split consists of the prefix and the output's offsets.
        let original_of = |prefix: &SegmentInfo| SegmentInfo { next_offset: info.next_offset, ..*prefix };
        if let Some((prefix, _)) = prefix {
            // Recovery could pick a file that the segment has superseded instead of one of its pieces.
            let original = original_of(prefix);
            let offsets = original.base_offset..original.next_offset;
            let mut files = self.segment_files()?;
            files.retain(|name| *name != original.name() && offsets.contains(&name.base_offset));
            self.remove_leftovers(&files)?;
        }

        let mut index_file = TempFile::adopt(self.disk(), self.path_of(&info, FileKind::Index));
        self.write_index(&info, &finished.entries)?;
        log_file.rename(self.path_of(&info, FileKind::Log))?;
        self.sync_directory()?;
        let keep_files = || {
            log_file.keep();
            index_file.keep();
        };

        match prefix {
            None => self.replace(&info, keep_files)?,
            Some((prefix, entries)) => {
                self.rename(&original_of(prefix), &[*prefix, info], keep_files)?;
                self.truncate(prefix)?;
                self.write_optional_index(prefix, entries);
            }
        }
        Ok(info.bytes)
    }

    /// Renames a segment that has nothing to remove, so that its name marks it as compacted.
    pub(super) fn mark_compacted(&self, old: &SegmentInfo) -> Result<(), CompactionError> {
        let path = self.path_of(old, FileKind::Log);
        let mut cursor = BatchCursor::open(&**self.disk(), &path, old.base_offset, old.bytes)?;
        let mut info = SegmentInfo { compactions: 1, ..SegmentInfo::empty(old.base_offset) };
        let mut entries = Vec::new();
        let interval = self.index_interval(old.bytes);
        while let Some((_, span)) = cursor.next()? {
            index::note_batch(&mut entries, &info, &span, interval);
            info.add(&span);
        }
        self.rename(old, &[info], || ())?;
        self.write_optional_index(&info, &entries);
        Ok(())
    }

    /// Replaces the segments that `new` covers and removes their files. Calls `keep_files` once readers may use `new`.
    fn replace(&self, new: &SegmentInfo, keep_files: impl FnOnce()) -> Result<(), CompactionError> {
        let replacement = self.log.begin_replacement();
        let replaced = replacement.commit(self.segments_of(&[*new])).ok_or(CompactionError::Aborted)?;
        keep_files();
        self.log.with_tail(|tail| tail.forget_below(new.next_offset));
        for segment in replaced {
            self.remove_files(&segment.info());
        }
        Ok(())
    }

    /// Replaces `old` with the `new` segments, the first of which takes over the old file. Calls `keep_files` once the
    /// log depends on the files of the other new segments.
    fn rename(&self, old: &SegmentInfo, new: &[SegmentInfo], keep_files: impl FnOnce()) -> Result<(), CompactionError> {
        let first = new.first().expect("a segment is replaced by at least one");
        let from = self.path_of(old, FileKind::Log);
        let to = self.path_of(first, FileKind::Log);
        let replacement = self.log.begin_replacement();
        let mut sync_result = Ok(());
        if from != to {
            if let Err(error) = self.disk().rename(&from, &to) {
                // The rename may have taken effect, and recovery then needs the other files.
                keep_files();
                // If this fails too, the next compaction repeats it.
                let _ = self.undo_rename(old);
                return Err(LogError::io("rename", &from)(error).into());
            }
            // Commit the replacement even if the sync fails, because the file already has its new name.
            sync_result = self.sync_directory();
        }

        let is_committed = replacement.commit(self.segments_of(new)).is_some();
        if !is_committed {
            if from != to {
                // Retention dropped the segment in the meantime. It only knows the file's old name, so remove the
                // renamed file here.
                self.remove_files(first);
            }
            return Err(CompactionError::Aborted);
        }

        keep_files();
        self.log.with_tail(|tail| tail.forget_below(old.next_offset));
        self.remove(&self.path_of(old, FileKind::Index));
        Ok(sync_result?)
    }

    /// Gives a segment's file its name back, if a rename has taken effect although it has failed.
    fn undo_rename(&self, segment: &SegmentInfo) -> Result<(), LogError> {
        let dir = self.log.dir();
        let entries = self.disk().list(dir).map_err(LogError::io("list", dir))?;
        let files = entries.iter().filter_map(|entry| Some((SegmentName::parse(&entry.name)?, entry.len)));
        let files: Vec<_> = files
            .filter(|((name, kind), _)| *kind == FileKind::Log && name.base_offset == segment.base_offset)
            .collect();
        // A rename keeps the base offset and the length, and can only lower the end offset.
        let is_renamed = |name: SegmentName| {
            name != segment.name() && name.compacted.is_some_and(|range| range.next_offset <= segment.next_offset)
        };
        match files[..] {
            [((name, _), bytes)] if is_renamed(name) && bytes >= segment.bytes => {
                let path = name.path(dir, FileKind::Log);
                self.disk()
                    .rename(&path, &self.path_of(segment, FileKind::Log))
                    .map_err(LogError::io("rename", &path))?;
                self.sync_directory()
            }
            _ => Ok(()),
        }
    }

    fn truncate(&self, prefix: &SegmentInfo) -> Result<(), LogError> {
        let path = self.path_of(prefix, FileKind::Log);
        let file = self.disk().open(&path, OpenMode::ReadWrite).map_err(LogError::io("open", &path))?;
        let modified = file.modified();
        file.set_len(prefix.bytes).map_err(LogError::io("truncate", &path))?;
        // Retention uses the modification time for records without a timestamp. If restoring it fails, they are only
        // retained longer.
        if let Ok(time) = modified {
            let _ = file.set_modified(time);
        }
        file.sync_data().map_err(LogError::io("sync", &path))
    }

    /// Removes the compacted segments that an earlier compaction failed to delete. Recovery could pick such a file
    /// instead of the segments that this compaction writes.
    pub(super) fn remove_stale_segments(&self) -> Result<(), LogError> {
        let live = self.log.segment_infos();
        let Some(first) = live.first() else { return Ok(()) };
        let mut files = self.segment_files()?;
        if let Some(missing) = live.iter().find(|info| !files.contains(&info.name())) {
            self.undo_rename(missing)?;
            files = self.segment_files()?;
        }
        let missing: Vec<_> = live.iter().filter(|info| !files.remove(&info.name())).collect();
        // Retention may still be deleting the files before the first segment.
        files.retain(|name| name.compacted.is_some_and(|range| range.next_offset > first.base_offset));
        // Such a file may have the only copy of a missing segment's records.
        if let Some(info) = missing.first()
            && files.iter().filter_map(|name| name.compacted).any(|range| range.next_offset > info.base_offset)
        {
            let reason = io::Error::other("another file may have its records; restart the broker");
            return Err(LogError::io("find", &self.path_of(info, FileKind::Log))(reason));
        }
        self.remove_leftovers(&files)
    }

    fn segment_files(&self) -> Result<BTreeSet<SegmentName>, LogError> {
        let entries = self.disk().list(self.log.dir()).map_err(LogError::io("list", self.log.dir()))?;
        let names = entries.iter().filter_map(|entry| SegmentName::parse(&entry.name));
        Ok(names.filter(|(_, kind)| *kind == FileKind::Log).map(|(name, _)| name).collect())
    }

    fn remove_leftovers(&self, names: &BTreeSet<SegmentName>) -> Result<(), LogError> {
        for name in names {
            let path = name.path(self.log.dir(), FileKind::Log);
            self.disk().remove_file(&path).map_err(LogError::io("remove", &path))?;
        }
        if names.is_empty() { Ok(()) } else { self.sync_directory() }
    }

    fn write_index(&self, info: &SegmentInfo, entries: &[IndexEntry]) -> Result<(), LogError> {
        let path = self.path_of(info, FileKind::Index);
        let bytes = index::encode(info, entries);
        let file = index_file::write(&**self.disk(), &path, &bytes);
        file.and_then(|file| file.sync_data()).map_err(LogError::io("write", &path))?;
        self.count_written(bytes.len() as u64);
        Ok(())
    }

    /// Writes the index of a segment that is already in the log, if there is disk space for it. Errors are ignored,
    /// because a missing index is rebuilt when a reader needs it.
    fn write_optional_index(&self, info: &SegmentInfo, entries: &[IndexEntry]) {
        if size_of_val(entries) as u64 > self.space_guard().limit() {
            return;
        }
        if self.write_index(info, entries).is_err() {
            self.remove(&self.path_of(info, FileKind::Index));
        }
    }

    fn segments_of(&self, infos: &[SegmentInfo]) -> Vec<Arc<Segment>> {
        let shared = self.log.location().shared;
        infos.iter().map(|info| Arc::new(Segment::closed(shared.new_id(), *info))).collect()
    }

    fn remove_files(&self, info: &SegmentInfo) {
        self.remove(&self.path_of(info, FileKind::Log));
        self.remove(&self.path_of(info, FileKind::Index));
    }

    /// Removes a file, ignoring errors. The file may not exist, and recovery removes any that is left.
    fn remove(&self, path: &Path) {
        let _ = self.disk().remove_file(path);
    }

    pub(super) fn sync_directory(&self) -> Result<(), LogError> {
        self.disk().sync_dir(self.log.dir()).map_err(LogError::io("sync", self.log.dir()))
    }
}
