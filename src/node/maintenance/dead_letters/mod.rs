//! Writes the rejected and undeliverable records of share groups to their dead-letter topics (KIP-1191).
//!
//! The share partition state machine selects the records. This task reads them from the log and submits them to the
//! engine as a record batch. If that fails, the records stay pending, and the task retries.

mod builder;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::{GroupConfig, TopicConfig};
use streamkeeper_base::types::{ErrorCode, GroupId, TimestampMs, TopicImage, TopicPartition};
use streamkeeper_batch::BatchHeader;
use streamkeeper_cluster::partitions;
use streamkeeper_cluster::share_partitions::DeadLetters;
use streamkeeper_protocol::messages::CreateTopicsRequest;
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{RequestContext, metadata};

use crate::blocking::run_blocking;
use crate::{Call, Handle, Input, Unavailable, calls};
use builder::{DeadLetterBatch, DeadLetterBuilder};

/// The topic config that allows a topic to receive dead letters.
const DLQ_ENABLE_CONFIG: &str = "errors.deadletterqueue.group.enable";
/// The pause when no pending dead letter can be written. It is in real time, even if the runtime has a manual clock.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// The interval at which the warnings about a group are repeated.
const WARNING_INTERVAL_MS: i64 = 60_000;
/// The maximum batch size, even if the topic allows more.
const BATCH_BYTES_MAX: usize = 64 << 20;
/// How many copies of the records are in memory while a batch is built.
const COPIES: usize = 4;
const CREATE_TOPICS_VERSION: i16 = 7;

/// What keeps dead letters from being written.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error("the name of topic {topic} does not start with {prefix} (errors.deadletterqueue.topic.name.prefix)")]
    WrongPrefix { topic: String, prefix: String },
    #[error(
        "topic {0} does not exist; create it with {DLQ_ENABLE_CONFIG}=true, or correct errors.deadletterqueue.topic.name"
    )]
    NoTopic(String),
    #[error("topic {topic} cannot be created: {reason}")]
    NotCreated { topic: String, reason: String },
    #[error("topic {0} does not accept them; set {DLQ_ENABLE_CONFIG}=true on it")]
    NotEnabled(String),
    #[error("the records cannot be copied: {0}")]
    NotCopied(String),
    #[error("the topic rejects them with {}", .0.name())]
    Rejected(ErrorCode),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
}

/// Runs until the runtime has stopped.
pub(crate) async fn run(handle: &Handle) {
    let mut writer = Writer { handle, warned: BTreeSet::new(), next_warnings: handle.now() };
    let failures = &handle.shared.dead_letter_failures;
    // The groups that have failed since the last success or pause.
    let mut failed = BTreeSet::new();
    loop {
        let letters = match handle.call(calls::next_dead_letters).await {
            Ok(Some(letters)) => letters,
            Ok(None) => continue,
            Err(Unavailable::Stopping | Unavailable::Failed) => return,
            Err(error) => {
                writer.warn(&GroupId::default(), "dead letters cannot be selected", &error.to_string());
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
        };

        let group = letters.group.clone();
        // The groups take turns, so a group that has failed comes up again only when all the others have failed too.
        if failed.contains(&group) {
            failures.lock().retain(|group, _| failed.contains(group));
            failed.clear();
            tokio::time::sleep(RETRY_DELAY).await;
        }
        match writer.write(letters).await {
            Ok(()) => {
                failures.lock().remove(&group);
                failed.clear();
            }
            Err(Failure::Unavailable(Unavailable::Stopping | Unavailable::Failed)) => return,
            Err(failure) => {
                writer.warn(&group, "records wait for their dead letters", &failure.to_string());
                failures.lock().insert(group.clone(), failure.to_string());
                failed.insert(group);
            }
        }
    }
}

struct Writer<'a> {
    handle: &'a Handle,
    /// The warnings that are not logged again before `next_warnings`.
    warned: BTreeSet<(GroupId, &'static str)>,
    next_warnings: TimestampMs,
}

impl Writer<'_> {
    /// Writes as many of `letters` as fit into one batch.
    async fn write(&mut self, letters: DeadLetters) -> Result<(), Failure> {
        let handle = self.handle;
        let image = handle.image();
        let config = GroupConfig::from_metadata(handle.config(), &image, &letters.group);
        if config.errors_deadletterqueue_topic_name.is_empty() {
            // The queue has been disabled while these records were waiting.
            return handle.call(|to| calls::complete_dead_letters(to, letters, None)).await?.map_err(Failure::Rejected);
        }
        if let Some(low_space) = handle.low_disk_space() {
            return Err(Unavailable::LowDiskSpace(low_space).into());
        }

        let topic = dead_letter_topic(handle, &config.errors_deadletterqueue_topic_name).await?;
        let topic_config = TopicConfig::from_metadata(handle.config(), &image, &topic);
        if !topic_config.errors_deadletterqueue_group_enable {
            return Err(Failure::NotEnabled(topic.name.to_string()));
        }
        let message_bytes_max = usize::try_from(topic_config.max_message_bytes).unwrap_or(0);
        let bytes_max = message_bytes_max.min(BATCH_BYTES_MAX).min(handle.memory().operation_bytes_max() / COPIES);
        let copies_records = config.errors_deadletterqueue_copy_record_enable;
        let builder = DeadLetterBuilder {
            source_topic: image.topic_name(letters.partition.topic_id).cloned().unwrap_or_default(),
            log: if copies_records { handle.logs().get(letters.partition) } else { None },
            bytes_max: bytes_max.saturating_sub(BatchHeader::LEN),
            memory: handle.memory().clone(),
            now: handle.wall(),
        };

        let built = run_blocking(move || builder.build_batch(letters)).await.map_err(|_| Unavailable::Panicked)?;
        let DeadLetterBatch { letters, meta, batch, omission } = built?;
        if let Some(cause) = omission {
            self.warn(&letters.group, "a dead letter has no copy of its record", &cause);
        }
        let index = letters.partition.partition % topic.partition_count.max(1);
        let partition = TopicPartition { topic_id: topic.id, partition: index };
        let complete = |to| {
            let append = partitions::Append { to, partition, meta, batch, has_epoch_per_transaction: false };
            calls::complete_dead_letters(to, letters, Some(append))
        };
        handle.call(complete).await?.map_err(Failure::Rejected)
    }

    fn warn(&mut self, group: &GroupId, warning: &'static str, cause: &str) {
        if self.handle.now() >= self.next_warnings {
            self.next_warnings = self.handle.now().plus_ms(WARNING_INTERVAL_MS);
            self.warned.clear();
        }
        if self.warned.insert((group.clone(), warning)) {
            tracing::warn!(?group, cause, "{warning}");
        }
    }
}

/// Returns the named dead-letter topic, creating it if allowed.
async fn dead_letter_topic(handle: &Handle, name: &str) -> Result<Arc<TopicImage>, Failure> {
    let config = handle.config().with_dynamic(&handle.image().broker_configs);
    let prefix = &config.errors_deadletterqueue_topic_name_prefix;
    if !name.starts_with(prefix) {
        return Err(Failure::WrongPrefix { topic: name.to_owned(), prefix: prefix.clone() });
    }
    if config.errors_deadletterqueue_auto_create_topics_enable && handle.image().topic(name).is_none() {
        create_topic(handle, name).await?;
    }
    handle.image().topic(name).cloned().ok_or_else(|| Failure::NoTopic(name.to_owned()))
}

async fn create_topic(handle: &Handle, name: &str) -> Result<(), Failure> {
    let configs = [(DLQ_ENABLE_CONFIG, "true"), ("cleanup.policy", "delete")]
        .map(|(name, value)| message!(CreatableTopicConfig { name: name.into(), value: Some(value.into()) }));
    let topic = message!(CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: -1,
        configs: configs.into(),
    });
    let request = message!(CreateTopicsRequest { topics: vec![topic] });
    let input = |to| metadata::Input::CreateTopics(RequestContext::internal(to, CREATE_TOPICS_VERSION, request));
    let Response::CreateTopics(response) = handle.call(|to| Call::request(Input::Metadata(input(to)))).await? else {
        return Err(Unavailable::unexpected_reply("Response::CreateTopics").into());
    };
    let Some(refused) = response.topics.iter().find(|topic| topic.error_code != ErrorCode::None.code()) else {
        return Ok(());
    };
    let reason = refused.error_message.as_deref().unwrap_or_default().trim_end_matches('.');
    Err(Failure::NotCreated { topic: name.to_owned(), reason: reason.to_owned() })
}
