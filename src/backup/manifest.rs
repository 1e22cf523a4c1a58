//! The manifest of a backup, and the names of the backup's files.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{TopicId, TopicPartition};
use streamkeeper_log::{SegmentFile, partition_dir};
use streamkeeper_node::backup::listing::{Listing, Origin};
use streamkeeper_storage::store::migrate::is_readable;

use super::BackupError;

/// The file that identifies a backup directory. It is the first entry of an archive.
pub(super) const MARKER: &str = "BACKUP";
pub(super) const MARKER_TEXT: &str =
    "Streamkeeper backup. To restore it, run `streamkeeper restore THIS_DIRECTORY DATA_DIR`.\n";
pub(super) const MANIFESTS_DIR: &str = "manifests";
pub(super) const STATES_DIR: &str = "states";
pub(super) const LOGS_DIR: &str = "logs";
/// Versions before 0.5.0 wrote a second copy of each manifest and KV store here. They are deleted with their backup.
pub(super) const COPIES_DIR: &str = "copies";

/// The version of the backup format.
const VERSION: u32 = 1;
/// Maximum size of a manifest, enough for two million segments.
pub(super) const MANIFEST_BYTES_MAX: u64 = 256 << 20;

/// Describes one backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Manifest {
    /// The version of the backup format.
    backup: u32,
    /// Counts the backups in a directory, from 1.
    pub number: u64,
    pub origin: Origin,
    /// The exported KV store, and then the segments.
    pub(super) files: Vec<StoredFile>,
    /// The number of backups that the directory keeps, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) keep: Option<usize>,
    /// The paths of the segments that had a corrupt batch on the broker.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub corrupt: BTreeSet<String>,
    /// The earlier backups that have data which the broker has lost since, as in a rollback. Rotation keeps them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) last_of_history: BTreeSet<u64>,
    /// The ids of the broker's topics. Empty before version 0.4.0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) topic_ids: Vec<String>,
}

/// The first `bytes` of a file in a backup. A later backup may have appended to the file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StoredFile {
    /// The path below the backup directory.
    pub(super) path: String,
    pub(super) bytes: u64,
    pub(super) crc32c: u32,
    /// The offset after a segment's last batch. `None` before version 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) end_offset: Option<i64>,
}

/// What a path in a backup refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    Manifest(u64),
    State,
    Segment(SegmentFile),
}

impl FileKind {
    /// Accepts only the forms of path that a backup writes, so an accepted path cannot leave the backup directory.
    pub(super) fn of(path: &str) -> Option<Self> {
        match path.split_once('/')? {
            (MANIFESTS_DIR, name) => parse_number(name.strip_suffix(".json")?).map(Self::Manifest),
            (STATES_DIR, name) => parse_number(name.strip_suffix(".lz4")?).map(|_| Self::State),
            (LOGS_DIR, name) => {
                // The name may end with the number of the backup that created the file.
                let segment_name = match name.rsplit_once('.') {
                    Some((stem, suffix)) if parse_number(suffix).is_some() => stem,
                    _ => name,
                };
                SegmentFile::parse(segment_name).map(Self::Segment)
            }
            _ => None,
        }
    }
}

/// Accepts only the canonical spelling of a number, so "+1" and "01" are rejected.
fn parse_number(text: &str) -> Option<u64> {
    let number: u64 = text.parse().ok()?;
    (number.to_string() == text).then_some(number)
}

pub(super) fn manifest_path(number: u64) -> String {
    format!("{MANIFESTS_DIR}/{number}.json")
}

/// The number of the backup that created a file, if the path has one.
pub(super) fn creator_of(path: &str) -> Option<u64> {
    let (dir, name) = path.split_once('/')?;
    let (stem, extension) = name.rsplit_once('.')?;
    if dir == LOGS_DIR { extension.parse().ok() } else { stem.parse().ok() }
}

impl StoredFile {
    pub(super) fn empty(path: String) -> Self {
        Self { path, bytes: 0, crc32c: 0, end_offset: None }
    }

    pub(super) fn has_contents_of(&self, other: &Self) -> bool {
        (self.bytes, self.crc32c) == (other.bytes, other.crc32c)
    }

    fn as_segment(&self) -> Option<(SegmentFile, &Self)> {
        match FileKind::of(&self.path)? {
            FileKind::Segment(segment) => Some((segment, self)),
            FileKind::Manifest(_) | FileKind::State => None,
        }
    }

    pub(super) fn append(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len() as u64;
        self.crc32c = crc32c::crc32c_append(self.crc32c, bytes);
    }
}

/// Fails if this version cannot restore the backup.
pub(super) fn check_restorable(origin: &Origin) -> Result<(), BackupError> {
    if origin.cluster_id.as_str().contains(char::is_control) {
        return Err(BackupError::Rejected("the backup has an invalid cluster id".to_owned()));
    }
    if is_readable(origin.oldest_reader) {
        return Ok(());
    }
    let writer = &origin.writer;
    Err(BackupError::Rejected(format!(
        "the backup is from Streamkeeper {writer}; restore it with that or a later version"
    )))
}

impl Manifest {
    /// A manifest without files.
    pub(super) fn new(number: u64, listing: &Listing) -> Self {
        Self {
            backup: VERSION,
            number,
            origin: listing.origin.clone(),
            files: Vec::new(),
            keep: None,
            corrupt: BTreeSet::new(),
            last_of_history: BTreeSet::new(),
            topic_ids: listing.topic_ids.clone(),
        }
    }

    /// The topics that the backup is known to have. A topic may occur more than once.
    pub(super) fn topics(&self) -> impl Iterator<Item = TopicId> {
        let listed = self.topic_ids.iter().filter_map(|id| TopicId::parse(id));
        listed.chain(self.segments().map(|(segment, _)| segment.partition().topic_id))
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = (SegmentFile, &StoredFile)> {
        self.files.iter().filter_map(StoredFile::as_segment)
    }

    pub(super) fn partition_segments(
        &self,
        partition: TopicPartition,
    ) -> impl Iterator<Item = (SegmentFile, &StoredFile)> {
        // Filter by prefix first, so that the paths of other partitions are not parsed.
        let prefix = format!("{LOGS_DIR}/{}/", partition_dir(Path::new(""), partition).display());
        self.files.iter().filter(move |file| file.path.starts_with(&prefix)).filter_map(StoredFile::as_segment)
    }

    /// The exported KV store.
    pub(super) fn state(&self) -> &StoredFile {
        self.files.first().expect("a manifest lists the KV store first")
    }

    /// The size of each topic's segments.
    pub fn bytes_by_topic(&self) -> BTreeMap<TopicId, u64> {
        let mut bytes = BTreeMap::<TopicId, u64>::new();
        for (segment, file) in self.segments() {
            let sum = bytes.entry(segment.partition().topic_id).or_default();
            *sum = sum.saturating_add(file.bytes);
        }
        bytes
    }

    /// The total size of the files.
    pub fn bytes(&self) -> u64 {
        self.files.iter().fold(0, |sum, file| sum.saturating_add(file.bytes))
    }

    /// Encodes the manifest as one line of JSON, followed by a line with its checksum.
    pub(super) fn encode(&self) -> Vec<u8> {
        let line = serde_json::to_string(self).expect("a manifest has only strings, numbers and lists");
        format!("{line}\n{}", checksum_line(line.as_bytes())).into_bytes()
    }

    /// Reads the result of [`Manifest::encode`]. The error completes a sentence about the file.
    pub(super) fn decode(input: impl Read) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct Version {
            backup: u32,
        }

        let mut bytes = Vec::new();
        input.take(MANIFEST_BYTES_MAX).read_to_end(&mut bytes).map_err(|error| format!("cannot be read: {error}"))?;
        let text = String::from_utf8_lossy(&bytes);
        let line = match text.split_once('\n') {
            Some((line, checksum)) if checksum == checksum_line(line.as_bytes()) => line,
            _ => return Err("is corrupt: its checksum does not match".to_owned()),
        };

        let invalid = |error: serde_json::Error| format!("is invalid: {error}");
        let version = serde_json::from_str::<Version>(line).map_err(invalid)?.backup;
        if version != VERSION {
            return Err(format!("has backup format {version}, which needs a later version of Streamkeeper"));
        }

        let manifest: Self = serde_json::from_str(line).map_err(invalid)?;
        let mut kinds = manifest.files.iter().map(|file| FileKind::of(&file.path));
        let starts_with_state = kinds.next() == Some(Some(FileKind::State));
        let continues_with_segments = kinds.all(|kind| matches!(kind, Some(FileKind::Segment(_))));
        if !starts_with_state || !continues_with_segments {
            return Err("is invalid: it lists a file that is not part of a backup".to_owned());
        }
        Ok(manifest)
    }
}

fn checksum_line(line: &[u8]) -> String {
    format!("{{\"crc32c\":{}}}\n", crc32c::crc32c(line))
}
