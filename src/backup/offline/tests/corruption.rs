//! Randomized corruption test. It flips one bit in a file or file name, or truncates one file, in a data directory that
//! holds every kind of data, and then checks that:
//!
//! - every query returns its previous result, or an error that names the file and says how to recover;
//! - `verify` reports corruption exactly when the broker would return such an error;
//! - after `repair --give-up`, a corrupt log serves everything except the lost records.
//!
//! `STREAMKEEPER_DAMAGES` sets the number of cases, and `SEED` sets the first seed. `SEED` alone reruns one case.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::panic::catch_unwind;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use streamkeeper_base::types::{CollectMap, Rng};
use streamkeeper_node::testing::sample_dir::Observations;

use super::give_up::{lost_offsets, may_change};
use super::*;

fn below(rng: &mut Rng, bound: usize) -> usize {
    usize::try_from(rng.below(bound as u64)).unwrap()
}

/// Corrupts one file or file name. Returns the path and a description of the change.
fn corrupt(files: &mut Files, rng: &mut Rng) -> (PathBuf, String) {
    let path = random_file(files, rng);
    if rng.below(8) == 0 {
        return corrupt_name(files, &path, rng);
    }
    let bytes = files.get_mut(&path).unwrap();
    let used_bytes = bytes.iter().rposition(|byte| *byte != 0).map_or(1, |last| last + 1);
    let end = if rng.below(4) == 0 { bytes.len() } else { used_bytes };
    let at = below(rng, end);
    if rng.below(4) == 0 {
        bytes.truncate(at);
        return (path, format!("truncated to {at} bytes"));
    }
    let bit = rng.below(8);
    bytes[at] ^= 1 << bit;
    (path, format!("bit {bit} of byte {at} flipped"))
}

/// Picks a file: uniformly half of the time, weighted by size otherwise. Weighting alone would rarely pick small files.
fn random_file(files: &Files, rng: &mut Rng) -> PathBuf {
    let non_empty: Vec<_> = files.iter().filter(|(_, bytes)| !bytes.is_empty()).collect();
    if rng.below(2) == 0 {
        return non_empty[below(rng, non_empty.len())].0.clone();
    }
    let mut position = below(rng, non_empty.iter().map(|(_, bytes)| bytes.len()).sum());
    for (path, bytes) in non_empty {
        if position < bytes.len() {
            return path.clone();
        }
        position -= bytes.len();
    }
    unreachable!("the position is less than the total size")
}

/// Flips a bit in the name of a file or of one of its parent directories.
fn corrupt_name(files: &mut Files, path: &Path, rng: &mut Rng) -> (PathBuf, String) {
    let ancestors: Vec<_> = path.ancestors().filter(|path| path.file_name().is_some()).collect();
    let old = ancestors[below(rng, ancestors.len())].to_owned();
    loop {
        let mut name = old.file_name().unwrap().as_bytes().to_vec();
        let at = below(rng, name.len());
        name[at] ^= 1 << rng.below(8);
        let new = old.with_file_name(OsString::from_vec(name.clone()));
        if [0, b'/'].contains(&name[at]) || name == b"." || files.keys().any(|path| path.starts_with(&new)) {
            continue;
        }
        let moved = std::mem::take(files).into_iter().map(|(path, bytes)| match path.strip_prefix(&old) {
            Ok(rest) if rest.as_os_str().is_empty() => (new.clone(), bytes),
            Ok(rest) => (new.join(rest), bytes),
            Err(_) => (path, bytes),
        });
        *files = moved.collect_map();
        return (old, format!("renamed to {}", new.display()));
    }
}

/// Whether an error message names the affected path and says how to recover.
fn is_actionable(error: &str, dir: &Path) -> bool {
    let names_path = error.contains(dir.to_str().unwrap());
    names_path && ["ackup", "BACKUPS", "Bring", "Start", "use an empty"].iter().any(|advice| error.contains(advice))
}

/// The effect that a corruption had.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Unaffected,
    /// Some queries returned an error, and the others returned the correct result.
    SomeErrors,
    /// The broker failed to start.
    StartupFailed,
    /// Part or all of a log was unreadable until `repair --give-up` discarded the lost records.
    RecordsDiscarded,
}

/// The files of an intact directory, and the query results that it gives.
type Baseline = (Files, Observations);

/// Returns the number of queries that failed with an actionable error. Any other changed result is a test failure.
fn count_failed_queries(actual: &Observations, expected: &Observations, dir: &Path) -> Result<usize, String> {
    let mut errors = 0;
    for query in expected.keys().chain(actual.keys().filter(|key| !expected.contains_key(*key))) {
        match (expected.get(query), actual.get(query)) {
            (before, after) if before == after => {}
            (_, Some(Err(error))) if is_actionable(error, dir) => errors += 1,
            (before, after) => return Err(format!("{query}: {after:?} instead of {before:?}")),
        }
    }
    Ok(errors)
}

/// Verifies, starts and repairs a corrupted directory as an operator would.
fn verify_and_recover(dir: &Path, expected: &Observations, corrupted: &Path) -> Result<Outcome, String> {
    let is_store = corrupted.starts_with("state") || corrupted.starts_with("state-copy");
    let is_log = corrupted.starts_with("logs");
    let mut output = Vec::new();
    let verify_result = verify(dir, &mut output).map_err(|error| error.to_string());
    let printed = String::from_utf8(output).unwrap() + verify_result.as_ref().err().map_or("", String::as_str);
    if let Some(line) = printed.lines().find(|line| line.starts_with("corruption: ") && !is_actionable(line, dir)) {
        return Err(format!("verify printed an error without a path or advice: {line}"));
    }
    let (outcome, startup_error) = match observe(dir) {
        Ok(actual) if count_failed_queries(&actual, expected, dir)? == 0 => (Outcome::Unaffected, String::new()),
        Ok(_) => (Outcome::SomeErrors, String::new()),
        Err(error) => (Outcome::StartupFailed, error),
    };
    if (verify_result == Ok(0)) != (outcome == Outcome::Unaffected) {
        return Err(format!("{outcome:?}: {startup_error}, but verify printed: {printed}"));
    }
    if outcome == Outcome::StartupFailed && !is_actionable(&startup_error, dir) {
        return Err(format!("error without a path or advice: {startup_error}"));
    }
    if is_store && outcome != Outcome::Unaffected {
        return Err(format!("one copy of the state was not enough: {startup_error}"));
    }
    if is_log && outcome != Outcome::Unaffected {
        return discard_lost_records(dir, expected);
    }
    Ok(outcome)
}

/// Recovers without a backup by running `repair --give-up`, and checks that only the results for lost offsets change.
fn discard_lost_records(dir: &Path, expected: &Observations) -> Result<Outcome, String> {
    let mut lost = Vec::new();
    for partition in expected.keys().filter_map(|query| query.strip_suffix(" bounds")) {
        match give_up(dir, partition, |_| {}).map_err(|error| error.to_string()) {
            Ok(output) => lost.push((partition, lost_offsets(&output))),
            Err(error) if error.contains(" is intact: ") => {}
            // A corrupted file name is fixed by renaming the file, so no records are discarded.
            Err(error) if error.contains("its file name has an end offset") && is_actionable(&error, dir) => {
                return Ok(Outcome::StartupFailed);
            }
            Err(error) => return Err(format!("--give-up failed for {partition}: {error}")),
        }
    }
    let mut output = Vec::new();
    if verify(dir, &mut output).map_err(|error| error.to_string())? > 0 {
        return Err(format!("still corrupt after discarding {lost:?}: {}", String::from_utf8_lossy(&output)));
    }
    let actual = observe(dir).map_err(|error| format!("after discarding {lost:?}: {error}"))?;
    let may_change = |query: &str| lost.iter().any(|(partition, lost)| may_change(query, partition, lost));
    match expected.iter().find(|(query, response)| actual.get(*query) != Some(*response) && !may_change(query)) {
        Some((query, response)) => {
            Err(format!("{query}: {:?} instead of {response:?}, after discarding {lost:?}", actual.get(query)))
        }
        None if actual.len() != expected.len() || actual.values().any(Result::is_err) => {
            Err(format!("different queries or errors after discarding {lost:?}"))
        }
        None => Ok(Outcome::RecordsDiscarded),
    }
}

/// Corrupts a copy of one baseline. Returns the corrupted path, a description of the corruption, and the outcome.
fn run_case(seed: u64, baselines: &[Baseline]) -> (PathBuf, String, Result<Outcome, String>) {
    let mut rng = Rng::from_seed(seed);
    let (files, expected) = &baselines[usize::try_from(seed % baselines.len() as u64).unwrap()];
    let mut files = files.clone();
    let (path, description) = corrupt(&mut files, &mut rng);
    let dir = temp_dir();
    power_loss::write(dir.path(), &files);
    let outcome =
        catch_unwind(|| verify_and_recover(dir.path(), expected, &path)).unwrap_or_else(|_| Err("panicked".to_owned()));
    (path, description, outcome)
}

#[test]
fn corruption_is_detected_and_never_served() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    let first_seed = number("SEED");
    let count = number("STREAMKEEPER_DAMAGES");
    let count =
        count.unwrap_or(if first_seed.is_some() { 1 } else { streamkeeper_base::types::seeds::sample_size(100) });
    let seeds = first_seed.unwrap_or(0)..first_seed.unwrap_or(0) + count;
    let baselines = [ShutdownMode::Stop, ShutdownMode::Crash].map(|shutdown_mode| {
        let dir = fill(&[], shutdown_mode);
        let files = power_loss::read(dir.path());
        (files, observe(dir.path()).unwrap())
    });
    let next = AtomicU64::new(seeds.start);
    let counts = Mutex::new(BTreeMap::new());
    let failures = Mutex::new(Vec::new());
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return;
            }
            let (path, description, outcome) = run_case(seed, &baselines);
            let kind = path.components().next().unwrap().as_os_str().to_string_lossy().into_owned();
            match outcome {
                Ok(outcome) => *counts.lock().entry((kind, outcome)).or_insert(0) += 1,
                Err(failure) => {
                    println!("SEED={seed}, {}, {description}: {failure}", path.display());
                    failures.lock().push(seed);
                }
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from).min(4) {
            scope.spawn(work);
        }
    });
    println!("{:#?}", counts.into_inner());
    let failed_seeds = failures.into_inner();
    assert!(failed_seeds.is_empty(), "{} failures, with seeds {failed_seeds:?}", failed_seeds.len());
}
