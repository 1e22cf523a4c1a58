//! Selects the fetched batches that a consumer delivers. Control batches and aborted batches are skipped.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use streamkeeper_batch::BatchHeader;
use streamkeeper_protocol::messages::fetch_response::{AbortedTransaction, PartitionData};

/// Follows the aborted transactions of one partition through a fetch response.
pub struct BatchFilter<'a> {
    /// The aborted transactions that have not begun yet, in descending order of their first offsets.
    upcoming: Vec<&'a AbortedTransaction>,
    /// The producers whose current transaction was aborted.
    aborted_producers: BTreeSet<i64>,
}

impl<'a> BatchFilter<'a> {
    pub fn new(data: &'a PartitionData) -> Self {
        let mut upcoming: Vec<_> = data.aborted_transactions.iter().flatten().collect();
        upcoming.sort_by_key(|transaction| Reverse(transaction.first_offset));
        Self { upcoming, aborted_producers: BTreeSet::new() }
    }

    /// Whether the records of a batch are delivered. Must be called for every batch, in offset order.
    pub fn accepts(&mut self, header: &BatchHeader) -> bool {
        let last_offset = header.last_offset().0;
        while let Some(begun) = self.upcoming.pop_if(|transaction| transaction.first_offset <= last_offset) {
            self.aborted_producers.insert(begun.producer_id);
        }

        if header.attributes.is_control() {
            // A control batch ends the producer's transaction.
            self.aborted_producers.remove(&header.producer_id.0);
            return false;
        }
        let is_aborted = header.attributes.is_transactional() && self.aborted_producers.contains(&header.producer_id.0);
        !is_aborted
    }
}
