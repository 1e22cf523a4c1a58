//! Validates the member id and member epoch of offset commits and fetches in consumer and streams groups. Kafka's
//! counterparts are `validateOffsetCommit` and `validateOffsetFetch` in `ConsumerGroup` and `StreamsGroup`.

use streamkeeper_base::types::ErrorCode;

use crate::coordinator::GroupError;

/// The first version of `OffsetCommit` that carries member epochs, and so supports non-classic groups.
const COMMIT_MEMBER_EPOCH_SINCE: i16 = 9;
/// The first version of `TxnOffsetCommit` that supports `STALE_MEMBER_EPOCH` and `GROUP_ID_NOT_FOUND`.
const TXN_COMMIT_MEMBER_EPOCH_SINCE: i16 = 6;
/// The epoch in a `TxnOffsetCommit` request without group metadata.
const NO_EPOCH: i32 = -1;

/// The sender of an `OffsetCommit` or `TxnOffsetCommit` request.
pub(in crate::coordinator) struct Committer<'a> {
    pub(in crate::coordinator) member_id: &'a str,
    pub(in crate::coordinator) instance_id: Option<&'a str>,
    /// The generation id for a classic group, otherwise the member epoch.
    pub(in crate::coordinator) epoch: i32,
    /// The request's API version.
    pub(in crate::coordinator) version: i16,
    /// Whether the request is a `TxnOffsetCommit`.
    pub(in crate::coordinator) is_transactional: bool,
}

/// What the group has stored about the sender of a request.
#[derive(Clone, Copy)]
pub(in crate::coordinator) struct StoredMember {
    pub(in crate::coordinator) epoch: i32,
    /// Whether the member uses the classic protocol.
    pub(in crate::coordinator) is_classic: bool,
}

impl Committer<'_> {
    /// Whether the request's version has the error codes that came with member epochs. Older versions get
    /// `ILLEGAL_GENERATION` instead.
    pub(in crate::coordinator) const fn supports_member_epochs(&self) -> bool {
        if self.is_transactional {
            self.version >= TXN_COMMIT_MEMBER_EPOCH_SINCE
        } else {
            self.version >= COMMIT_MEMBER_EPOCH_SINCE
        }
    }

    /// Whether the commit is accepted although it does not come from a member.
    pub(in crate::coordinator) const fn needs_no_member(&self, is_group_empty: bool) -> bool {
        // An admin client, or a consumer that assigns its partitions manually, may commit if the group is empty.
        if self.epoch < 0 && is_group_empty {
            return true;
        }
        // A transactional commit without group metadata has no member to validate.
        self.is_transactional && self.epoch == NO_EPOCH && self.member_id.is_empty()
    }

    /// Validates a member's commit. The member's current epoch is always accepted. An older epoch is accepted if
    /// `has_held_partitions` confirms that the member has held all of the request's partitions since that epoch.
    /// `group_type` is only used in an error message.
    pub(in crate::coordinator) fn validate_member(
        &self,
        group_type: &str,
        member: Option<StoredMember>,
        has_held_partitions: impl FnOnce() -> bool,
    ) -> Result<(), GroupError> {
        let Some(member) = member else { return Err(unknown_member(self.member_id)) };
        if !member.is_classic && !self.is_transactional && self.version < COMMIT_MEMBER_EPOCH_SINCE {
            let text = format!(
                "OffsetCommit version {COMMIT_MEMBER_EPOCH_SINCE} or later is required by {group_type} groups."
            );
            return Err(GroupError::new(ErrorCode::UnsupportedVersion, text));
        }

        if self.epoch == member.epoch {
            return Ok(());
        }
        if self.epoch < member.epoch && has_held_partitions() {
            return Ok(());
        }
        let supports_stale = !member.is_classic && self.supports_member_epochs();
        Err(wrong_epoch(supports_stale, self.epoch, member.epoch))
    }
}

/// Validates an offset fetch. A request with no member id and a negative epoch, as sent by an admin client, is always
/// accepted. A request with a member id must carry that member's current epoch.
pub(in crate::coordinator) fn validate_fetch(
    member_id: Option<&str>,
    member_epoch: i32,
    find_member: impl FnOnce(&str) -> Option<StoredMember>,
) -> Result<(), GroupError> {
    let Some(member_id) = member_id else {
        // An epoch without a member id gets `UNKNOWN_MEMBER_ID`. A streams group of Kafka 4.4.0 returns
        // `UNKNOWN_SERVER_ERROR` instead, which clients treat as fatal.
        return if member_epoch < 0 { Ok(()) } else { Err(unknown_member("")) };
    };
    let Some(member) = find_member(member_id) else { return Err(unknown_member(member_id)) };
    if member_epoch != member.epoch {
        return Err(wrong_epoch(!member.is_classic, member_epoch, member.epoch));
    }
    Ok(())
}

fn unknown_member(member_id: &str) -> GroupError {
    GroupError::new(ErrorCode::UnknownMemberId, format!("Member {member_id} is not a member of the group."))
}

/// The error for a wrong member epoch. Clients that do not support `STALE_MEMBER_EPOCH` get `ILLEGAL_GENERATION`.
fn wrong_epoch(supports_stale: bool, received: i32, expected: i32) -> GroupError {
    let code = if supports_stale { ErrorCode::StaleMemberEpoch } else { ErrorCode::IllegalGeneration };
    let text = format!("The member epoch {received} of the request does not match the member's epoch {expected}.");
    GroupError::new(code, text)
}
