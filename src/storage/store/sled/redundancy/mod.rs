//! Keeps sled and the [second copy](super::second_copy) equal, and rebuilds either from the other.
//!
//! - A checkpoint is durable in sled before the second copy gets it. A second copy that is ahead therefore shows that
//!   sled has lost data, even if sled opens.
//! - The journal is recycled only after both have the checkpoint. If a crash comes between the two, the journal continues
//!   either one.
//! - Opening changes neither. They are repaired once the caller has checked the journal and the logs against the result.
//! - A second copy that cannot be written does not stop the broker. Each checkpoint tries again.

#[cfg(test)]
mod tests;

use std::io::ErrorKind;
use std::path::Path;

use super::copies::{WorkingCopy, has_unsynced_checkpoint};
use super::second_copy::{End, SecondCopy};
use super::{DataDir, KvStore, SledStore, StoreError, Writes, read_index};
use crate::disk::Finding;
use crate::store::StoreHealth;

/// A store's view of its second copy.
pub(super) struct Redundancy {
    second_copy: SecondCopy,
    /// The end of the second copy, while it equals sled.
    end: Option<End>,
    /// What was wrong with sled's files, if this store was rebuilt.
    damage: Option<String>,
    has_failed: bool,
}

impl Redundancy {
    /// For a store whose second copy has yet to be written.
    pub(super) fn unwritten(data: &DataDir) -> Self {
        Self { second_copy: SecondCopy::of(data), end: None, damage: None, has_failed: false }
    }

    pub(super) fn health(&self) -> StoreHealth {
        StoreHealth { was_rebuilt: self.damage.is_some(), lacks_second_copy: self.has_failed }
    }
}

impl SledStore {
    /// Opens the store. `data` holds the directory lock.
    pub fn open(data: &DataDir) -> Result<Self, StoreError> {
        Self::or_rebuilt(data, Self::open_alone, |dir| WorkingCopy::empty(dir, true))
    }

    /// Opens a temporary copy of the store for reading, and leaves the data directory unchanged.
    pub fn open_read_only(data: &DataDir) -> Result<Self, StoreError> {
        Self::or_rebuilt(data, Self::open_temporary, |_| WorkingCopy::empty_temporary())
    }

    /// Calls `open`. If sled is damaged, builds the store from the second copy in the directory that `create` returns.
    fn or_rebuilt(
        data: &DataDir,
        open: fn(&DataDir) -> Result<Self, StoreError>,
        create: fn(&Path) -> Result<WorkingCopy, StoreError>,
    ) -> Result<Self, StoreError> {
        let mut redundancy = Redundancy::unwritten(data);
        let end = redundancy.second_copy.check();
        let (damage, end) = match (open(data), end) {
            (Ok(store), Some(end)) if store.lsn.0 == 0 && end.version.lsn.0 > 0 => {
                ("it is missing or empty".to_owned(), end)
            }
            (Ok(store), Some(end)) if store.lsn < end.version.lsn => {
                (format!("it ends at LSN {} instead of {}", store.lsn, end.version.lsn), end)
            }
            (Ok(mut store), end) => {
                // After a failed fsync, the page cache can return data that will never reach the disk.
                let is_durable = !has_unsynced_checkpoint(&store.dir)?;
                redundancy.end = end.filter(|end| is_durable && end.version == store.version());
                store.redundancy = Some(redundancy);
                return Ok(store);
            }
            (Err(error), end) => damage_of(&error).zip(end).ok_or(error)?,
        };

        let dir = data.store_dir();
        let mut store = Self::open_in(dir.clone(), create(&dir)?)?;
        redundancy.second_copy.replay(end, |batch| store.db.write(&dir, batch))?;
        (store.pages, store.overflow, store.lsn) = read_index(&dir, &store.db)?;
        redundancy.damage = Some(damage);
        store.redundancy = Some(redundancy);
        Ok(store)
    }

    /// The damage that a startup would repair.
    pub fn finding(&self) -> Option<Finding> {
        let redundancy = self.redundancy.as_ref()?;
        if let Some(damage) = &redundancy.damage {
            let description = format!("the KV store is damaged ({damage}), but its second copy is intact");
            return Some(Finding::harmless(&self.dir, None, description).with_advice("the next startup rebuilds it"));
        }
        let description = "the second copy of the KV store is missing, damaged or incomplete";
        let finding = Finding::harmless(&redundancy.second_copy.path(), None, description);
        (redundancy.end.is_none() && self.lsn.0 > 0).then(|| finding.with_advice("the next startup writes it again"))
    }

    /// Replaces whichever of sled and the second copy was found damaged.
    pub(super) fn repair(&mut self) -> Result<(), StoreError> {
        let Some(redundancy) = &mut self.redundancy else { return Ok(()) };
        if let Some(damage) = redundancy.damage.clone() {
            self.checkpoint(self.lsn, &[])?;
            tracing::warn!(
                dir = %self.dir.display(),
                "the KV store was damaged ({damage}), and has been rebuilt from its second copy without loss. Check the \
                 disk. Any old files are kept there as *.damaged, which you can delete"
            );
            return Ok(());
        }

        // The directory may be a copy that nobody has synced.
        redundancy.end = redundancy.end.filter(|_| redundancy.second_copy.sync().is_ok());
        if redundancy.end.is_none() && self.lsn.0 > 0 {
            tracing::info!(file = %redundancy.second_copy.path().display(), "writing the second copy of the KV store");
        }
        self.update_second_copy(None)
    }

    /// Brings the second copy up to sled's checkpoint. `writes` are those of a checkpoint that sled has just stored.
    pub(super) fn update_second_copy(&mut self, writes: Option<&Writes>) -> Result<(), StoreError> {
        let version = self.version();
        let Some(Redundancy { second_copy, end, has_failed, .. }) = &mut self.redundancy else { return Ok(()) };
        *end = end.filter(|end| second_copy.ends_at(*end));
        if let (Some(previous), Some(writes)) = (*end, writes) {
            // If the cause of an error lasts, the rewrite reports it.
            *end = second_copy.append(previous, version, writes).ok();
        }
        if end.is_some_and(|end| !end.is_bloated()) {
            return Ok(());
        }

        let mut stored = self.db.iter();
        let entries = std::iter::from_fn(|| self.db.read(&self.dir, || stored.next().transpose()).transpose());
        match second_copy.rewrite(version, entries) {
            Ok(new_end) => *end = Some(new_end),
            Err(error) if self.db.has_failed_sync() => return Err(error),
            // The old file is still in place and complete. It may be the only intact copy.
            Err(error) if end.is_some_and(|end| second_copy.ends_at(end)) => {
                tracing::warn!(%error, "cannot shrink the second copy of the KV store");
            }
            Err(error) => {
                tracing::warn!(%error, "the KV store has no second copy until a later checkpoint can write it");
                // The journal will no longer continue the old file, which only takes space.
                let _ = streamkeeper_platform::fs::remove_file(&second_copy.path());
                *end = None;
            }
        }
        *has_failed = end.is_none();
        Ok(())
    }
}

/// Describes an error that comes from the contents of sled's files. Others, such as a full disk, are no reason to rebuild.
fn damage_of(error: &StoreError) -> Option<String> {
    match error {
        StoreError::Corrupt { reason, .. } => Some(reason.clone()),
        StoreError::MissingStore { path } => Some(format!("{} is missing", path.display())),
        StoreError::Envelope(error) => Some(error.to_string()),
        StoreError::Io { source, .. } => {
            let is_invalid = matches!(
                source.kind(),
                ErrorKind::NotFound | ErrorKind::InvalidData | ErrorKind::InvalidInput | ErrorKind::UnexpectedEof
            );
            (is_invalid || streamkeeper_platform::fs::is_unreadable(source)).then(|| source.to_string())
        }
        _ => None,
    }
}
