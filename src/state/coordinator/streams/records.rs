//! The record values of streams groups: types 17 and 19 to 23, which follow Kafka's `StreamsGroup*Value.json` schemas,
//! and the Streamkeeper-specific types 145 and 147.
//!
//! These structs are written to disk, so the compatibility rule on [`crate::coordinator::Record`] applies. In
//! text output the fields have Kafka's names.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::holds::MemberNames;
use streamkeeper_base::types::{InstanceId, ProcessId, TimestampMs, TopicName};

use super::tasks::{ActiveTasks, AssignedTasks, SubtopologyId, TaskSet, Tasks};

/// The group's metadata (record type 17).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupMetadataValue {
    /// The group epoch.
    pub epoch: i32,
    /// A hash of the topology's required topics that exist. Only compared for equality.
    pub metadata_hash: i64,
    /// The topology epoch whose topics were found ready, or -1.
    pub validated_topology_epoch: i32,
    /// The assignment configs as of this group epoch. A change to them bumps the epoch.
    pub last_assignment_configs: BTreeMap<String, String>,
    /// The topology epoch whose description is stored, or -1 if there is none (KIP-1331). Kafka also uses -2 for an
    /// uncertain plugin state, which Streamkeeper never writes.
    pub stored_description_topology_epoch: i32,
    /// The highest topology epoch whose description was rejected, or -1 if there is none (KIP-1331).
    pub failed_description_topology_epoch: i32,
}

/// A member's metadata (record type 19).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupMemberMetadataValue {
    /// Set for a static member.
    pub instance_id: Option<InstanceId>,
    /// The rack, if the member reported one.
    pub rack_id: Option<String>,
    pub client_id: String,
    /// The client's address, for example `/127.0.0.1`.
    pub client_host: String,
    /// The time the member has to revoke tasks.
    pub rebalance_timeout_ms: i32,
    /// The epoch of the member's topology. It is -1 if the member uses the draft dialect and its topology id differs
    /// from the group's. Such a member gets no tasks.
    pub topology_epoch: i32,
    /// The id of the member's topology. Only set in the KIP-1071 draft dialect.
    pub topology_id: Option<String>,
    /// The process the member belongs to.
    pub process_id: ProcessId,
    /// The endpoint at which the process serves interactive queries.
    pub user_endpoint: Option<Endpoint>,
    /// The tags for rack-aware standby assignment.
    pub client_tags: BTreeMap<String, String>,
}

impl StreamsGroupMemberMetadataValue {
    pub fn names<'a>(&'a self, member_id: &'a str) -> MemberNames<'a> {
        let (instance_id, process_id) = (self.instance_id.as_deref(), Some(&*self.process_id));
        MemberNames { member_id, instance_id, process_id, client_id: &self.client_id, host: &self.client_host }
    }
}

/// An endpoint for interactive queries.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Endpoint {
    pub host: String,
    pub port: u16,
}

/// The metadata of the target assignment (record type 20).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupTargetAssignmentMetadataValue {
    /// The group epoch that the target assignment was computed for.
    pub assignment_epoch: i32,
    /// When the target assignment was computed. If there is none, the negated time at which the group became empty, or 0.
    pub assignment_timestamp: TimestampMs,
}

/// A member's target assignment (record type 21).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupTargetAssignmentMemberValue {
    /// The tasks that the member will own once it has reconciled.
    pub tasks: Tasks,
}

/// A member's current assignment (record type 22).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupCurrentMemberAssignmentValue {
    /// The member epoch, or -2 for a static member that has left temporarily.
    pub member_epoch: i32,
    pub previous_member_epoch: i32,
    /// The reconciliation state, encoded like Kafka's `MemberState`.
    pub state: i8,
    /// The tasks assigned to the member.
    pub assigned: AssignedTasks,
    /// The active tasks that the member must revoke, with their assignment epochs.
    #[serde(rename = "activeTasksPendingRevocation")]
    pub active_pending_revocation: ActiveTasks,
    /// The standby tasks that the member must revoke.
    #[serde(rename = "standbyTasksPendingRevocation")]
    pub standby_pending_revocation: TaskSet,
    /// The warm-up tasks that the member must revoke.
    #[serde(rename = "warmupTasksPendingRevocation")]
    pub warmup_pending_revocation: TaskSet,
}

/// The topology as the client sent it (record type 23).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupTopologyValue {
    /// The topology epoch.
    pub epoch: i32,
    /// The topology id. Set once a member using the KIP-1071 draft dialect has initialized or confirmed the topology.
    pub topology_id: Option<String>,
    /// The subtopologies, sorted by id. The order in which they were sent is not significant.
    pub subtopologies: Vec<Subtopology>,
}

impl StreamsGroupTopologyValue {
    /// The changelogs that are not source topics.
    pub(crate) fn own_changelogs(&self) -> impl Iterator<Item = &TopicInfo> {
        self.subtopologies.iter().flat_map(|subtopology| {
            subtopology.state_changelog_topics.iter().filter(|topic| !subtopology.source_topics.contains(&topic.name))
        })
    }
}

/// What is known about the origin of the group's state (record type 147).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupLineageValue {
    /// The internal topics that have lost needed records since the last accepted join.
    pub emptied_topics: BTreeSet<TopicName>,
    /// The processes that may have local state, each with the last leader epoch in which it was a member.
    pub processes: BTreeMap<ProcessId, i32>,
    /// Whether `processes` has every process that has joined since the changelogs began.
    pub knows_all_processes: bool,
    /// Whether the topology is from another cluster's description, which has only the topics of each subtopology right.
    pub is_topology_imported: bool,
    /// The number of accepted topology changes.
    pub change_count: i32,
    pub previous_topology: Option<PreviousTopology>,
}

/// The topology that the last change has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PreviousTopology {
    pub checksum: u32,
    /// A checksum of the group's offsets at that change.
    pub offsets_checksum: u32,
}

/// A connected component of the processor graph.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::struct_field_names, reason = "the field name matches Kafka's schema")]
pub struct Subtopology {
    pub subtopology_id: SubtopologyId,
    /// The external source topics.
    pub source_topics: Vec<TopicName>,
    /// The source topic regexes. Always empty in the released protocol.
    pub source_topic_regex: Vec<String>,
    /// The topics that matched the regexes when they were last resolved.
    pub matched_topics: Vec<TopicName>,
    /// The changelog topics of the subtopology's state stores.
    pub state_changelog_topics: Vec<TopicInfo>,
    /// The repartition topics that the subtopology writes.
    pub repartition_sink_topics: Vec<TopicName>,
    /// The repartition topics that the subtopology reads.
    pub repartition_source_topics: Vec<TopicInfo>,
    /// Sets of topics that must have equal partition counts.
    pub copartition_groups: Vec<CopartitionGroup>,
}

impl Subtopology {
    /// Returns all external source topics, whether listed by name or matched by a regex.
    pub fn sources(&self) -> impl Iterator<Item = &TopicName> {
        self.source_topics.iter().chain(&self.matched_topics)
    }

    /// Returns all topics that the subtopology reads: its external source topics, then its repartition source topics.
    pub fn inputs(&self) -> impl Iterator<Item = &TopicName> {
        self.sources().chain(self.repartition_source_topics.iter().map(|topic| &topic.name))
    }

    /// Returns the repartition topics that the subtopology reads, then its changelog topics.
    pub(crate) fn internal_topics(&self) -> impl Iterator<Item = &TopicInfo> {
        self.repartition_source_topics.iter().chain(&self.state_changelog_topics)
    }

    /// Returns the topics in one of the subtopology's copartition groups.
    pub(crate) fn topics_of(&self, group: &CopartitionGroup) -> BTreeSet<&TopicName> {
        let to_usize = |index: &i16| usize::try_from(*index).ok();
        let sources = group.source_topics.iter().filter_map(|index| self.source_topics.get(to_usize(index)?));
        let indexes = group.repartition_source_topics.iter();
        let repartition = indexes.filter_map(|index| self.repartition_source_topics.get(to_usize(index)?));
        sources.chain(repartition.map(|info| &info.name)).collect()
    }
}

/// An internal topic as the client describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicInfo {
    pub name: TopicName,
    /// The partition count, or 0 to let the coordinator compute it.
    pub partitions: i32,
    /// The replication factor, or 0 for the broker's default.
    pub replication_factor: i16,
    /// The topic configs, in the order sent.
    pub topic_configs: Vec<(String, String)>,
}

/// A set of copartitioned topics, given as indexes into the subtopology's topic lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CopartitionGroup {
    /// Indexes into `source_topics`.
    pub source_topics: Vec<i16>,
    /// Indexes into `source_topic_regex`.
    pub source_topic_regex: Vec<i16>,
    /// Indexes into `repartition_source_topics`.
    pub repartition_source_topics: Vec<i16>,
}

/// The human-readable topology description sent by the application (KIP-1331, record type 145).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamsGroupTopologyDescriptionValue {
    /// The subtopologies, in the order sent.
    pub subtopologies: Vec<SubtopologyDescription>,
    pub global_stores: Vec<GlobalStoreDescription>,
}

/// The description of one subtopology.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SubtopologyDescription {
    pub subtopology_id: String,
    pub nodes: Vec<NodeDescription>,
}

/// A global state store, of which every application instance has a full copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GlobalStoreDescription {
    /// The source node that reads the store's topic.
    pub source: NodeDescription,
    /// The processor node that updates the store.
    pub processor: NodeDescription,
}

/// A node of the processor graph.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeDescription {
    pub name: String,
    /// The node type: 1 for a source, 2 for a processor, 3 for a sink.
    pub node_type: i8,
    /// The topics that a source reads.
    pub source_topics: Vec<String>,
    /// The topic that a sink writes, unless it is chosen dynamically.
    pub sink_topic: Option<String>,
    /// The stores that a processor uses.
    pub stores: Vec<String>,
    /// The names of the downstream nodes.
    pub successors: Vec<String>,
}
