//! The values of consumer group records, types 3, 5 to 8 and 16 (Kafka's `ConsumerGroup*Value.json` schemas).
//!
//! These structs are stored on disk, so a released struct must never change (see
//! [`crate::coordinator::Record`]). Text dumps use Kafka's field names.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{InstanceId, TimestampMs, TopicName, opaque};

use super::{AssignedPartitions, Partitions};

/// Record type 3.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupMetadataValue {
    /// The group epoch.
    pub epoch: i32,
    /// A hash of the subscribed topics that exist. Only compared for equality.
    pub metadata_hash: i64,
}

/// Record type 5.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupMemberMetadataValue {
    /// Set for a static member.
    pub instance_id: Option<InstanceId>,
    pub rack_id: Option<String>,
    pub client_id: String,
    /// The client's address, such as `/127.0.0.1`.
    pub client_host: String,
    pub subscribed_topic_names: Arc<BTreeSet<TopicName>>,
    pub subscribed_topic_regex: Option<String>,
    /// The maximum time the member may take to revoke partitions.
    pub rebalance_timeout_ms: i32,
    /// The assignor that the member requests, if any.
    pub server_assignor: Option<String>,
    /// Set for a member that uses the classic protocol.
    pub classic_member_metadata: Option<ClassicMemberMetadata>,
}

/// The additional metadata of a member that uses the classic protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClassicMemberMetadata {
    pub session_timeout_ms: i32,
    /// The member's assignors in order of preference, each with its encoded subscription.
    #[serde(with = "opaque::named")]
    pub supported_protocols: Vec<(String, Vec<u8>)>,
}

/// Record type 6.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupTargetAssignmentMetadataValue {
    /// The group epoch that the target assignment was computed for.
    pub assignment_epoch: i32,
    /// The time the target assignment was computed, the negated time at which the group became empty, or 0 if it was
    /// upgraded from a classic group.
    pub assignment_timestamp: TimestampMs,
}

/// Record type 7.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupTargetAssignmentMemberValue {
    /// The member's target assignment.
    pub topic_partitions: Partitions,
}

/// Record type 8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupCurrentMemberAssignmentValue {
    /// The member epoch, or -2 for a static member that has left temporarily.
    pub member_epoch: i32,
    pub previous_member_epoch: i32,
    /// The reconciliation state, numbered as in Kafka's `MemberState`.
    pub state: i8,
    /// The assigned partitions, each with the epoch at which it was assigned.
    pub assigned_partitions: AssignedPartitions,
    /// The partitions that the member must revoke.
    pub partitions_pending_revocation: AssignedPartitions,
}

/// Record type 16: a resolved subscription regex.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConsumerGroupRegularExpressionValue {
    /// The topics that matched.
    pub topics: Arc<BTreeSet<TopicName>>,
    /// The LSN of the metadata image that the regex was resolved against.
    pub version: i64,
    /// The time the regex was resolved.
    pub timestamp: TimestampMs,
}
