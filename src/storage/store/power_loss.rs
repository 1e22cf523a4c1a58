//! Simulates power loss on a directory of real files. Used to test sled, which cannot run on the simulated disk.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use streamkeeper_base::types::{CollectMap, Rng, seeds};

const DISK_PAGE_BYTES: usize = 4096;

/// The contents of a directory's files, by relative path.
pub type Files = BTreeMap<PathBuf, Vec<u8>>;

/// The number of disk images that a test checks: `STREAMKEEPER_POWER_IMAGES` if set, otherwise a sample of
/// `default_count`.
pub fn image_count(default_count: u64) -> u64 {
    let value = std::env::var("STREAMKEEPER_POWER_IMAGES").ok();
    value.map_or(seeds::sample_size(default_count), |value| {
        value.parse().expect("STREAMKEEPER_POWER_IMAGES is a number")
    })
}

/// Reads all files under `dir`, recursively.
pub fn read(dir: &Path) -> Files {
    let mut files = Files::new();
    let mut pending_dirs = vec![dir.to_owned()];
    while let Some(next) = pending_dirs.pop() {
        for entry in fs::read_dir(next).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                pending_dirs.push(path);
            } else {
                files.insert(
                    path.strip_prefix(dir).unwrap().to_owned(),
                    streamkeeper_platform::fs::read_locked(&path).unwrap(),
                );
            }
        }
    }
    files
}

/// Writes `files` under `dir`.
pub fn write(dir: &Path, files: &Files) {
    for (path, bytes) in files {
        let path = dir.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
}

thread_local! {
    /// The directory of [`record`], and its snapshots so far.
    static RECORDING: RefCell<Option<(PathBuf, Vec<Files>)>> = const { RefCell::new(None) };
}

/// Runs `call`, and takes a snapshot of `dir` before it, at each fsync of the KV store, and after it. A power loss can mix
/// only two adjacent snapshots.
pub fn record<T>(dir: &Path, call: impl FnOnce() -> T) -> (T, Vec<Files>) {
    RECORDING.set(Some((dir.to_owned(), vec![read(dir)])));
    let result = call();
    note_fsync();
    let (_, mut snapshots) = RECORDING.take().unwrap();
    snapshots.dedup();
    (result, snapshots)
}

pub(super) fn note_fsync() {
    RECORDING.with_borrow_mut(|recording| {
        if let Some((dir, snapshots)) = recording {
            snapshots.push(read(dir));
        }
    });
}

/// Returns a disk image after a power loss. Each change from `synced` to `later` (a page, a file length, a file
/// creation or deletion) survives with a probability of `survival_percent`.
pub(crate) fn simulate(synced: &Files, later: &Files, survival_percent: u64, rng: &mut Rng) -> Files {
    let mut image = Files::new();
    for (path, bytes) in synced {
        let later_bytes = later.get(path);
        if later_bytes.is_some() || rng.below(100) >= survival_percent {
            image.insert(path.clone(), mix(bytes, later_bytes.unwrap_or(bytes), survival_percent, rng));
        }
    }
    for (path, bytes) in later {
        if !synced.contains_key(path) && rng.below(100) < survival_percent {
            image.insert(path.clone(), mix(&[], bytes, survival_percent, rng));
        }
    }
    image
}

/// Starts from the synced contents, and randomly applies later pages and the later length.
fn mix(synced: &[u8], later: &[u8], survival_percent: u64, rng: &mut Rng) -> Vec<u8> {
    let len = if rng.below(100) < survival_percent { later.len() } else { synced.len() };
    let mut mixed = synced.to_vec();
    mixed.resize(len, 0);
    for (page, written) in later.chunks(DISK_PAGE_BYTES).enumerate() {
        let start = page * DISK_PAGE_BYTES;
        if start + written.len() <= len && rng.below(100) < survival_percent {
            mixed[start..start + written.len()].copy_from_slice(written);
        }
    }
    mixed
}

/// Returns an image of the KV store's directory after a power loss between the snapshots `synced` and `later`.
pub fn simulate_for_store(synced: &Files, later: &Files, survival_percent: u64, rng: &mut Rng) -> Files {
    let before = active_copy(synced);
    let after = active_copy(later);
    let (active, files) = if before == after {
        let synced_copy = files_of_copy(synced, before);
        let later_copy = files_of_copy(later, before);
        (before, simulate(&synced_copy, &later_copy, survival_percent, rng))
    } else if rng.below(2) == 0 {
        (before, files_of_copy(synced, before))
    } else {
        (after, files_of_copy(later, after))
    };

    // The other copies of the store are being created or removed.
    let others: Files = later.iter().filter(|(path, _)| !is_in_copy(path, active)).map(clone_entry).collect_map();
    let mut image = simulate(&Files::new(), &others, survival_percent, rng);
    image.retain(|path, _| path.extension().is_none_or(|extension| extension != "whole"));
    image.extend(files);
    if let Some(number) = active {
        image.insert(PathBuf::from(format!("{number}.whole")), Vec::new());
    }
    image
}

fn clone_entry((path, bytes): (&PathBuf, &Vec<u8>)) -> (PathBuf, Vec<u8>) {
    (path.clone(), bytes.clone())
}

/// The number of the store's active copy.
fn active_copy(files: &Files) -> Option<u64> {
    let markers = files.keys().filter_map(|path| path.to_str()?.strip_suffix(".whole")?.parse().ok());
    markers.max()
}

fn is_in_copy(path: &Path, number: Option<u64>) -> bool {
    number.is_some_and(|number| path.starts_with(number.to_string()))
}

fn files_of_copy(files: &Files, number: Option<u64>) -> Files {
    files.iter().filter(|(path, _)| is_in_copy(path, number)).map(clone_entry).collect_map()
}
