//! The hard state of a classic group: a snapshot from the last time the group became stable or empty.

use super::records::GroupMetadataValue;
use crate::coordinator::Record;

/// The state of a classic group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClassicGroupState {
    /// No members.
    #[default]
    Empty,
    /// The join phase: waiting for members to join.
    PreparingRebalance,
    /// The sync phase: waiting for the leader's assignment.
    CompletingRebalance,
    /// The leader has sent the assignment for the current generation.
    Stable,
    /// Never entered. It exists because Kafka reports it in group listings and metrics.
    Dead,
}

impl ClassicGroupState {
    pub const ALL: &[Self] =
        &[Self::Empty, Self::PreparingRebalance, Self::CompletingRebalance, Self::Stable, Self::Dead];

    /// The state's name in protocol responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::PreparingRebalance => "PreparingRebalance",
            Self::CompletingRebalance => "CompletingRebalance",
            Self::Stable => "Stable",
            Self::Dead => "Dead",
        }
    }

    /// The state's metric label value.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::PreparingRebalance => "preparing_rebalance",
            Self::CompletingRebalance => "completing_rebalance",
            Self::Stable => "stable",
            Self::Dead => "dead",
        }
    }
}

/// A classic group's hard state.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct ClassicGroup {
    /// The value of the group's `GroupMetadata` record (type 2).
    pub(super) metadata: Option<GroupMetadataValue>,
}

impl ClassicGroup {
    /// Whether the stored group has no members.
    pub(crate) fn is_empty(&self) -> bool {
        self.metadata.as_ref().is_none_or(|metadata| metadata.members.is_empty())
    }

    /// The stored protocol type, such as `consumer` or `connect`.
    pub(crate) fn protocol_type(&self) -> &str {
        self.metadata.as_ref().map_or("", |metadata| &metadata.protocol_type)
    }

    /// The stored state, which is `Empty` or `Stable`. A rebalance in progress is not stored.
    pub(crate) fn state(&self) -> ClassicGroupState {
        if self.is_empty() { ClassicGroupState::Empty } else { ClassicGroupState::Stable }
    }

    /// The stored group.
    pub(in crate::coordinator) const fn metadata(&self) -> Option<&GroupMetadataValue> {
        self.metadata.as_ref()
    }

    /// Whether the group's record has been deleted.
    pub(in crate::coordinator) fn is_deleted(&self) -> bool {
        self.metadata.is_none()
    }

    /// Replays a `GroupMetadata` record and ignores other record types.
    pub(in crate::coordinator) fn apply(&mut self, record: &Record) {
        if let Record::GroupMetadata { value, .. } = record {
            self.metadata.clone_from(value);
        }
    }
}
