//! The key types of a `FindCoordinator` request.

/// The key is a group id.
pub const GROUP_KEY_TYPE: i8 = 0;
/// The key is a transactional id.
pub const TRANSACTION_KEY_TYPE: i8 = 1;
