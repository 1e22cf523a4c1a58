//! Tests of transactions in a partition: the last stable offset, aborted transactions, and sequence checks. The
//! expected replies were observed on Kafka 4.4.0 unless a test says otherwise.

use std::collections::BTreeMap;

use proptest::prelude::*;
use streamkeeper_base::types::TimestampMs;
use streamkeeper_batch::{RecordIter, records};
use streamkeeper_state::StateMachine;

use super::*;
use crate::partitions::tests::{Fixture, append, only_reply};
use crate::partitions::{Input, LogStartOffsetValue};

const P0: TopicPartition =
    TopicPartition { topic_id: streamkeeper_base::types::TopicId::from_bytes([1; 16]), partition: 0 };

fn txn_batch(producer: i64, epoch: i16, sequence: i32, count: i32) -> BatchMeta {
    BatchMeta {
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(epoch),
        base_sequence: sequence,
        offset_count: count,
        max_timestamp: TimestampMs(1000),
        is_transactional: true,
        is_control: false,
        log_append_time: TimestampMs(-1),
    }
}

fn plain(count: i32) -> BatchMeta {
    BatchMeta { is_transactional: false, ..txn_batch(-1, -1, -1, count) }
}

fn marker(producer: i64, epoch: i16, is_commit: bool) -> TxnMarker {
    TxnMarker {
        producer_id: ProducerId(producer),
        producer_epoch: ProducerEpoch(epoch),
        is_commit,
        coordinator_epoch: 0,
    }
}

impl Fixture {
    /// Appends a batch and returns its base offset or the error.
    fn write(&mut self, meta: BatchMeta) -> Result<i64, ErrorCode> {
        match only_reply(&self.decide(append(P0, meta))) {
            Reply::Appended { base_offset, .. } => Ok(base_offset.0),
            Reply::Rejected { error, .. } => Err(error),
            other => panic!("{other:?}"),
        }
    }

    fn end_txn(&mut self, marker: TxnMarker) -> Vec<Record> {
        let records = self.states.end_transaction(&self.env, P0, &marker);
        self.lsn = self.lsn.next();
        for record in &records {
            self.states.replay(self.lsn, record);
        }
        records
    }

    /// The last stable offset.
    fn lso(&self) -> i64 {
        self.states.last_stable_offset(P0).0
    }
}

#[test]
fn open_transaction_holds_back_the_lso_and_its_marker_takes_an_offset() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.write(plain(2)), Ok(0));
    assert_eq!(fixture.write(txn_batch(7, 0, 0, 3)), Ok(2));
    assert_eq!(fixture.write(txn_batch(8, 0, 0, 1)), Ok(5));
    assert_eq!(fixture.write(plain(1)), Ok(6));
    assert_eq!(fixture.lso(), 2);
    fixture.end_txn(marker(7, 1, true));
    assert_eq!(fixture.lso(), 5, "producer 8's transaction is still open");
    assert_eq!(fixture.write(plain(1)), Ok(8), "the marker is at 7");
    fixture.end_txn(marker(8, 1, true));
    assert_eq!(fixture.lso(), 10);
    assert_eq!(fixture.states.aborted().count(), 0);
}

#[test]
fn records_end_before_trailing_markers_and_aborted_transactions() {
    let mut fixture = Fixture::new();
    // Each transaction has three records. The ends are those before and after its marker.
    let transactions = [(false, [3, 0]), (true, [7, 7]), (false, [11, 7]), (false, [15, 7]), (true, [19, 19])];
    for (epoch, (is_commit, ends)) in (0..).zip(transactions) {
        fixture.write(txn_batch(7, epoch, 0, 3)).unwrap();
        let while_open = fixture.states.end_of_records(P0).0;
        fixture.end_txn(marker(7, epoch + 1, is_commit));
        assert_eq!([while_open, fixture.states.end_of_records(P0).0], ends);
    }

    let mut fixture = Fixture::new();
    fixture.write(plain(2)).unwrap();
    assert_eq!(fixture.states.end_of_records(P0), Offset(2));
}

#[test]
fn aborted_transaction_is_kept_until_the_log_start_offset_passes_its_marker() {
    let mut fixture = Fixture::new();
    fixture.write(txn_batch(7, 0, 0, 2)).unwrap();
    fixture.write(txn_batch(8, 0, 0, 1)).unwrap();
    let records = fixture.end_txn(marker(8, 1, false));
    assert!(matches!(records[0], Record::Aborted { .. }), "the abort must be recorded before the marker");
    let value =
        AbortedTransactionValue { producer_id: ProducerId(8), first_offset: Offset(2), last_stable_offset: Offset(0) };
    assert_eq!(fixture.states.aborted().collect::<Vec<_>>(), [(P0, Offset(3), &value)]);
    let advance = |offset| Input::AdvanceLogStartOffset { to: ReplyTo(1), partition: P0, offset: Offset(offset) };
    fixture.decide(advance(3));
    assert_eq!(fixture.states.aborted().count(), 1, "the marker is still readable");
    fixture.decide(advance(4));
    assert_eq!(fixture.states.aborted().count(), 0);
    assert_eq!(fixture.lso(), 4, "the open transaction starts below the log start offset");
}

#[test]
fn with_an_epoch_per_transaction_each_transaction_starts_at_sequence_zero() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.write(txn_batch(7, 0, 5, 1)), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(fixture.write(txn_batch(7, 0, 0, 2)), Ok(0));
    fixture.end_txn(marker(7, 1, true));
    assert_eq!(fixture.write(txn_batch(7, 0, 2, 1)), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(fixture.write(txn_batch(7, 1, 2, 1)), Err(ErrorCode::OutOfOrderSequenceNumber));
    assert_eq!(fixture.write(txn_batch(7, 1, 0, 1)), Ok(3));
}

#[test]
fn before_kip_890_sequences_span_transactions_and_unknown_producers_start_anywhere() {
    let mut fixture = Fixture::new();
    let legacy_append = |meta| {
        let Input::Append(crate::partitions::Append { to, partition, meta, batch, .. }) = append(P0, meta) else {
            unreachable!()
        };
        Input::Append(crate::partitions::Append { to, partition, meta, batch, has_epoch_per_transaction: false })
    };
    let offset_of = |decision: &Decision<PartitionStates>| match only_reply(decision) {
        Reply::Appended { base_offset, .. } => base_offset.0,
        other => panic!("{other:?}"),
    };
    assert_eq!(offset_of(&fixture.decide(legacy_append(txn_batch(7, 0, 5, 2)))), 0);
    fixture.end_txn(marker(7, 0, true));
    assert_eq!(offset_of(&fixture.decide(legacy_append(txn_batch(7, 0, 7, 1)))), 3);
}

#[test]
fn a_producer_cannot_write_outside_its_open_transaction() {
    let mut fixture = Fixture::new();
    fixture.write(txn_batch(7, 0, 0, 1)).unwrap();
    let outside = BatchMeta { is_transactional: false, ..txn_batch(7, 0, 1, 1) };
    assert_eq!(fixture.write(outside), Err(ErrorCode::InvalidTxnState));
    assert_eq!(fixture.write(plain(1)), Ok(1));
}

#[test]
fn marker_is_a_control_batch_in_kafkas_format() {
    let mut fixture = Fixture::new();
    fixture.write(txn_batch(7, 3, 0, 1)).unwrap();
    let end_records = fixture.end_txn(TxnMarker { coordinator_epoch: 5, ..marker(7, 4, true) });
    let Some(Record::Append { base_offset, batch, meta, .. }) = end_records.last() else { panic!() };
    let header = BatchHeader::parse(batch).unwrap();
    header.check_crc(batch).unwrap();
    assert!(header.attributes.is_control() && header.attributes.is_transactional() && meta.is_control);
    assert_eq!((*base_offset, header.base_offset, header.leader_epoch), (Offset(1), Offset(1), 0));
    assert_eq!(
        (header.producer_id, header.producer_epoch, header.base_sequence),
        (ProducerId(7), ProducerEpoch(4), -1)
    );
    let payload = records(&header, batch, 1000).unwrap();
    let record = RecordIter::new(&header, &payload).next().unwrap().unwrap();
    assert_eq!((record.key, record.value), (Some(&[0, 0, 0, 1][..]), Some(&[0, 0, 0, 0, 0, 5][..])));
}

#[test]
fn admin_marker_with_a_stale_producer_epoch_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.write(txn_batch(7, 3, 0, 1)).unwrap();
    let write = |epoch| Input::WriteMarker { to: ReplyTo(1), partition: P0, marker: marker(7, epoch, false) };
    let rejected = Reply::Rejected { error: ErrorCode::InvalidProducerEpoch, log_start_offset: Offset(-1) };
    assert_eq!(only_reply(&fixture.decide(write(2))), rejected);
    assert_eq!(fixture.lso(), 0);
    assert!(matches!(only_reply(&fixture.decide(write(3))), Reply::Appended { base_offset: Offset(1), .. }));
    assert_eq!((fixture.lso(), fixture.states.aborted().count()), (2, 1));
}

#[test]
fn idle_producer_does_not_expire_while_its_transaction_is_open() {
    let mut fixture = Fixture::new();
    fixture.write(txn_batch(7, 0, 0, 1)).unwrap();
    fixture.write(txn_batch(8, 0, 0, 1)).unwrap();
    fixture.end_txn(marker(8, 1, true));
    let mut expired = Vec::new();
    for _ in 0..300 {
        fixture.env.now = fixture.env.now.plus_ms(600_000);
        while let Some(input) = PartitionStates::pop_due(&mut fixture.soft, fixture.env.now) {
            expired.extend(fixture.decide(input).records.iter().filter_map(|record| record.touched().1));
        }
    }
    assert_eq!(expired, [ProducerId(8)]);
    assert_eq!(fixture.lso(), 0);
}

#[derive(Clone, Debug)]
enum Step {
    Write { producer: i64, count: i32 },
    WriteWithoutTransaction { count: i32 },
    End { producer: i64, is_commit: bool, bump_epoch: bool },
    AdvanceStart(prop::sample::Index),
    Restart(prop::sample::Index),
}

fn any_step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..4i64, 1..4).prop_map(|(producer, count)| Step::Write { producer, count }),
        2 => (1..3).prop_map(|count| Step::WriteWithoutTransaction { count }),
        4 => (0..4i64, any::<bool>(), any::<bool>())
            .prop_map(|(producer, is_commit, bump_epoch)| Step::End { producer, is_commit, bump_epoch }),
        1 => any::<prop::sample::Index>().prop_map(Step::AdvanceStart),
        1 => any::<prop::sample::Index>().prop_map(Step::Restart),
    ]
}

/// The producer id and transaction number of a record, or `None` if the record is not transactional.
type Origin = Option<(i64, usize)>;

#[derive(Default)]
struct ModelProducer {
    epoch: i16,
    /// The next sequence number.
    sequence: i32,
    /// The number of completed transactions.
    txn_number: usize,
    is_open: bool,
}

/// The offsets that a `read_committed` consumer sees. It skips a producer's records between the first offset and the
/// marker of each aborted transaction.
fn read_committed_offsets(fixture: &Fixture, log: &BTreeMap<i64, Origin>) -> Vec<i64> {
    let aborted: Vec<_> =
        fixture.states.aborted().map(|(_, last, value)| (value.producer_id.0, value.first_offset.0, last.0)).collect();
    let log_start = fixture.states.partition_state(P0).log_start_offset.0;
    let readable = log.range(log_start..fixture.lso().max(log_start));
    let is_aborted = |offset: i64, origin: Origin| {
        aborted.iter().any(|(id, first, last)| {
            origin.is_some_and(|(producer, _)| producer == *id) && (*first..=*last).contains(&offset)
        })
    };
    readable.filter(|(offset, origin)| !is_aborted(**offset, **origin)).map(|(offset, _)| *offset).collect()
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(300))]

    #[test]
    fn read_committed_sees_exactly_the_committed_records(steps in prop::collection::vec(any_step(), 1..60)) {
        let mut fixture = Fixture::new();
        let mut history: Vec<(Lsn, Record)> = Vec::new();
        let mut log: BTreeMap<i64, Origin> = BTreeMap::new();
        let mut producers: BTreeMap<i64, ModelProducer> = BTreeMap::new();
        let mut aborted: Vec<(i64, usize)> = Vec::new();
        for step in steps {
            match step {
                Step::Write { producer, count } => {
                    let ModelProducer { epoch, sequence, txn_number, is_open } = producers.entry(producer).or_default();
                    let decision = fixture.decide(append(P0, txn_batch(producer, *epoch, *sequence, count)));
                    let Reply::Appended { base_offset, .. } = only_reply(&decision) else { panic!("{decision:?}") };
                    log.extend((0..i64::from(count)).map(|delta| (base_offset.0 + delta, Some((producer, *txn_number)))));
                    *sequence += count;
                    *is_open = true;
                    history.extend(decision.records.into_iter().map(|record| (fixture.lsn, record)));
                }
                Step::WriteWithoutTransaction { count } => {
                    let decision = fixture.decide(append(P0, plain(count)));
                    let Reply::Appended { base_offset, .. } = only_reply(&decision) else { panic!("{decision:?}") };
                    log.extend((0..i64::from(count)).map(|delta| (base_offset.0 + delta, None)));
                    history.extend(decision.records.into_iter().map(|record| (fixture.lsn, record)));
                }
                Step::End { producer, is_commit, bump_epoch } => {
                    let ModelProducer { epoch, sequence, txn_number, is_open } = producers.entry(producer).or_default();
                    if bump_epoch {
                        *epoch += 1;
                        *sequence = 0;
                    }
                    if *is_open && !is_commit {
                        aborted.push((producer, *txn_number));
                    }
                    *txn_number += 1;
                    *is_open = false;
                    let records = fixture.end_txn(marker(producer, *epoch, is_commit));
                    history.extend(records.into_iter().map(|record| (fixture.lsn, record)));
                }
                Step::AdvanceStart(position) => {
                    let end = fixture.states.partition_state(P0).log_end_offset.0;
                    let offset = Offset(i64::try_from(position.index(usize::try_from(end).unwrap() + 1)).unwrap());
                    let decision = fixture.decide(Input::AdvanceLogStartOffset { to: ReplyTo(1), partition: P0, offset });
                    history.extend(decision.records.into_iter().map(|record| (fixture.lsn, record)));
                }
                Step::Restart(split) => {
                    let states = restarted(&history, split.index(history.len() + 1));
                    prop_assert_eq!(&states.open_transactions, &fixture.states.open_transactions);
                    prop_assert_eq!(&states.aborted, &fixture.states.aborted);
                    fixture = Fixture::loaded(states, fixture.lsn);
                }
            }
            let first_open = producers.iter().filter(|(_, producer)| producer.is_open).filter_map(|(id, producer)| {
                log.iter().find(|(_, origin)| **origin == Some((*id, producer.txn_number))).map(|(offset, _)| *offset)
            });
            let state = fixture.states.partition_state(P0);
            let stable = first_open.min().unwrap_or(state.log_end_offset.0).max(state.log_start_offset.0);
            prop_assert_eq!(fixture.lso(), stable);
            let expected: Vec<i64> = log
                .range(state.log_start_offset.0..stable)
                .filter(|(_, origin)| !origin.is_some_and(|txn| aborted.contains(&txn)))
                .map(|(offset, _)| *offset)
                .collect();
            prop_assert_eq!(read_committed_offsets(&fixture, &log), expected);
        }
    }
}

#[test]
fn aborted_transaction_is_removed_once_compaction_removes_its_records() {
    let mut fixture = Fixture::new();
    for marker in [4, 9] {
        let value = AbortedTransactionValue {
            producer_id: ProducerId(1),
            first_offset: Offset(marker - 2),
            last_stable_offset: Offset(marker + 1),
        };
        fixture
            .states
            .replay(Lsn(11), &Record::Aborted { partition: P0, last_offset: Offset(marker), value: Some(value) });
    }
    let markers = vec![Offset(4), Offset(5)];
    let decision = fixture.decide(Input::RemoveAborted { partition: P0, markers });
    assert_eq!(decision.records, [Record::Aborted { partition: P0, last_offset: Offset(4), value: None }]);
    assert_eq!(fixture.states.aborted().map(|(_, marker, _)| marker.0).collect::<Vec<_>>(), [9]);
}

/// Simulates a restart: loads a checkpoint of the first `split` records and replays the remaining records.
fn restarted(history: &[(Lsn, Record)], split: usize) -> PartitionStates {
    let mut before = PartitionStates::default();
    for (lsn, record) in &history[..split] {
        before.replay(*lsn, record);
    }
    let mut after = PartitionStates::default();
    for (partition, last_offset, value) in before.aborted() {
        after.replay(before.lsn, &Record::Aborted { partition, last_offset, value: Some(*value) });
    }
    for (partition, state) in before.iter() {
        let start = LogStartOffsetValue { log_start: state.log_start_offset };
        after.replay(before.lsn, &Record::LogStartOffset { partition, value: Some(start) });
        after.replay(before.lsn, &Record::LogEndOffset { partition, value: before.log_end_offset_value(partition) });
    }
    for (partition, producer_id) in before.producers.keys().copied() {
        let value = before.producer_state_value(partition, producer_id);
        after.replay(before.lsn, &Record::Producer { partition, producer_id, value });
    }
    for (lsn, record) in &history[split..] {
        after.replay(*lsn, record);
    }
    after
}
