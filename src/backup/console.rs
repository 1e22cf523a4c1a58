//! Shows a progress bar if stderr is a terminal, prints results and warnings, and limits the rate of a backup.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use streamkeeper_base::types::printable::{format_offsets, printable};
use streamkeeper_platform::progress;
use streamkeeper_platform::stdout::print;

use super::{BackupError, Loss, Manifest, Progress, rejected};

pub const MIB: u64 = 1 << 20;

/// A progress bar on stderr. Dropping it erases the bar.
pub struct ProgressBar {
    bar: indicatif::ProgressBar,
    /// In bytes per second, or 0 for no limit.
    rate_max: u64,
    /// Set by each call of `advance`.
    pub has_progressed: Arc<AtomicBool>,
    /// When the last call of `advance` returned.
    resumed: Instant,
}

impl ProgressBar {
    pub fn unlimited() -> Self {
        Self::new(0)
    }

    /// `rate_max` is in bytes per second, or 0 for no limit.
    pub fn new(rate_max: u64) -> Self {
        Self { bar: indicatif::ProgressBar::hidden(), rate_max, has_progressed: Arc::default(), resumed: now() }
    }

    /// Erases the bar until the next phase begins.
    pub fn erase(&self) {
        self.bar.finish_and_clear();
    }
}

impl Progress for ProgressBar {
    fn begin(&mut self, phase: &'static str, total_bytes: Option<u64>) {
        self.erase();
        self.bar = progress::bytes(phase, total_bytes);
    }

    /// Sleeps as long as the rate limit requires for this step. A slow step does not shorten later sleeps, so the limit
    /// also holds over short periods.
    #[allow(clippy::disallowed_methods, reason = "a rate limit has no condition to wait for")]
    fn advance(&mut self, bytes: u64) {
        self.bar.inc(bytes);
        self.has_progressed.store(true, Ordering::Relaxed);
        if self.rate_max == 0 {
            return;
        }

        let time_at_limit = Duration::from_micros(bytes.saturating_mul(1_000_000) / self.rate_max);
        let time_taken = now() - self.resumed;
        std::thread::sleep(time_at_limit.saturating_sub(time_taken));
        self.resumed = now();
    }

    fn warn(&mut self, message: &str) {
        let _ = self.bar.suspend(|| writeln!(io::stderr(), "warning: {}", printable(message)));
    }

    fn deleted(&mut self, number: u64, manifest: Option<&Manifest>, reason: &str) {
        let line = format!("deleted backup {number} ({}) {reason}", manifest.map_or("unreadable".to_owned(), describe));
        let printed = self.bar.suspend(|| print(format_args!("{line}\n")));
        if printed.is_err() {
            self.warn(&line);
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "the rate is measured in real time")]
fn now() -> Instant {
    Instant::now()
}

/// Formats a size with one decimal, in the largest binary unit that fits.
pub fn format_bytes(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.into_iter().find(|(_, shift)| bytes >> shift > 0) {
        Some((unit, shift)) => {
            let tenths = (u128::from(bytes) * 10) >> shift;
            format!("{}.{} {unit}", tenths / 10, tenths % 10)
        }
        None => format!("{bytes} B"),
    }
}

pub fn print_text(text: impl std::fmt::Display) -> Result<(), BackupError> {
    print(text).map_err(|error| rejected(&error))
}

pub fn describe(manifest: &Manifest) -> String {
    format!("{}, LSN {}, {}", format_time(manifest), manifest.origin.lsn, format_bytes(manifest.bytes()))
}

/// The time of the backup in RFC 3339 format.
pub fn format_time(manifest: &Manifest) -> String {
    Timestamp::from_second(manifest.origin.time_ms.0 / 1000).unwrap_or_default().to_string()
}

pub fn print_loss(Loss { topic, partition, offsets }: &Loss) -> Result<(), BackupError> {
    print_text(format_args!(
        "lost the records of {}-{partition} at offsets {}\n",
        printable(topic),
        format_offsets(offsets)
    ))
}
