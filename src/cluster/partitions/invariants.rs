//! The invariants of a newly decided partition record. They hold whatever the stored state is.

use super::{PartitionStates, ProducerState, Record};

impl PartitionStates {
    /// Asserts that `record` may be replayed next. This does not apply to loading, which also replays records that the
    /// checkpoint already includes.
    pub fn assert_valid_next(&self, record: &Record) {
        match record {
            Record::Append { partition, base_offset, meta, .. } => {
                let log_end_offset = self.partition_state(*partition).log_end_offset;
                assert_eq!(*base_offset, log_end_offset, "a batch begins at the log end offset");
                assert!(meta.offset_count > 0, "a batch advances the log end offset");
            }
            Record::LogStartOffset { partition, value: Some(value) } => {
                let state = self.partition_state(*partition);
                assert!(value.log_start > state.log_start_offset, "the log start offset only advances");
                assert!(value.log_start <= state.log_end_offset, "the log start offset is within the log");
            }
            Record::Aborted { partition, last_offset, value: Some(value) } => {
                let log_end_offset = self.partition_state(*partition).log_end_offset;
                assert_eq!(*last_offset, log_end_offset, "an abort is recorded just before its marker");
                let producer = self.producers.get(&(*partition, value.producer_id));
                let first_offset = producer.and_then(ProducerState::txn_first_offset);
                assert_eq!(first_offset, Some(value.first_offset), "an abort covers the whole open transaction");
            }
            Record::Producer { partition, producer_id, value: None } => {
                let producer = self.producers.get(&(*partition, *producer_id));
                let first_offset = producer.and_then(ProducerState::txn_first_offset);
                assert_eq!(first_offset, None, "a producer with an open transaction does not expire");
            }
            Record::LeaderEpoch { partition, value: Some(value), .. } => {
                let log_end_offset = self.partition_state(*partition).log_end_offset;
                assert_eq!(value.start_offset, log_end_offset, "a leader epoch begins at the log end offset");
            }
            Record::Aborted { value: None, .. } | Record::LeaderEpoch { value: None, .. } => {}
            Record::LogStartOffset { value: None, .. }
            | Record::LogEndOffset { .. }
            | Record::Producer { value: Some(_), .. } => unreachable!("no decision writes {record:?}"),
        }
    }
}
