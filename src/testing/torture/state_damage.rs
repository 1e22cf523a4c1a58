//! Damages one file of the KV store or of its second copy, as a failing disk or a careless cleanup would.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use super::WorkloadRng;

const BLOCK_BYTES: u64 = 4096;

/// Which of the two copies of the state is damaged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Damaged {
    Store,
    SecondCopy,
}

/// Zeroes a block of a random file in the data directory `data`, truncates the file or deletes it.
pub(super) fn damage(data: &Path, target: Damaged, rng: &mut WorkloadRng) -> io::Result<()> {
    let mut files = Vec::new();
    list(&data.join(if target == Damaged::Store { "state" } else { "state-copy" }), &mut files)?;
    files.sort();
    let Some(path) = files.get(rng.len_below(files.len().max(1))) else { return Ok(()) };

    let len = path.metadata()?.len();
    if len == 0 || rng.one_in(3) {
        return fs::remove_file(path);
    }
    let position = rng.below(len);
    let mut file = File::options().write(true).open(path)?;
    if rng.one_in(2) {
        return file.set_len(position);
    }
    let start = position - position % BLOCK_BYTES;
    file.seek(SeekFrom::Start(start))?;
    file.write_all(&vec![0; usize::try_from(BLOCK_BYTES.min(len - start)).unwrap_or(0)])
}

/// Deletes the files that a rebuild has kept. Returns the highest number among them.
pub(super) fn remove_kept_files(data: &Path) -> io::Result<Option<u64>> {
    let mut highest = None;
    for entry in fs::read_dir(data.join("state"))? {
        let entry = entry?;
        if let Some(number) = entry.file_name().to_string_lossy().strip_suffix(".damaged") {
            highest = highest.max(number.parse().ok());
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(highest)
}

fn list(dir: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() { list(&path, files)? } else { files.push(path) }
    }
    Ok(())
}
