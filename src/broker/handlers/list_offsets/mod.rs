//! `ListOffsets`: looks up a partition's earliest or latest offset, or the offset for a timestamp.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_base::types::access::{Operation, ResourceType};
use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_base::types::{ErrorCode, Offset, TimestampMs, TopicImage};
use streamkeeper_log::PartitionLog;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::messages::list_offsets_request::ListOffsetsPartition;
use streamkeeper_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use streamkeeper_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use streamkeeper_protocol::{StrBytes, message};

use super::topics::{self, TopicRef};
use crate::Shared;
use crate::context::Context;

// Special timestamp values.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// First version whose response includes the leader epoch (KIP-320).
const LEADER_EPOCH_SINCE: i16 = 4;
/// First versions that accept each special timestamp.
const MAX_TIMESTAMP_SINCE: i16 = 7;
const EARLIEST_LOCAL_SINCE: i16 = 8;
const LATEST_TIERED_SINCE: i16 = 9;
const EARLIEST_PENDING_UPLOAD_SINCE: i16 = 11;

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
    /// The result is known without reading the log. `None` means that there is no such offset.
    Known(Option<OffsetResult>),
    /// The log must be searched.
    Search(Search),
}

/// A search of a log by timestamp.
#[derive(Clone)]
struct Search {
    log: Arc<PartitionLog>,
    timestamp: i64,
    /// The client may not read this offset or later ones.
    end: Offset,
    current_epoch: i32,
}

/// The lookups for one topic, each with its partition index.
struct TopicLookups {
    name: StrBytes,
    partitions: Vec<(i32, Result<Lookup, ErrorCode>)>,
}

type Lookups = Vec<TopicLookups>;

pub(crate) fn start(context: &Context, request: ListOffsetsRequest) -> Work<ListOffsetsResponse> {
    if is_from_offsets_topic_reader(context, &request) {
        let context = context.clone();
        return Work::running(async move {
            let refreshed = context.handle().refresh_offsets_topic().await;
            search(&context.shared, plan(&context, request, refreshed), context.version).await
        });
    }
    let lookups = plan(context, request, Ok(()));
    let version = context.version;
    let mut partitions = lookups.iter().flat_map(|topic| &topic.partitions);
    let needs_search = partitions.any(|(_, lookup)| matches!(lookup, Ok(Lookup::Search(_))));
    if !needs_search {
        return Work::respond(build_response(lookups, version));
    }
    let shared = Arc::clone(&context.shared);
    Work::running(async move { search(&shared, lookups, version).await })
}

/// Whether the request names `__consumer_offsets` and its client may read that topic. Such a client may stop reading at
/// the end offset, so the topic must be brought up to date before the lookup.
fn is_from_offsets_topic_reader(context: &Context, request: &ListOffsetsRequest) -> bool {
    request.topics.iter().any(|topic| &*topic.name == OFFSETS_TOPIC)
        && context.handle().image().topic(OFFSETS_TOPIC).is_some()
        && context.authorizer().allows(Operation::Read, ResourceType::Topic, OFFSETS_TOPIC)
}

/// Searches one partition at a time, so that other clients' reads get their turn. A search may decompress a large batch.
async fn search(shared: &Shared, mut lookups: Lookups, version: i16) -> Outcome<ListOffsetsResponse> {
    for topic in &mut lookups {
        for (_, lookup) in &mut topic.partitions {
            let Ok(Lookup::Search(search)) = lookup else { continue };
            let search = Lookup::Search(search.clone());
            let Some(result) = shared.read_pool.run(move || resolve(search)).await else {
                return Outcome::Close("the offset lookup failed");
            };
            *lookup = result.map(Lookup::Known);
        }
    }
    Outcome::Response(build_response(lookups, version))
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
    let mut lookups = Lookups::new();
    for topic in request.topics {
        let topic_lookup = match refreshed {
            Err(error) if &*topic.name == OFFSETS_TOPIC => Err(error),
            _ => topics::find(&image, TopicRef::Name(&topic.name)),
        };
        let mut partitions = Vec::new();
        for partition in &topic.partitions {
            // A partition that is listed more than once gets a single entry, with an error.
            let lookup = match occurrences.remove(&(topic.name.clone(), partition.partition_index)) {
                Some(1) => topic_lookup.and_then(|topic| lookup(context, topic, partition, is_read_committed)),
                Some(_) => Err(ErrorCode::InvalidRequest),
                None => continue,
            };
            partitions.push((partition.partition_index, lookup));
        }
        if !partitions.is_empty() {
            lookups.push(TopicLookups { name: topic.name, partitions });
        }
    }
    lookups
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

    if context.version < first_version_with(requested.timestamp) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    match requested.timestamp {
        LATEST => Ok(known_offset(end, current_epoch)),
        EARLIEST | EARLIEST_LOCAL => Ok(known_offset(bounds.log_start, current_epoch)),
        // There is no tiered storage.
        LATEST_TIERED | EARLIEST_PENDING_UPLOAD => Ok(Lookup::Known(None)),
        timestamp @ (MAX_TIMESTAMP | 0..) => {
            let Some(log) = log else { return Ok(Lookup::Known(None)) };
            Ok(Lookup::Search(Search { log, timestamp, end, current_epoch }))
        }
        _ => Err(ErrorCode::UnsupportedVersion),
    }
}

/// The first version whose requests may have this timestamp.
fn first_version_with(timestamp: i64) -> i16 {
    match timestamp {
        MAX_TIMESTAMP => MAX_TIMESTAMP_SINCE,
        EARLIEST_LOCAL => EARLIEST_LOCAL_SINCE,
        LATEST_TIERED => LATEST_TIERED_SINCE,
        EARLIEST_PENDING_UPLOAD => EARLIEST_PENDING_UPLOAD_SINCE,
        _ => 0,
    }
}

fn known_offset(offset: Offset, leader_epoch: i32) -> Lookup {
    Lookup::Known(Some(OffsetResult { timestamp: -1, offset: offset.0, leader_epoch }))
}

fn build_response(lookups: Lookups, version: i16) -> ListOffsetsResponse {
    let mut topics = Vec::with_capacity(lookups.len());
    for TopicLookups { name, partitions } in lookups {
        let partitions = partitions.into_iter().map(|(index, lookup)| partition_response(index, lookup, version));
        topics.push(message!(ListOffsetsTopicResponse { name: name, partitions: partitions.collect() }));
    }
    message!(ListOffsetsResponse { topics: topics })
}

fn partition_response(index: i32, lookup: Result<Lookup, ErrorCode>, version: i16) -> ListOffsetsPartitionResponse {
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
}

fn resolve(lookup: Lookup) -> Result<Option<OffsetResult>, ErrorCode> {
    let Search { log, timestamp, end, current_epoch } = match lookup {
        Lookup::Known(result) => return Ok(result),
        Lookup::Search(search) => search,
    };
    let failed = |error| log.error_code_for(&error);
    let record = if timestamp == MAX_TIMESTAMP {
        // As in Kafka, this is the largest timestamp in the whole log. A `read_committed` client gets no result until
        // that record is committed.
        let latest = log.max_timestamp(Offset(i64::MAX)).map_err(failed)?;
        latest.filter(|record| record.offset < end)
    } else {
        log.offset_for_timestamp(TimestampMs(timestamp), end).map_err(failed)?
    };
    let Some(record) = record else { return Ok(None) };
    Ok(Some(OffsetResult { timestamp: record.timestamp.0, offset: record.offset.0, leader_epoch: current_epoch }))
}

#[cfg(test)]
mod tests;
