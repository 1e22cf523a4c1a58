//! How far a share group has come: found out by the deliveries, told with the group.

use super::{MemberId, TimestampMs, TopicName, TopicPartition};

/// How far a share group has come in one partition. Counts are of offsets, as Kafka's lag is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ShareProgress {
    pub(crate) topic: TopicName,
    pub(crate) partition: TopicPartition,
    /// `None` if nobody has fetched yet; then all counts are 0.
    pub(crate) start_offset: Option<i64>,
    /// Of the log.
    pub(crate) end_offset: i64,
    /// Not done, whether with a member or not.
    pub(crate) lag: i64,
    /// With members.
    pub(crate) in_flight: i64,
    /// Not done, though a delivery of them is over.
    pub(crate) returned: i64,
    /// Still to be written to the dead-letter topic.
    pub(crate) dead_letters: i64,
    /// Who has the record at the start offset and until when, if no new records go out before it is done.
    pub(crate) held_back_by: Option<(MemberId, TimestampMs)>,
}
