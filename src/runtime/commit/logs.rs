//! The contract between the committer and the partition logs. The defaults suit a runtime without logs.

use std::convert::Infallible;
use std::fmt::Debug;

use streamkeeper_base::types::{Lsn, MetadataImage, TopicId};
use streamkeeper_storage::journal::Entry;

use crate::{Extension, Failure};

pub type Update<X> = <<X as Extension>::Logs as Logs>::Update;

/// A sync that any thread may run.
pub type LogSync = Box<dyn FnOnce() -> Result<(), Failure> + Send>;

/// What the committer writes in addition to the journal.
#[allow(unused_variables, reason = "the names document the parameters")]
pub trait Logs: Send + 'static {
    /// A change that readers may see once it is durable.
    type Update: Debug + Send;

    /// Appends the batches in `entries`, and replaces those that bypass the journal with references. Returns the
    /// syncs that must succeed before these entries or any later ones are written to the journal.
    fn append(&mut self, entries: &mut [Entry], image: &MetadataImage) -> Result<Vec<LogSync>, Failure> {
        Ok(Vec::new())
    }

    /// Appends the batches in `entries` before the committer runs. None of them bypasses the journal.
    fn append_at_startup(&mut self, entries: &[Entry], image: &MetadataImage) -> Result<(), Failure> {
        Ok(())
    }

    /// Whether the change must be synced even with relaxed durability.
    fn needs_sync(update: &Self::Update) -> bool {
        false
    }

    fn sync(&mut self) -> Result<(), Failure> {
        Ok(())
    }

    fn publish(&mut self, update: Self::Update) -> Result<(), Failure> {
        Ok(())
    }

    fn delete_topic(&mut self, topic: TopicId) {}

    /// Whether the next checkpoint deletes files.
    fn has_pending_deletes(&self) -> bool {
        false
    }

    fn begin_checkpoint(&mut self, lsn: Lsn) -> Option<Box<dyn LogCheckpoint>> {
        None
    }
}

impl Logs for () {
    type Update = Infallible;
}

/// The part of a checkpoint that concerns the logs. It runs on the checkpointer.
pub trait LogCheckpoint: Send {
    /// Makes the logs durable up to the checkpoint.
    fn sync(&self) -> Result<(), Failure>;

    /// Called once the KV store has the checkpoint.
    fn complete(self: Box<Self>);
}
