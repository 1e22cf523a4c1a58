//! Validates offset commits for a consumer group (Kafka's `ConsumerGroup.validateOffsetCommit`).

use streamkeeper_base::types::TopicId;

use super::ConsumerGroup;
use crate::coordinator::GroupError;
use crate::coordinator::members::offset_rules::Committer;

impl ConsumerGroup {
    /// Validates a whole commit. One invalid partition rejects the entire request.
    ///
    /// With an older epoch, a member may only commit partitions that it has held since that epoch or earlier, including
    /// those pending revocation (KIP-1251).
    pub(in crate::coordinator) fn validate_offset_commit(
        &self,
        committer: &Committer<'_>,
        mut partitions: impl Iterator<Item = (TopicId, i32)>,
    ) -> Result<(), GroupError> {
        self.validate_committer(committer, &mut |current| {
            partitions.all(|(topic, partition)| committer.has_held(current.claims(), &topic, partition))
        })
    }
}
