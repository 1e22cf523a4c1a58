//! The topics that a classic group subscribes to. Protocol metadata is normally opaque to the coordinator, but the
//! consumer protocol's format is known and can be decoded.

use std::collections::BTreeSet;

use streamkeeper_protocol::consumer::subscribed_topics;

/// The topics that a group's members subscribe to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Subscription {
    /// The group is empty or does not use the consumer protocol.
    #[default]
    Nothing,
    /// The union of the members' subscriptions.
    Topics(BTreeSet<String>),
    /// A member's subscription could not be decoded, so the group may be subscribed to any topic.
    Unknown,
}

impl Subscription {
    /// Decodes and merges the members' subscriptions.
    pub(super) fn decode<'a>(subscriptions: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut topics = BTreeSet::new();
        for encoded in subscriptions {
            let Some(member_topics) = subscribed_topics(encoded) else { return Self::Unknown };
            topics.extend(member_topics);
        }
        Self::Topics(topics)
    }

    /// Whether the group may be subscribed to `topic`.
    pub(super) fn may_contain(&self, topic: &str) -> bool {
        match self {
            Self::Nothing => false,
            Self::Topics(topics) => topics.contains(topic),
            Self::Unknown => true,
        }
    }
}
