//! How far the journal has been written, checkpointed and recycled.

use std::sync::atomic::AtomicU64;

use streamkeeper_base::types::Lsn;

/// The journal positions that the sequencer, the committer and the checkpointer share.
#[derive(Debug)]
pub struct Progress {
    /// Everything up to this LSN is durable.
    pub durable_lsn: AtomicU64,
    /// Everything up to this LSN is in the KV store.
    pub(super) stored_lsn: AtomicU64,
    /// The journal files up to this LSN have been recycled.
    pub(super) recycled_lsn: AtomicU64,
    /// The latest value of `Journal::consumed_bytes`.
    pub(super) journal_bytes: AtomicU64,
}

impl Progress {
    /// The initial positions after a load that ended at `last_lsn`.
    pub fn new(last_lsn: Lsn) -> Self {
        Self {
            durable_lsn: AtomicU64::new(last_lsn.0),
            stored_lsn: AtomicU64::new(0),
            recycled_lsn: AtomicU64::new(0),
            journal_bytes: AtomicU64::new(0),
        }
    }
}
