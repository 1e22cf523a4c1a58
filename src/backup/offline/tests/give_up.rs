//! Tests of `repair --give-up`, which discards the unreadable records of a partition.

use std::path::PathBuf;

use super::*;

/// The log's segments, oldest first.
fn segments(dir: &Path, topic: &str) -> Vec<PathBuf> {
    let topic_id = ReadOnlyDataDir::open(dir).unwrap().topic(topic).unwrap().id;
    let entries = fs::read_dir(dir.join("logs").join(format!("{topic_id}-0"))).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|kind| kind == "log"));
    paths.sort();
    paths
}

/// Parses the lost offsets from the output of `repair --give-up`.
pub(super) fn lost_offsets(output: &str) -> Vec<i64> {
    let offsets = output.split_once(" at offsets ").unwrap().1.split_once(';').unwrap().0;
    let number = |text: &str| text.parse::<i64>().unwrap();
    let range = |text: &str| match text.split_once(" to ") {
        Some((first, last)) => number(first)..=number(last),
        None => number(text)..=number(text),
    };
    offsets.split(", ").flat_map(range).collect()
}

/// Whether the result of `query` is allowed to change once the `lost` offsets of `partition` are discarded.
pub(super) fn may_change(query: &str, partition: &str, lost: &[i64]) -> bool {
    let query_suffix = query.strip_prefix(partition).and_then(|rest| rest.strip_prefix(' '));
    query_suffix.is_some_and(|rest| match rest.strip_prefix("at ") {
        Some(offset) => lost.contains(&offset.parse().unwrap()),
        None => rest.starts_with("from ") || rest == "latest",
    })
}

#[cfg(unix)]
#[test]
fn segment_or_partition_behind_a_symbolic_link_is_intact() {
    let dir = fill(&[], ShutdownMode::Stop);
    let before = observe(dir.path()).unwrap();
    let other_disk = tempfile::tempdir_in(dir.path().parent().unwrap()).unwrap();
    let segment = segments(dir.path(), "ledger").remove(0);
    for path in [&segment, segment.parent().unwrap()] {
        let moved = other_disk.path().join(path.file_name().unwrap());
        fs::rename(path, &moved).unwrap();
        std::os::unix::fs::symlink(&moved, path).unwrap();
        assert_eq!(run_verify(dir.path()).0, 0, "{path:?}");
        assert_eq!(observe(dir.path()).unwrap(), before, "{path:?}");
    }
}

#[cfg(unix)]
#[test]
fn records_behind_a_link_that_cannot_be_followed_are_not_discarded() {
    let dir = fill(&[], ShutdownMode::Stop);
    let segment = segments(dir.path(), "ledger").pop().unwrap();
    for (target, action) in [(Path::new("not-mounted"), "open"), (&segment, "follow the link")] {
        fs::remove_file(&segment).unwrap();
        std::os::unix::fs::symlink(target, &segment).unwrap();
        let errors =
            [observe(dir.path()).unwrap_err(), give_up(dir.path(), "ledger-0", |_| {}).unwrap_err().to_string()];
        for error in errors {
            assert!(
                error.contains(&format!("{action} {}", segment.display())) && !error.contains("--give-up"),
                "{error}"
            );
        }
    }
}

#[cfg(unix)]
#[test]
fn link_that_cannot_be_followed_does_not_make_its_directory_look_absent() {
    use streamkeeper_storage::disk::{Disk, RealDisk};
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("file"), "").unwrap();
    std::os::unix::fs::symlink("file/below", dir.path().join("link")).unwrap();
    assert_eq!(RealDisk::new().list(dir.path()).unwrap_err().kind(), std::io::ErrorKind::Other);
}

#[test]
fn partition_is_usable_after_its_lost_records_are_discarded() {
    for (shutdown_mode, topic) in
        [(ShutdownMode::Stop, "ledger"), (ShutdownMode::Crash, "ledger"), (ShutdownMode::Crash, "table")]
    {
        let dir = fill(&[], shutdown_mode);
        let before = observe(dir.path()).unwrap();
        let partition = format!("{topic}-0");
        let error = give_up(dir.path(), &partition, |_| {}).unwrap_err().to_string();
        assert_eq!(error, format!("{partition} is intact: all of its records are readable. Nothing has been changed"));

        let first = &segments(dir.path(), topic)[0];
        fs::remove_file(first).unwrap();
        let error = observe(dir.path()).unwrap_err();
        let advice = format!("`streamkeeper repair {} --give-up {partition}`", dir.path().display());
        assert!(error.contains(&advice), "{error}");
        let (corruption_count, output) = run_verify(dir.path());
        let advice = format!("`streamkeeper repair {} --give-up TOPIC-PARTITION`", dir.path().display());
        assert!(corruption_count == 1 && output.contains(&advice) && output.contains(" --from BACKUPS`"), "{output}");

        let output = give_up(dir.path(), &partition, |_| {}).unwrap();
        let lost = lost_offsets(&output);
        assert!(!lost.is_empty() && output.ends_with("No segment files were left to keep"), "{output}");
        assert_eq!(run_verify(dir.path()).0, 0);
        let after = observe(dir.path()).unwrap();
        assert!(after.keys().eq(before.keys()) && after.values().all(Result::is_ok));
        for (query, response) in before {
            assert!(after[&query] == response || may_change(&query, &partition, &lost), "{query}, lost {lost:?}");
        }
    }
}

/// If an abort marker stayed lost, a consumer would treat the producer's later committed records as part of the aborted
/// transaction and skip them.
#[test]
fn lost_abort_markers_are_recreated() {
    let dir = fill(&[], ShutdownMode::Stop);
    let aborted = observe(dir.path()).unwrap()["ledger-0 aborted"].clone().unwrap();
    let last_offsets = aborted.split("last_offset: Offset(").skip(1);
    let mut expected: Vec<i64> = last_offsets.map(|rest| rest.split_once(')').unwrap().0.parse().unwrap()).collect();
    expected.sort_unstable();
    assert!(expected.len() > 3);
    for segment in segments(dir.path(), "ledger") {
        fs::write(segment, b"").unwrap();
    }
    let output = give_up(dir.path(), "ledger-0", |_| {}).unwrap();
    assert!(output.contains("The corrupt segments are kept in "), "{output}");
    let mut marker_offsets = Vec::new();
    for segment in segments(dir.path(), "ledger") {
        let bytes = fs::read(segment).unwrap();
        for (header, _) in streamkeeper_batch::split(&bytes).map_while(Result::ok) {
            if header.attributes.is_control() {
                marker_offsets.push(header.base_offset.0);
            }
        }
    }
    assert_eq!(marker_offsets, expected);
}

#[test]
fn partition_can_be_named_by_its_directory() {
    let dir = fill(&[], ShutdownMode::Stop);
    let first = &segments(dir.path(), "ledger")[0];
    fs::remove_file(first).unwrap();
    let directory = first.parent().unwrap().file_name().unwrap();
    give_up(dir.path(), directory.to_str().unwrap(), |_| {}).unwrap();
    assert_eq!(run_verify(dir.path()).0, 0);
}

#[test]
fn invalid_or_unknown_partition_is_rejected() {
    let dir = fill(&[], ShutdownMode::Stop);
    let before = files(dir.path());
    for (name, reason) in [
        ("ledger", "\"ledger\" is not a valid partition name; use TOPIC-PARTITION, for example orders-0"),
        ("ledger-1", "there is no partition ledger-1 in "),
        ("ledger--1", "there is no partition ledger--1 in "),
        ("nothing-0", "there is no partition nothing-0 in "),
    ] {
        let error = give_up(dir.path(), name, |_| {}).unwrap_err().to_string();
        assert!(error.starts_with(reason) && error.ends_with(". Nothing has been changed"), "{error}");
    }
    assert!(files(dir.path()) == before);
}
