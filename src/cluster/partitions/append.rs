//! Appends batches and advances log start offsets.

use bytes::BytesMut;
use streamkeeper_base::types::{ErrorCode, Lsn, Offset, ProducerId, TopicPartition};
use streamkeeper_batch::{BatchMeta, set_base_offset, set_leader_epoch};
use streamkeeper_state::{Decision, Env, ReplyTo};

use super::aborted::Backlog;
use super::producer::{BatchCheck, ProducerState};
use super::{Append, LogStartOffsetValue, NO_OFFSET, PartitionStates, Record, Reply, STORED_EPOCH, Soft, reject};

impl PartitionStates {
    pub(super) fn append(&self, soft: &Soft, env: &Env, append: Append) -> Decision<Self> {
        let Append { to, partition, meta, batch, has_epoch_per_transaction } = append;
        if !env.image.has_partition(partition) {
            return reject(env, to, ErrorCode::UnknownTopicOrPartition, NO_OFFSET, Lsn(0));
        }

        let state = self.partition_state(partition);
        if meta.producer_id >= ProducerId(0) {
            let unknown_producer = ProducerState::default();
            let producer = self.producers.get(&(partition, meta.producer_id)).unwrap_or(&unknown_producer);
            // If a producer's first batch is rejected and the second overtakes it, no retry of the first can succeed.
            let is_first_batch = state.log_end_offset == Offset(0)
                && soft.first_new_producer_id.is_some_and(|first| meta.producer_id >= first);
            let must_start_at_zero = is_first_batch || (meta.is_transactional && has_epoch_per_transaction);
            match producer.check_batch(&meta, must_start_at_zero) {
                BatchCheck::InSequence => {}
                BatchCheck::Duplicate(original, lsn) => {
                    let reply = Reply::Appended {
                        base_offset: original.base_offset,
                        // For a duplicate, Kafka returns the original batch's timestamp, whatever its timestamp type.
                        log_append_time: original.timestamp,
                        log_start_offset: state.log_start_offset,
                    };
                    return Decision::reply(to, reply, lsn.max(state.log_start_lsn));
                }
                BatchCheck::Rejected(error) => {
                    return reject(env, to, error, state.log_start_offset, producer.lsn().max(state.log_start_lsn));
                }
            }
        }

        if meta.offset_count <= 0 {
            return reject(env, to, ErrorCode::InvalidRecord, state.log_start_offset, state.lsn);
        }
        if state.log_end_offset.0.checked_add(i64::from(meta.offset_count)).is_none() {
            return reject(env, to, ErrorCode::OffsetOutOfRange, state.log_start_offset, state.lsn);
        }

        // This copies the batch only if it is shared.
        let mut batch = BytesMut::from(batch);
        let stamped =
            set_base_offset(&mut batch, state.log_end_offset).and_then(|()| set_leader_epoch(&mut batch, STORED_EPOCH));
        if let Err(error) = stamped {
            return reject(env, to, error.code(), state.log_start_offset, state.lsn);
        }

        let batch = batch.freeze();
        let records = vec![Record::Append { partition, base_offset: state.log_end_offset, meta, batch }];
        let reply = Reply::Appended {
            base_offset: state.log_end_offset,
            log_append_time: meta.log_append_time,
            log_start_offset: state.log_start_offset,
        };
        Decision { records, replies: vec![(to, reply)], ..Decision::empty() }
    }

    pub(super) fn replay_append(&mut self, lsn: Lsn, partition: TopicPartition, base_offset: Offset, meta: &BatchMeta) {
        let log_end_offset = Offset(base_offset.0.saturating_add(i64::from(meta.offset_count.max(0))));
        if log_end_offset <= self.partition_state(partition).log_end_offset {
            return; // Already included in the checkpoint.
        }
        self.replay_offsets(lsn, partition, |state| state.log_end_offset = log_end_offset);
        if meta.producer_id >= ProducerId(0) {
            self.replay_producer(partition, meta.producer_id, |producer| {
                if meta.is_control {
                    producer.end_transaction(lsn, meta);
                } else {
                    producer.add_batch(lsn, base_offset, meta);
                }
            });
        }
    }

    pub(super) fn advance_log_start_offset(
        &self,
        backlog: &mut Backlog,
        env: &Env,
        to: ReplyTo,
        partition: TopicPartition,
        offset: Offset,
    ) -> Decision<Self> {
        const LOG_END: Offset = Offset(-1);

        if !env.image.has_partition(partition) {
            return reject(env, to, ErrorCode::UnknownTopicOrPartition, NO_OFFSET, Lsn(0));
        }
        let state = self.partition_state(partition);
        let log_start_offset = if offset == LOG_END { state.log_end_offset } else { offset };
        if log_start_offset < Offset(0) || log_start_offset > state.log_end_offset {
            return reject(env, to, ErrorCode::OffsetOutOfRange, state.log_start_offset, state.lsn);
        }
        if log_start_offset <= state.log_start_offset {
            let reply = Reply::LogStartOffset { low_watermark: state.log_start_offset };
            return Decision::reply(to, reply, state.lsn.max(env.image.lsn));
        }

        // The new log start offset is written first, so that readers never see aborted records whose transaction has
        // already been removed.
        let mut records = vec![Record::LogStartOffset {
            partition,
            value: Some(LogStartOffsetValue { log_start: log_start_offset }),
        }];
        records.extend(self.remove_aborted_below(backlog, env, partition, log_start_offset));
        records.extend(self.remove_epochs_below(partition, log_start_offset));
        let reply = Reply::LogStartOffset { low_watermark: log_start_offset };
        Decision { records, replies: vec![(to, reply)], ..Decision::empty() }
    }
}
