//! Periodic verification. Each backup reads some of the files that earlier backups wrote, and does not reuse a corrupt one.
//!
//! Every file is due once a week, at a time that depends on its path. This spreads the reads evenly over the backups,
//! however often backups run. A file that has been found corrupt is marked, and is then due each time. The scrub runs
//! before the broker is contacted, so it does not pause compaction.

use std::collections::BTreeSet;
use std::io::{self, Read};

use streamkeeper_base::types::TimestampMs;

use super::directory::BackupDir;
use super::history::{CorruptFiles, History};
use super::manifest::{MANIFEST_BYTES_MAX, Manifest};
use super::verify::{Problem, check_files, longest_prefixes};
use super::{BackupError, Options, Progress};

/// Holds the time of the last scrub.
const TIME_FILE: &str = "VERIFIED";
/// Holds the paths of the files that have been found corrupt, one per line.
const MARKS_FILE: &str = "CORRUPT";
const PERIOD_MS: i64 = 7 * 24 * 3_600_000;
/// A directory of at most this size is read completely each time.
const SMALL_BYTES: u64 = 32 << 20;

/// The result of reading the files that were due.
#[derive(Default)]
pub struct Scrub {
    /// The time of this scrub, unless it has read every file.
    pub(super) time_if_partial: Option<TimestampMs>,
    pub(super) corrupt_files: CorruptFiles,
    /// The number of backups that have no readable manifest.
    pub(super) unreadable_count: usize,
}

impl BackupDir {
    /// Verifies the files that are due, or all files with `--verify`.
    pub fn scrub(&self, now: TimestampMs, options: Options, progress: &mut dyn Progress) -> Result<Scrub, BackupError> {
        let history = History::load(self)?;
        for error in history.errors() {
            progress.warn(&format!("{error}; while it exists, no segment files are removed"));
        }

        let manifests: Vec<&Manifest> = history.manifests().collect();
        let total_bytes = longest_prefixes(&manifests).values().fold(0, |sum, file| file.bytes.saturating_add(sum));
        let is_small = total_bytes <= SMALL_BYTES;
        let last_scrub = self.read_text(TIME_FILE).ok().and_then(|text| text.trim().parse().ok()).map(TimestampMs);
        let previous = last_scrub.or(manifests.last().map(|manifest| manifest.origin.time_ms)).unwrap_or(now);
        let marks = self.read_text(MARKS_FILE);
        let marked: BTreeSet<_> = marks.iter().flat_map(|text| text.lines()).collect();
        // For example, root has run `verify`, whose marks are private.
        let has_unreadable_marks = marks.is_err() && self.disk.exists(&self.path().join(MARKS_FILE)).unwrap_or(true);

        let is_partial = !is_small && !options.verifies && !has_unreadable_marks;
        let is_selected = |path: &str| !is_partial || marked.contains(path) || is_due(path, previous, now);
        let problems = check_files(self, &manifests, &is_selected, progress);
        for problem in &problems {
            progress.warn(&format!("{problem}, so check the disk; {}", problem.consequence()));
        }

        // If a write fails, the next scrub reads the same files again.
        if self.mark_corrupt(&problems).is_ok() && !is_small {
            let _ = self.write(TIME_FILE).and_then(|file| file.write_at(format!("{:020}\n", now.0).as_bytes(), 0));
        }
        Ok(Scrub {
            time_if_partial: is_partial.then_some(now),
            corrupt_files: problems.into_iter().map(|problem| (problem.path, problem.numbers)).collect(),
            unreadable_count: history.errors().count(),
        })
    }

    /// Replaces the marks. The caller must have read all marked files.
    pub(super) fn mark_corrupt(&self, problems: &[Problem]) -> Result<(), BackupError> {
        if problems.is_empty() {
            // A stale mark only costs a read.
            let _ = self.remove(MARKS_FILE);
            return Ok(());
        }
        let text: String = problems.iter().flat_map(|problem| [&problem.path, "\n"]).collect();
        // Marks that root has written can only be replaced.
        let file = self
            .write(MARKS_FILE)
            .or_else(|error| self.remove(MARKS_FILE).or(Err(error)).and_then(|()| self.write(MARKS_FILE)))?;
        file.write_at(text.as_bytes(), 0)?;
        file.truncate(text.len() as u64)?;
        file.sync()?;
        self.sync_parents([MARKS_FILE])
    }

    fn read_text(&self, name: &str) -> io::Result<String> {
        io::read_to_string(self.read(name)?.take(MANIFEST_BYTES_MAX))
    }
}

/// Whether a file's weekly time has passed between two scrubs.
pub(super) fn is_due(path: &str, previous: TimestampMs, now: TimestampMs) -> bool {
    let phase = i64::from(crc32c::crc32c(path.as_bytes())) % PERIOD_MS;
    let week = |time: TimestampMs| time.0.saturating_add(phase).div_euclid(PERIOD_MS);
    week(previous) != week(now)
}
