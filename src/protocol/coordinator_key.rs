//! The key types of a `FindCoordinator` request.

/// The key is a group id.
pub(crate) const GROUP_KEY_TYPE: i8 = 0;
/// The key is a transactional id.
pub(crate) const TRANSACTION_KEY_TYPE: i8 = 1;
