//! Measures the disk that holds the temporary directory: its limit for each way of writing a group commit, the bytes
//! written to it, and its free space.

use std::env::temp_dir;
use std::fs::{self, File};
use std::io::Write;
use std::num::NonZeroU64;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::{Duration, Instant};

use rustix::fs::{Advice, fadvise, major, minor, statvfs};

use crate::load::{Latencies, P999, THROUGHPUT, milliseconds_since, random_bytes};
use crate::number_at;
use crate::rounds::Sample;

const MIB: u64 = 1 << 20;
const JOURNAL_BYTES: u64 = 64 * MIB;
const SEGMENTS: usize = 8;
/// Retention keeps each of the 8 partitions of a round below about 2 GiB.
const REQUIRED_FREE_GB: u64 = 22;

/// Writes all dirty pages, so that the previous round does not slow down the next.
pub fn sync() {
    rustix::fs::sync();
}

pub fn require_free_space() {
    let volume = statvfs(temp_dir()).expect("the temporary directory exists");
    let free = volume.f_bavail * volume.f_frsize / 1_000_000_000;
    assert!(
        free >= REQUIRED_FREE_GB,
        "{} has {free} GB free, but the benchmark needs {REQUIRED_FREE_GB} GB; free some space or set TMPDIR",
        temp_dir().display()
    );
}

/// Runs `work`, and returns the bytes that all processes wrote to the block device for it, including dirty pages left
/// at the end. The count is `None` if the file system has no block device.
pub fn count_device_writes<T>(work: impl FnOnce() -> T) -> (T, Option<f64>) {
    let device = fs::metadata(temp_dir()).expect("the temporary directory exists").dev();
    let written = || {
        sync();
        let path = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
        let statistics = fs::read_to_string(path).ok()?;
        let sectors_written = number_at(&statistics, 6);
        Some(sectors_written * 512.0)
    };

    let before = written();
    let result = work();
    let after = written();
    let growth = after.zip(before).map(|(after, before)| after - before);
    (result, growth)
}

/// The limit for writing once: appends `size` bytes per fsync to one growing file.
pub fn write_once(size: usize, duration: Duration) -> Sample {
    let mut file = new_file();
    let data = random_bytes(size);
    let commit = |_| file.write_all(&data).and_then(|()| file.sync_data()).expect("the write succeeds");
    let (latencies, started) = repeat(duration, commit);
    throughput(latencies.len() * size, started)
}

/// The limit for writing twice: `size` bytes per fsync to a recycled journal, and the same bytes spread over segments
/// that are written back in steps of 1 MiB and fsynced at the end.
pub fn write_twice(size: usize, duration: Duration) -> Sample {
    let journal = recycled_file();
    let data = random_bytes(size);
    let segments: [File; SEGMENTS] = std::array::from_fn(|_| new_file());
    let part = &data[..size / SEGMENTS];
    let (latencies, started) = repeat(duration, |number| {
        overwrite(&journal, &data, number);
        let start = number * part.len() as u64;
        let end = (number + 1) * part.len() as u64;
        for segment in &segments {
            segment.write_all_at(part, start).expect("the write succeeds");
            if end / MIB > start / MIB {
                // On Linux, this starts writeback without waiting for it.
                fadvise(segment, start / MIB * MIB, NonZeroU64::new(MIB), Advice::DontNeed).expect("fadvise succeeds");
            }
        }
        journal.sync_data().expect("the fsync succeeds");
    });
    segments.iter().try_for_each(File::sync_data).expect("the fsync succeeds");
    throughput(latencies.len() * size, started)
}

fn throughput(bytes: usize, started: Instant) -> Sample {
    let megabytes = bytes as f64 / 1e6;
    vec![(THROUGHPUT, megabytes / started.elapsed().as_secs_f64())]
}

/// The tail latency of writing 8 KiB to a recycled journal and fsyncing it.
pub fn small_fsync(duration: Duration) -> Sample {
    let journal = recycled_file();
    let data = random_bytes(8 << 10);
    let (latencies, _) = repeat(duration, |number| {
        overwrite(&journal, &data, number);
        journal.sync_data().expect("the fsync succeeds");
    });
    vec![(P999, Latencies::new(latencies).per_mille(999))]
}

/// Returns a function that writes the next 4 KiB block of a recycled journal and fsyncs it.
pub fn block_fsyncs() -> impl FnMut() {
    let journal = recycled_file();
    let block = random_bytes(4096);
    let mut number = 0;
    move || {
        overwrite(&journal, &block, number);
        journal.sync_data().expect("the fsync succeeds");
        number += 1;
    }
}

/// Calls `commit` with 0, 1, 2 and so on for `duration`. Returns each call's latency in ms, and the start time.
fn repeat(duration: Duration, mut commit: impl FnMut(u64)) -> (Vec<f64>, Instant) {
    sync();
    let started = Instant::now();
    let mut latencies = Vec::new();
    while started.elapsed() < duration {
        let number = latencies.len() as u64;
        let before = Instant::now();
        commit(number);
        latencies.push(milliseconds_since(before));
    }
    (latencies, started)
}

fn new_file() -> File {
    tempfile::tempfile().expect("a temporary file")
}

/// A file whose blocks have all been written, so that an fsync has no metadata to write.
fn recycled_file() -> File {
    // Small writes keep the page cache's folios small. A large folio is written back as a whole.
    let file = new_file();
    let block = random_bytes(4096);
    for number in 0..JOURNAL_BYTES / 4096 {
        overwrite(&file, &block, number);
    }
    file
}

fn overwrite(journal: &File, data: &[u8], number: u64) {
    let size = data.len() as u64;
    let slot = number % (JOURNAL_BYTES / size);
    journal.write_all_at(data, slot * size).expect("the write succeeds");
}
