//! Tests of appends, idempotence, producer expiration and `DeleteRecords`. The sequence numbers and replies in the
//! idempotence tests were observed on Kafka 4.4.0.

mod epochs;

use std::sync::Arc;

use bytes::BytesMut;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{MetadataImage, ProducerEpoch, Rng, TopicImage, TopicName};
use streamkeeper_batch::{BatchBuilder, BatchHeader, NewRecord, add_to_sequence};

use super::*;
use crate::partitions::records::ProducerBatch;

const WORDS: TopicId = TopicId::from_bytes([1; 16]);
const COUNTS: TopicId = TopicId::from_bytes([2; 16]);
const P0: TopicPartition = TopicPartition { topic_id: WORDS, partition: 0 };
const P1: TopicPartition = TopicPartition { topic_id: WORDS, partition: 1 };
const OTHER_TOPIC_P0: TopicPartition = TopicPartition { topic_id: COUNTS, partition: 0 };
const DAY_MS: i64 = 86_400_000;
const SCAN_INTERVAL_MS: i64 = 600_000;

pub(super) fn image() -> MetadataImage {
    let mut image = MetadataImage { lsn: Lsn(3), ..MetadataImage::default() };
    for (id, name, partition_count) in [(WORDS, "words", 2), (COUNTS, "counts", 1)] {
        let name = TopicName::from(name);
        image.insert_topic(TopicImage { id, name, partition_count, configs: Arc::default() });
    }
    image
}

/// Drives the state machine in the same way as the sequencer.
pub(super) struct Fixture {
    pub(super) states: PartitionStates,
    pub(super) soft: Soft,
    pub(super) env: Env,
    pub(super) lsn: Lsn,
}

impl Fixture {
    pub(super) fn new() -> Self {
        Self::loaded(PartitionStates::default(), Lsn(10))
    }

    /// Starts from state that has just been loaded.
    pub(super) fn loaded(states: PartitionStates, lsn: Lsn) -> Self {
        let mut env = Env {
            image: Arc::new(image()),
            ..Env::new(Arc::new(Config::default()), Rng::from_seed(1), TimestampMs(1_700_000_000_000))
        };
        let soft = states.on_loaded(&mut env);
        Self { states, soft, env, lsn }
    }

    pub(super) fn decide(&mut self, input: Input) -> Decision<PartitionStates> {
        let decision = self.states.decide(&mut self.soft, &mut self.env, (), input);
        if !decision.records.is_empty() {
            self.lsn = self.lsn.next();
        }
        for record in &decision.records {
            self.states.replay(self.lsn, record);
        }
        decision
    }

    fn append(&mut self, partition: TopicPartition, meta: BatchMeta) -> Reply {
        only_reply(&self.decide(append(partition, meta)))
    }

    fn advance_start(&mut self, partition: TopicPartition, offset: i64) -> Reply {
        only_reply(&self.decide(Input::AdvanceLogStartOffset { to: ReplyTo(1), partition, offset: Offset(offset) }))
    }

    /// Advances the clock and runs the timers that are due. Returns the producers that expired.
    fn advance_ms(&mut self, ms: i64) -> Vec<ProducerId> {
        self.env.now = self.env.now.plus_ms(ms);
        let mut expired = Vec::new();
        while let Some(input) = PartitionStates::pop_due(&mut self.soft, self.env.now) {
            for record in self.decide(input).records {
                assert!(matches!(record, Record::Producer { value: None, .. }));
                expired.extend(record.touched().1);
            }
        }
        expired
    }
}

pub(super) fn append(partition: TopicPartition, meta: BatchMeta) -> Input {
    Input::Append(Append {
        to: ReplyTo(1),
        partition,
        meta,
        batch: batch(&meta).freeze(),
        has_epoch_per_transaction: true,
    })
}

/// Builds an encoded batch that matches `meta`.
fn batch(meta: &BatchMeta) -> BytesMut {
    let mut builder = BatchBuilder::new().producer(meta.producer_id, meta.producer_epoch, meta.base_sequence);
    let record = NewRecord { timestamp: meta.max_timestamp, value: Some(b"v"), ..NewRecord::default() };
    for _ in 0..meta.offset_count.clamp(0, 10) {
        builder.push(&record).unwrap();
    }
    builder.build().unwrap()
}

pub(super) fn only_reply(decision: &Decision<PartitionStates>) -> Reply {
    assert_eq!(decision.replies.len(), 1);
    decision.replies[0].1.clone()
}

/// A batch without a producer id.
fn plain(offset_count: i32) -> BatchMeta {
    BatchMeta {
        producer_id: ProducerId(-1),
        producer_epoch: ProducerEpoch(-1),
        base_sequence: -1,
        offset_count,
        max_timestamp: TimestampMs(1000),
        is_transactional: false,
        is_control: false,
        log_append_time: TimestampMs(-1),
    }
}

/// A batch from producer 7.
fn idempotent(epoch: i16, base_sequence: i32, offset_count: i32) -> BatchMeta {
    BatchMeta { producer_id: ProducerId(7), producer_epoch: ProducerEpoch(epoch), base_sequence, ..plain(offset_count) }
}

fn appended(base_offset: i64) -> Reply {
    Reply::Appended { base_offset: Offset(base_offset), log_append_time: TimestampMs(-1), log_start_offset: Offset(0) }
}

/// The reply to a duplicate batch. All batches in these tests have timestamp 1000.
fn duplicate_of(base_offset: i64) -> Reply {
    Reply::Appended {
        base_offset: Offset(base_offset),
        log_append_time: TimestampMs(1000),
        log_start_offset: Offset(0),
    }
}

fn rejected(error: ErrorCode) -> Reply {
    Reply::Rejected { error, log_start_offset: Offset(0) }
}

const OUT_OF_ORDER: Reply = Reply::Rejected { error: ErrorCode::OutOfOrderSequenceNumber, log_start_offset: Offset(0) };
const OLD_EPOCH: Reply = Reply::Rejected { error: ErrorCode::InvalidProducerEpoch, log_start_offset: Offset(0) };

#[test]
fn offsets_are_assigned_per_partition_and_written_into_the_batch() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.append(P0, plain(3)), appended(0));
    assert_eq!(fixture.append(P1, plain(1)), appended(0));
    let decision = fixture.decide(append(P0, plain(2)));
    assert_eq!(only_reply(&decision), appended(3));
    let [Record::Append { partition, base_offset, meta, batch }] = &decision.records[..] else {
        panic!("{decision:?}");
    };
    assert_eq!((*partition, *base_offset, *meta), (P0, Offset(3), plain(2)));
    let header = BatchHeader::parse(batch).unwrap();
    assert_eq!((header.base_offset, header.leader_epoch), (Offset(3), 0));
    assert_eq!(header.check_crc(batch), Ok(()));
    assert_eq!(fixture.states.partition_state(P0).log_end_offset, Offset(5));
    assert_eq!(fixture.states.log_end_offset_value(P1), Some(LogEndOffsetValue { next_offset: Offset(1) }));
    assert_eq!(fixture.states.log_end_offset_value(OTHER_TOPIC_P0), None);
}

#[test]
fn append_reply_has_log_start_offset_and_log_append_time() {
    let mut fixture = Fixture::new();
    fixture.append(P0, plain(5));
    fixture.advance_start(P0, 2);
    let meta = BatchMeta { log_append_time: TimestampMs(4711), ..plain(1) };
    let expected =
        Reply::Appended { base_offset: Offset(5), log_append_time: TimestampMs(4711), log_start_offset: Offset(2) };
    assert_eq!(fixture.append(P0, meta), expected);
}

#[test]
fn partition_missing_from_the_metadata_is_unknown() {
    let mut fixture = Fixture::new();
    let unknown = Reply::Rejected { error: ErrorCode::UnknownTopicOrPartition, log_start_offset: Offset(-1) };
    for (topic_id, partition) in [(WORDS, 2), (WORDS, -1), (TopicId::from_bytes([9; 16]), 0)] {
        let partition = TopicPartition { topic_id, partition };
        let decision = fixture.decide(append(partition, plain(1)));
        assert_eq!((only_reply(&decision), decision.required_lsn), (unknown.clone(), Lsn(3)));
        assert_eq!(fixture.advance_start(partition, 0), unknown);
    }
}

#[test]
fn sequence_gap_is_rejected() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.append(P0, idempotent(0, 0, 3)), appended(0));
    assert_eq!(fixture.append(P0, idempotent(0, 3, 1)), appended(3));
    assert_eq!(fixture.append(P0, idempotent(0, 5, 1)), OUT_OF_ORDER);
    assert_eq!(fixture.append(P0, idempotent(0, 2, 1)), OUT_OF_ORDER);
    assert_eq!(fixture.append(P0, idempotent(0, 4, 1)), appended(4));
}

#[test]
fn producer_state_is_per_partition() {
    let mut fixture = Fixture::new();
    fixture.append(P0, idempotent(0, 0, 1));
    assert_eq!(fixture.append(P1, idempotent(3, 99, 1)), appended(0));
    assert_eq!(fixture.append(P0, idempotent(0, 1, 1)), appended(1));
}

#[test]
fn unknown_producer_may_start_at_any_sequence() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.append(P0, idempotent(4, 77, 1)), appended(0));
    assert_eq!(fixture.append(P0, idempotent(4, 78, 1)), appended(1));
}

#[test]
fn duplicate_of_any_of_the_last_five_batches_gets_the_original_offset_once_durable() {
    let mut fixture = Fixture::new();
    for sequence in 7..=12 {
        fixture.append(P0, idempotent(0, sequence, 1));
    }
    let lsn_of_sequence_8 = Lsn(12);
    let decision = fixture.decide(append(P0, idempotent(0, 8, 1)));
    assert_eq!((only_reply(&decision), decision.required_lsn), (duplicate_of(1), lsn_of_sequence_8));
    assert!(decision.records.is_empty());
    assert_eq!(fixture.append(P0, idempotent(0, 12, 1)), duplicate_of(5));
    assert_eq!(fixture.append(P0, idempotent(0, 7, 1)), OUT_OF_ORDER, "only the last five batches are retained");
    assert_eq!(fixture.append(P0, idempotent(0, 8, 2)), OUT_OF_ORDER, "same first sequence, different last sequence");
    assert_eq!(fixture.append(P0, idempotent(0, 14, 1)), OUT_OF_ORDER);
    assert_eq!(fixture.append(P0, idempotent(0, 13, 1)), appended(6));
    assert_eq!(fixture.states.partition_state(P0).log_end_offset, Offset(7));
}

#[test]
fn new_epoch_starts_at_sequence_zero_and_fences_the_old_epoch() {
    let mut fixture = Fixture::new();
    fixture.append(P0, idempotent(0, 12, 1));
    assert_eq!(fixture.append(P0, idempotent(2, 1, 1)), OUT_OF_ORDER);
    assert_eq!(fixture.append(P0, idempotent(2, 13, 1)), OUT_OF_ORDER);
    assert_eq!(fixture.append(P0, idempotent(2, 0, 1)), appended(1));
    assert_eq!(fixture.append(P0, idempotent(0, 13, 1)), OLD_EPOCH);
    assert_eq!(fixture.append(P0, idempotent(0, 12, 1)), OLD_EPOCH, "fenced even if it is a duplicate");
    assert_eq!(fixture.append(P0, idempotent(2, 0, 1)), duplicate_of(1));
    assert_eq!(fixture.append(P0, idempotent(2, 12, 1)), OUT_OF_ORDER, "the old epoch's batches are not retained");
    assert_eq!(fixture.append(P0, idempotent(2, 1, 1)), appended(2));
}

#[test]
fn sequence_wraps_around_to_zero() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.append(P0, idempotent(0, i32::MAX - 1, 3)), appended(0));
    assert_eq!(fixture.append(P0, idempotent(0, i32::MAX - 1, 3)), duplicate_of(0));
    assert_eq!(fixture.append(P0, idempotent(0, 2, 1)), OUT_OF_ORDER);
    assert_eq!(fixture.append(P0, idempotent(0, 1, 1)), appended(3));
    assert_eq!(fixture.append(P1, idempotent(0, i32::MAX, 1)), appended(0));
    assert_eq!(fixture.append(P1, idempotent(0, 0, 1)), appended(1));
}

#[test]
fn producer_without_an_epoch_skips_the_sequence_check_as_in_kafka() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.append(P0, idempotent(-1, 4, 1)), appended(0));
    assert_eq!(fixture.append(P0, idempotent(-1, 9, 1)), appended(1));
    assert_eq!(fixture.append(P0, idempotent(-1, 9, 1)), duplicate_of(1));
    assert_eq!(fixture.append(P0, idempotent(0, 9, 1)), appended(2));
    assert_eq!(fixture.append(P1, idempotent(-2, 0, 1)), OLD_EPOCH);
}

#[test]
fn rejection_depends_on_the_producers_last_write() {
    let mut fixture = Fixture::new();
    fixture.append(P0, idempotent(0, 0, 1));
    let lsn = fixture.lsn;
    fixture.append(P0, plain(1));
    assert_eq!(fixture.decide(append(P0, idempotent(0, 9, 1))).required_lsn, lsn);
    fixture.advance_start(P0, 1);
    assert_eq!(
        fixture.decide(append(P0, idempotent(0, 9, 1))).required_lsn,
        fixture.lsn,
        "the reply includes the log start offset"
    );
    assert_eq!(fixture.decide(append(P0, idempotent(0, 0, 1))).required_lsn, fixture.lsn);
}

#[test]
fn offsets_never_wrap_around() {
    let mut states = PartitionStates::default();
    let value = Some(LogEndOffsetValue { next_offset: Offset(i64::MAX - 2) });
    states.replay(Lsn(1), &Record::LogEndOffset { partition: P0, value });
    let mut fixture = Fixture::loaded(states, Lsn(1));
    assert_eq!(fixture.append(P0, plain(3)), rejected(ErrorCode::OffsetOutOfRange));
    assert_eq!(fixture.append(P0, plain(2)), appended(i64::MAX - 2));
    assert_eq!(fixture.append(P0, plain(1)), rejected(ErrorCode::OffsetOutOfRange));
    assert_eq!(fixture.append(P0, plain(0)), rejected(ErrorCode::InvalidRecord));
}

#[test]
fn log_start_offset_only_advances_and_never_passes_the_log_end_offset() {
    let mut fixture = Fixture::new();
    let start_reply = |offset| Reply::LogStartOffset { low_watermark: Offset(offset) };
    let out_of_range =
        |log_start| Reply::Rejected { error: ErrorCode::OffsetOutOfRange, log_start_offset: Offset(log_start) };
    assert_eq!(fixture.advance_start(P0, -1), start_reply(0), "the partition is empty");
    assert_eq!(fixture.advance_start(P0, 1), out_of_range(0));
    fixture.append(P0, plain(5));
    assert_eq!(fixture.advance_start(P0, 2), start_reply(2));
    assert_eq!(fixture.advance_start(P0, 1), start_reply(2));
    assert_eq!(fixture.advance_start(P0, 2), start_reply(2));
    assert_eq!(fixture.advance_start(P0, 6), out_of_range(2));
    assert_eq!(fixture.advance_start(P0, -2), out_of_range(2));
    assert_eq!(fixture.advance_start(P0, i64::MIN), out_of_range(2));
    assert_eq!(fixture.advance_start(P0, -1), start_reply(5));
    assert_eq!(
        fixture.append(P0, plain(1)),
        Reply::Appended { base_offset: Offset(5), log_append_time: TimestampMs(-1), log_start_offset: Offset(5) }
    );
}

#[test]
fn unchanged_log_start_offset_reply_depends_on_the_last_change() {
    let mut fixture = Fixture::new();
    fixture.append(P0, plain(5));
    fixture.advance_start(P0, 2);
    let decision = fixture.decide(Input::AdvanceLogStartOffset { to: ReplyTo(1), partition: P0, offset: Offset(1) });
    assert_eq!((decision.records.len(), decision.required_lsn), (0, fixture.lsn));
}

#[test]
fn producer_state_survives_delete_records() {
    let mut fixture = Fixture::new();
    fixture.append(P0, idempotent(0, 0, 2));
    fixture.advance_start(P0, -1);
    assert_eq!(
        fixture.append(P0, idempotent(0, 9, 1)),
        Reply::Rejected { error: ErrorCode::OutOfOrderSequenceNumber, log_start_offset: Offset(2) }
    );
}

#[test]
fn producer_idle_for_a_day_expires() {
    let mut fixture = Fixture::new();
    fixture.append(P0, idempotent(0, 0, 1));
    let mut idle_ms = 0;
    let expired = loop {
        idle_ms += SCAN_INTERVAL_MS;
        let ids = fixture.advance_ms(SCAN_INTERVAL_MS);
        if !ids.is_empty() {
            break ids;
        }
        assert!(idle_ms < DAY_MS + 4 * SCAN_INTERVAL_MS, "the producer never expired");
    };
    assert_eq!(expired, [ProducerId(7)]);
    assert!(idle_ms > DAY_MS, "expired after only {idle_ms} ms");
    assert_eq!(fixture.states.producer_state_value(P0, ProducerId(7)), None);
    assert_eq!(fixture.append(P0, idempotent(0, 50, 1)), appended(1));
}

#[test]
fn active_producer_with_old_timestamps_does_not_expire() {
    let mut fixture = Fixture::new();
    let mut sequence = 0;
    for _ in 0..400 {
        assert_eq!(fixture.advance_ms(SCAN_INTERVAL_MS), []);
        fixture.append(P0, idempotent(0, sequence, 1));
        sequence += 1;
    }
    assert_eq!(fixture.append(P0, idempotent(0, sequence + 1, 1)), OUT_OF_ORDER);
    assert!(PartitionStates::next_deadline(&fixture.soft).is_some());
}

#[test]
fn after_restart_the_first_scan_expires_producers_by_record_timestamp() {
    let mut states = PartitionStates::default();
    for (partition, last_timestamp) in [(P0, 1000), (P1, 1_700_000_000_000)] {
        let value = ProducerStateValue {
            producer_epoch: ProducerEpoch(0),
            last_timestamp: TimestampMs(last_timestamp),
            open_since: None,
            has_ended_any: false,
            batches: Vec::new(),
        };
        states.replay(Lsn(5), &Record::Producer { partition, producer_id: ProducerId(7), value: Some(value) });
    }
    let mut fixture = Fixture::loaded(states, Lsn(5));
    assert_eq!(fixture.advance_ms(SCAN_INTERVAL_MS - 1), []);
    assert_eq!(fixture.advance_ms(1), [ProducerId(7)]);
    assert_eq!(fixture.states.producer_state_value(P0, ProducerId(7)), None);
    assert!(
        fixture.states.producer_state_value(P1, ProducerId(7)).is_some(),
        "this producer's last timestamp is recent"
    );
}

#[test]
fn expiration_scan_runs_in_bounded_steps() {
    let mut states = PartitionStates::default();
    let value = ProducerStateValue {
        producer_epoch: ProducerEpoch(0),
        last_timestamp: TimestampMs(0),
        open_since: None,
        has_ended_any: false,
        batches: Vec::new(),
    };
    for id in 0..1200 {
        let value = Some(value.clone());
        states.replay(Lsn(5), &Record::Producer { partition: P0, producer_id: ProducerId(id), value });
    }
    let mut fixture = Fixture::loaded(states, Lsn(5));
    fixture.env.now = fixture.env.now.plus_ms(SCAN_INTERVAL_MS);
    let mut steps = Vec::new();
    while let Some(input) = PartitionStates::pop_due(&mut fixture.soft, fixture.env.now) {
        steps.push(fixture.decide(input).records.len());
    }
    assert_eq!(steps, [500, 500, 200]);
    assert_eq!(fixture.states.producers.len(), 0);
    assert_eq!(PartitionStates::next_deadline(&fixture.soft), Some(fixture.env.now.plus_ms(SCAN_INTERVAL_MS)));
}

#[test]
fn failed_expiration_scan_does_not_stop_later_scans() {
    let mut fixture = Fixture::new();
    fixture.env.now = fixture.env.now.plus_ms(SCAN_INTERVAL_MS);
    assert!(PartitionStates::pop_due(&mut fixture.soft, fixture.env.now).is_some());
    assert_eq!(PartitionStates::next_deadline(&fixture.soft), None);
    let parked =
        fixture.states.reset(&mut fixture.soft, &mut fixture.env, PartitionStates::scope(&Input::ExpireProducers));
    assert_eq!(parked, []);
    assert_eq!(PartitionStates::next_deadline(&fixture.soft), Some(fixture.env.now.plus_ms(SCAN_INTERVAL_MS)));
}

#[test]
fn producer_id_expiration_is_a_dynamic_config() {
    let mut fixture = Fixture::new();
    let configs = BTreeMap::from([("producer.id.expiration.ms".to_owned(), "1000".to_owned())]);
    fixture.env.image = Arc::new(MetadataImage { broker_configs: Arc::new(configs), ..image() });
    fixture.append(P0, idempotent(0, 0, 1));
    assert_eq!(fixture.advance_ms(SCAN_INTERVAL_MS), [], "no sample is old enough to show that the producer is idle");
    assert_eq!(fixture.advance_ms(SCAN_INTERVAL_MS), [ProducerId(7)]);
}

#[test]
fn deleting_a_topic_removes_only_its_own_state() {
    let mut fixture = Fixture::new();
    for partition in [P0, P1, OTHER_TOPIC_P0] {
        fixture.append(partition, idempotent(0, 0, 1));
    }
    fixture.states.remove_topic(WORDS);
    let remaining: Vec<_> = fixture.states.iter().map(|(partition, _)| partition).collect();
    assert_eq!(remaining, [OTHER_TOPIC_P0]);
    assert_eq!(fixture.states.producer_state_value(P0, ProducerId(7)), None);
    assert!(fixture.states.producer_state_value(OTHER_TOPIC_P0, ProducerId(7)).is_some());
    fixture.states.remove_topic(WORDS);
}

#[test]
fn tombstones_for_unknown_keys_have_no_effect() {
    let mut states = PartitionStates::default();
    for record in [
        Record::LogStartOffset { partition: P0, value: None },
        Record::LogEndOffset { partition: P0, value: None },
        Record::Producer { partition: P0, producer_id: ProducerId(1), value: None },
    ] {
        states.replay(Lsn(1), &record);
    }
    assert_eq!((states.iter().count(), states.producers.len()), (0, 0));
}

#[test]
fn offsets_never_decrease_in_any_load_order() {
    let start = |log_start| Record::LogStartOffset {
        partition: P0,
        value: Some(LogStartOffsetValue { log_start: Offset(log_start) }),
    };
    let end = |next_offset| Record::LogEndOffset {
        partition: P0,
        value: Some(LogEndOffsetValue { next_offset: Offset(next_offset) }),
    };
    let mut states = PartitionStates::default();
    for record in [start(4), end(9), start(3), end(8)] {
        states.replay(Lsn(1), &record);
    }
    assert_eq!(
        (states.partition_state(P0).log_start_offset, states.partition_state(P0).log_end_offset),
        (Offset(4), Offset(9))
    );
}

#[test]
fn invalid_stored_values_do_not_cause_a_panic() {
    let mut states = PartitionStates::default();
    let batch = ProducerBatch {
        base_sequence: -5,
        last_sequence: i32::MIN,
        base_offset: Offset(i64::MIN),
        timestamp: TimestampMs(i64::MIN),
    };
    let value = ProducerStateValue {
        producer_epoch: ProducerEpoch(i16::MIN),
        last_timestamp: TimestampMs(i64::MIN),
        open_since: Some(Offset(i64::MIN)),
        has_ended_any: true,
        batches: vec![batch; 50],
    };
    states.replay(Lsn(1), &Record::Producer { partition: P0, producer_id: ProducerId(7), value: Some(value) });
    states.replay(
        Lsn(1),
        &Record::LogEndOffset { partition: P0, value: Some(LogEndOffsetValue { next_offset: Offset(-9) }) },
    );
    let negative_count = BatchMeta { offset_count: i32::MIN, ..idempotent(0, 0, 1) };
    for (base_offset, meta) in [(i64::MAX, plain(i32::MAX)), (i64::MIN, negative_count)] {
        let record = Record::Append { partition: P1, base_offset: Offset(base_offset), meta, batch: Bytes::new() };
        states.replay(Lsn(2), &record);
    }
    assert_eq!(states.producer_state_value(P0, ProducerId(7)).unwrap().batches.len(), 5);
    let mut fixture = Fixture::loaded(states, Lsn(2));
    fixture.append(P0, idempotent(0, 0, 1));
    fixture.append(P1, idempotent(0, 0, 1));
    fixture.advance_ms(DAY_MS);
}

#[test]
fn replaying_a_checkpointed_batch_has_no_effect() {
    let mut fixture = Fixture::new();
    let record = fixture.decide(append(P0, idempotent(0, 0, 2))).records.remove(0);
    fixture.states.replay(fixture.lsn, &record);
    assert_eq!(fixture.states.partition_state(P0).log_end_offset, Offset(2));
    assert_eq!(fixture.states.producer_state_value(P0, ProducerId(7)).unwrap().batches.len(), 1);
    assert_eq!(record.touched(), (P0, Some(ProducerId(7))));
    assert_eq!(fixture.decide(append(P0, plain(1))).records[0].touched(), (P0, None));
    assert_eq!(add_to_sequence(0, 2), 2);
}
