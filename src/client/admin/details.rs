//! Detailed group descriptions, in one form for all group types.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{KeyValue, Subtopology, TopicInfo, Topology};

use super::GroupDescription;

/// Sorted partition indexes, by topic.
pub type Partitions = BTreeMap<String, Vec<i32>>;

/// The full description of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupDetails {
    /// The group's id, type, state, coordinator and authorized operations.
    pub group: GroupDescription,
    /// The protocol type, such as "consumer", "connect", "share" or "streams". Empty for a group that only holds
    /// offsets.
    pub protocol: String,
    /// The name of the assignor, or of the selected protocol in a classic group. Empty if there is none.
    pub assignor: String,
    /// The group epoch, or `None` for a classic group.
    pub group_epoch: Option<i32>,
    /// The epoch of the target assignment, or `None` for a classic group.
    pub assignment_epoch: Option<i32>,
    /// The members, in the order that the broker lists them.
    pub members: Vec<MemberDetails>,
    /// The topology, if this is a streams group that has one.
    pub topology: Option<TopologyDetails>,
    /// The topology description of a streams group (KIP-1331), if it was requested and the broker has one.
    pub topology_description: TopologyDescriptionStatus,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberDetails {
    /// The member id.
    pub member_id: String,
    /// The instance id of a static member.
    pub instance_id: Option<String>,
    /// The member's rack id.
    pub rack_id: Option<String>,
    /// The member's client id.
    pub client_id: String,
    /// The client's address, such as `/127.0.0.1`.
    pub host: String,
    /// The member epoch, or `None` in a classic group.
    pub member_epoch: Option<i32>,
    /// Whether this member of a consumer or streams group uses the classic protocol, or `None` if the broker does not
    /// report it.
    pub is_classic: Option<bool>,
    /// The topics that the member subscribes to by name. Empty in a classic group.
    pub subscribed_topics: Vec<String>,
    /// The regex that the member subscribes to, if any.
    pub subscribed_regex: Option<String>,
    /// The member's current assignment. Empty in a streams group, which uses [`StreamsMember::tasks`] instead.
    pub assignment: Partitions,
    /// The member's target assignment, or `None` unless the group is of type `Consumer`.
    pub target_assignment: Option<Partitions>,
    /// Additional details for a member of a streams group.
    pub streams: Option<StreamsMember>,
}

/// The details that are specific to a member of a streams group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsMember {
    /// The epoch of the member's topology.
    pub topology_epoch: i32,
    /// The id of the process that the member belongs to.
    pub process_id: String,
    /// The host and port on which the process serves interactive queries.
    pub user_endpoint: Option<(String, u16)>,
    /// The client tags, which are used to place standby tasks.
    pub client_tags: BTreeMap<String, String>,
    /// The member's current assignment.
    pub tasks: Tasks,
    /// The member's target assignment.
    pub target_tasks: Tasks,
    /// The changelog offset that the member has reached for each task, by subtopology id and partition.
    pub task_offsets: BTreeMap<(String, i32), i64>,
    /// The changelog end offset of each task, by subtopology id and partition.
    pub task_end_offsets: BTreeMap<(String, i32), i64>,
}

/// The tasks of an assignment. Each field maps subtopology ids to partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tasks {
    /// Active tasks, which process records.
    pub active: Partitions,
    /// Standby tasks, which replicate state.
    pub standby: Partitions,
    /// Warm-up tasks, which restore state before they become active.
    pub warmup: Partitions,
}

/// The topology of a streams group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopologyDetails {
    /// The topology epoch.
    pub epoch: i32,
    /// The subtopologies.
    pub subtopologies: Vec<SubtopologyDetails>,
}

impl TopologyDetails {
    /// Returns the external source topics, sorted by name. `kafka-streams-groups` resets the offsets of these topics.
    #[must_use]
    pub fn input_topics(&self) -> Vec<String> {
        let sources = self.subtopologies.iter().flat_map(|subtopology| subtopology.source_topics.iter().cloned());
        sources.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the repartition and changelog topics, sorted by name.
    ///
    /// An input topic is never included, although it can be listed as a changelog: with `topology.optimization`, a
    /// table restores its state from its source topic.
    #[must_use]
    pub fn internal_topics(&self) -> Vec<String> {
        let mut names = BTreeSet::new();
        for subtopology in &self.subtopologies {
            let topics = subtopology.repartition_source_topics.iter().chain(&subtopology.changelog_topics);
            names.extend(topics.map(|topic| topic.name.clone()));
        }
        for input in self.input_topics() {
            names.remove(&input);
        }
        names.into_iter().collect()
    }

    /// Returns the topology as a member would send it, except for what a description lacks.
    #[doc(hidden)]
    pub fn to_wire(&self) -> Topology {
        let names = |names: &[String]| names.iter().map(|name| name.as_str().into()).collect();
        let config = |(key, value): (&String, &String)| {
            message!(KeyValue { key: key.as_str().into(), value: value.as_str().into() })
        };
        let internal = |topic: &InternalTopic, partitions| {
            let topic_configs = topic.configs.iter().map(config).collect();
            message!(TopicInfo {
                name: topic.name.as_str().into(),
                partitions: partitions,
                topic_configs: topic_configs
            })
        };
        let subtopologies = self.subtopologies.iter().map(|it| {
            message!(Subtopology {
                subtopology_id: it.id.as_str().into(),
                source_topics: names(&it.source_topics),
                repartition_sink_topics: names(&it.repartition_sink_topics),
                repartition_source_topics: it
                    .repartition_source_topics
                    .iter()
                    .map(|it| internal(it, it.partitions))
                    .collect(),
                state_changelog_topics: it.changelog_topics.iter().map(|it| internal(it, 0)).collect(),
            })
        });
        message!(Topology { epoch: self.epoch, subtopologies: subtopologies.collect() })
    }
}

/// A subtopology of a streams application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubtopologyDetails {
    /// The subtopology id.
    pub id: String,
    /// The external topics that the subtopology reads from.
    pub source_topics: Vec<String>,
    /// The repartition topics that the subtopology writes to.
    pub repartition_sink_topics: Vec<String>,
    /// The repartition topics that the subtopology reads from.
    pub repartition_source_topics: Vec<InternalTopic>,
    /// The changelog topics of the subtopology's state stores.
    pub changelog_topics: Vec<InternalTopic>,
}

/// A repartition or changelog topic, which the coordinator creates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    /// The topic name.
    pub name: String,
    /// The partition count, or 0 if the coordinator derives it.
    pub partitions: i32,
    /// The replication factor, or 0 for the broker's default.
    pub replication_factor: i16,
    /// The topic configs.
    pub configs: BTreeMap<String, String>,
}

/// A topology description (KIP-1331), or the reason why there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TopologyDescriptionStatus {
    /// The description was not requested, or the broker does not support descriptions.
    #[default]
    NotRequested,
    /// The broker has no description for this group.
    NotStored,
    /// The broker failed to retrieve the description.
    Failed,
    /// The description is available.
    Available(TopologyDescription),
}

/// The processor graph of a topology, as defined by the application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopologyDescription {
    /// Each subtopology's id and nodes.
    pub subtopologies: Vec<(String, Vec<TopologyNode>)>,
    /// The source node and processor node of each global store.
    pub global_stores: Vec<(TopologyNode, TopologyNode)>,
}

/// A source, processor or sink node of a topology.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopologyNode {
    /// The node name.
    pub name: String,
    /// The node type: 1 for a source, 2 for a processor and 3 for a sink.
    pub node_type: i8,
    /// The topics that a source node reads from.
    pub source_topics: Vec<String>,
    /// The topic that a sink node writes to, or `None` if the topic is chosen per record.
    pub sink_topic: Option<String>,
    /// The state stores that a processor node uses.
    pub stores: Vec<String>,
    /// The names of the downstream nodes.
    pub successors: Vec<String>,
}
