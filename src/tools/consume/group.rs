//! Consuming as a group member: follows assignment changes and commits the offsets of printed records.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper_base::types::{CollectMap, ErrorCode, TimestampMs, TopicId};
use streamkeeper_client::admin::{Admin, AdminError, TopicPartition, all};
use streamkeeper_client::records::{HeartbeatOutcome, Member, RecordReader, replaced_topics};
use streamkeeper_platform::clock::Clock;

use super::usage::ConsumePlan;
use super::{admin_error, start};
use crate::{ToolError, output};

const REPEAT_WARNING: &str = "WARN The group has taken back partitions. Some printed records may be read again.";

/// The group membership and its commit progress.
pub(super) struct GroupConsumer {
    id: String,
    member: Member,
    /// A separate client for heartbeats and commits, because a broker stops reading from a connection while it
    /// throttles fetches.
    admin: Admin,
    /// `None` if auto-commit is disabled.
    commit_interval: Option<Duration>,
    next_heartbeat: TimestampMs,
    next_commit: TimestampMs,
    /// The offsets to commit: for each partition, the offset after the last printed record.
    printed: BTreeMap<TopicPartition, i64>,
    committed: BTreeMap<TopicPartition, i64>,
    /// The ids of the topics that `printed` belongs to.
    topic_ids: BTreeMap<String, TopicId>,
}

impl GroupConsumer {
    pub(super) fn new(id: &str, member: Member, admin: Admin, plan: &ConsumePlan, now: TimestampMs) -> Self {
        Self {
            id: id.to_owned(),
            member,
            admin,
            commit_interval: plan.consumer.commit_interval,
            next_heartbeat: now,
            next_commit: now,
            printed: BTreeMap::new(),
            committed: BTreeMap::new(),
            topic_ids: BTreeMap::new(),
        }
    }

    /// Records that everything before the reader's positions has been printed and can be committed.
    pub(super) fn mark_printed(&mut self, reader: &RecordReader) {
        if self.commit_interval.is_some() {
            self.printed.clone_from(&reader.positions);
            self.topic_ids.clone_from(&reader.topic_ids);
        }
    }

    /// Like [`Self::poll`], while the records before the reader's positions are still being written.
    pub(super) async fn poll_while_printing(
        &mut self,
        clock: &Clock,
        plan: &ConsumePlan,
        reader: &mut RecordReader,
    ) -> Result<(), ToolError> {
        let before = reader.positions.clone();
        self.poll(clock, plan, reader).await?;
        if before.iter().any(|(partition, position)| reader.positions.get(partition) != Some(position)) {
            output::eprint_now(format_args!("{REPEAT_WARNING}"));
        }
        Ok(())
    }

    /// Sends any heartbeat or commit that is due, and applies assignment changes to the reader.
    pub(super) async fn poll(
        &mut self,
        clock: &Clock,
        plan: &ConsumePlan,
        reader: &mut RecordReader,
    ) -> Result<(), ToolError> {
        if let Some(interval) = self.commit_interval
            && clock.now() >= self.next_commit
        {
            self.commit().await.map_err(admin_error)?;
            self.next_commit = deadline_after(clock.now(), interval);
        }
        while clock.now() >= self.next_heartbeat {
            match self.member.send_heartbeat(&mut self.admin).await.map_err(|error| self.join_error(error))? {
                HeartbeatOutcome::Unchanged => {
                    self.next_heartbeat = deadline_after(clock.now(), self.member.heartbeat_interval());
                }
                HeartbeatOutcome::Fenced => {
                    self.warn_if_uncommitted();
                    reader.positions.clear();
                    self.printed.clear();
                    self.committed.clear();
                }
                HeartbeatOutcome::Assigned(partitions) => {
                    if reader.positions.keys().any(|partition| !partitions.contains(partition)) {
                        self.commit().await.map_err(admin_error)?;
                        self.warn_if_uncommitted();
                    }
                    reader.positions.retain(|partition, _| partitions.contains(partition));
                    self.printed.retain(|partition, _| partitions.contains(partition));
                    self.committed.retain(|partition, _| partitions.contains(partition));

                    let added = partitions.iter().filter(|partition| !reader.positions.contains_key(*partition));
                    let added: Vec<_> = added.cloned().collect();
                    let offsets = self.committed_offsets(&added).await.map_err(admin_error)?;
                    start::assign(&mut self.admin, plan, &added, &offsets, reader).await?;
                    // The next iteration acknowledges the assignment immediately, because other members may be waiting
                    // for revoked partitions.
                    self.member.set_owned(partitions);
                }
            }
        }
        Ok(())
    }

    /// A consumer cannot join a group of another type, even if that has no members.
    fn join_error(&self, error: AdminError) -> ToolError {
        if error.code() != Some(ErrorCode::GroupIdNotFound) {
            return admin_error(error);
        }
        ToolError::failed(format!(
            "{} is a streams group or another kind that a consumer cannot join; to skip a record, stop the \
             application and run `streamkeeper groups reset-offsets GROUP --topic TOPIC:PARTITION --shift-by 1 --execute`",
            self.id
        ))
    }

    async fn committed_offsets(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, i64>, AdminError> {
        let by_group = all(self.admin.committed_offsets(&[&self.id], Some(partitions)).await?)?;
        Ok(by_group.into_values().flatten().map(|(partition, committed)| (partition, committed.offset)).collect_map())
    }

    async fn commit(&mut self) -> Result<(), AdminError> {
        if self.printed != self.committed {
            // A commit names its topics, so the group would skip the first records of a topic that was created again.
            let replaced = replaced_topics(&mut self.admin, &self.topic_ids).await?;
            for offsets in [&mut self.printed, &mut self.committed] {
                offsets.retain(|partition, _| !replaced.contains(&partition.topic));
            }
        }
        if self.printed != self.committed && self.member.commit(&mut self.admin, &self.printed).await? {
            self.committed.clone_from(&self.printed);
        }
        Ok(())
    }

    fn warn_if_uncommitted(&self) {
        if self.printed != self.committed {
            output::eprint_now(format_args!("{REPEAT_WARNING}"));
        }
    }

    /// Commits the final offsets and leaves the group.
    pub(super) async fn finish(mut self) -> Result<(), ToolError> {
        if self.printed != self.committed {
            // A commit is only accepted with the current member epoch, so refresh it first.
            self.member.send_heartbeat(&mut self.admin).await.map_err(admin_error)?;
            self.commit().await.map_err(admin_error)?;
        }
        let has_left = self.member.leave(&mut self.admin).await;
        if self.printed != self.committed {
            return Err(ToolError::failed(
                "the group has rejected this member's last commit, so some printed records may be read again",
            ));
        }
        has_left.map_err(admin_error)
    }
}

fn deadline_after(now: TimestampMs, duration: Duration) -> TimestampMs {
    TimestampMs(now.0.saturating_add(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)))
}
