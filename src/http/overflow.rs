//! Keeps the unsent bytes of responses in memory while the [spool](crate::server::spool) is full.
//!
//! A response thus never holds a reservation or a turn that other clients wait for. The memory is limited, and the
//! oldest responses make way for new ones.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, IoSlice};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::memory::items_max;

/// One listener's share of the memory limit.
const MEMORY_DIVISOR: usize = 32;
const BYTES_MAX: usize = 256 * 1024 * 1024;

/// The queues of one listener's connections.
pub(super) struct Overflow {
    /// A single queue may be larger.
    bytes_max: usize,
    queues: Mutex<Queues>,
}

#[derive(Default)]
struct Queues {
    /// By id, and so by age.
    by_id: BTreeMap<u64, VecDeque<u8>>,
    next_id: u64,
}

/// A queue of bytes that can be evicted. It can then be neither read nor extended.
pub(super) struct OverflowQueue {
    overflow: Arc<Overflow>,
    id: u64,
}

impl Default for Overflow {
    fn default() -> Self {
        Self { bytes_max: items_max(1, MEMORY_DIVISOR).min(BYTES_MAX), queues: Mutex::default() }
    }
}

impl Overflow {
    pub(super) fn new_queue(self: &Arc<Self>) -> OverflowQueue {
        let mut queues = self.queues.lock();
        let id = queues.next_id;
        queues.next_id += 1;
        queues.by_id.insert(id, VecDeque::new());
        OverflowQueue { overflow: Arc::clone(self), id }
    }
}

impl OverflowQueue {
    /// Appends all of `slices`, after evicting the oldest other queues as needed. Returns the number of bytes.
    pub(super) fn append(&self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        let added = slices.iter().map(|slice| slice.len()).sum();
        let by_id = &mut self.overflow.queues.lock().by_id;
        let mut queue = by_id.remove(&self.id).ok_or_else(evicted)?;
        let mut total = added + queue.capacity() + by_id.values().map(VecDeque::capacity).sum::<usize>();
        while total > self.overflow.bytes_max
            && let Some((_, oldest)) = by_id.pop_first()
        {
            total -= oldest.capacity();
        }
        queue.reserve_exact(added);
        for slice in slices {
            queue.extend(&**slice);
        }
        by_id.insert(self.id, queue);
        Ok(added)
    }

    /// Replaces `chunk` by some of the next bytes, and leaves them in the queue. Returns whether there are any.
    pub(super) fn peek(&self, chunk: &mut Vec<u8>, bytes_max: usize) -> io::Result<bool> {
        let by_id = &self.overflow.queues.lock().by_id;
        let (front, _) = by_id.get(&self.id).ok_or_else(evicted)?.as_slices();
        front.chunks(bytes_max).next().unwrap_or_default().clone_into(chunk);
        Ok(!chunk.is_empty())
    }

    /// Removes the next bytes from the queue.
    pub(super) fn skip(&self, bytes: usize) {
        if let Some(queue) = self.overflow.queues.lock().by_id.get_mut(&self.id) {
            queue.drain(..bytes);
        }
    }
}

impl Drop for OverflowQueue {
    fn drop(&mut self) {
        self.overflow.queues.lock().by_id.remove(&self.id);
    }
}

fn evicted() -> io::Error {
    io::Error::new(io::ErrorKind::OutOfMemory, "the response has made way for newer ones")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_queues_make_way_and_the_newest_is_kept_even_if_it_is_too_large() {
        let overflow = Arc::new(Overflow { bytes_max: 100, queues: Mutex::default() });
        let mut queues = Vec::new();
        for (bytes, expected) in [(40, "+"), (40, "++"), (40, "-++"), (101, "---+"), (1, "----+")] {
            let queue = overflow.new_queue();
            assert_eq!(queue.append(&[IoSlice::new(&vec![0; bytes])]).unwrap(), bytes);
            queues.push(queue);
            let mark = |queue: &OverflowQueue| if queue.peek(&mut Vec::new(), 1).is_ok() { '+' } else { '-' };
            assert_eq!(queues.iter().map(mark).collect::<String>(), expected);
        }
        assert!(queues[0].append(&[IoSlice::new(b"after a gap")]).is_err());
        drop(queues);
        assert!(overflow.queues.lock().by_id.is_empty());
    }
}
