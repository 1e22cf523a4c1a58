//! Waiting for what another process does.

#![allow(clippy::disallowed_methods, reason = "other processes work in real time")]

use std::time::{Duration, Instant};

/// A test that waits longer than this for something has failed.
const PATIENCE: Duration = Duration::from_mins(2);
const MOMENT: Duration = Duration::from_millis(50);

/// Asks until there is an answer.
pub fn wait<T>(what: &str, mut is_so: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = is_so() {
            return found;
        }
        assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}");
        std::thread::sleep(MOMENT);
    }
}
