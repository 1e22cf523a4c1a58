//! Reads the topics, groups and committed records of a backup in place, without restoring it.

use std::collections::VecDeque;
use std::io::{BufReader, Read};
use std::ops::Range;

use streamkeeper_base::types::{Offset, TopicPartition};
use streamkeeper_batch::{BatchError, BatchHeader, Compression, RecordIter, TimestampType, records};
use streamkeeper_client::records::{BATCH_BYTES_MAX, Record};
use streamkeeper_log::{IntactBatch, IntactBatches};
use streamkeeper_storage::disk::shell_path;
use streamkeeper_storage::store::exported_entries;

use super::contents::{BackupContents, StoredPartition, StoredTopic};
use super::directory::BackupDir;
use super::manifest::{Manifest, StoredFile};
use super::verify::check_file;
use super::{BackupError, Progress};

impl BackupDir {
    /// Verifies and opens a backup's KV store.
    pub(super) fn read_state(
        &self,
        manifest: &Manifest,
        progress: &mut dyn Progress,
    ) -> Result<impl Read + use<>, BackupError> {
        let state = manifest.state();
        progress.begin("verifying", Some(state.bytes));
        if let Some(problem) = check_file(self, &state.path, &[(state, manifest.number)], progress) {
            return Err(BackupError::Rejected(format!(
                "{problem}; run `streamkeeper verify {}` to find an intact backup, and select it with --number",
                shell_path(self.path())
            )));
        }
        let input = self.read(&state.path).map_err(BackupError::io("open", &self.path().join(&state.path)))?;
        Ok(input.take(state.bytes))
    }

    /// The topics and groups of a backup. `filter` selects the committed offsets to load, by group and topic.
    pub fn contents(
        &self,
        manifest: &Manifest,
        filter: &dyn Fn(&str, &str) -> bool,
        progress: &mut dyn Progress,
    ) -> Result<BackupContents, BackupError> {
        let mut contents = BackupContents::default();
        let path = self.path().join(&manifest.state().path);
        let state = self.read_state(manifest, progress)?;
        for entry in exported_entries(BufReader::new(state)) {
            let (key, value) = entry.map_err(BackupError::io("read", &path))?;
            contents.load(&key, &value, filter)?;
        }
        Ok(contents)
    }
}

/// Reads the records of one partition that a `read_committed` consumer would get. Unreadable records are skipped.
pub(crate) struct CommittedRecords<'a> {
    dir: &'a BackupDir,
    stored: Option<&'a StoredPartition>,
    /// The segments that have not been opened yet, with their base offsets.
    segments: VecDeque<(Offset, &'a StoredFile)>,
    batches: Option<IntactBatches>,
    /// The offsets that have not been read yet.
    remaining: Range<Offset>,
    /// The offsets that were skipped so far.
    pub(crate) lost: Vec<Range<Offset>>,
    /// The offsets that an earlier read has skipped. If it is set, skipping others is an error.
    pub(crate) known_lost: Option<&'a [Range<Offset>]>,
}

/// The committed records of one batch.
#[derive(Default)]
pub(crate) struct CommittedBatch {
    pub(crate) records: Vec<(Offset, Record)>,
    pub(crate) codec: Compression,
    /// Whether the broker has set the timestamps.
    pub(crate) has_append_time: bool,
    /// The stored batch, if its payload has exactly these records and timestamps, at consecutive offsets.
    pub(crate) stored: Option<Vec<u8>>,
}

impl<'a> CommittedRecords<'a> {
    pub(crate) fn new(dir: &'a BackupDir, manifest: &'a Manifest, topic: &'a StoredTopic, index: i32) -> Self {
        let partition = TopicPartition { topic_id: topic.id, partition: index };
        let stored = topic.partitions.get(&index);
        let files = manifest.partition_segments(partition);
        let mut segments: Vec<_> = files.map(|(segment, file)| (segment.base_offset(), file)).collect();
        segments.sort_by_key(|(base_offset, _)| *base_offset);
        let remaining = stored.map(|stored| stored.offsets.clone()).unwrap_or_default();
        Self { dir, stored, segments: segments.into(), batches: None, remaining, lost: Vec::new(), known_lost: None }
    }

    /// Returns the next batch that has committed records, or `None` at the end of the partition.
    pub(crate) fn next_batch(&mut self) -> Result<Option<CommittedBatch>, BackupError> {
        while let Some((offsets, batch)) = self.read_batch()? {
            self.skip_to(offsets.start);
            let Ok(batch) = self.decode(batch) else {
                self.skip_to(offsets.end);
                continue;
            };
            self.remaining.start = self.remaining.start.max(offsets.end);
            if !batch.records.is_empty() {
                return self.check_losses().map(|()| Some(batch));
            }
        }
        self.skip_to(self.remaining.end);
        self.check_losses().map(|()| None)
    }

    fn check_losses(&self) -> Result<(), BackupError> {
        let Some(known) = self.known_lost else { return Ok(()) };
        let passed = known.partition_point(|offsets| offsets.start < self.remaining.start);
        if known.get(..passed) == Some(&self.lost) {
            return Ok(());
        }
        let path = shell_path(self.dir.path());
        Err(BackupError::Rejected(format!(
            "the backup's files have changed or become unreadable since they were checked; run `streamkeeper verify {path}`"
        )))
    }

    /// Records the unread offsets before `offset` as lost.
    fn skip_to(&mut self, offset: Offset) {
        if self.remaining.start < offset {
            self.lost.push(self.remaining.start..offset);
            self.remaining.start = offset;
        }
    }

    fn read_batch(&mut self) -> Result<Option<IntactBatch>, BackupError> {
        loop {
            if let Some(batches) = &mut self.batches
                && let Some(batch) = batches.next()?
            {
                return Ok(Some(batch));
            }
            self.batches = None;
            let Some((base_offset, file)) = self.segments.pop_front() else { return Ok(None) };
            let end = self.segments.front().map_or(self.remaining.end, |(next, _)| *next);
            let path = self.dir.path().join(&file.path);
            if end > self.remaining.start
                && let Some(opened) = self.dir.open_leniently(&file.path).map_err(BackupError::io("open", &path))?
            {
                self.batches = Some(IntactBatches::of(opened, path, file.bytes, base_offset..end)?);
            }
        }
    }

    fn decode(&self, batch: Vec<u8>) -> Result<CommittedBatch, BatchError> {
        let header = BatchHeader::parse(&batch)?;
        let is_committed = !header.attributes.is_transactional()
            || self.stored.is_some_and(|stored| stored.is_committed(header.producer_id, header.base_offset));
        if header.attributes.is_control() || !is_committed {
            return Ok(CommittedBatch::default());
        }

        let mut decoded = Vec::new();
        let record_bytes = records(&header, &batch, BATCH_BYTES_MAX)?;
        for record in RecordIter::new(&header, &record_bytes) {
            let record = record?;
            let offset = Offset(header.base_offset.0 + i64::from(record.offset_delta));
            if offset >= self.remaining.start {
                decoded.push((offset, Record::from(&record)));
            }
        }
        let has_append_time = header.attributes.timestamp_type() == TimestampType::LogAppendTime;
        let is_whole = i64::try_from(decoded.len()) == Ok(i64::from(header.last_offset_delta) + 1);
        let stored = (is_whole && !has_append_time).then_some(batch);
        Ok(CommittedBatch { records: decoded, codec: header.attributes.compression()?, has_append_time, stored })
    }
}
