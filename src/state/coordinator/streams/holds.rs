//! Applies an operator's holds to a streams group.
//!
//! A task is paused if one of its input partitions is. The stored target keeps it as an active task. Its member has it as a
//! standby task instead, so that its state stays warm. That needs no new epoch.
//!
//! The assignor does not see a drained process. [`Handover`] then leaves each stateful task with that process until the
//! task's next owner has caught up.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::holds::{Holds, MemberNames};
use streamkeeper_base::types::{MemberId, MetadataImage};

use super::StreamsGroup;
use super::assignor::{Assignment, GroupSpec, Plan};
use super::records::{StreamsGroupCurrentMemberAssignmentValue, StreamsGroupTopologyValue};
use super::target::Candidate;
use super::tasks::{TaskSet, Tasks};
use crate::coordinator::consumer::Partitions;

/// What a member is to run of its target.
pub(super) fn unpaused<'a>(
    target: &'a Tasks,
    topology: Option<&StreamsGroupTopologyValue>,
    holds: &Holds,
) -> Cow<'a, Tasks> {
    let mut unpaused = Cow::Borrowed(target);
    for subtopology in topology.iter().filter(|_| !holds.is_empty()).flat_map(|topology| &topology.subtopologies) {
        let id = &subtopology.subtopology_id;
        for &partition in target.active.of_key(id) {
            if subtopology.inputs().any(|topic| holds.pauses(topic, partition)) {
                let tasks = unpaused.to_mut();
                tasks.active.remove(id, partition);
                if !subtopology.state_changelog_topics.is_empty() {
                    tasks.standby.insert(id, partition);
                }
            }
        }
    }
    unpaused
}

/// Marks the paused tasks and the drained processes of the assignor's input.
pub(super) fn mark(
    candidates: &mut BTreeMap<MemberId, Candidate<'_>>,
    group: &StreamsGroup,
    topology: Option<&StreamsGroupTopologyValue>,
    holds: &Holds,
) {
    if holds.is_empty() {
        return;
    }
    let named = candidates.iter().filter(|(member_id, Candidate { metadata, .. })| {
        let (instance_id, process_id) = (metadata.instance_id.as_deref(), Some(&*metadata.process_id));
        let (client_id, host) = (&metadata.client_id, &metadata.client_host);
        holds.drains(MemberNames { member_id, instance_id, process_id, client_id, host })
    });
    let drained: BTreeSet<_> = named.map(|(_, candidate)| &candidate.metadata.process_id).collect();
    for candidate in candidates.values_mut() {
        candidate.is_drained = drained.contains(&candidate.metadata.process_id);
        let Some(target) = candidate.target else { continue };
        let warmups = candidate.current.map(|current| &current.assigned.warmup);
        candidate.paused =
            target.active.difference(&unpaused(target, topology, holds).active).filter(|id, partition| {
                !group.ownership.active.is_held(id, partition) && warmups.is_none_or(|it| !it.contains(id, partition))
            });
    }
}

/// The drained members, each with the stateful tasks that it is to keep until their next owners have caught up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Handover(pub(super) BTreeMap<MemberId, TaskSet>);

impl Handover {
    /// Adds the drained members to a plan. `caught_up` returns the replicas of a member that have caught up.
    pub(super) fn apply<'a>(self, plan: &mut Plan, spec: &GroupSpec, caught_up: impl Fn(&MemberId) -> &'a TaskSet) {
        let mut kept_by_member = Assignment::new();
        for (drained_id, tasks) in self.0 {
            let kept = &mut kept_by_member.entry(drained_id).or_default().active;
            for ((member_id, member), assigned) in spec.members.iter().zip(plan.assignment.values_mut()) {
                let cold = assigned.active.intersection(&tasks).difference(caught_up(member_id));
                for (id, partition) in cold.iter().filter(|_| !member.is_silent) {
                    assigned.active.remove(id, partition);
                    assigned.warmup.insert(id, partition);
                    kept.insert(id, partition);
                    if let Some(moves) = &mut plan.moves {
                        moves.warmup_count += 1;
                        moves.promotions.entry(member.process_id.clone()).or_default().insert(id, partition);
                    }
                }
            }
        }
        plan.assignment.append(&mut kept_by_member);
    }
}

impl StreamsGroup {
    /// The partitions that members with these assignments may be reading.
    pub(in crate::coordinator) fn claimed_partitions(
        &self,
        image: &MetadataImage,
        assignments: &[&StreamsGroupCurrentMemberAssignmentValue],
    ) -> Partitions {
        let mut partitions = Partitions::default();
        for (topic, readers) in self.readers.iter().filter_map(|(name, readers)| Some((image.topic(name)?, readers))) {
            let tasks = assignments.iter().flat_map(|current| current.claims()).flat_map(|claims| claims.iter());
            let read = tasks.filter(|(subtopology, ..)| readers.contains(subtopology));
            partitions.insert_all(&topic.id, read.map(|(_, partition, _)| partition));
        }
        partitions
    }
}
