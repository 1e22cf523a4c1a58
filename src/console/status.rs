//! The handlers of the health checks, the metrics and the explanation of a group.

use hyper::StatusCode;
use serde_json::{Value, json};
use streamkeeper_broker::limits::{configured_max, limit_reached};
use streamkeeper_broker::{Running, ServerState};
use streamkeeper_http::responses::{HttpError, HttpResponse, HttpResult, ok, text, with_content_type};
use streamkeeper_node::Status;
use tokio::sync::Mutex;

use super::GATEWAY_ON_STANDBY;
use super::call::Call;
use super::explain::report::{ExplainError, explain};
use super::metrics::states::{StateNames, with_names};
use super::parameters::{GROUP, Parameter, ParameterValue};

/// Held while the metrics are rendered, because the memory limit has room for only one large operation.
static SCRAPE: Mutex<()> = Mutex::const_new(());

pub(super) const STATES: Parameter<Option<RequestedStateNames>> = Parameter::new("states")
    .description("`kafka` uses the group state names of Kafka's exporter, and `both` adds them to the default names.");

/// The value of the `states` parameter, or `None` if it is invalid. Parsing never fails, so that [`metrics`] can report
/// an invalid value as plain text.
pub(super) struct RequestedStateNames(Option<StateNames>);

impl ParameterValue for RequestedStateNames {
    fn parse(_: &str, text: &str) -> Result<Self, HttpError> {
        Ok(Self(match text {
            "kafka" => Some(StateNames::Kafka),
            "both" => Some(StateNames::Both),
            _ => None,
        }))
    }

    fn schema() -> Value {
        json!({ "type": "string", "enum": ["kafka", "both"] })
    }
}

/// The liveness probe. It fails once the broker has failed, such as after a write error. It succeeds during loading,
/// which may take a long time.
pub(super) fn liveness(call: &Call<'_>) -> HttpResponse {
    let state = call.state();
    if state.failure().is_some() { status_response(&state) } else { text(StatusCode::OK, "ok\n") }
}

/// The readiness probe. A broker with low disk space or no free connection stays ready and reports
/// the problem in the body. Consumers and administrators must still reach it, and a restart would not help.
pub(super) fn readiness(call: &Call<'_>) -> HttpResponse {
    let state = call.state();
    let response = status_response(&state);
    if response.status() != StatusCode::OK {
        return response;
    }
    let Some(running) = state.running() else { return response };
    if running.metrics.authentication.blocked_listeners.get() > 0 {
        let reason = "a listener rejects all clients: its dynamic TLS or SASL settings are unusable\n";
        return text(StatusCode::SERVICE_UNAVAILABLE, reason);
    }

    let mut problems = Vec::new();
    if let Some(low_disk_space) = running.handle.low_disk_space() {
        problems.push(format!("records, commits and new topics are rejected: {low_disk_space}"));
    }
    if running.handle.disk().is_some_and(|disk| disk.has_waiting_write()) {
        problems.push("writes wait for disk space, quota or inodes".to_owned());
    }
    if let Some(max) = running.metrics.requests.reached_connection_limit() {
        problems.push(limit_reached(max, configured_max(&running.handle)));
    }
    if problems.is_empty() {
        return response;
    }
    text(StatusCode::OK, &format!("ready, but {}\n", problems.join("; and ")))
}

/// Returns 200 if the broker is serving, otherwise 503 with the reason.
fn status_response(state: &ServerState) -> HttpResponse {
    if let Some(failure) = state.failure() {
        return text(StatusCode::SERVICE_UNAVAILABLE, &format!("failed: {failure}\n"));
    }
    if matches!(state, ServerState::Standby(_)) {
        return text(StatusCode::SERVICE_UNAVAILABLE, "waiting: this gateway is on standby\n");
    }
    let Some(running) = state.running() else { return text(StatusCode::SERVICE_UNAVAILABLE, "loading\n") };
    let status = running.handle.status().borrow().clone();
    match status {
        Status::Serving => text(StatusCode::OK, "ready\n"),
        Status::Stopped | Status::Failed(_) => text(StatusCode::SERVICE_UNAVAILABLE, "stopping\n"),
    }
}

pub(super) async fn metrics(call: &Call<'_>) -> HttpResult {
    let names = match call.get(&STATES)? {
        None => StateNames::SnakeCase,
        Some(RequestedStateNames(Some(names))) => names,
        Some(RequestedStateNames(None)) => {
            return Ok(text(StatusCode::BAD_REQUEST, "invalid states parameter: expected kafka or both\n"));
        }
    };

    let _turn = SCRAPE.lock().await;
    let state = call.state();
    let rendered = match &state {
        ServerState::Running(running) => {
            if let Some(expiry) = call.context.access.auth.certificate_expiry() {
                running.metrics.authentication.set_certificate_expiry("http", expiry);
            }
            refresh_registry_metrics(running);
            let sampler = &call.context.ui.sampler;
            running.metrics.text().map(|text| sampler.append_metrics(with_names(&text, names), running.handle.config()))
        }
        ServerState::Standby(metrics) => metrics.text().map(|text| with_names(&text, names)),
        // Fail the scrape instead of wrongly reporting zero groups.
        ServerState::Loading | ServerState::ReloadFailed(_) => return Ok(status_response(&state)),
    };
    Ok(match rendered {
        Ok(mut body) => {
            body.shrink_to_fit();
            with_content_type("text/plain; version=0.0.4; charset=utf-8", body.into())
        }
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error}\n")),
    })
}

pub(super) async fn explain_group(call: &Call<'_>) -> HttpResult {
    let state = call.state();
    if matches!(state, ServerState::Standby(_)) {
        return Ok(text(StatusCode::SERVICE_UNAVAILABLE, &format!("{GATEWAY_ON_STANDBY}\n")));
    }
    let Some(running) = state.running() else { return Ok(status_response(&state)) };
    let Ok(group) = call.get(&GROUP) else {
        return Ok(text(StatusCode::BAD_REQUEST, "the group id is not valid UTF-8\n"));
    };
    let result = explain(call, running, &group).await;
    Ok(match result {
        Ok(explanation) => ok(&explanation),
        Err(error @ ExplainError::UnknownGroup(_)) => text(StatusCode::NOT_FOUND, &format!("{error}\n")),
        Err(error) => text(StatusCode::SERVICE_UNAVAILABLE, &format!("{error}\n")),
    })
}

/// Updates the metrics of the schema registry's contents before a scrape.
fn refresh_registry_metrics(running: &Running) {
    let image = running.handle.registry();
    let config = running.handle.config();
    let limit_bytes = if config.schema_registry_listen.is_some() { config.schema_registry_max_bytes } else { 0 };
    running.metrics.schema_registry.set_contents(image.counts(), image.bytes, limit_bytes);
}
