//! The API versions at which a message changes, if several modules depend on the change.

/// The first `OffsetFetch` version with batched groups (KIP-709).
pub(crate) const OFFSET_FETCH_BATCHED_SINCE: i16 = 8;
/// The first `FindCoordinator` version with batched lookups (KIP-699).
pub(crate) const FIND_COORDINATOR_BATCHED_SINCE: i16 = 4;
/// The first `AddPartitionsToTxn` version with batched transactions and a top-level error code.
pub(crate) const ADD_PARTITIONS_BATCHED_SINCE: i16 = 4;
/// The first `DeleteTopics` version that lists topics in `topics`, by name or id.
pub(crate) const DELETE_TOPICS_IDS_SINCE: i16 = 6;
/// The first `OffsetCommit` and `OffsetFetch` version that identifies topics by id.
pub(crate) const OFFSET_IDS_SINCE: i16 = 10;
/// The first `TxnOffsetCommit` version that identifies topics by id.
pub(crate) const TXN_OFFSET_IDS_SINCE: i16 = 6;
/// The first `Produce` version that identifies topics by id.
pub(crate) const PRODUCE_IDS_SINCE: i16 = 13;
