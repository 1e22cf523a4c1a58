//! Tests that data directories of every earlier format since the first release can be opened. `migrations/` has one
//! fixture per format, as text.
//!
//! `mNNNN_before.dump` describes the directory before migration NNNN. `mNNNN_after.dump` is the expected output of
//! `streamkeeper dump` afterwards.

use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;

use streamkeeper_base::types::ClusterId;
use streamkeeper_storage::store::{DataDir, migrate};

use super::*;

/// Creates a directory from a fixture, which has these kinds of lines:
/// - `line PATH TEXT`: appends a line to a text file;
/// - `file PATH LENGTH`: creates a zero-filled file;
/// - `bytes PATH POSITION HEX`: overwrites bytes of that file;
/// - `#`: a comment.
fn create_from_fixture(dir: &Path, text: &str) {
    let bytes = |hex: &str| -> Vec<u8> {
        let digits = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        (0..hex.len()).step_by(2).map(digits).collect()
    };
    let mut files = Files::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (kind, rest) = line.split_once(' ').unwrap();
        let (first, rest) = rest.split_once(' ').unwrap();
        let file = files.entry(PathBuf::from(first)).or_default();
        match kind {
            "line" => file.extend(format!("{rest}\n").into_bytes()),
            "file" => file.resize(rest.parse().unwrap(), 0),
            "bytes" => {
                let (position, rest) = rest.split_once(' ').unwrap();
                let position = position.parse::<usize>().unwrap();
                let rest = bytes(rest);
                file[position..position + rest.len()].copy_from_slice(&rest);
            }
            _ => panic!("{line}"),
        }
    }
    power_loss::write(dir, &files);
}

fn fixture_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../migrations")
}

/// The path and contents of each `_before.dump` fixture, in migration order.
fn fixtures() -> Vec<(PathBuf, String)> {
    let files = fs::read_dir(fixture_dir()).unwrap().map(|entry| entry.unwrap().path());
    let before = files.filter(|path| path.to_str().unwrap().ends_with("_before.dump"));
    let mut fixtures: Vec<_> = before.map(|path| (path.clone(), fs::read_to_string(path).unwrap())).collect();
    fixtures.sort();
    fixtures
}

fn after_path(before: &Path) -> PathBuf {
    PathBuf::from(before.to_str().unwrap().replace("_before.", "_after."))
}

fn open(dir: &Path) -> Result<DataDir, StoreError> {
    DataDir::open(dir, || ClusterId::from("it has one"))
}

#[test]
fn every_old_format_migrates_without_data_loss() {
    let old_formats = fixtures();
    assert_eq!(
        u32::try_from(old_formats.len()).unwrap(),
        migrate::FORMAT - migrate::OLDEST_FORMAT,
        "every format except the newest has a fixture"
    );
    for (path, text) in old_formats {
        let dir = temp_dir();
        create_from_fixture(dir.path(), &text);
        let error = verify(dir.path(), &mut Vec::new()).unwrap_err().to_string();
        assert!(error.contains("start the broker once"), "{error}");
        drop(open(dir.path()).unwrap());
        assert_eq!(run_verify(dir.path()).0, 0);
        expect_test::expect_file![after_path(&path)].assert_eq(&dump_text(dir.path(), true));
        observe(dir.path()).unwrap();
    }
}

#[test]
fn every_old_dump_can_be_restored() {
    for (path, _) in fixtures() {
        let parent = temp_dir();
        let copy = parent.path().join("copy");
        restore(&after_path(&path), &copy, Config::default()).unwrap();
        assert_eq!(dump_text(&copy, true), fs::read_to_string(after_path(&path)).unwrap());
        observe(&copy).unwrap();
    }
}

/// `format3.dump` is what a release of that format writes for the directory in `m0004_before.dump`.
#[test]
fn restore_converts_values_of_an_earlier_version() {
    let parent = temp_dir();
    let copy = parent.path().join("copy");
    restore(&fixture_dir().join("format3.dump"), &copy, Config::default()).unwrap();
    assert_eq!(dump_text(&copy, true), fs::read_to_string(fixture_dir().join("m0004_after.dump")).unwrap());
}

/// Writes `files` to a new directory and opens it. Also returns a snapshot of the files after each migration write,
/// which is what a crash at that point would leave.
fn open_with_snapshots(files: &Files) -> (tempfile::TempDir, Vec<Files>) {
    let dir = temp_dir();
    power_loss::write(dir.path(), files);
    let snapshots = Rc::new(RefCell::new(Vec::new()));
    let path = dir.path().to_owned();
    let recorded = Rc::clone(&snapshots);
    migrate::on_write(move || recorded.borrow_mut().push(power_loss::read(&path)));
    drop(open(dir.path()).unwrap());
    migrate::on_write(|| ());
    (dir, snapshots.take())
}

#[test]
fn migration_recovers_from_a_crash_after_any_write() {
    for (path, text) in fixtures() {
        let expected = fs::read_to_string(after_path(&path)).unwrap();
        let dir = temp_dir();
        create_from_fixture(dir.path(), &text);
        let old = files(dir.path());
        let (_, snapshots) = open_with_snapshots(&old);
        assert!(!snapshots.is_empty());
        for (write_index, files) in snapshots.iter().enumerate() {
            if files[Path::new("FORMAT")] == old[Path::new("FORMAT")] {
                let is_unchanged = |(path, bytes): (&PathBuf, &Vec<u8>)| files.get(path) == Some(bytes);
                assert!(
                    old.iter().all(is_unchanged),
                    "the old data must stay intact until FORMAT is updated, after write {write_index}"
                );
            }
            // Crash the second attempt after the same number of writes, if it gets that far, and let a third attempt
            // finish.
            let (mut dir, retry_snapshots) = open_with_snapshots(files);
            if let Some(files) = retry_snapshots.get(write_index) {
                dir = open_with_snapshots(files).0;
            }
            assert!(dump_text(dir.path(), true) == expected, "killed after write {write_index}");
            let entry_count = fs::read_dir(dir.path().join("state")).unwrap().count();
            assert_eq!(entry_count, 2, "no leftover files, killed after write {write_index}");
        }
    }
}
