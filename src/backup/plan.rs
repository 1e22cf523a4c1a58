//! Decides which bytes a backup copies, and to which files.
//!
//! A segment only grows, so a backup appends to the file of the previous backup, whose manifest stays valid because it
//! describes a prefix. But a restore or a repair can give a segment other contents under the same name. After the
//! broker has restarted, a file is therefore reused only if its checksum still matches.

use std::collections::BTreeSet;

use streamkeeper_base::types::CollectMap;
use streamkeeper_log::SegmentFile;
use streamkeeper_node::backup::listing::Listing;

use super::manifest::{LOGS_DIR, Manifest, STATES_DIR, StoredFile};
use super::source::{Source, Transfer};
use super::{BackupError, Progress};

/// The transfers of the full backup `number`. `is_taken` tells whether another backup uses a path.
pub(super) fn full(
    listing: &Listing,
    number: u64,
    is_taken: &dyn Fn(&str) -> bool,
) -> Result<Vec<Transfer>, BackupError> {
    let state = StoredFile::empty(format!("{STATES_DIR}/{number}.lz4"));
    let mut transfers =
        vec![Transfer { number: 0, segment: None, stored: state, bytes: listing.state_bytes, is_corrupt: false }];
    for (name, bytes) in &listing.segments {
        let invalid = || BackupError::Rejected(format!("the broker listed {name:?}, which is not a segment file"));
        let segment = Some(SegmentFile::parse(name).ok_or_else(invalid)?);
        let path = format!("{LOGS_DIR}/{name}");
        let stored = StoredFile::empty(if is_taken(&path) { format!("{path}.{number}") } else { path });
        transfers.push(Transfer { number: transfers.len(), segment, stored, bytes: *bytes, is_corrupt: false });
    }
    Ok(transfers)
}

/// Makes the transfers continue the files of the `previous` backup wherever they can. `is_usable` tells whether a file
/// is still there and not known to be corrupt. Returns the segments that have lost or changed batches in a restart.
pub(super) fn reuse(
    transfers: &mut [Transfer],
    listing: &Listing,
    previous: &Manifest,
    is_usable: &dyn Fn(&StoredFile) -> bool,
    source: &mut dyn Source,
    progress: &mut dyn Progress,
) -> Result<BTreeSet<SegmentFile>, BackupError> {
    let stored = previous.segments().collect_map();
    let has_restarted = listing.origin.run != previous.origin.run;
    let mut changed = BTreeSet::new();
    let mut candidates = Vec::new();
    for transfer in transfers {
        let Some(segment) = transfer.segment else { continue };
        let Some(&file) = stored.get(&segment) else { continue };
        if file.bytes > transfer.bytes {
            changed.extend(has_restarted.then_some(segment));
        } else if is_usable(file) {
            let is_corrupt = previous.corrupt.contains(&file.path);
            let continued = Transfer { stored: file.clone(), is_corrupt, ..*transfer };
            candidates.push((continued, transfer));
        }
    }

    // After a restart, compare every file with the broker's. Compare a corrupt file even without a restart: if it was
    // corrupted in transit, it differs from the broker's file and is copied again.
    let is_in_doubt = |continued: &Transfer| has_restarted || continued.is_corrupt;
    let compared = candidates.iter().map(|(continued, _)| continued).filter(|continued| is_in_doubt(continued));
    progress.begin("comparing", Some(compared.map(|continued| continued.stored.bytes).sum()));
    for (continued, transfer) in candidates {
        let is_reusable = !is_in_doubt(&continued) || continued.has_same_prefix(source, progress)?;
        if is_reusable {
            *transfer = continued;
        } else if !continued.is_corrupt {
            changed.extend(continued.segment);
        }
    }
    Ok(changed)
}

pub(super) fn missing_bytes(transfers: &[Transfer]) -> u64 {
    transfers.iter().fold(0, |sum, transfer| sum.saturating_add(transfer.missing_bytes()))
}
