//! Produce: validates batches on the connection's task, in parallel with other connections, then submits them to the
//! runtime, which assigns their offsets.
//!
//! All batches of a request are submitted before the connection starts its next request, so an idempotent producer's
//! pipelined batches are appended in the order it sent them. The response is sent once the batches are durable, for
//! `acks=1` as well as `acks=all`.
//!
//! A few compressed bytes can take seconds to validate. On a worker, validation therefore stops once it has become long
//! work, and the connection starts the request again on a blocking thread. There it stops once more if it becomes slow
//! work, which must wait for its turn.

mod rules;

use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_base::memory::StateKind;
use streamkeeper_base::types::topic_names::is_internal;
use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicId, TopicPartition, TransactionalId};
use streamkeeper_batch::{BatchHeader, BatchMeta, Compression, Effort, Invalid, RecordError};
use streamkeeper_cluster::partitions;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_node::{AppendReply, Call, Pending, Slot, Unavailable, calls};
use streamkeeper_platform::budget::{Pool, Purpose};
use streamkeeper_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, PartitionProduceResponse, TopicProduceResponse,
};
use streamkeeper_protocol::messages::{ProduceRequest, ProduceResponse, produce_request};
use streamkeeper_protocol::versions::PRODUCE_IDS_SINCE;
use streamkeeper_protocol::{StrBytes, message, topic_id, wire_uuid};
use streamkeeper_state::ReplyTo;
use streamkeeper_state::transactions::{IfNotAdded, TxnWrite};

pub(crate) use rules::RulesCache;
pub use rules::TopicRules;

use super::duplicates::dedup_partitions;
use super::topics::{self, TopicRef};
use crate::context::Context;
use crate::offload::{self, LONG_COST, SLOW_COST};

/// First version in which writing to a partition implicitly adds it to the transaction (KIP-890).
const IMPLICIT_ADD_SINCE: i16 = 12;
/// First version whose clients understand `TRANSACTION_ABORTABLE` (KIP-890).
const ABORTABLE_SINCE: i16 = 11;
/// The client id that Kafka allows to write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";
/// A request that needs a codec and has more record bytes than this always counts as long work. Its validation is not
/// attempted on the worker.
const CODEC_BYTES_MAX: usize = 64 * 1024;

/// A batch in this size range may stay in its frame instead of being copied. Smaller frames share their buffer with
/// other frames. Larger batches are excluded because the sequencer may have to copy a batch that stays in its frame.
const IN_FRAME_BYTES: RangeInclusive<usize> = 8 * 1024..=2 * 1024 * 1024;
/// A batch stays in its frame only if the rest of the frame is at most the batch's size divided by this. The rest must
/// be small because no memory pool counts it.
const FRAME_SLACK_DIVISOR: usize = 32;

/// The first batch of a partition creates its files, and all other writes wait for that. A request for more new
/// partitions than this is submitted in steps of this size, so that other clients' writes get their turn.
const NEW_LOGS_PER_STEP: usize = 128;

/// The maximum number of invalid records that a response lists, over all its partitions.
const RECORD_ERRORS_MAX: usize = 1_000;

/// The value of an offset field that a response leaves unset.
const NO_OFFSET: i64 = -1;

/// A batch that has passed validation.
struct ValidBatch {
    partition: TopicPartition,
    meta: BatchMeta,
    batch: Bytes,
}

/// The part of the response that is known before the runtime replies.
struct ResponsePlan {
    acks: i16,
    topics: Vec<PlannedTopic>,
}

struct PlannedTopic {
    name: StrBytes,
    id: TopicId,
    /// Each partition with its validation error, if any. A partition without an error was submitted to the runtime, and
    /// the replies arrive in the same order.
    partitions: Vec<(i32, Option<BatchError>)>,
}

/// Why a batch was not appended.
struct BatchError {
    error: ErrorCode,
    log_start: i64,
    message: Option<String>,
    record_errors: Vec<RecordError>,
}

impl From<ErrorCode> for BatchError {
    fn from(error: ErrorCode) -> Self {
        Self { error, log_start: NO_OFFSET, message: None, record_errors: Vec::new() }
    }
}

pub(crate) fn submit(context: &Context, request: &ProduceRequest, slot: Slot) -> Work<ProduceResponse> {
    let partitions = || request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    if partitions().any(|partition| partition.records.is_none()) {
        return Work::Done(Outcome::Close("a partition in a Produce request has null records"));
    }

    let bytes: usize = partitions().filter_map(|partition| partition.records.as_ref()).map(Bytes::len).sum();
    let mut effort = if offload::is_on_worker() {
        if bytes > CODEC_BYTES_MAX && needs_codec(context, request) {
            return Work::Long;
        }
        Effort::up_to(LONG_COST)
    } else if context.may_be_slow {
        Effort::unlimited()
    } else {
        Effort::blocking_up_to(SLOW_COST)
    };

    let Some((plan, validated)) = validate_all(context, request, &mut effort) else { return Work::Long };
    offload::spend(effort.spent());
    if validated.is_empty() {
        return Work::Done(plan.complete(&[]));
    }

    record_producer(context, &validated);

    let validated_bytes: usize = validated.iter().map(|valid| valid.batch.len()).sum();
    // Recompression can make the batches larger than the request, for which memory was reserved.
    let growth = validated_bytes.saturating_sub(bytes);
    let memory = if growth > 0 { Some(produce_pool(context).charge(growth).into()) } else { None };

    let transactional_id = TransactionalId::from(request.transactional_id.as_deref().unwrap_or_default());
    let version = context.version;
    let is_paced = has_many_new_logs(context, &validated);
    let mut appends = validated.into_iter().map(move |valid| append(valid, &transactional_id, version));
    if !is_paced {
        let pending = slot.holding(memory).call_all(appends);
        return Work::running(async move { plan.complete(&Pending::all(pending).await) });
    }

    let handle = context.handle().clone();
    Work::submitting(async move {
        let mut outcomes = Vec::with_capacity(appends.len());
        let mut slot = Ok(slot);
        loop {
            let step = appends.by_ref().take(NEW_LOGS_PER_STEP);
            match slot {
                Ok(slot) => outcomes.extend(Pending::all(slot.holding(memory.clone()).call_all(step)).await),
                Err(cause) => outcomes.extend(step.map(|_| Err(cause))),
            }
            if appends.len() == 0 {
                return plan.complete(&outcomes);
            }
            slot = handle.reserve().await;
        }
    })
}

/// Whether so many partitions get their first batch that the request must be submitted in steps.
fn has_many_new_logs(context: &Context, batches: &[ValidBatch]) -> bool {
    let logs = context.handle().logs();
    let is_new = |valid: &&ValidBatch| logs.get(valid.partition).is_none_or(|log| log.bounds().high_watermark.0 == 0);
    batches.len() > NEW_LOGS_PER_STEP && batches.iter().filter(is_new).nth(NEW_LOGS_PER_STEP).is_some()
}

/// Whether a batch is compressed or goes to a topic with its own `compression.type`.
fn needs_codec(context: &Context, request: &ProduceRequest) -> bool {
    let image = context.handle().image();
    request.topic_data.iter().any(|topic| {
        let mut headers = topic.partition_data.iter().filter_map(header_of);
        if headers.any(|header| header.attributes.compression() != Ok(Compression::None)) {
            return true;
        }
        let topic = topic_ref(context, &topic.name, topic_id(topic.topic_id));
        rules_of(context, &image, topic).is_ok_and(|rules| rules.has_compression_type())
    })
}

/// The header of a partition's batch, if it has a valid one.
fn header_of(data: &produce_request::PartitionProduceData) -> Option<BatchHeader> {
    BatchHeader::parse(data.records.as_deref()?).ok()
}

fn topic_ref<'a>(context: &Context, name: &'a str, id: TopicId) -> TopicRef<'a> {
    if context.version >= PRODUCE_IDS_SINCE { TopicRef::Id(id) } else { TopicRef::Name(name) }
}

fn produce_pool(context: &Context) -> &Pool {
    context.handle().memory().pool(Purpose::Produce)
}

fn record_producer(context: &Context, batches: &[ValidBatch]) {
    let Context { shared, client_id, client_host, .. } = context;
    let by_topic = batches.chunk_by(|first, next| first.partition.topic_id == next.partition.topic_id);
    for batch in by_topic.filter_map(<[ValidBatch]>::first) {
        shared.registry.producers.record(batch.partition.topic_id, client_id, client_host, shared.handle.wall());
    }
}

fn append(
    valid: ValidBatch,
    transactional_id: &TransactionalId,
    version: i16,
) -> impl FnOnce(ReplyTo) -> Call<AppendReply> + use<> {
    let ValidBatch { partition, meta, batch } = valid;
    let txn_write = meta.is_transactional.then(|| TxnWrite {
        transactional_id: transactional_id.clone(),
        producer_id: meta.producer_id,
        producer_epoch: meta.producer_epoch,
        if_not_added: match version {
            IMPLICIT_ADD_SINCE.. => IfNotAdded::Add,
            ABORTABLE_SINCE => IfNotAdded::Reject(ErrorCode::TransactionAbortable),
            _ => IfNotAdded::Reject(ErrorCode::InvalidTxnState),
        },
    });
    let has_epoch_per_transaction = version >= IMPLICIT_ADD_SINCE;
    move |to| {
        let append = partitions::Append { to, partition, meta, batch, has_epoch_per_transaction };
        calls::append(append, txn_write)
    }
}

/// Returns `None` if the request is too much work for this attempt.
fn validate_all(
    context: &Context,
    request: &ProduceRequest,
    effort: &mut Effort,
) -> Option<(ResponsePlan, Vec<ValidBatch>)> {
    let image = context.handle().image();
    let mut validated = Vec::new();
    let mut record_errors_left = RECORD_ERRORS_MAX;
    // Recompression to a topic's `compression.type` can make batches far larger than the request. Once their total
    // growth has used up `growth_allowance`, the remaining batches get a retriable error.
    let mut growth_allowance = produce_pool(context).capacity() / 2;
    let mut plan = ResponsePlan { acks: request.acks, topics: Vec::with_capacity(request.topic_data.len()) };

    let topics = request.topic_data.iter().map(|topic| {
        let partitions = topic.partition_data.iter().map(|partition| (partition.index, partition));
        ((topic.name.as_str(), topic_id(topic.topic_id)), partitions)
    });
    for ((name, id), partitions) in dedup_partitions(topics) {
        let rules = rules_of(context, &image, topic_ref(context, name, id));
        let validator = Validator { context, image: &image, acks: request.acks, rules };
        let mut rejections = Vec::with_capacity(partitions.len());
        for (index, partition) in partitions {
            let outcome = if growth_allowance == 0 {
                Err(ErrorCode::RequestTimedOut.into())
            } else {
                validator.validate_partition(partition, effort)
            };
            match outcome {
                _ if effort.is_exhausted() => return None,
                Ok(valid) => {
                    let request_bytes = partition.records.as_ref().map_or(0, Bytes::len);
                    let growth = valid.batch.len().saturating_sub(request_bytes);
                    growth_allowance = growth_allowance.saturating_sub(growth);
                    validated.push(valid);
                    rejections.push((index, None));
                }
                Err(mut rejection) => {
                    rejection.record_errors.truncate(record_errors_left);
                    rejection.record_errors.shrink_to_fit();
                    record_errors_left -= rejection.record_errors.len();
                    rejections.push((index, Some(rejection)));
                }
            }
        }
        plan.topics.push(PlannedTopic { name: name.into(), id, partitions: rejections });
    }

    if let Some(error) = transaction_error(request) {
        plan.reject_all(error);
        validated.clear();
    }
    Some((plan, validated))
}

/// Checks that a request's transactional batches have a transactional id and come from one producer. An error applies
/// to the whole request.
fn transaction_error(request: &ProduceRequest) -> Option<ErrorCode> {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let headers = partitions.filter_map(header_of);
    let transactional = headers.filter(|header| header.attributes.is_transactional());
    let mut producers = transactional.map(|header| (header.producer_id, header.producer_epoch));
    let producer = producers.next()?;
    if request.transactional_id.is_none() {
        return Some(ErrorCode::TransactionalIdAuthorizationFailed);
    }
    if producers.any(|other| other != producer) {
        return Some(ErrorCode::InvalidProducerIdMapping);
    }
    None
}

fn rules_of(context: &Context, image: &MetadataImage, topic_ref: TopicRef<'_>) -> Result<Arc<TopicRules>, ErrorCode> {
    let topic = topics::find(image, topic_ref)?;
    Ok(context.shared.produce_rules.of(context.handle().config(), image, topic))
}

/// Validates the partitions of one topic.
struct Validator<'a> {
    context: &'a Context,
    image: &'a MetadataImage,
    acks: i16,
    rules: Result<Arc<TopicRules>, ErrorCode>,
}

impl Validator<'_> {
    fn validate_partition(
        &self,
        data: &produce_request::PartitionProduceData,
        effort: &mut Effort,
    ) -> Result<ValidBatch, BatchError> {
        let topic_rules = self.rules.as_ref().map_err(|error| *error)?;
        let topic = self.image.topic_by_id(topic_rules.topic_id()).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let partition = topics::partition_of(topic, data.index)?;
        if !(-1..=1).contains(&self.acks) {
            return Err(ErrorCode::InvalidRequiredAcks.into());
        }
        if is_internal(&topic.name) && &*self.context.client_id != ADMIN_CLIENT_ID {
            let message = Some(format!("{} is an internal topic; clients cannot write to it.", topic.name));
            return Err(BatchError { message, ..ErrorCode::InvalidTopicException.into() });
        }

        let records = data.records.as_ref().expect("a request with null records has been rejected");
        let rules = topic_rules.of_partition(data.index, self.context.handle().wall(), self.context.version);
        match streamkeeper_batch::validate_with_effort(records, &rules, self.context.handle().memory(), effort) {
            Ok(valid) => Ok(ValidBatch { partition, meta: valid.meta, batch: self.take_batch(records, valid.batch) }),
            Err(invalid) if effort.is_exhausted() => Err(invalid.error.into()),
            Err(invalid) => Err(self.batch_error(partition, invalid)),
        }
    }

    /// Returns a batch that owns its memory. A batch that fills nearly the whole frame takes over the frame's
    /// allocation instead of being copied.
    ///
    /// The connection drops its references to the frame right after it submits the batch. Rarely, the sequencer
    /// gets to the batch before that. The sequencer must then copy the batch to set its offset.
    fn take_batch(&self, records: &Bytes, batch: Cow<'_, [u8]>) -> Bytes {
        let len = batch.len();
        let fills_frame = (len..=len + len / FRAME_SLACK_DIVISOR).contains(&self.context.frame_bytes);
        match batch {
            Cow::Borrowed(batch) if fills_frame && IN_FRAME_BYTES.contains(&len) => records.slice_ref(batch),
            batch => batch.into_owned().into(),
        }
    }

    fn batch_error(&self, partition: TopicPartition, invalid: Invalid) -> BatchError {
        tracing::debug!(topic = %partition.topic_id, partition = partition.partition, %invalid, "batch rejected");
        let log_start = || self.context.handle().logs().get(partition).map_or(0, |log| log.bounds().log_start.0);
        BatchError {
            error: invalid.error,
            log_start: if invalid.tells_log_start { log_start() } else { NO_OFFSET },
            message: invalid.message,
            record_errors: invalid.record_errors,
        }
    }
}

impl ResponsePlan {
    fn reject_all(&mut self, error: ErrorCode) {
        for topic in &mut self.topics {
            for (_, rejection) in &mut topic.partitions {
                *rejection = Some(error.into());
            }
        }
    }

    /// Completes the response with the runtime's replies, which are in submission order.
    fn complete(self, outcomes: &[Result<AppendReply, Unavailable>]) -> Outcome<ProduceResponse> {
        let mut outcomes = outcomes.iter();
        let responses = self.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter().map(|(index, rejection)| match rejection {
                Some(rejection) => error_response(index, rejection),
                None => appended_response(index, outcomes.next()),
            });
            let partitions = partitions.collect();
            message!(TopicProduceResponse {
                name: topic.name,
                topic_id: wire_uuid(topic.id),
                partition_responses: partitions,
            })
        });
        let response = message!(ProduceResponse { responses: responses.collect() });
        if self.acks != 0 {
            return Outcome::Response(response);
        }

        // With `acks=0`, closing the connection is the only way to make the producer refresh its metadata.
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partition_responses);
        if partitions.any(|partition| partition.error_code != 0) {
            return Outcome::Close("a Produce request with acks=0 was rejected");
        }
        Outcome::NoResponse
    }
}

fn error_response(index: i32, rejection: BatchError) -> PartitionProduceResponse {
    let records = rejection.record_errors.into_iter().map(|record| {
        message!(BatchIndexAndErrorMessage {
            batch_index: record.batch_index,
            batch_index_error_message: Some(record.message.into()),
        })
    });
    message!(PartitionProduceResponse {
        index: index,
        error_code: rejection.error.code(),
        base_offset: NO_OFFSET,
        log_start_offset: rejection.log_start,
        record_errors: records.collect(),
        error_message: rejection.message.map(StrBytes::from),
    })
}

fn appended_response(index: i32, outcome: Option<&Result<AppendReply, Unavailable>>) -> PartitionProduceResponse {
    match outcome.expect("every submitted batch has an outcome") {
        Ok(AppendReply::Appended { base_offset, log_append_time, log_start_offset }) => {
            message!(PartitionProduceResponse {
                index: index,
                base_offset: base_offset.0,
                log_append_time_ms: log_append_time.0,
                log_start_offset: log_start_offset.0,
            })
        }
        Ok(AppendReply::Rejected { error, log_start_offset }) => {
            let message = (*error == ErrorCode::KafkaStorageError).then(|| StateKind::Partitions.shortage());
            error_response(index, BatchError { log_start: log_start_offset.0, message, ..(*error).into() })
        }
        Err(unavailable) => error_response(index, unavailable.partition_error_code().into()),
    }
}

#[cfg(test)]
mod tests;
