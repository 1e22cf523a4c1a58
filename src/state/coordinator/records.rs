//! The stored records of groups and offsets, with Kafka's names and type numbers.
//!
//! Each variant writes or deletes one key (`value: None` is a tombstone). The exception is [`Record::GroupDeleted`],
//! which deletes everything under a group id. The value structs are stored on disk, so a released struct must never
//! change. To change one, add a new struct with a new version, and a migration step in `migrations/`.
//!
//! To add a record type, add a line to [`group_records`], which generates the per-record code here and in
//! `stored`. Then handle the record in the `apply` method of its group type. `migrations/README.md` has the other
//! steps.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{GroupId, Lsn, MemberId, ProducerId, TimestampMs, TopicId, TopicName};

use super::classic::records::GroupMetadataValue;
use super::consumer::records::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue,
    ConsumerGroupRegularExpressionValue, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataValue,
};
use super::group::GroupType;
use super::share::records::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue, ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataValue, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataValue,
};
use super::streams::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupLineageValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyDescriptionValue, StreamsGroupTopologyValue,
};

/// Invokes the given macro with the table of all group records. Each row has the group type, the record name, the type
/// number (Kafka's, if it has one), the key field that follows the group id, and the value type.
#[macro_export]
macro_rules! group_records {
    ($for_all:ident) => {
        $for_all! {
            Classic GroupMetadata = 2, {}, GroupMetadataValue;
            Consumer ConsumerGroupMetadata = 3, {}, ConsumerGroupMetadataValue;
            Consumer ConsumerGroupMemberMetadata = 5, { member: MemberId }, ConsumerGroupMemberMetadataValue;
            Consumer ConsumerGroupTargetAssignmentMetadata = 6, {}, ConsumerGroupTargetAssignmentMetadataValue;
            Consumer ConsumerGroupTargetAssignmentMember = 7, { member: MemberId }, ConsumerGroupTargetAssignmentMemberValue;
            Consumer ConsumerGroupCurrentMemberAssignment = 8, { member: MemberId }, ConsumerGroupCurrentMemberAssignmentValue;
            Consumer ConsumerGroupRegularExpression = 16, { pattern: Arc<str> }, ConsumerGroupRegularExpressionValue;
            Share ShareGroupMemberMetadata = 10, { member: MemberId }, ShareGroupMemberMetadataValue;
            Share ShareGroupMetadata = 11, {}, ShareGroupMetadataValue;
            Share ShareGroupTargetAssignmentMetadata = 12, {}, ShareGroupTargetAssignmentMetadataValue;
            Share ShareGroupTargetAssignmentMember = 13, { member: MemberId }, ShareGroupTargetAssignmentMemberValue;
            Share ShareGroupCurrentMemberAssignment = 14, { member: MemberId }, ShareGroupCurrentMemberAssignmentValue;
            Share ShareGroupStatePartitionMetadata = 15, {}, ShareGroupStatePartitionMetadataValue;
            Streams StreamsGroupMetadata = 17, {}, StreamsGroupMetadataValue;
            Streams StreamsGroupMemberMetadata = 19, { member: MemberId }, StreamsGroupMemberMetadataValue;
            Streams StreamsGroupTargetAssignmentMetadata = 20, {}, StreamsGroupTargetAssignmentMetadataValue;
            Streams StreamsGroupTargetAssignmentMember = 21, { member: MemberId }, StreamsGroupTargetAssignmentMemberValue;
            Streams StreamsGroupCurrentMemberAssignment = 22, { member: MemberId }, StreamsGroupCurrentMemberAssignmentValue;
            Streams StreamsGroupTopology = 23, {}, StreamsGroupTopologyValue;
            Streams StreamsGroupTopologyDescription = 145, {}, StreamsGroupTopologyDescriptionValue;
            Streams StreamsGroupLineage = 147, {}, StreamsGroupLineageValue;
        }
    };
}

macro_rules! define_record {
    ($($group_type:ident $name:ident = $type:literal, { $($part:ident: $part_type:ty)? }, $value:ident;)+) => {
        /// One change to the coordinator's hard state.
        #[derive(Clone, Debug, PartialEq, Eq)]
        #[allow(missing_docs, reason = "the names are Kafka's, and the value structs are documented")]
        pub enum Record {
            /// A committed offset (record type 1).
            OffsetCommit { group: GroupId, topic: TopicName, partition: i32, value: Option<OffsetCommitValue> },
            /// An offset committed in a transaction that is still open. Kafka has no such record type.
            PendingOffset {
                group: GroupId,
                topic: TopicName,
                partition: i32,
                producer_id: ProducerId,
                value: Option<OffsetCommitValue>,
            },
            $($name { group: GroupId, $($part: $part_type,)? value: Option<$value> },)+
            /// Deletes everything stored under the group id, including offsets.
            GroupDeleted { group: GroupId },
        }

        impl Record {
            /// The id of the group that the record belongs to.
            pub fn group(&self) -> &GroupId {
                match self {
                    Self::OffsetCommit { group, .. } | Self::PendingOffset { group, .. } | Self::GroupDeleted { group } => group,
                    $(Self::$name { group, .. } => group,)+
                }
            }

            /// The group type that uses this record, or `None` if the record applies to groups of any type.
            pub(super) fn group_type(&self) -> Option<GroupType> {
                match self {
                    Self::OffsetCommit { .. } | Self::PendingOffset { .. } | Self::GroupDeleted { .. } => None,
                    $(Self::$name { .. } => Some(GroupType::$group_type),)+
                }
            }

            /// The type number, and the part of the key that follows the group id. `None` for offsets and `GroupDeleted`.
            pub(super) fn key_in_group(&self) -> Option<(u8, &str)> {
                match self {
                    Self::OffsetCommit { .. } | Self::PendingOffset { .. } | Self::GroupDeleted { .. } => None,
                    $(Self::$name { $($part,)? .. } => {
                        let parts: &[&str] = &[$(&**$part)?];
                        Some(($type, parts.first().copied().unwrap_or_default()))
                    })+
                }
            }

            /// Whether the record is a deletion.
            pub(super) fn is_tombstone(&self) -> bool {
                match self {
                    Self::OffsetCommit { value, .. } | Self::PendingOffset { value, .. } => value.is_none(),
                    $(Self::$name { value, .. } => value.is_none(),)+
                    Self::GroupDeleted { .. } => true,
                }
            }
        }

        /// Type aliases that map each record name to its value type.
        pub mod values {
            $(pub type $name = super::$value;)+
        }
    };
}
group_records!(define_record);

/// The value of a committed offset (record type 1). Also used for an offset in an open transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OffsetCommitValue {
    /// The committed offset. It is not validated against the log and can have any value.
    pub offset: i64,
    /// The leader epoch of the last consumed record, or -1 if unknown.
    pub leader_epoch: i32,
    /// The metadata string supplied by the client.
    pub metadata: String,
    /// The commit time by the broker's clock.
    pub commit_timestamp: TimestampMs,
    /// The expiry time, if the client set its own retention time (`OffsetCommit` v2-4), or [`Self::RESET_MARK`].
    pub expire_timestamp: Option<TimestampMs>,
    /// Zero if the topic id was unknown.
    pub topic_id: TopicId,
    /// The LSN of the original commit, if it differs from the LSN of this record. A transactional offset is stored when
    /// the transaction ends, but is ordered by the LSN of its `TxnOffsetCommit`.
    pub sent: Option<Lsn>,
}

impl OffsetCommitValue {
    /// The `expire_timestamp` of an offset that an operator has set in a running group or a streams group. It expires like any other.
    pub const RESET_MARK: TimestampMs = TimestampMs(i64::MAX - 1);
}
