//! References: journal items that point to a record batch in its segment instead of containing it, so that the batch is
//! written only once.
//!
//! A reference claims that its partition's log is complete up to the end of the batch. A *synced* reference is written
//! after the log was synced, so its claim always holds. An *unsynced* reference can reach the disk before its batch
//! does. Until the batch is known to be durable, the journal therefore does not count the entry as synced, and recovery
//! treats a missing batch like a torn frame.

use std::error::Error;

use streamkeeper_base::types::{Lsn, Offset, TopicPartition};

use super::{Entry, Item};

/// The size of a record batch's header.
const HEADER_BYTES: usize = 61;

/// The location and the header of a record batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub partition: TopicPartition,
    /// The base offset of the batch's segment.
    pub segment: Offset,
    /// The batch's position in the segment file.
    pub position: u32,
    /// The batch's header, which has its offsets, length, checksum and producer.
    pub header: [u8; HEADER_BYTES],
    /// Whether the log was durable up to the end of the batch before the reference was written.
    pub is_synced: bool,
}

pub type ReferenceError = Box<dyn Error + Send + Sync>;

/// Recovery's access to the batches of unsynced references.
pub trait ReferencedBatches: Send + Sync {
    /// Whether the batch is complete and has the reference's header.
    fn is_intact(&self, reference: &Reference) -> Result<bool, ReferenceError>;
    /// Syncs every batch that `is_intact` has accepted.
    fn make_durable(&self) -> Result<(), ReferenceError>;
}

pub(super) fn unsynced_references(entry: &Entry) -> impl Iterator<Item = &Reference> {
    entry.items.iter().filter_map(|item| match item {
        Item::Reference(reference) if !reference.is_synced => Some(&**reference),
        _ => None,
    })
}

/// The range of entries that may refer to batches that are not durable yet.
#[derive(Debug, Default)]
pub(super) struct UnconfirmedEntries(Option<Unconfirmed>);

#[derive(Debug)]
struct Unconfirmed {
    first: Lsn,
    last: Lsn,
}

impl UnconfirmedEntries {
    /// Tracks an entry of the group commit that starts at `first_of_commit`. Recovery discards whole frames, so the
    /// earlier entries of that group commit are unconfirmed too.
    pub(super) fn track(&mut self, entry: &Entry, first_of_commit: Lsn) {
        if unsynced_references(entry).next().is_none() {
            return;
        }
        match &mut self.0 {
            Some(range) => range.last = entry.lsn,
            None => self.0 = Some(Unconfirmed { first: first_of_commit, last: entry.lsn }),
        }
    }

    /// Records that the batches of all entries up to `through`, the end of a group commit, are durable.
    pub(super) fn confirm(&mut self, through: Lsn) {
        let Some(range) = &mut self.0 else { return };
        if range.last <= through {
            self.0 = None;
        } else {
            range.first = range.first.max(through.next());
        }
    }

    /// Lowers `synced` to just below the first unconfirmed entry.
    pub(super) fn limit(&self, synced: Lsn) -> Lsn {
        match &self.0 {
            Some(range) => synced.min(Lsn(range.first.0 - 1)),
            None => synced,
        }
    }
}
