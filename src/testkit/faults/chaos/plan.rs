//! Chosen faults at chosen requests, and their text form, such as `Produce#2:lost_response`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use streamkeeper_base::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use streamkeeper_base::types::{ErrorCode, units};
use streamkeeper_protocol::ApiKey;

use super::pattern::NamePattern;
use super::subject::Subject;
use super::table::{ChaosFault, FAULTS};

/// The longest delay, downtime or outage.
pub const DURATION_MAX: Duration = Duration::from_mins(10);
/// The maximum number of faults in a plan.
pub(super) const PLANNED_MAX: usize = 1_000;
/// The start of a word that names a spared client.
const SPARE_PREFIX: &str = "spare=";
const TOPIC_PREFIX: &str = "topic=";
const GROUP_PREFIX: &str = "group=";
/// The characters that are percent-encoded in a name, so that it needs no escaping in any language.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*');

/// A fault at one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct PlannedFault {
    pub api: ApiKey,
    /// The number of the request among those of its API that can trigger the fault, from 1.
    pub request: u64,
    pub fault: ChaosFault,
}

/// The faults that reproduce a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replay {
    pub faults: Vec<PlannedFault>,
    /// The ids of the clients whose requests are not counted, and get no faults.
    pub spared: Vec<NamePattern>,
    /// If this is set, only its requests are counted.
    pub subject: Option<Subject>,
}

/// Parses words that are separated by spaces or commas.
pub(crate) fn parse_plan(text: &str) -> Result<Replay, String> {
    let words = text.split(|char: char| char.is_whitespace() || char == ',').filter(|word| !word.is_empty());
    let mut replay = Replay::default();
    for (index, word) in words.enumerate() {
        if index == PLANNED_MAX {
            return Err(format!("at most {PLANNED_MAX} faults can be replayed"));
        }
        if let Some(client) = word.strip_prefix(SPARE_PREFIX) {
            replay.spared.push(NamePattern(decoded(client)));
            continue;
        }
        if let Some(subject) = parse_subject(word) {
            if replay.subject.replace(subject).is_some() {
                return Err("a replay can name only one topic or group".to_owned());
            }
            continue;
        }
        let planned: PlannedFault = word.parse()?;
        if let Some(other) = replay.faults.iter().find(|other| other.has_same_request(&planned)) {
            return Err(format!("{other} and {planned} name the same request, which can get only one fault"));
        }
        replay.faults.push(planned);
    }
    if replay.faults.is_empty() {
        return Err("no fault is named; expected a list such as \"Produce#2:lost_response\"".to_owned());
    }
    Ok(replay)
}

fn parse_subject(word: &str) -> Option<Subject> {
    let topic = word.strip_prefix(TOPIC_PREFIX).map(decoded).map(Subject::Topic);
    topic.or_else(|| word.strip_prefix(GROUP_PREFIX).map(decoded).map(Subject::Group))
}

fn decoded(name: &str) -> String {
    percent_decode_str(name).decode_utf8_lossy().into_owned()
}

impl fmt::Display for Replay {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults: Vec<String> = self.faults.iter().map(ToString::to_string).collect();
        out.write_str(&faults.join(" "))?;
        match &self.subject {
            Some(Subject::Topic(topic)) => write!(out, " {TOPIC_PREFIX}{}", utf8_percent_encode(topic, ESCAPED))?,
            Some(Subject::Group(group)) => write!(out, " {GROUP_PREFIX}{}", utf8_percent_encode(group, ESCAPED))?,
            None => {}
        }
        for NamePattern(client) in &self.spared {
            write!(out, " {SPARE_PREFIX}{}", utf8_percent_encode(client, ESCAPED))?;
        }
        Ok(())
    }
}

impl PlannedFault {
    pub fn is_at(&self, api: ApiKey, request: u64) -> bool {
        self.api == api && self.request == request
    }

    pub fn has_same_request(&self, other: &Self) -> bool {
        self.is_at(other.api, other.request) && self.fault.row().trigger == other.fault.row().trigger
    }
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}#{}:{}", self.api.name(), self.request, self.fault.name())?;
        let mut fault = self.fault;
        if let Some(error) = fault.error_mut() {
            write!(out, "={}", error.name())?;
        }
        if let Some(length) = fault.length_mut() {
            write!(out, "={}ms", length.as_millis())?;
        }
        Ok(())
    }
}

impl FromStr for PlannedFault {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_planned(text)
            .map_err(|reason| format!("invalid fault {:?}: {reason}", abbreviated(text, EXCERPT_BYTES_MAX)))
    }
}

impl TryFrom<String> for PlannedFault {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<PlannedFault> for String {
    fn from(planned: PlannedFault) -> Self {
        planned.to_string()
    }
}

fn parse_planned(text: &str) -> Result<PlannedFault, String> {
    const EXPECTED: &str = "expected API#NUMBER:FAULT, such as Produce#2:lost_response";

    let (place, fault) = text.split_once(':').ok_or(EXPECTED)?;
    let (api, request) = place.split_once('#').ok_or(EXPECTED)?;
    let api = parse_api(api)?;
    let Ok(request @ 1..) = request.parse::<u64>() else {
        return Err("the number of the request must be 1 or more".to_owned());
    };
    let fault = parse_fault(fault)?;
    let allowed = fault.row().apis;
    if !allowed.is_empty() && !allowed.contains(&api) {
        let names: Vec<&str> = allowed.iter().copied().map(ApiKey::name).collect();
        return Err(format!("{} applies only to {} requests", fault.name(), names.join(" and ")));
    }
    Ok(PlannedFault { api, request, fault })
}

fn parse_api(name: &str) -> Result<ApiKey, String> {
    let apis = || ApiKey::ALL.iter().copied().filter(|api| api.traffic().is_some());
    apis().find(|api| api.name() == name).ok_or_else(|| {
        let names: Vec<&str> = apis().map(ApiKey::name).collect();
        format!("the API must be one of {}", names.join(", "))
    })
}

fn parse_fault(text: &str) -> Result<ChaosFault, String> {
    let (name, argument) = text.split_once('=').map_or((text, None), |(name, argument)| (name, Some(argument)));
    let Some(mut fault) = FAULTS.iter().find(|row| row.name == name).map(|row| row.fault) else {
        let names: Vec<&str> = FAULTS.iter().map(|row| row.name).collect();
        return Err(format!("the fault must be one of {}", names.join(", ")));
    };
    if let Some(error) = fault.error_mut() {
        *error = parse_error(argument.unwrap_or_default())?;
    } else if let Some(length) = fault.length_mut() {
        *length = parse_time(argument.unwrap_or_default())?;
    } else if argument.is_some() {
        return Err(format!("{name} takes no value"));
    }
    Ok(fault)
}

fn parse_error(name: &str) -> Result<ErrorCode, String> {
    let error = ErrorCode::ALL.iter().copied().find(|error| error.name() == name && !error.is_none());
    error.ok_or_else(|| "expected the name of a Kafka error, such as error=NOT_LEADER_OR_FOLLOWER".to_owned())
}

fn parse_time(text: &str) -> Result<Duration, String> {
    match units::duration_ms(text).map(Duration::from_millis) {
        Some(time) if time <= DURATION_MAX => Ok(time),
        _ => Err("expected a time of at most 10 minutes, such as =200ms or =5s".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_is_parsed_as_it_is_printed() {
        let text = "Produce#1:error=NOT_ENOUGH_REPLICAS Produce#2:error_after_write=REQUEST_TIMED_OUT \
            Produce#3:outage=5000ms Fetch#1:delay=50ms Fetch#2:crash=0ms EndTxn#1:lost_response Metadata#9:disconnect \
            OffsetCommit#1:fence EndTxn#2:abort Fetch#1:revoke_before Fetch#4:revoke_after Fetch#5:stop_app \
            Fetch#9:stop_app_before_read Fetch#1:stop_app_after_read ShareFetch#1:kill_app_after_read \
            Fetch#6:kill_app EndTxn#3:kill_app_after_write OffsetCommit#2:coordinator_outage=2000ms \
            Fetch#7:refuse=1000ms Produce#4:final_error Produce#5:kill_app_after_commit Metadata#9:unknown_topic \
            group=a%20b spare=my%20%22*";
        let replay = parse_plan(text).unwrap();
        assert_eq!(replay.to_string(), text);
        assert!(FAULTS.iter().all(|row| replay.faults.iter().any(|planned| planned.fault.name() == row.name)));
        assert!(replay.spared[0].matches("my \"test\""));
        assert_eq!(parse_plan(" Produce#3:outage=5s,\n"), parse_plan("Produce#3:outage=5000ms"));
    }

    #[test]
    fn an_invalid_plan_is_rejected_with_the_reason() {
        for (text, reason) in [
            ("", "no fault is named"),
            ("Produce", "expected API#NUMBER:FAULT"),
            ("Produce#0:fence", "1 or more"),
            ("CreateTopics#1:disconnect", "the API must be one of Produce, Fetch"),
            ("Produce#1:explode", "the fault must be one of"),
            ("Produce#1:fence=1s", "fence takes no value"),
            ("Produce#1:delay", "such as =200ms"),
            ("Produce#1:error=NONE", "the name of a Kafka error"),
            ("Produce#1:delay=601s", "at most 10 minutes"),
            ("Fetch#1:outage=1s", "only to Produce requests"),
            ("Heartbeat#1:revoke_after", "only to Fetch requests"),
            ("Fetch#1:disconnect Fetch#1:delay=1s", "the same request"),
            ("Produce#1:disconnect topic=a group=b", "only one topic or group"),
        ] {
            let error = parse_plan(text).unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }
}
