//! `streamkeeper explain`: prints a running broker's explanation of a group, or waits for the group to reach a state.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use clap::Args;
use clap::builder::PossibleValuesParser;
use hyper::StatusCode;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use streamkeeper_base::config::ConfigError;
use streamkeeper_base::types::printable::{printable, printable_json};
use streamkeeper_console::GroupWait;
use streamkeeper_console::explain::{Explanation, with_suggestion};
use streamkeeper_state::coordinator::ClassicGroupState;

use super::http::{self, RequestFailed};
use super::print;
use super::values::{Output, parse_name, parse_timeout};

/// Timeout of the HTTP request. With `--wait`, it is added to `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Arguments of `explain`.
#[derive(Args, Debug)]
pub(super) struct ExplainArguments {
    /// The group id. For a Kafka Streams application, this is its application.id.
    #[arg(value_parser = parse_name)]
    group: String,
    /// The HTTP address of the broker or gateway.
    #[arg(long, value_name = "HOST:PORT|URL", default_value = "127.0.0.1:9464")]
    http: http::Endpoint,
    #[command(flatten)]
    access: http::AuthArguments,
    /// Instead of explaining the group, wait until it reaches this state. The states are stable (all members have their
    /// assignment, and no task move is pending), consuming (all assigned partitions have been fetched), empty (no members) and caught-up (no records
    /// after its committed offsets). Exits with 0 on success, or with 1 and the reason on timeout or if the group
    /// does not exist.
    #[arg(long, value_name = "STATE", value_parser = PossibleValuesParser::new(GroupWait::NAMED.map(|(name, _)| name)))]
    wait: Option<String>,
    /// With --wait, also wait until the group has exactly this many members and has finished rebalancing.
    #[arg(long, requires = "wait", value_name = "N")]
    members: Option<usize>,
    /// With --wait caught-up, wait only for the records of this topic.
    #[arg(long, requires = "wait", value_name = "NAME")]
    topic: Option<String>,
    /// How long to wait, such as 500ms or 2m, and at most 10m. A number without a unit is in milliseconds.
    #[arg(long, requires = "wait", value_name = "DURATION", value_parser = parse_timeout, default_value = "30s")]
    timeout: Duration,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

/// An error of the `explain`, `history` or `top` command.
#[derive(Debug, thiserror::Error)]
pub(super) enum ExplainError {
    #[error(transparent)]
    Request(#[from] RequestFailed),
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// An error response, with the server's message.
    #[error("{0}")]
    Server(String),
    #[error(transparent)]
    Print(#[from] io::Error),
}

/// The response body of a wait request.
#[derive(Deserialize)]
struct WaitResponse {
    state: Option<String>,
    members: Option<usize>,
    nearest: Option<String>,
    reason: Option<String>,
    error: Option<String>,
}

/// Prints the explanation, or waits if `--wait` is given.
pub(super) fn run(arguments: &ExplainArguments) -> Result<(), ExplainError> {
    let group = utf8_percent_encode(&arguments.group, NON_ALPHANUMERIC);
    if let Some(goal) = &arguments.wait {
        let members = arguments.members.map(|count| format!("&members={count}")).unwrap_or_default();
        let topic =
            arguments.topic.as_ref().map(|name| format!("&topic={}", utf8_percent_encode(name, NON_ALPHANUMERIC)));
        return wait(arguments, &format!("/groups/{group}/wait?for={goal}{members}{}", topic.unwrap_or_default()));
    }
    let credentials = arguments.access.read()?;
    let (status, body) = http::get(&arguments.http, &credentials, &format!("/groups/{group}/explain"), TIMEOUT)?;
    if status != StatusCode::OK {
        return Err(ExplainError::Server(String::from_utf8_lossy(&body).trim().to_owned()));
    }
    let explanation: Explanation = parse_response(&arguments.http, &body)?;
    print_result(arguments, explanation, &body)
}

fn print_result(arguments: &ExplainArguments, text: impl Display, json: &[u8]) -> Result<(), ExplainError> {
    match arguments.output {
        Output::Text => Ok(print(text)?),
        Output::Json => Ok(print(printable_json(String::from_utf8_lossy(json).trim_end()) + "\n")?),
    }
}

fn wait(arguments: &ExplainArguments, path: &str) -> Result<(), ExplainError> {
    let ExplainArguments { group, http, timeout, .. } = arguments;
    let group = printable(group);
    let path = format!("{path}&timeout_ms={}", timeout.as_millis());
    let (status, body) = http::get(http, &arguments.access.read()?, &path, timeout.saturating_add(TIMEOUT))?;
    let response: WaitResponse = parse_response(&arguments.http, &body)?;
    match response {
        WaitResponse { state: Some(state), members: Some(members), nearest, .. } if status == StatusCode::OK => {
            if state == ClassicGroupState::Dead.name() {
                let hint = with_suggestion(format!("group {group} does not exist"), nearest.as_deref());
                return Err(ExplainError::Server(hint));
            }
            let noun = if members == 1 { "member" } else { "members" };
            print_result(arguments, format!("{group} is {state} and has {members} {noun}\n"), &body)
        }
        WaitResponse { reason, error, .. } => Err(ExplainError::Server(reason.or(error).unwrap_or_default())),
    }
}

pub(super) fn parse_response<T: DeserializeOwned>(address: &http::Endpoint, body: &[u8]) -> Result<T, RequestFailed> {
    let invalid = |error: serde_json::Error| RequestFailed::new(address, &format!("invalid response: {error}"));
    http::printable_from_json(body).map_err(invalid)
}
