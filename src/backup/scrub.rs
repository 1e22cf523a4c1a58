//! Periodic verification. Each backup reads some of the files that earlier backups wrote, and repairs any corruption.
//!
//! Every file is due once a week, at a time that depends on its path. This spreads the reads evenly over the backups,
//! however often backups run. The scrub runs before the broker is contacted, so it does not pause compaction.

use std::collections::BTreeSet;
use std::io::{self, Read};

use streamkeeper_base::types::{CollectMap, TimestampMs};

use super::directory::BackupDir;
use super::history::{CorruptFiles, History};
use super::manifest::{FileKind, Manifest, StoredFile, twin_path};
use super::source::{Source, Transfer};
use super::verify::{Problem, check_files, check_manifests, longest_prefixes};
use super::{BackupError, Options, Progress};

/// Holds the time of the last scrub.
const TIME_FILE: &str = "VERIFIED";
const PERIOD_MS: i64 = 7 * 24 * 3_600_000;
/// A directory of at most this size is read completely each time.
const SMALL_BYTES: u64 = 32 << 20;

/// The result of reading the files that were due.
#[derive(Default)]
pub struct Scrub {
    /// `None` if the directory is so small that the next scrub reads everything again.
    time: Option<TimestampMs>,
    /// Whether some files may not have been read.
    is_partial: bool,
    problems: Vec<Problem>,
    /// The number of backups that have no readable manifest.
    unreadable_count: usize,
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
        let last_backup = manifests.last().map(|manifest| manifest.origin.time_ms);
        let previous = read_time(self).or(last_backup).unwrap_or(now);

        let is_partial = !is_small && !options.verifies;
        let is_selected = |path: &str| !is_partial || is_due(path, previous, now);
        let mut problems = check_manifests(self, &manifests);
        problems.extend(check_files(self, &manifests, &is_selected, progress));
        let time = if is_small { None } else { Some(now) };
        let scrub = Scrub { time, is_partial, problems, unreadable_count: history.errors().count() };

        // Record a clean scrub at once, so that the retry of a failed backup does not read the files again. A scrub
        // with problems is recorded only after the backup has succeeded, so that a retry finds the problems again.
        if scrub.problems.is_empty() {
            scrub.record(self);
        }
        Ok(scrub)
    }
}

impl Scrub {
    pub(super) fn corrupt_file_count(&self) -> usize {
        self.problems.len() + self.unreadable_count
    }

    /// The time of this scrub, unless it has read every file.
    pub(super) fn time_if_partial(&self) -> Option<TimestampMs> {
        self.time.filter(|_| self.is_partial)
    }

    /// The files that make a backup corrupt.
    pub(super) fn corrupt_paths_of(&self, number: u64) -> BTreeSet<&str> {
        let problems = self.problems.iter().filter(|problem| problem.numbers.contains(&number));
        problems.map(|problem| &*problem.path).collect()
    }

    /// Stores the time of this scrub. A failed or lost write is harmless: the next scrub reads some files again.
    pub(super) fn record(&self, dir: &BackupDir) {
        let Some(TimestampMs(time)) = self.time else { return };
        let Ok(file) = dir.write(TIME_FILE) else { return };
        let _ = file.write_at(format!("{time:020}\n").as_bytes(), 0);
    }

    /// Warns about the selected corrupt files, without repairing them.
    pub(super) fn report(&self, is_selected: &dyn Fn(&str) -> bool, progress: &mut dyn Progress) {
        for problem in self.problems.iter().filter(|problem| is_selected(&problem.path)) {
            progress.warn(&format!("{problem}; {}", problem.consequence()));
        }
    }

    /// Repairs the selected corrupt files from their copies, or from the broker's files in `transfers`. Returns the
    /// corrupt files that this call has not repaired.
    pub(super) fn repair(
        &self,
        dir: &BackupDir,
        history: &History<'_>,
        is_selected: &dyn Fn(&str) -> bool,
        transfers: &[Transfer],
        source: &mut dyn Source,
        progress: &mut dyn Progress,
    ) -> CorruptFiles {
        let files = longest_prefixes(&history.manifests().collect::<Vec<_>>());
        let corrupt: BTreeSet<&str> = self.problems.iter().map(|problem| &*problem.path).collect();
        let transfers_by_segment =
            transfers.iter().filter_map(|transfer| Some((transfer.segment?, transfer))).collect_map();

        let mut unrepaired: CorruptFiles =
            self.problems.iter().map(|problem| (problem.path.clone(), problem.numbers.clone())).collect();
        for problem in self.problems.iter().filter(|problem| is_selected(&problem.path)) {
            let path = &problem.path;
            let intact_twin = twin_path(path).filter(|twin| dir.has(twin) && !corrupt.contains(&**twin));
            let on_broker = match FileKind::of(path) {
                Some(FileKind::Segment(segment)) => transfers_by_segment.get(&segment).zip(files.get(&**path)),
                _ => None,
            };

            // `Ok(false)` means that no intact copy was found.
            let mut repaired = match (intact_twin, on_broker) {
                (Some(twin), _) => dir
                    .check_room_for(path, dir.file_len(&twin).unwrap_or(0))
                    .and_then(|()| dir.copy_file(&twin, path))
                    .map(|()| true),
                (None, Some((transfer, file))) => copy_again(dir, file, transfer, source, progress),
                (None, None) => Ok(false),
            };

            if matches!(repaired, Ok(true))
                && let Err(error) = dir.sync_parents([&**path])
            {
                repaired = Err(error);
            }
            if matches!(repaired, Ok(true)) {
                progress.warn(&format!("{problem}; it has been repaired, but check the disk"));
                unrepaired.remove(path);
                continue;
            }

            let cause = match repaired {
                Ok(_) => String::new(),
                Err(error) => format!(" ({error})"),
            };
            progress.warn(&format!("{problem}, and cannot be repaired{cause}; {}", problem.consequence()));
        }
        unrepaired
    }
}

fn read_time(dir: &BackupDir) -> Option<TimestampMs> {
    let file = dir.read(TIME_FILE).ok()?;
    let text = io::read_to_string(file.take(32)).ok()?;
    text.trim().parse().ok().map(TimestampMs)
}

/// Whether a file's weekly time has passed between two scrubs.
pub(super) fn is_due(path: &str, previous: TimestampMs, now: TimestampMs) -> bool {
    let phase = i64::from(crc32c::crc32c(path.as_bytes())) % PERIOD_MS;
    let week = |time: TimestampMs| time.0.saturating_add(phase).div_euclid(PERIOD_MS);
    week(previous) != week(now)
}

/// Overwrites a corrupt segment with the broker's file, and returns whether it is now intact. Writes nothing unless the
/// broker's file still starts with the bytes that were backed up.
fn copy_again(
    dir: &BackupDir,
    file: &StoredFile,
    on_broker: &Transfer,
    source: &mut dyn Source,
    progress: &mut dyn Progress,
) -> Result<bool, BackupError> {
    progress.begin("repairing", Some(file.bytes.saturating_mul(2)));
    if on_broker.bytes < file.bytes {
        return Ok(false);
    }
    let expected = Transfer { stored: file.clone(), bytes: file.bytes, ..*on_broker };
    let has_same_prefix = expected.has_same_prefix(source, progress)?;
    if !has_same_prefix {
        return Ok(false);
    }

    dir.check_room_for(&file.path, file.bytes)?;
    let output = dir.write(&file.path)?;
    let transfer = Transfer { stored: StoredFile::empty(file.path.clone()), ..expected };
    let written = transfer.run(source, progress, |bytes, position| output.write_at(bytes, position))?;
    output.sync()?;
    Ok(written.file.has_contents_of(file))
}
