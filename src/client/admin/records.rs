//! Produces and fetches record batches. [`crate::records`] encodes and decodes their contents.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::{CollectMap, ErrorCode, ProducerEpoch, ProducerId, TopicId};
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::fetch_response::PartitionData;
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use streamkeeper_protocol::messages::produce_response::PartitionProduceResponse;
use streamkeeper_protocol::messages::{
    FetchRequest, FetchResponse, InitProducerIdRequest, MetadataRequest, ProduceRequest, ProduceResponse,
};
use streamkeeper_protocol::{StrBytes, message, topic_id, wire_uuid};
use tokio::time::Instant;

use super::error::{Subject, check};
use super::leaders::Until;
use super::results::topic_entries;
use super::topics::TopicDescription;
use super::{Admin, AdminError, ByPartition, Isolation, TopicPartition};

/// The last `Produce` version that does not implicitly add partitions to a transaction.
const PRODUCE_VERSION: i16 = 11;
/// The first `Fetch` version that identifies topics by id.
const FETCH_BY_ID_FROM: i16 = 13;
/// With `acks=all`, the broker responds once all in-sync replicas have the batch.
const ACKS_ALL: i16 = -1;
/// The maximum number of retries while an auto-created topic is still unknown. Kafka reports the topic as unknown in
/// response to the request that creates it.
const CREATION_RETRIES: usize = 8;
/// The maximum size of a fetch response. If the first batch alone is larger, the broker returns it anyway.
const FETCH_BYTES_MAX: usize = 16 * 1024 * 1024;
const PARTITION_BYTES_MAX: usize = 4 * 1024 * 1024;
const PARTITION_BYTES_MIN: usize = 64 * 1024;
/// The maximum pause that the client honors when a broker sets `throttle_time_ms`.
const THROTTLE_MAX: Duration = Duration::from_mins(5);

/// Where a fetch starts in a partition.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct FetchPosition {
    pub offset: i64,
    /// The leader epoch of the previous record. With it, the broker reports a log that has been truncated.
    pub last_epoch: Option<i32>,
}

impl Admin {
    /// Describes a topic, and auto-creates it if it does not exist and the brokers allow that.
    #[doc(hidden)]
    pub async fn open_topic(&mut self, name: &str) -> Result<TopicDescription, AdminError> {
        let topic = message!(MetadataRequestTopic { name: Some(name.into()) });
        let request = message!(MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: true });
        let mut retries = self.cluster.begin_call();
        let mut retries_left = CREATION_RETRIES;
        loop {
            let result = self.cluster.metadata(request.clone()).await;
            let description = result.and_then(|response| match response.topics.first() {
                Some(topic) => self.topic_description(topic),
                None => Err(AdminError::NotAnswered(Subject::Topic(name.to_owned()))),
            });
            match description {
                Err(error) if error.is_unknown_topic() && retries_left > 0 => {
                    retries_left -= 1;
                    // Metadata does not say why a limit prevents the creation.
                    if retries_left == CREATION_RETRIES / 2
                        && let Err(refusal) = self.validate_topic(&NewTopic::new(name)).await
                        && matches!(refusal.code(), Some(ErrorCode::InvalidPartitions | ErrorCode::PolicyViolation))
                    {
                        return Err(refusal);
                    }
                    retries.wait(Some(error)).await?;
                }
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                description => return description,
            }
        }
    }

    /// Gets a producer id and epoch, which let partition leaders deduplicate retried batches.
    #[doc(hidden)]
    pub async fn init_producer(&mut self) -> Result<(ProducerId, ProducerEpoch), AdminError> {
        let request = message!(InitProducerIdRequest { transactional_id: None, producer_id: -1, producer_epoch: -1 });
        let mut retries = self.cluster.begin_call();
        loop {
            let result = self.cluster.send(None, i16::MAX, |_| request.clone()).await;
            let checked = result.and_then(|response| {
                check(response.error_code, None, || Subject::Request("InitProducerId"))?;
                Ok((ProducerId(response.producer_id), ProducerEpoch(response.producer_epoch)))
            });
            match checked {
                Err(error) if error.is_retriable() => retries.wait(Some(error)).await?,
                checked => return checked,
            }
        }
    }

    /// Appends one batch to each partition and returns the base offsets, or -1 where unknown. A batch is resent if its
    /// response is lost, so it needs a producer id to avoid duplicates.
    #[doc(hidden)]
    pub async fn append(&mut self, batches: BTreeMap<TopicPartition, Bytes>) -> Result<ByPartition<i64>, AdminError> {
        self.append_in(None, batches).await
    }

    /// Like [`Admin::append`], but within a transaction. The partitions must already have been added to the
    /// transaction.
    pub(super) async fn append_in(
        &mut self,
        transactional_id: Option<&StrBytes>,
        batches: BTreeMap<TopicPartition, Bytes>,
    ) -> Result<ByPartition<i64>, AdminError> {
        let timeout_ms = self.cluster.request_timeout_ms();
        let build = |batches: &BTreeMap<TopicPartition, Bytes>, _| {
            let entries = topic_entries(batches, |index, records| {
                message!(PartitionProduceData { index: index, records: Some(records.clone()) })
            });
            let topics =
                entries.map(|(name, partitions)| message!(TopicProduceData { name: name, partition_data: partitions }));
            Ok(message!(ProduceRequest {
                transactional_id: transactional_id.cloned(),
                acks: ACKS_ALL,
                timeout_ms: timeout_ms,
                topic_data: topics.collect()
            }))
        };
        let throttle_ms = AtomicI32::new(0);
        let read = |response: ProduceResponse| {
            throttle_ms.fetch_max(response.throttle_time_ms, Ordering::Relaxed);
            read_produce_response(response)
        };
        self.wait_for_quota().await;
        let appended = self.send_to_leaders(batches, PRODUCE_VERSION, Until::All, build, read).await;
        self.throttle(throttle_ms.into_inner());
        appended
    }

    /// Fetches partitions from the given offsets, and waits up to `wait` for data. The result may omit partitions.
    ///
    /// If `topic_ids` has all the topics and the broker supports it, they are fetched by id.
    #[doc(hidden)]
    pub async fn fetch(
        &mut self,
        offsets: &BTreeMap<TopicPartition, FetchPosition>,
        topic_ids: &BTreeMap<String, TopicId>,
        isolation: Isolation,
        wait: Duration,
    ) -> Result<ByPartition<PartitionData>, AdminError> {
        let partition_bytes = (FETCH_BYTES_MAX / offsets.len().max(1)).clamp(PARTITION_BYTES_MIN, PARTITION_BYTES_MAX);
        let to_i32 = |bytes: usize| i32::try_from(bytes).unwrap_or(i32::MAX);
        let has_ids = offsets.keys().all(|partition| topic_ids.contains_key(&partition.topic));
        let max_version = if has_ids { FETCH_BY_ID_FROM } else { FETCH_BY_ID_FROM - 1 };
        let build = |offsets: &BTreeMap<TopicPartition, FetchPosition>, version| {
            let is_by_id = version >= FETCH_BY_ID_FROM;
            let entries = topic_entries(offsets, |index, position| {
                message!(FetchPartition {
                    partition: index,
                    current_leader_epoch: -1,
                    fetch_offset: position.offset,
                    last_fetched_epoch: position.last_epoch.filter(|_| is_by_id).unwrap_or(-1),
                    partition_max_bytes: to_i32(partition_bytes)
                })
            });
            let topics = entries.map(|(name, partitions)| {
                if let Some(id) = topic_ids.get(&*name).filter(|_| is_by_id) {
                    message!(FetchTopic { topic_id: wire_uuid(*id), partitions: partitions })
                } else {
                    message!(FetchTopic { topic: name, partitions: partitions })
                }
            });
            Ok(message!(FetchRequest {
                max_wait_ms: i32::try_from(wait.as_millis()).unwrap_or(i32::MAX),
                min_bytes: 1,
                max_bytes: to_i32(FETCH_BYTES_MAX),
                isolation_level: i8::from(isolation == Isolation::ReadCommitted),
                session_epoch: -1,
                topics: topics.collect(),
            }))
        };
        let throttle_ms = AtomicI32::new(0);
        let read = |response: FetchResponse| {
            throttle_ms.fetch_max(response.throttle_time_ms, Ordering::Relaxed);
            read_fetch_response(response, topic_ids)
        };
        self.wait_for_quota().await;
        let mut fetched = self.send_to_leaders(offsets.clone(), max_version, Until::Any, build, read).await?;
        self.throttle(throttle_ms.into_inner());
        if self.throttled_until.is_some() {
            // Kafka's response to a fetch that exceeds a quota has no partitions, so missing partitions are not errors.
            fetched.retain(|_, result| !matches!(result, Err(AdminError::NotAnswered(_))));
        }
        Ok(fetched)
    }

    /// How long the next Produce or Fetch request must wait because of a quota.
    #[doc(hidden)]
    pub fn throttle_remaining(&self) -> Duration {
        self.throttled_until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    fn throttle(&mut self, throttle_time_ms: i32) {
        self.throttled_until = match u64::try_from(throttle_time_ms) {
            Ok(0) | Err(_) => None,
            Ok(ms) => Some(Instant::now() + Duration::from_millis(ms).min(THROTTLE_MAX)),
        };
    }

    /// Waits until the throttle time has passed. The broker does not read from the connection while it throttles, so
    /// sending earlier would use up the request's timeout.
    async fn wait_for_quota(&mut self) {
        if let Some(until) = self.throttled_until {
            tokio::time::sleep_until(until).await;
        }
    }
}

fn read_produce_response(response: ProduceResponse) -> Vec<(TopicPartition, Result<i64, AdminError>)> {
    let mut appended = Vec::new();
    for topic in response.responses {
        for entry in topic.partition_responses {
            let partition = TopicPartition::new(&*topic.name, entry.index);
            let code = match ErrorCode::from_code(entry.error_code) {
                // The batch was already written, but the response was lost.
                Some(ErrorCode::DuplicateSequenceNumber) => ErrorCode::None.code(),
                // Retry, because a new leader may not know the partition yet. If the partition was deleted, the next
                // leader lookup reports that.
                Some(ErrorCode::UnknownTopicOrPartition) => ErrorCode::LeaderNotAvailable.code(),
                _ => entry.error_code,
            };
            let result = check(code, rejection_message(&entry).as_deref(), || Subject::Partition(partition.clone()));
            appended.push((partition, result.map(|()| entry.base_offset)));
        }
    }
    appended
}

/// The error message of a rejected batch. The message of its first invalid record takes precedence.
fn rejection_message(rejected: &PartitionProduceResponse) -> Option<String> {
    let record_message = rejected.record_errors.iter().find_map(|error| error.batch_index_error_message.as_ref());
    record_message.or(rejected.error_message.as_ref()).map(ToString::to_string)
}

fn read_fetch_response(
    response: FetchResponse,
    topic_ids: &BTreeMap<String, TopicId>,
) -> Vec<(TopicPartition, Result<PartitionData, AdminError>)> {
    let names = topic_ids.iter().map(|(name, id)| (*id, name.as_str())).collect_map();
    let mut fetched = Vec::new();
    for topic in response.responses {
        let name = names.get(&topic_id(topic.topic_id)).copied().unwrap_or(&*topic.topic);
        for data in topic.partitions {
            let partition = TopicPartition::new(name, data.partition_index);
            let result = check(data.error_code, None, || Subject::Partition(partition.clone()));
            fetched.push((partition, result.map(|()| data)));
        }
    }
    fetched
}
