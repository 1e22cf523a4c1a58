//! `ListOffsets`: looks up a partition's earliest or latest offset, or the offset for a timestamp.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::topics::{self, TopicRef};
use crate::protocol::messages::list_offsets_request::ListOffsetsPartition;
use crate::protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use crate::protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use crate::protocol::{StrBytes, message};
use crate::server::Shared;
use crate::server::context::Context;
use crate::server::work::{Outcome, Work};
use crate::storage::log::PartitionLog;
use crate::types::access::{Operation, ResourceType};
use crate::types::topic_names::OFFSETS_TOPIC;
use crate::types::{ErrorCode, Offset, TimestampMs, TopicImage};

// Special timestamp values.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// First version whose response includes the leader epoch (KIP-320).
const LEADER_EPOCH_SINCE: i16 = 4;
const READ_COMMITTED: i8 = 1;

/// An offset with its leader epoch and, for a timestamp lookup, its record's timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OffsetResult {
    timestamp: i64,
    offset: i64,
    leader_epoch: i32,
}

/// The lookup for one partition.
enum Lookup {
    /// The result is known without reading the log.
    Known(Option<OffsetResult>),
    /// The log must be searched.
    Search { log: Arc<PartitionLog>, timestamp: i64, end: Offset, leader_epoch: i32 },
}

type Lookups = Vec<(StrBytes, Vec<(i32, Result<Lookup, ErrorCode>)>)>;

pub(in crate::server) fn start(context: &Context, request: ListOffsetsRequest) -> Work<ListOffsetsResponse> {
    if is_from_offsets_topic_reader(context, &request) {
        let context = context.clone();
        return Work::running(async move {
            let refreshed = context.handle().refresh_offsets_topic().await;
            search(&context.shared, plan(&context, request, refreshed), context.version).await
        });
    }
    let lookups = plan(context, request, Ok(()));
    let version = context.version;
    let needs_search = lookups
        .iter()
        .flat_map(|(_, partitions)| partitions)
        .any(|(_, lookup)| matches!(lookup, Ok(Lookup::Search { .. })));
    if !needs_search {
        return Work::respond(build_response(lookups, version));
    }
    let shared = Arc::clone(&context.shared);
    Work::running(async move { search(&shared, lookups, version).await })
}

/// Whether the request names `__consumer_offsets` and its client may read that topic. Such a client may stop reading at
/// the end offset, which must therefore cover the current state.
fn is_from_offsets_topic_reader(context: &Context, request: &ListOffsetsRequest) -> bool {
    request.topics.iter().any(|topic| &*topic.name == OFFSETS_TOPIC)
        && context.handle().image().topic(OFFSETS_TOPIC).is_some()
        && context.authorizer().allows(Operation::Read, ResourceType::Topic, OFFSETS_TOPIC)
}

async fn search(shared: &Shared, lookups: Lookups, version: i16) -> Outcome<ListOffsetsResponse> {
    match shared.read_pool.run(move || build_response(lookups, version)).await {
        Some(response) => Outcome::Response(response),
        None => Outcome::Close("the offset lookup failed"),
    }
}

/// `refreshed` is the result of bringing `__consumer_offsets` up to date.
fn plan(context: &Context, request: ListOffsetsRequest, refreshed: Result<(), ErrorCode>) -> Lookups {
    let image = context.handle().image();
    let mut occurrences: BTreeMap<(StrBytes, i32), usize> = BTreeMap::new();
    for topic in &request.topics {
        for partition in &topic.partitions {
            *occurrences.entry((topic.name.clone(), partition.partition_index)).or_default() += 1;
        }
    }
    let is_read_committed = request.isolation_level == READ_COMMITTED;
    let topics = request.topics.into_iter().map(|topic| {
        let is_ready = if &*topic.name == OFFSETS_TOPIC { refreshed } else { Ok(()) };
        let topic_lookup = is_ready.and_then(|()| topics::find(&image, TopicRef::Name(&topic.name)));
        let partitions = topic.partitions.iter().filter_map(|partition| {
            // A partition that is listed more than once gets a single entry, with an error.
            let lookup = match occurrences.remove(&(topic.name.clone(), partition.partition_index))? {
                1 => topic_lookup.and_then(|topic| lookup(context, topic, partition, is_read_committed)),
                _ => Err(ErrorCode::InvalidRequest),
            };
            Some((partition.partition_index, lookup))
        });
        let partitions = partitions.collect();
        (topic.name, partitions)
    });
    topics.filter(|(_, partitions): &(_, Vec<_>)| !partitions.is_empty()).collect()
}

fn lookup(
    context: &Context,
    topic: &TopicImage,
    requested: &ListOffsetsPartition,
    is_read_committed: bool,
) -> Result<Lookup, ErrorCode> {
    let partition = topics::partition_of(topic, requested.partition_index)?;
    let current_epoch = context.handle().image().leader_epoch;
    topics::check_leader_epoch(current_epoch, requested.current_leader_epoch)?;
    let log = context.handle().logs().get(partition);
    let bounds = log.as_ref().map(|log| log.bounds()).unwrap_or_default();
    let end = bounds.readable_end(is_read_committed);
    let known_offset = |offset: Offset, leader_epoch| {
        Ok(Lookup::Known(Some(OffsetResult { timestamp: -1, offset: offset.0, leader_epoch })))
    };
    let offset_with_its_epoch = |offset| {
        known_offset(offset, log.as_ref().map_or(current_epoch, |log| log.leader_epoch_at(offset, current_epoch)))
    };
    match requested.timestamp {
        LATEST => known_offset(end, current_epoch),
        EARLIEST => offset_with_its_epoch(bounds.log_start),
        EARLIEST_LOCAL if context.version >= 8 => offset_with_its_epoch(bounds.log_start),
        // There is no tiered storage.
        LATEST_TIERED if context.version >= 9 => Ok(Lookup::Known(None)),
        EARLIEST_PENDING_UPLOAD if context.version >= 11 => Ok(Lookup::Known(None)),
        MAX_TIMESTAMP if context.version < 7 => Err(ErrorCode::UnsupportedVersion),
        MAX_TIMESTAMP | 0.. => Ok(match log {
            Some(log) => Lookup::Search { log, timestamp: requested.timestamp, end, leader_epoch: current_epoch },
            None => Lookup::Known(None),
        }),
        _ => Err(ErrorCode::UnsupportedVersion),
    }
}

fn build_response(lookups: Lookups, version: i16) -> ListOffsetsResponse {
    let topics = lookups.into_iter().map(|(name, partitions)| {
        let partitions = partitions.into_iter().map(|(index, lookup)| {
            let (result, error) = match lookup.and_then(resolve) {
                Ok(offset_result) => (offset_result, ErrorCode::None),
                Err(error) => (None, error),
            };
            let no_offset = OffsetResult { timestamp: -1, offset: -1, leader_epoch: -1 };
            let OffsetResult { timestamp, offset, leader_epoch } = result.unwrap_or(no_offset);
            message!(ListOffsetsPartitionResponse {
                partition_index: index,
                error_code: error.code(),
                timestamp: timestamp,
                offset: offset,
                leader_epoch: if version >= LEADER_EPOCH_SINCE { leader_epoch } else { -1 },
            })
        });
        let partitions = partitions.collect();
        message!(ListOffsetsTopicResponse { name: name, partitions: partitions })
    });
    message!(ListOffsetsResponse { topics: topics.collect() })
}

fn resolve(lookup: Lookup) -> Result<Option<OffsetResult>, ErrorCode> {
    let (log, timestamp, end, current_epoch) = match lookup {
        Lookup::Known(result) => return Ok(result),
        Lookup::Search { log, timestamp, end, leader_epoch } => (log, timestamp, end, leader_epoch),
    };
    let search_result = match timestamp {
        // As in Kafka, this is the largest timestamp in the whole log. A `read_committed` client gets no result until
        // that record is committed.
        MAX_TIMESTAMP => log.max_timestamp(Offset(i64::MAX)).map(|found| found.filter(|found| found.offset < end)),
        timestamp => log.offset_for_timestamp(TimestampMs(timestamp), end),
    };
    match search_result {
        Ok(maybe_record) => Ok(maybe_record.map(|record| OffsetResult {
            timestamp: record.timestamp.0,
            offset: record.offset.0,
            leader_epoch: log.leader_epoch_at(record.offset, current_epoch),
        })),
        Err(error) => Err(log.error_code_for(&error)),
    }
}

#[cfg(test)]
mod tests;
