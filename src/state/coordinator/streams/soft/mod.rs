//! The soft state of a streams group. After a restart it is recomputed, or reported again by the members.

pub(super) mod description_backoff;
pub(super) mod draft;
pub(super) mod held_joins;
mod offload;
pub(super) mod settled;
pub(super) mod topology_changes;
pub(super) mod unknown_lags;
mod waiting_joins;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::description_backoff::DescriptionBackoff;
use self::offload::Offload;
use self::settled::Settled;
use self::topology_changes::TopologyChanges;
use self::unknown_lags::UnknownLags;
use self::waiting_joins::WaitingJoins;
use super::assignor::TaskOffsets;
use super::configure::{ConfiguredTopology, configure};
use super::history::History;
use super::internal_topics::TopicCreations;
use super::records::StreamsGroupTopologyValue;
use super::tasks::TaskSet;
use crate::state::coordinator::GroupError;
use crate::types::{MemberId, MetadataImage};

/// A streams group's soft state.
#[derive(Debug, Default)]
pub(crate) struct SoftGroup {
    /// The cached configured topology.
    pub(super) configured: Option<CachedTopology>,
    /// Set if the last heartbeat that took the full path found the group settled.
    pub(super) settled: Option<Box<Settled>>,
    /// The endpoint information epoch, bumped when the endpoint information changes. It resets on restart, so compare
    /// it only for equality.
    pub(super) endpoint_epoch: i32,
    /// Whether a member with an endpoint has left since `endpoint_epoch` was last bumped.
    pub(super) endpoint_has_left: bool,
    /// The first member that requested an application shutdown. Cleared when the group becomes empty.
    pub(super) shutdown_requested_by: Option<MemberId>,
    /// The number of joins since that request.
    pub(super) joins_since_shutdown: usize,
    /// Per-member soft state. Entries are created on demand.
    pub(super) members: BTreeMap<MemberId, SoftMember>,
    /// The in-flight and failed creations of internal topics.
    pub(super) creations: TopicCreations,
    /// The member chosen to initialize the topology (draft dialect only).
    pub(super) initializer: Option<draft::Initializer>,
    /// The state of the offloaded assignment.
    pub(super) offload: Offload,
    /// Limits how often members are asked for the topology description.
    pub(super) description_backoff: DescriptionBackoff,
    /// The members that wait to join with a changed topology.
    pub(super) waiting_joins: WaitingJoins,
    /// The recent attempts to change the topology.
    pub(super) topology_changes: TopologyChanges,
    /// The group's recent rebalance history.
    pub(in crate::state::coordinator) history: History,
}

impl SoftGroup {
    /// Drops everything that belongs to the group's topology or to its members. The result of an assignment that is
    /// still being computed will be ignored.
    pub(super) fn forget_topology(&mut self) {
        let previous = std::mem::take(self);
        self.creations = previous.creations;
        self.history = History { rejected_join: None, ..previous.history };
    }
}

/// The soft state of a streams group member.
#[derive(Debug, Default)]
pub(super) struct SoftMember {
    /// The changelog offsets of the member's local state, as last reported.
    pub(super) task_offsets: TaskOffsets,
    /// The changelog end offsets of the same tasks.
    pub(super) task_end_offsets: TaskOffsets,
    /// Whether the member cannot report task offsets.
    pub(super) omits_offsets: bool,
    /// The warm-up tasks that have caught up and have already triggered an assignment.
    pub(super) warmed_up: TaskSet,
    /// The progress of the warm-up tasks whose lag is unknown.
    pub(super) unknown_lags: UnknownLags,
    /// The member epoch at which the rebalance timer was armed.
    pub(super) rebalance_epoch: Option<i32>,
    /// The values last sent to the member (draft dialect only).
    pub(super) last_sent: Option<draft::LastSent>,
}

/// A configured topology and the `topics_version` of the metadata image it was computed from.
#[derive(Debug)]
pub(super) struct CachedTopology {
    pub(super) topics_version: u64,
    pub(super) topology: Arc<ConfiguredTopology>,
}

/// Returns the cached configured topology if it is current, and otherwise computes it. Does not update the cache.
pub(super) fn configured(
    soft: Option<&SoftGroup>,
    topology: &StreamsGroupTopologyValue,
    image: &MetadataImage,
) -> Result<Arc<ConfiguredTopology>, GroupError> {
    if let Some(cached) = soft.and_then(|soft| soft.configured.as_ref())
        && cached.topics_version == image.topics_version
        && cached.topology.topology_epoch == topology.epoch
    {
        return Ok(Arc::clone(&cached.topology));
    }
    Ok(Arc::new(configure(topology, image)?))
}
