//! Validates the member id and member epoch of offset commits and fetches in consumer and streams groups. Kafka's
//! counterparts are `validateOffsetCommit` and `validateOffsetFetch` in `ConsumerGroup` and `StreamsGroup`.

use streamkeeper_base::types::ErrorCode;

use super::partitions::PartitionKey;
use super::{BaseGroup, Claims, EpochGroup};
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
    const fn needs_no_member(&self, is_group_empty: bool) -> bool {
        // An admin client, or a consumer that assigns its partitions manually, may commit if the group is empty.
        if self.epoch < 0 && is_group_empty {
            return true;
        }
        // A transactional commit without group metadata has no member to validate.
        self.is_transactional && self.epoch == NO_EPOCH && self.member_id.is_empty()
    }

    /// Whether the partition or task is among the `claims`, and was assigned at or before the commit's epoch.
    pub(in crate::coordinator) fn has_held<K: PartitionKey>(
        &self,
        claims: Claims<'_, K>,
        key: &K::Borrowed,
        partition: i32,
    ) -> bool {
        let assigned_at = claims.into_iter().find_map(|held| held.epoch(key, partition));
        assigned_at.is_some_and(|assigned_at| self.epoch >= assigned_at)
    }
}

impl<G: EpochGroup> BaseGroup<G> {
    /// Validates the sender of a commit. With its current epoch, a member may commit any partition, even one that it
    /// does not own. An older epoch is accepted if `has_held_partitions` confirms that the member has held all of the
    /// request's partitions since that epoch.
    pub(in crate::coordinator) fn validate_committer(
        &self,
        committer: &Committer<'_>,
        has_held_partitions: &mut dyn FnMut(&G::Current) -> bool,
    ) -> Result<(), GroupError> {
        if committer.needs_no_member(self.is_empty()) {
            return Ok(());
        }
        let Some(metadata) = self.members.get(committer.member_id) else {
            return Err(unknown_member(committer.member_id));
        };
        let is_classic = G::info(metadata).classic_session_timeout_ms.is_some();
        if !is_classic && !committer.is_transactional && committer.version < COMMIT_MEMBER_EPOCH_SINCE {
            let group_type = G::TYPE.name();
            let text = format!(
                "OffsetCommit version {COMMIT_MEMBER_EPOCH_SINCE} or later is required by {group_type} groups."
            );
            return Err(GroupError::new(ErrorCode::UnsupportedVersion, text));
        }

        let current = self.current_of(committer.member_id);
        let epoch = G::member_epochs(&current).current;
        if committer.epoch == epoch {
            return Ok(());
        }
        if committer.epoch < epoch && has_held_partitions(&current) {
            return Ok(());
        }
        let supports_stale = !is_classic && committer.supports_member_epochs();
        Err(wrong_epoch(supports_stale, committer.epoch, epoch))
    }

    /// Validates an offset fetch. A request with no member id and a negative epoch, as sent by an admin client, is
    /// always accepted. A request with a member id must carry that member's current epoch.
    pub(crate) fn validate_offset_fetch(&self, member_id: Option<&str>, member_epoch: i32) -> Result<(), GroupError> {
        let Some(member_id) = member_id else {
            // An epoch without a member id gets `UNKNOWN_MEMBER_ID`. A streams group of Kafka 4.4.0 returns
            // `UNKNOWN_SERVER_ERROR` instead, which clients treat as fatal.
            return if member_epoch < 0 { Ok(()) } else { Err(unknown_member("")) };
        };
        if !self.has_member(member_id) {
            return Err(unknown_member(member_id));
        }
        let epoch = self.epoch_of(member_id);
        if member_epoch != epoch {
            return Err(wrong_epoch(!self.is_classic_member(member_id), member_epoch, epoch));
        }
        Ok(())
    }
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
