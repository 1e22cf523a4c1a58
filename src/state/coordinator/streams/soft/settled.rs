//! The marker that lets the heartbeats of a settled group take the fast path (see `heartbeat::unchanged`).

use std::sync::{Arc, Weak};

use streamkeeper_base::config::{Config, GroupConfig};
use streamkeeper_base::types::MetadataImage;

use crate::Env;
use crate::coordinator::streams::StreamsGroup;
use crate::coordinator::streams::config::AssignorKind;

/// Records that a group's topics are ready and its assignment is up to date. This holds until its epoch, the metadata
/// image or the broker's config changes.
#[derive(Debug)]
pub(in crate::coordinator::streams) struct Settled {
    pub(in crate::coordinator::streams) epoch: i32,
    /// `image` and `broker_config` are compared by address. That detects every change: while a `Weak` exists, changing
    /// the value in an `Arc` moves the value to a new address, and the old address cannot be reused.
    image: Weak<MetadataImage>,
    broker_config: Weak<Config>,
    pub(in crate::coordinator::streams) config: GroupConfig,
    pub(in crate::coordinator::streams) assignor: AssignorKind,
}

impl Settled {
    pub(in crate::coordinator::streams) fn new(epoch: i32, config: GroupConfig, env: &Env) -> Self {
        let assignor = AssignorKind::of(&config);
        Self { epoch, image: Arc::downgrade(&env.image), broker_config: Arc::downgrade(&env.config), config, assignor }
    }

    /// Whether the group is still settled.
    pub(in crate::coordinator::streams) fn holds(&self, group: &StreamsGroup, env: &Env) -> bool {
        self.epoch == group.epoch()
            && self.image.as_ptr() == Arc::as_ptr(&env.image)
            && self.broker_config.as_ptr() == Arc::as_ptr(&env.config)
            && !group.uses_draft()
    }
}
