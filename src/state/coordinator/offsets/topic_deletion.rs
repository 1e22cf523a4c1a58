//! Removes a deleted topic's offsets from all groups, in bounded steps.
//!
//! Offsets that have not been swept yet read as absent, because their topic id is no longer in the metadata image.
//! Offsets committed for a re-created topic with the same name are kept.

use std::collections::BTreeSet;

use streamkeeper_base::types::{GroupId, MetadataImage, TopicId, TopicName};

use super::step::Step;
use crate::coordinator::{Coordinator, Effect, Input};
use crate::{Decision, Env};

/// Runs one step of the sweep, starting at the last entry of `topics` and the first group after `after`. If work
/// remains, the decision has an effect that schedules the next step.
pub(crate) fn decide(
    coordinator: &Coordinator,
    env: &Env,
    mut topics: Vec<(TopicId, TopicName)>,
    mut after: Option<GroupId>,
) -> Decision<Coordinator> {
    let mut step = Step::new(env);
    while let Some(topic @ (_, name)) = topics.last() {
        for id in coordinator.offset_index.groups_of(name, after.as_ref()) {
            let is_finished = sweep_group(coordinator, id, topic, &mut step);
            if !is_finished {
                let effects = vec![Effect::ContinueTopicsDeleted { topics, after }];
                return Decision { records: step.records, effects, ..Decision::empty() };
            }
            after = Some(id.clone());
        }
        topics.pop();
        after = None;
    }
    Decision { records: step.records, ..Decision::empty() }
}

/// Removes one group's offsets for a topic. Returns `false` if the step's budget ran out first.
fn sweep_group(
    coordinator: &Coordinator,
    id: &GroupId,
    (topic_id, name): &(TopicId, TopicName),
    step: &mut Step,
) -> bool {
    if step.is_exhausted() {
        return false;
    }
    let Some(group) = coordinator.groups.get(id) else { return true };

    step.spend(1);
    let entries = group.offsets.by_name(name).filter(|(key, _)| key.refers_to(*topic_id));
    // Iterate in reverse, so that removals do not shift the remaining entries.
    for offset in entries.flat_map(|(_, offsets)| offsets.iter().rev()) {
        if step.is_exhausted() {
            return false;
        }
        step.remove_offset(id, name, offset.partition);
    }
    true
}

impl Coordinator {
    /// Returns the input that resumes any sweeps interrupted by a restart. Called after loading.
    pub fn interrupted_topic_deletions(&self, image: &MetadataImage) -> Option<Input> {
        let keys = self.groups.values().flat_map(|group| group.offsets.iter()).map(|(key, _)| key);
        let deleted = keys.filter(|key| !key.id.is_zero() && image.topic_by_id(key.id).is_none());
        let topics: BTreeSet<_> = deleted.map(|key| (key.id, key.name.clone())).collect();
        if topics.is_empty() {
            return None;
        }
        Some(Input::TopicsDeleted { topics: topics.into_iter().collect(), after: None })
    }
}
