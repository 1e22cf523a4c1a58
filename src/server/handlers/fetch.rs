//! Fetch: returns stored record batches up to the size limits, immediately or once `min_bytes` are available.
//!
//! Kafka's counterparts are `KafkaApis.handleFetchRequest`, `ReplicaManager.fetchMessages`, `DelayedFetch` and
//! `FetchManager`. A fetch checks its partitions and reads from them, using memory from the shared fetch pool. If there
//! is too little data, it releases that memory and waits for the partitions' logs to change. Fetches bypass the
//! runtime, except that `__consumer_offsets` is first brought up to date.

mod partition;
mod read;
mod session;
mod session_cache;
mod wait;

use std::collections::BTreeSet;
use std::sync::Arc;

pub(in crate::server) use session_cache::FetchSessionCache;

use super::topics::{self, TopicRef};
use crate::protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use crate::protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use crate::protocol::messages::{FetchRequest, FetchResponse};
use crate::protocol::{StrBytes, message, topic_id, wire_uuid};
use crate::server::authorization::RequestAuthorizer;
use crate::server::context::Context;
use crate::server::work::{Outcome, Work};
use crate::server::{recent_fetches, throttle};
use crate::types::access::Operation;
use crate::types::topic_names::OFFSETS_TOPIC;
use crate::types::{ErrorCode, MetadataImage, TimestampMs, TopicId, TopicName, TopicPartition};
use partition::{NoLog, Partition, PartitionKey, PartitionParams, TopicKey};
use read::{Limits, ReadPass};
use session::PartitionStatus;
use session_cache::{FetchContext, SessionRequest};
use wait::DelayedFetch;

/// First version that identifies topics by id (KIP-516).
const TOPIC_IDS_SINCE: i16 = 13;
/// First version that carries the replica id in the tagged field `ReplicaState` (KIP-903).
const REPLICA_STATE_SINCE: i16 = 15;
const READ_COMMITTED: i8 = 1;
/// The longest wait of a fetch from `__consumer_offsets`, which stays up to date only while fetches keep arriving.
const OFFSETS_TOPIC_WAIT_MS_MAX: i32 = 30_000;

/// Starts a fetch. It is the only request in flight on its connection.
pub(in crate::server) fn start(context: &Context, request: FetchRequest) -> Work<FetchResponse> {
    // The fetch has its own token, so that a wait for the consumer's group can end this long poll.
    let context = Context { interrupt: Some(context.long_poll_end().child_token()), ..context.clone() };
    Work::running(async move { serve(&context, request).await })
}

async fn serve(context: &Context, request: FetchRequest) -> Outcome<FetchResponse> {
    let mut params = FetchParams::new(context, &request);
    let requested = session_request(&request, params.version);
    drop(request);
    let session = match context.shared.fetch_sessions.begin(requested, context.handle().now()) {
        Ok(fetch_context) => fetch_context,
        Err(error) => return Outcome::Response(message!(FetchResponse { error_code: error.code() })),
    };
    let mut partitions = params.resolve(context, session.partitions());
    params.refresh_offsets_topic(context, &mut partitions).await;
    let partitions = Arc::<[Partition]>::from(partitions);
    let positions = partitions
        .iter()
        .filter_map(|partition| Some((partition.log.as_ref().ok()?.partition(), partition.params.fetch_offset)));
    recent_fetches::record(context, positions);
    let pass = params.read_enough(context, &partitions).await;
    params.respond(context, &session, &partitions, pass)
}

/// Lists every partition that a fetch reads, including those that only its session names. The result has no session and
/// no fetch parameters.
pub(in crate::server) fn list_partitions(context: &Context, request: &FetchRequest) -> FetchRequest {
    let SessionRequest { mut partitions, forgotten, .. } = session_request(request, context.version);
    if request.session_epoch > 0 {
        partitions.extend(context.shared.fetch_sessions.partitions_of(request.session_id));
    }
    let mut keys: BTreeSet<PartitionKey> = partitions.into_iter().map(|(key, _)| key).collect();
    for key in &forgotten {
        keys.remove(key);
    }
    let topics = keys.iter().map(|key| {
        let (name, id) = name_and_id(&key.topic);
        let partitions = vec![message!(FetchPartition { partition: key.partition })];
        message!(FetchTopic { topic: name, topic_id: wire_uuid(id), partitions: partitions })
    });
    message!(FetchRequest { topics: topics.collect() })
}

fn name_and_id(topic: &TopicKey) -> (StrBytes, TopicId) {
    match topic {
        TopicKey::Id(id) => (StrBytes::default(), *id),
        TopicKey::Name(name) => (StrBytes::from(&**name), TopicId::ZERO),
    }
}

fn session_request(request: &FetchRequest, version: i16) -> SessionRequest {
    let uses_topic_ids = version >= TOPIC_IDS_SINCE;
    let key_of = |id: TopicId, name: &StrBytes| {
        if uses_topic_ids { TopicKey::Id(id) } else { TopicKey::Name(TopicName::from(&**name)) }
    };
    let mut requested = Vec::new();
    for topic in &request.topics {
        let key = key_of(topic_id(topic.topic_id), &topic.topic);
        let partitions = topic.partitions.iter();
        requested.extend(partitions.map(|partition| {
            (PartitionKey { topic: key.clone(), partition: partition.partition }, PartitionParams::from(partition))
        }));
    }
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let key = key_of(topic_id(topic.topic_id), &topic.topic);
        forgotten.extend(topic.partitions.iter().map(|index| PartitionKey { topic: key.clone(), partition: *index }));
    }
    SessionRequest {
        session_id: request.session_id,
        session_epoch: request.session_epoch,
        uses_topic_ids,
        partitions: requested,
        forgotten,
    }
}

/// The parameters that apply to the whole fetch, like Kafka's `FetchParams`.
#[derive(Clone, Copy, Debug)]
struct FetchParams {
    version: i16,
    is_replica: bool,
    is_read_committed: bool,
    max_bytes: usize,
    min_bytes: usize,
    deadline: TimestampMs,
}

impl FetchParams {
    fn new(context: &Context, request: &FetchRequest) -> Self {
        let version = context.version;
        let config = context.handle().config();
        let replica_id =
            if version >= REPLICA_STATE_SINCE { request.replica_state.replica_id } else { request.replica_id };
        let bytes = |number: i32| usize::try_from(number).unwrap_or(0);
        let max_bytes = bytes(request.max_bytes.min(config.fetch_max_bytes)).min(throttle::fetch_bytes_max(context));
        Self {
            version,
            is_replica: replica_id >= 0,
            is_read_committed: request.isolation_level == READ_COMMITTED,
            max_bytes,
            min_bytes: bytes(request.min_bytes).min(max_bytes),
            deadline: context.fetch_deadline(request.max_wait_ms),
        }
    }

    /// Authorizes each partition and looks up its log.
    fn resolve(&self, context: &Context, requested: &[(PartitionKey, PartitionParams)]) -> Vec<Partition> {
        let image = context.handle().image();
        let authorizer = RequestAuthorizer::of(context);
        let partitions = requested.iter().map(|(key, params)| {
            let authorization = authorizer.as_ref().map_or(Ok(()), |authorizer| match &key.topic {
                TopicKey::Id(id) => authorizer.topic_by_id(Operation::Read, *id),
                TopicKey::Name(name) => authorizer.topic(Operation::Read, name),
            });
            let log = match authorization.and_then(|()| find_partition(&image, key)) {
                Ok(_) if self.is_replica => Err(NoLog::Rejected(ErrorCode::NotLeaderOrFollower)),
                Ok(partition) => Ok(context.handle().logs().get_or_empty(partition)),
                Err(error) => Err(NoLog::Unknown(error)),
            };
            Partition { key: key.clone(), params: *params, log }
        });
        partitions.collect()
    }

    /// If the fetch reads `__consumer_offsets`, brings that topic up to date or else fails its partitions.
    async fn refresh_offsets_topic(&mut self, context: &Context, partitions: &mut [Partition]) {
        let Some(topic_id) = context.handle().image().topic(OFFSETS_TOPIC).map(|topic| topic.id) else { return };
        let is_in_topic =
            |partition: &Partition| partition.log.as_ref().is_ok_and(|log| log.partition().topic_id == topic_id);
        if !partitions.iter().any(is_in_topic) {
            return;
        }
        self.deadline = self.deadline.min(context.fetch_deadline(OFFSETS_TOPIC_WAIT_MS_MAX));
        if let Err(error) = context.handle().refresh_offsets_topic().await {
            for partition in partitions.iter_mut().filter(|partition| is_in_topic(partition)) {
                partition.log = Err(NoLog::Rejected(error));
            }
        }
    }

    /// Reads until `min_bytes` are available, waiting cannot help, the deadline has passed or the long poll is
    /// interrupted.
    async fn read_enough(&self, context: &Context, partitions: &Arc<[Partition]>) -> ReadPass {
        let limits = Limits {
            max_bytes: self.max_bytes,
            is_read_committed: self.is_read_committed,
            with_sizes: self.min_bytes > 1 && self.deadline > context.handle().now(),
            leader_epoch: context.handle().image().leader_epoch,
        };
        loop {
            let pass = read::pass(context, partitions, limits).await;
            let is_over = context.handle().now() >= self.deadline || context.long_poll_end().is_cancelled();
            if is_over || pass.is_final || pass.bytes >= self.min_bytes {
                return pass;
            }
            // Drop the records, so that no memory is held while waiting.
            let delayed_fetch = DelayedFetch {
                partitions,
                bytes_needed: self.min_bytes.saturating_sub(pass.bytes),
                snapshots: pass.snapshots,
                is_read_committed: self.is_read_committed,
                deadline: self.deadline,
            };
            drop((pass.results, pass.memory));
            delayed_fetch.wait(context).await;
        }
    }

    fn respond(
        &self,
        context: &Context,
        session: &FetchContext,
        partitions: &[Partition],
        pass: ReadPass,
    ) -> Outcome<FetchResponse> {
        let memory = pass.memory;
        let entries = partitions.iter().zip(pass.results).map(|(partition, result)| {
            (partition.key.clone(), result.into_data(partition.key.partition, self.is_read_committed))
        });
        let results: Vec<(PartitionKey, PartitionData)> = entries.collect();
        let statuses: Vec<PartitionStatus> = results.iter().map(|(_, data)| PartitionStatus::of(data)).collect();
        let session_result = context.shared.fetch_sessions.finish(session, &statuses, context.handle().now());
        let response = match session_result {
            Ok((session_id, included)) => {
                let entries_to_send =
                    results.into_iter().zip(included).filter_map(|(entry, is_included)| is_included.then_some(entry));
                message!(FetchResponse { session_id: session_id, responses: by_topic(entries_to_send) })
            }
            Err(error) => message!(FetchResponse { error_code: error.code() }),
        };
        match memory {
            Some(memory) => Outcome::LargeResponse(response, memory),
            None => Outcome::Response(response),
        }
    }
}

fn find_partition(image: &MetadataImage, key: &PartitionKey) -> Result<TopicPartition, ErrorCode> {
    let topic_ref = match &key.topic {
        TopicKey::Id(id) => TopicRef::Id(*id),
        TopicKey::Name(name) => TopicRef::Name(name),
    };
    topics::find(image, topic_ref).and_then(|topic| topics::partition_of(topic, key.partition))
}

/// Groups consecutive partitions of the same topic into one topic entry.
fn by_topic(results: impl Iterator<Item = (PartitionKey, PartitionData)>) -> Vec<FetchableTopicResponse> {
    let mut topics: Vec<FetchableTopicResponse> = Vec::new();
    let mut current: Option<TopicKey> = None;
    for (key, data) in results {
        if current.as_ref() != Some(&key.topic) {
            let (name, id) = name_and_id(&key.topic);
            topics.push(message!(FetchableTopicResponse { topic: name, topic_id: wire_uuid(id) }));
            current = Some(key.topic);
        }
        if let Some(topic) = topics.last_mut() {
            topic.partitions.push(data);
        }
    }
    topics
}

#[cfg(test)]
mod tests;
