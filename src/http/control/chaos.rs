//! The JSON API for chaos mode: `/test/v1/chaos`.

use serde::Deserialize;

use super::enabled;
use crate::http::body::NoFields;
use crate::http::call::Call;
use crate::http::responses::{HttpError, HttpResult, ok};
use crate::server::chaos::{Chaos, ChaosIntensity, ChaosKind};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StartBody {
    seed: u64,
    intensity: Option<ChaosIntensity>,
    kinds: Option<Vec<ChaosKind>>,
}

pub(in crate::http) fn report(call: &Call<'_>) -> HttpResult {
    Ok(ok(&enabled(call.context)?.faults.chaos.report()))
}

pub(in crate::http) fn start(call: &Call<'_>) -> HttpResult {
    let StartBody { seed, intensity, kinds } = call.body.parse()?;
    let kinds = kinds.unwrap_or_else(|| ChaosKind::ALL.to_vec());
    if kinds.is_empty() {
        return Err(HttpError::bad_request("kinds is empty; omit it to inject all kinds"));
    }
    let options = Chaos::new(seed).intensity(intensity.unwrap_or_default()).kinds(kinds);
    enabled(call.context)?.faults.chaos.start(options);
    report(call)
}

pub(in crate::http) async fn pause(call: &Call<'_>) -> HttpResult {
    let NoFields {} = call.body.parse()?;
    enabled(call.context)?.faults.chaos.pause().await;
    report(call)
}

pub(in crate::http) fn resume(call: &Call<'_>) -> HttpResult {
    let NoFields {} = call.body.parse()?;
    let is_on = enabled(call.context)?.faults.chaos.resume();
    if !is_on {
        return Err(HttpError::bad_request(
            "chaos is off; turn it on with the fixture's chaos option, STREAMKEEPER_CHAOS=SEED or POST /test/v1/chaos",
        ));
    }
    report(call)
}
