//! Diagnoses, each with the steps that resolve it: a crash loop, and in a streams group lost state, a changed topology, mismatched
//! partition counts or a pending shutdown.

pub(super) mod crash_loop;
mod topology;

use std::fmt;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::printable::pluralize;
use streamkeeper_base::types::{MetadataImage, TimestampMs};
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::members::explain::Wait;
use streamkeeper_state::coordinator::streams::explain::StreamsDetails;

use super::commands::Commands;

/// A situation that needs more than one sentence, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Diagnosis {
    /// `crash_loop`, `state_lost`, `topology_accepted`, `topology_waiting`, `topology_rejected`, `partition_mismatch`,
    /// `shutdown_requested` or `shutdown_loop`.
    kind: String,
    title: String,
    summary: String,
    /// How the offered topology differs from the stored one, or the topics from what the topology needs.
    differences: Vec<String>,
    /// The data that the change may lose or mix.
    state_changes: Vec<String>,
    steps: Vec<Step>,
}

/// One step of a remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Step {
    text: String,
    /// A command line for a POSIX shell.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    command: Option<String>,
}

impl Step {
    fn new(text: impl Into<String>, command: Option<String>) -> Self {
        Self { text: text.into(), command }
    }
}

/// The streams group that is diagnosed.
struct Application<'a> {
    streams: &'a StreamsDetails,
    has_live_members: bool,
    commands: &'a Commands<'a>,
}

/// Returns the diagnoses of a group, the most urgent first.
pub(crate) fn of(
    group: &GroupDescription,
    commands: &Commands<'_>,
    image: &MetadataImage,
    now: TimestampMs,
) -> Vec<Diagnosis> {
    let crash_loop = crash_loop::diagnosis(&group.stats, image, commands, now);
    let Some(streams) = group.streams() else { return Vec::from_iter(crash_loop) };
    let has_live_members = group.members.iter().any(|member| !member.has_left());
    let application = Application { streams, has_live_members, commands };
    let shutdown = group.waits.iter().find_map(|wait| shutdown(wait, &application));
    let changes = streams.topology_changes.iter().map(|change| topology::diagnosis(change, &application, now));
    let mismatch = streams.mismatched_topics.as_ref().map(|topics| topology::partition_mismatch(topics, &application));
    let lost = group.stats.findings.lost_state.as_ref().map(|lost| topology::lost_state(lost, &application));
    lost.into_iter().chain(shutdown).chain(crash_loop).chain(changes).chain(mismatch).collect()
}

/// Explains a shutdown request that restarted instances run into, or would.
fn shutdown(wait: &Wait, application: &Application<'_>) -> Option<Diagnosis> {
    let Wait::Shutdown { requested_by, join_count } = wait else { return None };
    let is_loop = *join_count > 0;
    let joins = if is_loop {
        format!("{} since then got SHUTDOWN_APPLICATION.", pluralize(*join_count, "join"))
    } else {
        "Until then, every instance that joins gets SHUTDOWN_APPLICATION.".to_owned()
    };
    let summary = format!(
        "Member {requested_by} requested a shutdown of the application after a fatal error. The request lasts until \
         the group is empty. {joins} A static or killed member stays in the group for {} s after it stops, and each \
         restart renews that time.",
        application.streams.config.streams_session_timeout_ms / 1000
    );
    Some(Diagnosis {
        kind: if is_loop { "shutdown_loop" } else { "shutdown_requested" }.to_owned(),
        title: if is_loop { "Shutdown loop" } else { "Shutdown requested" }.to_owned(),
        summary,
        differences: Vec::new(),
        state_changes: Vec::new(),
        steps: vec![
            stop_all_instances(application),
            Step::new("Fix the error, which is in that member's log, and start the application.", None),
        ],
    })
}

fn stop_all_instances(application: &Application<'_>) -> Step {
    let mut text = "Stop all instances, keep them from being restarted, and wait until the group is empty.".to_owned();
    if application.streams.subtopologies.iter().all(|it| it.state_changelog_topics.is_empty()) {
        text += " Offsets that are older than offsets.retention.minutes can then expire.";
    }
    Step::new(text, application.commands.wait_until_empty(application.streams.config.streams_session_timeout_ms))
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{}:\n  {}", self.title, self.summary)?;
        let effect =
            if self.kind == "topology_accepted" { "Effect on state" } else { "Effect on state, once accepted" };
        for (heading, lines) in [("Differences", &self.differences), (effect, &self.state_changes)] {
            if !lines.is_empty() {
                writeln!(out, "  {heading}:")?;
            }
            for line in lines {
                writeln!(out, "    {line}")?;
            }
        }
        if !self.steps.is_empty() {
            writeln!(out, "  What to do:")?;
        }
        for (number, step) in (1..).zip(&self.steps) {
            writeln!(out, "    {number}. {}", step.text)?;
            if let Some(command) = &step.command {
                writeln!(out, "       {command}")?;
            }
        }
        Ok(())
    }
}
