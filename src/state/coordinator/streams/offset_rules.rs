//! Validates offset commits for a streams group. Kafka's counterpart is `StreamsGroup.validateOffsetCommit`.

use super::StreamsGroup;
use crate::coordinator::GroupError;
use crate::coordinator::members::offset_rules::Committer;

impl StreamsGroup {
    /// Validates an offset commit. If any partition fails the check, the whole commit is rejected.
    ///
    /// With an older epoch, a member may commit only partitions of active tasks that it already had at that epoch
    /// (KAFKA-19779). Those tasks must still be assigned to the member or pending revocation.
    pub(in crate::coordinator) fn validate_offset_commit<'a>(
        &self,
        committer: &Committer<'_>,
        mut partitions: impl Iterator<Item = (&'a str, i32)>,
    ) -> Result<(), GroupError> {
        self.validate_committer(committer, &mut |current| {
            partitions.all(|(topic, partition)| {
                let mut readers = self.readers.get(topic).into_iter().flatten();
                readers.any(|subtopology| committer.has_held(current.claims(), subtopology, partition))
            })
        })
    }
}
