//! Decides when the topics or the config of a streams group require a new group epoch, and builds its metadata record.

use std::collections::BTreeMap;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::holds::{HOLDS_CONFIG, Holds};

use super::configure::ConfiguredTopology;
use super::group::NO_TOPOLOGY_EPOCH;
use super::records::StreamsGroupMetadataValue;
use super::{StreamsGroup, config};

/// The stored group metadata, and the values that a new group epoch would have.
pub(super) struct NextMetadata<'a> {
    stored: &'a StreamsGroupMetadataValue,
    metadata_hash: i64,
    validated_topology_epoch: i32,
    assignment_configs: BTreeMap<String, String>,
}

impl<'a> NextMetadata<'a> {
    pub(super) fn new(
        group: &'a StreamsGroup,
        config: &GroupConfig,
        configured: &ConfiguredTopology,
        holds: &Holds,
    ) -> Self {
        let mut assignment_configs = config::assignment_configs(config);
        let moves = holds.moves().map(|task| format!("{} {}", task.task_id(), task.process_id));
        let placements: Vec<String> = holds.drained_names().map(str::to_owned).chain(moves).collect();
        if !placements.is_empty() {
            assignment_configs.insert(HOLDS_CONFIG.to_owned(), placements.join(","));
        }
        Self {
            stored: &group.metadata,
            metadata_hash: configured.metadata_hash,
            validated_topology_epoch: if configured.is_ready() { configured.topology_epoch } else { NO_TOPOLOGY_EPOCH },
            assignment_configs,
        }
    }

    /// Whether the metadata hash, the readiness of the topics or the assignment configs have changed.
    pub(super) fn has_changed(&self) -> bool {
        self.metadata_hash != self.stored.metadata_hash
            || self.validated_topology_epoch != self.stored.validated_topology_epoch
            || self.assignment_configs != self.stored.last_assignment_configs
    }

    /// Returns the group metadata of the next group epoch.
    pub(super) fn bump_epoch(self) -> StreamsGroupMetadataValue {
        StreamsGroupMetadataValue {
            epoch: self.stored.epoch.saturating_add(1),
            metadata_hash: self.metadata_hash,
            validated_topology_epoch: self.validated_topology_epoch,
            last_assignment_configs: self.assignment_configs,
            stored_description_topology_epoch: self.stored.stored_description_topology_epoch,
            failed_description_topology_epoch: self.stored.failed_description_topology_epoch,
        }
    }
}
