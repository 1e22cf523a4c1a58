//! Builds error responses for requests that fail as a whole, and reads the error codes of any response.
//!
//! Kafka's counterpart is `AbstractRequest.getErrorResponse`, as of 4.4.0. Some APIs have a top-level error code,
//! others repeat the code for every requested item, and for a few it depends on the version. Each API's spec, in
//! `apis/specs/`, has its rule.

use std::collections::BTreeSet;

pub use super::apis::Injection;
use streamkeeper_base::types::ErrorCode;

use super::apis::Specified;
use super::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use super::{ErrorMessages, Request, Response};

/// Builds the response that rejects `request` as a whole, with `error` in the fields that Kafka uses in this `version`.
#[must_use]
pub fn error_response(request: &Request, version: i16, error: ErrorCode) -> Response {
    request.error_response(version, error)
}

/// Builds the response that rejects a `FindCoordinator` request as a whole.
pub fn find_coordinator_error(
    request: &FindCoordinatorRequest,
    version: i16,
    error: ErrorCode,
) -> FindCoordinatorResponse {
    FindCoordinatorRequest::SPEC.error_response(request, version, error)
}

/// Puts an injected error at the level of the response where a Kafka broker would report it.
pub fn injection(request: &Request, version: i16, error: ErrorCode) -> Injection {
    match request.injection(version, error) {
        Some(injection) => injection,
        None => Injection::Respond(request.error_response(version, error)),
    }
}

/// Sets the error message of a rejected request, if its API has a field for one. If there are very many items, only the
/// first ones get the message.
pub fn set_error_message(response: &mut Response, message: &str) {
    let mut messages = ErrorMessages::new();
    response.for_each_error_message(&mut |field| *field = messages.add(|| message.to_owned()));
}

/// The top-level error code of a response, or 0 if the API has none.
#[must_use]
pub fn top_level_error(response: &Response) -> i16 {
    response.top_level_error()
}

/// The distinct nonzero error codes of a response's items, such as partitions, topics, groups or members.
#[must_use]
pub fn part_errors(response: &Response) -> BTreeSet<i16> {
    let mut codes = BTreeSet::new();
    response.for_each_item_error(&mut |code| {
        if *code != 0 {
            codes.insert(*code);
        }
    });
    codes
}

/// The names of all distinct errors in a response, at any level.
pub fn error_names(response: &Response) -> impl Iterator<Item = &'static str> {
    let mut codes = part_errors(response);
    let top_level = top_level_error(response);
    if top_level != 0 {
        codes.insert(top_level);
    }
    codes.into_iter().map(|code| ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError).name())
}

#[cfg(test)]
mod tests;
