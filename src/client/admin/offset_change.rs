//! Checks, writes and verifies a change to the offsets of a group that is not reading. The commands that restore, copy and
//! import offsets share these steps.

#![allow(clippy::missing_errors_doc, reason = "not a public API")]

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::CollectMap;
use streamkeeper_base::types::printable::shell_quoted;

use super::{
    AclOperation, Admin, AdminError, CommittedOffset, DescribeGroupsOptions, GroupState, GroupType, TopicPartition, all,
};

#[doc(hidden)]
pub type Offsets = BTreeMap<TopicPartition, CommittedOffset>;

#[derive(Debug, Default)]
#[doc(hidden)]
pub struct OffsetChange {
    pub group_id: String,
    pub is_share_group: bool,
    /// Whether the caller pauses the partitions meanwhile.
    pub may_have_members: bool,
    pub set: Offsets,
    /// A share group loses all its offsets in the topics of these partitions, except those in `set`.
    pub delete: Vec<TopicPartition>,
}

#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
pub enum OffsetChangeError {
    #[error(transparent)]
    Admin(#[from] AdminError),
    #[error(
        "group {0} has members; stop them, and wait until they have left or timed out \
         (`streamkeeper explain {word} --wait empty`, with the broker's --http)",
        word = shell_quoted(.0)
    )]
    HasMembers(String),
    #[error("group {0} is now a {1} group, which cannot take these offsets")]
    WrongType(String, String),
    #[error("the client lacks the permission Read on {0}")]
    Forbidden(String),
    #[error("another client has changed the offset of group {0} in {1}; stop it")]
    Overwritten(String, TopicPartition),
}

impl Admin {
    /// A group's committed offsets, or a share group's start offsets.
    #[doc(hidden)]
    pub async fn group_offsets(&mut self, group_id: &str, is_share_group: bool) -> Result<Offsets, AdminError> {
        if !is_share_group {
            return Ok(all(self.committed_offsets(&[group_id], None).await?)?.into_values().flatten().collect_map());
        }
        let offsets = match all(self.share_group_offsets(&[group_id], None).await?) {
            Err(error) if error.is_group_not_found() => return Ok(Offsets::new()),
            by_group => by_group?.into_values().flatten(),
        };
        Ok(offsets
            .filter_map(|(partition, it)| Some((partition, CommittedOffset::new(it.start_offset?))))
            .collect_map())
    }
}

impl OffsetChange {
    /// Fails if the broker is known to reject the change. It reports no permissions for a group that does not exist.
    pub async fn check(&self, admin: &mut Admin) -> Result<(), OffsetChangeError> {
        let id = self.group_id.clone();
        let topics = self.set.keys().chain(&self.delete).map(|partition| &*partition.topic).collect();
        if let Some(topic) = admin.forbidden_topics(&topics, AclOperation::Read).await.first() {
            return Err(OffsetChangeError::Forbidden(format!("topic {topic}")));
        }

        let options = DescribeGroupsOptions { include_authorized_operations: true, ..Default::default() };
        let Some(described) = admin.describe_existing_groups(&[&id], &options).await?.remove(&id) else {
            return Ok(());
        };
        let group = described?.group;
        if (group.group_type == GroupType::Share) != self.is_share_group {
            Err(OffsetChangeError::WrongType(id, group.group_type.name().to_lowercase()))
        } else if group.state != GroupState::Empty && !self.may_have_members {
            Err(OffsetChangeError::HasMembers(id))
        } else if group.authorized_operations.is_some_and(|allowed| !allowed.contains(&AclOperation::Read)) {
            Err(OffsetChangeError::Forbidden(format!("group {id}")))
        } else {
            Ok(())
        }
    }

    /// Writes the change and reads it back. After an error, any part of it may have been written.
    pub async fn apply(&self, admin: &mut Admin) -> Result<(), OffsetChangeError> {
        if let Err(error) = self.write(admin).await {
            // If a member has joined meanwhile, the check explains that better than the error code.
            if matches!(error, AdminError::Refused { .. }) {
                self.check(admin).await?;
            }
            return Err(error.into());
        }
        let current = admin.group_offsets(&self.group_id, self.is_share_group).await?;
        match self.first_difference(&current) {
            None => Ok(()),
            Some(partition) => Err(OffsetChangeError::Overwritten(self.group_id.clone(), partition.clone())),
        }
    }

    /// A partition in which `current` is not the result of this change.
    pub fn first_difference(&self, current: &Offsets) -> Option<&TopicPartition> {
        let offset_in = |offsets: &Offsets, partition| offsets.get(partition).map(|committed| committed.offset);
        self.set.keys().chain(&self.delete).find(|it| offset_in(current, *it) != offset_in(&self.set, *it))
    }

    async fn write(&self, admin: &mut Admin) -> Result<(), AdminError> {
        let Self { group_id, set, delete, .. } = self;
        if self.is_share_group {
            for topic in delete.iter().map(|partition| &*partition.topic).collect::<BTreeSet<_>>() {
                all(admin.delete_share_group_offsets(group_id, &[topic]).await?)?;
            }
            let start_offsets = set.iter().map(|(partition, committed)| (partition.clone(), committed.offset));
            all(admin.alter_share_group_offsets(group_id, &start_offsets.collect_map()).await?)?;
        } else {
            // Deleting needs another permission, so it comes first. Its rejection then changes nothing.
            if !delete.is_empty() {
                all(admin.delete_offsets(group_id, delete).await?)?;
            }
            all(admin.alter_offsets(group_id, set).await?)?;
        }
        Ok(())
    }
}
