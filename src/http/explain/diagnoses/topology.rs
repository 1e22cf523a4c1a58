//! The text of a topology change: its outcome, the differences, the effect on state, and the remaining steps.
//!
//! No command deletes data or overrides a rejection, because the broker cannot know which copy of the state is good.

use super::{Diagnosis, Step, stop_all_instances};
use crate::config::TopologyUpdates;
use crate::http::explain::commands::Commands;
use crate::http::explain::format_span;
use crate::protocol::member_epoch::LEAVE_STATIC_EPOCH;
use crate::state::coordinator::streams::explain::{
    Bounded, ExplainedGroup, Finding, Kind, Outcome, Severity, TopologyChange,
};
use crate::types::TimestampMs;

const START_OVER: &str = "If the change cannot be made safe, use a new application.id, which leaves this group's state \
                          as it is. The new application can rebuild its state only from the input that is still \
                          retained, and writes its output again.";

const CLASSIC_DEPLOYMENT: &str = "A gateway does not see deployments that use the classic protocol. If the changed \
                                  topology was the last to run, with that protocol, the comparison is with an older \
                                  version. In that case skip the steps that change the topology, and use the override \
                                  if there is one.";

pub(super) fn diagnosis(
    change: &TopologyChange,
    group: &ExplainedGroup,
    commands: &Commands<'_>,
    now: TimestampMs,
) -> Diagnosis {
    let (verdict, steps) = match change.outcome {
        Outcome::Accepted => ("accepted", Vec::new()),
        Outcome::Waiting => {
            let text = "If the new instances are still running, stop any old ones. The new ones retry their join.";
            ("waiting", remedies(change, group).chain(risk_step(change)).chain([Step::new(text, None)]).collect())
        }
        Outcome::Disabled | Outcome::Unusable | Outcome::Unsafe | Outcome::StillRunning => {
            ("rejected", deployment_steps(change, group, commands))
        }
    };
    let mut summary = summary(change, group, now);
    if commands.is_gateway && change.outcome != Outcome::Accepted && has(change, Severity::Unsafe) {
        summary = format!("{summary} {CLASSIC_DEPLOYMENT}");
    }
    Diagnosis {
        kind: format!("topology_{verdict}"),
        title: format!("Topology change {verdict}"),
        summary,
        differences: sentences(&change.diff.differences, ToString::to_string),
        state_changes: sentences(&change.diff.findings, labeled),
        steps,
    }
}

/// Explains internal topics that no longer match the group's own topology.
pub(super) fn partition_mismatch(
    topics: &Bounded<Finding>,
    group: &ExplainedGroup,
    commands: &Commands<'_>,
) -> Diagnosis {
    let summary = "The group gets no tasks, because its internal topics do not match its source topics. Follow the \
                   steps only if a source topic's partition count has changed. Otherwise an internal topic was \
                   altered or created with the wrong count, for example by a running producer after its deletion: keep \
                   each state.dir, and see \"A deleted internal topic\" in docs/topology-changes.md. Do not add \
                   partitions to a changelog: the state would stay in the old partitions while keys move to others.";
    let keep_state = "To keep the state, deploy a topology change that repartitions the input to the old count with \
                      Repartitioned.numberOfPartitions. Keep the names of all stores and repartition topics. The \
                      partitioner must put each key where it was before. The default partitioners of Java and \
                      librdkafka differ.";
    let start_over = format!(
        "{START_OVER} It must repartition its input, because a key's old and new records can be in different \
         partitions."
    );
    let mut steps: Vec<Step> = allow_updates_step(group, commands).into_iter().collect();
    steps.extend(has_live_members(group).then(|| stop_all_instances(group, commands)));
    steps.extend([Step::new(keep_state, None), Step::new(start_over, None)]);
    Diagnosis {
        kind: "partition_mismatch".to_owned(),
        title: "Partition counts do not match".to_owned(),
        summary: summary.to_owned(),
        differences: sentences(topics, ToString::to_string),
        state_changes: Vec::new(),
        steps,
    }
}

fn has_live_members(group: &ExplainedGroup) -> bool {
    group.members.iter().any(|member| member.epoch != LEAVE_STATIC_EPOCH)
}

fn has(change: &TopologyChange, severity: Severity) -> bool {
    change.diff.findings_of(severity).next().is_some()
}

fn summary(change: &TopologyChange, group: &ExplainedGroup, now: TimestampMs) -> String {
    let outcome = match change.outcome {
        Outcome::Accepted if has(change, Severity::Unsafe) => {
            "The group accepted it by override and kept its offsets. It may lose or mix data."
        }
        Outcome::Accepted if has(change, Severity::Risk) => {
            "The group accepted it and kept its offsets. It has risks that the broker cannot check."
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
        // Wrong partition counts are listed among the effects on state.
        (Some(problem), _) if !has(change, Severity::Unusable) => {
            format!("{summary} {}.", problem.trim_end_matches('.'))
        }
        (None, Some(hint)) if change.outcome == Outcome::Unsafe => format!("{summary} {hint}"),
        _ => summary,
    };
    if change.outcome != Outcome::Accepted && !change.had_live_members && has_live_members(group) {
        return format!("{summary} A member has joined since. If it runs a corrected version, skip the steps.");
    }
    summary
}

/// Returns the steps that deploy a rejected topology safely.
fn deployment_steps(change: &TopologyChange, group: &ExplainedGroup, commands: &Commands<'_>) -> Vec<Step> {
    let mut steps: Vec<Step> = remedies(change, group).collect();
    let needs_remedy = !steps.is_empty();
    if change.problem.is_some() && !has(change, Severity::Unusable) {
        steps.push(Step::new("Correct the topology, or create the topics that it needs.", None));
    }
    steps.extend(risk_step(change));
    steps.extend(allow_updates_step(group, commands));
    if has_live_members(group) {
        steps.push(stop_all_instances(group, commands));
    }
    steps.push(Step::new("Start the application with the changed topology.", None));
    if has(change, Severity::Unsafe) {
        let text = "If it is rejected again, and every remaining unsafe effect is harmless or intended, set the \
                    override from that rejection and start it once more.";
        steps.push(Step::new(text, None));
    }
    steps.extend(needs_remedy.then(|| Step::new(START_OVER, None)));
    steps
}

fn allow_updates_step(group: &ExplainedGroup, commands: &Commands<'_>) -> Option<Step> {
    let text = "Let the group accept a changed topology while it has no live members.";
    (group.topology_updates == TopologyUpdates::Reject).then(|| Step::new(text, commands.allow_topology_updates()))
}

fn risk_step(change: &TopologyChange) -> Option<Step> {
    let text =
        "Check each risk against the application's code, which the broker cannot see. Continue only if none does harm.";
    has(change, Severity::Risk).then(|| Step::new(text, None))
}

/// Returns one step for each kind of finding that blocks the change.
fn remedies(change: &TopologyChange, group: &ExplainedGroup) -> impl Iterator<Item = Step> {
    let blocking = change.diff.findings.first.iter().filter(|finding| finding.severity() <= Severity::Unsafe);
    let mut texts = Vec::new();
    for text in blocking.filter_map(|finding| remedy(finding.kind, group.can_run)) {
        if !texts.contains(&text) {
            texts.push(text);
        }
    }
    texts.into_iter().map(|text| Step::new(text, None))
}

/// Each text also says when the finding is harmless, which only the user can know.
const fn remedy(kind: Kind, can_old_version_run: bool) -> Option<&'static str> {
    Some(match kind {
        Kind::WrongPartitionCount { .. } => "Change the topology so that it needs the existing partition counts.",
        Kind::RepartitionUnused { .. } | Kind::RepartitionUnread { .. } if can_old_version_run => {
            "Drain the repartition topics: pause the producers of the source topics, run the old version until it has \
             caught up, and stop it. A lag of only transaction markers and aborted records can remain, and is harmless."
        }
        Kind::RepartitionUnused { .. } | Kind::RepartitionUnread { .. } => {
            "Keep each repartition topic that has lag, with Repartitioned.as and its current partition count. The lag \
             is harmless if the same operators read it. The old version cannot run to drain it."
        }
        Kind::GeneratedNameKept | Kind::ChangelogReplaced => {
            "Give every store and repartition topic the name that it has now, unless this is a rollback. \
             Topology.describe of the old version shows the names. Set them with Materialized.as or Grouped.as, and \
             name new stores too. Where that does not work, as for suppress, most joins and merged repartition \
             topics, keep the earlier operators and topology.optimization unchanged. A generated name is harmless if \
             it stays with the same store."
        }
        Kind::PolicyChanged => {
            "Give a store whose type changes a new name, and keep the old store until a later deployment. The new one \
             does not get the old state. The old name is harmless only if the topic already has the requested \
             cleanup.policy, and all its records were written by a store of the new type. If only the policy changes, \
             set it on the topic."
        }
        Kind::LeftoverRecords => {
            "Give each new store and repartition topic a name that no earlier version has used, unless this is a \
             rollback to the version that wrote the records. After a rollback, a store lacks any of its input that the \
             group has consumed since that version ran."
        }
        Kind::SourceNoLongerChangelog | Kind::SourceBecomesChangelog => {
            "Keep topology.optimization and the source tables as they are in the old version."
        }
        Kind::RetentionChanged
        | Kind::InputsChanged
        | Kind::StoreMoved
        | Kind::SourceTableMoved
        | Kind::ChangelogUnused
        | Kind::ChangelogEmpty
        | Kind::ChangelogReused
        | Kind::SourceAdded
        | Kind::SourceRemoved => return None,
    })
}

fn labeled(finding: &Finding) -> String {
    match finding.severity() {
        Severity::Unsafe => format!("Unsafe: {finding}"),
        Severity::Risk => format!("Risk: {finding}"),
        Severity::Unusable | Severity::Note => finding.to_string(),
    }
}

fn sentences<T>(entries: &Bounded<T>, sentence: impl Fn(&T) -> String) -> Vec<String> {
    let mut sentences: Vec<String> = entries.first.iter().map(sentence).collect();
    if entries.omitted_count > 0 {
        sentences.push(format!("… and {} more.", entries.omitted_count));
    }
    sentences
}
