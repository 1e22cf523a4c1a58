//! The text of a topology change: its outcome, the differences, the effect on state, and the remaining steps.

use super::{Diagnosis, Step, stop_all_instances};
use crate::config::TopologyUpdates;
use crate::http::explain::commands::Commands;
use crate::http::explain::format_span;
use crate::protocol::member_epoch::LEAVE_STATIC_EPOCH;
use crate::state::coordinator::streams::explain::{
    Bounded, Difference, ExplainedGroup, Outcome, StateChange, TopicRole, TopologyChange,
};
use crate::types::{TimestampMs, TopicName};

pub(super) fn diagnosis(
    change: &TopologyChange,
    group: &ExplainedGroup,
    commands: &Commands<'_>,
    now: TimestampMs,
) -> Diagnosis {
    let verdict = match change.outcome {
        Outcome::Accepted => "accepted",
        Outcome::Waiting => "waiting",
        Outcome::Disabled | Outcome::Unusable | Outcome::StillRunning => "rejected",
    };
    let steps = match change.outcome {
        // A later attempt may be a rollback, which needs the orphaned topics.
        Outcome::Accepted if group.topology_changes.len() > 1 => Vec::new(),
        Outcome::Accepted => cleanup_step(change, commands).into_iter().collect(),
        Outcome::Waiting => {
            vec![Step::new(
                "Stop the instances that run the old topology, if any. The new ones retry their join.",
                None,
            )]
        }
        Outcome::Disabled | Outcome::Unusable | Outcome::StillRunning => deployment_steps(change, group, commands),
    };
    Diagnosis {
        kind: format!("topology_{verdict}"),
        title: format!("Topology change {verdict}"),
        summary: summary(change, now),
        differences: sentences(&change.diff.differences, difference),
        state_changes: sentences(&change.diff.state_changes, |change| state_change(change, commands.group)),
        steps,
    }
}

fn summary(change: &TopologyChange, now: TimestampMs) -> String {
    let outcome = match change.outcome {
        Outcome::Accepted => "The group accepted it and kept its offsets.",
        Outcome::Waiting => "The group accepts it once all live members have left or their sessions have expired.",
        Outcome::Disabled => "Nothing was changed, because streams.topology.updates was reject.",
        Outcome::Unusable => "Nothing was changed, because it cannot run on the existing topics.",
        Outcome::StillRunning => "Nothing was changed, because other members kept running the group's topology.",
    };
    let summary = format!("A member offered a changed topology {} ago. {outcome}", format_span(change.at, now));
    // Wrong partition counts are listed among the effects on state.
    let is_wrong_count = |change: &StateChange| matches!(change, StateChange::WrongPartitionCount { .. });
    let is_listed = change.diff.state_changes.first.iter().any(is_wrong_count);
    match &change.problem {
        Some(problem) if !is_listed => format!("{summary} {}.", problem.trim_end_matches('.')),
        _ => summary,
    }
}

/// Returns the steps after which the group accepts a topology that it rejected.
fn deployment_steps(change: &TopologyChange, group: &ExplainedGroup, commands: &Commands<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    let is_rename = |change: &StateChange| matches!(change, StateChange::StoreOrphaned { renamed_to: Some(_), .. });
    if change.diff.state_changes.first.iter().any(is_rename) {
        let text = "To keep the state of a renamed store, give it its old name with Materialized.as, and name its \
                    repartition topic with Grouped.as.";
        steps.push(Step::new(text, None));
    }
    if group.topology_updates == TopologyUpdates::Reject {
        let text = "Let the group accept a changed topology while it has no live members.";
        steps.push(Step::new(text, commands.allow_topology_updates()));
    }
    if group.members.iter().any(|member| member.epoch != LEAVE_STATIC_EPOCH) {
        steps.push(stop_all_instances(group, commands));
    }

    let mut obstacles = Vec::new();
    for state_change in &change.diff.state_changes.first {
        if let StateChange::WrongPartitionCount { topic, is_input: false, .. } = state_change
            && is_internal_name(topic, commands.group)
        {
            obstacles.push(topic);
        }
    }
    if !obstacles.is_empty() {
        let text = "To keep the state, change the topology so that it needs the existing partition counts. Otherwise, \
                    delete the instances' local state and these topics. Their records are lost, and their stores \
                    start empty.";
        steps.push(Step::new(text, commands.delete_topics(&obstacles)));
    } else if change.problem.is_some() {
        steps.push(Step::new("Correct the topology, or create the topics that it needs.", None));
    }
    steps.push(Step::new("Start the application with the changed topology.", None));
    steps
}

/// Returns the step that deletes the topics that an accepted change has orphaned.
fn cleanup_step(change: &TopologyChange, commands: &Commands<'_>) -> Option<Step> {
    let mut orphans = Vec::new();
    for state_change in &change.diff.state_changes.first {
        if let StateChange::StoreOrphaned { topic, .. } | StateChange::RepartitionOrphaned(topic) = state_change
            && is_internal_name(topic, commands.group)
        {
            orphans.push(topic);
        }
    }
    if orphans.is_empty() {
        return None;
    }
    let text = "Once you are sure not to roll back, delete the orphaned topics.";
    Some(Step::new(text, commands.delete_topics(&orphans)))
}

/// Whether Kafka Streams could have named this topic for the application. No other topic is suggested for deletion.
fn is_internal_name(topic: &str, group: &str) -> bool {
    without_group(topic, group).is_some()
}

fn without_group<'a>(topic: &'a str, group: &str) -> Option<&'a str> {
    topic.strip_prefix(group)?.strip_prefix('-')
}

/// The name of the store with this changelog topic, or the topic's name if it does not follow the usual pattern.
fn store_name<'a>(topic: &'a TopicName, group: &str) -> &'a str {
    let Some(name) = without_group(topic, group) else { return topic };
    name.strip_suffix("-changelog").unwrap_or(name)
}

fn sentences<T>(entries: &Bounded<T>, sentence: impl Fn(&T) -> String) -> Vec<String> {
    let mut sentences: Vec<String> = entries.first.iter().map(sentence).collect();
    if entries.omitted_count > 0 {
        sentences.push(format!("… and {} more.", entries.omitted_count));
    }
    sentences
}

fn difference(difference: &Difference) -> String {
    match difference {
        Difference::Epoch { from, to } => format!("The topology epoch changes from {from} to {to}."),
        Difference::SubtopologyAdded(id) => format!("Subtopology {id} is added."),
        Difference::SubtopologyRemoved(id) => format!("Subtopology {id} is removed."),
        Difference::TopicAdded { role, topic, subtopology } => {
            format!("{} {topic} is added to subtopology {subtopology}.", role_name(*role))
        }
        Difference::TopicRemoved { role, topic, subtopology } => {
            format!("{} {topic} is removed from subtopology {subtopology}.", role_name(*role))
        }
        Difference::TopicMoved { role, topic, from, to } => {
            format!("{} {topic} moves from subtopology {from} to {to}.", role_name(*role))
        }
        Difference::TaskCount { subtopology, from, to } => {
            format!("The task count of subtopology {subtopology} changes from {from} to {to}.")
        }
        Difference::Copartitioning { subtopology } => {
            format!("The copartitioned topics of subtopology {subtopology} change.")
        }
        Difference::TopicSetting { topic, name, from, to } => {
            let from = from.as_deref().unwrap_or("the default");
            let to = to.as_deref().unwrap_or("the default");
            format!("The {name} of topic {topic} changes from {from} to {to}. An existing topic is not altered.")
        }
        Difference::Other => "Only the order of topics or configs, or a source regex, changes.".to_owned(),
    }
}

const fn role_name(role: TopicRole) -> &'static str {
    match role {
        TopicRole::Source => "Source topic",
        TopicRole::RepartitionSink => "Repartition sink",
        TopicRole::RepartitionSource => "Repartition source",
        TopicRole::Changelog => "Changelog",
    }
}

fn state_change(change: &StateChange, group: &str) -> String {
    match change {
        StateChange::WrongPartitionCount { topic, existing, needed, .. } => {
            format!("Topic {topic} has a partition count of {existing}, but the changed topology needs {needed}.")
        }
        StateChange::StoreOrphaned { topic, renamed_to: Some(renamed_to) } => format!(
            "Store {} seems to be renamed to {}. Its state does not carry over, and is orphaned in {topic}.",
            store_name(topic, group),
            store_name(renamed_to, group)
        ),
        StateChange::StoreOrphaned { topic, renamed_to: None } => {
            format!("Store {} is removed. Its state is orphaned in {topic}.", store_name(topic, group))
        }
        StateChange::RepartitionOrphaned(topic) => {
            format!("Topic {topic} is orphaned. Records that are still unread in it are never processed.")
        }
        StateChange::StoreMoved { topic, from, to } => format!(
            "Store {} moves from subtopology {from} to {to}, so its local state is rebuilt from {topic}.",
            store_name(topic, group)
        ),
        StateChange::StoreStartsEmpty(topic) => {
            format!(
                "Store {} starts empty. Input that was already processed is not read again.",
                store_name(topic, group)
            )
        }
        StateChange::StoreRestored { topic, is_input: true } => {
            format!("A new store is loaded from input topic {topic}.")
        }
        StateChange::StoreRestored { topic, is_input: false } => format!(
            "Store {} is restored from the existing topic {topic}, which lacks all input that was processed without \
             the store.",
            store_name(topic, group)
        ),
        StateChange::SourceAdded(topic) => {
            format!(
                "Topic {topic} is read from the group's offsets if it has any, otherwise as auto.offset.reset says."
            )
        }
        StateChange::SourceRemoved(topic) => {
            format!("The offsets of topic {topic} are kept until they expire (offsets.retention.minutes).")
        }
    }
}
