//! Estimates the CPU time of each step of a request, in the unit of [`LONG_COST`].
//!
//! A request's size on the wire says little about its cost, so each step is judged by what is known before it: the
//! frame, the decoded request together with the state that it asks about, and the response. The cost of a compressed
//! batch is known only afterwards, so Produce measures it ([`Effort`](crate::protocol::batch::Effort)).

use super::context::Context;
use super::handlers::fetch;
use super::offload::LONG_COST;
use crate::protocol::apis::Payload;
use crate::protocol::messages::{DescribeTopicPartitionsRequest, MetadataRequest};
use crate::protocol::{ApiKey, Request, Response, topic_id};
use crate::types::{MetadataImage, TopicImage};

/// Decoding, authorizing, handling and responding to one list element, such as a partition.
const ITEM_COST: usize = 4 * 1024;
/// No count needs to go on beyond this, because the work is long anyway.
const ITEMS_MAX: usize = LONG_COST / ITEM_COST + 1;
/// Copying a byte and computing its checksum.
const BYTE_COST: usize = 2;
/// Validating a byte of a request without records, which may consist of one-byte list elements.
const STRUCTURE_BYTE_COST: usize = 16;
/// Filtering, encoding and freeing a string or a list of a response.
const ALLOCATION_COST: usize = 512;
/// The number of items that the configs of one resource count as.
const ITEMS_PER_CONFIG_RESOURCE: usize = 64;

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

/// The cost of building a response from the broker's state, for a request that bypasses the runtime.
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
        // The first lists only what the request names, and the second is built in the read pool.
        Request::ElectLeaders(_) | Request::DescribeLogDirs(_) => 0,
        other => match other.api().payload() {
            // A listing without an estimate may be of any size.
            Payload::Listing => ITEMS_MAX,
            Payload::Records | Payload::Plain => 0,
        },
    })
}

/// The cost of filtering, encoding and dropping a response.
pub(super) fn of_response(response: &Response) -> usize {
    // Its records are not copied, and its partitions have been counted with the request.
    if response.api() == ApiKey::Fetch {
        return 0;
    }
    let heap = response.heap();
    of_bytes(heap.heap_bytes()).saturating_add(heap.allocations().saturating_mul(ALLOCATION_COST))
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
    topic_items(image.topics.values().map(AsRef::as_ref))
}

fn topic_items<'a>(topics: impl Iterator<Item = &'a TopicImage>) -> usize {
    let items = topics.take(ITEMS_MAX).map(|topic| 1 + usize::try_from(topic.partition_count).unwrap_or(0));
    items.fold(0, usize::saturating_add)
}
