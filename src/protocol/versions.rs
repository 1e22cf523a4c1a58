//! The API versions at which a message changes, if several modules depend on the change.

/// The first `OffsetFetch` version with batched groups (KIP-709).
pub const OFFSET_FETCH_BATCHED_SINCE: i16 = 8;
/// The first `FindCoordinator` version with batched lookups (KIP-699).
pub const FIND_COORDINATOR_BATCHED_SINCE: i16 = 4;
/// The first `AddPartitionsToTxn` version with batched transactions and a top-level error code.
pub const ADD_PARTITIONS_BATCHED_SINCE: i16 = 4;
/// The first `DeleteTopics` version that lists topics in `topics`, by name or id.
pub const DELETE_TOPICS_IDS_SINCE: i16 = 6;
/// The first `OffsetCommit` and `OffsetFetch` version that identifies topics by id.
pub const OFFSET_IDS_SINCE: i16 = 10;
/// The first `TxnOffsetCommit` version that identifies topics by id.
pub const TXN_OFFSET_IDS_SINCE: i16 = 6;
/// The first `Produce` version that identifies topics by id.
pub const PRODUCE_IDS_SINCE: i16 = 13;
