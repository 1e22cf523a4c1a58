//! A group of any type, together with the offsets committed under its id.

use streamkeeper_base::config::{Config, RebalanceProtocol};
use streamkeeper_base::types::{ErrorCode, Lsn, MemberId};

use super::classic::records::GroupMetadataValue;
use super::classic::{ClassicGroup, ClassicGroupState};
use super::consumer::{ConsumerGroup, ConsumerGroupState};
use super::memory::RecordSizes;
use super::offsets::{GroupOffsets, PendingOffsets};
use super::share::{ShareGroup, ShareGroupState};
use super::streams::{StreamsGroup, StreamsGroupState};
use super::{Coordinator, GroupError, Soft};

/// The hard state stored under one group id.
#[derive(Debug, Default)]
pub struct Group {
    /// The type-specific state, including the members.
    pub(crate) kind: GroupKind,
    /// The committed offsets.
    pub offsets: GroupOffsets,
    /// The offsets committed by transactions that are still open.
    pub(crate) pending: PendingOffsets,
    /// The LSN of the latest change to the group or its offsets.
    pub lsn: Lsn,
    /// The same, without the records of offsets.
    pub(crate) members_lsn: Lsn,
    pub(super) record_sizes: RecordSizes,
}

/// The type-specific state of a group. An id that only has offsets is a *simple* classic group, which is `Empty` and
/// has no protocol type.
#[derive(Debug, Default)]
pub(crate) enum GroupKind {
    /// Only offsets.
    #[default]
    Simple,
    /// The classic protocol, in which the leader member computes the assignment.
    Classic(Box<ClassicGroup>),
    /// KIP-848.
    Consumer(Box<ConsumerGroup>),
    /// KIP-932.
    Share(Box<ShareGroup>),
    /// KIP-1071.
    Streams(Box<StreamsGroup>),
}

/// The type of a group as `ListGroups` reports it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupType {
    /// Classic groups, including simple groups.
    Classic,
    /// KIP-848.
    Consumer,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
}

/// A group's type and state, by which lists and metrics classify it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupLabel {
    /// A classic group that only has offsets.
    Simple,
    /// A classic group in this state.
    Classic(ClassicGroupState),
    /// A consumer group in this state.
    Consumer(ConsumerGroupState),
    /// A share group in this state.
    Share(ShareGroupState),
    /// A streams group in this state.
    Streams(StreamsGroupState),
}

impl Group {
    /// The record of a classic group.
    pub fn classic_metadata(&self) -> Option<&GroupMetadataValue> {
        let GroupKind::Classic(classic) = &self.kind else { return None };
        classic.metadata()
    }

    pub fn group_type(&self) -> GroupType {
        self.kind.group_type()
    }

    /// The group's type and stored state. A classic group's rebalance states are not stored, so use `Soft::label` to
    /// get the state that clients see.
    pub(crate) fn label(&self) -> GroupLabel {
        match &self.kind {
            GroupKind::Simple => GroupLabel::Simple,
            GroupKind::Classic(group) => GroupLabel::Classic(group.state()),
            GroupKind::Consumer(group) => GroupLabel::Consumer(group.state()),
            GroupKind::Share(group) => GroupLabel::Share(group.state()),
            GroupKind::Streams(group) => GroupLabel::Streams(group.state()),
        }
    }

    /// The protocol type that `ListGroups` reports.
    pub(crate) fn protocol_type(&self) -> &str {
        match &self.kind {
            GroupKind::Simple => "",
            GroupKind::Classic(group) => group.protocol_type(),
            GroupKind::Consumer(_) => "consumer",
            GroupKind::Share(_) => "share",
            GroupKind::Streams(_) => "streams",
        }
    }

    /// The number of warm-up tasks assigned to the group's members.
    pub(crate) fn warmup_count(&self) -> usize {
        match &self.kind {
            GroupKind::Simple | GroupKind::Classic(_) | GroupKind::Consumer(_) | GroupKind::Share(_) => 0,
            GroupKind::Streams(group) => group.warmup_count(),
        }
    }

    /// Whether nothing is stored under the id, in which case the group no longer exists.
    pub(crate) fn holds_no_state(&self) -> bool {
        matches!(self.kind, GroupKind::Simple) && self.offsets.is_empty() && self.pending.is_empty()
    }
}

impl GroupKind {
    /// Creates a group of this type that has no records yet.
    pub(super) fn new(group_type: GroupType) -> Self {
        match group_type {
            GroupType::Classic => Self::Classic(Box::default()),
            GroupType::Consumer => Self::Consumer(Box::default()),
            GroupType::Share => Self::Share(Box::default()),
            GroupType::Streams => Self::Streams(Box::default()),
        }
    }

    pub(crate) const fn group_type(&self) -> GroupType {
        match self {
            Self::Simple | Self::Classic(_) => GroupType::Classic,
            Self::Consumer(_) => GroupType::Consumer,
            Self::Share(_) => GroupType::Share,
            Self::Streams(_) => GroupType::Streams,
        }
    }

    /// Returns the group if it is a streams group.
    pub(crate) fn as_streams(&self) -> Option<&StreamsGroup> {
        match self {
            Self::Streams(group) => Some(group),
            Self::Simple | Self::Classic(_) | Self::Consumer(_) | Self::Share(_) => None,
        }
    }

    /// Whether the group has no stored members. `Soft::is_group_empty` also considers classic members that are not
    /// stored yet.
    pub(crate) fn is_empty(&self) -> bool {
        match self {
            Self::Simple => true,
            Self::Classic(group) => group.is_empty(),
            Self::Consumer(group) => group.is_empty(),
            Self::Share(group) => group.is_empty(),
            Self::Streams(group) => group.is_empty(),
        }
    }

    /// The ids of the members. Yields nothing for a classic group, whose current members are soft state.
    pub(super) fn member_ids(&self) -> Box<dyn Iterator<Item = &MemberId> + '_> {
        match self {
            Self::Simple | Self::Classic(_) => Box::new(std::iter::empty()),
            Self::Consumer(group) => Box::new(group.member_ids()),
            Self::Share(group) => Box::new(group.member_ids()),
            Self::Streams(group) => Box::new(group.member_ids()),
        }
    }
}

impl GroupType {
    pub const ALL: &[Self] = &[Self::Classic, Self::Consumer, Self::Share, Self::Streams];

    /// Returns `UNSUPPORTED_VERSION` if this type is not listed in `group.coordinator.rebalance.protocols`.
    pub(crate) fn check_enabled(self, config: &Config) -> Result<(), GroupError> {
        let protocol = match self {
            Self::Classic => RebalanceProtocol::Classic,
            Self::Consumer => RebalanceProtocol::Consumer,
            Self::Share => RebalanceProtocol::Share,
            Self::Streams => RebalanceProtocol::Streams,
        };
        if config.group_coordinator_rebalance_protocols.contains(&protocol) {
            return Ok(());
        }
        Err(ErrorCode::UnsupportedVersion.into())
    }

    /// The type's name in `ListGroups` and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
        }
    }
}

impl GroupLabel {
    pub const fn group_type(self) -> GroupType {
        match self {
            Self::Simple | Self::Classic(_) => GroupType::Classic,
            Self::Consumer(_) => GroupType::Consumer,
            Self::Share(_) => GroupType::Share,
            Self::Streams(_) => GroupType::Streams,
        }
    }

    /// The state's name on the wire.
    pub const fn state_name(self) -> &'static str {
        match self {
            Self::Simple => "Empty",
            Self::Classic(state) => state.name(),
            Self::Consumer(state) => state.name(),
            Self::Share(state) => state.name(),
            Self::Streams(state) => state.name(),
        }
    }

    /// Whether this state matches a lowercase state filter of `ListGroups`.
    pub(crate) fn matches_state_filter(self, filter: &str) -> bool {
        match self {
            Self::Streams(state) => state.filters().contains(&filter),
            Self::Simple | Self::Classic(_) | Self::Consumer(_) | Self::Share(_) => {
                self.state_name().eq_ignore_ascii_case(filter)
            }
        }
    }
}

impl Coordinator {
    /// Whether a group of this type may be created under the id, replacing any existing group.
    pub(super) fn can_create(&self, soft: &Soft, group_id: &str, group_type: GroupType) -> bool {
        let Some(group) = self.groups.get(group_id) else { return true };
        match &group.kind {
            GroupKind::Simple => true,
            GroupKind::Share(_) => false,
            GroupKind::Classic(_) => soft.is_group_empty(group_id, group),
            GroupKind::Consumer(_) | GroupKind::Streams(_) => {
                group_type == GroupType::Classic && soft.is_group_empty(group_id, group)
            }
        }
    }
}
