//! Validates offset commits and fetches for a consumer group (Kafka's `ConsumerGroup.validateOffsetCommit` and
//! `validateOffsetFetch`). The caller has already checked that the group exists.

use streamkeeper_base::types::TopicId;

use super::ConsumerGroup;
use crate::coordinator::members::offset_rules::{self, Committer, StoredMember};
use crate::coordinator::{GroupError, GroupType};

impl ConsumerGroup {
    /// Validates a whole commit. One invalid partition rejects the entire request.
    ///
    /// With its current epoch, a member may commit any partition, even one it does not own. With an older epoch, it may
    /// only commit partitions that it has held since that epoch or earlier, including those pending revocation
    /// (KIP-1251).
    pub(in crate::coordinator) fn validate_offset_commit(
        &self,
        committer: &Committer<'_>,
        mut partitions: impl Iterator<Item = (TopicId, i32)>,
    ) -> Result<(), GroupError> {
        if committer.needs_no_member(self.is_empty()) {
            return Ok(());
        }
        let member_id = committer.member_id;
        let has_held_partitions =
            || partitions.all(|(topic, partition)| self.held_since(member_id, topic, partition, committer.epoch));
        committer.validate_member(GroupType::Consumer.name(), self.stored_member(member_id), has_held_partitions)
    }

    /// Validates the member id and member epoch of an offset fetch.
    pub(crate) fn validate_offset_fetch(&self, member_id: Option<&str>, member_epoch: i32) -> Result<(), GroupError> {
        offset_rules::validate_fetch(member_id, member_epoch, |member_id| self.stored_member(member_id))
    }

    fn stored_member(&self, member_id: &str) -> Option<StoredMember> {
        let metadata = self.members.get(member_id)?;
        Some(StoredMember { epoch: self.epoch_of(member_id), is_classic: metadata.classic_member_metadata.is_some() })
    }

    /// Whether the member holds the partition and was assigned it at or before `epoch`.
    fn held_since(&self, member_id: &str, topic: TopicId, partition: i32, epoch: i32) -> bool {
        let Some(current) = self.current.get(member_id) else { return false };
        let assigned = current.assigned_partitions.epoch(&topic, partition);
        let assigned_at = assigned.or_else(|| current.partitions_pending_revocation.epoch(&topic, partition));
        assigned_at.is_some_and(|assigned_at| epoch >= assigned_at)
    }
}
