//! The data directory's format version and the list of migrations. `migrations/README.md` explains how to write one.

use std::path::Path;

use super::StoreError;

/// The format version that this build writes. Increment it for any change to the bytes specified in
/// `migrations/README.md`.
pub const FORMAT: u32 = 6;
/// The oldest format that this build can migrate, which is that of the first release.
pub const OLDEST_FORMAT: u32 = 1;
/// The lowest `FORMAT` that a build must have to open a directory written by this build.
pub(crate) const OLDEST_READER: u32 = 6;
/// The lowest `FORMAT` that a build must have to read this build's keys and values, such as those in a backup.
pub const OLDEST_RECORD_READER: u32 = 6;
/// The lowest `FORMAT` that a build must have to read the keys and values that a gateway stores.
pub const OLDEST_GATEWAY_READER: u32 = 6;

/// A migration from one format version to the next. Its functions get the path of the locked data directory.
pub(super) struct Migration {
    /// The format version after the migration.
    pub(super) format: u32,
    /// Writes the new data next to the old and verifies that they match. Must be safe to run again after an
    /// interruption.
    pub(super) up: fn(&Path) -> Result<(), StoreError>,
    /// Removes the old data once the `FORMAT` file has the new version. Runs at every startup, in case it was
    /// interrupted.
    pub(super) clean_up: fn(&Path) -> Result<(), StoreError>,
}

/// All migrations, in order.
pub(super) const MIGRATIONS: &[Migration] = &[
    // Format 2 adds compressed pages and more record types. Existing data stays valid, so nothing is rewritten.
    Migration { format: 2, up: |_| Ok(()), clean_up: |_| Ok(()) },
    // Format 3 adds references to the journal, and the records of the schema registry.
    Migration { format: 3, up: |_| Ok(()), clean_up: |_| Ok(()) },
    // Format 4 adds version 2 of the registry's schemas and configs.
    Migration { format: 4, up: |_| Ok(()), clean_up: |_| Ok(()) },
    // Format 5 adds multi-puts to the journal.
    Migration { format: 5, up: |_| Ok(()), clean_up: |_| Ok(()) },
    // Format 6 adds the record `StreamsGroupLineage`.
    Migration { format: 6, up: |_| Ok(()), clean_up: |_| Ok(()) },
];

/// Whether this build can open a directory with this `oldest_reader`.
pub fn is_readable(oldest_reader: u32) -> bool {
    oldest_reader <= FORMAT
}

/// A test hook called after each write of a migration, so that tests can check what a crash at that point would leave.
pub(super) fn after_write() {
    #[cfg(any(test, feature = "test-support"))]
    ON_WRITE.with_borrow_mut(|on_write| on_write());
}

#[cfg(any(test, feature = "test-support"))]
thread_local! {
    static ON_WRITE: std::cell::RefCell<Box<dyn FnMut()>> = std::cell::RefCell::new(Box::new(|| ()));
}

/// Sets the callback that runs after each migration write on this thread.
#[cfg(any(test, feature = "test-support"))]
pub fn on_write(on_write: impl FnMut() + 'static) {
    ON_WRITE.set(Box::new(on_write));
}
