//! The sync marker: a small file next to the journal files that records the last synced LSN.
//!
//! Each frame header records how far the journal was synced before that frame was written, so no header shows that the
//! last frames were synced. Without the marker, corruption or truncation of those frames would look like a torn tail,
//! and acknowledged changes would be lost silently.
//!
//! The marker is written after each sync but is normally not synced itself. After a power loss it may therefore be
//! too low, but never too high. An incomplete or corrupt marker is ignored.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use streamkeeper_base::types::Lsn;

use super::JournalError;
use crate::disk::{Disk, DiskFile, OpenMode};

/// The marker's file name in the journal directory.
pub(super) const NAME: &str = "synced";
const TAG: [u8; 8] = *b"SKSYNCED";
const MARKER_BYTES: usize = 20;

/// The marker file and the LSN that it records.
pub(super) struct SyncMarker {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    file: Option<Arc<dyn DiskFile>>,
    synced: Lsn,
}

fn encode(synced: Lsn) -> [u8; MARKER_BYTES] {
    let mut out = [0; MARKER_BYTES];
    let (fields, crc) = out.split_at_mut(MARKER_BYTES - size_of::<u32>());
    let (tag, lsn) = fields.split_at_mut(TAG.len());
    tag.copy_from_slice(&TAG);
    lsn.copy_from_slice(&synced.0.to_be_bytes());
    crc.copy_from_slice(&crc32c::crc32c(fields).to_be_bytes());
    out
}

/// Returns `None` if the marker is corrupt. Encoding the LSN again and comparing the bytes verifies the checksum.
fn decode(bytes: [u8; MARKER_BYTES]) -> Option<Lsn> {
    let after_tag = bytes.strip_prefix(&TAG)?;
    let synced = Lsn(u64::from_be_bytes(*after_tag.first_chunk()?));
    (encode(synced) == bytes).then_some(synced)
}

impl SyncMarker {
    /// Reads the marker, if it exists. Changes nothing on disk.
    pub(super) fn open(disk: &Arc<dyn Disk>, dir: &Path) -> Result<Self, JournalError> {
        let path = dir.join(NAME);
        let mut bytes = [0; MARKER_BYTES];
        let read = disk.open(&path, OpenMode::Read).and_then(|file| file.read_exact_at(&mut bytes, 0));
        let synced = match read {
            Ok(()) => decode(bytes).unwrap_or_default(),
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof) => Lsn(0),
            Err(error) => return Err(JournalError::io("read", &path)(error)),
        };
        Ok(Self { disk: Arc::clone(disk), path, file: None, synced })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// All entries up to this LSN are known to have been durable.
    pub(super) fn synced(&self) -> Lsn {
        self.synced
    }

    /// Records that all entries up to `synced` are durable.
    pub(super) fn advance(&mut self, synced: Lsn) -> Result<(), JournalError> {
        if synced > self.synced {
            self.write(synced)?;
        }
        Ok(())
    }

    /// Makes the marker durable. It is written again, in case an earlier process failed to sync it.
    pub(super) fn sync(&mut self) -> Result<(), JournalError> {
        let file = self.write(self.synced)?;
        file.sync_data().map_err(JournalError::io("sync", &self.path))?;
        let dir = self.path.parent().unwrap_or(Path::new("."));
        self.disk.sync_dir(dir).map_err(JournalError::io("sync", dir))
    }

    fn write(&mut self, synced: Lsn) -> Result<Arc<dyn DiskFile>, JournalError> {
        if self.file.is_none() {
            self.file = Some(self.open_to_write()?);
        }
        let file = self.file.clone().expect("the file is open by now");
        file.write_all_at(&encode(synced), 0).map_err(JournalError::io("write", &self.path))?;
        self.synced = synced;
        Ok(file)
    }

    fn open_to_write(&self) -> Result<Arc<dyn DiskFile>, JournalError> {
        let opened = match self.disk.open(&self.path, OpenMode::ReadWrite) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.disk.open(&self.path, OpenMode::CreateNew),
            opened => opened,
        };
        opened.map_err(JournalError::io("open", &self.path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pins the on-disk format.
    #[test]
    fn encoding_is_stable_and_any_bit_flip_is_detected() {
        let bytes = encode(Lsn(0x0102));
        assert_eq!(bytes[..16], *b"SKSYNCED\0\0\0\0\0\0\x01\x02");
        assert_eq!(decode(bytes), Some(Lsn(0x0102)));
        for bit in 0..MARKER_BYTES * 8 {
            let mut bad = bytes;
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(bad), None, "bit {bit}");
        }
    }
}
