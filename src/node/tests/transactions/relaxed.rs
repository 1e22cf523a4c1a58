//! Transactions and compaction with relaxed durability. A kill loses nothing. A power loss loses only the changes since
//! the last checkpoint, transactions stay atomic, and no producer id and epoch is given out twice.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::types::Lsn;
use streamkeeper_batch::schema::SchemaType;
use streamkeeper_cluster::registry::{self, Change, Registration, SchemaValue};
use streamkeeper_protocol::messages::EndTxnRequest;
use streamkeeper_storage::disk::sim::SimDisk;
use streamkeeper_storage::disk::{Disk, OpenMode};

use super::*;
use crate::testing::transactions::{TxnStatus, WrittenRecord};
use crate::{ClusterInput, Handle, OpenedRuntime};

/// No checkpoint or compaction starts by itself, and a compaction removes as much as it can.
const SETTINGS: [(&str, &str); 5] = [
    ("checkpoint.interval.ms", "86400000"),
    ("journal.max.bytes", "67108864"),
    ("log.cleaner.backoff.ms", "86400000"),
    ("log.cleaner.min.cleanable.ratio", "0"),
    ("log.cleaner.delete.retention.ms", "0"),
];

type Records = [Vec<WrittenRecord>; TOPICS.len()];

struct Run {
    harness: Harness,
    clock: Clock,
    model: Model,
    /// The records of the model after each change.
    history: BTreeMap<Lsn, Records>,
    /// No power loss may lose the changes up to this LSN.
    durable: Lsn,
    /// Every producer id and epoch that `InitProducerId` has returned.
    initialized: BTreeSet<(i64, i16)>,
}

/// The LSN of the last change, once it is visible.
async fn last_lsn(handle: &Handle) -> Lsn {
    let _paused = handle.pause().await.unwrap();
    *handle.changes().borrow()
}

impl Run {
    async fn start(seed: u64) -> (Self, Runtime) {
        let clock = Clock::manual(TimestampMs(1_700_000_000_000));
        let harness = Harness::new(seed, Durability::Relaxed).with(clock.clone(), &SETTINGS);
        let runtime = harness.start_without_images(&harness.disk()).unwrap();
        create_topics(runtime.handle()).await;
        let mut run = Self {
            harness,
            clock,
            model: Model::new(seed),
            history: BTreeMap::new(),
            durable: Lsn(0),
            initialized: BTreeSet::new(),
        };
        run.checkpoint(runtime.handle()).await;
        run.remember(runtime.handle()).await;
        (run, runtime)
    }

    async fn remember(&mut self, handle: &Handle) {
        self.history.insert(last_lsn(handle).await, self.model.logs.clone());
    }

    async fn checkpoint(&mut self, handle: &Handle) {
        self.durable = last_lsn(handle).await;
        handle.checkpoint().await.unwrap();
    }

    async fn write(&mut self, handle: &Handle, producer: usize) {
        if self.model.producers[producer].is_none() {
            let (id, epoch, _) = self.model.init_producer(handle, producer).await;
            assert!(self.initialized.insert((id, epoch)), "{}: {id}, {epoch} is reused", self.harness.label());
            self.remember(handle).await;
        }
        self.model.write(handle, self.clock.now(), Some(producer)).await;
    }

    /// Rolls segments and compacts. If that changes a file, everything that it may have relied on must be durable.
    async fn compact(&mut self, handle: &Handle) {
        let table = handle.logs().get_or_empty(partition_of(handle, 1));
        let before = table.segment_infos();
        let lsn = last_lsn(handle).await;
        handle.catch_up().await.unwrap();
        if table.segment_infos() != before {
            self.durable = lsn;
        }
    }

    fn restart(&self, disk: &SimDisk) -> Runtime {
        self.harness.switch_disk(disk);
        self.harness.start_without_images(disk).unwrap_or_else(|error| panic!("{}: {error}", self.harness.label()))
    }

    async fn lose_power(&mut self, runtime: Runtime) -> Runtime {
        let image = self.harness.current_image();
        let label = self.harness.label();
        runtime.crash().await;
        let disk = self.harness.lose_power(&image);
        let loaded = OpenedRuntime::open_on(self.harness.options(), Arc::new(disk.process_kill()));
        let recovered = loaded.unwrap().into_parts().1.engine.last_lsn();
        assert!(recovered >= self.durable, "{label}: recovered {recovered}, but {} was durable", self.durable);
        self.history.split_off(&recovered.next());
        self.model.logs.clone_from(self.history.last_key_value().unwrap().1);

        let runtime = self.restart(&disk);
        for producer in 0..PRODUCERS {
            self.model.complete(producer, TxnStatus::Aborted);
            let Some((id, epoch, _)) = self.model.producers[producer].take() else { continue };
            let error = commit(runtime.handle(), producer, id, epoch).await;
            let rejections = [ErrorCode::ProducerFenced.code(), ErrorCode::InvalidProducerIdMapping.code()];
            assert!(rejections.contains(&error), "{label}: the commit of a surviving producer got error {error}");
        }
        runtime
    }
}

async fn commit(handle: &Handle, producer: usize, producer_id: i64, producer_epoch: i16) -> i16 {
    let request = message!(EndTxnRequest {
        transactional_id: (&*transactional_id_of(producer)).into(),
        producer_id: producer_id,
        producer_epoch: producer_epoch,
        committed: true,
    });
    let reply = submit(handle, |to| Input::Transactions(transactions::Input::EndTxn(context(to, 5, request))));
    let Reply::Response(Response::EndTxn(response)) = reply.await else { unreachable!() };
    response.error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn relaxed_durability_loses_only_recent_changes_and_keeps_transactions_atomic() {
    for seed in 0..power_loss::image_count(60).div_ceil(10) {
        let (mut run, mut runtime) = Run::start(seed).await;
        for step in 0..STEPS {
            run.clock.advance(Duration::from_millis(2));
            let handle = runtime.handle().clone();
            let producer = run.model.random_below(PRODUCERS);
            match run.model.random_below(40) {
                0..15 => run.write(&handle, producer).await,
                15..17 => run.model.write(&handle, run.clock.now(), None).await,
                17..28 => run.model.end_txn(&handle, producer).await,
                28 => run.model.producers[producer] = None,
                29..32 => run.checkpoint(&handle).await,
                32..36 => run.compact(&handle).await,
                36 => {
                    runtime.crash().await;
                    runtime = run.restart(&run.harness.disk().process_kill());
                }
                37 => {
                    runtime.stop().await.unwrap();
                    runtime = run.restart(&run.harness.disk().power_loss(seed, 0));
                }
                _ => runtime = run.lose_power(runtime).await,
            }
            run.remember(runtime.handle()).await;
            run.model.check(runtime.handle(), &format!("{}, step {step}", run.harness.label()));
        }
        runtime.stop().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_startup_that_is_interrupted_after_a_loss_still_fences_the_producers() {
    for changes in 1..60 {
        let (mut run, runtime) = Run::start(0).await;
        run.write(runtime.handle(), 0).await;
        run.checkpoint(runtime.handle()).await;
        let checkpointed = run.harness.disk().process_kill();
        run.write(runtime.handle(), 0).await;
        runtime.crash().await;
        // The journal loses its last entry, without a reboot.
        let disk = run.harness.disk().process_kill();
        for (path, bytes) in checkpointed.contents().into_iter().filter(|(path, _)| path.contains("/journal/")) {
            let file = disk.open(path.as_ref(), OpenMode::ReadWrite).unwrap();
            file.write_all_at(&bytes, 0).unwrap();
            file.set_len(bytes.len() as u64).unwrap();
        }

        disk.die_at_change(changes);
        let first_attempt = run.harness.start_without_images(&disk);
        let was_interrupted = first_attempt.is_err();
        if let Ok(runtime) = first_attempt {
            runtime.crash().await;
        }
        let runtime = run.restart(&disk.process_kill());
        let (id, epoch, _) = run.model.producers[0].unwrap();
        assert_eq!(commit(runtime.handle(), 0, id, epoch).await, ErrorCode::ProducerFenced.code(), "{changes}");
        runtime.crash().await;
        if !was_interrupted {
            return;
        }
    }
    panic!("no startup completed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_survives_a_power_loss_with_relaxed_durability() {
    let (mut run, runtime) = Run::start(0).await;
    let handle = runtime.handle();
    run.write(handle, 0).await;
    let text = r#""string""#.to_owned();
    let schema = Arc::new(SchemaValue { schema_type: SchemaType::Avro, text, ..SchemaValue::default() });
    let checked_at = handle.registry().lsn;
    let registration = Registration {
        subject: "orders-value".into(),
        schema: Arc::clone(&schema),
        id: None,
        version: None,
        deleted: false,
        checked_at,
    };
    submit(handle, |to| {
        Input::Extension(ClusterInput::Registry(registry::Input::Change { to, change: Change::Register(registration) }))
    })
    .await;
    runtime.crash().await;

    let runtime = run.restart(&run.harness.disk().power_loss(0, 0));
    assert!(runtime.handle().registry().has_value(1, &schema));
    runtime.stop().await.unwrap();
}
