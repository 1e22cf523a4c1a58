//! Reads stored backups and compares their files with their manifests.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read};

use super::archive::read_archive;
use super::directory::BackupDir;
use super::manifest::{FileKind, Manifest, StoredFile};
use super::restore::{FileWriter, Receiver, StoredBackup, read_file};
use super::{BackupError, Progress};

/// The result of verifying a backup directory or an archive.
#[derive(Default)]
pub(crate) struct Verified {
    /// The backups that can be restored.
    pub(crate) intact: Vec<Manifest>,
    /// A sentence about each corrupt or missing file.
    pub(crate) problems: Vec<String>,
}

/// Verifies every backup. A corrupt archive is reported as an error.
pub(crate) fn verify(backup: StoredBackup, progress: &mut dyn Progress) -> Result<Verified, BackupError> {
    let dir = match backup {
        StoredBackup::Directory(dir) => dir,
        StoredBackup::Archive { input, name } => {
            progress.begin("verifying", None);
            return Ok(Verified {
                intact: vec![read_archive(input, &name, &mut Discard, progress)?],
                problems: Vec::new(),
            });
        }
    };
    let mut verified = Verified::default();
    let numbers = dir.numbers()?;
    if numbers.is_empty() {
        return Err(BackupError::Rejected(format!("{} has no complete backup", dir.path().display())));
    }
    for number in numbers {
        match dir.manifest(number) {
            Ok(manifest) => verified.intact.push(manifest),
            Err(BackupError::Io { action, path, source }) if source.kind() == io::ErrorKind::PermissionDenied => {
                return Err(BackupError::Io { action, path, source });
            }
            Err(error) => verified.problems.push(error.to_string()),
        }
    }
    for problem in check_files(&dir, &verified.intact, progress) {
        verified.intact.retain(|manifest| !problem.numbers.contains(&manifest.number));
        let numbers: Vec<_> = problem.numbers.iter().map(u64::to_string).collect();
        verified.problems.push(format!("{problem}; affected backups: {}", numbers.join(", ")));
    }
    Ok(verified)
}

/// A file that does not match the manifests of some backups.
pub(super) struct Problem {
    text: String,
    numbers: Vec<u64>,
}

impl fmt::Display for Problem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

/// Reads each file once, however many of the backups share it.
pub(super) fn check_files(dir: &BackupDir, manifests: &[Manifest], progress: &mut dyn Progress) -> Vec<Problem> {
    let mut uses = BTreeMap::<&str, Vec<(&StoredFile, u64)>>::new();
    for manifest in manifests {
        for file in &manifest.files {
            uses.entry(&file.path).or_default().push((file, manifest.number));
        }
    }
    for prefixes in uses.values_mut() {
        prefixes.sort_by_key(|(file, _)| file.bytes);
    }
    let lengths = uses.values().filter_map(|prefixes| prefixes.last()).map(|(file, _)| file.bytes);
    progress.begin("verifying", Some(lengths.fold(0, u64::saturating_add)));
    uses.into_iter().filter_map(|(path, prefixes)| check_file(dir, path, &prefixes, progress)).collect()
}

/// `prefixes` are the parts of the file that backups use, shortest first, with the backups' numbers.
fn check_file(
    dir: &BackupDir,
    path: &str,
    prefixes: &[(&StoredFile, u64)],
    progress: &mut dyn Progress,
) -> Option<Problem> {
    let problem = |reason: String, first_affected: usize| Problem {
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
        let reason = match read_file(&mut rest, &mut actual, Box::new(|_| Ok(())), progress, &read_error) {
            Err(error) => error.to_string(),
            Ok(()) if actual.bytes < expected.bytes => "is truncated".to_owned(),
            Ok(()) if actual != **expected => "is corrupt".to_owned(),
            Ok(()) => continue,
        };
        return Some(problem(reason, index));
    }
    None
}

struct Discard;

impl Receiver for Discard {
    fn begin_file(&mut self, _: FileKind) -> Result<FileWriter<'_>, BackupError> {
        Ok(Box::new(|_| Ok(())))
    }
}
