//! The kinds of option values that several commands take.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::{PathBufValueParser, TypedValueParser};
use streamkeeper_base::types::units;
use streamkeeper_tools::operands;

/// The value of `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    Text,
    Json,
}

/// The parser of a positional path.
pub(super) fn path_operand() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(|path| operands::check_path(&path.to_string_lossy()).map(|()| path))
}

/// Parses a positional name.
pub(super) fn parse_name(text: &str) -> Result<String, String> {
    let is_escaped = std::env::args_os().any(|argument| argument == "--");
    if !is_escaped {
        operands::check_name(text)?;
    }
    Ok(text.to_owned())
}

pub(super) fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    units::duration_ms(text).map(Duration::from_millis).ok_or("expected a duration such as 500ms, 30s or 2m")
}

/// Also accepts a number of milliseconds, as the timeouts of Kafka's tools do.
pub(super) fn parse_timeout(text: &str) -> Result<Duration, &'static str> {
    text.parse().map(Duration::from_millis).or_else(|_| parse_duration(text))
}
