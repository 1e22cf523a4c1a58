//! The kinds of option values that several commands take.

use std::time::Duration;

use clap::ValueEnum;

use crate::types::units;

/// The value of `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Text,
    Json,
}

pub(super) fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    units::duration_ms(text).map(Duration::from_millis).ok_or("expected a duration such as 500ms, 30s or 2m")
}

/// Also accepts a number of milliseconds, as the timeouts of Kafka's tools do.
pub(super) fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    text.parse().map(Duration::from_millis).or_else(|_| parse_duration(text))
}
