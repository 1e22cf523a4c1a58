//! Bounds the memory of a response while it is built (`max.response.bytes`).

use kafka_wire::RetainedSize;
use streamkeeper_base::types::ErrorCode;

use super::{ErrorMessages, StrBytes};

/// The allocator's header and rounding, per allocation.
const ALLOCATION_OVERHEAD_BYTES: usize = 16;
/// The maximum initial capacity of a list. A longer list grows as its items are counted.
const RESERVED_ITEMS_MAX: usize = 1024;

/// Adding an item would exceed the response size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooLarge;

impl TooLarge {
    /// The error code for the response. Clients do not retry `POLICY_VIOLATION`, and Kafka returns it for oversized
    /// batch operations.
    pub const CODE: ErrorCode = ErrorCode::PolicyViolation;
}

/// Counts the heap memory of one response, which is larger than its encoded size.
///
/// Once an item exceeds the limit, no more items are built, so the limit also bounds CPU time.
#[derive(Debug)]
pub struct ResponseMeter {
    bytes_max: usize,
    /// `None` once the limit has been exceeded.
    bytes_left: Option<usize>,
    messages: ErrorMessages,
}

impl ResponseMeter {
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, bytes_left: Some(bytes_max), messages: ErrorMessages::new() }
    }

    /// Builds and counts an item.
    pub fn add<T: RetainedSize>(&mut self, build: impl FnOnce() -> T) -> Result<T, TooLarge> {
        self.check()?;
        let item = build();
        self.count(&item)?;
        Ok(item)
    }

    /// Builds and counts all items of a list. Fails if they do not all fit.
    pub fn collect<T: RetainedSize>(&mut self, items: impl Iterator<Item = T>) -> Result<Vec<T>, TooLarge> {
        self.check()?;
        let mut list = Vec::with_capacity(items.size_hint().0.min(RESERVED_ITEMS_MAX));
        for item in items {
            self.count(&item)?;
            list.push(item);
        }
        list.shrink_to_fit();
        Ok(list)
    }

    /// Counts an item that has already been built.
    pub fn count<T: RetainedSize>(&mut self, item: &T) -> Result<(), TooLarge> {
        let heap = item.retained_size();
        let overhead = heap.allocations().saturating_mul(ALLOCATION_OVERHEAD_BYTES);
        let bytes = size_of::<T>().saturating_add(heap.heap_bytes()).saturating_add(overhead);
        self.bytes_left = self.bytes_left.and_then(|bytes_left| bytes_left.checked_sub(bytes));
        self.check()
    }

    /// Fails if the limit has been exceeded.
    pub fn check(&self) -> Result<(), TooLarge> {
        if self.bytes_left.is_some() { Ok(()) } else { Err(TooLarge) }
    }

    /// The error message for an item that does not fit. Only the first few hundred items get one.
    pub fn message(&mut self) -> Option<StrBytes> {
        let max = self.bytes_max;
        self.messages.add(|| {
            format!("The response would take more than {max} bytes. Request fewer items, or raise max.response.bytes.")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(bytes: usize) -> StrBytes {
        "x".repeat(bytes).into()
    }

    #[test]
    fn item_size_includes_struct_heap_and_allocator_overhead() {
        let bytes = size_of::<StrBytes>() + 100 + ALLOCATION_OVERHEAD_BYTES;
        assert_eq!(ResponseMeter::new(bytes).count(&text(100)), Ok(()));
        assert_eq!(ResponseMeter::new(bytes - 1).count(&text(100)), Err(TooLarge));
    }

    #[test]
    fn nothing_is_built_after_the_first_item_that_does_not_fit() {
        let mut meter = ResponseMeter::new(3500);
        let mut build_count = 0;
        assert_eq!(meter.collect(std::iter::repeat_with(|| text(1000)).inspect(|_| build_count += 1)), Err(TooLarge));
        assert_eq!(build_count, 4);
        assert_eq!(meter.add(|| -> StrBytes { panic!("built") }), Err(TooLarge));
        assert!(meter.message().unwrap().contains("3500 bytes"));
    }
}
