//! A model-based test of a compacted topic. Random sequences of appends, transactions, compactions, failed renames
//! and removals, kills and power losses are checked against the list of all acknowledged batches.
//!
//! A `read_committed` consumer that reads the whole log must build the same table as one that read every record as it
//! was written. A record that has been removed must never reappear.

use std::collections::BTreeSet;

use proptest::prelude::*;
use streamkeeper_base::types::{ProducerEpoch, ProducerId};
use streamkeeper_batch::{Compression, split};
use streamkeeper_storage::disk::sim::Fault;

use super::compaction::{COMPACTION, ConsumedRecord, build_batch, records_in};
use super::*;
use crate::segment_info::SegmentInfo;

#[derive(Clone, Debug)]
enum Op {
    /// Appends keys and values, transactionally if `producer` is set.
    Append {
        writes: Vec<(u8, Option<u8>)>,
        producer: Option<i64>,
        codec: usize,
    },
    EndTxn {
        producer: i64,
        is_commit: bool,
    },
    /// Makes all appended batches durable and publishes them (a group commit).
    GroupCommit,
    /// Closes the active segment without an append.
    Roll,
    Checkpoint {
        compacts_concurrently: bool,
    },
    Compact {
        later_by_ms: i64,
        limits: Limits,
    },
    RaiseLogStart {
        percent: i64,
    },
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

/// The resource limits of one compaction.
#[derive(Clone, Copy, Debug)]
struct Limits {
    memory_bytes: usize,
    marks_bytes_max: usize,
    min_lag_ms: i64,
    /// The free disk space. With a little over 16 KiB, segments have to be split.
    free_bytes: Option<u64>,
    /// The process dies after this many disk changes.
    dies_after: Option<u64>,
    /// Faults, each with the number of the matching operation that fails.
    faults: [Option<(Fault, u64)>; 2],
}

const UNLIMITED: Limits = Limits {
    memory_bytes: 1_000_000,
    marks_bytes_max: 1_000_000,
    min_lag_ms: 0,
    free_bytes: None,
    dies_after: None,
    faults: [None; 2],
};

fn limits() -> impl Strategy<Value = Limits> {
    let size = || prop::sample::select(vec![0, 1_000_000]);
    let free_bytes = prop::option::weighted(0.6, prop_oneof![1 => Just(100), 6 => 16_600u64..17_400]);
    let fault = |kinds| prop::option::weighted(0.35, (prop::sample::select(kinds), 1u64..6));
    let faults = [fault(vec![Fault::SyncDir, Fault::AppliedRename]), fault(vec![Fault::Namespace])];
    let failures = (prop::option::weighted(0.25, 1u64..30), faults);
    (size(), size(), prop::sample::select(vec![0, 0, 300]), free_bytes, failures).prop_map(
        |(memory_bytes, marks_bytes_max, min_lag_ms, free_bytes, (dies_after, faults))| Limits {
            memory_bytes,
            marks_bytes_max,
            min_lag_ms,
            free_bytes,
            dies_after,
            faults,
        },
    )
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let writes = prop::collection::vec((0u8..5, prop::option::weighted(0.8, any::<u8>())), 1..5);
    let producer = prop::option::weighted(0.5, 1i64..4);
    let power = prop::option::of((any::<u64>(), prop::sample::select(vec![0, 30, 70, 100])));
    let op = prop_oneof![
        12 => (writes, producer, 0usize..2).prop_map(|(writes, producer, codec)| Op::Append { writes, producer, codec }),
        4 => (1i64..4, any::<bool>()).prop_map(|(producer, is_commit)| Op::EndTxn { producer, is_commit }),
        4 => Just(Op::GroupCommit),
        1 => Just(Op::Roll),
        3 => any::<bool>().prop_map(|compacts_concurrently| Op::Checkpoint { compacts_concurrently }),
        4 => (0i64..900, limits()).prop_map(|(later_by_ms, limits)| Op::Compact { later_by_ms, limits }),
        1 => (0i64..=100).prop_map(|percent| Op::RaiseLogStart { percent }),
        1 => (1u64..40).prop_map(|changes| Op::DieAfter { changes }),
        2 => (power, any::<bool>(), 90u32..700)
            .prop_map(|(power, keeps_pending, segment_bytes)| Op::Crash { power, keeps_pending, segment_bytes }),
    ];
    prop::collection::vec(op, 1..100)
}

/// The committed records and transaction state derived from a list of batches.
#[derive(Default)]
struct History {
    records: Vec<ConsumedRecord>,
    aborted: Vec<AbortedTxn>,
    open: BTreeMap<i64, i64>,
    next_offset: i64,
    last_stable_offset: i64,
}

impl History {
    fn of(batches: &[Bytes]) -> Self {
        let mut history = Self::default();
        let mut written = Vec::new();
        for batch in batches {
            let header = BatchHeader::parse(batch).unwrap();
            let base = header.base_offset;
            let producer = header.producer_id;
            history.next_offset = header.last_offset().0 + 1;
            if header.attributes.is_control() {
                let first = history.open.remove(&producer.0).unwrap();
                history.last_stable_offset = history.first_open_offset();
                let is_abort = batch[BatchHeader::LEN..].windows(4).any(|bytes| bytes == ABORT_KEY);
                if is_abort {
                    history.aborted.push(AbortedTxn {
                        producer_id: producer,
                        first_offset: Offset(first),
                        last_offset: base,
                        last_stable_offset: Offset(history.last_stable_offset),
                    });
                }
            } else {
                if header.attributes.is_transactional() {
                    history.open.entry(producer.0).or_insert(base.0);
                }
                written.extend(records_in(batch).into_iter().map(|record| (producer, record)));
            }
        }
        history.last_stable_offset = history.first_open_offset();
        let is_committed = |producer: ProducerId, offset: i64| {
            let is_within = |txn: &AbortedTxn| (txn.first_offset.0..txn.last_offset.0).contains(&offset);
            let is_aborted = history.aborted.iter().any(|txn| txn.producer_id == producer && is_within(txn));
            !is_aborted && offset < history.last_stable_offset
        };
        written.retain(|(producer, (offset, ..))| is_committed(*producer, *offset));
        history.records = written.into_iter().map(|(_, record)| record).collect();
        history
    }

    fn first_open_offset(&self) -> i64 {
        self.open.values().min().copied().unwrap_or(self.next_offset)
    }
}

const ABORT_KEY: [u8; 4] = [0, 0, 0, 0];

/// The key-value table that results from applying these records.
fn table(records: &[ConsumedRecord]) -> BTreeMap<&str, &str> {
    let mut table = BTreeMap::new();
    for (_, key, value) in records {
        match value {
            Some(value) => table.insert(key.as_str(), value.as_str()),
            None => table.remove(key.as_str()),
        };
    }
    table
}

struct World {
    disk: SimDisk,
    tail_bytes_max: usize,
    segment_bytes: u32,
    writer: LogWriter,
    logs: Arc<Logs>,
    batches: Vec<Bytes>,
    /// The number of entries in `batches` that are durable.
    durable_count: usize,
    log_start: i64,
    /// The log end offset stored in the KV store.
    durable_end: i64,
    lsn: u64,
    now: i64,
    /// The offsets that the previous check consumed, and the offset up to which it read.
    consumed: (BTreeSet<i64>, i64),
}

impl World {
    fn new(tail_bytes_max: usize, disk: SimDisk) -> Self {
        let (writer, logs) = Self::open(&disk, tail_bytes_max, 0, recovered(partition(0), 0, 0));
        Self {
            disk,
            tail_bytes_max,
            segment_bytes: 300,
            writer,
            logs,
            batches: Vec::new(),
            durable_count: 0,
            log_start: 0,
            durable_end: 0,
            lsn: 0,
            now: 0,
            consumed: Default::default(),
        }
    }

    fn open(
        disk: &SimDisk,
        tail_bytes_max: usize,
        lsn: u64,
        recovered_offsets: RecoveredOffsets,
    ) -> (LogWriter, Arc<Logs>) {
        let mut options = LogOptions::new(Arc::new(disk.clone()), PathBuf::from(ROOT));
        options.open_files_max = 3;
        options.tail_bytes_max = tail_bytes_max;
        options.index_bytes_max = 9000;
        LogWriter::open(&options, Lsn(lsn), [recovered_offsets].into_iter(), &|_| DirStatus::Live).unwrap()
    }

    fn log(&self) -> Arc<PartitionLog> {
        self.logs.get_or_empty(partition(0))
    }

    fn append(&mut self, batch: Bytes) -> Result<(), LogError> {
        let settings =
            SegmentSettings { segment_bytes: self.segment_bytes, segment_ms: 400, index_interval_bytes: 100 };
        let base = self.writer.next_offset(partition(0));
        self.writer.append(partition(0), base, &batch, &settings, TimestampMs(0))?;
        self.batches.push(batch);
        Ok(())
    }

    /// `Err` means the process is dead.
    fn step(&mut self, op: Op) -> Result<(), LogError> {
        let base = self.writer.next_offset(partition(0)).0;
        match op {
            Op::Append { writes, producer, codec } => {
                let mut builder = BatchBuilder::new().at(Offset(base), 0).compression(Compression::ALL[codec * 3]);
                if let Some(producer) = producer {
                    builder = builder.producer(ProducerId(producer), ProducerEpoch(0), 0).transactional();
                }
                let texts: Vec<_> =
                    writes.iter().map(|(key, value)| (key.to_string(), value.map(|value| value.to_string()))).collect();
                let writes: Vec<_> = texts.iter().map(|(key, value)| (key.as_str(), value.as_deref())).collect();
                self.append(build_batch(builder, base, &writes))?;
            }
            Op::EndTxn { producer, is_commit } if History::of(&self.batches).open.contains_key(&producer) => {
                let builder = BatchBuilder::new().at(Offset(base), 0);
                let mut builder =
                    builder.producer(ProducerId(producer), ProducerEpoch(0), -1).transactional().control();
                let key = if is_commit { [0, 0, 0, 1] } else { ABORT_KEY };
                builder.push(&NewRecord { key: Some(&key), value: Some(&[1; 6]), ..NewRecord::default() }).unwrap();
                self.append(builder.build().unwrap().freeze())?;
            }
            Op::EndTxn { .. } => {}
            Op::GroupCommit => self.group_commit(),
            Op::Roll => {
                if let Some(last) = self.log().segment_infos().last() {
                    self.writer.roll(partition(0), last.base_offset)?;
                }
            }
            Op::Checkpoint { compacts_concurrently } => {
                self.group_commit();
                self.lsn += 1;
                let checkpoint = self.writer.begin_checkpoint(Lsn(self.lsn));
                let next_offset = History::of(&self.batches).next_offset;
                if compacts_concurrently {
                    self.compact(UNLIMITED)?;
                }
                checkpoint.run()?;
                self.durable_end = next_offset;
                checkpoint.complete();
            }
            Op::Compact { later_by_ms, limits } => {
                self.now += later_by_ms;
                self.compact(limits)?;
            }
            Op::RaiseLogStart { percent } => {
                self.group_commit();
                self.log_start = self.log_start.max(base * percent / 100);
                self.writer.raise_log_start(partition(0), Offset(self.log_start));
            }
            Op::DieAfter { changes } => self.disk.die_at_change(changes),
            Op::Crash { power, keeps_pending, segment_bytes } => {
                self.segment_bytes = segment_bytes;
                self.crash(power, keeps_pending);
            }
        }
        Ok(())
    }

    fn compact(&mut self, limits: Limits) -> Result<(), LogError> {
        let settings = CompactionSettings {
            memory_bytes: limits.memory_bytes,
            marks_bytes_max: limits.marks_bytes_max,
            min_compaction_lag_ms: limits.min_lag_ms,
            segment_bytes: 500,
            delete_retention_ms: 500,
            ..COMPACTION
        };
        let log = self.log();
        let now = TimestampMs(self.now);
        let is_young = |info: &SegmentInfo| {
            limits.min_lag_ms > 0 && !info.is_compacted() && info.largest_timestamp() > now.plus_ms(-limits.min_lag_ms)
        };
        let young: Vec<_> = log.segment_infos().into_iter().skip_while(|info| !is_young(info)).collect();
        if let Some(free_bytes) = limits.free_bytes {
            self.disk.set_free_bytes(free_bytes);
        }
        if let Some(changes) = limits.dies_after {
            self.disk.die_at_change(changes);
        }
        for (fault, nth) in limits.faults.into_iter().flatten() {
            self.disk.fail(fault, nth);
        }
        let result = log.compact(&settings, now, &|_| true);
        self.disk.heal();
        self.disk.set_capacity(u64::MAX);
        assert!(log.segment_infos().ends_with(&young), "segments within min.compaction.lag.ms were changed");
        match result {
            Ok(summary) if summary.space_needed.is_some() => return Ok(()),
            Ok(_) => assert_eq!(log.dirty_ratio(&settings, now.into()), None),
            Err(CompactionError::Log(error)) if error.to_string().contains("injected: applied") => {
                // The segment may be unreadable until a restart. A compaction before it must not delete the file.
                let _ = log.compact(&settings, now, &|_| true);
                return Err(error);
            }
            Err(CompactionError::Log(error)) if error.to_string().contains("injected") => return Ok(()),
            Err(CompactionError::Log(error)) => {
                assert!(error.to_string().contains("the process"), "{error}");
                return Err(error);
            }
            Err(error) => panic!("{error}"),
        }
        let compacted = log.segment_infos().into_iter().take_while(SegmentInfo::is_compacted).last();
        if let Some(last) = compacted.filter(|last| last.next_offset <= log.bounds().last_stable_offset) {
            let records = self.consume();
            let keys: Vec<_> =
                records.iter().filter(|(offset, ..)| *offset < last.next_offset.0).map(|(_, key, _)| key).collect();
            assert_eq!(keys.len(), keys.iter().collect::<BTreeSet<_>>().len(), "duplicate key: {records:?}");
        }
        Ok(())
    }

    /// Makes all appended batches durable and publishes them.
    fn group_commit(&mut self) {
        self.durable_count = self.batches.len();
        let history = History::of(&self.batches);
        for aborted in history.aborted.iter().filter(|aborted| aborted.last_offset.0 >= self.log_start) {
            self.logs.note_aborted(partition(0), *aborted);
        }
        let high_watermark = Offset(history.next_offset);
        let last_stable_offset = Offset(history.last_stable_offset);
        self.logs.publish(partition(0), high_watermark, last_stable_offset);
    }

    fn crash(&mut self, power: Option<(u64, u64)>, keeps_pending: bool) {
        if !keeps_pending {
            self.batches.truncate(self.durable_count);
        }
        self.disk = match power {
            Some((seed, percent)) => self.disk.power_loss(seed, percent),
            None => self.disk.process_kill(),
        };
        let recovered_offsets = recovered(partition(0), self.durable_end, self.log_start);
        (self.writer, self.logs) = Self::open(&self.disk, self.tail_bytes_max, self.lsn, recovered_offsets);
        let base_of = |batch: &Bytes| BatchHeader::parse(batch).unwrap().base_offset.0;
        let replay_from = self.batches.partition_point(|batch| base_of(batch) < self.durable_end);
        for batch in self.batches.split_off(replay_from) {
            self.append(batch).unwrap();
        }
        self.group_commit();
    }

    /// Reads the whole log as a `read_committed` consumer would, following the rules of Kafka's client.
    fn consume(&self) -> Vec<ConsumedRecord> {
        let log = self.log();
        let bounds = log.bounds();
        let mut offset = bounds.log_start;
        let mut records = Vec::new();
        while offset < bounds.last_stable_offset {
            let batches = log.read(offset, at_least_one(400), bounds.last_stable_offset).unwrap();
            assert!(batches.next_offset > offset, "a reader at {offset} is stuck");
            let mut upcoming = log.aborted_txns(offset, batches.next_offset);
            let mut aborted = BTreeSet::new();
            for item in split(&batches.bytes) {
                let (header, batch) = item.unwrap();
                let producer = header.producer_id;
                if header.has_producer() {
                    let begun = upcoming.extract_if(.., |txn| txn.first_offset <= header.last_offset());
                    aborted.extend(begun.map(|txn| txn.producer_id));
                }
                if header.attributes.is_control() {
                    aborted.remove(&producer);
                } else if !(header.attributes.is_transactional() && aborted.contains(&producer)) {
                    records
                        .extend(records_in(batch).into_iter().filter(|(record_offset, ..)| *record_offset >= offset.0));
                }
            }
            offset = batches.next_offset;
        }
        records
    }

    fn check(&mut self) {
        let history = History::of(&self.batches[..self.durable_count]);
        let expected: Vec<_> = history.records.into_iter().filter(|(offset, ..)| *offset >= self.log_start).collect();
        let records = self.consume();
        assert_eq!(table(&records), table(&expected));
        let mut rest = expected.iter();
        assert!(records.iter().all(|record| rest.any(|expected| expected == record)), "{records:?} of {expected:?}");
        let offsets: BTreeSet<_> = records.iter().map(|(offset, ..)| *offset).collect();
        let (before, end) = &self.consumed;
        let reappeared: Vec<_> = offsets.iter().filter(|offset| *offset < end && !before.contains(offset)).collect();
        assert!(reappeared.is_empty(), "removed records have reappeared: {reappeared:?}");
        self.consumed = (offsets, history.last_stable_offset);
    }
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(80))]

    #[test]
    fn compacted_topic_restores_the_same_table_after_any_operations(
        ops in ops(),
        system in 0..3u64,
        tail_bytes_max in prop::sample::select(vec![0, 900]),
    ) {
        let mut world = World::new(tail_bytes_max, SimDisk::for_seed(system));
        for op in ops {
            let changes_nothing = matches!(op, Op::Append { .. } | Op::EndTxn { .. } | Op::DieAfter { .. });
            if world.step(op).is_err() {
                world.crash(None, false);
            }
            if !changes_nothing {
                world.check();
            }
        }
        for power in [Some((1, 50)), None] {
            world.crash(power, true);
            world.check();
        }
    }
}
