//! Support for a successor: a runtime that replaces another without its data, after a test resets the broker or
//! restores a snapshot.
//!
//! Clients of the predecessor may keep running. The successor reuses no producer id, schema id or leader epoch that
//! they may have seen, and returns errors that make them rejoin instead of fail.

use std::sync::Arc;

use super::engine::Engine;
use super::persist::loader::Recovered;
use super::{Input, OpenError, Options, Reply};
use crate::protocol::apis::Membership;
use crate::state::registry::{self, RegistryImage};
use crate::state::{CheckedResponse, metadata, partitions};
use crate::types::{ErrorCode, Lsn, ProducerId};

/// The state that clients may remember from the predecessor.
#[derive(Clone, Debug)]
pub(crate) struct PredecessorState {
    /// The last leader epoch.
    pub(crate) leader_epoch: i32,
    /// All producer ids that the predecessor assigned are below this one.
    pub(crate) producer_ids_below: ProducerId,
    /// The schemas, whose ids serializers have cached.
    pub(crate) registry: Arc<RegistryImage>,
}

impl Engine {
    /// Marks the engine as a successor and skips the producer ids that the predecessor may have assigned.
    pub(super) fn become_successor(&mut self, predecessor: &PredecessorState) {
        self.is_successor = true;
        self.transactions.soft.skip_producer_ids(predecessor.producer_ids_below);
    }
}

/// Wraps a coordinator response in a successor. In heartbeat responses it replaces `GROUP_ID_NOT_FOUND`, which clients
/// treat as fatal, with `UNKNOWN_MEMBER_ID`, which makes them rejoin.
pub(super) fn successor_reply(response: CheckedResponse) -> Reply {
    let mut response = response.into_inner();
    let is_heartbeat = match response.api().membership() {
        Membership::EpochHeartbeat => true,
        Membership::Join | Membership::Other => false,
    };
    if is_heartbeat
        && let Some(error) = response.top_level_error_mut()
        && *error == ErrorCode::GroupIdNotFound.code()
    {
        *error = ErrorCode::UnknownMemberId.code();
    }
    Reply::Response(response)
}

impl Recovered {
    /// Starts a new leader epoch and guards against lost writes. In a successor, also clears the producer state and takes
    /// over the schema ids. All changes are durable before any request is served.
    pub(super) fn prepare_to_serve(&mut self, options: &mut Options) -> Result<(), OpenError> {
        self.check_for_lost_writes(options)?;

        let predecessor = options.predecessor.take();
        let previous_epoch = predecessor.as_ref().map_or(0, |predecessor| predecessor.leader_epoch);
        if let Some(predecessor) = predecessor {
            // Producers that are still running have higher sequence numbers than the restored state. If that state were
            // kept, their batches would be rejected forever.
            while self.step(Input::Partitions(partitions::Input::RemoveProducers))? {}
            self.step(Input::Registry(registry::Input::Inherit(predecessor.registry)))?;
        }

        self.begin_leader_epoch(previous_epoch)?;
        if self.engine.env.config.schema_registry_listen.is_some() {
            self.step(Input::Registry(registry::Input::Enable))?;
        }
        Ok(self.journal.sync()?)
    }

    /// Starts a leader epoch higher than any that clients have seen, which makes consumers check their positions for
    /// log truncation. A new data directory without a predecessor cannot have lost records and needs no new epoch.
    fn begin_leader_epoch(&mut self, previous_epoch: i32) -> Result<(), OpenError> {
        if self.engine.last_lsn() > Lsn(0) || previous_epoch > 0 {
            self.step(Input::Metadata(metadata::Input::BeginLeaderEpoch { last_seen: previous_epoch }))?;
        }
        Ok(())
    }
}
