//! Assembles the whole explanation of a group. `explain`, `top` and the web UI only print it.

use streamkeeper_broker::{ConnectionRegistry, Running, lookups};
use streamkeeper_node::history::Query;
use streamkeeper_node::{Handle, Unavailable};
use streamkeeper_state::coordinator::GroupDescription;

use super::{
    Commands, Explanation, diagnoses, lag, messages, nearest_group, query_group, unknown_group, warnings,
    with_suggestion,
};
use crate::call::Call;
use crate::history;
use crate::lag::{InputPartition, REFRESH_TIMEOUT};

/// The number of administrative changes in an explanation.
const CHANGES_MAX: usize = 5;

/// The reason a group cannot be explained.
#[derive(Debug, thiserror::Error)]
pub enum ExplainError {
    /// The group does not exist. The message includes hints.
    #[error("{0}")]
    UnknownGroup(String),
    /// The runtime did not reply.
    #[error("cannot query the group: {0}")]
    Unavailable(#[from] Unavailable),
}

/// Looks up a group and explains it.
pub async fn explain(call: &Call<'_>, running: &Running, group: &str) -> Result<Explanation, ExplainError> {
    let mut description = find(call, &running.handle, group).await?;
    let mut explanation = of(call, running, &mut description).await?;
    add_changes(&running.handle, &mut explanation).await;
    Ok(explanation)
}

/// Looks up a group. The error for an unknown one has hints.
pub(crate) async fn find(call: &Call<'_>, handle: &Handle, group: &str) -> Result<GroupDescription, ExplainError> {
    let _ = handle.refresh_offsets(group, REFRESH_TIMEOUT).await;
    if let Some(description) = query_group(handle, group).await? {
        return Ok(description);
    }
    let similar_group = nearest_group(handle, group).await?;
    let message = with_suggestion(unknown_group(handle, group), similar_group.as_deref());
    let hints = absence_hints(handle, &call.context.ui.connections, group).join(" ");
    Err(ExplainError::UnknownGroup(if hints.is_empty() { message } else { format!("{message}. {hints}") }))
}

/// Explains a group that exists, without its history.
pub(crate) async fn of(
    call: &Call<'_>,
    running: &Running,
    group: &mut GroupDescription,
) -> Result<Explanation, Unavailable> {
    let (handle, ui) = (&running.handle, &call.context.ui);
    let (lookups, image) = (ui.connections.lookups.all(), handle.image());
    let sample = ui.sampler.latest();
    let sampled = sample.as_ref().and_then(|sample| sample.group(group.id()));
    lookups::attribute_missing_topics(&mut group.stats.findings, &lookups, &image);
    group.stats.findings.crash_loops.retain(|stall| !sampled.is_some_and(|sampled| sampled.has_skipped(stall)));
    let mut explanation = messages::explanation(group, handle.now(), handle.wall());

    let rise = ui.sampler.history().lag_rise(group.id());
    explanation.warnings = warnings::obstacles(handle, &ui.connections, group);
    explanation.warnings.extend(warnings::symptoms(group, rise));
    explanation.diagnoses = diagnoses::of(group, &Commands::new(call, running, group.id()), &image, handle.now());
    // The records before a consumer's first fetch are no lag, as in the metrics.
    let has_unskipped_records = |InputPartition { id, position, bounds, .. }: &InputPartition| {
        let first_read = sampled.filter(|_| position.offset.is_none()).and_then(|sampled| sampled.first_read(*id));
        first_read.is_none_or(|offset| offset < bounds.high_watermark.0)
    };
    let lag_causes = lag::causes(handle, &ui.connections, group, lag::Scope::Overdue, has_unskipped_records).await?;
    explanation.lag = lag_causes.iter().map(lag::LagCause::line).collect();

    let waits = explanation.waits.iter().map(|wait| format!("Waiting for {wait}"));
    let rejected_join = explanation.refused_join.clone().filter(|_| group.stats.health.has_rejected_join);
    let lag_texts = lag_causes.into_iter().map(|cause| cause.text);
    let mut causes = explanation.warnings.iter().cloned().chain(waits).chain(rejected_join).chain(lag_texts);
    explanation.headline = causes.next().map(|cause| first_sentence(&cause).to_owned());
    if group.members.is_empty() {
        explanation.warnings.extend(warnings::absent_consumer_hints(&lookups, &image));
    }
    Ok(explanation)
}

fn first_sentence(text: &str) -> &str {
    text.split_once(". ").map_or(text.trim_end_matches('.'), |(first, _)| first)
}

/// Adds the last changes of administrators, or a warning if the history cannot be read.
pub(crate) async fn add_changes(handle: &Handle, explanation: &mut Explanation) {
    let group = Some(explanation.group.clone());
    match history::read(handle, Query { group, only_requested: true, limit: CHANGES_MAX, ..Query::default() }).await {
        Ok(events) => explanation.changes = events.iter().rev().map(|event| history::line(event, None)).collect(),
        Err(reason) => explanation.warnings.push(format!("Changes are not shown, because {reason}.")),
    }
}

/// Why the consumers of a group that does not exist may be unable to join.
pub(crate) fn absence_hints(handle: &Handle, connections: &ConnectionRegistry, group: &str) -> Vec<String> {
    let mut hints = warnings::about_hindrances(handle, connections, group, &[]);
    hints.extend(warnings::absent_consumer_hints(&connections.lookups.all(), &handle.image()));
    hints
}
