//! Directory and file names. They follow Kafka's layout but use the topic id:
//! `<topic id>-<partition>/<base offset>.log`.
//!
//! Using the id ensures that a topic re-created under the same name never sees the old topic's files. The name of a
//! compacted segment also contains its end offset and its compaction count. It therefore never collides with another
//! segment's name, and recovery can tell which segments it replaces.

use std::path::{Path, PathBuf};

use streamkeeper_base::types::{Offset, TopicId, TopicPartition};

/// The suffix given to the partition directories of a deleted topic, which marks them for removal.
pub(super) const DELETE_SUFFIX: &str = "-delete";
/// The directory to which the partition directories of unknown topics are moved.
pub(super) const QUARANTINE: &str = "quarantine";

const TOPIC_ID_CHARS: usize = 22;
const UNFINISHED_SUFFIX: &str = ".unfinished";

/// The two kinds of files of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    /// The record batches.
    Log,
    /// The offset and timestamp index.
    Index,
}

/// The name of a segment's files. Names sort by base offset. Among names with the same base offset, the greatest
/// supersedes the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentName {
    pub(super) base_offset: Offset,
    /// `None` if the segment has never been compacted.
    pub(super) compacted: Option<CompactedName>,
}

/// The additional parts of a compacted segment's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CompactedName {
    /// The exclusive end offset. The segment supersedes every other segment that starts within its offset range.
    pub(super) next_offset: Offset,
    /// The number of times the segment's contents have been compacted, at least 1.
    pub(super) compactions: u32,
}

impl SegmentName {
    /// The path of the segment's log or index file in `dir`.
    pub(super) fn path(self, dir: &Path, kind: FileKind) -> PathBuf {
        dir.join(self.file_name(kind))
    }

    pub(super) fn file_name(self, kind: FileKind) -> String {
        let extension = match kind {
            FileKind::Log => "log",
            FileKind::Index => "index",
        };
        let base = digits(self.base_offset);
        match self.compacted {
            None => format!("{base}.{extension}"),
            Some(CompactedName { next_offset, compactions }) => {
                format!("{base}.{}.{compactions}.{extension}", digits(next_offset))
            }
        }
    }

    /// Parses a file name. Returns `None` if it is not the name of a segment file.
    pub(super) fn parse(name: &str) -> Option<(Self, FileKind)> {
        let (stem, extension) = name.rsplit_once('.')?;
        let kind = match extension {
            "log" => FileKind::Log,
            "index" => FileKind::Index,
            _ => return None,
        };

        let mut parts = stem.split('.');
        let base_offset = offset_from(parts.next()?)?;
        let compacted = match parts.next() {
            None => None,
            Some(next) => {
                let compactions: u32 = parts.next()?.parse().ok()?;
                if compactions == 0 {
                    return None;
                }
                Some(CompactedName { next_offset: offset_from(next)?, compactions })
            }
        };

        let segment = Self { base_offset, compacted };
        // Accept only the canonical spelling, so "+1" and "01" are rejected.
        (segment.file_name(kind) == name).then_some((segment, kind))
    }
}

/// The path of a temporary file, such as a segment that is being written. A segment gets its final name once it is
/// complete and synced. `file_number` keeps apart the temporary files that have the same base offset.
pub(super) fn unfinished_path(dir: &Path, base_offset: Offset, file_number: u32) -> PathBuf {
    dir.join(format!("{}.{file_number}{UNFINISHED_SUFFIX}", digits(base_offset)))
}

/// Whether `name` is that of a temporary file of a compaction, a trim or a repair.
pub(super) fn is_unfinished(name: &str) -> bool {
    name.ends_with(UNFINISHED_SUFFIX)
}

fn offset_from(digits: &str) -> Option<Offset> {
    digits.parse().ok().filter(|offset| *offset >= 0).map(Offset)
}

fn digits(offset: Offset) -> String {
    format!("{:020}", offset.0)
}

/// The name of a partition's directory.
pub(super) fn dir_name(partition: TopicPartition) -> String {
    format!("{}-{}", partition.topic_id, partition.partition)
}

/// Parses a directory name. Returns `None` if it is not the name of a partition directory.
pub(super) fn parse_dir_name(name: &str) -> Option<TopicPartition> {
    let (id_text, rest) = name.split_at_checked(TOPIC_ID_CHARS)?;
    let topic_id = TopicId::parse(id_text)?;
    let index = rest.strip_prefix('-')?;
    let partition = TopicPartition { topic_id, partition: index.parse().ok()? };
    // Accept only the canonical spelling, so "+1" and "01" are rejected.
    let is_canonical = partition.partition >= 0 && dir_name(partition) == name;
    is_canonical.then_some(partition)
}

/// The partition that a file or directory belongs to.
pub fn partition_of(path: &Path) -> Option<TopicPartition> {
    path.ancestors().find_map(|path| parse_dir_name(path.file_name()?.to_str()?))
}

#[cfg(test)]
mod tests {
    use streamkeeper_base::types::TopicId;

    use super::*;

    #[test]
    fn partition_dir_name_round_trips() {
        for seed in 0..=255u8 {
            let byte = |index: usize| seed.wrapping_mul(37).wrapping_add(u8::try_from(index).unwrap().wrapping_mul(91));
            let bytes: [u8; 16] = std::array::from_fn(byte);
            let partition = TopicPartition { topic_id: TopicId::from_bytes(bytes), partition: i32::from(seed) };
            assert_eq!(parse_dir_name(&dir_name(partition)), Some(partition));
        }
        let parsed = parse_dir_name("Ej5FZ-ibEtOkVkJmFBdAAA-7").unwrap();
        assert_eq!((parsed.topic_id.to_string().as_str(), parsed.partition), ("Ej5FZ-ibEtOkVkJmFBdAAA", 7));
    }

    #[test]
    fn other_names_are_not_partitions() {
        for name in [
            "",
            "quarantine",
            "lost+found",
            "Ej5FZ-ibEtOkVkJmFBdAAA",
            "Ej5FZ-ibEtOkVkJmFBdAAA-",
            "Ej5FZ-ibEtOkVkJmFBdAAA--1",
            "Ej5FZ-ibEtOkVkJmFBdAAA-01",
            "Ej5FZ-ibEtOkVkJmFBdAAA-+1",
            "Ej5FZ-ibEtOkVkJmFBdAAB-1",
            "Ej5FZ-ibEtOkVkJmFBdAAA-1-delete",
            "Ej5FZ+ibEtOkVkJmFBdAAA-1",
            "éééééééééééé-1",
        ] {
            assert_eq!(parse_dir_name(name), None, "{name}");
        }
    }

    #[test]
    fn segment_name_round_trips() {
        let uncompacted = SegmentName { base_offset: Offset(1234), compacted: None };
        let compacted = Some(CompactedName { next_offset: Offset(5678), compactions: 12 });
        let compacted = SegmentName { compacted, ..uncompacted };
        for (segment, kind, name) in [
            (uncompacted, FileKind::Log, "00000000000000001234.log"),
            (uncompacted, FileKind::Index, "00000000000000001234.index"),
            (compacted, FileKind::Log, "00000000000000001234.00000000000000005678.12.log"),
            (compacted, FileKind::Index, "00000000000000001234.00000000000000005678.12.index"),
        ] {
            assert_eq!(segment.path(Path::new("p"), kind), Path::new("p").join(name));
            assert_eq!(SegmentName::parse(name), Some((segment, kind)));
        }
        assert!(uncompacted < compacted);
        for name in [
            "1234.log",
            "0000000000000000123x.log",
            "+0000000000000001234.log",
            "-0000000000000001234.log",
            "99999999999999999999.log",
            "00000000000000001234.txt",
            "00000000000000001234.00000000000000005678.log",
            "00000000000000001234.00000000000000005678.0.log",
            "00000000000000001234.00000000000000005678.01.log",
            "00000000000000001234.00000000000000005678.1.1.log",
        ] {
            assert_eq!(SegmentName::parse(name), None, "{name}");
        }
    }
}
