//! Kafka's four group tools, and the groups that each of them manages.

use streamkeeper_client::admin::{GroupDetails, GroupType};

use super::common_options::TOPIC;
use super::group_options::{ALL_INPUT_TOPICS, ALL_TOPICS, INPUT_TOPIC};
use super::spec::Name;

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

    /// The group type, as this tool's messages spell it.
    pub(super) const fn kind(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
            Self::Groups => "groups",
        }
    }

    /// The option that selects specific topics.
    pub(super) const fn topic_option(self) -> Name {
        match self {
            Self::Streams => INPUT_TOPIC,
            _ => TOPIC,
        }
    }

    /// The option that selects all topics.
    pub(super) const fn all_topics_option(self) -> Name {
        match self {
            Self::Streams => ALL_INPUT_TOPICS,
            _ => ALL_TOPICS,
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
