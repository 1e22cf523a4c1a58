//! Corrupt backups: `restore --give-up`, and the backups that follow.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::Host;
use crate::support::Process;
use crate::support::kafka::{TxnProducer, commit_offsets, connect, produce};

/// The number of bit flips, unless `STREAMKEEPER_BACKUP_FLIPS` has another.
const FLIPS: u64 = 12;

/// The committed records, by partition name and offset.
type Records = BTreeMap<(String, i64), Value>;

fn records(host: &Host, broker: &Process) -> Records {
    let lines = host.run_at(broker, "at consume orders table --json --isolation-level read_committed");
    let record = |line| {
        let record: Value = serde_json::from_str(line).expect("a line of JSON");
        let partition = format!("{}-{}", record["topic"].as_str().expect("a topic"), record["partition"]);
        ((partition, record["offset"].as_i64().expect("an offset")), record)
    };
    lines.lines().map(record).collect()
}

/// The offsets that the output of a restore names as lost.
fn lost_offsets(report: &str) -> Vec<(String, i64)> {
    let mut lost = Vec::new();
    for line in report.lines().filter_map(|line| line.strip_prefix("lost the records of ")) {
        let (partition, ranges) = line.split_once(" at offsets ").expect("a list of offsets");
        for range in ranges.split(", ") {
            let (from, to) = range.split_once(" to ").unwrap_or((range, range));
            let [from, to] = [from, to].map(|offset| offset.parse::<i64>().expect("an offset"));
            lost.extend((from..=to).map(|offset| (partition.to_owned(), offset)));
        }
    }
    lost
}

fn files_under(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path());
    let mut files: Vec<_> =
        paths.flat_map(|path| if path.is_dir() { files_under(&path) } else { vec![path] }).collect();
    files.sort();
    files
}

fn flip(path: &Path, bit: usize) {
    let mut bytes = fs::read(path).expect("the file is read");
    bytes[bit / 8] ^= 1 << (bit % 8);
    fs::write(path, bytes).expect("the file is written");
}

/// Takes two backups of plain, committed, aborted and compacted records, in batches of at most three offsets.
async fn fill_and_back_up(host: &Host) -> Process {
    let launcher = host.launcher("data").set("test.control.enable", "true");
    let broker = launcher.argument("--topic").argument("table:2:cleanup.policy=compact").start();
    let mut producer = TxnProducer::new(broker.bootstrap(), "writer").await;
    for is_compacted in [true, false] {
        for round in 0..8 {
            assert_eq!(produce(&mut producer.client, "orders", 0, 3).await.0, 0);
            assert_eq!((producer.write("orders", 0, 2).await, producer.end(round % 2 == 0).await), (0, 0));
        }
        host.run_at(&broker, "for n in 1 2 3; do printf 'a:%s\\nb%s:x\\n' $n $n | at produce table -K :; done");
        if is_compacted {
            assert_eq!(crate::support::http::json(broker.http(), "POST", "/test/v1/topics/table/compact", "{}").0, 200);
        }
        commit_offsets(&mut connect(broker.bootstrap()).await, "billing", "orders", &[7]).await;
        host.run("sk backup copies");
    }
    broker
}

#[tokio::test]
async fn flipped_bit_gives_an_exact_restore_or_a_named_loss_and_the_next_backup_is_intact() {
    let host = Host::new();
    let broker = fill_and_back_up(&host).await;
    let expected = records(&host, &broker);
    let flips = std::env::var("STREAMKEEPER_BACKUP_FLIPS").map_or(FLIPS, |count| count.parse().expect("a number"));
    let mut loss_count = 0;
    for seed in 0..flips {
        host.run("rm -rf flipped restored; cp -r copies flipped");
        // The ids in the paths differ between runs, so order the segments by size.
        let mut files = files_under(&host.0.path().join("flipped"));
        let bits = |path: &PathBuf| 8 * usize::try_from(path.metadata().expect("a file").len()).expect("a small file");
        files.sort_by_key(bits);
        let all_bits: Vec<_> = files.iter().flat_map(|path| (0..bits(path)).map(move |bit| (path, bit))).collect();
        // Multiples of the golden ratio spread the flips evenly, whatever the size of the backup.
        let fraction = usize::try_from((seed + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40).expect("24 bits");
        let (path, bit) = all_bits[(fraction * all_bits.len()) >> 24];
        flip(path, bit);
        let case = format!("seed {seed}, bit {bit} of {}", path.display());

        let next_backup = "rm -rf next; sk backup flipped; sk restore flipped next";
        if path.ends_with("manifests/2.json") || path.ends_with("states/2.lz4") {
            host.assert_fails("sk restore flipped restored --give-up", "is corrupt");
            host.run(&format!("sk restore flipped restored --number 1; {next_backup}"));
            continue;
        }
        let lost = lost_offsets(&host.run("sk restore flipped restored --give-up"));
        assert!(lost.len() <= 3, "{case}: more than one batch is lost: {lost:?}");
        let restored = host.launcher("restored").start();
        let mut kept = expected.clone();
        kept.retain(|key, _| !lost.contains(key));
        assert_eq!(records(&host, &restored), kept, "{case}");
        assert!(host.run_at(&restored, "at groups consumer --describe --group billing").contains(" 7 "), "{case}");
        if !lost.is_empty() {
            loss_count += 1;
            host.assert_fails("sk restore flipped refused", "is corrupt; pass --give-up");
        }
        host.run(next_backup);
    }
    assert!((1..flips).contains(&loss_count), "{loss_count} of {flips} flips lost records");
}

#[test]
fn corrupt_batch_on_the_broker_or_in_an_archive_costs_only_that_batch() {
    let host = Host::new();
    let broker = host.launcher("data").start();
    for value in ["first", "second", "third"] {
        host.write(&broker, "orders", value);
    }
    host.run("sk backup - >flipped.tar; sk backup missing; rm missing/logs/*/*.log");
    let segment =
        files_under(&host.0.path().join("data/logs")).into_iter().find(|path| path.extension() == Some("log".as_ref()));
    for path in [segment.expect("a segment"), host.0.path().join("flipped.tar")] {
        let position = fs::read(&path).expect("the file is read").windows(6).position(|bytes| bytes == b"second");
        flip(&path, 8 * position.expect("the record"));
    }
    for script in ["sk backup copies >/dev/null 2>errors", "sk backup - >marked.tar 2>errors"] {
        let output = host.run(&format!("{script} || echo exit $?; cat errors"));
        assert!(
            output.starts_with("exit 1\n") && output.contains("the backup is kept, but it has corrupt"),
            "{output}"
        );
    }
    assert!(host.run("sk backup --list copies").ends_with("  has corrupt batches\n"));
    assert!(!host.run("sk backup --list missing").contains("corrupt"));
    host.assert_fails("sk verify copies >/dev/null", "the corruption came from the broker");
    host.assert_fails("sk verify missing >/dev/null", "check its disk");
    for (source, lost, kept) in [
        ("copies", "1", "first\nthird\n"),
        ("marked.tar", "1", "first\nthird\n"),
        ("flipped.tar", "1", "first\nthird\n"),
        ("missing", "0 to 2", ""),
    ] {
        host.assert_fails(&format!("sk verify {source} >/dev/null"), "is corrupt");
        host.assert_fails(&format!("sk restore {source} restored"), "pass --give-up");
        let report = host.run(&format!("sk restore {source} restored --give-up; sk verify restored"));
        assert!(report.starts_with(&format!("lost the records of orders-0 at offsets {lost}\nrestored")), "{report}");
        assert_eq!(host.read(&host.launcher("restored").start()), kept, "{source}");
        host.run("rm -r restored");
    }
    host.assert_fails(
        &super::with_address(&broker, "at restore copies --topic orders --as copy"),
        "at offsets 1 are unreadable",
    );
    let report = host.run_at(&broker, "at restore copies --topic orders --as copy --give-up; at consume copy");
    assert!(report.starts_with("lost the records of orders-0 at offsets 1\n") && report.ends_with("\nfirst\nthird\n"));
}
