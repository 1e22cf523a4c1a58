//! Share group membership and partition assignment (KIP-932; Kafka's `ShareGroup`).
//!
//! A partition can be assigned to several members, so there is no revocation: a new target assignment takes effect with
//! each member's next heartbeat. The delivery state of records is kept in `state::share_partitions`, which receives a
//! group's start offsets through an effect.

mod assignor;
pub(super) mod describe;
pub mod explain;
mod group;
pub(super) mod heartbeat;
pub(super) mod membership;
pub(super) mod offsets;
pub mod records;

#[cfg(test)]
mod tests;

pub(crate) use group::ShareGroup;
pub use group::ShareGroupState;

use streamkeeper_base::types::TopicId;

use super::members::history::History;
use super::members::partitions::PartitionSet;
use super::{Coordinator, GroupError, GroupKind, GroupType, Soft};

/// Partitions by topic.
pub type Partitions = PartitionSet<TopicId>;

/// A share group's soft state.
#[derive(Debug, Default)]
pub(super) struct SoftGroup {
    hash_check: HashCheck,
    pub(super) history: History,
}

/// The result of the last check of a group's metadata hash.
#[derive(Clone, Copy, Debug, Default)]
struct HashCheck {
    /// The topics version and group epoch at which the group's metadata hash was last found to be up to date. `None` if
    /// the last check initialized partitions, which changes the hash.
    verified_at: Option<(u64, i32)>,
    /// Set if the last hash check initialized partitions. Holds the hash that includes those partitions, and the group
    /// epoch of that check.
    initialized_at: Option<(i64, i32)>,
}

/// Looks up a share group. Returns `None` if the id is unused, and an error if it belongs to another type. A share
/// group never replaces another group, even an empty one.
pub(super) fn find<'a>(
    coordinator: &'a Coordinator,
    soft: &Soft,
    group_id: &str,
) -> Result<Option<&'a ShareGroup>, GroupError> {
    match coordinator.groups.get(group_id).map(|group| &group.kind) {
        Some(GroupKind::Share(group)) => Ok(Some(group)),
        _ if coordinator.find(soft, group_id).is_none() => Ok(None),
        _ => Err(GroupError::wrong_group_type(group_id, GroupType::Share.name())),
    }
}

/// Looks up a share group. Fails if the id is unused or belongs to another type.
pub(super) fn find_existing<'a>(
    coordinator: &'a Coordinator,
    soft: &Soft,
    group_id: &str,
) -> Result<&'a ShareGroup, GroupError> {
    let group = find(coordinator, soft, group_id)?;
    group.ok_or_else(|| GroupError::group_not_found(group_id))
}
