//! The precautions that a startup takes for clients that remember another state of the partitions and schemas.
//!
//! A *successor* is a runtime that replaces another without its data, after a test resets the broker or restores a snapshot.
//! Clients of the predecessor may keep running. The successor reuses no producer id, schema id or leader epoch that they may
//! have seen, and returns errors that make them rejoin instead of fail.

use std::sync::Arc;

use streamkeeper_base::types::{ProducerId, TopicPartition};
use streamkeeper_cluster::partitions;
use streamkeeper_cluster::registry::{self, RegistryImage};
use streamkeeper_runtime::lost_writes::DataOrigin;
use streamkeeper_state::metadata;

use crate::engine::note_first_new_producer;
use crate::recovery::Recovered;
use crate::{ClusterInput, Durability, Input, OpenError, Options};

/// Keeps a journal entry far below its size limit.
const PARTITIONS_PER_ENTRY: usize = 1_000;

/// The state that clients may remember from the predecessor.
#[derive(Clone, Debug)]
pub struct PredecessorState {
    /// The last leader epoch.
    pub leader_epoch: i32,
    /// All producer ids that the predecessor assigned are below this id.
    pub producer_ids_below: ProducerId,
    /// The schemas, whose ids serializers have cached.
    pub registry: Arc<RegistryImage>,
}

/// Starts a new leader epoch and guards against lost writes. In a successor, also clears the producer state and takes
/// over the schema ids. The caller must sync the journal.
pub(super) fn prepare_to_serve(
    recovered: &mut Recovered,
    options: &Options,
    predecessor: Option<PredecessorState>,
) -> Result<(), OpenError> {
    if let Some(predecessor) = &predecessor {
        recovered.engine.is_successor = true;
        recovered.engine.transactions.soft.skip_producer_ids(predecessor.producer_ids_below);
    }
    recovered.check_for_lost_writes(options)?;
    note_first_new_producer(&mut recovered.engine);

    let previous_epoch = predecessor.as_ref().map_or(0, |predecessor| predecessor.leader_epoch);
    if let Some(predecessor) = predecessor {
        // Remove the restored producer state. Producers that are still running have higher sequence numbers, so
        // that state would make the broker reject their batches forever.
        loop {
            let has_removed = recovered.step(ClusterInput::Partitions(partitions::Input::RemoveProducers))?;
            if !has_removed {
                break;
            }
        }
        recovered.step(ClusterInput::Registry(registry::Input::Inherit(predecessor.registry)))?;
    }

    recovered
        .step(Input::Metadata(metadata::Input::BeginLeaderEpoch { last_seen: previous_epoch, is_rollback: false }))?;
    recovered.logs.readers.begin_leader_epoch(
        recovered.engine.image().leader_epoch,
        recovered.engine.extension.partitions.hard.leader_epochs(),
    );
    if recovered.engine.env.config.schema_registry_listen.is_some() {
        // Tests rely on ids from 1.
        let first_id =
            options.config.schema_registry_first_id.or((options.durability == Durability::Ephemeral).then_some(1));
        recovered.step(ClusterInput::Registry(registry::Input::Enable { first_id }))?;
    }
    Ok(())
}

/// Journals the precautions for the partitions and schemas of data that may lack acknowledged changes.
///
/// - A new leader epoch begins at the end of each partition, so that consumers notice the truncation.
/// - The schema ids that may have been allocated are skipped, because serializers have cached them.
pub(crate) fn guard_against_lost_writes(recovered: &mut Recovered, origin: DataOrigin) -> Result<(), OpenError> {
    let is_rollback = origin != DataOrigin::PreviousRun;
    recovered.step(Input::Metadata(metadata::Input::BeginLeaderEpoch { last_seen: 0, is_rollback }))?;
    let topics = recovered.engine.image().topics.values();
    let all: Vec<_> = topics
        .flat_map(|topic| (0..topic.partition_count).map(|partition| TopicPartition { topic_id: topic.id, partition }))
        .collect();
    for chunk in all.chunks(PARTITIONS_PER_ENTRY) {
        recovered.step(ClusterInput::Partitions(partitions::Input::MarkRollback(chunk.to_vec())))?;
    }

    let skip = match origin {
        DataOrigin::PreviousRun => registry::Input::SkipIds,
        DataOrigin::Restored | DataOrigin::Dump => registry::Input::SkipIdsAfterRestore,
    };
    recovered.step(ClusterInput::Registry(skip))?;
    Ok(())
}
