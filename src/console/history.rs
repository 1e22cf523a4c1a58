//! `GET /history`: the events that the data directory remembers.

use std::fmt;

use serde::{Deserialize, Serialize};
use streamkeeper_http::responses::{HttpError, HttpResult, ok};
use streamkeeper_node::Handle;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_node::history::{Event, Query, Requester};

use super::call::Call;
use super::parameters::{Parameter, invalid};

/// The most events in one response.
pub const LIMIT_MAX: usize = 10_000;

pub(super) const GROUP: Parameter<Option<String>> = Parameter::new("group").description("Only this group's events.");
pub(super) const TOPIC: Parameter<Option<String>> = Parameter::new("topic").description("Only this topic's events.");
pub(super) const AGE: Parameter<Option<i64>> =
    Parameter::new("max_age_ms").description("Only the events that are at most this old.");
pub(super) const LIMIT: Parameter<usize> = Parameter::new("limit")
    .default("100")
    .documented_minimum(1)
    .description("Only this many of the newest events, at most 10,000.");

/// The response body.
#[derive(Serialize, Deserialize)]
pub struct EventList {
    /// Oldest first.
    pub events: Vec<Event>,
    /// Whether the limit has left out older events.
    pub has_more: bool,
}

pub(super) async fn list(call: &Call<'_>) -> HttpResult {
    let handle = call.running()?.handle;
    let limit = call.get(&LIMIT)?;
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(invalid(LIMIT.name, &limit.to_string(), "a number from 1 to 10000"));
    }
    if handle.history().is_none() {
        return Err(HttpError::bad_request("a gateway keeps no history; its log has the same events"));
    }
    let since = call.get(&AGE)?.map(|age_ms| handle.wall().plus_ms(age_ms.saturating_neg()));
    let (group, topic) = (call.get(&GROUP)?, call.get(&TOPIC)?);
    let hides_broker_changes =
        handle.config().has_authorizer() && call.context.access.records_hidden_reason().is_some();
    let query = Query { group, topic, since, only_requested: false, hides_broker_changes, limit: limit + 1 };
    let mut events = read(&handle, query).await.map_err(HttpError::unavailable)?;
    let has_more = events.len() > limit;
    Ok(ok(&EventList { events: events.split_off(usize::from(has_more)), has_more }))
}

/// Returns the selected events, oldest first. A gateway has none.
pub(super) async fn read(handle: &Handle, query: Query) -> Result<Vec<Event>, String> {
    let Some(history) = handle.history() else { return Ok(Vec::new()) };
    let unreadable = |error: &dyn fmt::Display| format!("the history cannot be read: {error}");
    let events = run_blocking(move || history.read(&query)).await.map_err(|error| unreadable(&error))?;
    events.map_err(|error| unreadable(&error))
}

/// Formats an event as one line.
pub fn line(event: &Event) -> String {
    let value = |text: &str| if text.contains(' ') || text.is_empty() { format!("{text:?}") } else { text.to_owned() };
    let time = jiff::Timestamp::from_second(event.at_ms.0 / 1000).unwrap_or_default();
    let mut words = vec![format!("{time} "), event.message.clone()];
    words.extend(event.details.iter().map(|(name, text)| format!("{name}={}", value(text))));
    if let Some(Requester { principal, client_id, host }) = &event.by {
        let user = principal.as_deref().map(|principal| format!("{}, ", value(principal))).unwrap_or_default();
        let host = if host.is_empty() { String::new() } else { format!(" on {host}") };
        words.push(format!("(by {user}client {}{host})", value(client_id)));
    }
    words.join(" ")
}
