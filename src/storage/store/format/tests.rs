//! Tests for creating, validating and locking a data directory.

use super::*;
use crate::store::power_loss;

fn open(path: &Path) -> Result<DataDir, StoreError> {
    DataDir::open(path, || ClusterId::from("4L6g3nShT-eMCtK--X86sw"))
}

fn names(path: &Path) -> Vec<String> {
    let names = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.collect();
    names.sort();
    names
}

/// Writes a `FORMAT` file with a valid checksum.
fn write_format(dir: &Path, version: u32, oldest_reader: u32) {
    let writer = "9.1.0".to_owned();
    let cluster_id = ClusterId::from("c");
    fs::write(dir.join("FORMAT"), Format { version, oldest_reader, writer, cluster_id }.text()).unwrap();
}

#[test]
fn missing_or_empty_directory_is_initialized() {
    let dir = tempfile::tempdir().unwrap();
    for path in [dir.path().join("a/b/c"), dir.path().join("empty")] {
        if path.ends_with("empty") {
            fs::create_dir(&path).unwrap();
        }
        let data = open(&path).unwrap();
        assert!(data.is_new());
        assert_eq!(names(&path), ["FORMAT", "LOCK"]);
        drop(data);
        let data = DataDir::open(&path, || unreachable!("the directory already has a cluster id")).unwrap();
        assert!(!data.is_new());
        assert_eq!(data.cluster_id().as_str(), "4L6g3nShT-eMCtK--X86sw");
    }
}

/// Pins the file's encoding, which must never change.
#[test]
fn golden_format_file() {
    let format =
        Format { version: 1, oldest_reader: 1, writer: "0.1.0".to_owned(), cluster_id: ClusterId::from("abc") };
    expect_test::expect![[r"
        streamkeeper data directory
        format=1
        oldest_reader=1
        writer=0.1.0
        cluster_id=abc
        crc32c=34b5be17
    "]]
    .assert_eq(&format.text());
    assert_eq!(Format::parse(format.text().as_bytes()), Ok(format));
}

#[test]
fn directory_is_initialized_again_after_a_crash_during_initialization() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("FORMAT.new"), "stre").unwrap();
    fs::write(dir.path().join("LOCK"), "").unwrap();
    assert!(open(dir.path()).unwrap().is_new());
    assert_eq!(names(dir.path()), ["FORMAT", "LOCK"]);
}

#[test]
fn last_backup_is_forgotten_only_if_all_data_is_gone() {
    for name in ["journal", "state", "logs"] {
        let dir = tempfile::tempdir().unwrap();
        drop(open(dir.path()).unwrap());
        fs::write(dir.path().join("LAST_BACKUP"), "10\n").unwrap();
        let data = dir.path().join(name).join("1");
        fs::create_dir_all(&data).unwrap();
        drop(open(dir.path()).unwrap());
        assert_eq!(SideFile::LAST_BACKUP.text(dir.path()).unwrap(), "10\n", "{name}");

        fs::remove_dir(&data).unwrap();
        drop(open(dir.path()).unwrap());
        assert_eq!(SideFile::LAST_BACKUP.text(dir.path()).unwrap(), "0\n", "{name}");
    }
}

#[test]
fn root_of_a_new_volume_counts_as_empty() {
    for name in ["lost+found", ".snapshot", ".Trash-1000", ".gitkeep", ".DS_Store"] {
        let served = tempfile::tempdir().unwrap();
        let restored = tempfile::tempdir().unwrap();
        for dir in [&served, &restored] {
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        assert!(open(served.path()).unwrap().is_new(), "{name}");
        assert!(DataDir::begin(restored.path(), ClusterId::from("c")).unwrap().is_new(), "{name}");
        assert!(served.path().join(name).exists(), "{name}");
    }
}

#[test]
fn kafka_log_directory_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("meta.properties"), "version=1\n").unwrap();
    let error = open(dir.path()).unwrap_err();
    assert!(error.to_string().contains("contains Apache Kafka data"), "{error}");
    assert_eq!(names(dir.path()), ["meta.properties"]);
}

#[test]
fn directory_with_unrelated_files_is_rejected_and_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("thesis.tex"), "").unwrap();
    let error = open(dir.path()).unwrap_err();
    assert!(error.to_string().contains("is not a data directory"), "{error}");
    assert_eq!(names(dir.path()), ["thesis.tex"]);
    let error = open(&dir.path().join("thesis.tex")).unwrap_err();
    assert!(error.to_string().contains("is not a directory"), "{error}");
}

#[test]
fn unusable_path_is_rejected_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    fs::write(&file, "").unwrap();
    let too_long = if cfg!(windows) { "(os error" } else { "File name too long" };
    for (path, reason) in [(file, "is not a directory"), (dir.path().join("long".repeat(100)), too_long)] {
        for error in [open(&path).unwrap_err(), DataDir::begin(&path, ClusterId::from("c")).unwrap_err()] {
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}

/// Replaces a file with a symlink to itself, so that it exists but no user can open it.
#[cfg(unix)]
fn make_unreadable(path: &Path) {
    fs::remove_file(path).unwrap();
    std::os::unix::fs::symlink(path, path).unwrap();
}

/// If the file were treated as missing, the directory would get a new cluster id, and clients would see a different
/// cluster.
#[cfg(unix)]
#[test]
fn unreadable_format_file_is_not_treated_as_missing() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()).unwrap());
    make_unreadable(&dir.path().join("FORMAT"));
    let error = open(dir.path()).unwrap_err().to_string();
    assert!(error.starts_with("cannot open ") && error.contains("FORMAT"), "{error}");
}

#[cfg(unix)]
#[test]
fn read_only_lock_fails_while_the_broker_holds_the_lock() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path()).unwrap();
    assert!(matches!(lock_read_only(dir.path()), Err(StoreError::InUse { .. })));
    drop(data);
    lock_read_only(dir.path()).unwrap();
    let lock = dir.path().join("LOCK");
    make_unreadable(&lock);
    let error = lock_read_only(dir.path()).unwrap_err().to_string();
    assert!(error.starts_with("cannot open "), "an unreadable lock file must be an error: {error}");
    fs::remove_file(lock).unwrap();
    lock_read_only(dir.path()).expect("a backup may lack the lock file");
}

#[test]
fn only_one_process_can_open_a_data_directory() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path()).unwrap();
    let error = open(dir.path()).unwrap_err();
    let text = error.to_string();
    assert!(matches!(error, StoreError::InUse { .. }), "{text}");
    let names_holder = text.contains(&format!("(pid {})", std::process::id()));
    assert!(names_holder || streamkeeper_platform::fs::HAS_MANDATORY_LOCKS, "{text}");
    assert!(!DataDir::is_abandoned(dir.path()));
    drop(data);
    assert!(DataDir::is_abandoned(dir.path()));
    open(dir.path()).unwrap();
}

#[test]
fn newer_format_is_rejected_unless_oldest_reader_allows_it() {
    let dir = tempfile::tempdir().unwrap();
    write_format(dir.path(), 8, 7);
    let error = open(dir.path()).unwrap_err();
    assert!(matches!(error, StoreError::NewerFormat { format: 8, oldest_reader: 7, supported: 6, .. }), "{error}");
    assert!(error.to_string().contains("Start Streamkeeper 9.1.0 or later"), "{error}");
    assert_eq!(names(dir.path()), ["FORMAT"], "nothing is changed");
    write_format(dir.path(), 8, 6);
    assert_eq!(open(dir.path()).unwrap().cluster_id().as_str(), "c");
}

#[test]
fn format_0_is_rejected_and_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    write_format(dir.path(), 0, 0);
    fs::create_dir(dir.path().join("state")).unwrap();
    fs::write(dir.path().join("state/db"), "entries").unwrap();
    let before = power_loss::read(dir.path());

    for error in [open(dir.path()).unwrap_err(), DataDir::open_existing(dir.path()).unwrap_err()] {
        let text = error.to_string();
        assert!(matches!(error, StoreError::UnsupportedFormat { format: 0, oldest: 1, .. }), "{text}");
        assert!(text.contains("has format 0") && text.contains("Nothing has been changed"), "{text}");
    }
    assert_eq!(power_loss::read(dir.path()), before);
}

#[test]
fn corrupt_format_file_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()).unwrap());
    let path = dir.path().join("FORMAT");
    let good = fs::read(&path).unwrap();
    for at in 0..good.len() {
        let mut bad = good.clone();
        bad[at] ^= 1;
        for bad in [&bad[..], &good[..at]] {
            fs::write(&path, bad).unwrap();
            let error = open(dir.path()).unwrap_err();
            assert!(matches!(error, StoreError::CorruptFormat { .. }), "byte {at}: {error}");
        }
    }
    fs::write(&path, &good).unwrap();
    open(dir.path()).unwrap();
}

#[cfg(target_os = "linux")]
#[test]
fn unwritable_directory_is_reported() {
    // Not even root can create a directory in `/proc`.
    let error = open(Path::new("/proc/streamkeeper")).unwrap_err();
    assert!(matches!(error, StoreError::NotWritable { .. } | StoreError::Io { action: "create", .. }), "{error}");
    let error = write_error("open", Path::new("/data"))(io::Error::from(io::ErrorKind::ReadOnlyFilesystem));
    assert!(error.to_string().contains("/data is not writable"), "{error}");
}

#[test]
fn directory_is_discarded_even_after_its_last_step() {
    let root = tempfile::tempdir().unwrap();
    let dir = DataDir::begin(root.path(), ClusterId::from("c")).unwrap();
    dir.finish().unwrap();
    fs::write(root.path().join("RETENTION_HOLD.new"), "").unwrap();
    dir.discard();
    drop(dir);
    assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
}
