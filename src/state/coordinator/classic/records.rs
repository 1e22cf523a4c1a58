//! The value of a classic group's record, type 2 (Kafka's schema `GroupMetadataValue.json`).
//!
//! These types are written to disk, so see the rule in [`crate::coordinator::Record`] before changing them. Text
//! dumps use Kafka's field names.

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{InstanceId, MemberId, TimestampMs, opaque};

/// Record type 2: a snapshot of a classic group from the last time it became stable or empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupMetadataValue {
    /// The protocol type, such as `consumer` or `connect`. Empty if the group has never had a member.
    pub protocol_type: String,
    pub generation: i32,
    /// The selected protocol, or `None` if the group is empty.
    pub protocol: Option<String>,
    /// The member that computes the assignment. `None` if the group is empty, or if it was downgraded from a consumer
    /// group and still has to rebalance.
    pub leader: Option<MemberId>,
    /// When the group entered the state that this record describes.
    pub current_state_timestamp: TimestampMs,
    /// The members, sorted by member id.
    pub members: Vec<MemberMetadata>,
}

/// A member of a classic group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberMetadata {
    pub member_id: MemberId,
    /// Set for a static member.
    pub group_instance_id: Option<InstanceId>,
    pub client_id: String,
    /// The client's address in Kafka's format, such as `/127.0.0.1`.
    pub client_host: String,
    /// How long the member may take to rejoin during a rebalance, in milliseconds.
    pub rebalance_timeout: i32,
    /// How long the member may go without a heartbeat, in milliseconds.
    pub session_timeout: i32,
    /// The member's protocols in order of preference, each as a name and opaque metadata.
    #[serde(with = "opaque::named")]
    pub supported_protocols: Vec<(String, Vec<u8>)>,
    /// The opaque assignment that the leader computed for this member.
    #[serde(with = "opaque::bytes")]
    pub assignment: Vec<u8>,
}
