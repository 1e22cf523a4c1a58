//! Writes the rejected and undeliverable records of share groups to their dead-letter topics (KIP-1191).
//!
//! The share partition state machine selects the records. This task reads them from the log and submits them to the
//! engine as a record batch.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::BytesMut;
use streamkeeper_base::config::{GroupConfig, TopicConfig};
use streamkeeper_base::memory::Budget;
use streamkeeper_base::types::{GroupId, Offset, TimestampMs, TopicImage, TopicName, TopicPartition};
use streamkeeper_protocol::batch::{
    BatchBuilder, BatchError, BatchHeader, BatchMeta, FieldKind, NewRecord, RecordStream,
};
use streamkeeper_state::share_partitions::{DeadLetters, RecordState};
use streamkeeper_state::{metadata, partitions};
use streamkeeper_storage::log::{PartitionLog, ReadError, ReadLimit};

use crate::blocking::run_blocking;
use crate::{Call, Handle, Input, Unavailable};

/// The topic config that allows a topic to receive dead letters.
const DLQ_ENABLE_CONFIG: &str = "errors.deadletterqueue.group.enable";
/// The delay before retrying a rejected write, for example on a full disk.
const RETRY_MS: i64 = 1_000;
/// Minimum interval between warnings about dead letters that cannot be written.
const WARNING_INTERVAL_MS: i64 = 60_000;
/// A generous estimate of a dead letter's size, excluding its key, its value and the topic and group names.
const LETTER_OVERHEAD_BYTES: usize = 320;
/// The maximum batch size, even if the topic allows more.
const BATCH_BYTES_MAX: usize = 64 << 20;

/// How many copies of the keys and values are in memory while a batch is built.
const COPIES: usize = 4;

/// Runs until the runtime has stopped.
pub(crate) async fn run(handle: &Handle) {
    let mut next_warning = TimestampMs(i64::MIN);
    loop {
        match write_next(handle, &mut next_warning).await {
            Ok(()) => {}
            Err(
                Unavailable::LowDiskSpace(_) | Unavailable::TooLarge(_) | Unavailable::NoMemory | Unavailable::Panicked,
            ) => {
                handle.sleep_until(handle.now().plus_ms(RETRY_MS)).await;
            }
            Err(Unavailable::Stopping | Unavailable::Failed) => return,
        }
    }
}

async fn write_next(handle: &Handle, next_warning: &mut TimestampMs) -> Result<(), Unavailable> {
    let pending = handle.call(Call::next_dead_letters).await?;
    let Some(letters) = pending else { return Ok(()) };
    if let Some(low_space) = handle.low_disk_space() {
        return Err(Unavailable::LowDiskSpace(low_space));
    }

    let image = handle.image();
    let config = GroupConfig::from_metadata(handle.config(), &image, &letters.group);
    let lookup = dead_letter_topic(handle, &letters.group, &config.errors_deadletterqueue_topic_name).await?;
    let topic = match lookup {
        Ok(topic) => topic,
        Err(reason) => {
            if handle.now() >= *next_warning {
                *next_warning = handle.now().plus_ms(WARNING_INTERVAL_MS);
                let group = &letters.group;
                let topic = &config.errors_deadletterqueue_topic_name;
                tracing::warn!(?group, ?topic, "records are archived without dead letters: {reason}");
            }
            return handle.call(|to| Call::completion(Input::CompleteDeadLetters { to, letters, append: None })).await;
        }
    };

    let partition =
        TopicPartition { topic_id: topic.id, partition: letters.partition.partition % topic.partition_count.max(1) };
    let topic_config = TopicConfig::from_metadata(handle.config(), &image, &topic);
    let message_bytes_max = usize::try_from(topic_config.max_message_bytes).unwrap_or(0);
    let batch_bytes_max = message_bytes_max.min(BATCH_BYTES_MAX).min(handle.memory().operation_bytes_max() / COPIES);
    let copies_records = config.errors_deadletterqueue_copy_record_enable;
    let builder = DeadLetterBuilder {
        source_topic: image.topic_name(letters.partition.topic_id).cloned().unwrap_or_default(),
        log: if copies_records { handle.logs().get(letters.partition) } else { None },
        bytes_max: batch_bytes_max.saturating_sub(BatchHeader::LEN),
        memory: handle.memory().clone(),
        now: handle.wall(),
    };

    let build_result = run_blocking(move || builder.build_batch(letters)).await;
    let Ok(Some(DeadLetterBatch { letters, meta, batch })) = build_result else { return Err(Unavailable::Panicked) };
    let build_input = |to| {
        let append =
            Some(partitions::Append { to, partition, meta, batch: batch.freeze(), has_epoch_per_transaction: false });
        Call::completion(Input::CompleteDeadLetters { to, letters, append })
    };
    handle.call(build_input).await
}

/// Returns the named dead-letter topic, creating it if allowed. The inner error says why the topic cannot be used.
async fn dead_letter_topic(
    handle: &Handle,
    group: &GroupId,
    name: &str,
) -> Result<Result<Arc<TopicImage>, &'static str>, Unavailable> {
    let config = handle.config().with_dynamic(&handle.image().broker_configs);
    if !name.starts_with(&config.errors_deadletterqueue_topic_name_prefix) {
        return Ok(Err("the topic name must start with errors.deadletterqueue.topic.name.prefix"));
    }

    if config.errors_deadletterqueue_auto_create_topics_enable && handle.image().topic(name).is_none() {
        let configs =
            vec![(DLQ_ENABLE_CONFIG.to_owned(), true.to_string()), ("cleanup.policy".to_owned(), "delete".to_owned())];
        let topics =
            vec![metadata::TopicSpec { name: name.into(), partition_count: 1, replication_factor: -1, configs }];
        let create = Input::Metadata(metadata::Input::CreateInternalTopics { group: group.clone(), topics });
        let slot = handle.reserve().await?;
        slot.submit_detached(create);
        // Wait until the creation has been processed.
        handle.process_due_timers().await?;
        if let Some(low_space) = handle.low_disk_space() {
            return Err(Unavailable::LowDiskSpace(low_space));
        }
    }

    let image = handle.image();
    let Some(topic) = image.topic(name) else {
        return Ok(Err("create the topic, or set errors.deadletterqueue.auto.create.topics.enable"));
    };
    if !TopicConfig::from_metadata(&config, &image, topic).errors_deadletterqueue_group_enable {
        return Ok(Err("set errors.deadletterqueue.group.enable=true on the topic"));
    }
    Ok(Ok(Arc::clone(topic)))
}

/// A record's key and value.
#[derive(Default)]
struct KeyValue {
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

impl KeyValue {
    fn bytes(&self) -> usize {
        self.key.as_ref().map_or(0, Vec::len) + self.value.as_ref().map_or(0, Vec::len)
    }
}

/// A record batch of dead letters.
struct DeadLetterBatch {
    /// The source records that the batch includes.
    letters: DeadLetters,
    meta: BatchMeta,
    batch: BytesMut,
}

/// Builds one batch of dead letters, using blocking reads.
struct DeadLetterBuilder {
    source_topic: TopicName,
    /// The source log, if keys and values are to be copied.
    log: Option<Arc<PartitionLog>>,
    /// The maximum total size of the batch's records.
    bytes_max: usize,
    memory: Budget,
    now: TimestampMs,
}

impl DeadLetterBuilder {
    /// Builds a batch of as many dead letters as fit. If a source record is deleted or too large, its dead letter has
    /// headers only. Returns `None` only on an internal error.
    fn build_batch(&self, mut letters: DeadLetters) -> Option<DeadLetterBatch> {
        let overhead_bytes = LETTER_OVERHEAD_BYTES + self.source_topic.len() + letters.group.len();
        let mut builder = BatchBuilder::new();
        let mut contents = BTreeMap::<i64, KeyValue>::new();
        let mut read_up_to = i64::MIN;
        for (offset, state) in &letters.records {
            if *offset >= read_up_to {
                // If the source batch is unavailable, this letter has no contents, and the next letter reads again.
                (contents, read_up_to) = self.read_source_batch(*offset, &letters).unwrap_or_default();
            }
            let content = match contents.remove(offset) {
                Some(content) if overhead_bytes + content.bytes() <= self.bytes_max => content,
                _ => KeyValue::default(),
            };
            let fits = builder.records_len() + overhead_bytes + content.bytes() <= self.bytes_max;
            if !fits && builder.record_count() > 0 {
                break;
            }

            let headers = self.headers(&letters, *offset, *state)?;
            let headers = headers.each_ref().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())));
            let key = content.key.as_deref();
            let value = content.value.as_deref();
            builder.push(&NewRecord { timestamp: self.now, key, value, headers: &headers }).ok()?;
        }

        letters.records.truncate(usize::try_from(builder.record_count()).ok()?);
        let batch = builder.build().ok()?;
        let header = BatchHeader::parse(&batch).ok()?;
        Some(DeadLetterBatch { letters, meta: BatchMeta::from(&header), batch })
    }

    /// The header names and values match those in Kafka's dead-letter topics.
    fn headers(&self, letters: &DeadLetters, offset: i64, state: RecordState) -> Option<[(&'static str, String); 6]> {
        let (delivery_count, cause) = match state {
            RecordState::Rejected(count) => (count, "Offset rejected by client."),
            RecordState::Exhausted(count) => (count, "Offset delivery count exceeded the threshold."),
            RecordState::Available(_) | RecordState::Done => return None,
        };
        Some([
            ("__dlq.errors.topic", self.source_topic.to_string()),
            ("__dlq.errors.partition", letters.partition.partition.to_string()),
            ("__dlq.errors.offset", offset.to_string()),
            ("__dlq.errors.group", letters.group.to_string()),
            ("__dlq.errors.delivery.count", delivery_count.to_string()),
            ("__dlq.errors.message", cause.to_owned()),
        ])
    }

    /// Reads the source batch that contains `offset`. Returns the keys and values of the records in `letters` from
    /// `offset` on, and the offset at which to continue reading. Returns `None` if there is nothing to copy: copying is
    /// disabled, the batch cannot be read, or it is a control batch.
    fn read_source_batch(&self, offset: i64, letters: &DeadLetters) -> Option<(BTreeMap<i64, KeyValue>, i64)> {
        let one_batch = ReadLimit { max_bytes: 0, at_least_one: true, allow_partial: false };
        let log = self.log.as_ref()?;
        let read = match log.read(Offset(offset), one_batch, Offset(i64::MAX)) {
            Ok(read) => read,
            Err(ReadError::OffsetOutOfRange(_) | ReadError::Deleted) => return None,
            Err(ReadError::Log(error)) => {
                tracing::warn!(topic = ?self.source_topic, offset, %error, "a dead letter is written without key and value");
                return None;
            }
        };
        let header = BatchHeader::parse(&read.bytes).ok()?;
        if header.attributes.is_control() {
            return None;
        }

        let mut contents = BTreeMap::new();
        let is_selected = |candidate: i64| {
            candidate >= offset
                && letters.records.binary_search_by_key(&candidate, |(letter_offset, _)| *letter_offset).is_ok()
        };
        let continue_at = match self.copy_contents(&header, &read.bytes, &is_selected, &mut contents) {
            Ok(stopped_at) => stopped_at.unwrap_or(read.next_offset.0),
            Err(error) => {
                tracing::warn!(topic = ?self.source_topic, offset, %error, "dead letters are written without key and value");
                read.next_offset.0
            }
        };
        Some((contents, continue_at))
    }

    /// Copies the keys and values of the selected records into `contents`. Stops early once their total size exceeds
    /// `bytes_max`, and then returns the offset after the last copied record.
    fn copy_contents(
        &self,
        header: &BatchHeader,
        batch: &[u8],
        is_selected: &dyn Fn(i64) -> bool,
        contents: &mut BTreeMap<i64, KeyValue>,
    ) -> Result<Option<i64>, BatchError> {
        let mut records = RecordStream::new(header, batch, &self.memory)?;
        let mut copied_bytes = 0;
        loop {
            let mut content = KeyValue::default();
            let mut len = 0;
            let record = records.next(|chunk| {
                let field = match chunk.kind {
                    FieldKind::Key => &mut content.key,
                    FieldKind::Value => &mut content.value,
                    FieldKind::HeaderKey | FieldKind::HeaderValue => return,
                };
                len += chunk.bytes.len();
                if len <= self.bytes_max {
                    field.get_or_insert_default().extend_from_slice(chunk.bytes);
                }
            })?;
            let Some(record) = record else { return Ok(None) };
            if len <= self.bytes_max && is_selected(record.offset.0) {
                contents.insert(record.offset.0, content);
                copied_bytes += len;
                if copied_bytes > self.bytes_max {
                    return Ok(Some(record.offset.0 + 1));
                }
            }
        }
    }
}
