//! The second copy of the KV store: one file with a snapshot of sled's entries, followed by the writes of each later
//! checkpoint. It shares no file and no code with sled. `migrations/README.md` specifies the format.

use bytes::{Buf, BufMut};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use streamkeeper_base::types::Lsn;

use super::copies::HEADROOM_BYTES;
use super::digest::Digest;
use super::{DataDir, StoreError, Writes};
use crate::disk::{check_free, private};
use crate::store::files::sync_dir;

const FILE_NAME: &str = "checkpoints";
/// The length of the writes, the LSN, the digest and the flag of a checkpoint's last frame.
const HEADER_BYTES: usize = 21;
const CRC_BYTES: usize = 4;
/// A frame ends with the write that takes it past this size.
const FRAME_BYTES: usize = 256 << 10;
/// The length of the value in a write that deletes its key.
const DELETED: u16 = u16::MAX;
/// The file is written again once it has grown by its snapshot's size, but not before it has grown by this much.
const GROWTH_BYTES_MIN: u64 = 1 << 20;

/// Identifies the contents of the store at a checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) lsn: Lsn,
    pub(super) digest: Digest,
}

/// The end of a complete checkpoint in the file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct End {
    pub(super) version: Version,
    position: u64,
    /// The CRC of the last frame, which seeds that of the next.
    crc: u32,
    snapshot_bytes: u64,
}

impl End {
    /// Whether a new snapshot is worth its cost.
    pub(super) fn is_bloated(&self) -> bool {
        self.position - self.snapshot_bytes > self.snapshot_bytes.max(GROWTH_BYTES_MIN)
    }
}

#[derive(Clone)]
pub(super) struct SecondCopy {
    dir: PathBuf,
    /// The seed of the first frame's CRC, so that another cluster's file is invalid.
    seed: u32,
}

impl SecondCopy {
    pub(super) fn of(data: &DataDir) -> Self {
        Self { dir: data.second_copy_dir(), seed: crc32c::crc32c(data.cluster_id().as_str().as_bytes()) }
    }

    pub(super) fn path(&self) -> PathBuf {
        self.dir.join(FILE_NAME)
    }

    /// Checks the file, and returns the end of its last intact checkpoint. Whatever cannot be read counts as damage.
    pub(super) fn check(&self) -> Option<End> {
        let mut frames = Frames::open(self).ok()?;
        let mut last: Option<End> = None;
        while let Ok((version, is_last)) = frames.advance() {
            if is_last {
                let snapshot_bytes = last.map_or(frames.position, |end| end.snapshot_bytes);
                last = Some(End { version, position: frames.position, crc: frames.crc, snapshot_bytes });
            }
        }
        last
    }

    /// Passes the writes up to `end` to `apply`, one frame at a time.
    pub(super) fn replay(
        &self,
        end: End,
        mut apply: impl FnMut(sled::Batch) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let failed = |error| StoreError::io("read", &self.path())(error);
        let mut frames = Frames::open(self).map_err(failed)?;
        while frames.position < end.position {
            frames.advance().map_err(failed)?;
            apply(decode(&frames.writes).ok_or_else(|| failed(io::ErrorKind::InvalidData.into()))?)?;
        }
        Ok(())
    }

    /// Durably adds the checkpoint that follows `end`.
    pub(super) fn append(&self, end: End, version: Version, writes: &Writes) -> Result<End, StoreError> {
        let append = || {
            let mut file = streamkeeper_platform::fs::open(File::options().write(true), &self.path())?;
            file.seek(SeekFrom::Start(end.position))?;
            let mut out = FrameWriter::new(file, End { version, ..end });
            for (key, value) in writes {
                out.write(key, value.as_deref())?;
            }
            out.finish()
        };
        append().map_err(StoreError::io("write", &self.path()))
    }

    /// Atomically and durably replaces the file with a snapshot of `entries`.
    pub(super) fn rewrite(
        &self,
        version: Version,
        entries: impl Iterator<Item = Result<(sled::IVec, sled::IVec), StoreError>>,
    ) -> Result<End, StoreError> {
        let new_path = self.path().with_extension("new");
        let failed = |error| StoreError::io("write", &new_path)(error);
        let write = || -> Result<End, StoreError> {
            private::create_dir_all(&self.dir).map_err(StoreError::io("create", &self.dir))?;
            let file = private::create_file(&new_path).map_err(failed)?;
            let mut out = FrameWriter::new(file, End { version, crc: self.seed, ..End::default() });
            for entry in entries {
                let (key, value) = entry?;
                if out.frame.len() == HEADER_BYTES {
                    // The broker needs that space to delete data.
                    check_free(&self.dir, HEADROOM_BYTES).map_err(failed)?;
                }
                out.write(&key, Some(&value)).map_err(failed)?;
            }
            let end = out.finish().map_err(failed)?;
            streamkeeper_platform::fs::rename(&new_path, &self.path()).map_err(StoreError::io("rename", &new_path))?;
            Ok(End { snapshot_bytes: end.position, ..end })
        };
        let end = write().inspect_err(|_| drop(streamkeeper_platform::fs::remove_file(&new_path)))?;
        self.sync().map(|()| end)
    }

    /// Makes the file and its name durable.
    pub(super) fn sync(&self) -> Result<(), StoreError> {
        streamkeeper_platform::fs::sync_file(&self.path()).map_err(StoreError::io("sync", &self.path()))?;
        sync_dir(&self.dir)?;
        sync_dir(self.dir.parent().unwrap_or(Path::new(".")))
    }

    /// Whether the file still ends at `end`.
    pub(super) fn ends_at(&self, end: End) -> bool {
        self.path().metadata().is_ok_and(|metadata| metadata.len() == end.position)
    }
}

/// Reads the frames of a file in order.
struct Frames {
    file: File,
    position: u64,
    crc: u32,
    /// The writes of the current frame.
    writes: Vec<u8>,
}

impl Frames {
    fn open(copy: &SecondCopy) -> io::Result<Self> {
        Ok(Self { file: File::open(copy.path())?, position: 0, crc: copy.seed, writes: Vec::new() })
    }

    /// Reads the next frame. Returns its checkpoint, and whether the frame is the last of that checkpoint.
    fn advance(&mut self) -> io::Result<(Version, bool)> {
        let mut header = [0; HEADER_BYTES];
        self.file.read_exact(&mut header)?;
        let mut fields = &header[..];
        let len = fields.get_u32() as usize;
        if len > 2 * FRAME_BYTES {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.writes.resize(len, 0);
        self.file.read_exact(&mut self.writes)?;
        let mut stored_crc = [0; CRC_BYTES];
        self.file.read_exact(&mut stored_crc)?;

        self.crc = crc32c::crc32c_append(crc32c::crc32c_append(self.crc, &header), &self.writes);
        if self.crc != u32::from_be_bytes(stored_crc) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        self.position += (HEADER_BYTES + len + CRC_BYTES) as u64;
        Ok((Version { lsn: Lsn(fields.get_u64()), digest: Digest(fields.get_u64()) }, fields.get_u8() == 1))
    }
}

fn decode(mut writes: &[u8]) -> Option<sled::Batch> {
    let mut batch = sled::Batch::default();
    while !writes.is_empty() {
        let key_len = writes.try_get_u16().ok()?;
        let value_len = writes.try_get_u16().ok()?;
        let key = writes.split_off(..usize::from(key_len))?;
        match value_len {
            DELETED => batch.remove(key),
            len => batch.insert(key, writes.split_off(..usize::from(len))?),
        }
    }
    Some(batch)
}

/// Writes the frames of one checkpoint.
struct FrameWriter {
    file: File,
    end: End,
    /// Space for the header, and the writes so far.
    frame: Vec<u8>,
}

impl FrameWriter {
    fn new(file: File, start: End) -> Self {
        Self { file, end: start, frame: vec![0; HEADER_BYTES] }
    }

    fn write(&mut self, key: &[u8], value: Option<&[u8]>) -> io::Result<()> {
        let len_of = |field: &[u8]| u16::try_from(field.len()).expect("sled holds only pages and parts");
        self.frame.put_u16(len_of(key));
        self.frame.put_u16(value.map_or(DELETED, len_of));
        self.frame.put_slice(key);
        self.frame.put_slice(value.unwrap_or_default());
        if self.frame.len() > FRAME_BYTES { self.end_frame(false) } else { Ok(()) }
    }

    fn end_frame(&mut self, is_last: bool) -> io::Result<()> {
        let (mut header, writes) = self.frame.split_at_mut(HEADER_BYTES);
        header.put_u32(u32::try_from(writes.len()).expect("a frame is small"));
        header.put_u64(self.end.version.lsn.0);
        header.put_u64(self.end.version.digest.0);
        header.put_u8(is_last.into());
        self.end.crc = crc32c::crc32c_append(self.end.crc, &self.frame);
        self.frame.put_u32(self.end.crc);

        self.file.write_all(&self.frame)?;
        self.end.position += self.frame.len() as u64;
        self.frame.truncate(HEADER_BYTES);
        Ok(())
    }

    fn finish(mut self) -> io::Result<End> {
        self.end_frame(true)?;
        self.file.sync_data()?;
        Ok(self.end)
    }
}
