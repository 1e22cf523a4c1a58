//! Data directories in which some parts are older than the others, or missing.

use streamkeeper_base::types::seeds;
use streamkeeper_node::testing::sample_dir::{fill_and_visit, fill_with_older_copy};

use super::*;

/// The files of one directory after its second and its third run.
fn older_and_newer() -> (Files, Files) {
    let mut runs = Vec::new();
    fill_and_visit(&[], ShutdownMode::Stop, &mut |dir| runs.push(files(dir)));
    (runs.remove(1), runs.remove(1))
}

/// Writes the `parts` of `older`, and the rest of `newer`.
fn mix(older: &Files, newer: &Files, parts: &[&str]) -> tempfile::TempDir {
    let is_older = |path: &Path| parts.iter().any(|part| path.starts_with(part));
    let mut mixed = newer.clone();
    mixed.retain(|path, _| !is_older(path));
    mixed.extend(older.clone().into_iter().filter(|(path, _)| is_older(path)));
    let dir = temp_dir();
    power_loss::write(dir.path(), &mixed);
    dir
}

#[test]
fn startup_discards_nothing_that_verify_reports_as_missing() {
    let (older, newer) = older_and_newer();
    let names = ["state", "journal", "logs", "state-copy"];
    for choice in 0..1 << names.len() {
        let parts: Vec<_> = (0..names.len()).filter(|bit| choice >> bit & 1 == 1).map(|bit| names[bit]).collect();
        let dir = mix(&older, &newer, &parts);
        let (corruption_count, output) = run_verify(dir.path());
        let logs = files(&dir.path().join("logs"));
        match observe(dir.path()) {
            Ok(_) => assert_eq!(corruption_count, 0, "older {parts:?}: {output}"),
            Err(error) => {
                assert!(corruption_count > 0, "older {parts:?}: {error}");
                assert!(files(&dir.path().join("logs")) == logs, "older {parts:?}: the logs have changed");
            }
        }
    }
}

#[test]
fn newer_second_copy_fails_the_startup_until_it_is_moved_away() {
    let (older, newer) = older_and_newer();
    let dir = mix(&older, &newer, &["state", "journal", "logs"]);
    let before = files(&dir.path().join("state"));
    observe(dir.path()).unwrap_err();
    assert!(files(&dir.path().join("state")) == before, "the KV store is unchanged");

    fs::remove_dir_all(dir.path().join("state-copy")).unwrap();
    let (corruption_count, output) = run_verify(dir.path());
    assert_eq!(corruption_count, 0, "{output}");
    let expected = observe(mix(&older, &older, &[]).path()).unwrap();
    assert_eq!(observe(dir.path()).unwrap(), expected);
}

#[test]
fn second_copy_reveals_that_all_data_was_removed() {
    let dir = fill(&[], ShutdownMode::Stop);
    for name in ["journal", "state", "logs"] {
        fs::remove_dir_all(dir.path().join(name)).unwrap();
    }
    // The first attempt must leave nothing that makes the second succeed.
    for _ in 0..2 {
        let (corruption_count, output) = run_verify(dir.path());
        assert!(corruption_count == 1 && output.contains("contains no journal file"), "{output}");
        assert!(observe(dir.path()).unwrap_err().contains("contains no journal file"));
    }
}

/// The journal still has the original batches, but the partition state no longer marks the aborted ones.
#[test]
fn older_kv_store_does_not_undo_a_compaction() {
    for seed in 0..seeds::sample_size(40) {
        let (dir, older_copy) = fill_with_older_copy(seed);
        let dumped_batches = || {
            let text = dump_text(dir.path(), true);
            text.lines().filter(|line| line.contains("\"batch\":")).map(str::to_owned).collect::<Vec<_>>()
        };
        let before = (dumped_batches(), observe(dir.path()).unwrap());
        corrupt_kv_store(dir.path());
        fs::write(dir.path().join("state-copy/checkpoints"), older_copy).unwrap();
        assert_eq!(run_verify(dir.path()).0, 0, "seed {seed}");
        let without_compacted = temp_dir();
        let mut kept = files(dir.path());
        // The name of a compacted segment has three numbers.
        kept.retain(|path, _| !path.starts_with("logs") || path.to_string_lossy().matches('.').count() < 3);
        power_loss::write(without_compacted.path(), &kept);
        assert!(observe(without_compacted.path()).unwrap_err().contains("missing"), "seed {seed}");

        assert_eq!((dumped_batches(), observe(dir.path()).unwrap()), before, "seed {seed}");
    }
}
