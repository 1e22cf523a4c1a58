//! `GET /history`: the events that the data directory or a gateway remembers.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::TimestampMs;
use streamkeeper_http::responses::{HttpError, HttpResult, ok};
use streamkeeper_node::Handle;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_node::history::{Event, Query, Requester};

use super::call::Call;
use super::members::STREAM_THREAD;
use super::parameters::{Parameter, invalid};

/// The most events that one response is built from.
pub const LIMIT_MAX: usize = 10_000;
/// A series of this many events becomes one entry.
const SERIES_MIN: usize = 5;
/// A longer pause ends a series. It is twice the longest restart backoff of Kubernetes.
const SERIES_PAUSE_MS: i64 = 10 * 60_000;

pub(super) const GROUP: Parameter<Option<String>> = Parameter::new("group").description("Only this group's events.");
pub(super) const TOPIC: Parameter<Option<String>> = Parameter::new("topic").description("Only this topic's events.");
pub(super) const AGE: Parameter<Option<i64>> =
    Parameter::new("max_age_ms").description("Only the events that are at most this old.");
pub(super) const MIN_AGE: Parameter<Option<i64>> =
    Parameter::new("min_age_ms").description("Only the events that are at least this old.");
pub(super) const EXPAND: Parameter<bool> =
    Parameter::new("expand").default("false").description("Lists each event of a series that repeats.");
pub(super) const LIMIT: Parameter<usize> = Parameter::new("limit")
    .default("100")
    .documented_minimum(1)
    .description("Only this many of the newest entries, at most 10,000.");

/// The response body.
#[derive(Serialize, Deserialize)]
pub struct EventList {
    /// Oldest first.
    pub events: Vec<Entry>,
    /// Whether older events have been left out.
    pub has_more: bool,
}

/// An event, or the first of a series.
#[derive(Serialize, Deserialize)]
pub struct Entry {
    #[serde(flatten)]
    pub event: Event,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub repeated: Option<Repeated>,
}

/// The extent of a series.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Repeated {
    count: usize,
    until_ms: TimestampMs,
}

pub(super) async fn list(call: &Call<'_>) -> HttpResult {
    let handle = call.running()?.handle;
    let limit = call.get(&LIMIT)?;
    if !(1..=LIMIT_MAX).contains(&limit) {
        return Err(invalid(LIMIT.name, &limit.to_string(), "a number from 1 to 10000"));
    }
    let at_age = |age_ms: i64| handle.wall().plus_ms(age_ms.saturating_neg());
    let (since, until) = (call.get(&AGE)?.map(at_age), call.get(&MIN_AGE)?.map(at_age));
    let (group, topic) = (call.get(&GROUP)?, call.get(&TOPIC)?);
    let hides_broker_changes =
        handle.config().has_authorizer() && call.context.access.records_hidden_reason().is_some();
    let query = Query { group, topic, since, until, only_requested: false, hides_broker_changes, limit: LIMIT_MAX + 1 };
    let events = read(&handle, query).await.map_err(HttpError::unavailable)?;
    let is_cut = events.len() > LIMIT_MAX;
    let mut entries = if call.get(&EXPAND)? {
        events.into_iter().map(|event| Entry { event, repeated: None }).collect()
    } else {
        fold(events)
    };
    let events = entries.split_off(entries.len().saturating_sub(limit));
    Ok(ok(&EventList { events, has_more: is_cut || !entries.is_empty() }))
}

/// Replaces each series of equal events with one entry, in the place of its first event.
pub(crate) fn fold(events: Vec<Event>) -> Vec<Entry> {
    let mut latest_series = BTreeMap::<_, usize>::new();
    // The index of each event's first in its series, and the extent of the series that starts at each index.
    let (mut firsts, mut extents) = (Vec::new(), BTreeMap::<usize, Repeated>::new());
    for (index, event) in events.iter().enumerate() {
        let first = latest_series.entry(identity(event)).or_insert(index);
        if extents.get(first).is_some_and(|extent| event.at_ms > extent.until_ms.plus_ms(SERIES_PAUSE_MS)) {
            *first = index;
        }
        let count = extents.get(first).map_or(1, |extent| extent.count + 1);
        extents.insert(*first, Repeated { count, until_ms: event.at_ms });
        firsts.push(*first);
    }
    let entries = events.into_iter().zip(firsts).enumerate().filter_map(|(index, (event, first))| {
        let repeated = extents.get(&first).copied().filter(|extent| extent.count >= SERIES_MIN);
        (repeated.is_none() || index == first).then_some(Entry { event, repeated })
    });
    entries.collect()
}

/// What the events of a series share. A restarted client gets a new member id and epoch, or a new stream thread.
fn identity(event: &Event) -> Vec<&str> {
    let mut texts = vec![event.message.as_str()];
    for (name, text) in event.details.iter().filter(|(name, _)| !matches!(name.as_str(), "epoch" | "member_id")) {
        let instance = text.rsplit_once(STREAM_THREAD).filter(|_| name == "client_id").map(|(instance, _)| instance);
        texts.extend([name.as_str(), instance.unwrap_or(text)]);
    }
    if let Some(Requester { principal, client_id, host }) = &event.by {
        texts.extend([principal.as_deref().unwrap_or_default(), client_id, host]);
    }
    texts
}

/// Returns the selected events, oldest first.
pub(super) async fn read(handle: &Handle, query: Query) -> Result<Vec<Event>, String> {
    let Some(history) = handle.history() else { return Ok(Vec::new()) };
    let unreadable = |error: &dyn fmt::Display| format!("the history cannot be read: {error}");
    let events = run_blocking(move || history.read(&query)).await.map_err(|error| unreadable(&error))?;
    events.map_err(|error| unreadable(&error))
}

/// Formats an event or a series as one line. The web UI converts the times at its start.
pub fn line(event: &Event, repeated: Option<Repeated>) -> String {
    let value = |text: &str| if text.contains(' ') || text.is_empty() { format!("{text:?}") } else { text.to_owned() };
    let time = |at: TimestampMs| jiff::Timestamp::from_second(at.0 / 1000).unwrap_or_default();
    let mut words = vec![format!("{} ", time(event.at_ms))];
    words.extend(repeated.map(|Repeated { count, until_ms }| format!("{count} times until {}:", time(until_ms))));
    words.push(event.message.clone());
    words.extend(event.details.iter().map(|(name, text)| format!("{name}={}", value(text))));
    if let Some(Requester { principal, client_id, host }) = &event.by {
        let user = principal.as_deref().map(|principal| format!("{}, ", value(principal))).unwrap_or_default();
        let host = if host.is_empty() { String::new() } else { format!(" on {host}") };
        words.push(format!("(by {user}client {}{host})", value(client_id)));
    }
    words.join(" ")
}
