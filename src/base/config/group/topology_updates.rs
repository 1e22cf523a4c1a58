//! The group settings for topology changes, which Kafka does not have.
//!
//! They have no fields in [`super::GroupConfig`], because adding one would break programs that construct that struct.

use crate::config::table::Value;
use crate::config::{Bounds, Config, Key, Kind, TopologyUpdates};
use crate::types::MetadataImage;

pub(super) const TOPOLOGY_UPDATES: Key = Key {
    name: TopologyUpdates::GROUP_KEY,
    kind: Kind::String,
    default: Some("reject"),
    bounds: Bounds::OneOf(TopologyUpdates::NAMES),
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
    doc: "Lets the group accept one join that may lose or mix data. The value is the code from the rejection, or \
          several with commas between them.",
    ..TOPOLOGY_UPDATES
};

impl TopologyUpdates {
    #[doc(hidden)]
    pub const GROUP_KEY: &str = "streams.topology.updates";
    #[doc(hidden)]
    pub const OVERRIDE_KEY: &str = "streams.topology.override";

    /// The effective value for a group, including dynamic broker and group overrides.
    #[doc(hidden)]
    pub fn of(broker: &Config, image: &MetadataImage, group: &str) -> Self {
        if let Some(text) = image.group_config(group, Self::GROUP_KEY) {
            return Self::read(text).unwrap_or(Self::Reject);
        }
        broker.with_dynamic(&image.broker_configs).group_streams_topology_updates
    }
}
