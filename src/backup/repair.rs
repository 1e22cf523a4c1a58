//! The backups' side of `streamkeeper repair`: offers each readable backup to [`Repair`], which decides what to take.

use std::path::Path;

use streamkeeper_log::BackupSegment;

use super::console::ProgressBar;
use super::directory::BackupDir;
use super::history::History;
use super::manifest::{Manifest, StoredFile, check_restorable};
use super::offline::{OfflineError, Repair, RepairSource};
use super::{BackupError, Progress};

/// Repairs the data directory `path`, from the backup directory `from` if there is one.
pub fn repair(path: &Path, from: Option<&Path>) -> Result<(), OfflineError> {
    let Some(from) = from else { return Repair::examine(path, &[])?.run(None) };
    let rejected = |error: BackupError| OfflineError::Rejected(error.to_string());
    let mut progress = ProgressBar::unlimited();
    let dir = open(from).map_err(rejected)?;
    let manifests = readable_manifests(&dir, &mut progress).map_err(rejected)?;
    let sources: Vec<_> = manifests.iter().map(source_of).collect();

    let mut repair = Repair::examine(path, &sources)?;
    let offered = if repair.needs_records() { &manifests[..] } else { &[] };
    for (manifest, source) in offered.iter().zip(&sources) {
        let segments_of = |partition| {
            let segments = manifest.partition_segments(partition);
            let segment = |(file, stored): (_, &StoredFile)| BackupSegment {
                file,
                path: from.join(&stored.path),
                bytes: stored.bytes,
            };
            segments.map(segment).collect()
        };
        match dir.read_state(manifest, &mut progress) {
            Ok(state) => repair.add_backup(source, state, &segments_of)?,
            Err(error) if error.is_permission_denied() => return Err(rejected(error)),
            Err(_) => progress.warn(&format!("backup {} is not used: its KV store is unreadable", manifest.number)),
        }
    }
    progress.erase();
    repair.run(Some(&|path| dir.open_path_leniently(path)))
}

fn open(path: &Path) -> Result<BackupDir, BackupError> {
    if path.is_file() || path == Path::new("-") {
        return Err(BackupError::Rejected(format!(
            "--from needs a backup directory, which {} is not; extract an archive into an empty directory with `tar \
             -xf`. The broker rebuilds its KV store without a dump",
            path.display()
        )));
    }
    BackupDir::open(path)
}

fn readable_manifests(dir: &BackupDir, progress: &mut dyn Progress) -> Result<Vec<Manifest>, BackupError> {
    let history = History::load(dir)?;
    for error in history.errors() {
        progress.warn(&error.to_string());
    }
    let manifests: Vec<_> = history.manifests().cloned().collect();
    if manifests.is_empty() {
        return Err(BackupError::Rejected(format!("{} has no complete backup", dir.path().display())));
    }
    manifests.iter().try_for_each(|manifest| check_restorable(&manifest.origin))?;
    Ok(manifests)
}

fn source_of(manifest: &Manifest) -> RepairSource {
    RepairSource {
        number: manifest.number,
        cluster_id: manifest.origin.cluster_id.clone(),
        time: manifest.origin.time_ms,
        topics: manifest.topics().collect(),
    }
}
