//! Estimates the memory and the CPU time of a request, before the work is done. [`admission`](super::admission) reserves
//! that memory, and [`offload`](super::offload) moves the long steps off the worker.
//!
//! A request's size on the wire says little about its total time, so each step has its own estimate, in the unit of
//! [`LONG_COST`]. Decoding is estimated from the frame, and encoding from the response. Handling is estimated from the
//! request's list elements and the state that it queries.
//!
//! Two times cannot be predicted, and are measured instead: that of validating a compressed batch
//! ([`Effort`](streamkeeper_batch::Effort)), and that of the sequencer ([`Turn`](streamkeeper_node::Turn)).

use bytes::Bytes;
use streamkeeper_base::types::{MetadataImage, TopicImage};
use streamkeeper_protocol::apis::Payload;
use streamkeeper_protocol::messages::{DescribeTopicPartitionsRequest, MetadataRequest, OffsetFetchRequest};
use streamkeeper_protocol::{ApiKey, Request, Response, topic_id};

use super::context::Context;
use super::dispatch;
use super::handlers::fetch;
use super::offload::LONG_COST;

/// A Produce request is in memory twice: as the frame and as the copy of its batches.
pub(super) const PRODUCE_COPIES: usize = 2;
/// Handling a request takes this multiple of its decoded size. This covers the request, the handler's lists, the
/// records and the response.
const WORKING_FACTOR: usize = 4;
/// The working factor for Produce. It is higher because each partition also becomes a runtime input and a journal
/// entry.
const PRODUCE_WORKING_FACTOR: usize = 8;
/// The minimum cost of a list element. A partition number decodes to 4 bytes, but its response entry is far larger.
const ELEMENT_BYTES_MIN: usize = 32;
/// The cost per byte of a frame that consists entirely of tiny list elements.
pub(super) const WORST_COST_RATIO: usize = 400;

/// Decoding, authorizing, handling and responding to one list element, such as a partition. This is about three times
/// the real cost, so that 1,000 partitions of one client do not hold up the heartbeats of others for a millisecond.
const ITEM_COST: usize = 16 * 1024;
/// Copying a byte and computing its checksum.
const BYTE_COST: usize = 2;
/// Validating a byte of a request without records, which may consist of one-byte list elements.
const STRUCTURE_BYTE_COST: usize = 16;
/// Filtering, encoding and freeing a string or a list of a response.
const ALLOCATION_COST: usize = 512;

/// Counting can stop at this number of items, because it already makes the work long.
const ITEMS_MAX: usize = LONG_COST / ITEM_COST + 1;
/// The number of items that the configs of one resource count as.
const ITEMS_PER_CONFIG_RESOURCE: usize = 64;
/// The memory for one item of a listing, such as a partition.
const ITEM_BYTES: usize = 128;
/// The number of items that a listing of unknown size counts as.
const UNKNOWN_ITEMS: usize = 8_000;
const CHEAP_ELEMENTS_MAX: usize = 2_000;
/// Each key of a group repeats its id.
const CHEAP_GROUP_ID_BYTES_MAX: usize = 255;

/// What a fully received request needs, as far as that is known without decoding it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RequestCost {
    pub(super) frame_bytes: usize,
    /// The number of list elements.
    pub(super) elements: usize,
    /// The bytes to reserve from the produce pool.
    pub(super) produce_bytes: usize,
    /// The bytes to reserve from the request pool.
    pub(super) request_bytes: usize,
    pub(super) is_listing: bool,
}

impl RequestCost {
    pub(super) fn of(api: ApiKey, frame_bytes: usize, decoded_bytes: usize, elements: usize) -> Self {
        let decoded_bytes = decoded_bytes.max(elements.saturating_mul(ELEMENT_BYTES_MIN));
        // JoinGroup and SyncGroup responses have stored metadata, and a CreateTopics response has all configs.
        let is_listing = api.payload() == Payload::Listing || dispatch::is_parked(api) || api == ApiKey::CreateTopics;
        let (produce_bytes, request_bytes) = if api == ApiKey::Produce {
            (frame_bytes.saturating_mul(PRODUCE_COPIES), decoded_bytes.saturating_mul(PRODUCE_WORKING_FACTOR))
        } else {
            (0, decoded_bytes.saturating_mul(WORKING_FACTOR).saturating_add(frame_bytes))
        };
        Self { frame_bytes, elements, produce_bytes, request_bytes, is_listing }
    }

    pub(super) fn largest_reservation(self) -> usize {
        self.produce_bytes.max(self.request_bytes)
    }
}

pub(super) const fn of_items(count: usize) -> usize {
    count.saturating_mul(ITEM_COST)
}

pub(super) const fn of_bytes(count: usize) -> usize {
    count.saturating_mul(BYTE_COST)
}

/// The cost of measuring and decoding a frame.
pub(super) fn of_frame(api_key: i16, bytes: usize) -> usize {
    if api_key == ApiKey::Produce.code() { of_bytes(bytes) } else { bytes.saturating_mul(STRUCTURE_BYTE_COST) }
}

/// The cost of filtering, encoding and dropping a response.
pub(super) fn of_response(response: &Response) -> usize {
    // A Fetch response's records are not copied, and its partitions have been counted with the request.
    if response.api() == ApiKey::Fetch {
        return 0;
    }
    let heap = response.heap();
    of_bytes(heap.heap_bytes()).saturating_add(heap.allocations().saturating_mul(ALLOCATION_COST))
}

/// The cost of the response to a request that bypasses the runtime.
pub(super) fn of_state(context: &Context, request: &Request) -> usize {
    let handle = context.handle();
    of_items(match request {
        Request::Metadata(request) => metadata_items(&handle.image(), request, context.version),
        Request::DescribeTopicPartitions(request) => described_items(&handle.image(), request),
        Request::ElectLeaders(request) if request.topic_partitions.is_none() => all_topic_items(&handle.image()),
        Request::DescribeConfigs(request) => request.resources.len().saturating_mul(ITEMS_PER_CONFIG_RESOURCE),
        Request::ListConfigResources(_) => handle.image().topics.len() + handle.image().group_configs.len(),
        Request::DescribeAcls(_) => handle.access().acls.counts().take(ITEMS_MAX).sum(),
        Request::DescribeClientQuotas(_) => handle.access().quotas.len(),
        Request::DescribeUserScramCredentials(_) => handle.access().users.len(),
        Request::Fetch(request) => fetch::session_partition_count(context, request),
        // An `ElectLeaders` request that names partitions gets only those back, so its cost does not depend on the
        // state. The response to `DescribeLogDirs` is built in the read pool.
        Request::ElectLeaders(_) | Request::DescribeLogDirs(_) => 0,
        other => match other.api().payload() {
            // A listing without an estimate may be of any size.
            Payload::Listing => ITEMS_MAX,
            Payload::Records | Payload::Plain => 0,
        },
    })
}

/// Estimates the size of a listing before it is admitted, or returns 0 for another request. Only the listings that
/// producers and consumers depend on are examined. `elements` counts the list elements in `body`.
pub(super) fn listing_bytes(context: &Context, api: ApiKey, version: i16, body: &Bytes, elements: usize) -> usize {
    if api.payload() != Payload::Listing {
        return 0;
    }
    if !matches!(api, ApiKey::Metadata | ApiKey::OffsetFetch) {
        return UNKNOWN_ITEMS * ITEM_BYTES;
    }
    let request = (elements < ITEMS_MAX).then(|| Request::decode(api, version, body.clone()));
    let items = match request {
        Some(Ok(Request::Metadata(request))) => metadata_items(&context.handle().image(), &request, version),
        Some(Ok(Request::OffsetFetch(request))) if names_its_partitions(&request) => elements,
        Some(_) => UNKNOWN_ITEMS,
        None => elements,
    };
    items.saturating_mul(ITEM_BYTES)
}

/// Whether a request changes one key per partition, and those keys may be very many or long.
pub(super) fn is_bulk(request: &Request, elements: usize) -> bool {
    let group_id = match request {
        Request::OffsetCommit(request) => Some(&request.group_id),
        Request::TxnOffsetCommit(request) => Some(&request.group_id),
        Request::OffsetDelete(request) => Some(&request.group_id),
        Request::AlterShareGroupOffsets(request) => Some(&request.group_id),
        Request::DeleteShareGroupOffsets(request) => Some(&request.group_id),
        Request::ShareFetch(request) => request.group_id.as_ref(),
        Request::ShareAcknowledge(request) => request.group_id.as_ref(),
        Request::ShareGroupHeartbeat(request) if request.subscribed_topic_names.is_some() => Some(&request.group_id),
        Request::DeleteGroups(request) => request.groups_names.iter().max_by_key(|id| id.len()),
        _ => None,
    };
    group_id.is_some_and(|id| id.len() > CHEAP_GROUP_ID_BYTES_MAX || elements > CHEAP_ELEMENTS_MAX)
}

fn names_its_partitions(request: &OffsetFetchRequest) -> bool {
    if request.groups.is_empty() {
        return request.topics.is_some();
    }
    request.groups.iter().all(|group| group.topics.is_some())
}

fn metadata_items(image: &MetadataImage, request: &MetadataRequest, version: i16) -> usize {
    let Some(topics) = &request.topics else { return all_topic_items(image) };
    if topics.is_empty() && version == 0 {
        return all_topic_items(image);
    }
    let by_name = topics.iter().filter_map(|topic| image.topic(topic.name.as_deref()?));
    let by_id = topics.iter().filter_map(|topic| image.topic_by_id(topic_id(topic.topic_id)));
    topic_items(by_name.chain(by_id).map(AsRef::as_ref))
}

fn described_items(image: &MetadataImage, request: &DescribeTopicPartitionsRequest) -> usize {
    if request.topics.is_empty() {
        return all_topic_items(image);
    }
    topic_items(request.topics.iter().filter_map(|topic| image.topic(&topic.name)).map(AsRef::as_ref))
}

fn all_topic_items(image: &MetadataImage) -> usize {
    topic_items(image.topics.values().map(AsRef::as_ref)).max(image.topics.len())
}

fn topic_items<'a>(topics: impl Iterator<Item = &'a TopicImage>) -> usize {
    let items = topics.take(ITEMS_MAX).map(|topic| 1 + usize::try_from(topic.partition_count).unwrap_or(0));
    items.fold(0, usize::saturating_add)
}

#[cfg(test)]
mod tests {
    use streamkeeper_protocol::message;
    use streamkeeper_protocol::messages::{ConsumerGroupHeartbeatRequest, OffsetCommitRequest};

    use super::*;

    #[test]
    fn commit_is_a_bulk_request_with_a_long_group_id_or_very_many_partitions() {
        let commit = |id_bytes| message!(OffsetCommitRequest { group_id: "g".repeat(id_bytes).into() }).into();
        assert!(!is_bulk(&commit(255), 2_000) && is_bulk(&commit(256), 1) && is_bulk(&commit(1), 2_001));

        let heartbeat = message!(ConsumerGroupHeartbeatRequest { group_id: "g".repeat(256).into() }).into();
        assert!(!is_bulk(&heartbeat, 2_001));
    }
}
