//! Keeps the history in the topic `NAME-gateway-history`, so that it survives a failover. `migrations/README.md` has the
//! format.
//!
//! The topic explains the groups, and is no part of them. Nothing waits for it, and the gateway runs on without it.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_batch::Compression;
use streamkeeper_client::admin::{Admin, Isolation, TopicPartition, all};
use streamkeeper_client::records::{
    FetchedRecord, FlushError, Producer, Record, RecordReader, earliest_and_latest_offsets,
};
use streamkeeper_node::history::{Event, History, KINDS, REMEMBERED_EVENTS_MAX};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

/// The `retention.bytes` and the `segment.bytes` of a partition. It holds more events than a gateway remembers.
const PARTITION_BYTES: &str = "4194304";
/// The pause after a failure doubles between these bounds. A missing permission may never be granted.
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_mins(5);
const LOAD_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type Failure = Box<dyn std::error::Error + Send + Sync>;

struct HistoryTopic {
    admin: Admin,
    name: String,
    history: Arc<History>,
    is_loaded: bool,
    events: Receiver<Event>,
    /// The events that have been received, but may not have been written.
    unwritten: Vec<Event>,
    /// `None` unless the last attempt has failed.
    backoff: Option<Duration>,
}

/// Loads the events of earlier gateways into `history`, and then writes each of `events`.
pub(super) async fn run(admin: Admin, gateway_name: String, history: Arc<History>, events: Receiver<Event>) {
    let name = format!("{gateway_name}-gateway-history");
    let mut topic =
        HistoryTopic { admin, name, history, is_loaded: false, events, unwritten: Vec::new(), backoff: None };
    while let Err(error) = topic.load_and_write().await {
        if topic.backoff.is_none() {
            tracing::warn!(
                topic = topic.name,
                %error,
                "the history will not survive a failover until the gateway's own principal can create, read and write this topic"
            );
        }
        let backoff = topic.backoff.map_or(BACKOFF_MIN, |last| BACKOFF_MAX.min(2 * last));
        topic.backoff = Some(backoff);
        tokio::time::sleep(backoff).await;
    }
}

impl HistoryTopic {
    async fn load_and_write(&mut self) -> Result<(), Failure> {
        self.create().await?;
        if !self.is_loaded {
            let events = tokio::time::timeout(LOAD_TIMEOUT, self.load()).await??;
            self.history.prepend(events);
            self.is_loaded = true;
        }
        let mut producer = Producer::new(Compression::None, 0, false);
        loop {
            while self.unwritten.is_empty() || (!self.events.is_empty() && self.unwritten.len() < REMEMBERED_EVENTS_MAX)
            {
                match self.events.recv().await {
                    Ok(event) => self.unwritten.push(event),
                    Err(RecvError::Lagged(count)) => tracing::warn!(topic = self.name, count, "the topic lacks events"),
                    Err(RecvError::Closed) => return Ok(()),
                }
            }
            for (event, number) in self.unwritten.iter().zip(0..) {
                let value = Some(serde_json::to_vec(event)?.into());
                let record = Record { timestamp: event.at_ms, key: None, value, headers: Vec::new() };
                producer.add(&mut self.admin, &self.name, Some(event.kind_index().into()), number, record).await?;
            }
            let flushed = producer.flush(&mut self.admin).await;
            if let Err(FlushError::Failed(error)) = flushed {
                return Err(error.into());
            }
            // A rejected event would be rejected again.
            self.unwritten.clear();
            if let Err(FlushError::Rejected { error, .. }) = flushed {
                return Err(error.into());
            }
            self.backoff = None;
        }
    }

    async fn create(&mut self) -> Result<(), Failure> {
        match self.admin.describe_topics(&[&self.name]).await.and_then(all) {
            Err(error) if error.is_unknown_topic() => {}
            described => return Ok(described.map(drop)?),
        }
        let plain = NewTopic::new(&self.name).partitions(KINDS.into()).config("cleanup.policy", "delete");
        let sized = plain.clone().config("retention.ms", "-1");
        let sized = sized.config("retention.bytes", PARTITION_BYTES).config("segment.bytes", PARTITION_BYTES);
        let mut created = self.admin.create_topics(&[sized]).await.and_then(all);
        // A managed service may forbid these configs.
        if created
            .as_ref()
            .is_err_and(|it| matches!(it.code(), Some(ErrorCode::PolicyViolation | ErrorCode::InvalidConfig)))
        {
            created = self.admin.create_topics(&[plain]).await.and_then(all);
        }
        created?;
        // This waits until the brokers know the topic.
        self.admin.open_topic(&self.name).await?;
        Ok(())
    }

    /// Reads the newest events. Fails on any other record, so that the gateway never writes to an application's topic.
    async fn load(&mut self) -> Result<Vec<Event>, Failure> {
        let partitions: Vec<_> = (0..KINDS).map(|kind| TopicPartition::new(&*self.name, kind.into())).collect();
        let mut reader = RecordReader::new(Isolation::ReadUncommitted);
        [reader.positions, reader.ends] =
            earliest_and_latest_offsets(&mut self.admin, &partitions, Isolation::ReadUncommitted).await?;
        for (position, end) in reader.positions.values_mut().zip(reader.ends.values()) {
            *position = end.saturating_sub_unsigned(REMEMBERED_EVENTS_MAX as u64).max(*position);
        }
        let mut events = Vec::new();
        let mut is_foreign = false;
        while !reader.is_done() {
            let on_record = |fetched: &FetchedRecord<'_>| {
                let event = serde_json::from_slice::<Event>(fetched.record.value.unwrap_or_default()).ok();
                is_foreign |= event.is_none();
                events.extend(event);
                ControlFlow::Continue(())
            };
            reader.poll(&mut self.admin, POLL_INTERVAL, on_record).await?;
            if is_foreign {
                return Err("it contains records from another application; choose another --name".into());
            }
        }
        Ok(events)
    }
}
