//! The values of share group records, types 10 to 15 (Kafka's `ShareGroup*Value.json` schemas).
//!
//! These structs are stored on disk, so a released struct must never change (see
//! [`crate::coordinator::Record`]).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{TimestampMs, TopicName};

use super::Partitions;

/// Record type 10.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareGroupMemberMetadataValue {
    pub rack_id: Option<String>,
    pub client_id: String,
    pub client_host: String,
    pub subscribed_topic_names: BTreeSet<TopicName>,
}

/// Record type 11.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareGroupMetadataValue {
    pub epoch: i32,
    /// A hash of the subscribed topics and the number of their initialized partitions.
    pub metadata_hash: i64,
}

/// Record type 12.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareGroupTargetAssignmentMetadataValue {
    pub assignment_epoch: i32,
    /// 0 if no assignment has been computed since the group was last empty.
    pub assignment_timestamp: TimestampMs,
}

/// Record type 13.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareGroupTargetAssignmentMemberValue {
    pub topic_partitions: Partitions,
}

/// Record type 14.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareGroupCurrentMemberAssignmentValue {
    pub member_epoch: i32,
    pub previous_member_epoch: i32,
    pub assigned_partitions: Partitions,
}

/// Record type 15. Kafka's lists of initializing and deleting topics are unnecessary here, because one journal entry
/// makes the whole change atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareGroupStatePartitionMetadataValue {
    /// The partitions that have share state. Deleted topics remain until the record is next written.
    pub initialized_topics: Partitions,
}
