//! Kafka's four group tools, and the groups that each of them manages.

use streamkeeper_client::admin::{GroupDetails, GroupType};

/// One of Kafka's group tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GroupTool {
    /// `kafka-consumer-groups`.
    Consumer,
    /// `kafka-share-groups`.
    Share,
    /// `kafka-streams-groups`.
    Streams,
    /// `kafka-groups`, which lists groups of all types.
    Groups,
}

impl GroupTool {
    /// Returns the tool that manages this group's type.
    pub(super) fn for_group(details: &GroupDetails) -> Self {
        match details.group.group_type {
            GroupType::Share => Self::Share,
            GroupType::Streams => Self::Streams,
            _ => Self::Consumer,
        }
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Consumer => "kafka-consumer-groups",
            Self::Share => "kafka-share-groups",
            Self::Streams => "kafka-streams-groups",
            Self::Groups => "kafka-groups",
        }
    }

    /// The group type, as this tool's messages spell it.
    pub(super) const fn kind(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
            Self::Groups => "groups",
        }
    }

    /// The name of the option that selects specific topics.
    pub(super) const fn topic_option(self) -> &'static str {
        match self {
            Self::Streams => "input-topic",
            _ => "topic",
        }
    }

    /// The name of the option that selects all topics.
    pub(super) const fn all_topics_option(self) -> &'static str {
        match self {
            Self::Streams => "all-input-topics",
            _ => "all-topics",
        }
    }

    /// Whether this tool manages groups of this type and protocol.
    pub(super) fn manages(self, group_type: GroupType, protocol: &str) -> bool {
        match self {
            Self::Consumer => match group_type {
                GroupType::Consumer => true,
                GroupType::Classic => ["consumer", ""].contains(&protocol),
                _ => false,
            },
            Self::Share => group_type == GroupType::Share,
            Self::Streams => group_type == GroupType::Streams,
            Self::Groups => true,
        }
    }
}
