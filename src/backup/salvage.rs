//! Gives up the unreadable records of a backup during a restore, and keeps all others.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use streamkeeper_base::types::{Offset, TopicName};
use streamkeeper_storage::disk::{Disk, RealDisk};

use super::BackupError;
use super::contents::BackupContents;
use super::manifest::Manifest;

/// The records of one partition that could not be restored.
#[derive(Debug, PartialEq, Eq)]
pub struct Loss {
    pub(crate) topic: TopicName,
    pub(crate) partition: i32,
    pub(crate) offsets: Vec<Range<Offset>>,
}

/// Checks all restored partitions, and repairs the corrupt ones.
pub(super) fn salvage(
    logs_dir: &Path,
    contents: &BackupContents,
    manifest: &Manifest,
) -> Result<Vec<Loss>, BackupError> {
    let partitions = manifest.segments().map(|(segment, _)| segment.partition());
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::new());
    let mut losses = Vec::new();
    for partition in partitions.collect::<BTreeSet<_>>() {
        let Some((topic, summary)) = contents.salvage(&disk, logs_dir, partition)? else { continue };
        // The quarantined copies are not needed, because the backup still has the corrupt files.
        if let Some(quarantine) = summary.quarantine_dir.as_deref().and_then(Path::parent) {
            streamkeeper_platform::fs::remove_dir_all(quarantine).map_err(BackupError::io("remove", quarantine))?;
        }
        if !summary.lost.is_empty() {
            losses.push(Loss { topic, partition: partition.partition, offsets: summary.lost });
        }
    }
    Ok(losses)
}
