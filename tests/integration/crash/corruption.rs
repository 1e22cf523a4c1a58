//! Startup on a corrupt data directory fails with an error that names the problem, its location and the remedy. The
//! directory is left unchanged, so that it can still be recovered.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use streamkeeper::torture::{Workload, WorkloadRng};

use crate::support::Launcher;

/// The size of a journal block.
const BLOCK_BYTES: usize = 4096;

/// The contents of all files, except `LOCK` and the leftovers of inactive copies of the KV store.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut contents = BTreeMap::new();
    let mut pending_dirs = vec![dir.to_owned()];
    while let Some(current_dir) = pending_dirs.pop() {
        for path in entries(&current_dir).filter(|path| !is_inactive_copy(path)) {
            if path.is_dir() {
                pending_dirs.push(path);
            } else if !path.ends_with("LOCK") {
                let bytes = fs::read(&path).expect("a file can be read");
                contents.insert(path, bytes);
            }
        }
    }
    contents
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).expect("the directory is readable").map(|entry| entry.expect("the directory is readable").path())
}

/// Whether `path` is a copy of the KV store other than the active one, or its marker. A kill can leave a copy that is
/// not yet active, or one that has just been replaced. Every startup removes them.
fn is_inactive_copy(path: &Path) -> bool {
    let number = |path: &Path| path.file_stem()?.to_str()?.parse::<u64>().ok();
    let Some(state_dir) = path.parent().filter(|parent| parent.ends_with("state")) else { return false };
    let markers = entries(state_dir).filter(|path| path.extension().is_some_and(|extension| extension == "whole"));
    let active = markers.filter_map(|marker| number(&marker)).max();
    number(path).is_some_and(|number| Some(number) != active)
}

/// Like `files`, but without the journal's sync marker, which every startup rewrites after it syncs the journal.
fn stable_files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut contents = files(dir);
    contents.remove(&dir.join("journal/synced"));
    contents
}

/// Resets the files in `dir` to `intact_files`, and deletes any others.
fn restore(dir: &Path, intact_files: &BTreeMap<PathBuf, Vec<u8>>) {
    for path in files(dir).keys().filter(|path| !intact_files.contains_key(*path)) {
        fs::remove_file(path).expect("a file can be removed");
    }
    for (path, bytes) in intact_files {
        fs::create_dir_all(path.parent().expect("a parent")).expect("a directory can be created");
        fs::write(path, bytes).expect("a file can be written");
    }
}

fn journal_files(dir: &Path) -> Vec<PathBuf> {
    if !dir.join("journal").exists() {
        return Vec::new();
    }
    let mut paths: Vec<_> = files(&dir.join("journal")).into_keys().collect();
    paths.retain(|path| path.extension().is_some_and(|kind| kind == "journal"));
    paths
}

/// Starts the server, which must fail, and returns its error message. `cause` describes why it must fail.
fn startup_error(launcher: &Launcher, cause: &str) -> String {
    let mut command = launcher.command();
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let mut line = String::new();
    let stdout = child.stdout.take().expect("stdout is piped");
    BufReader::new(stdout).read_line(&mut line).expect("stdout can be read");
    if !line.is_empty() {
        child.kill().expect("a process can be killed");
    }
    let output = child.wait_with_output().expect("the process exits");
    assert_eq!(line, "", "the server started despite {cause}");
    let error = String::from_utf8(output.stderr).expect("stderr is text");
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert_eq!(error.lines().count(), 1, "expected one line: {error}");
    error
}

/// Runs a workload until the directory has a checkpoint, the first journal file has been recycled, and there are
/// journal files after the checkpoint. Returns the workload and those later files that are known to be fully synced.
async fn populate(launcher: impl Fn(&str) -> Launcher, dir: &Path, rng: &mut WorkloadRng) -> (Workload, Vec<PathBuf>) {
    let mut workload = Workload::of_all(rng);
    let mut round = async |checkpoint_interval_ms| {
        let server = launcher(checkpoint_interval_ms).start();
        let address = server.bootstrap().to_owned();
        super::crash_round(&mut workload, &address, async { server.kill() }).await;
    };
    while journal_files(dir).first().is_none_or(|first| first.ends_with("00000000000000000001.journal")) {
        round("1").await;
    }
    loop {
        round("30000").await;
        let checkpoint = checkpoint_lsn(&launcher("30000"), dir);
        let headers: Vec<_> =
            journal_files(dir).into_iter().filter_map(|path| Some((first_header(&path)?, path))).collect();
        let synced = headers.iter().map(|((_, synced), _)| *synced).max().unwrap_or(0);
        let is_after_checkpoint_and_synced = |first: u64, next: u64| first > checkpoint + 1 && next <= synced + 1;
        let later = headers.windows(2).filter(|pair| is_after_checkpoint_and_synced(pair[0].0.0, pair[1].0.0));
        let later: Vec<_> = later.map(|pair| pair[0].1.clone()).collect();
        if !later.is_empty() {
            return (workload, later);
        }
    }
}

/// The LSN of the last checkpoint, parsed from the error of a startup without the journal.
fn checkpoint_lsn(launcher: &Launcher, dir: &Path) -> u64 {
    let intact_files = files(dir);
    fs::remove_dir_all(dir.join("journal")).expect("a directory can be removed");
    let error = startup_error(launcher, "a missing journal");
    restore(dir, &intact_files);
    let (_, rest) = error.split_once("everything up to LSN ").expect("the error has the LSN");
    rest.split(|c: char| !c.is_ascii_digit()).next().and_then(|lsn| lsn.parse().ok()).expect("a number")
}

/// The first LSN and `synced_through` of a journal file's first frame, if it has one.
fn first_header(path: &Path) -> Option<(u64, u64)> {
    let bytes = fs::read(path).expect("a file can be read");
    blocks_in_use(path, &bytes).first()?;
    let number = |at: usize| u64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"));
    Some((number(24), number(40)))
}

#[tokio::test(flavor = "multi_thread")]
async fn corruption_fails_startup_and_changes_no_files() {
    let mut rng = WorkloadRng::new(super::seed_or(1));
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let dir = &temporary.path().join("data");
    let launcher = |checkpoint_interval_ms: &str| {
        let base = Launcher::on(dir).quiet().argument("--dev").set("journal.max.bytes", "1048576");
        base.set("group.streams.session.timeout.ms", "60000").set("checkpoint.interval.ms", checkpoint_interval_ms)
    };
    let (mut workload, synced_journal_files) = populate(launcher, dir, &mut rng).await;
    // A kill between the activation of a copy and the removal of the previous one leaves such a marker.
    fs::write(dir.join("state/0.whole"), []).expect("a file can be written");
    let intact_files = files(dir);
    let mut check = |cause: &str, expected: &str, corrupt: &mut dyn FnMut(&mut WorkloadRng)| {
        corrupt(&mut rng);
        let corrupted = stable_files(dir);
        let error = startup_error(&launcher("30000"), cause);
        assert!(error.contains(expected), "{cause}: {error}");
        let after_startup = stable_files(dir);
        let is_same = |path: &&PathBuf| after_startup.get(*path) == corrupted.get(*path);
        let changed: Vec<_> = after_startup.keys().chain(corrupted.keys()).filter(|path| !is_same(path)).collect();
        assert!(changed.is_empty(), "{cause}: these files changed: {changed:?}");
        restore(dir, &intact_files);
    };

    for _ in 0..10 {
        check("a zeroed journal block", "the journal is corrupt in", &mut |rng| {
            change_block(&synced_journal_files, rng, |block, _| block.fill(0));
        });
        check("a flipped bit in the journal", "the journal is corrupt in", &mut |rng| {
            // Flip a bit in the block's tag or header. The padding at the end of a block is unused and not checked.
            change_block(&synced_journal_files, rng, |block, rng| block[rng.len_below(4)] ^= 1 << rng.below(8));
        });
    }
    check("a missing journal file", "the journal file before it is missing", &mut |_| {
        fs::remove_file(&synced_journal_files[0]).expect("a file can be removed");
    });
    for (name, expected) in [
        ("journal", "contains no journal file, but everything up to LSN"),
        ("logs", "the partition directory is missing"),
    ] {
        check(&format!("a missing directory {name}"), expected, &mut |_| {
            fs::remove_dir_all(dir.join(name)).expect("a directory can be removed");
        });
    }
    check("no copy of the state", "but the KV store ends at LSN 0", &mut |_| {
        for name in ["state", "state-copy"] {
            fs::remove_dir_all(dir.join(name)).expect("a directory can be removed");
        }
    });
    check("a newer format", "Start Streamkeeper", &mut |_| {
        let text = "streamkeeper data directory\nformat=9\noldest_reader=9\nwriter=9.0.0\ncluster_id=c\n";
        let text = format!("{text}crc32c={:08x}\n", crc32c::crc32c(text.as_bytes()));
        fs::write(dir.join("FORMAT"), text).expect("a file can be written");
    });

    fs::remove_dir_all(dir.join("state")).expect("a directory can be removed");
    let server = launcher("30000").start();
    let metrics = crate::support::http::get(server.http(), "/metrics").expect("metrics are served").1;
    assert!(metrics.contains("\nstreamkeeper_state_rebuilt 1\n"), "{metrics}");
    let error = startup_error(&launcher("30000"), "another server");
    assert!(error.contains(&server.in_use_message()), "{error}");
    workload.check(server.bootstrap(), Duration::ZERO).await.expect("no acknowledged data is lost");
}

/// Picks one of these journal files at random, and modifies a random block of its frames.
fn change_block(files: &[PathBuf], rng: &mut WorkloadRng, change: impl FnOnce(&mut [u8], &mut WorkloadRng)) {
    let path = &files[rng.len_below(files.len())];
    let mut bytes = fs::read(path).expect("a file can be read");
    let blocks = blocks_in_use(path, &bytes);
    let start = blocks[rng.len_below(blocks.len())];
    change(&mut bytes[start..start + BLOCK_BYTES], rng);
    fs::write(path, bytes).expect("a file can be written");
}

/// The start positions of the blocks that hold a journal file's frames. Bytes after them may be left over from before
/// the file was recycled.
fn blocks_in_use(path: &Path, bytes: &[u8]) -> Vec<usize> {
    let name = path.file_stem().expect("a file has a name").to_string_lossy();
    let generation = name.parse::<u64>().expect("a journal file's name is a number").to_be_bytes();
    let mut blocks = Vec::new();
    let mut start = 0;
    while bytes.get(start..start + 4) == Some(b"SKJ1") && bytes[start + 8..start + 16] == generation {
        let payload = u32::from_be_bytes(bytes[start + 48..start + 52].try_into().expect("four bytes"));
        // The header takes 56 bytes, the payload's checksum 4, and the tag of each further block 4.
        let frame_bytes = 56 + usize::try_from(payload).expect("a small number") + 4;
        let further_blocks = frame_bytes.saturating_sub(BLOCK_BYTES).div_ceil(BLOCK_BYTES - 4);
        blocks.extend((0..=further_blocks).map(|block| start + block * BLOCK_BYTES));
        start += (1 + further_blocks) * BLOCK_BYTES;
    }
    blocks
}
