//! The rule at a join: the group's offsets, its changelogs and the member's local state must agree. Kafka has no counterpart.
//!
//! The coordinator cannot make a client discard stale local state. Without exactly-once, Kafka Streams answers
//! `OFFSET_OUT_OF_RANGE` by restoring the changelog on top of that state.

use std::collections::BTreeSet;
use std::hash::Hash;

use streamkeeper_base::config::TopologyUpdates;
use streamkeeper_base::types::{ErrorCode, GroupId, ProcessId, TimestampMs, TopicName, TopicPartition};
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::Topology;

use super::assignor::is_known_offset;
use super::logs::LocalLogs;
use super::records::{StreamsGroupLineageValue, StreamsGroupMetadataValue, StreamsGroupTopologyValue, Subtopology};
use super::topology::diff::TopologyDiff;
use super::topology::indexed::{Indexed, TopicRole};
use super::{StreamsGroup, TopicOffsets, topology};
use crate::Env;
use crate::coordinator::members::findings::NameSample;
use crate::coordinator::members::{GroupRecords, TargetMetadata};
use crate::coordinator::{Coordinator, Group, GroupError, Record};

/// The most processes that a group remembers. A group with more has no lasting disks, or each join would write much.
const PROCESSES_MAX: usize = 100;
/// Kafka Streams uses UUIDs.
const PROCESS_ID_BYTES_MAX: usize = 64;

/// The internal topics that have lost records which the group's offsets count as processed.
#[derive(Debug)]
pub struct LostState {
    pub topics: NameSample,
    /// Accepts the loss, until the group's offsets change.
    pub override_code: String,
    /// Whether the group has that override, so that the next join ends the loss.
    pub is_accepted: bool,
}

impl LostState {
    pub(in crate::coordinator) fn of_group(id: &str, group: &Group, env: &Env) -> Option<Self> {
        Self::of(id, group, group.kind.as_streams()?.topology.as_ref()?, env)
    }

    /// A topic's loss does not matter once an operator has set all offsets that lead to it, as in a reset.
    fn of(id: &str, group: &Group, topology: &StreamsGroupTopologyValue, env: &Env) -> Option<Self> {
        let emptied = &group.kind.as_streams()?.lineage.as_ref()?.emptied_topics;
        if emptied.is_empty() {
            return None;
        }
        let indexed = Indexed::new(topology, &env.image);
        let sources = indexed.topics(TopicRole::Source);
        let committed = |name: &TopicName| {
            let topic = env.image.topic(name);
            topic.into_iter().flat_map(|topic| (0..topic.partition_count).filter_map(|it| group.offsets.get(topic, it)))
        };
        let processed = sources.keys().copied().filter(|name| committed(name).any(|offset| !offset.is_reset()));
        let fed = indexed.downstream(processed);
        let is_fed = |topic: &&TopicName| {
            let roles = [TopicRole::Changelog, TopicRole::RepartitionSource];
            roles.into_iter().flat_map(|role| indexed.users_of(role, topic)).any(|id| fed.contains(id))
        };
        let lost: Vec<&TopicName> = emptied.iter().filter(is_fed).collect();
        let offsets: Vec<i64> = sources.keys().flat_map(|name| committed(name)).map(|it| it.offset).collect();
        let override_code = override_code((&lost, offsets));
        (!lost.is_empty()).then(|| Self {
            is_accepted: is_overridden(env, id, &override_code),
            override_code,
            topics: lost.into_iter().map(TopicName::as_str).collect(),
        })
    }

    pub fn summary(&self) -> String {
        format!(
            "The records of {} were deleted, but the group's offsets count their input as processed.",
            self.topics.listed()
        )
    }

    pub(super) fn message(&self) -> String {
        format!(
            "{} To get the state back, run `streamkeeper restore --group` on a backup. To rebuild it from the input, run \
             `streamkeeper groups reset-application`. To go on without it, set {}={} on the group.",
            self.summary(),
            TopologyUpdates::OVERRIDE_KEY,
            self.override_code
        )
    }
}

pub(super) fn override_code(subject: impl Hash) -> String {
    format!("{:08x}", topology::checksum(subject))
}

/// Whether the group's override has this code.
pub(super) fn is_overridden(env: &Env, group_id: &str, code: &str) -> bool {
    let codes = env.image.group_config(group_id, TopologyUpdates::OVERRIDE_KEY);
    codes.is_some_and(|codes| codes.split(',').any(|it| it.trim() == code))
}

/// A join, with the topology that the group has if it is accepted.
pub(super) struct Join<'a> {
    pub(super) request: &'a StreamsGroupHeartbeatRequest,
    pub(super) topology: &'a StreamsGroupTopologyValue,
    /// Whether the group has had no topology so far.
    pub(super) is_first: bool,
    pub(super) offsets: &'a TopicOffsets,
    pub(super) logs: Option<&'a dyn LocalLogs>,
}

impl Join<'_> {
    /// Applies the rule, and adds what the join changes to `lineage`.
    pub(super) fn check(
        &self,
        coordinator: &Coordinator,
        env: &Env,
        lineage: &mut StreamsGroupLineageValue,
    ) -> Result<(), GroupError> {
        let group_id = &*self.request.group_id;
        let lost =
            coordinator.groups.get(group_id).and_then(|group| LostState::of(group_id, group, self.topology, env));
        if let Some(lost) = lost.filter(|lost| !lost.is_accepted) {
            return Err(invalid(lost.message()));
        }
        lineage.emptied_topics.clear();
        lineage.is_topology_imported = false;
        if self.is_first {
            self.check_no_leftover(env)?;
        }
        let Some((logs, process_id)) = self.logs.zip(self.request.process_id.as_deref()) else { return Ok(()) };
        let changelogs = || self.topology.subtopologies.iter().flat_map(|it| &it.state_changelog_topics);
        if changelogs().next().is_none() {
            return Ok(());
        }

        if self.is_first && self.topology.own_changelogs().next().is_some() {
            lineage.knows_all_processes = self.topology.own_changelogs().all(|it| env.image.topic(&it.name).is_none());
        }
        if let Some(task) = self.stale_task(env, logs, lineage, process_id) {
            return Err(invalid(format!(
                "This instance's local state of task {task} is not from the group's changelogs, so its results would be \
                 wrong. The application was reset, the broker's data was replaced or restored, or this is the wrong \
                 broker. Delete the directory {group_id} in the instance's state.dir (by default /tmp/kafka-streams), or \
                 call KafkaStreams.cleanUp() before start(). The instance then restores its state from the changelogs."
            )));
        }
        let has_room = lineage.processes.len() < PROCESSES_MAX && process_id.len() <= PROCESS_ID_BYTES_MAX;
        if has_room || lineage.processes.contains_key(process_id) {
            lineage.processes.insert(ProcessId::from(process_id), env.image.leader_epoch);
        } else {
            lineage.knows_all_processes = false;
        }
        Ok(())
    }

    /// Rejects a first topology that would process its input again on top of the state of a deleted group.
    ///
    /// A group with offsets comes from the classic protocol, and continues where its state ends. Only changelogs count:
    /// an application that is killed before its first commit leaves records in its repartition topics.
    fn check_no_leftover(&self, env: &Env) -> Result<(), GroupError> {
        if !self.offsets.starts_over(self.topology.subtopologies.iter().flat_map(Subtopology::sources)) {
            return Ok(());
        }
        let (no_topology, no_lineage) = Default::default();
        let diff = TopologyDiff::new((&no_topology, &no_lineage), self.topology, &env.image, self.offsets, false);
        let changelogs: BTreeSet<&TopicName> = self.topology.own_changelogs().map(|it| &it.name).collect();
        let leftover = diff.hazards.first.iter().find(|hazard| changelogs.contains(&hazard.topic));
        let Some((hazard, code)) = leftover.zip(diff.override_code.as_deref()) else { return Ok(()) };
        if is_overridden(env, &self.request.group_id, code) {
            return Ok(());
        }
        Err(invalid(format!(
            "The group has no committed offsets, but its internal topic {} has records, so the input may be counted \
             twice. To keep the state, set {}={code} on the group. To start over, run `streamkeeper groups \
             reset-application` with the group and its --input-topics, and delete the application's directory in state.dir.",
            hazard.topic,
            TopologyUpdates::OVERRIDE_KEY
        )))
    }

    /// Returns a task whose reported state cannot have come from its changelogs.
    fn stale_task(
        &self,
        env: &Env,
        logs: &dyn LocalLogs,
        lineage: &StreamsGroupLineageValue,
        process_id: &str,
    ) -> Option<String> {
        let last_epoch = lineage.processes.get(process_id).copied();
        let subtopologies = &self.topology.subtopologies;
        let mut reported = self.request.task_offsets.iter().flatten();
        let stale = reported.find(|task| {
            let found = subtopologies.binary_search_by(|it| (*it.subtopology_id).cmp(&*task.subtopology_id));
            let Some(subtopology) = found.ok().and_then(|index| subtopologies.get(index)) else { return false };
            if task.offset == 0 || !is_known_offset(task.offset) || subtopology.state_changelog_topics.is_empty() {
                return false;
            }
            let end_of = |name: &TopicName| {
                let topic = env.image.topic(name)?;
                let partition = TopicPartition { topic_id: topic.id, partition: task.partition };
                Some(logs.end_of_copies(env, partition, last_epoch))
            };
            let ends = subtopology.state_changelog_topics.iter().filter_map(|topic| end_of(&topic.name));
            let end = ends.fold(0, i64::saturating_add);
            match last_epoch {
                None => lineage.knows_all_processes || task.offset > end,
                // A member that uses only the coordinator keeps its logs elsewhere.
                Some(_) => task.offset > end && (end > 0 || subtopology.inputs().any(|name| end_of(name) > Some(0))),
            }
        });
        stale.map(|task| format!("{}_{}", task.subtopology_id, task.partition))
    }
}

impl StreamsGroupLineageValue {
    /// Notes that no process has valid local state.
    pub(super) fn forget_processes(&mut self) {
        self.processes.clear();
        self.knows_all_processes = true;
    }

    /// Returns the value after a heartbeat of this process, if it changes. A member may run on across a rollback that has
    /// lost nothing, as when the data directory is moved.
    pub(super) fn after_heartbeat(&self, process_id: &ProcessId, leader_epoch: i32) -> Option<Self> {
        self.processes.get(process_id).filter(|last| **last != leader_epoch)?;
        let mut next = self.clone();
        next.processes.insert(process_id.clone(), leader_epoch);
        Some(next)
    }

    pub(super) fn into_record(self, group_id: &GroupId) -> Record {
        Record::StreamsGroupLineage { group: group_id.clone(), value: Some(self) }
    }
}

impl Coordinator {
    /// The record that ends a loss, once a restore has brought back the topics.
    pub(in crate::coordinator) fn end_of_loss(&self, group_id: &GroupId) -> Option<Record> {
        let lineage = self.streams_group(group_id)?.lineage.clone()?;
        Some(StreamsGroupLineageValue { emptied_topics: BTreeSet::new(), ..lineage }.into_record(group_id))
    }

    /// The records that give a group with imported offsets its topology. A changelog that was not copied is lost,
    /// unless the application was reset.
    pub fn import_topology(env: &Env, group_id: &GroupId, topology: &Topology, is_reset: bool) -> Vec<Record> {
        let Ok(topology) = topology::from_wire(topology) else { return Vec::new() };
        let missing = topology.own_changelogs().filter(|topic| !is_reset && env.image.topic(&topic.name).is_none());
        let emptied_topics = missing.map(|topic| topic.name.clone()).collect();
        let metadata = StreamsGroupMetadataValue::default();
        let emptied_at = TimestampMs(env.wall().0.saturating_neg());
        let target = TargetMetadata { assignment_epoch: metadata.epoch, assignment_timestamp: emptied_at };
        vec![
            Record::StreamsGroupMetadata { group: group_id.clone(), value: Some(metadata) },
            Record::StreamsGroupTopology { group: group_id.clone(), value: Some(topology) },
            StreamsGroup::target_metadata_record(group_id, target),
            StreamsGroupLineageValue { emptied_topics, is_topology_imported: true, ..Default::default() }
                .into_record(group_id),
        ]
    }
}

fn invalid(text: String) -> GroupError {
    GroupError::new(ErrorCode::StreamsInvalidTopology, text)
}
