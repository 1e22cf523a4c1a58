//! The group settings for topology changes, which Kafka does not have.
//!
//! They have no fields in [`super::GroupConfig`], because adding one would break programs that construct that struct.

use crate::config::{Bounds, Config, Key, Kind};
use crate::types::MetadataImage;

pub(super) const TOPOLOGY_UPDATES: Key = Key {
    name: TopologyUpdates::GROUP_KEY,
    kind: Kind::String,
    default: Some("reject"),
    bounds: Bounds::OneOf(TopologyUpdates::VALUES),
    is_dynamic: true,
    is_per_broker: false,
    is_internal: true,
    synonym: Some("group.streams.topology.updates"),
    doc: "Whether the group accepts a changed topology. With `reject` it never does, as \
          in Kafka. With `when-empty` it does while it has no live members, if the change provably keeps its state.",
};

pub(super) const TOPOLOGY_OVERRIDE: Key = Key {
    name: TopologyUpdates::OVERRIDE_KEY,
    default: None,
    bounds: Bounds::Any,
    synonym: None,
    doc: "Lets the group accept one topology that may lose or mix data. The value is the code from the \
          rejection, which matches only that topology at those offsets.",
    ..TOPOLOGY_UPDATES
};

/// When a streams group accepts a topology that differs from the stored one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopologyUpdates {
    /// Never, as in Kafka.
    Reject,
    /// While the group has no live members.
    WhenEmpty,
}

impl TopologyUpdates {
    pub(crate) const GROUP_KEY: &str = "streams.topology.updates";
    pub(crate) const OVERRIDE_KEY: &str = "streams.topology.override";
    pub(crate) const WHEN_EMPTY: &str = "when-empty";
    pub(in crate::config) const VALUES: &[&str] = &["reject", Self::WHEN_EMPTY];

    /// The effective value for a group, including dynamic broker and group overrides.
    pub(crate) fn of(broker: &Config, image: &MetadataImage, group: &str) -> Self {
        if let Some(text) = image.group_config(group, Self::GROUP_KEY) {
            return Self::parse(text);
        }
        Self::parse(&broker.with_dynamic(&image.broker_configs).group_streams_topology_updates)
    }

    fn parse(text: &str) -> Self {
        if text.trim() == Self::WHEN_EMPTY { Self::WhenEmpty } else { Self::Reject }
    }
}
