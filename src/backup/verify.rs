//! Reads stored backups and compares their files with their manifests.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read};

use super::archive::read_archive;
use super::directory::BackupDir;
use super::manifest::{FileKind, Manifest, StoredFile};
use super::receiver::{FileSink, Receiver, read_file};
use super::stored::StoredBackup;
use super::{BackupError, Progress};

/// The result of verifying a backup directory or an archive.
#[derive(Default)]
pub struct Verified {
    /// The backups that can be restored without a loss.
    pub intact: Vec<Manifest>,
    /// A sentence about each corrupt or missing file.
    pub problems: Vec<String>,
    /// Whether a file has changed since it was backed up. Any other corruption came from the broker.
    pub has_changed_files: bool,
}

/// Verifies every backup.
pub fn verify(backup: StoredBackup, progress: &mut dyn Progress) -> Result<Verified, BackupError> {
    let mut verified = match backup {
        StoredBackup::Directory(dir) => verify_directory(&dir, progress)?,
        StoredBackup::Archive { input, name } => {
            progress.begin("verifying", None);
            let (manifest, corrupt) = read_archive(input, &name, &mut Discard, progress)?;
            let problems = corrupt.iter().map(|path| format!("{path} does not match the manifest")).collect();
            let intact = if corrupt.is_empty() { vec![manifest] } else { Vec::new() };
            Verified { intact, problems, ..Verified::default() }
        }
    };

    verified.has_changed_files = !verified.problems.is_empty();
    for manifest in verified.intact.extract_if(.., |manifest| !manifest.corrupt.is_empty()) {
        let number = manifest.number;
        for path in &manifest.corrupt {
            verified.problems.push(format!("{path} was already corrupt on the broker; affected backups: {number}"));
        }
    }
    Ok(verified)
}

fn verify_directory(dir: &BackupDir, progress: &mut dyn Progress) -> Result<Verified, BackupError> {
    let mut verified = Verified::default();
    dir.warn_of_discarded(progress)?;
    let numbers = dir.numbers()?;
    if numbers.is_empty() {
        return Err(BackupError::Rejected(format!("{} has no complete backup", dir.path().display())));
    }

    for number in numbers {
        match dir.manifest(number) {
            Ok(manifest) => verified.intact.push(manifest),
            Err(error) if error.is_permission_denied() => return Err(error),
            Err(error) => verified.problems.push(error.to_string()),
        }
    }

    let manifests: Vec<_> = verified.intact.iter().collect();
    let problems = check_files(dir, &manifests, &|_| true, progress);
    if let Err(error) = dir.mark_corrupt(&problems) {
        progress.warn(&format!("{error}; pass --verify to the next backup, so that it does not use the corrupt files"));
    }
    for problem in problems {
        if let Err(error) = dir.read(&problem.path)
            && error.kind() == io::ErrorKind::PermissionDenied
        {
            return Err(BackupError::io("open", &dir.path().join(&problem.path))(error));
        }
        verified.intact.retain(|manifest| !problem.numbers.contains(&manifest.number));
        verified.problems.push(format!("{problem}; {}", problem.consequence()));
    }
    Ok(verified)
}

/// A file that does not match the manifests of some backups.
pub(super) struct Problem {
    /// The path below the backup directory.
    pub(super) path: String,
    text: String,
    /// The backups that are affected.
    pub(super) numbers: Vec<u64>,
}

impl Problem {
    pub(super) fn consequence(&self) -> String {
        let numbers: Vec<_> = self.numbers.iter().map(u64::to_string).collect();
        format!("affected backups: {}", numbers.join(", "))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

/// The longest part of each file that a backup uses, by path.
pub(super) fn longest_prefixes<'a>(manifests: &[&'a Manifest]) -> BTreeMap<&'a str, &'a StoredFile> {
    let mut longest = BTreeMap::<&str, &StoredFile>::new();
    for file in manifests.iter().flat_map(|manifest| &manifest.files) {
        if longest.get(&*file.path).is_none_or(|other| other.bytes < file.bytes) {
            longest.insert(&file.path, file);
        }
    }
    longest
}

/// Reads each selected file once, however many of the backups share it.
pub(super) fn check_files(
    dir: &BackupDir,
    manifests: &[&Manifest],
    is_selected: &dyn Fn(&str) -> bool,
    progress: &mut dyn Progress,
) -> Vec<Problem> {
    let mut uses = BTreeMap::<&str, Vec<(&StoredFile, u64)>>::new();
    for manifest in manifests {
        for file in manifest.files.iter().filter(|file| is_selected(&file.path)) {
            uses.entry(&file.path).or_default().push((file, manifest.number));
        }
    }

    let mut total_bytes = 0_u64;
    for prefixes in uses.values_mut() {
        prefixes.sort_by_key(|(file, _)| file.bytes);
        total_bytes = total_bytes.saturating_add(prefixes.last().map_or(0, |(file, _)| file.bytes));
    }

    progress.begin("verifying", Some(total_bytes));
    uses.into_iter().filter_map(|(path, prefixes)| check_file(dir, path, &prefixes, progress)).collect()
}

/// Compares one file with its manifests. `prefixes` has one entry for each backup that uses the file: the part that the
/// backup uses, and the backup's number. The shortest part comes first.
pub(super) fn check_file(
    dir: &BackupDir,
    path: &str,
    prefixes: &[(&StoredFile, u64)],
    progress: &mut dyn Progress,
) -> Option<Problem> {
    let problem = |reason: String, first_affected: usize| Problem {
        path: path.to_owned(),
        text: format!("{}/{path} {reason}", dir.path().display()),
        numbers: prefixes.iter().skip(first_affected).map(|(_, number)| *number).collect(),
    };

    let read_error = |error: io::Error| BackupError::Rejected(format!("cannot be read: {error}"));
    let mut input = match dir.read(path) {
        Ok(input) => input,
        Err(error) => return Some(problem(read_error(error).to_string(), 0)),
    };

    let mut actual = StoredFile::empty(path.to_owned());
    for (index, (expected, _)) in prefixes.iter().enumerate() {
        let mut rest = input.by_ref().take(expected.bytes - actual.bytes);
        if let Err(error) = read_file(&mut rest, &mut actual, Box::new(|_| Ok(())), progress, &read_error) {
            return Some(problem(error.to_string(), index));
        }
        if actual.bytes < expected.bytes {
            return Some(problem("is truncated".to_owned(), index));
        }
        if actual.crc32c != expected.crc32c {
            return Some(problem("is corrupt".to_owned(), index));
        }
    }
    None
}

struct Discard;

impl Receiver for Discard {
    fn begin_file(&mut self, _: FileKind) -> Result<FileSink<'_>, BackupError> {
        Ok(Box::new(|_| Ok(())))
    }
}
