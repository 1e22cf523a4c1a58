//! Error responses to requests that the runtime could not handle.

use bytes::Bytes;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::Unavailable;
use streamkeeper_node::work::Outcome;
use streamkeeper_protocol::apis::Outage;
use streamkeeper_protocol::errors::{error_response, set_error_message};
use streamkeeper_protocol::{ApiKey, Request, Response, WireError};

/// The outcome of a request that the runtime could not handle. Decodes the body again, because the error response
/// repeats the request's topic and group names.
pub(super) fn outcome(api: ApiKey, version: i16, body: &Bytes, cause: Unavailable) -> Result<Outcome, WireError> {
    let request = Request::decode(api, version, body.clone())?;
    if matches!(&request, Request::Produce(request) if request.acks == 0) {
        return Ok(Outcome::Close("a Produce request with acks=0 could not be appended"));
    }
    Ok(Outcome::Response(unavailable_response(&request, version, cause)))
}

/// The error response to a request that the runtime could not handle.
pub(super) fn unavailable_response(request: &Request, version: i16, cause: Unavailable) -> Response {
    let code = match request.api().outage() {
        Outage::Partition => cause.partition_error_code(),
        Outage::Coordinator => cause.coordinator_error_code(),
        Outage::ShareSession => ErrorCode::ShareSessionNotFound,
    };
    let mut response = error_response(request, version, code);
    set_error_message(&mut response, &cause.to_string());
    response
}
