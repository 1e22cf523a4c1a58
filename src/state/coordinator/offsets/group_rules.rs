//! Offset rules that depend on the group type. Each function has one match arm per type.
//!
//! The `live` parameters hold a classic group's in-memory membership state, if it has any.

use streamkeeper_base::types::{ErrorCode, TimestampMs, TopicImage};

use crate::coordinator::classic::{LiveGroup, offset_rules};
use crate::coordinator::error::GroupError;
use crate::coordinator::members::offset_rules::Committer;
use crate::coordinator::{Group, GroupKind};

/// Checks that the committer may commit offsets for these partitions in this group.
pub(super) fn validate_commit<'a>(
    group: Option<&Group>,
    live: Option<&LiveGroup>,
    committer: &Committer<'_>,
    partitions: impl Iterator<Item = (&'a TopicImage, i32)>,
) -> Result<(), GroupError> {
    let Some(group) = group else {
        // A negative generation means a client that does not use group management. Its commit creates the group.
        return if committer.epoch < 0 { Ok(()) } else { Err(unknown_group_error(committer)) };
    };
    match &group.kind {
        // A simple group behaves like an `Empty` classic group, which accepts any commit without a generation.
        GroupKind::Simple | GroupKind::Classic(_) => Ok(offset_rules::validate_commit(live, committer)?),
        GroupKind::Share(_) => Err(GroupError::new(ErrorCode::GroupIdNotFound, "a share group commits no offsets")),
        GroupKind::Consumer(consumers) => {
            consumers.validate_offset_commit(committer, partitions.map(|(topic, partition)| (topic.id, partition)))
        }
        GroupKind::Streams(streams) => {
            streams.validate_offset_commit(committer, partitions.map(|(topic, partition)| (&*topic.name, partition)))
        }
    }
}

fn unknown_group_error(committer: &Committer<'_>) -> GroupError {
    let code =
        if committer.supports_member_epochs() { ErrorCode::GroupIdNotFound } else { ErrorCode::IllegalGeneration };
    GroupError::new(code, "the group does not exist")
}

/// Checks the member id and epoch of an `OffsetFetch` request.
pub(super) fn validate_fetch(group: &Group, member_id: Option<&str>, member_epoch: i32) -> Result<(), GroupError> {
    match &group.kind {
        // Classic groups do not validate the member, and share groups have no committed offsets.
        GroupKind::Simple | GroupKind::Classic(_) | GroupKind::Share(_) => Ok(()),
        GroupKind::Consumer(consumers) => consumers.validate_offset_fetch(member_id, member_epoch),
        GroupKind::Streams(streams) => streams.validate_offset_fetch(member_id, member_epoch),
    }
}

/// Checks that the group's type and state allow `OffsetDelete`.
pub(super) fn validate_delete(group: &Group, live: Option<&LiveGroup>) -> Result<(), ErrorCode> {
    match &group.kind {
        GroupKind::Classic(_) => offset_rules::validate_delete(live),
        GroupKind::Share(_) => Err(ErrorCode::GroupIdNotFound),
        GroupKind::Simple | GroupKind::Consumer(_) | GroupKind::Streams(_) => Ok(()),
    }
}

/// Whether the group is subscribed to `topic`. Offsets of subscribed topics cannot be deleted and do not expire.
pub(super) fn is_subscribed_to(group: &Group, live: Option<&LiveGroup>, topic: &str) -> bool {
    match &group.kind {
        GroupKind::Classic(_) => offset_rules::is_subscribed_to(live, topic),
        GroupKind::Simple | GroupKind::Share(_) => false,
        GroupKind::Consumer(consumers) => consumers.is_subscribed_to(topic),
        GroupKind::Streams(streams) => streams.is_subscribed_to(topic),
    }
}

/// The time from which retention is measured for offsets of unsubscribed topics. For an offset committed after that
/// time, retention is measured from the commit instead. Returns `None` while none of the group's offsets may expire.
pub(super) fn retention_start(group: &Group, live: Option<&LiveGroup>) -> Option<TimestampMs> {
    match &group.kind {
        GroupKind::Classic(stored) => offset_rules::retention_start(stored, live),
        GroupKind::Share(_) => None,
        GroupKind::Simple => Some(TimestampMs(0)),
        GroupKind::Consumer(consumers) => Some(consumers.emptied_at()),
        GroupKind::Streams(streams) => Some(streams.emptied_at()),
    }
}

/// Whether the sweep should delete the group once it has no offsets. A simple group needs no deletion, because it
/// consists only of its offsets.
pub(super) fn is_removable(group: &Group, live: Option<&LiveGroup>) -> bool {
    match &group.kind {
        GroupKind::Simple | GroupKind::Share(_) => false,
        // A live classic group has members or pending member ids.
        GroupKind::Classic(_) => live.is_none(),
        GroupKind::Consumer(_) | GroupKind::Streams(_) => group.kind.is_empty(),
    }
}
