//! Fetch: returns stored record batches up to the size limits, immediately or once `min_bytes` are available.
//!
//! Kafka's counterparts are `KafkaApis.handleFetchRequest`, `ReplicaManager.fetchMessages`, `DelayedFetch` and
//! `FetchManager`. A fetch checks its partitions and reads from them, using memory from the shared fetch pool. If there
//! is too little data, it releases that memory and waits for the partitions' logs to change. A fetch in a
//! [session] skips the idle partitions. Fetches bypass the runtime, except that `__consumer_offsets` is first brought up
//! to date.

mod partition;
mod read;
mod session;
mod session_cache;
mod skips;
mod wait;

use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) use session_cache::FetchSessionCache;
pub(crate) use skips::SkippingReaders;

use streamkeeper_base::types::access::Operation;
use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_base::types::{ErrorCode, MetadataImage, TimestampMs, TopicId, TopicName, TopicPartition};
use streamkeeper_log::{Bounds, PartitionLog};
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use streamkeeper_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use streamkeeper_protocol::messages::{FetchRequest, FetchResponse};
use streamkeeper_protocol::{StrBytes, message, topic_id, wire_uuid};

use super::topics::{self, TopicRef};
use crate::authorization::RequestAuthorizer;
use crate::context::Context;
use crate::recent_fetches::Fetched;
use crate::{cost, offload};
use partition::{NoLog, Partition, PartitionKey, PartitionParams, TopicKey};
use read::{Limits, PartitionResult, ReadPass};
use session::{PartitionStatus, ReadConditions};
use session_cache::{FetchContext, NO_SESSION, SessionRequest};
use wait::{DelayedFetch, WaitEnd};

/// First version that identifies topics by id (KIP-516).
const TOPIC_IDS_SINCE: i16 = 13;
/// First version that carries the replica id in the tagged field `ReplicaState` (KIP-903).
const REPLICA_STATE_SINCE: i16 = 15;
const READ_COMMITTED: i8 = 1;
/// The longest wait of a fetch from `__consumer_offsets`. The wait is limited because that topic stays up to date only
/// while fetches keep arriving.
const OFFSETS_TOPIC_WAIT_MS_MAX: i32 = 30_000;

/// Starts a fetch. It is the only request in flight on its connection.
pub(crate) fn start(context: &Context, request: FetchRequest) -> Work<FetchResponse> {
    // A test that waits for the consumer's group may end this long poll early. The fetch therefore needs its own token.
    let context = Context { interrupt: Some(context.long_poll_end().child_token()), ..context.clone() };
    Work::running(async move { serve(&context, request).await })
}

async fn serve(context: &Context, request: FetchRequest) -> Outcome<FetchResponse> {
    let mut params = FetchParams::new(context, &request);
    let requested = SessionRequest {
        session_id: request.session_id,
        session_epoch: request.session_epoch,
        uses_topic_ids: params.version >= TOPIC_IDS_SINCE,
        partitions: requested_partitions(&request, params.version),
        forgotten: forgotten_partitions(&request, params.version),
        conditions: params.conditions(context),
        is_continuation: context.fetcher.continues(request.session_id, request.session_epoch),
        connection: Arc::downgrade(&context.fetcher),
    };
    drop(request);

    let image = context.handle().image();
    let removed = requested.forgotten.iter().filter_map(|key| find_partition(&image, key).ok()).collect();
    drop(image);
    let mut fetch = match context.shared.fetch_sessions.begin(requested, context.handle().now()) {
        Ok(fetch) => fetch,
        Err(error) => return Outcome::Response(message!(FetchResponse { error_code: error.code() })),
    };
    let mut partitions = params.prepare(context, &fetch).await;
    record_fetch(context, &fetch, &partitions, removed);

    loop {
        let mut pass = read::pass(context, &partitions, params.limits(context)).await;
        let may_skip = pass.bytes > 0 && !context.handle().image().skipping_groups.is_empty();
        if may_skip && Box::pin(skips::apply(context, &mut partitions, &mut pass.results)).await {
            continue;
        }
        if params.is_complete(context, &fetch, &pass) {
            return params.respond(context, &fetch, &partitions, pass);
        }

        let delayed = params.delay(&partitions, pass);
        let wait_end = delayed.wait(context, &fetch, params.deadline).await;
        if wait_end == WaitEnd::Deleted {
            params.deadline = context.handle().now();
        }
        let has_new_partitions = fetch.add_ready_partitions();
        if has_new_partitions {
            offload::prepare(cost::of_items(fetch.partitions().len())).await;
            partitions = params.prepare(context, &fetch).await;
        }
    }
}

/// Adds a fetch to the recent fetches. `removed` has the partitions that the fetch removes from its session.
fn record_fetch(context: &Context, fetch: &FetchContext, partitions: &[Partition], removed: Vec<TopicPartition>) {
    let position_of = |partition: &Partition| {
        let log = partition.log.as_ref().ok()?;
        Some((log.partition(), partition.params.fetch_offset))
    };
    let updated = partitions.iter().filter_map(position_of).collect();
    let fetched =
        if fetch.has_idle_partitions() { Fetched::Changes { updated, removed } } else { Fetched::All(updated) };
    context.record_fetch(fetched);
}

/// The number of partitions that a fetch reads because of its session.
pub(crate) fn session_partition_count(context: &Context, request: &FetchRequest) -> usize {
    if request.session_id == NO_SESSION {
        return 0;
    }
    let conditions = FetchParams::new(context, request).conditions(context);
    let is_continuation = context.fetcher.continues(request.session_id, request.session_epoch);
    context.shared.fetch_sessions.count_to_read(request.session_id, &conditions, is_continuation)
}

/// Lists every partition that a fetch reads, including those that only its session names. The result has no session and
/// no fetch parameters.
pub(crate) fn list_partitions(context: &Context, request: &FetchRequest) -> FetchRequest {
    let mut partitions = requested_partitions(request, context.version);
    if request.session_epoch > 0 {
        partitions.extend(context.shared.fetch_sessions.partitions_of(request.session_id));
    }
    let mut keys: BTreeSet<PartitionKey> = partitions.into_iter().map(|(key, _)| key).collect();
    for key in forgotten_partitions(request, context.version) {
        keys.remove(&key);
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

fn topic_key(version: i16, id: TopicId, name: &StrBytes) -> TopicKey {
    if version >= TOPIC_IDS_SINCE { TopicKey::Id(id) } else { TopicKey::Name(TopicName::from(&**name)) }
}

fn requested_partitions(request: &FetchRequest, version: i16) -> Vec<(PartitionKey, PartitionParams)> {
    let mut requested = Vec::new();
    for topic in &request.topics {
        let key = topic_key(version, topic_id(topic.topic_id), &topic.topic);
        requested.extend(topic.partitions.iter().map(|partition| {
            (PartitionKey { topic: key.clone(), partition: partition.partition }, PartitionParams::from(partition))
        }));
    }
    requested
}

fn forgotten_partitions(request: &FetchRequest, version: i16) -> Vec<PartitionKey> {
    let mut forgotten = Vec::new();
    for topic in &request.forgotten_topics_data {
        let key = topic_key(version, topic_id(topic.topic_id), &topic.topic);
        forgotten.extend(topic.partitions.iter().map(|index| PartitionKey { topic: key.clone(), partition: *index }));
    }
    forgotten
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

/// Whether this is the fetch that Kafka Streams sends right after it has received changelog records. If they completed a
/// restore, a long poll would hold up the restore of the next task, which uses the same connection.
fn follows_restore(context: &Context, request: &FetchRequest) -> bool {
    let has_advanced = request.session_epoch > 0 && !request.topics.is_empty();
    has_advanced && request.min_bytes <= 1 && context.client_id.ends_with("-restore-consumer")
}

impl FetchParams {
    fn new(context: &Context, request: &FetchRequest) -> Self {
        let version = context.version;
        let replica_id =
            if version >= REPLICA_STATE_SINCE { request.replica_state.replica_id } else { request.replica_id };
        let max_bytes = context.fetch_bytes_max(request.max_bytes);
        Self {
            version,
            is_replica: replica_id >= 0,
            is_read_committed: request.isolation_level == READ_COMMITTED,
            max_bytes,
            min_bytes: usize::try_from(request.min_bytes).unwrap_or(0).min(max_bytes),
            deadline: context.fetch_deadline(if follows_restore(context, request) { 0 } else { request.max_wait_ms }),
        }
    }

    fn conditions(&self, context: &Context) -> ReadConditions {
        ReadConditions {
            image: Arc::downgrade(&context.handle().image()),
            access: Arc::downgrade(&context.handle().access()),
            principal: context.principal.clone(),
            is_replica: self.is_replica,
            is_read_committed: self.is_read_committed,
        }
    }

    /// Returns the partitions to read, each with its log.
    async fn prepare(&mut self, context: &Context, fetch: &FetchContext) -> Arc<[Partition]> {
        let mut partitions = self.resolve(context, fetch.partitions());
        self.refresh_offsets_topic(context, &mut partitions).await;
        partitions.into()
    }

    /// Authorizes each partition and looks up its log.
    fn resolve(&self, context: &Context, requested: &[(PartitionKey, PartitionParams)]) -> Vec<Partition> {
        let image = context.handle().image();
        let authorizer = RequestAuthorizer::of(context);
        let partitions = requested.iter().map(|(key, params)| {
            let authorization = match (&authorizer, &key.topic) {
                (None, _) => Ok(()),
                (Some(authorizer), TopicKey::Id(id)) => authorizer.topic_by_id(Operation::Read, *id),
                (Some(authorizer), TopicKey::Name(name)) => authorizer.topic(Operation::Read, name),
            };
            let log = match authorization.and_then(|()| find_partition(&image, key)) {
                Ok(_) if self.is_replica => Err(NoLog::Rejected(ErrorCode::NotLeaderOrFollower)),
                Ok(partition) => Ok(context.handle().logs().get_or_empty(partition)),
                Err(error) => Err(NoLog::Unknown(error)),
            };
            Partition { key: key.clone(), params: *params, log }
        });
        partitions.collect()
    }

    /// Brings `__consumer_offsets` up to date if the fetch reads it. If that fails, its partitions get the error.
    async fn refresh_offsets_topic(&mut self, context: &Context, partitions: &mut [Partition]) {
        let Some(topic_id) = context.handle().image().topic(OFFSETS_TOPIC).map(|topic| topic.id) else { return };
        let is_in_topic =
            |partition: &Partition| partition.log.as_ref().is_ok_and(|log| log.partition().topic_id == topic_id);
        if !partitions.iter().any(is_in_topic) {
            return;
        }
        self.deadline = self.deadline.min(context.fetch_deadline(OFFSETS_TOPIC_WAIT_MS_MAX));
        let refreshed = context.handle().refresh_offsets_topic().await;
        if let Err(error) = refreshed {
            for partition in partitions.iter_mut().filter(|partition| is_in_topic(partition)) {
                partition.log = Err(NoLog::Rejected(error));
            }
        }
    }

    fn limits(&self, context: &Context) -> Limits {
        Limits {
            max_bytes: self.max_bytes,
            is_read_committed: self.is_read_committed,
            leader_epoch: context.handle().image().leader_epoch,
            deadline: self.deadline,
        }
    }

    /// Whether to respond now. A fetch waits only while it has less than `min_bytes`, more data can arrive, and its
    /// long poll has not ended.
    fn is_complete(&self, context: &Context, fetch: &FetchContext, pass: &ReadPass) -> bool {
        if pass.is_final || pass.bytes >= self.min_bytes {
            return true;
        }
        let can_grow = fetch.has_idle_partitions() || pass.results.iter().any(PartitionResult::can_grow);
        let is_over = context.handle().now() >= self.deadline || context.long_poll_end().is_cancelled();
        !can_grow || is_over || fetch.is_stale()
    }

    /// Prepares to wait for more data than `pass` has found. Drops its records, so that no memory is held meanwhile.
    fn delay(&self, partitions: &[Partition], pass: ReadPass) -> DelayedFetch {
        let mut delayed = DelayedFetch::new(pass.bytes, self.is_read_committed);
        for ((partition, result), snapshot) in partitions.iter().zip(pass.results).zip(pass.snapshots) {
            if result.can_grow() {
                delayed.watch(partition.clone(), snapshot);
            }
        }
        delayed
    }

    fn respond(
        &self,
        context: &Context,
        fetch: &FetchContext,
        partitions: &[Partition],
        pass: ReadPass,
    ) -> Outcome<FetchResponse> {
        let offsets_topic = context.handle().image().topic(OFFSETS_TOPIC).map(|topic| topic.id);
        let mut results = Vec::with_capacity(partitions.len());
        let mut statuses = Vec::with_capacity(partitions.len());
        for ((partition, result), snapshot) in partitions.iter().zip(pass.results).zip(pass.snapshots) {
            // Every fetch from `__consumer_offsets` must renew its subscription, so its partitions are never idle.
            let idle = self.idle_log(partition, &result, snapshot);
            let idle = idle.filter(|log| Some(log.partition().topic_id) != offsets_topic);
            if let (Ok(log), PartitionResult::Records(_, bytes, _, offset_count)) = (&partition.log, &result) {
                log.traffic.count_fetch(bytes.len(), *offset_count);
            }
            let data = result.into_data(partition.key.partition, self.is_read_committed);
            statuses.push(PartitionStatus::of(&data, idle.map(|log| (Arc::clone(log), snapshot))));
            results.push((partition.key.clone(), data));
        }

        let response = match context.shared.fetch_sessions.finish(fetch, &statuses, context.handle().now()) {
            Ok((session_id, included)) => {
                if session_id != NO_SESSION {
                    context.fetcher.expect_next(session_id, fetch.next_epoch());
                }
                let entries_to_send =
                    results.into_iter().zip(included).filter_map(|(entry, is_included)| is_included.then_some(entry));
                message!(FetchResponse { session_id: session_id, responses: by_topic(entries_to_send) })
            }
            Err(error) => message!(FetchResponse { error_code: error.code() }),
        };
        match pass.memory {
            Some(memory) => Outcome::LargeResponse(response, memory),
            None => Outcome::Response(response),
        }
    }

    /// Returns a partition's log if the read succeeded and the client has all readable records.
    fn idle_log<'a>(
        &self,
        partition: &'a Partition,
        result: &PartitionResult,
        snapshot: Bounds,
    ) -> Option<&'a Arc<PartitionLog>> {
        let is_at_end = partition.params.fetch_offset >= snapshot.readable_end(self.is_read_committed);
        if !is_at_end || !matches!(result, PartitionResult::Records(..)) {
            return None;
        }
        partition.log.as_ref().ok()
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
