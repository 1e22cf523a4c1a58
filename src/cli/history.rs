//! `streamkeeper history`: prints the events that a running broker remembers.

use std::time::Duration;

use clap::Args;
use hyper::StatusCode;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use streamkeeper_base::types::printable::printable_json;
use streamkeeper_console::history::{EventList, LIMIT_MAX, line};

use super::explain::{ExplainError, parse_response};
use super::values::{Output, parse_duration};
use super::{http, print};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Arguments of `history`.
#[derive(Args, Debug)]
pub(super) struct HistoryArguments {
    /// Only the events of this group, and the broker's starts and stops.
    #[arg(long, value_name = "ID")]
    group: Option<String>,
    /// Only the events of this topic, and the broker's starts and stops.
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Only the events of this last period, such as 30m or 12h.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    since: Option<Duration>,
    /// Only the events that are older than this.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    until: Option<Duration>,
    /// Print each event of a series that repeats, in place of one entry with their number.
    #[arg(long)]
    expand: bool,
    /// Only this many of the newest entries, at most 10000.
    #[arg(long, value_name = "N", default_value = "100", value_parser = parse_limit)]
    limit: usize,
    /// The HTTP address of the broker.
    #[arg(long, value_name = "HOST:PORT|URL", default_value = "127.0.0.1:9464")]
    http: http::Endpoint,
    #[command(flatten)]
    access: http::AuthArguments,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

#[derive(Deserialize)]
struct ErrorBody {
    error: String,
}

fn parse_limit(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit)).ok_or("expected a number from 1 to 10000")
}

pub(super) fn run(arguments: &HistoryArguments) -> Result<(), ExplainError> {
    let HistoryArguments { group, topic, since, until, expand, limit, http, .. } = arguments;
    let [max_age, min_age] =
        [since, until].map(|age| age.map(|age| i64::try_from(age.as_millis()).unwrap_or(i64::MAX).to_string()));
    let mut parameters = vec![format!("limit={limit}")];
    parameters.extend(expand.then(|| "expand=true".to_owned()));
    for (name, value) in [("group", group), ("topic", topic), ("max_age_ms", &max_age), ("min_age_ms", &min_age)] {
        parameters
            .extend(value.as_ref().map(|value| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC))));
    }
    let (status, body) =
        http::get(http, &arguments.access.read()?, &format!("/history?{}", parameters.join("&")), TIMEOUT)?;
    if status != StatusCode::OK {
        return Err(ExplainError::Server(parse_response::<ErrorBody>(http, &body)?.error));
    }
    let EventList { events, has_more } = parse_response(http, &body)?;
    if matches!(arguments.output, Output::Json) {
        return Ok(print(printable_json(String::from_utf8_lossy(&body).trim_end()) + "\n")?);
    }
    if has_more {
        eprintln!("Older events are not shown. Raise --limit, or use --until.");
    }
    Ok(print(events.iter().map(|entry| line(&entry.event, entry.repeated) + "\n").collect::<String>())?)
}
