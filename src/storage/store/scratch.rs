//! The KV store of an ephemeral broker: one file of sorted entries, which each checkpoint rewrites.
//!
//! This store never syncs, whereas sled cannot be kept from syncing. It therefore survives a simulated crash, but not
//! a power loss.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use streamkeeper_base::stored::Key;
use streamkeeper_base::types::Lsn;

use super::export::{EntryWriter, exported_entries};
use super::{Change, DataDir, KvStore, StoreError, Visit};
use crate::disk::{check_free, private};

/// The file in the store's directory. It holds the LSN of the last checkpoint, followed by the entries.
const FILE_NAME: &str = "scratch";

/// A KV store for data that is deleted at exit.
pub struct ScratchStore {
    dir: PathBuf,
}

/// The net effect of a checkpoint's changes.
#[derive(Default)]
struct Edits<'a> {
    /// These apply to the stored entries only, not to `values`.
    deleted_prefixes: BTreeSet<&'a [u8]>,
    /// `None` deletes the key.
    values: BTreeMap<&'a [u8], Option<&'a [u8]>>,
}

impl ScratchStore {
    pub fn open(data: &DataDir) -> Result<Self, StoreError> {
        let dir = data.store_dir();
        private::create_dir_all(&dir).map_err(StoreError::io("create", &dir))?;
        Ok(Self { dir })
    }

    fn path(&self) -> PathBuf {
        self.dir.join(FILE_NAME)
    }

    /// Returns the LSN of the last checkpoint and the stored entries.
    fn read(&self) -> io::Result<(Lsn, impl Iterator<Item = io::Result<(Bytes, Bytes)>> + use<>)> {
        // A missing file is an empty store at LSN 0.
        let mut lsn = [0; 8];
        let file = match File::open(self.path()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            opened => {
                let mut file = opened?;
                file.read_exact(&mut lsn)?;
                Some(file)
            }
        };
        Ok((Lsn(u64::from_be_bytes(lsn)), file.into_iter().flat_map(exported_entries)))
    }

    /// Writes the stored entries, merged with `edits`, to a new file.
    fn write_merged(&self, path: &Path, lsn: Lsn, edits: Edits<'_>) -> io::Result<()> {
        let mut file = private::create_file(path)?;
        file.write_all(&lsn.0.to_be_bytes())?;
        let mut out = EntryWriter::new(file);
        let mut edited = edits.values.into_iter().peekable();
        let mut prefixes = edits.deleted_prefixes.into_iter().peekable();

        let (_, stored) = self.read()?;
        for entry in stored {
            let (key, value) = entry?;
            let key = &key[..];
            while let Some((earlier_key, new_value)) = edited.next_if(|(edited_key, _)| *edited_key < key) {
                if let Some(new_value) = new_value {
                    out.write(earlier_key, new_value)?;
                }
            }
            // Skip the prefixes that match only earlier keys.
            while prefixes.next_if(|prefix| *prefix < key && !key.starts_with(prefix)).is_some() {}

            let is_deleted = prefixes.peek().is_some_and(|prefix| key.starts_with(prefix));
            let is_edited = edited.peek().is_some_and(|(edited_key, _)| *edited_key == key);
            if !is_deleted && !is_edited {
                out.write(key, &value)?;
            }
        }

        for (later_key, new_value) in edited {
            if let Some(new_value) = new_value {
                out.write(later_key, new_value)?;
            }
        }
        out.finish()?;
        Ok(())
    }
}

impl<'a> Edits<'a> {
    fn of(changes: &'a [Change]) -> Self {
        let checkpoint_key = Key::Checkpoint.encode();
        let mut edits = Self::default();
        for change in changes {
            match change {
                Change::Put { key, .. } if *key == checkpoint_key => {}
                Change::Put { key, value } => {
                    edits.values.insert(key, Some(value));
                }
                Change::Delete { key } => {
                    edits.values.insert(key, None);
                }
                Change::DeletePrefix { prefix } => {
                    let from_prefix = edits.values.range_mut(&prefix[..]..);
                    for (_, value) in from_prefix.take_while(|(key, _)| key.starts_with(prefix)) {
                        *value = None;
                    }
                    edits.deleted_prefixes.insert(prefix);
                }
            }
        }
        edits
    }
}

impl KvStore for ScratchStore {
    fn checkpoint_lsn(&mut self) -> Result<Lsn, StoreError> {
        let (lsn, _) = self.read().map_err(StoreError::io("read", &self.path()))?;
        Ok(lsn)
    }

    fn load(&mut self, visit: Visit<'_>) -> Result<Lsn, StoreError> {
        let failed = |error| StoreError::io("read", &self.path())(error);
        let (lsn, entries) = self.read().map_err(failed)?;
        for entry in entries {
            let (key, value) = entry.map_err(failed)?;
            visit(&key, &value)?;
        }
        Ok(lsn)
    }

    fn checkpoint(&mut self, lsn: Lsn, changes: &[Change]) -> Result<(), StoreError> {
        let new_path = self.path().with_extension("new");
        self.write_merged(&new_path, lsn, Edits::of(changes)).map_err(StoreError::io("write", &new_path))?;
        streamkeeper_platform::fs::rename(&new_path, &self.path()).map_err(StoreError::io("rename", &new_path))
    }

    fn reserve(&mut self, changes: &[Change], bytes_max: u64) -> Result<(), StoreError> {
        let added_bytes = changes.iter().map(|change| match change {
            Change::Put { key, value } => (key.len() + value.len()) as u64,
            Change::Delete { .. } | Change::DeletePrefix { .. } => 0,
        });
        let bytes = added_bytes.fold(self.disk_bytes(), u64::saturating_add).min(bytes_max);
        check_free(&self.dir, bytes).map_err(StoreError::io("reserve space in", &self.dir))
    }

    fn disk_bytes(&self) -> u64 {
        fs::metadata(self.path()).map_or(0, |metadata| metadata.len())
    }
}
