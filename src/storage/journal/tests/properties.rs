//! Property test over thousands of random sequences of group commits, checkpoints, process kills, power losses and
//! failed syncs. Crashes can happen during any operation, including recovery.

use super::*;
use crate::disk::sim::Fault;

#[derive(Default, Debug)]
struct Counts {
    commits: u64,
    kills: u64,
    power_losses: u64,
    mid_operation_crashes: u64,
    injected_faults: u64,
    recovery_crashes: u64,
    torn_tails: u64,
    torn_frames: usize,
    /// Power losses at which the synced journal was behind the checkpoint.
    behind_checkpoint: u64,
    entries_read: u64,
}

struct World {
    rng: Rng,
    disk: SimDisk,
    file_bytes: u64,
    frame_bytes: usize,
    journal: Option<Journal>,
    /// All entries that the journal should contain, durable or not. The first has LSN 1.
    written: Vec<Entry>,
    /// All entries up to this LSN were reported as durable.
    durable: u64,
    checkpoint: u64,
    /// Whether a call has failed since the last open.
    has_failed: bool,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::from_seed(seed);
        let file_bytes = 4096 * (1 + rng.below(24));
        let frame_bytes = 4096 * (1 + usize::try_from(rng.below(6)).unwrap());
        let disk = with_data_dir(SimDisk::for_seed(seed));
        let written = Vec::new();
        let mut world = Self {
            rng,
            disk,
            file_bytes,
            frame_bytes,
            journal: None,
            written,
            durable: 0,
            checkpoint: 0,
            has_failed: false,
        };
        world.reopen(&mut Counts::default(), true);
        world
    }

    fn journal(&mut self) -> &mut Journal {
        self.journal.as_mut().expect("the journal is open between steps")
    }

    fn write(&mut self) -> bool {
        let first = self.written.len() as u64 + 1;
        let count = 1 + self.rng.below(5);
        let entries: Vec<_> = (first..first + count).map(|lsn| random_entry(&mut self.rng, Lsn(lsn))).collect();
        self.written.extend(entries.iter().cloned());
        let is_written = self.journal().write(&entries).is_ok();
        self.has_failed |= !is_written;
        is_written
    }

    fn sync(&mut self) {
        if self.journal().sync().is_ok() {
            self.durable = self.written.len() as u64;
            assert_eq!(self.journal().synced_lsn(), Lsn(self.durable));
        } else {
            self.has_failed = true;
        }
    }

    /// Checkpoints up to a random LSN. With relaxed durability the checkpoint can be ahead of the synced journal.
    /// Sometimes the files are not recycled, as if the process had stopped first.
    fn take_checkpoint(&mut self) {
        if self.has_failed {
            return;
        }
        if self.rng.below(3) == 0 {
            self.checkpoint = self.written.len() as u64;
            return;
        }
        self.checkpoint += self.rng.below(self.durable.saturating_sub(self.checkpoint) + 1);
        let through = Lsn(self.checkpoint);
        if self.journal().recycle(through).is_ok() {
            self.durable = self.written.len() as u64;
        } else {
            self.has_failed = true;
        }
    }

    fn kill_process(&mut self) {
        self.journal = None;
        self.disk = self.disk.process_kill();
    }

    fn lose_power(&mut self) {
        self.journal = None;
        let percent = [0, 10, 50, 90, 100][usize::try_from(self.rng.below(5)).unwrap()];
        self.disk = self.disk.power_loss(self.rng.next_u64(), percent);
    }

    /// Reopens the journal and checks the recovered entries. If `is_lossless` is set, even unsynced entries must
    /// survive.
    fn reopen(&mut self, counts: &mut Counts, mut is_lossless: bool) {
        while self.rng.below(3) == 0 {
            self.disk.die_at_change(self.rng.below(10));
            let opened = open(&options(&self.disk, self.file_bytes), self.checkpoint);
            let is_alive = opened.is_ok();
            if let Err(error) = opened {
                assert!(matches!(error, JournalError::Io { .. }), "{error}");
                counts.recovery_crashes += 1;
            }
            if is_alive || self.rng.below(2) == 0 {
                self.kill_process();
            } else {
                is_lossless = false;
                self.lose_power();
            }
        }
        let (mut journal, recovered, entries) =
            open(&options(&self.disk, self.file_bytes), self.checkpoint).unwrap_or_else(|error| panic!("{error}"));
        journal.frame_bytes_max = self.frame_bytes;
        let last = recovered.last.0;
        assert!(
            last >= self.durable.max(self.checkpoint),
            "{} entries were durable, but only {last} were recovered",
            self.durable
        );
        let checkpoint = usize::try_from(self.checkpoint).unwrap();
        assert_eq!(entries, self.written[checkpoint..usize::try_from(last).unwrap()]);
        if is_lossless {
            assert_eq!(last, self.written.len() as u64, "a kill must lose nothing");
        }
        counts.entries_read += recovered.entries;
        counts.torn_tails += u64::from(recovered.torn_tail.is_some());
        counts.torn_frames += recovered.torn_tail.map_or(0, |tail| tail.frames);
        self.written.truncate(usize::try_from(last).unwrap());
        self.durable = last;
        self.has_failed = false;
        self.journal = Some(journal);
    }

    fn step(&mut self, counts: &mut Counts) {
        match self.rng.below(24) {
            0..=6 => {
                counts.commits += 1;
                if self.write() {
                    self.sync();
                }
            }
            7..=12 => {
                self.write();
            }
            13 => self.sync(),
            14..=16 => self.take_checkpoint(),
            17 => {
                counts.kills += 1;
                let is_lossless = !self.has_failed;
                self.kill_process();
                self.reopen(counts, is_lossless);
            }
            18..=20 => {
                counts.power_losses += 1;
                counts.behind_checkpoint += u64::from(self.checkpoint > self.durable);
                self.lose_power();
                self.reopen(counts, false);
            }
            21 => {
                counts.mid_operation_crashes += 1;
                self.disk.die_at_change(self.rng.below(8));
            }
            _ => {
                counts.injected_faults += 1;
                let fault = [Fault::Sync, Fault::SyncDir, Fault::ShortWrite, Fault::Namespace];
                self.disk.fail(fault[usize::try_from(self.rng.below(4)).unwrap()], 1 + self.rng.below(3));
            }
        }
        if self.has_failed {
            assert!(matches!(self.journal().write(&[]), Err(JournalError::Poisoned)));
            assert!(matches!(self.journal().sync(), Err(JournalError::Poisoned)));
            if self.rng.below(2) == 0 {
                self.kill_process();
            } else {
                self.lose_power();
            }
            self.reopen(counts, false);
        }
    }
}

#[test]
fn durable_entries_are_recovered_once_in_order_and_crashes_never_look_like_corruption() {
    let mut counts = Counts::default();
    for seed in seeds(1_500) {
        let guard = SeedGuard(seed);
        let mut world = World::new(seed);
        for _ in 0..25 {
            world.step(&mut counts);
        }
        world.lose_power();
        world.reopen(&mut counts, false);
        drop(guard);
    }
    println!("{counts:?}");
    if std::env::var("SEED").is_err() {
        // The test is only meaningful if each kind of event occurred often enough.
        let event_counts = [counts.kills, counts.power_losses, counts.mid_operation_crashes, counts.injected_faults];
        assert!(event_counts.iter().all(|count| *count > 1_000), "{counts:?}");
        assert!(counts.commits > 5_000 && counts.recovery_crashes > 1_000, "{counts:?}");
        assert!(counts.torn_tails > 300 && counts.behind_checkpoint > 30, "{counts:?}");
    }
}
