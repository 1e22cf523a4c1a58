//! The runtime of an embedded coordinator. The host application stores the records.

use std::convert::Infallible;
use std::fmt;
use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;

use streamkeeper_base::stored::Key;
use streamkeeper_base::stored::versions::Encoded;
use streamkeeper_base::types::{Lsn, TopicPartition};
use streamkeeper_state::stored::Record;
use streamkeeper_state::{Env, ReplyTo, StateMachine};
use streamkeeper_storage::journal::{self, Item, Reference, ReferenceError, ReferencedBatches};

use crate::engine::{Engine, Step};
use crate::recovery::{Recovered, Replayed};
use crate::{Extension, LoadedRuntime, OpenError, OpenedRuntime, Options};

const HAS_RECORDS: &str = "has the records of a broker, which a coordinator cannot keep; use another directory";

/// Returns the offsets that a partition of a topic holds.
pub type HostOffsets = Arc<dyn Fn(&str, i32) -> Range<i64> + Send + Sync>;

/// The extension without state machines or logs.
#[derive(Default)]
pub struct Standalone {
    /// Without these, every partition counts as holding records.
    offsets: Option<HostOffsets>,
}

impl Standalone {
    /// Loads a data directory. Blocks.
    pub fn load(options: &Options, offsets: Option<HostOffsets>) -> Result<LoadedRuntime<Self>, OpenError> {
        let has_records = || OpenError::other(format!("{} {HAS_RECORDS}", options.data_dir.display()));
        let opened = OpenedRuntime::open(options, Arc::new(options.durability.disk()), |options, source, rng| {
            let logs_dir = source.logs_dir.clone();
            let reject_logs = |journal: &journal::Options, _| match journal.disk.list(&logs_dir) {
                Ok(entries) if entries.iter().any(|entry| entry.is_dir) => Err(has_records()),
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    Err(OpenError::other(format!("cannot list {}: {error}", logs_dir.display())))
                }
                _ => Ok(()),
            };
            let mut has_batches = false;
            let mut replayed =
                Replayed::<Self>::read(options, source, rng, Arc::new(NoBatches), &reject_logs, &mut |entry| {
                    has_batches |=
                        entry.items.iter().any(|item| matches!(item, Item::Append { .. } | Item::Reference(_)));
                })?;
            if has_batches {
                return Err(has_records());
            }
            replayed.store.confirm()?;
            replayed.engine.extension.offsets = offsets;
            Ok(replayed.finish(options, ()))
        })?;
        opened.accept(Recovered::check_for_lost_writes)?.record_run()
    }
}

impl Extension for Standalone {
    type Input = Infallible;
    type Reply = Infallible;
    /// `None` for a record that only a broker uses. It stays in the KV store.
    type Record = Option<Record>;
    type Logs = ();

    fn step(_: &mut Engine<Self>, input: Infallible, _: Option<ReplyTo>, _: &mut Step<Self>) {
        match input {}
    }

    fn read<E: Encoded>(key: Key, value: Option<E>) -> Result<Option<Self::Record>, E::Error> {
        Record::read(key, value).map(Some)
    }

    fn replay(engine: &mut Engine<Self>, lsn: Lsn, record: &Self::Record) {
        match record {
            Some(Record::Coordinator(record)) => engine.coordinator.hard.replay(lsn, record),
            Some(Record::Metadata(record)) => engine.metadata.hard.replay(lsn, record),
            Some(Record::Transactions(record)) => engine.transactions.hard.replay(lsn, record),
            None => {}
        }
    }

    fn log_offsets(&self, env: &Env, partition: TopicPartition) -> Range<i64> {
        let Some(topic) = env.image.topic_name(partition.topic_id) else { return 0..0 };
        self.offsets.as_ref().map_or(0..1, |offsets| offsets(topic, partition.partition))
    }

    fn end_of_copies(&self, env: &Env, partition: TopicPartition, _: Option<i32>) -> i64 {
        if self.offsets.is_some() { self.log_offsets(env, partition).end } else { i64::MAX }
    }
}

impl fmt::Debug for Standalone {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Standalone")
    }
}

struct NoBatches;

impl ReferencedBatches for NoBatches {
    fn is_intact(&self, _: &Reference) -> Result<bool, ReferenceError> {
        Err(format!("the journal {HAS_RECORDS}").into())
    }

    fn make_durable(&self) -> Result<(), ReferenceError> {
        Ok(())
    }
}
