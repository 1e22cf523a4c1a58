//! The error codes of the registry's HTTP layer, which are those of Confluent's API. A code starts with its HTTP status.
//! The errors that the state machine also returns are constructors of [`RegistryError`].

use streamkeeper_cluster::registry::RegistryError;
use streamkeeper_http::body::BodyError;

pub(super) const BAD_REQUEST: u16 = 400;
pub(super) const FORBIDDEN: u16 = 40301;
const NOT_FOUND: u16 = 404;
pub(super) const SUBJECT_CONFIG_NOT_SET: u16 = 40408;
pub(super) const SUBJECT_MODE_NOT_SET: u16 = 40409;
const METHOD_NOT_ALLOWED: u16 = 405;
pub(super) const INCOMPATIBLE_SCHEMA: u16 = 409;
pub(super) const UNSUPPORTED_MEDIA_TYPE: u16 = 415;
pub(super) const INVALID_BODY: u16 = 422;
pub(super) const INVALID_VERSION: u16 = 42202;
pub(super) const INVALID_COMPATIBILITY: u16 = 42203;
pub(super) const INVALID_MODE: u16 = 42204;
pub(super) const INVALID_SUBJECT: u16 = 42208;
pub(super) const INVALID_RULE_SET: u16 = 42210;
const SERVICE_UNAVAILABLE: u16 = 503;
pub(super) const OPERATION_TIMED_OUT: u16 = 50002;

pub(super) fn not_found() -> RegistryError {
    RegistryError::new(NOT_FOUND, "HTTP 404 Not Found")
}

pub(super) fn method_not_allowed() -> RegistryError {
    RegistryError::new(METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed")
}

/// Clients take status 404 to mean that the registry lacks a feature.
pub(super) fn unsupported_feature() -> RegistryError {
    RegistryError::new(NOT_FOUND, "This registry has no schema tags, associations, encryption keys or exporters")
}

pub(super) fn invalid_field(name: &str, reason: impl std::fmt::Display) -> RegistryError {
    RegistryError::new(INVALID_BODY, format!("Invalid request body: the field '{name}' is invalid: {reason}"))
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
pub(super) fn unreadable_body(error: BodyError) -> RegistryError {
    match error {
        BodyError::TooLarge(_) => RegistryError::too_large(format!("Schema is too large: {error}")),
        BodyError::Incomplete(_) => RegistryError::new(BAD_REQUEST, error.to_string()),
        BodyError::Unavailable(_) => RegistryError::new(SERVICE_UNAVAILABLE, error.to_string()),
    }
}
