//! Streams group accessors for tests in other modules.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

use streamkeeper_base::types::{MemberId, MetadataImage};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{
    CopartitionGroup, KeyValue, Subtopology, TopicInfo, Topology,
};
use streamkeeper_protocol::{StrBytes, message};

use crate::coordinator::Soft;
use crate::coordinator::streams::assignor::PendingMoves;
use crate::coordinator::streams::configure::configure;
use crate::coordinator::streams::records::{StreamsGroupMemberMetadataValue, StreamsGroupTopologyValue};
use crate::coordinator::streams::tasks::{SubtopologyId, Tasks};
use crate::coordinator::streams::{StreamsGroup, StreamsGroupState, topology};

/// What a group stores about one member.
pub struct MemberView<'a> {
    pub id: &'a MemberId,
    pub epoch: i32,
    pub metadata: &'a StreamsGroupMemberMetadataValue,
    pub assigned: Tasks,
    pub revoking: Tasks,
    pub target: Tasks,
}

/// Whether `stored` has the subtopologies that a member has `sent`.
pub fn is_topology(stored: &StreamsGroupTopologyValue, sent: &Topology) -> bool {
    topology::from_wire(sent).expect("a valid topology").subtopologies == stored.subtopologies
}

impl Soft {
    /// Returns the moves that remained after the last run of the group's assignor, if it works in steps.
    pub fn pending_moves(&self, group_id: &str) -> Option<&PendingMoves> {
        self.streams.get(group_id)?.steps.moves.as_ref()
    }
}

impl StreamsGroup {
    pub fn stored_topology(&self) -> Option<&StreamsGroupTopologyValue> {
        self.topology.as_ref()
    }

    /// Whether the group epoch has a drain or a move.
    pub fn has_placements(&self) -> bool {
        self.metadata.last_assignment_configs.contains_key(streamkeeper_base::types::holds::HOLDS_CONFIG)
    }

    /// Returns the rack-aware assignment tags as of the group epoch.
    pub fn rack_aware_tags(&self) -> Vec<&str> {
        let tags = self.metadata.last_assignment_configs.get("rack.aware.assignment.tags");
        tags.map(|tags| tags.split(',').collect()).unwrap_or_default()
    }

    pub fn member_views(&self) -> Vec<MemberView<'_>> {
        let mut views = Vec::new();
        for (id, metadata) in &self.members {
            let current = self.current_of(id).into_owned();
            let assigned = current.assigned;
            views.push(MemberView {
                id,
                epoch: current.member_epoch,
                metadata,
                assigned: Tasks {
                    active: assigned.active.to_set(),
                    standby: assigned.standby,
                    warmup: assigned.warmup,
                },
                revoking: Tasks {
                    active: current.active_pending_revocation.to_set(),
                    standby: current.standby_pending_revocation,
                    warmup: current.warmup_pending_revocation,
                },
                target: self.target_of(id).cloned().unwrap_or_default(),
            });
        }
        views
    }

    /// Whether the group's topics are ready, and were so at its last assignment.
    pub fn has_tasks(&self, image: &MetadataImage) -> bool {
        let is_ready = |topology| configure(topology, image).is_ok_and(|configured| configured.is_ready());
        self.state() != StreamsGroupState::NotReady && self.topology.as_ref().is_some_and(is_ready)
    }

    /// Returns all tasks, or `None` unless the group is stable and its topics are ready.
    pub fn stable_tasks(&self, image: &MetadataImage) -> Option<Vec<(SubtopologyId, i32)>> {
        if self.state() != StreamsGroupState::Stable {
            return None;
        }
        let topology = self.topology.as_ref()?;
        let configured = configure(topology, image).expect("a valid topology");
        if !configured.is_ready() {
            return None;
        }
        let subtopologies = configured.subtopologies?.into_iter();
        let task_ids =
            |count, id: SubtopologyId| (0..count).map(move |partition| (SubtopologyId::clone(&id), partition));
        Some(subtopologies.flat_map(|(id, subtopology)| task_ids(subtopology.task_count, id)).collect())
    }
}

/// Parses a topology such as `epoch=1 0: source=a,b copartition=s0,s1 changelog=c 1: repartition=r/3`.
pub fn parse_topology(words: &[&str]) -> Topology {
    let mut topology = Topology::default();
    for word in words {
        if let Some(id) = word.strip_suffix(':') {
            topology.subtopologies.push(message!(Subtopology { subtopology_id: id.into() }));
            continue;
        }
        let (key, value) = word.split_once('=').unwrap();
        if key == "epoch" {
            topology.epoch = value.parse().unwrap();
            continue;
        }
        let subtopology = topology.subtopologies.last_mut().unwrap();
        let names = || value.split(',').map(StrBytes::from);
        let infos = || value.split(',').map(parse_topic_info);
        match key {
            "source" => subtopology.source_topics.extend(names()),
            "regex" => subtopology.source_topic_regex.extend(names()),
            "sink" => subtopology.repartition_sink_topics.extend(names()),
            "repartition" => subtopology.repartition_source_topics.extend(infos()),
            "changelog" => subtopology.state_changelog_topics.extend(infos()),
            "copartition" => subtopology.copartition_groups.push(parse_copartition_group(value)),
            other => panic!("no such topology option: {other}"),
        }
    }
    topology
}

/// Parses `name` or `name/3`, where 3 is the partition count. The default count is 0, which means undefined.
/// `name+key=value` adds a config, and `name*3` sets the replication factor.
fn parse_topic_info(text: &str) -> TopicInfo {
    let name_and_replicas = text.split_once('*').and_then(|(name, count)| Some((name, count.parse().ok()?)));
    let (text, replicas) = name_and_replicas.unwrap_or((text, 0));
    let (text, config) = text.split_once('+').unwrap_or((text, ""));
    let config = config.split_once('=').map(|(key, value)| message!(KeyValue { key: key.into(), value: value.into() }));
    let name_and_count = text.split_once('/').and_then(|(name, count)| Some((name, count.parse().ok()?)));
    let (name, partitions) = name_and_count.unwrap_or((text, 0));
    message!(TopicInfo {
        name: name.into(),
        partitions: partitions,
        replication_factor: replicas,
        topic_configs: config.into_iter().collect()
    })
}

/// Parses topic indexes such as `s0,r1`, where `s` marks a source topic and `r` a repartition source topic.
fn parse_copartition_group(text: &str) -> CopartitionGroup {
    let indexes = |kind: char| -> Vec<i16> {
        text.split(',').filter_map(|index| index.strip_prefix(kind)).map(|index| index.parse().unwrap()).collect()
    };
    message!(CopartitionGroup { source_topics: indexes('s'), repartition_source_topics: indexes('r') })
}
