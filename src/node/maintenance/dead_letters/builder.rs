//! Builds a record batch of dead letters, with copies of the source records if the group asks for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::types::{Offset, TimestampMs, TopicName};
use streamkeeper_batch::{BatchBuilder, BatchError, BatchHeader, BatchMeta, Chunk, FieldKind, NewRecord, RecordStream};
use streamkeeper_cluster::share_partitions::{DeadLetters, RecordState};
use streamkeeper_log::{PartitionLog, ReadError, ReadLimit};
use streamkeeper_platform::budget::Budget;

use super::Failure;

/// A generous estimate of a dead letter's size, excluding the copy of its record and the topic and group names.
const LETTER_OVERHEAD_BYTES: usize = 320;
/// The memory of a header without its name and value. It also covers their lengths in the batch.
const HEADER_OVERHEAD_BYTES: usize = 48;

/// A record batch of dead letters.
pub(super) struct DeadLetterBatch {
    /// The source records that the batch includes.
    pub(super) letters: DeadLetters,
    pub(super) meta: BatchMeta,
    pub(super) batch: Bytes,
    /// Why a dead letter lacks the copy of a record that is still in the log, if one does.
    pub(super) omission: Option<String>,
}

/// Builds one batch of dead letters, using blocking reads.
pub(super) struct DeadLetterBuilder {
    pub(super) source_topic: TopicName,
    /// The source log, if the records are to be copied.
    pub(super) log: Option<Arc<PartitionLog>>,
    /// The maximum total size of the batch's records.
    pub(super) bytes_max: usize,
    pub(super) memory: Budget,
    pub(super) now: TimestampMs,
}

/// A record's key, value and headers.
#[derive(Default)]
struct Content {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
    headers: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    bytes: usize,
}

/// The copies from one source batch.
#[derive(Default)]
struct Copies {
    by_offset: BTreeMap<i64, Content>,
    /// The offset at which the next read is needed.
    end: i64,
    omission: Option<String>,
}

impl DeadLetterBuilder {
    /// Builds a batch of as many dead letters as fit. If a source record is deleted or too large, its dead letter only
    /// refers to it.
    pub(super) fn build_batch(&self, mut letters: DeadLetters) -> Result<DeadLetterBatch, Failure> {
        let not_copied = |error: BatchError| Failure::NotCopied(error.to_string());
        let mut builder = BatchBuilder::new();
        let mut copies = Copies::default();
        let mut count = 0;
        for (offset, state) in &letters.records {
            if *offset >= copies.end {
                self.read_source_batch(*offset, &letters, &mut copies)?;
            }
            let content = copies.by_offset.remove(offset).unwrap_or_default();
            if count > 0 && builder.records_len() + content.bytes > self.content_bytes_max(&letters) {
                break;
            }

            let origin = self.origin_headers(&letters, *offset, *state);
            // A record that was once a dead letter has these headers already, with values that no longer apply.
            let kept = content.headers.iter().filter(|(name, _)| origin.iter().all(|(own, _)| own.as_bytes() != name));
            let kept = kept.map(|(name, value)| (name.as_slice(), value.as_deref()));
            let origin_bytes = origin.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
            let headers: Vec<_> = kept.chain(origin_bytes).collect();
            let (key, value) = (content.key.as_deref(), content.value.as_deref());
            builder.push(&NewRecord { timestamp: self.now, key, value, headers: &headers }).map_err(not_copied)?;
            count += 1;
        }

        letters.records.truncate(count);
        let batch = builder.build().map_err(not_copied)?.freeze();
        let meta = BatchMeta::from(&BatchHeader::parse(&batch).map_err(not_copied)?);
        Ok(DeadLetterBatch { letters, meta, batch, omission: copies.omission })
    }

    /// The size of the largest copy that fits into a batch.
    fn content_bytes_max(&self, letters: &DeadLetters) -> usize {
        self.bytes_max.saturating_sub(LETTER_OVERHEAD_BYTES + self.source_topic.len() + letters.group.len())
    }

    /// The header names and values match those in Kafka's dead-letter topics.
    fn origin_headers(&self, letters: &DeadLetters, offset: i64, state: RecordState) -> [(&'static str, String); 6] {
        let (delivery_count, cause) = match state {
            RecordState::Rejected(count) => (count, "Offset rejected by client."),
            RecordState::Exhausted(count) => (count, "Offset delivery count exceeded the threshold."),
            RecordState::Available(_) | RecordState::Done => unreachable!("only archived records have dead letters"),
        };
        [
            ("__dlq.errors.topic", self.source_topic.to_string()),
            ("__dlq.errors.partition", letters.partition.partition.to_string()),
            ("__dlq.errors.offset", offset.to_string()),
            ("__dlq.errors.group", letters.group.to_string()),
            ("__dlq.errors.delivery.count", delivery_count.to_string()),
            ("__dlq.errors.message", cause.to_owned()),
        ]
    }

    /// Reads the source batch that contains `offset`, and copies the records of `letters` from there on. It copies
    /// nothing if copying is disabled or the batch has been deleted.
    fn read_source_batch(&self, offset: i64, letters: &DeadLetters, copies: &mut Copies) -> Result<(), Failure> {
        let Some(log) = &self.log else { return Ok(()) };
        let one_batch = ReadLimit { max_bytes: 0, at_least_one: true, allow_partial: false };
        let read = match log.read(Offset(offset), one_batch, Offset(i64::MAX)) {
            Ok(read) => read,
            Err(ReadError::OffsetOutOfRange(_) | ReadError::Deleted) => return Ok(()),
            Err(ReadError::Log(error)) => return Err(Failure::NotCopied(error.to_string())),
        };
        copies.end = read.next_offset.0;
        // No retry would decode this batch.
        if let Err(error) = self.copy_records(&read.bytes, offset, letters, copies) {
            copies.omission = Some(format!("{} cannot be decoded: {error}", self.position(letters, offset)));
        }
        Ok(())
    }

    /// Copies the records of `letters` from offset `from` on. Stops early once they fill a batch.
    fn copy_records(
        &self,
        batch: &[u8],
        from: i64,
        letters: &DeadLetters,
        copies: &mut Copies,
    ) -> Result<(), BatchError> {
        // Compaction may have removed all records from `from` on.
        if batch.is_empty() {
            return Ok(());
        }
        let header = BatchHeader::parse(batch)?;
        if header.attributes.is_control() {
            return Ok(());
        }

        let bytes_max = self.content_bytes_max(letters);
        let mut records = RecordStream::new(&header, batch, &self.memory)?;
        let mut copied_bytes = 0;
        loop {
            let mut content = Content::default();
            let Some(record) = records.next(|chunk| content.add(chunk, bytes_max))? else { return Ok(()) };
            let offset = record.offset.0;
            if offset < from || letters.records.binary_search_by_key(&offset, |(offset, _)| *offset).is_err() {
                continue;
            }
            if content.bytes > bytes_max {
                copies.omission = Some(format!(
                    "{} has {} bytes, and only {bytes_max} fit the memory limit and the dead-letter topic's \
                     max.message.bytes",
                    self.position(letters, offset),
                    content.bytes
                ));
                continue;
            }
            copied_bytes += content.bytes;
            copies.by_offset.insert(offset, content);
            if copied_bytes > bytes_max {
                copies.end = offset + 1;
                return Ok(());
            }
        }
    }

    fn position(&self, letters: &DeadLetters, offset: i64) -> String {
        format!("offset {offset} of {}-{}", self.source_topic, letters.partition.partition)
    }
}

impl Content {
    /// Adds a chunk of the record. Beyond `bytes_max`, the chunk is only counted.
    fn add(&mut self, chunk: Chunk<'_>, bytes_max: usize) {
        let starts_header = chunk.kind == FieldKind::HeaderKey && chunk.is_first;
        self.bytes += chunk.bytes.len() + usize::from(starts_header) * HEADER_OVERHEAD_BYTES;
        if self.bytes > bytes_max {
            return;
        }
        if starts_header {
            self.headers.push((Vec::new(), None));
        }
        let field = match (chunk.kind, self.headers.last_mut()) {
            (FieldKind::Key, _) => self.key.get_or_insert_default(),
            (FieldKind::Value, _) => self.value.get_or_insert_default(),
            (FieldKind::HeaderKey, Some((name, _))) => name,
            (FieldKind::HeaderValue, Some((_, value))) => value.get_or_insert_default(),
            (FieldKind::HeaderKey | FieldKind::HeaderValue, None) => return,
        };
        field.extend_from_slice(chunk.bytes);
    }
}
