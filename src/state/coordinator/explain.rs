//! Collects the facts that `streamkeeper explain` reports about a group of any type.

use streamkeeper_base::types::{GroupId, Lsn};

use super::classic::explain::ExplainedClassicGroup;
use super::{Coordinator, GroupKind, Soft, classic, consumer, share, streams};
use crate::Env;

/// The explanation of a group of any type.
#[derive(Clone, Debug)]
pub enum GroupExplanation {
    /// The group does not exist.
    Unknown,
    /// A simple group, which only has committed offsets.
    OffsetsOnly { offset_count: usize },
    /// KIP-848.
    Consumer(Box<consumer::explain::ExplainedGroup>),
    /// A classic group that has a group metadata record.
    Classic(Box<ExplainedClassicGroup>),
    /// KIP-932.
    Share(Box<share::explain::ExplainedShareGroup>),
    /// KIP-1071.
    Streams(Box<streams::explain::ExplainedGroup>),
}

impl Coordinator {
    /// Explains a group. Also returns the LSN that must be durable before the reply is sent.
    pub fn explain(&self, soft: &Soft, env: &Env, group_id: &GroupId) -> (GroupExplanation, Lsn) {
        let explained = match self.groups.get(group_id) {
            None => GroupExplanation::Unknown,
            Some(group) => match &group.kind {
                GroupKind::Classic(group) => {
                    GroupExplanation::Classic(Box::new(classic::explain::group(group_id, group, soft, env)))
                }
                GroupKind::Simple => GroupExplanation::OffsetsOnly { offset_count: group.offsets.len() },
                GroupKind::Consumer(group) => {
                    GroupExplanation::Consumer(Box::new(consumer::explain::group(group_id, group, soft, env)))
                }
                GroupKind::Share(group) => {
                    GroupExplanation::Share(Box::new(share::explain::group(group_id, group, soft, env)))
                }
                GroupKind::Streams(group) => {
                    GroupExplanation::Streams(Box::new(streams::explain::group(group_id, group, soft, env)))
                }
            },
        };
        (explained, self.lsn_of(group_id).max(env.image.lsn))
    }
}
