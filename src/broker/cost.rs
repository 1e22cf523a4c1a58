//! Estimates the CPU time of each step of a request, in the unit of [`LONG_COST`](super::offload::LONG_COST).
//!
//! A request's size on the wire says little about its total cost, so each step has its own estimate. Decoding is
//! estimated from the frame, and encoding from the response. Handling is estimated from the decoded request and the
//! state that it queries ([`state_cost`](super::state_cost)).
//!
//! The cost of validating a compressed batch cannot be predicted, so Produce measures it
//! ([`Effort`](streamkeeper_batch::Effort)).

use streamkeeper_protocol::{ApiKey, Response};

/// Decoding, authorizing, handling and responding to one list element, such as a partition. This is about three times
/// the real cost, so that 1,000 partitions of one client do not hold up the heartbeats of others for a millisecond.
pub(super) const ITEM_COST: usize = 16 * 1024;
/// Copying a byte and computing its checksum.
const BYTE_COST: usize = 2;
/// Validating a byte of a request without records, which may consist of one-byte list elements.
const STRUCTURE_BYTE_COST: usize = 16;
/// Filtering, encoding and freeing a string or a list of a response.
const ALLOCATION_COST: usize = 512;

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
