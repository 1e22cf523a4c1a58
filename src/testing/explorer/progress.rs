//! What the command prints while it searches: each finding, the progress and the time left.

use std::cell::RefCell;
use std::io::{self, IsTerminal};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::explore::Explorer;
use super::notice;
use super::report::Report;
use super::run::Limit;
use super::search::Verdict;

const NEWS_INTERVAL: Duration = Duration::from_millis(200);
/// The time between two lines of progress in a log.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// A line on a terminal is padded to this width, so that it covers the previous one.
const WIDTH: usize = 79;
/// The number of faults from which the time left is estimated.
const SAMPLE_MIN: u32 = 10;
/// A shorter time left is shown in seconds.
const MINUTES_FROM: Duration = Duration::from_mins(2);

/// Never completes.
pub(super) async fn show(explorer: &RefCell<Explorer>) {
    let is_terminal = io::stderr().is_terminal();
    let mut next_line = Instant::now();
    loop {
        let news = std::mem::take(&mut explorer.borrow_mut().news);
        for finding in &news {
            let end_of_line = if is_terminal { "\n" } else { "" };
            notice(&format!("{end_of_line}{}\n", Report::new(&explorer.borrow()).announcement(finding)));
        }
        if is_terminal {
            notice(&format!("\r{:<WIDTH$}", line(&explorer.borrow())));
        } else if Instant::now() >= next_line {
            next_line = Instant::now() + LOG_INTERVAL;
            notice(&(line(&explorer.borrow()) + "\n"));
        }
        sleep(NEWS_INTERVAL).await;
    }
}

pub(super) fn line(explorer: &Explorer) -> String {
    let searches = || explorer.tests.values();
    let tried: usize = searches().map(|search| search.coverage.injected.len() + search.coverage.unreached.len()).sum();
    let left: usize = searches().map(|search| search.remaining() + search.open_count).sum();
    let broken = explorer.verdicts().filter(|verdict| *verdict == Verdict::Broken).count();
    let seconds = explorer.started.elapsed().as_secs();
    let (Limit::Total(limit) | Limit::Stall(limit)) = explorer.limit;
    let outlook = match time_left(explorer, tried, left) {
        _ if explorer.hang_replay_count > 0 => format!(", confirming a hang, {} s a run", limit.as_secs()),
        Some(time) if time < MINUTES_FROM => format!(", about {} s left", time.as_secs()),
        Some(time) => format!(", about {} min left", time.as_secs() / 60),
        None => String::new(),
    };
    format!("{seconds} s: tried {tried} of {} faults, broken tests {broken}{outlook}", tried + left)
}

/// Assumes that the remaining faults take as long as those so far.
fn time_left(explorer: &Explorer, tried: usize, left: usize) -> Option<Duration> {
    let spent = explorer.started.elapsed().saturating_sub(explorer.recording_time);
    let per_fault = spent / u32::try_from(tried).ok().filter(|tried| *tried >= SAMPLE_MIN)?;
    let budget = explorer.options.time.saturating_sub(explorer.started.elapsed());
    Some(per_fault.saturating_mul(left.try_into().ok()?).min(budget))
}
