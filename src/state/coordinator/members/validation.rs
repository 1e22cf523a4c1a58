//! The stateless checks that the heartbeat requests of all group types have in common.

use crate::coordinator::GroupError;

/// The rebalance timeout of a request that omits it.
pub(in crate::coordinator) const NO_REBALANCE_TIMEOUT: i32 = -1;

/// Whether the text is empty or has only whitespace.
pub(in crate::coordinator) fn is_blank(text: &str) -> bool {
    text.trim().is_empty()
}

/// Rejects the request if `text` is blank. `field` is the field's name in Kafka's schema.
pub(in crate::coordinator) fn check_not_blank(field: &str, text: &str) -> Result<(), GroupError> {
    if is_blank(text) {
        return invalid(format!("{field} can't be empty."));
    }
    Ok(())
}

/// Rejects the request if `text` is blank. A null field is accepted.
pub(in crate::coordinator) fn check_null_or_not_blank(field: &str, text: Option<&str>) -> Result<(), GroupError> {
    match text {
        Some(text) => check_not_blank(field, text),
        None => Ok(()),
    }
}

/// Fails with `INVALID_REQUEST`.
#[cold]
pub(in crate::coordinator) fn invalid<T>(text: impl Into<String>) -> Result<T, GroupError> {
    Err(GroupError::invalid_request(text))
}
