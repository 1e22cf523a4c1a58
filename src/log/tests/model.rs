//! A model-based test. Random sequences of appends, group commits, rolls, trims, deletions, checkpoints, kills and
//! power losses are checked against a list of batches.
//!
//! The test acts as the runtime. Batches are written to the segments immediately. When their group commit is durable,
//! they are published, log start offsets advance and topics are deleted. A crash either keeps or loses the entire
//! pending group commit. Recovery is given the offsets of the last successful checkpoint, and the journal's later
//! appends are then replayed.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::timestamps::TimestampOffset;

#[derive(Clone, Debug)]
enum Op {
    Append {
        slot: usize,
        index: i32,
        timestamps: Vec<i64>,
        value_bytes: usize,
    },
    RaiseLogStart {
        slot: usize,
        index: i32,
        percent: i64,
    },
    Delete {
        slot: usize,
    },
    Roll {
        slot: usize,
        index: i32,
    },
    Trim,
    GroupCommit,
    BeginCheckpoint,
    RunCheckpoint,
    /// The process dies after this many more disk changes.
    DieAfter {
        changes: u64,
    },
    Crash {
        /// The seed and percentage of a simulated power loss, or `None` for a process kill.
        power: Option<(u64, u64)>,
        keeps_pending: bool,
        segment_bytes: u32,
    },
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let target = || (0usize..2, 0i32..2);
    let crash =
        (prop::option::of((any::<u64>(), prop::sample::select(vec![0, 30, 70, 100]))), any::<bool>(), 90u32..700);
    let op = prop_oneof![
        12 => (target(), prop::collection::vec(0i64..500, 1..4), 0usize..60).prop_map(
            |((slot, index), timestamps, value_bytes)| Op::Append { slot, index, timestamps, value_bytes }
        ),
        2 => target().prop_map(|(slot, index)| Op::Roll { slot, index }),
        2 => Just(Op::Trim),
        2 => (target(), 0i64..=100).prop_map(|((slot, index), percent)| Op::RaiseLogStart { slot, index, percent }),
        1 => (0usize..2).prop_map(|slot| Op::Delete { slot }),
        6 => Just(Op::GroupCommit),
        2 => Just(Op::BeginCheckpoint),
        2 => Just(Op::RunCheckpoint),
        1 => (1u64..40).prop_map(|changes| Op::DieAfter { changes }),
        2 => crash.prop_map(|(power, keeps_pending, segment_bytes)| Op::Crash { power, keeps_pending, segment_bytes }),
    ];
    prop::collection::vec(op, 1..80)
}

/// A change in the journal.
#[derive(Clone, Debug)]
enum Change {
    Append(TopicPartition, i64, Bytes),
    RaiseLogStart(TopicPartition, i64),
    Delete { deleted: TopicId, new: TopicId },
}

/// The expected state: the result of applying all durable changes.
#[derive(Clone, Default)]
struct Model {
    topics: BTreeSet<TopicId>,
    partitions: BTreeMap<TopicPartition, ModelPartition>,
}

#[derive(Clone, Default)]
struct ModelPartition {
    batches: Vec<Bytes>,
    next_offset: i64,
    log_start: i64,
}

impl Model {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Append(partition, base, batch) => {
                let model = self.partitions.entry(*partition).or_default();
                assert_eq!(model.next_offset, *base);
                model.next_offset = BatchHeader::parse(batch).unwrap().last_offset().0 + 1;
                model.batches.push(batch.clone());
            }
            Change::RaiseLogStart(partition, offset) => {
                let model = self.partitions.entry(*partition).or_default();
                model.log_start = model.log_start.max(*offset);
            }
            Change::Delete { deleted, new } => {
                self.topics.remove(deleted);
                self.topics.insert(*new);
                self.partitions.retain(|partition, _| partition.topic_id != *deleted);
            }
        }
    }
}

struct World {
    disk: SimDisk,
    tail_bytes_max: usize,
    segment_bytes: u32,
    writer: LogWriter,
    logs: Arc<Logs>,
    /// The current ids of the two topics, including pending changes.
    slots: [TopicId; 2],
    next_topic: u8,
    durable: Model,
    /// The LSN, which is the total number of durable changes.
    lsn: u64,
    /// The KV store's checkpoint: an LSN and the state at that LSN.
    stored: (u64, Model),
    /// The durable changes after the checkpoint.
    journal: Vec<Change>,
    pending: Vec<Change>,
    running_checkpoint: Option<(Checkpoint, u64, Model)>,
}

impl World {
    fn new(tail_bytes_max: usize, disk: SimDisk) -> Self {
        let slots = [topic(1), topic(2)];
        let durable = Model { topics: slots.into(), partitions: BTreeMap::new() };
        let options = Self::options(&disk, tail_bytes_max);
        let (writer, logs) = LogWriter::open(&options, Lsn(0), [].into_iter(), &|_| DirStatus::Live).unwrap();
        let stored = (0, durable.clone());
        let journal = Vec::new();
        let pending = Vec::new();
        let running_checkpoint = None;
        let lsn = 0;
        let next_topic = 3;
        let segment_bytes = 300;
        Self {
            disk,
            tail_bytes_max,
            segment_bytes,
            writer,
            logs,
            slots,
            next_topic,
            durable,
            lsn,
            stored,
            journal,
            pending,
            running_checkpoint,
        }
    }

    fn options(disk: &SimDisk, tail_bytes_max: usize) -> LogOptions {
        let mut options = LogOptions::new(Arc::new(disk.clone()), PathBuf::from(ROOT));
        options.open_files_max = 3;
        options.tail_bytes_max = tail_bytes_max;
        options.index_bytes_max = 9000;
        options
    }

    fn settings(&self) -> SegmentSettings {
        SegmentSettings { segment_bytes: self.segment_bytes, segment_ms: 400, index_interval_bytes: 100 }
    }

    /// `Err` means the process is dead.
    fn step(&mut self, op: Op) -> Result<(), LogError> {
        match op {
            Op::Append { slot, index, timestamps, value_bytes } => {
                let partition = TopicPartition { topic_id: self.slots[slot], partition: index };
                if self.durable.topics.contains(&partition.topic_id) {
                    let base = self.writer.next_offset(partition);
                    let batch = batch(base.0, &timestamps, value_bytes);
                    let settings = self.settings();
                    self.writer.append(partition, base, &batch, &settings, TimestampMs(0))?;
                    self.pending.push(Change::Append(partition, base.0, batch));
                }
            }
            Op::RaiseLogStart { slot, index, percent } => {
                let partition = TopicPartition { topic_id: self.slots[slot], partition: index };
                let next = self.writer.next_offset(partition).0;
                self.pending.push(Change::RaiseLogStart(partition, next * percent / 100));
            }
            Op::Delete { slot } => {
                let deleted = self.slots[slot];
                if self.durable.topics.contains(&deleted) {
                    let new = topic(self.next_topic);
                    self.next_topic += 1;
                    self.slots[slot] = new;
                    self.pending.push(Change::Delete { deleted, new });
                }
            }
            Op::Roll { slot, index } => {
                let partition = TopicPartition { topic_id: self.slots[slot], partition: index };
                if let Some(last) = self.logs.get(partition).and_then(|log| log.segment_infos().pop()) {
                    self.writer.roll(partition, last.base_offset)?;
                }
            }
            Op::Trim => {
                for log in self.durable.partitions.keys().filter_map(|partition| self.logs.get(*partition)) {
                    if let Err(TrimError::Log(error)) = log.trim(&|_| true) {
                        return Err(error);
                    }
                }
            }
            Op::GroupCommit => self.commit_pending(),
            Op::BeginCheckpoint => {
                if self.running_checkpoint.is_none() {
                    let checkpoint = self.writer.begin_checkpoint(Lsn(self.lsn));
                    self.running_checkpoint = Some((checkpoint, self.lsn, self.durable.clone()));
                }
            }
            Op::RunCheckpoint => {
                if let Some((checkpoint, lsn, snapshot)) = self.running_checkpoint.take() {
                    checkpoint.run()?;
                    checkpoint.complete();
                    let covered = usize::try_from(lsn - self.stored.0).unwrap();
                    self.journal.drain(..covered);
                    self.stored = (lsn, snapshot);
                }
            }
            Op::DieAfter { changes } => self.disk.die_at_change(changes),
            Op::Crash { power, keeps_pending, segment_bytes } => {
                self.segment_bytes = segment_bytes;
                self.crash(power, keeps_pending);
            }
        }
        Ok(())
    }

    fn make_durable(&mut self) -> Vec<Change> {
        let pending = std::mem::take(&mut self.pending);
        for change in &pending {
            self.durable.apply(change);
            self.journal.push(change.clone());
            self.lsn += 1;
        }
        pending
    }

    fn commit_pending(&mut self) {
        for change in self.make_durable() {
            match change {
                Change::Append(partition, base, batch) => {
                    let next = BatchHeader::parse(&batch).unwrap().last_offset().0 + 1;
                    assert!(next > base);
                    self.writer.publish(partition, Offset(next));
                }
                Change::RaiseLogStart(partition, offset) => self.writer.raise_log_start(partition, Offset(offset)),
                Change::Delete { deleted, .. } => self.writer.delete_topic(deleted),
            }
        }
    }

    fn crash(&mut self, power: Option<(u64, u64)>, keeps_pending: bool) {
        if keeps_pending {
            self.make_durable();
        } else {
            self.pending.clear();
        }
        self.running_checkpoint = None;
        self.disk = match power {
            Some((seed, percent)) => self.disk.power_loss(seed, percent),
            None => self.disk.process_kill(),
        };
        self.start();
        self.check_all();
    }

    fn start(&mut self) {
        let live: Vec<_> = self.durable.topics.iter().copied().collect();
        for slot in &mut self.slots {
            if !live.contains(slot) {
                // The group commit that created this topic was lost, so the topic that it would have replaced still
                // exists.
                *slot = TopicId::ZERO;
            }
        }
        let unassigned: Vec<_> = live.iter().filter(|topic| !self.slots.contains(topic)).copied().collect();
        let free_slots = self.slots.iter_mut().filter(|slot| slot.is_zero());
        free_slots.zip(unassigned).for_each(|(slot, topic)| *slot = topic);

        let (stored_lsn, stored) = &self.stored;
        let mut known_topics = stored.topics.clone();
        for change in &self.journal {
            if let Change::Delete { new, .. } = change {
                known_topics.insert(*new);
            }
        }
        let dir_status = |partition: TopicPartition| {
            if self.durable.topics.contains(&partition.topic_id) {
                DirStatus::Live
            } else if known_topics.contains(&partition.topic_id) {
                DirStatus::Deleted
            } else {
                DirStatus::Unknown
            }
        };
        let offsets = self.durable.partitions.iter().map(|(partition, model)| {
            let next_offset = stored.partitions.get(partition).map_or(0, |checkpointed| checkpointed.next_offset);
            recovered(*partition, next_offset, model.log_start)
        });
        let options = Self::options(&self.disk, self.tail_bytes_max);
        let (writer, logs) = LogWriter::open(&options, Lsn(*stored_lsn), offsets, &dir_status).unwrap();
        self.writer = writer;
        self.logs = logs;
        let settings = self.settings();
        for change in &self.journal {
            if let Change::Append(partition, base, batch) = change
                && self.durable.topics.contains(&partition.topic_id)
            {
                self.writer.append(*partition, Offset(*base), batch, &settings, TimestampMs(0)).unwrap();
            }
        }
        for partition in self.durable.partitions.keys() {
            self.writer.publish(*partition, self.writer.next_offset(*partition));
        }
        assert!(!self.disk.exists(&Path::new(ROOT).join(names::QUARANTINE)).unwrap());
    }

    fn check_all(&self) {
        for (partition, model) in &self.durable.partitions {
            self.check(*partition, model);
        }
        let logs = self.logs.partitions.read();
        assert!(logs.keys().all(|partition| self.durable.topics.contains(&partition.topic_id)));
    }

    fn check(&self, partition: TopicPartition, model: &ModelPartition) {
        let log = self.logs.get_or_empty(partition);
        let bounds = log.bounds();
        assert_eq!(bounds.high_watermark.0, model.next_offset.max(model.log_start));
        assert_eq!(bounds.log_start.0, model.log_start, "{partition:?}");
        let spans: Vec<_> = model.batches.iter().map(|batch| (BatchHeader::parse(batch).unwrap(), batch)).collect();
        for offset in model.log_start..model.next_offset {
            let from = spans.iter().position(|(header, _)| header.last_offset().0 >= offset).unwrap();
            for max_bytes in [0, 150, 300, 10_000] {
                let batches = log.read(Offset(offset), at_least_one(max_bytes), Offset(i64::MAX)).unwrap();
                let count = base_offsets(&batches.bytes).len();
                let expected: Vec<u8> = model.batches[from..from + count].concat();
                assert_eq!(batches.bytes, expected, "{partition:?} at {offset}");
                assert_eq!(batches.next_offset, Offset(spans[from + count - 1].0.last_offset().0 + 1));
                assert!(count == 1 || batches.bytes.len() <= max_bytes);
            }
        }
        let records = || {
            spans.iter().flat_map(|(header, batch)| {
                let records = streamkeeper_batch::RecordShapes::new(header, batch, 10_000, 10_000).unwrap();
                let record = |record: streamkeeper_batch::RecordShape| TimestampOffset {
                    offset: Offset(header.base_offset.0 + i64::from(record.offset_delta)),
                    timestamp: record.timestamp,
                };
                records.map(move |shape| record(shape.unwrap())).filter(|record| record.offset.0 >= model.log_start)
            })
        };
        for timestamp in [0, 100, 250, 400, 499] {
            let actual = log.offset_for_timestamp(TimestampMs(timestamp), Offset(i64::MAX)).unwrap();
            assert_eq!(actual, records().find(|record| record.timestamp.0 >= timestamp), "{timestamp}");
        }
        let largest = records().map(|record| record.timestamp).max();
        let expected = records().find(|record| Some(record.timestamp) == largest);
        assert_eq!(log.max_timestamp(Offset(i64::MAX)).unwrap(), expected);
    }
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(80))]

    #[test]
    fn no_published_batch_is_ever_lost_changed_or_seen_twice(
        ops in ops(),
        system in 0..3u64,
        tail_bytes_max in prop::sample::select(vec![0, 900, 1_000_000]),
    ) {
        let mut world = World::new(tail_bytes_max, SimDisk::for_seed(system));
        for op in ops {
            let is_commit = matches!(op, Op::GroupCommit);
            if world.step(op).is_err() {
                world.crash(None, false);
            } else if is_commit {
                world.check_all();
            }
        }
        world.crash(Some((1, 50)), true);
        world.crash(None, true);
    }
}
