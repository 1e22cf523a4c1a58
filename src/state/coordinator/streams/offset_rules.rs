//! Validates offset commits and fetches for an existing streams group. Kafka's counterparts are
//! `StreamsGroup.validateOffsetCommit` and `validateOffsetFetch`.

use super::StreamsGroup;
use super::tasks::SubtopologyId;
use crate::coordinator::members::offset_rules::{self, Committer, StoredMember};
use crate::coordinator::{GroupError, GroupType};

impl StreamsGroup {
    /// Validates an offset commit. If any partition fails the check, the whole commit is rejected.
    ///
    /// With its current epoch, a member may commit any partition, even one it does not own. With an older epoch, it may
    /// commit only partitions of active tasks that it already had at that epoch (KAFKA-19779). Those tasks must still
    /// be assigned to the member or pending revocation.
    pub(in crate::coordinator) fn validate_offset_commit<'a>(
        &self,
        committer: &Committer<'_>,
        mut partitions: impl Iterator<Item = (&'a str, i32)>,
    ) -> Result<(), GroupError> {
        if committer.needs_no_member(self.is_empty()) {
            return Ok(());
        }
        let member_id = committer.member_id;
        let has_held_partitions =
            || partitions.all(|(topic, partition)| self.held_since(member_id, topic, partition, committer.epoch));
        committer.validate_member(GroupType::Streams.name(), self.stored_member(member_id), has_held_partitions)
    }

    /// Validates the member id and member epoch of an offset fetch.
    pub(crate) fn validate_offset_fetch(&self, member_id: Option<&str>, member_epoch: i32) -> Result<(), GroupError> {
        offset_rules::validate_fetch(member_id, member_epoch, |member_id| self.stored_member(member_id))
    }

    fn stored_member(&self, member_id: &str) -> Option<StoredMember> {
        if !self.members.contains_key(member_id) {
            return None;
        }
        Some(StoredMember { epoch: self.epoch_of(member_id), is_classic: false })
    }

    /// Whether the member owns the partition's active task and was assigned it at or before `epoch`.
    fn held_since(&self, member_id: &str, topic: &str, partition: i32, epoch: i32) -> bool {
        let Some(current) = self.current.get(member_id) else { return false };
        let had_task = |subtopology: &SubtopologyId| {
            let assigned = current.assigned.active.epoch(subtopology, partition);
            let assigned_at = assigned.or_else(|| current.active_pending_revocation.epoch(subtopology, partition));
            assigned_at.is_some_and(|assigned_at| epoch >= assigned_at)
        };
        self.readers.get(topic).is_some_and(|subtopologies| subtopologies.iter().any(had_task))
    }
}
