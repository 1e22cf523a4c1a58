//! Shows a progress bar if stderr is a terminal, prints results and warnings, and limits the rate of a backup.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::{BackupError, Loss, Manifest, Progress, rejected};
use crate::stdout::print;
use crate::types::printable::{format_offsets, printable};

const REDRAW_INTERVAL: Duration = Duration::from_millis(200);
const BAR_WIDTH: usize = 20;
pub(crate) const MIB: u64 = 1 << 20;

/// A progress bar on stderr. Dropping it erases the bar.
pub(crate) struct ProgressBar {
    is_shown: bool,
    /// In bytes per second, or 0 for no limit.
    rate_max: u64,
    /// Set by each call of `advance`.
    pub(crate) has_progressed: Arc<AtomicBool>,
    phase: &'static str,
    total_bytes: Option<u64>,
    bytes: u64,
    began: Instant,
    next_redraw: Instant,
    /// When the last call of `advance` returned.
    resumed: Instant,
}

impl ProgressBar {
    pub(crate) fn unlimited() -> Self {
        Self::new(0)
    }

    /// `rate_max` is in bytes per second, or 0 for no limit.
    pub(crate) fn new(rate_max: u64) -> Self {
        let is_shown = io::stderr().is_terminal();
        let began = now();
        if is_shown {
            crate::platform::terminal::enable_escape_sequences();
        }
        Self {
            is_shown,
            rate_max,
            has_progressed: Arc::default(),
            phase: "",
            total_bytes: None,
            bytes: 0,
            began,
            next_redraw: began,
            resumed: began,
        }
    }

    pub(crate) fn erase(&self) {
        if self.is_shown {
            let _ = write!(io::stderr(), "\r\x1b[K");
        }
    }

    fn draw(&mut self) {
        let now = now();
        if self.is_shown && now >= self.next_redraw {
            self.next_redraw = now + REDRAW_INTERVAL;
            let _ =
                write!(io::stderr(), "\r{}\x1b[K", line(self.phase, self.bytes, self.total_bytes, now - self.began));
        }
    }
}

impl Progress for ProgressBar {
    fn begin(&mut self, phase: &'static str, total_bytes: Option<u64>) {
        self.phase = phase;
        self.total_bytes = total_bytes;
        self.bytes = 0;
        self.began = now();
        self.next_redraw = self.began;
        self.draw();
    }

    /// Sleeps as long as the rate limit requires for this step. A slow step does not shorten later sleeps, so the limit
    /// also holds over short periods.
    #[allow(clippy::disallowed_methods, reason = "a rate limit has no condition to wait for")]
    fn advance(&mut self, bytes: u64) {
        self.bytes += bytes;
        self.has_progressed.store(true, Ordering::Relaxed);
        self.draw();
        if self.rate_max == 0 {
            return;
        }

        let time_at_limit = Duration::from_micros(bytes.saturating_mul(1_000_000) / self.rate_max);
        let time_taken = now() - self.resumed;
        std::thread::sleep(time_at_limit.saturating_sub(time_taken));
        self.resumed = now();
    }

    fn warn(&mut self, message: &str) {
        self.erase();
        let _ = writeln!(io::stderr(), "warning: {}", printable(message));
    }

    fn deleted(&mut self, number: u64, manifest: Option<&Manifest>, reason: &str) {
        self.erase();
        let line = format!("deleted backup {number} ({}) {reason}", manifest.map_or("unreadable".to_owned(), describe));
        let printed = print(format_args!("{line}\n"));
        if printed.is_err() {
            self.warn(&line);
        }
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        self.erase();
    }
}

#[allow(clippy::disallowed_methods, reason = "the rate is measured in real time")]
fn now() -> Instant {
    Instant::now()
}

fn line(phase: &str, bytes: u64, total_bytes: Option<u64>, elapsed: Duration) -> String {
    let elapsed_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
    let rate = bytes.saturating_mul(1000).checked_div(elapsed_ms).filter(|rate| *rate > 0);
    let done = format_bytes(bytes);
    match (total_bytes.filter(|total| *total >= bytes), rate) {
        (_, None) => phase.to_owned(),
        (None, Some(rate)) => format!("{phase} {done}, {}/s", format_bytes(rate)),
        (Some(total), Some(rate)) => {
            let filled_width = usize::try_from(bytes.saturating_mul(BAR_WIDTH as u64) / total).unwrap_or(BAR_WIDTH);
            let filled = "#".repeat(filled_width);
            let seconds_left = (total - bytes) / rate;
            let time_left = format!("{}:{:02}", seconds_left / 60, seconds_left % 60);
            let total = format_bytes(total);
            format!("{phase} [{filled:<BAR_WIDTH$}] {done} of {total}, {}/s, {time_left}", format_bytes(rate))
        }
    }
}

/// Formats a size with one decimal, in the largest binary unit that fits.
pub(crate) fn format_bytes(bytes: u64) -> String {
    let units = [("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)];
    match units.into_iter().find(|(_, shift)| bytes >> shift > 0) {
        Some((unit, shift)) => {
            let tenths = (u128::from(bytes) * 10) >> shift;
            format!("{}.{} {unit}", tenths / 10, tenths % 10)
        }
        None => format!("{bytes} B"),
    }
}

pub(crate) fn print_text(text: impl std::fmt::Display) -> Result<(), BackupError> {
    print(text).map_err(|error| rejected(&error))
}

pub(crate) fn describe(manifest: &Manifest) -> String {
    format!("{}, LSN {}, {}", format_time(manifest), manifest.origin.lsn, format_bytes(manifest.bytes()))
}

/// The time of the backup in RFC 3339 format.
pub(crate) fn format_time(manifest: &Manifest) -> String {
    Timestamp::from_second(manifest.origin.time_ms.0 / 1000).unwrap_or_default().to_string()
}

pub(crate) fn print_loss(Loss { topic, partition, offsets }: &Loss) -> Result<(), BackupError> {
    print_text(format_args!(
        "lost the records of {}-{partition} at offsets {}\n",
        printable(topic),
        format_offsets(offsets)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_shows_the_share_the_rate_and_the_time_left() {
        let seconds = Duration::from_secs(10);
        assert_eq!(
            line("copying", 512 * MIB, Some(4096 * MIB), seconds),
            "copying [##                  ] 512.0 MiB of 4.0 GiB, 51.1 MiB/s, 1:10"
        );
        assert_eq!(line("restoring", 5000, None, seconds), "restoring 4.8 KiB, 500 B/s");
        assert_eq!(line("checking", 0, Some(0), Duration::ZERO), "checking");
    }
}
