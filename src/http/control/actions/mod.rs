//! The routes under `/api/actions`, with which the web UI produces a record, creates a topic or resets a group's
//! offsets. They accept requests from the web UI. All other test control routes reject requests from any web page.

pub(in crate::http) mod produce;
pub(in crate::http) mod reset;

use hyper::body::Incoming;
use hyper::{Method, StatusCode};

use super::{NO_QUERY, enabled, origin};
use crate::http::body::{JsonBody, RECORDS_BYTES_MAX};
use crate::http::call::{Call, Handler};
use crate::http::responses::{HttpError, HttpResult};

/// Checks the request for an action, receives its body and runs its handler.
pub(in crate::http) async fn serve(mut call: Call<'_>, body: Incoming, handler: Handler) -> HttpResult {
    let control = enabled(call.context)?;
    if call.head.method != Method::POST {
        return Err(HttpError::new(StatusCode::METHOD_NOT_ALLOWED, "method not allowed; use POST"));
    }
    origin::check_same_origin(&call.head.headers, call.context.auth.requires_auth())?;
    call.context.ui.check_records_access()?;
    if call.head.uri.query().is_some() && !call.arguments.takes_query {
        return Err(HttpError::bad_request(NO_QUERY));
    }

    call.body = JsonBody::receive(body, RECORDS_BYTES_MAX, call.running().ok()).await?;
    control.faults.chaos.recovered().await;
    // Wait for any restart in progress, and block further restarts until the handler has finished.
    let _no_restart = control.replacement.read().await;
    call.pin_runtime(call.running()?);
    handler.run(&call).await
}
