//! Decides which bytes a backup copies, and to which files.
//!
//! A segment only grows, so a backup appends to the file of the previous backup, whose manifest stays valid because it
//! describes a prefix. But a restore or a repair can give a segment other contents under the same name. After the
//! broker has restarted, a file is therefore reused only if its checksum still matches.

use std::collections::{BTreeMap, BTreeSet};

use super::manifest::{LOGS_DIR, Manifest, STATES_DIR, StoredFile};
use super::source::{Listing, Source, Transfer};
use super::{BackupError, Progress};
use crate::storage::log::SegmentFile;

/// Returns the reason why the broker is not the one that `previous` is from, if there is one. An empty broker must not
/// displace the backups of the one that it replaces, even if both are configured with the same cluster id.
pub(super) fn conflict(listing: &Listing, previous: &Manifest) -> Option<String> {
    let (ours, theirs) = (&listing.origin, &previous.origin);
    if ours.cluster_id != theirs.cluster_id {
        return Some(format!("their cluster id is {}, and the broker's is {}", theirs.cluster_id, ours.cluster_id));
    }
    let topics: BTreeSet<_> = previous.segments().map(|(segment, _)| segment.topic_id()).collect();
    let mut segments = listing.segments.iter().filter_map(|(name, _)| SegmentFile::parse(name));
    let is_unrelated = !topics.is_empty() && !segments.any(|segment| topics.contains(&segment.topic_id()));
    (is_unrelated && ours.lsn < theirs.lsn)
        .then(|| "the broker has a shorter history and none of their records".to_owned())
}

/// The transfers of a full backup with this number. `taken` has the paths that other backups use.
pub(super) fn full(listing: &Listing, number: u64, taken: &BTreeSet<String>) -> Result<Vec<Transfer>, BackupError> {
    let state = StoredFile::empty(format!("{STATES_DIR}/{number}.lz4"));
    let mut transfers = vec![Transfer { number: 0, segment: None, stored: state, bytes: listing.state_bytes }];
    for (name, bytes) in &listing.segments {
        let invalid = || BackupError::Rejected(format!("the broker listed {name:?}, which is not a segment file"));
        let segment = Some(SegmentFile::parse(name).ok_or_else(invalid)?);
        let path = format!("{LOGS_DIR}/{name}");
        let stored = StoredFile::empty(if taken.contains(&path) { format!("{path}.{number}") } else { path });
        transfers.push(Transfer { number: transfers.len(), segment, stored, bytes: *bytes });
    }
    Ok(transfers)
}

/// Makes the transfers continue the files of the `previous` backup wherever they can. `is_present` tells whether a file
/// still exists and is long enough.
pub(super) fn reuse(
    transfers: &mut [Transfer],
    (listing, previous): (&Listing, &Manifest),
    is_present: &dyn Fn(&StoredFile) -> bool,
    source: &mut dyn Source,
    progress: &mut dyn Progress,
) -> Result<(), BackupError> {
    let stored: BTreeMap<_, _> = previous.segments().collect();
    let candidates = transfers.iter_mut().filter_map(|transfer| {
        let file = stored.get(&transfer.segment?).filter(|file| file.bytes <= transfer.bytes && is_present(file))?;
        Some((Transfer { stored: (*file).clone(), ..*transfer }, transfer))
    });
    let candidates: Vec<_> = candidates.collect();
    let has_restarted = listing.origin.run != previous.origin.run;
    if has_restarted {
        progress.begin("comparing", Some(candidates.iter().map(|(continued, _)| continued.stored.bytes).sum()));
    }
    for (continued, transfer) in candidates {
        if !has_restarted || continued.has_same_prefix(source, progress)? {
            *transfer = continued;
        }
    }
    Ok(())
}

pub(super) fn missing_bytes(transfers: &[Transfer]) -> u64 {
    transfers.iter().fold(0, |sum, transfer| sum.saturating_add(transfer.missing_bytes()))
}
