//! The handlers of `GET /groups/GROUP/wait` and `GET /topics/TOPIC/wait`.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use serde::Serialize;
use serde_json::{Value, json};
use streamkeeper_broker::ServerState;
use streamkeeper_http::responses::{self, HttpError, HttpResponse, HttpResult, bounded_duration, ok};
use tokio::sync::SemaphorePermit;

use super::{Goal, GroupWait, WaitCondition, WaitError, Waiter};
use crate::call::Call;
use crate::parameters::{GROUP, Parameter, ParameterValue, TOPIC};
use crate::{GATEWAY_HAS_NO_RECORDS, GATEWAY_ON_STANDBY, HttpContext, waits};

pub(crate) const TIMEOUT_MAX: Duration = Duration::from_mins(10);
/// Maximum number of concurrent waits. It is below the connection limit, so that other requests can still be served.
pub(crate) const WAITS_MAX: usize = 48;

pub(crate) const GOAL: Parameter<GroupWait> = Parameter::new("for")
    .description(
        "The state to wait for.\n\
         - `stable`: The group has members, all have their assignment, and no task move is pending.\n\
         - `consuming`: Every assigned partition has also been fetched, so a `latest` consumer receives its next \
         record. New partitions count only once assigned.\n\
         - `empty`: The group has no members or does not exist.\n\
         - `caught-up`: The group has committed all records of its assigned partitions, and of those with a committed \
         offset.",
    )
    .if_missing("missing parameter 'for': expected one of stable, consuming, empty, caught-up");
pub(crate) const MEMBERS: Parameter<Option<usize>> = Parameter::new("members")
    .documented_minimum(1)
    .description("Also requires exactly this many members, and a finished rebalance. Not with `empty`.");
pub(crate) const ONLY_TOPIC: Parameter<Option<String>> =
    Parameter::new("topic").description("With `caught-up`: covers all partitions of this topic, and no others.");
pub(crate) const RECORDS: Parameter<u64> = Parameter::new("records")
    .description("The least number of records that a `read_committed` consumer must be able to read.")
    .if_missing("missing parameter 'records': the number of records to wait for");
pub const TIMEOUT: Parameter<Timeout> =
    Parameter::new("timeout_ms").description("How long to wait, in milliseconds.").default("30000");

impl ParameterValue for GroupWait {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        if let Some((_, wait)) = Self::NAMED.into_iter().find(|(goal, _)| *goal == text) {
            return Ok(wait);
        }
        let goals = Self::NAMED.map(|(goal, _)| goal).join(", ");
        Err(HttpError::bad_request(format!("invalid value {text:?} for parameter '{name}': expected one of {goals}")))
    }

    fn schema() -> Value {
        json!({ "type": "string", "enum": Self::NAMED.map(|(goal, _)| goal) })
    }
}

/// The timeout of a wait, up to [`TIMEOUT_MAX`].
pub struct Timeout(pub Duration);

impl ParameterValue for Timeout {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        bounded_duration(name, u64::parse(name, text)?, TIMEOUT_MAX).map(Self)
    }

    fn schema() -> Value {
        json!({ "type": "integer", "minimum": 0, "maximum": TIMEOUT_MAX.as_millis() })
    }
}

#[derive(Serialize)]
struct ReachedResponse {
    reached: bool,
    #[serde(flatten)]
    found: waits::WaitOutcome,
}

/// Waits until a group reaches the requested goal.
pub(crate) async fn for_group(call: &Call<'_>) -> HttpResult {
    wait(call, group_condition(call)?).await
}

/// Waits until a topic has the requested number of records.
pub(crate) async fn for_topic(call: &Call<'_>) -> HttpResult {
    wait(call, topic_condition(call)?).await
}

pub fn group_condition(call: &Call<'_>) -> Result<WaitCondition, HttpError> {
    let mut group_wait = call.get(&GOAL)?;
    if let Some(members) = call.get(&MEMBERS)? {
        group_wait = group_wait.members(members);
    }
    Ok(WaitCondition::Group { group: call.get(&GROUP)?, wait: group_wait, topic: call.get(&ONLY_TOPIC)? })
}

pub fn topic_condition(call: &Call<'_>) -> Result<WaitCondition, HttpError> {
    let count = call.get(&RECORDS)?;
    Ok(WaitCondition::Records { topic: call.get(&TOPIC)?, count })
}

async fn wait(call: &Call<'_>, condition: WaitCondition) -> HttpResult {
    let context = call.context;
    let needs_logs = match &condition {
        WaitCondition::Group { wait, .. } => wait.goal == Goal::Consuming,
        WaitCondition::Records { .. } => true,
    };
    if context.ui.sampler.is_without_logs && needs_logs {
        return Err(HttpError::bad_request(GATEWAY_HAS_NO_RECORDS));
    }
    if matches!(*context.state.borrow(), ServerState::Standby(_)) {
        return Err(HttpError::unavailable(GATEWAY_ON_STANDBY));
    }

    let Timeout(timeout) = call.get(&TIMEOUT)?;
    let _permit = acquire_permit(context)?;
    let connections = Arc::clone(&context.ui.connections);
    let faults = context.control.as_ref().and_then(|control| control.disturbances());
    let waiter = Waiter { state: context.state.clone(), stop: context.stop.clone(), timeout, connections, faults };
    let result = waiter.wait_for(condition).await;
    Ok(match result {
        Ok(outcome) => reached(outcome),
        Err(error) => not_reached(&error),
    })
}

/// Counts a wait against [`WAITS_MAX`] until the permit is dropped.
pub fn acquire_permit(context: &HttpContext) -> Result<SemaphorePermit<'_>, HttpError> {
    let permit = context.wait_permits.try_acquire();
    permit.map_err(|_| HttpError::unavailable(format!("too many concurrent waits (the limit is {WAITS_MAX})")))
}

/// The response of a wait whose condition was met.
pub fn reached(found: waits::WaitOutcome) -> HttpResponse {
    ok(&ReachedResponse { reached: true, found })
}

/// The response of a wait that ended before its condition was met.
pub fn not_reached(error: &WaitError) -> HttpResponse {
    let status = match error {
        WaitError::TimedOut(_) => StatusCode::REQUEST_TIMEOUT,
        WaitError::Invalid(message) => return HttpError::bad_request(message).into_response(),
        WaitError::Stopping => StatusCode::SERVICE_UNAVAILABLE,
    };
    responses::json(status, &json!({ "reached": false, "reason": error.to_string() }))
}
