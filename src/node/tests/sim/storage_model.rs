//! A model test of the write path, with and without references in the journal. Each restart picks another durability
//! and bypass threshold.
//!
//! The main simulation cannot lose power under relaxed durability, because its oracles allow no loss. This test checks
//! the weaker guarantee of that mode too: the recovered logs equal those at some LSN, no earlier than the last durable one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::{CollectMap, Lsn, Offset, Rng, TopicPartition};
use streamkeeper_cluster::partitions;
use streamkeeper_log::{BackgroundWrite, ReadLimit};
use streamkeeper_runtime::Failure;
use streamkeeper_runtime::checkpoint::{self, Job};
use streamkeeper_runtime::commit::staged::SyncJob;
use streamkeeper_runtime::handle::Submission;
use streamkeeper_state::{ReplyTo, metadata};
use streamkeeper_storage::disk::sim::Fault;
use streamkeeper_storage::journal::Item;
use streamkeeper_storage::store::power_loss;

use super::admin::deletion;
use super::node::{Node, Storage};
use crate::engine::Engine;
use crate::testing::context;
use crate::tests::workload::{self, TOPIC};
use crate::{ClusterInput, Input};

const TO: ReplyTo = ReplyTo(0);

/// The log start offset and log end offset of each partition that has records.
type Ranges = BTreeMap<TopicPartition, (Offset, Offset)>;

struct Model {
    seed: u64,
    rng: Rng,
    storage: Storage,
    /// The ranges after each change.
    history: BTreeMap<Lsn, Ranges>,
    /// The last batch written at each base offset.
    batches: BTreeMap<(TopicPartition, Offset), Bytes>,
    /// No crash may lose the changes up to this LSN.
    durable: Lsn,
    /// Only a power loss may lose the changes up to this LSN.
    acknowledged: Lsn,
    is_relaxed: bool,
    /// The running checkpoint, and whether its segments are synced.
    checkpoint: Option<(Job, bool)>,
    /// The segment syncs that have not run yet.
    syncs: Vec<SyncJob>,
}

fn ranges(engine: &Engine) -> Ranges {
    let states = engine.extension.partitions.hard.iter().filter(|(_, state)| state.log_end_offset > Offset(0));
    states.map(|(partition, state)| (partition, (state.log_start_offset, state.log_end_offset))).collect_map()
}

impl Model {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[usize::try_from(self.rng.below(choices.len() as u64)).unwrap()]
    }

    /// Starts the broker, after any number of startups that crash.
    fn start(&mut self) -> Node {
        let mut config = Config::default();
        self.is_relaxed = self.rng.below(2) == 0;
        config.durability = if self.is_relaxed {
            streamkeeper_base::config::Durability::Relaxed
        } else {
            streamkeeper_base::config::Durability::Synced
        };
        config.journal_bypass_min_bytes = self.pick(&[1, 4_000, 10_000]);
        config.journal_max_bytes = 1 << 21;
        config.checkpoint_interval_ms = self.pick(&[1, 5, 30]);
        config.disk_free_min_bytes = Some(0);
        // A small tail cache makes background writes frequent.
        config.memory_budget_bytes = Some(1 << 20);
        let config = Arc::new(config);
        while self.rng.below(4) == 0 {
            self.storage.disk.die_at_change(1 + self.rng.below(30));
            let _ = self.storage.load(&config, 0, 0);
            self.crash();
        }
        let seed = self.seed;
        let loaded = self.storage.load(&config, 0, self.rng.next_u64()).unwrap_or_else(|e| panic!("seed {seed}: {e}"));
        let lsn = loaded.engine().last_lsn();
        assert!(lsn >= self.acknowledged, "seed {seed}: recovered {lsn}, but {} was acknowledged", self.acknowledged);
        self.history.split_off(&lsn.next());
        let node = loaded.begin_leader_epoch().unwrap().start(0);
        self.check_logs(&node);
        (self.durable, self.acknowledged) = (lsn, lsn);
        node
    }

    fn check_logs(&self, node: &Node) {
        let expected = self.history.last_key_value().map(|(_, ranges)| ranges.clone()).unwrap_or_default();
        assert_eq!(ranges(node.engine()), expected, "seed {}", self.seed);
        let limit = ReadLimit { max_bytes: 1, at_least_one: true, allow_partial: false };
        for (partition, (mut offset, end)) in expected {
            let log = node.logs.get(partition).unwrap();
            while offset < end {
                let read = log.read(offset, limit, end).unwrap_or_else(|error| panic!("seed {}: {error}", self.seed));
                assert!(read.bytes == self.batches[&(partition, offset)], "seed {}: offset {offset}", self.seed);
                offset = read.next_offset;
            }
        }
    }

    fn crash(&mut self) {
        self.checkpoint = None;
        self.syncs.clear();
        if self.rng.below(2) == 0 {
            let percent = self.pick(&[0, 50, 90, 98]);
            self.storage.disk = self.storage.disk.power_loss(self.rng.next_u64(), percent);
            self.acknowledged = self.durable;
        } else {
            self.storage.disk = self.storage.disk.process_kill();
        }
    }

    fn next_input(&mut self, engine: &Engine) -> Input {
        let Some(topic) = engine.image().topic(TOPIC) else { return workload::topic_creation(TO) };
        let partition = TopicPartition { topic_id: topic.id, partition: self.pick(&[0, 0, 0, 1, 2]) };
        match self.rng.below(60) {
            0 => Input::Metadata(metadata::Input::DeleteTopics(context(TO, 6, deletion([TOPIC])))),
            1..=5 => {
                let offset = engine.extension.partitions.hard.partition_state(partition).log_end_offset;
                Input::Extension(ClusterInput::Partitions(partitions::Input::AdvanceLogStartOffset {
                    to: TO,
                    partition,
                    offset,
                }))
            }
            _ => workload::append(TO, self.rng.below(1 << 30), partition, self.pick(&[1, 2, 4])),
        }
    }

    /// Queues a few commit batches, and lets the committer take all of them. Their syncs may stay pending.
    fn submit(&mut self, node: &mut Node) -> Result<(), Failure> {
        for _ in 0..=self.rng.below(3) {
            let input = self.next_input(node.engine());
            let lsn = node.engine().last_lsn().next();
            let submission = Submission::of(input);
            let mut batch = node.batcher.next_batch(&node.clock, [submission].into_iter(), *node.checkpointed.borrow());
            assert!(!node.batcher.has_backlog(), "the journal has space");
            for item in batch.entries.iter().flat_map(|entry| &entry.items) {
                if let Item::Append { partition, base_offset, batch } = item {
                    self.batches.insert((*partition, Offset(*base_offset)), batch.clone());
                }
            }
            self.history.insert(lsn, ranges(node.engine()));
            if self.rng.below(6) == 0 {
                batch.updates.extend(node.rolls());
            }
            assert!(node.to_committer.try_send(batch).is_ok());
            // Clients see a topic only after its commit, so no append precedes the journal's first write.
            if lsn == Lsn(1) {
                break;
            }
        }
        while !node.committer.batches.is_empty() {
            self.commit_step(node)?;
        }
        Ok(())
    }

    /// Stages the queued batches, runs some of the pending syncs in any order, and commits what is synced.
    fn commit_step(&mut self, node: &mut Node) -> Result<(), Failure> {
        let committer = &mut node.committer;
        if committer.staged.has_capacity()
            && let Ok(first) = committer.batches.try_recv()
        {
            self.syncs.extend(committer.stage(first).map_err(|failed| failed.1)?);
        }
        while !self.syncs.is_empty() && self.rng.below(3) != 0 {
            let index = usize::try_from(self.rng.below(self.syncs.len() as u64)).unwrap();
            self.syncs.remove(index).run();
        }
        committer.group_commit().map_err(|failed| failed.1)?;
        self.acknowledged = Lsn(committer.progress.durable_lsn.load(Ordering::Acquire));
        if !self.is_relaxed {
            self.durable = self.acknowledged;
        }
        Ok(())
    }

    fn checkpoint_step(&mut self, node: &mut Node) -> Result<(), Failure> {
        match self.checkpoint.take() {
            None => {
                if let Ok(checkpoint::Work::Checkpoint(job)) = node.checkpointer.jobs.try_recv() {
                    self.checkpoint = Some((job, false));
                }
            }
            Some((job, false)) => {
                checkpoint::sync_segments(&job)?;
                self.checkpoint = Some((job, true));
            }
            Some((job, true)) => {
                let lsn = job.batch.lsn;
                node.checkpointer.write_to_store(job)?;
                self.durable = self.durable.max(lsn);
            }
        }
        Ok(())
    }

    /// Runs the broker until it fails or is due to crash.
    fn run(&mut self, node: &mut Node) {
        match self.rng.below(4) {
            0 => self.storage.disk.die_at_change(1 + self.rng.below(150)),
            1 => self.storage.disk.fail(Fault::Sync, 1 + self.rng.below(20)),
            _ => {}
        }
        let mut has_checkpoint_failed = false;
        let writes = node.committer.logs.writer.background_writes();
        for _ in 0..self.rng.below(25) {
            // The committer learns of a failed checkpoint only after a delay.
            if self.submit(node).is_err() || has_checkpoint_failed {
                return;
            }
            writes.try_iter().take(self.pick(&[0, 0, 0, 5])).for_each(BackgroundWrite::run);
            node.advance_to(node.clock.now().0 + 1);
            has_checkpoint_failed = (0..self.rng.below(3)).any(|_| self.checkpoint_step(node).is_err());
        }
    }
}

#[test]
fn recovered_logs_match_a_durable_prefix() {
    for seed in 0..power_loss::image_count(150) {
        let mut model = Model {
            seed,
            rng: Rng::from_seed(seed),
            storage: Storage::empty(seed),
            history: BTreeMap::new(),
            batches: BTreeMap::new(),
            durable: Lsn(0),
            acknowledged: Lsn(0),
            is_relaxed: false,
            checkpoint: None,
            syncs: Vec::new(),
        };
        for _ in 0..8 {
            let mut node = model.start();
            model.run(&mut node);
            model.crash();
        }
        model.start();
    }
}
