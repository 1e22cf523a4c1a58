//! What the broker's backup routes and their client share: the route, the size limits and the list of files.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{ClusterId, Lsn, TimestampMs};
use streamkeeper_storage::store::SideFile;
use streamkeeper_storage::store::migrate::OLDEST_RECORD_READER;

use crate::BackupView;

/// The path prefix of the broker's backup routes.
pub const ROUTE: &str = "/backup/v1/sessions";
/// Maximum size of one read.
pub const READ_BYTES_MAX: u64 = 1 << 20;
/// Maximum size of the range of one checksum.
pub const CHECKSUM_BYTES_MAX: u64 = 4 << 20;

/// The broker's description of a [`BackupView`]: the files that a backup session can read.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Listing {
    pub session: String,
    pub origin: Origin,
    /// The size of file 0, the exported KV store.
    pub state_bytes: u64,
    /// The checksum of file 0 before the broker wrote it.
    pub state_crc32c: u32,
    /// The paths and sizes of the segment files, which are numbered from 1.
    pub segments: Vec<(String, u64)>,
    /// The ids of all topics. A topic whose records have expired has no segments.
    pub topic_ids: Vec<String>,
    /// When the broker's last complete backup began. For a restored broker, the restored backup counts too. The time is
    /// 0 if there has been no backup, and `None` if the broker is too old to report it.
    #[serde(default)]
    pub last_backup_ms: Option<TimestampMs>,
}

impl Listing {
    pub fn of(session: u64, view: &BackupView) -> Self {
        Self {
            session: session.to_string(),
            origin: Origin::of(view),
            state_bytes: view.state.bytes,
            state_crc32c: view.state.crc32c,
            segments: view.segments.iter().map(|(file, bytes)| (file.relative_path(), *bytes)).collect(),
            topic_ids: view.topic_ids.iter().map(ToString::to_string).collect(),
            last_backup_ms: Some(view.previous_backup().unwrap_or_default()),
        }
    }
}

/// The broker and the moment that a backup is from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    pub cluster_id: ClusterId,
    pub lsn: Lsn,
    /// The backup contains everything that was acknowledged before this time.
    pub time_ms: TimestampMs,
    /// See [`BackupView::run`].
    pub run: String,
    /// The broker's version.
    pub writer: String,
    /// The lowest data format that a build must support to read the keys and values.
    pub oldest_reader: u32,
    /// The broker's retention settings in effect, by name. Empty before version 0.5.0.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retention: BTreeMap<String, String>,
    /// The contents of the file `INITIAL_OPTIONS`. Missing before version 0.6.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_options: Option<String>,
}

impl Origin {
    fn of(view: &BackupView) -> Self {
        Self {
            cluster_id: view.cluster_id.clone(),
            lsn: view.state.lsn,
            time_ms: view.time,
            run: format!("{:016x}", view.run()),
            writer: env!("CARGO_PKG_VERSION").to_owned(),
            oldest_reader: OLDEST_RECORD_READER,
            retention: view.retention.clone(),
            initial_options: SideFile::INITIAL_OPTIONS.text(&view.backups.data_dir),
        }
    }
}

/// Splits `range` into consecutive ranges of at most `bytes_max`.
pub fn pieces(range: Range<u64>, bytes_max: u64) -> impl Iterator<Item = Range<u64>> {
    let step = usize::try_from(bytes_max).unwrap_or(usize::MAX);
    let end = range.end;
    range.step_by(step).map(move |start| start..end.min(start.saturating_add(bytes_max)))
}
