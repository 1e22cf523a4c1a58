//! A share group's progress, computed by the share partitions state machine and reported together with the group.

use super::{MemberId, TimestampMs, TopicName, TopicPartition};

/// A share group's progress in one partition. Like Kafka's lag, the counts are in offsets, not records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareProgress {
    pub topic: TopicName,
    pub partition: TopicPartition,
    /// The share partition's start offset. Until the first fetch, it is `None` and all counts are 0.
    pub start_offset: Option<i64>,
    /// The log end offset.
    pub end_offset: i64,
    /// Offsets that are not yet acknowledged or archived, whether or not they are acquired.
    pub lag: i64,
    /// Offsets currently acquired by members.
    pub in_flight: i64,
    /// Offsets that are still unfinished after at least one completed delivery attempt.
    pub returned: i64,
    /// Offsets waiting to be written to the dead-letter topic.
    pub dead_letters: i64,
    /// Set if the in-flight limit is reached and the record at the start offset is still acquired, which blocks the
    /// delivery of new records. Contains the member that holds that record and the time at which its lock expires.
    pub held_back_by: Option<(MemberId, TimestampMs)>,
}

/// Record counts over all share groups. `in_flight` is the number currently acquired, and the others are totals since
/// startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShareMeters {
    pub in_flight: i64,
    /// Acquired by a member, including redeliveries.
    pub delivered: i64,
    pub redelivered: i64,
    pub accepted: i64,
    /// Released by a member.
    pub released: i64,
    /// Released because the lock expired or the session closed.
    pub expired: i64,
    /// Rejected, or at the delivery count limit.
    pub archived: i64,
    pub dead_lettered: i64,
    /// Archived without a dead letter, because the group's queue was disabled while they waited for one.
    pub dead_letter_failed: i64,
}
