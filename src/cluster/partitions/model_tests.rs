//! Property test: for any sequence of appends, retries, log start offset changes, producer expirations and restarts,
//! the replies and the state match those of a simple model. A restart loads a checkpoint taken at an arbitrary LSN and
//! replays the later records.

use std::collections::BTreeMap;

use proptest::prelude::*;
use streamkeeper_base::types::ProducerEpoch;

use super::tests::{Fixture, append, only_reply};
use super::*;

const TOPIC: TopicId = TopicId::from_bytes([1; 16]);

#[derive(Clone, Debug)]
enum Sequence {
    /// The producer's next sequence number.
    Next,
    /// A retry of the producer's nth most recent batch, with the same sequence number and record count.
    Retry(usize),
    /// An arbitrary sequence number.
    Arbitrary(i32),
}

#[derive(Clone, Debug)]
enum Step {
    Append { partition: i32, producer: i64, epoch: i16, sequence: Sequence, count: i32 },
    AdvanceStart { partition: i32, offset: i64 },
    Expire { partition: i32, producer: i64 },
    Restart { split: prop::sample::Index, rotation: prop::sample::Index },
}

fn any_step() -> impl Strategy<Value = Step> {
    let sequence = prop_oneof![
        5 => Just(Sequence::Next),
        3 => (0..7usize).prop_map(Sequence::Retry),
        1 => (0..4i32).prop_map(Sequence::Arbitrary),
        1 => (i32::MAX - 3..=i32::MAX).prop_map(Sequence::Arbitrary),
    ];
    let epoch = prop_oneof![8 => Just(0i16), 2 => 0..3i16];
    prop_oneof![
        12 => (0..2, -1..2i64, epoch, sequence, 1..4).prop_map(|(partition, producer, epoch, sequence, count)| {
            Step::Append { partition, producer, epoch, sequence, count }
        }),
        2 => (0..2, -2..30i64).prop_map(|(partition, offset)| Step::AdvanceStart { partition, offset }),
        1 => (0..2, 0..2i64).prop_map(|(partition, producer)| Step::Expire { partition, producer }),
        2 => (any::<prop::sample::Index>(), any::<prop::sample::Index>())
            .prop_map(|(split, rotation)| Step::Restart { split, rotation }),
    ]
}

struct WrittenBatch {
    first_sequence: i32,
    last_sequence: i32,
    base_offset: i64,
}

#[derive(Default)]
struct Model {
    end_offsets: BTreeMap<i32, i64>,
    start_offsets: BTreeMap<i32, i64>,
    /// Each producer's epoch and all batches it has written in that epoch.
    producers: BTreeMap<(i32, i64), (i16, Vec<WrittenBatch>)>,
}

impl Model {
    fn log_start_offset(&self, partition: i32) -> Offset {
        Offset(self.start_offsets.get(&partition).copied().unwrap_or(0))
    }

    fn append(&mut self, partition: i32, meta: &BatchMeta) -> Reply {
        let end = self.end_offsets.get(&partition).copied().unwrap_or(0);
        let log_start_offset = self.log_start_offset(partition);
        let appended = |offset, time| Reply::Appended {
            base_offset: Offset(offset),
            log_append_time: TimestampMs(time),
            log_start_offset,
        };
        let rejected = |error| Reply::Rejected { error, log_start_offset };
        if meta.producer_id.0 >= 0 {
            let key = (partition, meta.producer_id.0);
            let epoch = meta.producer_epoch.0;
            let first = meta.base_sequence;
            let advance_sequence = |sequence: i32, steps: i32| {
                i32::try_from((i64::from(sequence) + i64::from(steps)) % (1 << 31)).unwrap()
            };
            let last = advance_sequence(first, meta.offset_count - 1);
            match self.producers.get(&key) {
                Some((current, _)) if epoch < *current => return rejected(ErrorCode::InvalidProducerEpoch),
                Some((current, _)) if epoch > *current && first != 0 => {
                    return rejected(ErrorCode::OutOfOrderSequenceNumber);
                }
                Some((current, written)) if epoch == *current => {
                    let mut retained = written.iter().rev().take(5);
                    let duplicate = retained.find(|batch| batch.first_sequence == first && batch.last_sequence == last);
                    if let Some(batch) = duplicate {
                        return appended(batch.base_offset, meta.max_timestamp.0);
                    }
                    if first != advance_sequence(written.last().unwrap().last_sequence, 1) {
                        return rejected(ErrorCode::OutOfOrderSequenceNumber);
                    }
                }
                _ => {}
            }
            let (current, written) = self.producers.entry(key).or_default();
            if *current != epoch {
                *current = epoch;
                written.clear();
            }
            written.push(WrittenBatch { first_sequence: first, last_sequence: last, base_offset: end });
        }
        self.end_offsets.insert(partition, end + i64::from(meta.offset_count));
        appended(end, -1)
    }

    fn advance_start(&mut self, partition: i32, offset: i64) -> Reply {
        let end = self.end_offsets.get(&partition).copied().unwrap_or(0);
        let offset = if offset == -1 { end } else { offset };
        if !(0..=end).contains(&offset) {
            return Reply::Rejected {
                error: ErrorCode::OffsetOutOfRange,
                log_start_offset: self.log_start_offset(partition),
            };
        }
        let low_watermark = self.log_start_offset(partition).max(Offset(offset));
        self.start_offsets.insert(partition, low_watermark.0);
        Reply::LogStartOffset { low_watermark }
    }

    fn batch_meta(&self, partition: i32, producer: i64, epoch: i16, sequence: &Sequence, count: i32) -> BatchMeta {
        let written: &[WrittenBatch] = self.producers.get(&(partition, producer)).map_or(&[], |(_, written)| written);
        let next = written.last().map_or(0, |batch| batch.last_sequence.wrapping_add(1).max(0));
        let (base_sequence, count) = match sequence {
            Sequence::Next => (next, count),
            Sequence::Arbitrary(sequence) => (*sequence, count),
            Sequence::Retry(back) => {
                let batch = written.iter().rev().nth(*back).or(written.first());
                batch.map_or((next, count), |batch| {
                    let distance = (i64::from(batch.last_sequence) - i64::from(batch.first_sequence)) & 0x7fff_ffff;
                    (batch.first_sequence, i32::try_from(distance).unwrap() + 1)
                })
            }
        };
        BatchMeta {
            producer_id: ProducerId(producer),
            producer_epoch: ProducerEpoch(if producer < 0 { -1 } else { epoch }),
            base_sequence: if producer < 0 { -1 } else { base_sequence },
            offset_count: count,
            max_timestamp: TimestampMs(500),
            is_transactional: false,
            is_control: false,
            log_append_time: TimestampMs(-1),
        }
    }
}

fn topic_partition(partition: i32) -> TopicPartition {
    TopicPartition { topic_id: TOPIC, partition }
}

/// The part of the hard state that is observable through replies.
#[derive(Debug, PartialEq, Eq)]
struct Observable {
    /// The log end offset and log start offset of each partition.
    partitions: Vec<(TopicPartition, Offset, Offset)>,
    producers: Vec<(TopicPartition, ProducerId, ProducerStateValue)>,
}

fn observable(states: &PartitionStates) -> Observable {
    let partitions =
        states.iter().map(|(partition, state)| (partition, state.log_end_offset, state.log_start_offset)).collect();
    let producers =
        states.producers.iter().map(|((partition, id), state)| (*partition, *id, state.to_value())).collect();
    Observable { partitions, producers }
}

/// The records that a checkpoint of this state stores.
fn checkpoint(states: &PartitionStates) -> Vec<Record> {
    let mut records = Vec::new();
    for (partition, state) in states.iter() {
        records.push(Record::LogEndOffset { partition, value: states.log_end_offset_value(partition) });
        if state.log_start_offset > Offset(0) {
            records.push(Record::LogStartOffset {
                partition,
                value: Some(LogStartOffsetValue { log_start: state.log_start_offset }),
            });
        }
    }
    for (partition, producer_id) in states.producers.keys().copied() {
        records.push(Record::Producer {
            partition,
            producer_id,
            value: states.producer_state_value(partition, producer_id),
        });
    }
    records
}

/// Simulates a restart: loads a checkpoint of the first `split` records, rotated to vary the load order, and replays
/// the remaining records.
fn restarted(history: &[(Lsn, Record)], split: usize, rotation: prop::sample::Index) -> PartitionStates {
    let mut before = PartitionStates::default();
    for (lsn, record) in &history[..split] {
        before.replay(*lsn, record);
    }
    let mut stored = checkpoint(&before);
    if !stored.is_empty() {
        let shift = rotation.index(stored.len());
        stored.rotate_left(shift);
    }
    let mut after = PartitionStates::default();
    for record in &stored {
        after.replay(before.lsn, record);
    }
    for (lsn, record) in &history[split..] {
        after.replay(*lsn, record);
    }
    after
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(400))]

    #[test]
    fn replies_match_the_model_across_restarts(steps in prop::collection::vec(any_step(), 1..80)) {
        let mut fixture = Fixture::new();
        let mut model = Model::default();
        let mut history: Vec<(Lsn, Record)> = Vec::new();
        for step in steps {
            let (decision, expected) = match step {
                Step::Append { partition, producer, epoch, sequence, count } => {
                    let meta = model.batch_meta(partition, producer, epoch, &sequence, count);
                    (fixture.decide(append(topic_partition(partition), meta)), model.append(partition, &meta))
                }
                Step::AdvanceStart { partition, offset } => {
                    let input =
                        Input::AdvanceLogStartOffset { to: ReplyTo(1), partition: topic_partition(partition), offset: Offset(offset) };
                    (fixture.decide(input), model.advance_start(partition, offset))
                }
                Step::Expire { partition, producer } => {
                    model.producers.remove(&(partition, producer));
                    let partition = topic_partition(partition);
                    let record = Record::Producer { partition, producer_id: ProducerId(producer), value: None };
                    fixture.lsn = fixture.lsn.next();
                    fixture.states.replay(fixture.lsn, &record);
                    history.push((fixture.lsn, record));
                    continue;
                }
                Step::Restart { split, rotation } => {
                    let states = restarted(&history, split.index(history.len() + 1), rotation);
                    prop_assert_eq!(observable(&states), observable(&fixture.states));
                    fixture = Fixture::loaded(states, fixture.lsn);
                    continue;
                }
            };
            prop_assert!(decision.required_lsn <= fixture.lsn);
            prop_assert_eq!(only_reply(&decision), expected);
            history.extend(decision.records.into_iter().map(|record| (fixture.lsn, record)));
        }
        let ends: Vec<(TopicPartition, Offset)> =
            model.end_offsets.iter().map(|(partition, end)| (topic_partition(*partition), Offset(*end))).collect();
        let states: Vec<_> = fixture.states.iter().map(|(partition, state)| (partition, state.log_end_offset)).collect();
        prop_assert_eq!(states, ends);
    }
}
