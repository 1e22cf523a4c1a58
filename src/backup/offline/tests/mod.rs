//! Tests of the offline commands, on data directories left by a clean shutdown or a crash.

// Other file systems reject some of the corrupt names, or ignore a change of case.
#[cfg(target_os = "linux")]
mod corruption;
mod give_up;
mod migrations;
mod rollback;
mod state_damage;

use std::fs;

use streamkeeper_base::config::Config;
use streamkeeper_node::testing::sample_dir::{ShutdownMode, fill, observe, temp_dir};
use streamkeeper_storage::disk::bytes_under;
use streamkeeper_storage::store::power_loss::{self, Files};

use super::*;

/// Reads all files except `LOCK`.
fn files(dir: &Path) -> Files {
    let mut files = power_loss::read(dir);
    files.retain(|path, _| !path.ends_with("LOCK"));
    files
}

fn dump_text(dir: &Path, include_batches: bool) -> String {
    let mut text = Vec::new();
    dump(dir, include_batches, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

fn run_verify(dir: &Path) -> (usize, String) {
    let mut output = Vec::new();
    let corruption_count = verify(dir, &mut output).unwrap();
    (corruption_count, String::from_utf8(output).unwrap())
}

#[test]
fn restored_dump_serves_the_same_responses() {
    for shutdown_mode in [ShutdownMode::Stop, ShutdownMode::Crash] {
        let dir = fill(&[], shutdown_mode);
        let before = files(dir.path());
        let text = dump_text(dir.path(), true);
        assert!(files(dir.path()) == before, "dump does not modify the directory");

        let parent = temp_dir();
        let file = parent.path().join("all.dump");
        let copy = parent.path().join("copy");
        fs::write(&file, &text).unwrap();
        let trailer = restore(&file, &copy, Config::default()).unwrap();
        assert!(trailer.records > 40 && trailer.batches > 200, "{trailer:?}");
        assert_eq!(run_verify(&copy).0, 0);
        assert!(dump_text(&copy, true) == text, "the same state produces the same dump");
        assert_eq!(observe(&copy).unwrap(), observe(dir.path()).unwrap());

        let error = restore(&file, &copy, Config::default()).unwrap_err().to_string();
        assert!(error.contains("is not empty; use an empty or new directory"), "{error}");
    }
}

#[test]
fn logs_without_a_journal_and_a_kv_store_are_corruption() {
    let dir = fill(&[], ShutdownMode::Stop);
    for name in ["journal", "state", "state-copy"] {
        fs::remove_dir_all(dir.path().join(name)).unwrap();
    }
    let logs = files(&dir.path().join("logs"));
    // The first attempt must leave nothing that makes the second succeed.
    for _ in 0..2 {
        let (corruption_count, output) = run_verify(dir.path());
        assert!(corruption_count == 1 && output.contains("there is no journal file"), "{output}");
        let error = observe(dir.path()).unwrap_err();
        assert!(error.contains("there is no journal file"), "{error}");
    }
    assert!(files(&dir.path().join("logs")) == logs, "the logs stay in place");
}

#[test]
fn interrupted_restore_does_not_leave_a_data_directory() {
    let dir = fill(&[], ShutdownMode::Stop);
    let parent = temp_dir();
    let file = parent.path().join("all.dump");
    let copy = parent.path().join("copy");
    fs::write(&file, dump_text(dir.path(), true)).unwrap();
    restore(&file, &copy, Config::default()).unwrap();
    // `FORMAT` is written last.
    let written = |name: &str| fs::metadata(copy.join(name)).unwrap().modified().unwrap();
    assert!(["journal", "logs", "state"].iter().all(|name| written(name) <= written("FORMAT")));
    fs::remove_file(copy.join("FORMAT")).unwrap();
    let error = observe(&copy).unwrap_err();
    assert!(error.contains("is not a data directory"), "{error}");
    let verify_error = |path: &Path| verify(path, &mut io::sink()).unwrap_err().to_string();
    assert!(verify_error(&copy).contains("If a restore into it was interrupted, restore again"));
    assert!(!verify_error(&file).contains("FORMAT"));

    // A truncated or corrupt dump creates nothing.
    let text = fs::read_to_string(&file).unwrap();
    for (corrupted, reason) in [(&text[..text.len() / 2], "unexpected end of file"), (&text.replacen('7', "8", 1), "")]
    {
        fs::write(&file, corrupted).unwrap();
        let error = restore(&file, &parent.path().join("other"), Config::default()).unwrap_err().to_string();
        assert!(error.contains("all.dump is not a valid dump: ") && error.contains(reason), "{error}");
        assert!(!parent.path().join("other").exists());
    }
}

#[test]
fn verify_reports_each_corruption_and_changes_nothing() {
    let dir = fill(&[], ShutdownMode::Crash);
    let (corruption_count, output) = run_verify(dir.path());
    assert!(corruption_count == 0 && output.contains(" is intact; checked all data up to LSN "), "{output}");

    let intact_files = files(dir.path());
    // Use the non-compacted log, in which every segment is needed.
    let is_segment = |path: &Path| path.extension().is_some_and(|kind| kind == "log");
    let is_compacted = |path: &Path| path.file_stem().is_some_and(|stem| stem.to_string_lossy().contains('.'));
    let compacted_dir = intact_files.keys().find(|path| is_segment(path) && is_compacted(path)).unwrap().parent();
    let segments = || intact_files.iter().filter(|(path, _)| is_segment(path) && path.parent() != compacted_dir);
    for (path, bytes) in segments().take(2) {
        let mut bytes = bytes.clone();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(dir.path().join(path), bytes).unwrap();
    }
    let index = intact_files.keys().find(|path| path.extension().is_some_and(|kind| kind == "index")).unwrap();
    fs::write(dir.path().join(index), b"no index").unwrap();
    let before = files(dir.path());
    let (corruption_count, output) = run_verify(dir.path());
    assert_eq!(corruption_count, 2, "{output}");
    for (path, _) in segments().take(2) {
        let expected = format!("corruption: {}, byte 0: the checksum of the batch", dir.path().join(path).display());
        assert!(output.contains(&expected), "{expected} is not in {output}");
    }
    let harmless = format!("harmless: {}: the index cannot be used", dir.path().join(index).display());
    assert!(output.contains(&harmless) && output.contains(" is corrupt in 2 places"), "{output}");
    assert!(files(dir.path()) == before);

    // A corrupt KV store does not hide the corrupt segments.
    corrupt_kv_store(dir.path());
    fs::remove_dir_all(dir.path().join("state-copy")).unwrap();
    let (corruption_count, output) = run_verify(dir.path());
    assert!(corruption_count == 3 && output.contains("corruption: the KV store in "), "{output}");
}

#[test]
fn inspect_lists_records_by_group_with_kafka_names() {
    let dir = fill(&[], ShutdownMode::Crash);
    let run_inspect = |options: InspectOptions| {
        let mut out = Vec::new();
        inspect(dir.path(), &options, &mut out).map(|()| String::from_utf8(out).unwrap())
    };
    let group = |name: &str, is_json| InspectOptions { group: Some(name.to_owned()), topic: None, is_json };
    let text = run_inspect(group("app", false)).unwrap();
    assert!(text.starts_with("group \"app\"\n  StreamsGroupMetadata (LSN"), "{text}");
    let topology = "        sourceTopics: [\"ledger\"]\n        stateChangelogTopics:\n";
    assert!(text.contains(topology), "{text}");
    let json = run_inspect(group("tool-3", true)).unwrap();
    let record: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(
        (&record["record"], &record["topic"], &record["partition"]),
        (&"OffsetCommit".into(), &"ledger".into(), &0.into())
    );
    assert_eq!((&record["value"]["offset"], &record["value"]["leaderEpoch"]), (&2.into(), &(-1).into()));
    let topic_text =
        run_inspect(InspectOptions { topic: Some("table".to_owned()), ..InspectOptions::default() }).unwrap();
    assert!(
        topic_text.contains("  Topic topicId=") && topic_text.contains("  HeadEnd ") && !topic_text.contains("ledger")
    );
    assert!(
        run_inspect(group("nobody", false))
            .unwrap_err()
            .to_string()
            .ends_with(" has no stored state for group \"nobody\"")
    );
}

#[test]
fn compacted_directory_is_smaller_and_serves_the_same_responses() {
    let dir = fill(&[], ShutdownMode::Crash);
    let before = observe(dir.path()).unwrap();
    let bytes = bytes_under(dir.path()).unwrap();
    let output = compact(dir.path()).unwrap();
    assert!(output.starts_with("KV store:") && output.contains("\njournal: "), "{output}");
    assert!(bytes_under(dir.path()).unwrap() < bytes, "{output}");
    assert_eq!(observe(dir.path()).unwrap(), before);
    assert_eq!(run_verify(dir.path()).0, 0);
}

/// Overwrites the KV store's `db` file with garbage.
fn corrupt_kv_store(dir: &Path) {
    for (path, bytes) in power_loss::read(&dir.join("state")) {
        if path.ends_with("db") {
            fs::write(dir.join("state").join(path), vec![7; bytes.len()]).unwrap();
        }
    }
}

#[test]
fn kv_store_lost_right_after_a_restore_is_rebuilt() {
    let dir = fill(&[], ShutdownMode::Stop);
    let parent = temp_dir();
    let [file, copy] = ["all.dump", "copy"].map(|name| parent.path().join(name));
    fs::write(&file, dump_text(dir.path(), true)).unwrap();
    restore(&file, &copy, Config::default()).unwrap();
    fs::remove_dir_all(copy.join("state")).unwrap();
    assert_eq!(run_verify(&copy).0, 0);
    assert_eq!(observe(&copy).unwrap(), observe(dir.path()).unwrap());
}

#[test]
fn kv_store_lost_after_a_restore_without_a_sync_marker_is_corruption() {
    let dir = fill(&[], ShutdownMode::Stop);
    let parent = temp_dir();
    let [file, copy] = ["all.dump", "copy"].map(|name| parent.path().join(name));
    fs::write(&file, dump_text(dir.path(), true)).unwrap();
    restore(&file, &copy, Config::default()).unwrap();
    // Version 0.3.0 restored a dump without a sync marker or a second copy.
    fs::remove_file(copy.join("journal/synced")).unwrap();
    fs::remove_dir_all(copy.join("state-copy")).unwrap();
    assert_eq!(run_verify(&copy).0, 0);

    // A dump without record batches leaves no partition logs.
    for name in ["state", "logs"] {
        fs::remove_dir_all(copy.join(name)).unwrap();
        let (corruption_count, output) = run_verify(&copy);
        assert!(corruption_count == 1 && output.contains("the KV store has been removed"), "{output}");
    }
}

#[test]
fn directory_emptied_since_its_backup_is_not_intact() {
    let dir = fill(&[], ShutdownMode::Stop);
    fs::write(dir.path().join("LAST_BACKUP"), "1\n").unwrap();
    for name in ["journal", "state", "logs"] {
        fs::remove_dir_all(dir.path().join(name)).unwrap();
    }
    let (corruption_count, output) = run_verify(dir.path());
    assert!(corruption_count == 1 && output.contains("removed since the last backup"), "{output}");

    // The backup of a new broker leaves the same files.
    for name in ["journal", "state", "logs"] {
        fs::create_dir_all(dir.path().join(name)).unwrap();
    }
    let (corruption_count, output) = run_verify(dir.path());
    assert!(corruption_count == 0 && output.contains("has no data; if it had any"), "{output}");
}
