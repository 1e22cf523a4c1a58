//! A change as the log prints it and the history stores it.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::TimestampMs;
use tracing::field::{DebugValue, DisplayValue};

/// Something that happened to the broker or to its topics, groups, users or schemas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The wall-clock time.
    pub at_ms: TimestampMs,
    /// What happened, in the words of the log.
    pub message: String,
    /// The other fields of the log line.
    pub details: BTreeMap<String, String>,
    /// The client whose request made an administrative change.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub by: Option<Requester>,
}

impl Event {
    /// Whether the event concerns this group.
    pub fn is_about_group(&self, group: &str) -> bool {
        self.details.get("group_id").is_some_and(|id| id == super::truncated(group))
    }
}

/// The sender of an administrative request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requester {
    /// `None` if the client has not authenticated.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub principal: Option<String>,
    pub client_id: String,
    pub host: String,
}

/// Collects the events of one input.
#[derive(Debug, Default)]
pub struct Events {
    pub(super) at_ms: TimestampMs,
    pub by: Option<Requester>,
    pub(crate) list: Vec<Event>,
}

impl Events {
    pub fn push(&mut self, message: String, details: &[(&str, &dyn Detail)]) {
        let details = details.iter().filter_map(|(name, value)| Some(((*name).to_owned(), value.text()?))).collect();
        self.list.push(Event { at_ms: self.at_ms, message, details, by: self.by.clone() });
    }
}

/// Logs an event and adds it to `$events`. The fields are those of `tracing::info!`, without its sigils.
#[macro_export]
macro_rules! event {
    ($events:expr, $($name:ident $(= $value:expr)?,)* $message:literal) => {{
        $($(let $name = $value;)?)*
        let message = format!($message);
        tracing::info!($($name,)* "{message}");
        $events.push(message, &[$((stringify!($name), &$name)),*]);
    }};
}
/// The value of an event's field.
pub trait Detail {
    /// `None` omits the field.
    fn text(&self) -> Option<String>;
}

macro_rules! plain_details {
    ($($type:ty),+) => {$(
        impl Detail for $type {
            fn text(&self) -> Option<String> {
                Some(self.to_string())
            }
        }
    )+};
}
plain_details!(&str, String, bool, i32, i64, usize);

impl<T: Detail> Detail for Option<T> {
    fn text(&self) -> Option<String> {
        self.as_ref()?.text()
    }
}

impl<T: Display> Detail for DisplayValue<T> {
    fn text(&self) -> Option<String> {
        Some(self.to_string())
    }
}

impl<T: Debug> Detail for DebugValue<T> {
    fn text(&self) -> Option<String> {
        Some(format!("{self:?}"))
    }
}
