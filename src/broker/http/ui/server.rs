//! `/api/features` and `/api/server`: what the server offers, and statistics on the journal, disk, checkpoints, requests
//! and errors.

use serde_json::json;

use crate::http::call::Call;
use crate::http::responses::{HttpResult, ok};
use crate::server::Running;

pub(in crate::http) fn features(call: &Call<'_>) -> HttpResult {
    let ui = &call.context.ui;
    let Running { handle, bootstrap, .. } = call.running()?;
    Ok(ok(&json!({
        "has_registry": !ui.sampler.is_without_logs && handle.config().schema_registry_listen.is_some(),
        "has_actions": call.context.control.is_some() && call.context.check_records_access().is_ok(),
        "has_test_control": call.context.control.is_some(),
        "no_records": call.context.access.records_hidden_reason(),
        "is_gateway": ui.sampler.is_without_logs,
        "bootstrap": &*bootstrap,
        "is_bootstrap_secured": ui.is_bootstrap_secured,
    })))
}

pub(in crate::http) fn view(call: &Call<'_>) -> HttpResult {
    let Running { handle, metrics, .. } = call.running()?;
    let image = handle.image();
    let rates = call.context.ui.sampler.history().server_rates();
    Ok(ok(&json!({
        "version": env!("CARGO_PKG_VERSION"),
        "cluster_id": image.cluster_id.to_string(),
        "node_id": image.node_id,
        "shortage": handle.low_disk_space().map(|low| low.to_string()),
        "figures": metrics.snapshot(),
        "rates": rates,
    })))
}
