//! The text of a topology change: its outcome, the differences, the effect on state, and the remaining steps.
//!
//! No command overrides the rejection of a change, because the broker cannot know which copy of the state is good.

use std::collections::BTreeSet;

use streamkeeper_base::config::TopologyUpdates;
use streamkeeper_base::types::{TimestampMs, TopicName};
use streamkeeper_state::coordinator::streams::LostState;
use streamkeeper_state::coordinator::streams::explain::{Bounded, Difference, HazardKind, Outcome, TopologyChange};
use streamkeeper_state::coordinator::streams::records::Subtopology;

use super::{Application, Diagnosis, Step, stop_all_instances};
use crate::explain::format_span;

const START_OVER: &str = "If the change cannot be made safe, use a new application.id, which leaves this group's state \
                          as it is. The new application can rebuild its state only from the input that is still \
                          retained, and writes its output again.";

const CLASSIC_DEPLOYMENT: &str = "A gateway does not see deployments that use the classic protocol. If the changed \
                                  topology was the last to run, with that protocol, the comparison is with an older \
                                  version. In that case skip the steps that change the topology, and use the override \
                                  if there is one.";

pub(super) fn diagnosis(change: &TopologyChange, application: &Application<'_>, now: TimestampMs) -> Diagnosis {
    let (verdict, steps) = match change.outcome {
        Outcome::Accepted => ("accepted", Vec::new()),
        Outcome::Waiting => {
            let text = "If the new instances are still running, stop any old ones. The new ones retry their join.";
            ("waiting", remedies(change, application).chain([Step::new(text, None)]).collect())
        }
        Outcome::Disabled | Outcome::Unusable | Outcome::Unsafe | Outcome::StillRunning => {
            ("rejected", deployment_steps(change, application))
        }
    };
    let mut summary = summary(change, application, now);
    if application.commands.is_gateway && change.outcome != Outcome::Accepted && is_unsafe(change) {
        summary = format!("{summary} {CLASSIC_DEPLOYMENT}");
    }
    Diagnosis {
        kind: format!("topology_{verdict}"),
        title: format!("Topology change {verdict}"),
        summary,
        differences: change.diff.differences.sentences(ToString::to_string),
        state_changes: change.diff.hazards.sentences(|hazard| format!("Unsafe: {hazard}")),
        steps,
    }
}

/// Explains internal topics that no longer match the group's own topology.
pub(super) fn partition_mismatch(topics: &Bounded<Difference>, application: &Application<'_>) -> Diagnosis {
    let summary = "The group gets no tasks, because its internal topics do not match its source topics. Follow the \
                   steps only if a source topic's partition count has changed. Otherwise an internal topic was \
                   altered or created with the wrong count: keep each state.dir, and see \"Limits\" in \
                   docs/streams-state.md. Do not add partitions to a changelog: the state would stay in the old \
                   partitions while keys move to others.";
    let keep_state = "To keep the state, deploy a topology change that repartitions the input to the old count with \
                      Repartitioned.numberOfPartitions, and set the override from its rejection. Keep the names of all \
                      stores and repartition topics. The partitioner must put each key where it was before. The \
                      default partitioners of Java and librdkafka differ.";
    let start_over = format!(
        "{START_OVER} It must repartition its input, because a key's old and new records can be in different \
         partitions."
    );
    let mut steps: Vec<Step> = allow_updates_step(application).into_iter().collect();
    steps.extend(application.has_live_members.then(|| stop_all_instances(application)));
    steps.extend([Step::new(keep_state, None), Step::new(start_over, None)]);
    Diagnosis {
        kind: "partition_mismatch".to_owned(),
        title: "Partition counts do not match".to_owned(),
        summary: summary.to_owned(),
        differences: topics.sentences(ToString::to_string),
        state_changes: Vec::new(),
        steps,
    }
}

pub(super) fn lost_state(lost: &LostState, application: &Application<'_>) -> Diagnosis {
    let sources = application.streams.subtopologies.iter().flat_map(Subtopology::sources).map(TopicName::as_str);
    let inputs = Vec::from_iter(sources.collect::<BTreeSet<_>>()).join(",");
    let commands = application.commands;
    let remedies = [
        Step::new("Choose one of three ways. With a backup, restore the state with its offsets.", commands.restore()),
        Step::new("Or rebuild the state from the input that is still retained.", commands.reset_application(&inputs)),
        Step::new(
            "Or accept the loss, and go on from the current offsets.",
            commands.set_config(TopologyUpdates::OVERRIDE_KEY, &lost.override_code),
        ),
    ];
    let start = Step::new("Then delete the application's directory in each state.dir, and start it.", None);
    let outlook = if lost.is_accepted {
        "The override accepts that."
    } else {
        "The results would be wrong, so no instance can join."
    };
    let stop = application.has_live_members.then(|| stop_all_instances(application));
    Diagnosis {
        kind: "state_lost".to_owned(),
        title: "State is lost".to_owned(),
        summary: format!("{} {outlook}", lost.summary()),
        differences: Vec::new(),
        state_changes: Vec::new(),
        steps: stop.into_iter().chain(remedies.into_iter().filter(|_| !lost.is_accepted)).chain([start]).collect(),
    }
}

fn is_unsafe(change: &TopologyChange) -> bool {
    !change.diff.hazards.first.is_empty()
}

fn summary(change: &TopologyChange, application: &Application<'_>, now: TimestampMs) -> String {
    let outcome = match change.outcome {
        Outcome::Accepted if is_unsafe(change) => {
            "The group accepted it by override and kept its offsets. It may lose or mix data."
        }
        Outcome::Accepted => "The group accepted it and kept its offsets.",
        Outcome::Waiting => "The group decides at the first retry after all live members have left or timed out.",
        Outcome::Disabled => "Nothing was changed, because streams.topology.updates was reject.",
        Outcome::Unusable => "Nothing was changed, because it cannot run on the existing topics.",
        Outcome::Unsafe => "Nothing was changed, because it may lose or mix data.",
        Outcome::StillRunning => "Nothing was changed, because other members kept running the group's topology.",
    };
    let summary = format!("A member offered a changed topology {} ago. {outcome}", format_span(change.at, now));
    let summary = match (&change.problem, change.override_hint()) {
        (Some(problem), _) => format!("{summary} {}.", problem.trim_end_matches('.')),
        (None, Some(hint)) if change.outcome == Outcome::Unsafe => format!("{summary} {hint}"),
        _ => summary,
    };
    if change.outcome != Outcome::Accepted && !change.had_live_members && application.has_live_members {
        return format!("{summary} A member has joined since. If it runs a corrected version, skip the steps.");
    }
    summary
}

/// Returns the steps that deploy a rejected topology safely.
fn deployment_steps(change: &TopologyChange, application: &Application<'_>) -> Vec<Step> {
    let mut steps: Vec<Step> = remedies(change, application).collect();
    let needs_remedy = !steps.is_empty() || change.problem.is_some();
    if change.problem.is_some() {
        steps.push(Step::new("Correct the topology, or create the topics that it needs.", None));
    }
    steps.extend(allow_updates_step(application));
    if application.has_live_members {
        steps.push(stop_all_instances(application));
    }
    steps.push(Step::new("Start the application with the changed topology.", None));
    if is_unsafe(change) {
        let text = "If it is rejected again, and every remaining unsafe effect is harmless or intended, set the \
                    override from that rejection and start it once more.";
        steps.push(Step::new(text, None));
    }
    steps.extend(needs_remedy.then(|| Step::new(START_OVER, None)));
    steps
}

fn allow_updates_step(application: &Application<'_>) -> Option<Step> {
    let text = "Let the group accept a changed topology while it has no live members.";
    (application.streams.topology_updates == TopologyUpdates::Reject)
        .then(|| Step::new(text, application.commands.allow_topology_updates()))
}

/// Returns one step for each way to remove a hazard.
fn remedies(change: &TopologyChange, application: &Application<'_>) -> impl Iterator<Item = Step> {
    let mut texts = Vec::new();
    for text in change.diff.hazards.first.iter().map(|hazard| remedy(hazard.kind, application.streams.can_run)) {
        if !texts.contains(&text) {
            texts.push(text);
        }
    }
    texts.into_iter().map(|text| Step::new(text, None))
}

/// Each text also says when the hazard is harmless, which only the user can know.
const fn remedy(kind: HazardKind, can_old_version_run: bool) -> &'static str {
    match kind {
        HazardKind::Dropped | HazardKind::Renumbered => {
            "Give every store and repartition topic the name that it has now, which Topology.describe of the old \
             version shows. Use Materialized.as and Grouped.as, name new stores too, and keep topology.optimization as \
             it is. Before suppress and most joins, keep the earlier operators instead. It is harmless to drop a store \
             that is no longer needed, and to keep a generated name for the same store."
        }
        HazardKind::Rerouted => {
            "Keep the source and repartition topics that feed each store. Other topics are harmless only if they put \
             every key in the same partition as before. The default partitioners of Java and librdkafka differ."
        }
        HazardKind::Reconfigured => {
            "Give a store whose type or window size changes a new name. It does not get the old state. If only the \
             retention or the cleanup.policy changes, that is harmless once you have set it on the topic."
        }
        HazardKind::Unread { .. } if can_old_version_run => {
            "Drain the repartition topics: pause the producers of the source topics, run the old version until it has \
             caught up, and stop it. A lag of only transaction markers and aborted records can remain, and is harmless."
        }
        HazardKind::Unread { .. } => {
            "Keep each repartition topic that has lag, with Repartitioned.as and its current partition count. The lag \
             is harmless if the same operators read it. The old version cannot run to drain it."
        }
        HazardKind::Leftover => {
            "Give each new store and repartition topic a name that no earlier version has used. A store that comes \
             back lacks the input that the group has consumed meanwhile, which is harmless only if it can do without."
        }
    }
}
