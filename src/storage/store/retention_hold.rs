//! The file that has the last time that the broker saw, and the holds that keep data although it may have expired.
//!
//! A hold counts running time of the broker, so it cannot end while nobody could correct the clock or raise the
//! retention. A restore creates the file empty, which stands for a new hold of all earlier time.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use streamkeeper_base::types::{Skip, TimestampMs, TopicId};
use streamkeeper_platform::clock::HOLD_MS;

use super::{SideFile, StoreError};
use crate::disk::Disk;

/// The contents of the file. Each hold has its remaining milliseconds.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct StoredHolds {
    /// The wall-clock time at which the file was written.
    pub seen: Option<TimestampMs>,
    pub skips: Vec<(Skip, i64)>,
    /// By topic and the value of its config `retention.hold.until`.
    pub topics: BTreeMap<(TopicId, i64), i64>,
}

/// Starts the hold of a restore, durably.
pub fn create(disk: &dyn Disk, data_dir: &Path) -> Result<(), StoreError> {
    SideFile::RETENTION_HOLD.write(disk, data_dir, b"")
}

/// A file that cannot be read counts as that of a restore, which loses no data.
pub fn read(data_dir: &Path, wall: TimestampMs) -> StoredHolds {
    if !SideFile::RETENTION_HOLD.exists(data_dir) {
        return StoredHolds::default();
    }
    let holds = parse(&SideFile::RETENTION_HOLD.text(data_dir).unwrap_or_default(), wall);
    let restore = || StoredHolds { skips: vec![(Skip::restore(wall), HOLD_MS)], ..StoredHolds::default() };
    holds.filter(|holds| *holds != StoredHolds::default()).unwrap_or_else(restore)
}

fn parse(text: &str, wall: TimestampMs) -> Option<StoredHolds> {
    let mut holds = StoredHolds::default();
    let number = |text: &str| text.parse::<i64>().ok();
    for line in text.lines() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["seen", time] => holds.seen = Some(TimestampMs(number(time)?)),
            ["skip", end, length, ms] => {
                holds.skips.push((Skip { end: TimestampMs(number(end)?), length_ms: number(length)? }, number(ms)?));
            }
            [id, until, ms] => holds.topics.extend([((TopicId::parse(id)?, number(until)?), number(ms)?)]),
            // Version 0.5.0 stored the remaining time of a restore's hold, and 0.4.0 the time at which it ends.
            ["broker", ms] => holds.skips.push((Skip::restore(wall), number(ms)?)),
            [end] => holds.skips.push((Skip::restore(wall), number(end)?.saturating_sub(wall.0).min(HOLD_MS))),
            _ => return None,
        }
    }
    Some(holds)
}

/// If a power loss undoes the write, the holds only last longer.
pub fn write(disk: &dyn Disk, data_dir: &Path, holds: &StoredHolds) -> io::Result<()> {
    let seen = holds.seen.iter().map(|time| format!("seen {}\n", time.0));
    let skips = holds.skips.iter().map(|(skip, ms)| format!("skip {} {} {ms}\n", skip.end.0, skip.length_ms));
    let topics = holds.topics.iter().map(|((id, until), ms)| format!("{id} {until} {ms}\n"));
    SideFile::RETENTION_HOLD.replace(disk, data_dir, seen.chain(skips).chain(topics).collect::<String>().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn holds_of_every_version_are_read_and_a_damaged_file_starts_a_new_hold() {
        let dir = tempfile::tempdir().unwrap();
        let read = || read(dir.path(), TimestampMs(1000));
        assert_eq!(read(), StoredHolds::default());
        let holds = StoredHolds {
            seen: Some(TimestampMs(900)),
            skips: vec![(Skip::restore(TimestampMs(3)), 5), (Skip { end: TimestampMs(8), length_ms: 4 }, 6)],
            topics: [((TopicId::parse("AAAAAAAAAAAAAAAAAAAABw").unwrap(), 9), 7)].into(),
        };
        write(&RealDisk::without_sync(), dir.path(), &holds).unwrap();
        assert_eq!(read(), holds);
        for (text, ms) in [("", HOLD_MS), ("seen 5\n\0", HOLD_MS), ("broker 5\n", 5), ("1500\n", 500)] {
            std::fs::write(SideFile::RETENTION_HOLD.path(dir.path()), text).unwrap();
            assert_eq!(read().skips, [(Skip::restore(TimestampMs(1000)), ms)], "{text:?}");
        }
    }
}
