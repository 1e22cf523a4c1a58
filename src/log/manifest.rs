//! The manifest: a list of all segments as of a checkpoint, which lets recovery avoid reading them.
//!
//! Checkpoints alternate between two files. If a power loss tears the file being written, the other one still describes
//! the KV store's last checkpoint. The LSN in each file tells which checkpoint it describes.
//!
//! The manifest is only an optimization. An entry is used only if it agrees with the partition state and the segment
//! file's length. For any other segment, recovery reads the information from the segment's files.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use streamkeeper_base::types::{Lsn, TopicId, TopicPartition};
use streamkeeper_platform::fs::is_unreadable;
use streamkeeper_storage::disk::{Disk, OpenMode};
use tracing::warn;

use super::codec::{Cursor, SEGMENT_INFO_BYTES, put_crc, put_segment_info, verify_crc};
use super::segment_info::SegmentInfo;

const MAGIC: [u8; 8] = *b"SKSEGMS\x01";
const NAMES: [&str; 2] = ["segments.0", "segments.1"];

/// All segments at one checkpoint.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Manifest {
    /// The LSN of the checkpoint.
    pub(super) lsn: Lsn,
    /// Incremented for every manifest written.
    pub(super) generation: u64,
    /// Each partition's segments, oldest first.
    pub(super) partitions: BTreeMap<TopicPartition, Vec<SegmentInfo>>,
}

/// Identifies one of the two manifest files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Slot {
    #[default]
    First,
    Second,
}

impl Slot {
    pub(super) const BOTH: [Self; 2] = [Self::First, Self::Second];

    pub(super) fn other(self) -> Self {
        match self {
            Self::First => Self::Second,
            Self::Second => Self::First,
        }
    }

    pub(super) fn path(self, dir: &Path) -> PathBuf {
        let [first, second] = NAMES;
        dir.join(match self {
            Self::First => first,
            Self::Second => second,
        })
    }

    /// Whether `name` is the file name of a manifest.
    pub(super) fn is_name(name: &str) -> bool {
        NAMES.contains(&name)
    }
}

impl Manifest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.extend(MAGIC);
        out.extend(self.lsn.0.to_be_bytes());
        out.extend(self.generation.to_be_bytes());
        out.extend(encode_count(self.partitions.len()));
        for (partition, segments) in &self.partitions {
            out.extend(partition.topic_id.to_bytes());
            out.extend(partition.partition.to_be_bytes());
            out.extend(encode_count(segments.len()));
            for info in segments {
                put_segment_info(&mut out, info);
            }
        }
        put_crc(&mut out);
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut cursor = Cursor(verify_crc(bytes)?);
        if cursor.array()? != MAGIC {
            return None;
        }

        let lsn = Lsn(cursor.u64()?);
        let generation = cursor.u64()?;
        let mut partitions = BTreeMap::new();
        let partition_count = cursor.u32()?;
        for _ in 0..partition_count {
            let topic_id = TopicId::from_bytes(cursor.array()?);
            let partition = TopicPartition { topic_id, partition: cursor.i32()? };
            let count = cursor.u32()? as usize;
            if count.checked_mul(SEGMENT_INFO_BYTES)? > cursor.0.len() {
                return None;
            }
            let segments = (0..count).map(|_| cursor.segment_info()).collect::<Option<_>>()?;
            partitions.insert(partition, segments);
        }
        cursor.0.is_empty().then_some(Self { lsn, generation, partitions })
    }

    /// Loads a manifest. Returns `None` if it is missing, unreadable or invalid.
    pub(super) fn load(disk: &dyn Disk, path: &Path) -> Option<Self> {
        let bytes = match read_whole(disk, path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => {
                warn!(path = %path.display(), %error, "cannot read a segment manifest, ignoring it");
                return None;
            }
        };
        let manifest = Self::decode(&bytes);
        if manifest.is_none() {
            warn!(path = %path.display(), "segment manifest is torn, ignoring it");
        }
        manifest
    }
}

fn encode_count(len: usize) -> [u8; 4] {
    u32::try_from(len).expect("the count fits in 32 bits, because it counts directories or files").to_be_bytes()
}

fn read_whole(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let len = usize::try_from(file.len()?).map_err(io::Error::other)?;
    let mut bytes = vec![0; len];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

/// Writes and syncs a manifest file. Returns `true` if the file was newly created.
pub(super) fn store(disk: &dyn Disk, path: &Path, bytes: &[u8]) -> io::Result<bool> {
    let is_new = !disk.exists(path)?;
    let file = disk.open(path, if is_new { OpenMode::CreateNew } else { OpenMode::ReadWrite })?;
    match file.write_all_at(bytes, 0) {
        // Overwriting a part of a block reads that block first, which fails at a bad sector.
        Err(error) if is_unreadable(&error) => file.set_len(0).and_then(|()| file.write_all_at(bytes, 0))?,
        written => written?,
    }
    file.set_len(bytes.len() as u64)?;
    file.sync_data()?;
    Ok(is_new)
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::{Offset, TimestampMs};

    use super::*;
    use crate::segment_info::LargestTimestamp;

    fn example() -> Manifest {
        let info = SegmentInfo {
            base_offset: Offset(5),
            next_offset: Offset(9),
            bytes: 500,
            largest: Some(LargestTimestamp { timestamp: TimestampMs(77), batch_offset: Offset(7) }),
            first_timestamp: TimestampMs(70),
            compactions: 3,
        };
        let partition = |partition| TopicPartition { topic_id: TopicId::from_bytes([3; 16]), partition };
        let segments = vec![info, SegmentInfo::empty(Offset(9))];
        let no_segments = Vec::new();
        Manifest {
            lsn: Lsn(31),
            generation: 8,
            partitions: [(partition(0), segments), (partition(1), no_segments)].into(),
        }
    }

    #[test]
    fn manifest_round_trips() {
        assert_eq!(Manifest::decode(&example().encode()), Some(example()));
        assert_eq!(Manifest::decode(&Manifest::default().encode()), Some(Manifest::default()));
    }

    #[test]
    fn torn_or_corrupt_manifest_is_rejected() {
        let good = example().encode();
        for len in 0..good.len() {
            assert_eq!(Manifest::decode(&good[..len]), None);
        }
        for position in 0..good.len() {
            let mut bad = good.clone();
            bad[position] ^= 0x10;
            assert_eq!(Manifest::decode(&bad), None, "{position}");
            // With a valid checksum, decoding may succeed or fail, but must not panic or allocate based on a bogus
            // count.
            bad.truncate(good.len() - 4);
            put_crc(&mut bad);
            let _ = Manifest::decode(&bad);
        }
    }
}
