//! The file that has the time for which restored data is still kept, although it may have expired.
//!
//! That is running time of the broker, so a hold cannot end while nobody could raise the retention. A restore creates the
//! file empty, which stands for a new hold of the whole broker.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use streamkeeper_base::types::{TimestampMs, TopicId};

use super::files::replace_file;
use crate::disk::Disk;

pub const FILE_NAME: &str = "RETENTION_HOLD";
pub const HOURS: i64 = 24;
pub const DURATION_MS: i64 = HOURS * 3_600_000;

/// What a hold keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// The committed offsets, and the topics that existed at the startup.
    Broker,
    /// A topic, while its config `retention.hold.until` has this value.
    Topic(TopicId, i64),
}

/// The remaining milliseconds of each hold.
pub type Remaining = BTreeMap<Scope, i64>;

/// Starts a hold of the whole broker, durably.
pub fn create(disk: &dyn Disk, data_dir: &Path) -> io::Result<()> {
    replace_file(disk, &data_dir.join(FILE_NAME), b"")?;
    disk.sync_dir(data_dir)
}

/// A file that cannot be read counts as a new hold, which loses no data.
pub fn read(data_dir: &Path, now: TimestampMs) -> Remaining {
    let path = data_dir.join(FILE_NAME);
    if !path.exists() {
        return Remaining::new();
    }
    let parse = |line: &str| match line.split(' ').collect::<Vec<_>>()[..] {
        ["broker", ms] => Some((Scope::Broker, ms.parse().ok()?)),
        [id, until, ms] => Some((Scope::Topic(TopicId::parse(id)?, until.parse().ok()?), ms.parse().ok()?)),
        // Version 0.4.0 stored the time at which the hold ends.
        [end] => Some((Scope::Broker, end.parse::<i64>().ok()?.saturating_sub(now.0).min(DURATION_MS))),
        _ => None,
    };
    let text = fs::read_to_string(path).unwrap_or_default();
    let holds = text.lines().map(parse).collect::<Option<Remaining>>().filter(|holds| !holds.is_empty());
    holds.unwrap_or_else(|| Remaining::from([(Scope::Broker, DURATION_MS)]))
}

/// Without holds, this removes the file. If a power loss undoes the write, the holds only last longer.
pub fn write(disk: &dyn Disk, data_dir: &Path, holds: &Remaining) -> io::Result<()> {
    let path = data_dir.join(FILE_NAME);
    if holds.is_empty() {
        return disk.remove_file(&path);
    }
    let line = |(scope, ms): (&Scope, &i64)| match scope {
        Scope::Broker => format!("broker {ms}\n"),
        Scope::Topic(id, until) => format!("{id} {until} {ms}\n"),
    };
    replace_file(disk, &path, holds.iter().map(line).collect::<String>().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;

    #[test]
    fn holds_are_read_back_and_a_damaged_file_starts_a_new_hold() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::without_sync();
        let read = || read(dir.path(), TimestampMs(1000));
        let topic = Scope::Topic(TopicId::parse("AAAAAAAAAAAAAAAAAAAABw").unwrap(), 9);
        for holds in [Remaining::from([(Scope::Broker, 5), (topic, 7)]), Remaining::new()] {
            write(&disk, dir.path(), &holds).unwrap();
            assert_eq!(read(), holds);
        }
        for (text, ms) in [("", DURATION_MS), ("broker 5\n\0", DURATION_MS), ("1500\n", 500)] {
            fs::write(dir.path().join(FILE_NAME), text).unwrap();
            assert_eq!(read(), Remaining::from([(Scope::Broker, ms)]), "{text:?}");
        }
    }
}
