//! `restore` and `verify` on a backup directory or an archive.

use std::io::{self, IsTerminal, Write};
use std::path::Path;

use streamkeeper_backup as backup;
use streamkeeper_backup::console::{ProgressBar, describe, print_loss, print_text};
use streamkeeper_backup::{BackupError, Progress, RestoreOptions, StoredBackup, rejected};
use streamkeeper_base::types::printable::printable;
use streamkeeper_node::default_floor_bytes;
use streamkeeper_platform::clock::HOLD_HOURS;
use streamkeeper_storage::disk::volume;

/// Restores a backup into the new data directory `dir`.
pub(crate) fn restore(backup: StoredBackup, options: RestoreOptions, dir: &Path) -> Result<(), BackupError> {
    let restored = backup::restore(backup, options, dir, &mut ProgressBar::unlimited())?;
    restored.losses.iter().try_for_each(print_loss)?;
    let aborted = match restored.aborted_transactions {
        0 => String::new(),
        1 => "; aborted 1 open transaction".to_owned(),
        count => format!("; aborted {count} open transactions"),
    };
    let number = restored.manifest.number;
    let description = describe(&restored.manifest);
    print_text(format_args!("restored backup {number} ({description}) to {}{aborted}\n", dir.display()))?;
    for (name, value) in &restored.retention {
        print_text(format_args!("{}\n", kept_setting(name, value)))?;
    }
    note_retention_hold();
    if volume(dir).is_ok_and(|volume| volume.usable_bytes < 2 * default_floor_bytes(volume.total_bytes)) {
        ProgressBar::unlimited().warn(
            "the disk has little free space; free some before you start the broker, because a nearly full \
             disk makes it delete expired records despite the retention hold",
        );
    }
    Ok(())
}

/// Reports a retention setting that a new data directory has from its previous broker.
pub(crate) fn kept_setting(name: &str, value: &str) -> String {
    format!("kept {name}={}, which applies unless the broker sets it", printable(value))
}

/// Tells a user at a terminal that retention is suspended after a restore. Scripts get no note, but the broker also
/// logs the hold at startup.
pub(crate) fn note_retention_hold() {
    if !io::stderr().is_terminal() {
        return;
    }
    let _ = writeln!(
        io::stderr(),
        "note: this is a new data directory for `serve --data-dir`; to restore into a running broker, use --topic\n\
         note: no restored records or offsets expire for {HOLD_HOURS} hours after the first startup, unless the disk \
         is nearly full; to keep older ones, raise their retention in that time"
    );
}

/// Verifies the backups at `path`, and fails if a file is corrupt.
pub(crate) fn verify(backup: StoredBackup, path: &Path) -> Result<(), BackupError> {
    let advice = match backup {
        StoredBackup::Directory(_) => "check its disk, and take a new backup, which copies the corrupt files again",
        StoredBackup::Archive { .. } => "take a new backup",
    };
    let verified = backup::verify(backup, &mut ProgressBar::unlimited())?;
    for problem in &verified.problems {
        print_text(format_args!("corruption: {}\n", printable(problem)))?;
    }
    for manifest in &verified.intact {
        print_text(format_args!("backup {} ({}) is intact\n", manifest.number, describe(manifest)))?;
    }
    if verified.problems.is_empty() {
        return Ok(());
    }
    let advice = if verified.has_changed_files {
        advice
    } else {
        "the corruption came from the broker, so check the broker's disk and data directory"
    };
    Err(rejected(&format!(
        "{} is corrupt or unreadable; {advice}. `streamkeeper restore --give-up` restores the readable records of an \
         affected backup, if its manifest and KV store are readable",
        path.display()
    )))
}
