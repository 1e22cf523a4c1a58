//! The gateway's journal and **journal fencing**. The journal is the compacted topic `NAME-journal`, whose format is
//! described in `migrations/README.md`.
//!
//! Every journal write is a Kafka transaction, so it is atomic. Gateways with the same name share one transactional id.
//! A new gateway calls `InitProducerId` for that id, which fences all earlier writers. It then writes a transaction of
//! its own and loads the topic up to that transaction.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::ControlFlow;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::config::NewTopic;
use streamkeeper_base::stored::envelope;
use streamkeeper_base::types::{ErrorCode, IS_CHECKED_BUILD};
use streamkeeper_batch::{BatchBuilder, Compression, NewRecord};
use streamkeeper_client::admin::{Admin, AdminError, Isolation, Subject, TopicPartition, TransactionalWriter, all};
use streamkeeper_client::records::{FetchedRecord, ReadError, RecordReader, earliest_and_latest_offsets};
use streamkeeper_node::remote::{RemoteJournal, RemoteRuntime};
use streamkeeper_platform::clock::Clock;
use streamkeeper_storage::journal::{Entry, Item};
use streamkeeper_storage::store::migrate::{OLDEST_GATEWAY_READER, is_readable};
use tokio::time::Instant;

use super::{GatewayError, Options};

/// The key prefix of each transaction's last record. The rest of the key is the oldest format version that can read the
/// transaction.
const FORMAT_KEY_PREFIX: &str = "format-";
/// `max.message.bytes` of a new journal: the largest value that managed services allow.
const MESSAGE_BYTES: usize = 8 * 1024 * 1024;
/// Minimum `max.message.bytes` of the journal topic. A member's assignment must fit in one record, and its size is not
/// bounded by the size of any request.
const MESSAGE_BYTES_MIN: usize = 1_000_000;
/// The replication factor of a new journal topic, if the upstream cluster has that many brokers.
const REPLICAS: usize = 3;
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
/// The target batch size. A record that would exceed it starts a new batch.
const BATCH_BYTES: usize = 256 * 1024;
/// Maximum factor by which a request grows when stored: an empty list is one byte on the wire and eight in a record.
const EXPANSION_FACTOR: usize = 8;
/// How long to wait for a new topic's metadata to propagate, or for a stalled read to make progress.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The journal's writer.
pub(super) struct Journal {
    topic: String,
    writer: TransactionalWriter,
    /// The keys that have a value. A prefix deletion needs them to write one tombstone per key.
    keys: BTreeSet<Bytes>,
    clock: Clock,
    /// Maximum size of a request whose records are guaranteed to fit the topic's `max.message.bytes`.
    pub(super) request_bytes_max: usize,
}

/// Creates the topic if it is missing and checks that it is a valid journal. Writes no records.
pub(super) async fn prepare(admin: &mut Admin, options: &Options) -> Result<(), GatewayError> {
    let topic = topic_name(options);
    create(admin, &topic).await.map_err(GatewayError::cannot(format!("create topic {topic}")))?;
    validate_topic(admin, &topic).await?;
    load(admin, options, None).await?;
    Ok(())
}

impl Journal {
    /// Fences the previous writer and loads everything it committed.
    pub(super) async fn take_over(admin: &mut Admin, options: &Options) -> Result<(Self, RemoteRuntime), GatewayError> {
        let topic = topic_name(options);
        let message_bytes_max = validate_topic(admin, &topic).await?;
        let request_bytes_max = message_bytes_max / EXPANSION_FACTOR;
        let writer = TransactionalWriter::take_over(admin.fork(), &topic, TopicPartition::new(&*topic, 0)).await;
        let writer = writer.map_err(GatewayError::cannot(format!("initialize transactional id {topic}")))?;
        let mut journal =
            Self { topic, writer, keys: BTreeSet::new(), clock: options.clock.clone(), request_bytes_max };

        // Find the end offset by writing a transaction. `ListOffsets` could reach a former leader and return a stale
        // offset.
        let end = journal.write(&BTreeMap::new()).await?;
        if end < 0 {
            return Err(invalid_journal(&journal.topic, "its leader did not return the offset of a write"));
        }
        let (keys, runtime) = load(admin, options, Some(end)).await?;
        Ok((Self { keys, ..journal }, runtime))
    }

    /// Writes `changes` in one transaction. A value of `None` is a tombstone.
    async fn write(&mut self, changes: &BTreeMap<Bytes, Option<Bytes>>) -> Result<i64, GatewayError> {
        let format = format!("{FORMAT_KEY_PREFIX}{OLDEST_GATEWAY_READER}");
        let records = changes.iter().map(|(key, value)| (&**key, value.as_deref()));
        let format_record = (format.as_bytes(), Some(env!("CARGO_PKG_VERSION").as_bytes()));
        let timestamp = self.clock.wall();

        let new_batch = || BatchBuilder::new().compression(Compression::Lz4);
        let mut batches = Vec::new();
        let mut batch = new_batch();
        for (key, value) in records.chain([format_record]) {
            assert!(!IS_CHECKED_BUILD || is_journal_key(key), "the next gateway accepts every written key");
            let record_bytes = key.len() + value.map_or(0, <[u8]>::len);
            if batch.record_count() > 0 && batch.records_len() + record_bytes > BATCH_BYTES {
                batches.push(std::mem::replace(&mut batch, new_batch()));
            }
            let record = NewRecord { timestamp, key: Some(key), value, headers: &[] };
            batch.push(&record).map_err(GatewayError::internal)?;
        }
        batches.push(batch);
        self.writer.write(batches).await.map_err(GatewayError::cannot("write to the journal"))
    }
}

impl RemoteJournal for Journal {
    type Failure = GatewayError;

    async fn commit(&mut self, entries: &[Entry]) -> Result<(), GatewayError> {
        let mut changes = BTreeMap::new();
        for (lsn, item) in entries.iter().flat_map(|entry| entry.items.iter().map(|item| (entry.lsn, item))) {
            let deleted = match item {
                Item::Put { key, value } => {
                    // Copy the key. It shares its buffer with the value, so a clone would keep the value in memory.
                    self.keys.insert(Bytes::copy_from_slice(key));
                    changes.insert(key.clone(), Some(value.clone()));
                    continue;
                }
                // The offsets that an operator has set.
                Item::MultiPut(put) => {
                    for (suffix, payload) in put.values() {
                        let key = Bytes::from([&*put.prefix, &suffix].concat());
                        let value = envelope::wrap(&key, put.record_type, put.version, lsn, payload);
                        self.keys.insert(key.clone());
                        changes.insert(key, Some(value.into()));
                    }
                    continue;
                }
                Item::Delete { key } => vec![key.clone()],
                Item::DeletePrefix { prefix } => {
                    self.keys.range(prefix.clone()..).take_while(|key| key.starts_with(prefix)).cloned().collect()
                }
                Item::Append { .. } | Item::Reference(_) => {
                    return Err(GatewayError::internal("a gateway stores no partitions"));
                }
            };
            for key in deleted {
                let had_value = self.keys.remove(&key);
                if had_value {
                    changes.insert(key, None);
                }
            }
        }
        self.write(&changes).await?;
        Ok(())
    }
}

fn topic_name(options: &Options) -> String {
    format!("{}-journal", options.name)
}

fn invalid_journal(topic: &str, reason: impl Display) -> GatewayError {
    GatewayError::Journal { topic: topic.to_owned(), reason: reason.to_string() }
}

async fn create(admin: &mut Admin, topic: &str) -> Result<(), AdminError> {
    if topic_exists(admin, topic).await? {
        return Ok(());
    }

    // The broker list omits brokers that are down or still starting. So wait until enough brokers are up for the
    // transaction log, and also infer the cluster's size from the replica counts of the existing topics.
    admin.await_transaction_coordinator(topic).await?;
    let partitions = admin.list_topics().await?.into_values().flat_map(|topic| topic.partitions.into_values());
    let most_replicas = partitions.map(|partition| partition.replicas.len()).max().unwrap_or(0);
    let replicas = most_replicas.max(admin.nodes().len()).min(REPLICAS);

    let configs = [
        ("cleanup.policy", "compact".to_owned()),
        ("min.insync.replicas", if replicas == REPLICAS { "2" } else { "1" }.to_owned()),
        (UNCLEAN_ELECTION, "false".to_owned()),
        ("max.message.bytes", MESSAGE_BYTES.to_string()),
        // Keep segments small, because the active segment is never compacted and every takeover reads it.
        ("segment.bytes", (8 * MESSAGE_BYTES).to_string()),
    ];
    let mut new_topic = NewTopic::new(topic).partitions(1);
    new_topic.replication_factor = replicas.try_into().ok();
    new_topic.configs = configs.map(|(key, value)| (key.to_owned(), value)).into();

    let mut created = admin.create_topics(std::slice::from_ref(&new_topic)).await.and_then(all);
    if let Err(error) = &created
        && matches!(error.code(), Some(ErrorCode::PolicyViolation | ErrorCode::InvalidConfig))
    {
        // A managed service may forbid this topic config, so retry without it. `validate_topic` then checks the
        // broker's default value.
        new_topic.configs.remove(UNCLEAN_ELECTION);
        created = admin.create_topics(&[new_topic]).await.and_then(all);
    }
    match created {
        Ok(_) => tracing::info!(topic, replicas, "created the journal topic"),
        Err(error) if error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
        Err(error) => return Err(error),
    }

    let started = Instant::now();
    while !topic_exists(admin, topic).await? && started.elapsed() < PROGRESS_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn topic_exists(admin: &mut Admin, topic: &str) -> Result<bool, AdminError> {
    match admin.describe_topics(&[topic]).await.and_then(all) {
        Ok(_) => Ok(true),
        Err(error) if error.is_unknown_topic() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Returns the topic's `max.message.bytes`. Fails on configs under which the topic could lose or reject records.
async fn validate_topic(admin: &mut Admin, topic: &str) -> Result<usize, GatewayError> {
    let read_failed = || GatewayError::cannot("read the journal topic's configs");
    let described = admin.describe_topics(&[topic]).await.and_then(all).map_err(read_failed())?;
    if described.values().any(|topic| topic.partitions.len() != 1) {
        return Err(invalid_journal(topic, "it has more than one partition; choose another --name"));
    }
    let partitions = described.values().flat_map(|topic| topic.partitions.values());
    let replicas: usize = partitions.map(|partition| partition.replicas.len()).sum();
    if replicas < admin.nodes().len().min(REPLICAS) {
        tracing::warn!(
            topic,
            replicas,
            "the journal has few replicas for the upstream cluster's size; add some with kafka-reassign-partitions"
        );
    }

    let configs = admin.topic_configs(&[topic]).await.and_then(all).map_err(read_failed())?;
    let value = |key: &str| {
        let config = configs.values().flatten().find(|config| config.name == key)?;
        config.value.as_deref()
    };
    for (key, required) in [("cleanup.policy", "compact"), (UNCLEAN_ELECTION, "false")] {
        if let Some(other) = value(key)
            && other != required
        {
            let reason = format!("its {key} is {other}; set it to {required}, or choose another --name");
            return Err(invalid_journal(topic, reason));
        }
    }

    let message_bytes = value("max.message.bytes").and_then(|bytes| bytes.parse().ok()).unwrap_or(MESSAGE_BYTES_MIN);
    if message_bytes < MESSAGE_BYTES_MIN {
        return Err(invalid_journal(topic, format!("raise its max.message.bytes to {MESSAGE_BYTES_MIN} or more")));
    }
    Ok(message_bytes)
}

/// Loads the records committed before `end`, or all committed records if `end` is `None`.
async fn load(
    admin: &mut Admin,
    options: &Options,
    end: Option<i64>,
) -> Result<(BTreeSet<Bytes>, RemoteRuntime), GatewayError> {
    let topic = topic_name(options);
    let mut records = read(admin, &topic, end).await?;
    for (key, writer_version) in records.extract_if(.., |key, _| key.starts_with(FORMAT_KEY_PREFIX.as_bytes())) {
        let format = String::from_utf8_lossy(&key).trim_start_matches(FORMAT_KEY_PREFIX).parse();
        if !format.is_ok_and(is_readable) {
            let version = String::from_utf8_lossy(&writer_version);
            let reason = format!("version {version:?} wrote it in a newer format; run that version or a later one");
            return Err(invalid_journal(&topic, reason));
        }
    }

    let runtime = RemoteRuntime::load(&records, &options.config, options.clock.clone(), options.seed);
    let loaded = runtime.map_err(|error| {
        invalid_journal(&topic, format!("{error}. If other clients write to it, choose another --name"))
    })?;
    Ok((records.into_keys().collect(), loaded))
}

/// Apart from the format keys, journal keys start with their key space number, which is a control character.
fn is_journal_key(key: &[u8]) -> bool {
    key.first().is_some_and(u8::is_ascii_control) || key.starts_with(FORMAT_KEY_PREFIX.as_bytes())
}

/// Reads the latest value of each key.
async fn read(admin: &mut Admin, topic: &str, end: Option<i64>) -> Result<BTreeMap<Bytes, Bytes>, GatewayError> {
    let read_failed = || GatewayError::cannot("read the journal");
    let partition = TopicPartition::new(topic, 0);
    let mut reader = RecordReader::new(Isolation::ReadCommitted);
    let mut last_progress = Instant::now();
    let [earliest, latest] = loop {
        let offsets =
            earliest_and_latest_offsets(admin, std::slice::from_ref(&partition), Isolation::ReadCommitted).await;
        // Retry while the topic is unknown. The leader of a new topic may be the last broker to learn of the topic.
        let is_unknown = offsets.as_ref().is_err_and(AdminError::is_unknown_topic);
        if !is_unknown || last_progress.elapsed() >= PROGRESS_TIMEOUT {
            break offsets.map_err(read_failed())?;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    reader.positions = earliest;
    reader.ends = latest;
    if let Some(end) = end {
        reader.ends.insert(partition.clone(), end);
    }

    let mut records = BTreeMap::new();
    while !reader.is_done() {
        let previous_positions = reader.positions.clone();
        let mut is_foreign = false;
        let on_record = |fetched: &FetchedRecord<'_>| {
            let key = Bytes::copy_from_slice(fetched.record.key.unwrap_or_default());
            // Detect a foreign topic early, because it may be too large to read in full.
            is_foreign |= !is_journal_key(&key);
            match fetched.record.value {
                Some(value) => records.insert(key, Bytes::copy_from_slice(value)),
                None => records.remove(&key),
            };
            ControlFlow::Continue(())
        };
        match reader.poll(admin, POLL_INTERVAL, on_record).await {
            Ok(_) if is_foreign => {
                let reason = "it contains records from another application; choose another --name";
                return Err(invalid_journal(topic, reason));
            }
            Ok(resets) if !resets.is_empty() => {
                return Err(invalid_journal(topic, "it lost records while it was being read"));
            }
            Ok(_) if reader.positions != previous_positions || !admin.throttle_remaining().is_zero() => {
                last_progress = Instant::now();
            }
            Ok(_) if last_progress.elapsed() < PROGRESS_TIMEOUT => {}
            Ok(_) => {
                let last = Box::new(AdminError::NotAnswered(Subject::Partition(partition)));
                return Err(read_failed()(AdminError::TimedOut { after: PROGRESS_TIMEOUT, last }));
            }
            Err(ReadError::Admin(error)) => return Err(read_failed()(error)),
            Err(error) => return Err(invalid_journal(topic, error)),
        }
    }
    Ok(records)
}
