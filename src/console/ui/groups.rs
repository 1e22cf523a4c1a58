//! `/api/groups`: the group list, built from the newest sample.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use streamkeeper_base::types::{CollectMap, GroupId, TimestampMs, TopicName};
use streamkeeper_broker::Running;
use streamkeeper_http::responses::HttpError;
use streamkeeper_node::{Handle, Unavailable};
use streamkeeper_state::coordinator::GroupType;
use streamkeeper_state::coordinator::streams::tasks::Role;

use super::listing::{ListQuery, Listing};
use super::to_json;
use crate::call::Call;
use crate::explain::{Explanation, query_group, report, warnings};
use crate::parameters::{Parameter, ParameterValue, invalid};
use crate::sampler::{GroupSample, STEP, Sample, SampleHistory};

/// How long the list waits for explanations before it is returned without them.
const EXPLAIN_TIMEOUT: Duration = Duration::from_millis(500);
/// The number of history steps over which the lag trend is computed.
const TREND_STEPS: u32 = 12;

pub(crate) const TYPE: Parameter<Option<String>> = Parameter::new("type");
pub(crate) const SORT: Parameter<GroupOrder> = Parameter::new("sort").default("state");

#[derive(Clone, Copy)]
pub(crate) enum GroupOrder {
    State,
    Name,
    Lag,
    Members,
    Rebalance,
}

impl ParameterValue for GroupOrder {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        match text {
            "state" => Ok(Self::State),
            "name" => Ok(Self::Name),
            "lag" => Ok(Self::Lag),
            "members" => Ok(Self::Members),
            "rebalance" => Ok(Self::Rebalance),
            _ => Err(invalid(name, text, "state, name, lag, members or rebalance")),
        }
    }
}

/// The group list, with totals over all groups regardless of the search.
#[derive(Debug, Serialize, Deserialize)]
#[allow(clippy::struct_field_names, reason = "the field names are JSON keys")]
pub struct GroupList {
    pub sample_age_ms: u64,
    pub by_type: BTreeMap<String, usize>,
    pub members: usize,
    /// The number of groups that need attention.
    pub troubled: usize,
    /// The total lag. `None` in a gateway of version 0.6 or earlier.
    pub lag: Option<i64>,
    /// The partition with the highest lag in any group, or `None` if no group has lag.
    pub worst: Option<HighestLag>,
    /// Set while records and commits are rejected because disk space is low.
    pub shortage: Option<String>,
    /// Names the clients that may be unable to join a group.
    #[serde(default)]
    pub hints: Vec<String>,
    pub groups: Listing<GroupRow>,
}

/// A row of the group list.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupRow {
    pub id: GroupId,
    #[serde(rename = "type")]
    pub group_type: String,
    pub state: String,
    /// A short explanation of the state or of the group's most important problem.
    pub why: String,
    /// Whether the group needs attention.
    pub is_troubled: bool,
    pub members: usize,
    pub lag: Option<i64>,
    /// The age of the oldest unread record, or 0 if there is none.
    #[serde(default)]
    pub lag_ms: Option<i64>,
    /// The number of partitions whose committed offset is beyond the log end. They add nothing to `lag`.
    #[serde(default)]
    pub beyond_end: usize,
    /// The change in lag per second over the last minute.
    pub trend: Option<f64>,
    /// The total lag at each history step, oldest first.
    pub(crate) trail: Vec<f64>,
    pub(crate) worst: Option<HighestLag>,
    pub rebalanced_ms_ago: Option<i64>,
    pub(crate) unstable_ms: Option<i64>,
}

/// The partition with the highest lag.
#[derive(Debug, Serialize, Deserialize)]
pub struct HighestLag {
    pub group: GroupId,
    pub topic: TopicName,
    pub partition: i32,
    pub lag: i64,
}

pub(crate) async fn list(call: &Call<'_>) -> Result<Bytes, HttpError> {
    let list_query = ListQuery::of(call)?;
    let group_type = call.get(&TYPE)?;
    let ui = &call.context.ui;
    let running = call.running()?;
    let handle = &running.handle;
    let sample = ui.sample().await?;

    let mut list = {
        let history = ui.sampler.history();
        let wall = handle.wall();
        let mut matching: Vec<_> =
            sample.groups.iter().filter(|group| is_match(group, group_type.as_deref(), &list_query)).collect();
        sort(&mut matching, call.get(&SORT)?, &history);
        let rows = list_query.paginate(matching, |group| GroupRow::of(group, &history, wall));
        with_totals(rows, &sample, &history, handle)
    };
    list.hints = warnings::about_blocked_clients(&ui.connections.lookups.all(), &handle.image());
    let _ = tokio::time::timeout(EXPLAIN_TIMEOUT, add_causes(&mut list.groups.rows, call, &running)).await;
    to_json(&list)
}

/// Whether a group has the requested type, and the search text is in its id or in the name of one of its topics.
fn is_match(group: &GroupSample, group_type: Option<&str>, list_query: &ListQuery) -> bool {
    if group_type.is_some_and(|name| name != group.stats.label.group_type().name()) {
        return false;
    }
    list_query.matches(&group.stats.id) || group.topics.iter().any(|topic| list_query.matches(&topic.topic))
}

/// Sorts groups, which must arrive in the order of their ids. Ties keep that order.
fn sort(groups: &mut [&GroupSample], order: GroupOrder, history: &SampleHistory) {
    match order {
        // `false` sorts first, so the groups with problems lead. Breaking ties by lag would keep the rows moving under
        // the mouse pointer.
        GroupOrder::State => groups.sort_by_cached_key(|group| {
            let is_ready = group.stats.health.not_ready.is_none();
            let is_healthy = !needs_attention(group, history);
            let is_empty = group.stats.membership.member_count == 0;
            (is_ready, is_healthy, is_empty)
        }),
        GroupOrder::Name => {}
        GroupOrder::Lag => groups.sort_by_cached_key(|group| Reverse(group.lag())),
        GroupOrder::Members => groups.sort_by_key(|group| Reverse(group.stats.membership.member_count)),
        GroupOrder::Rebalance => groups.sort_by_key(|group| Reverse(group.stats.membership.assigned_at)),
    }
}

fn with_totals(groups: Listing<GroupRow>, sample: &Sample, history: &SampleHistory, handle: &Handle) -> GroupList {
    let mut by_type = BTreeMap::new();
    for group in &sample.groups {
        *by_type.entry(group.stats.label.group_type().name()).or_default() += 1;
    }
    GroupList {
        sample_age_ms: sample.taken_at.elapsed().as_millis().try_into().unwrap_or(u64::MAX),
        by_type: by_type.into_iter().map(|(name, count)| (name.to_owned(), count)).collect_map(),
        members: sample.groups.iter().map(|group| group.stats.membership.member_count).sum(),
        troubled: sample.groups.iter().filter(|group| needs_attention(group, history)).count(),
        lag: Some(sample.groups.iter().filter_map(GroupSample::lag).fold(0, i64::saturating_add)),
        worst: sample.groups.iter().rev().filter_map(highest_lag).max_by_key(|worst| worst.lag),
        shortage: handle.low_disk_space().map(|low| low.to_string()),
        hints: Vec::new(),
        groups,
    }
}

/// Replaces the `why` of each group that has a problem or lag with its first cause.
async fn add_causes(rows: &mut [GroupRow], call: &Call<'_>, running: &Running) -> Result<(), Unavailable> {
    for row in rows.iter_mut().filter(|row| row.is_troubled || row.beyond_end > 0 || row.lag > Some(0)) {
        if let Some(mut group) = query_group(&running.handle, &row.id).await? {
            row.take_headline(&mut report::of(call, running, &mut group).await?);
        }
    }
    Ok(())
}

impl GroupRow {
    pub(super) fn of(group: &GroupSample, history: &SampleHistory, wall: TimestampMs) -> Self {
        let stats = &group.stats;
        let trail = history.group_lag(&stats.id);
        Self {
            id: stats.id.clone(),
            group_type: stats.label.group_type().name().to_owned(),
            state: stats.label.state_name().to_owned(),
            why: state_summary(group).to_owned(),
            is_troubled: needs_attention(group, history),
            members: stats.membership.member_count,
            lag: group.lag(),
            lag_ms: group.lag_ms,
            beyond_end: group.topics.iter().map(|topic| topic.beyond_end_count).sum(),
            trend: trend(&trail),
            trail,
            worst: highest_lag(group),
            rebalanced_ms_ago: stats.membership.assigned_at.map(|at| wall.0.saturating_sub(at.0).max(0)),
            unstable_ms: stats.unstable_ms,
        }
    }

    /// Takes the first cause from an explanation, unless it depends on a state that has changed since the sample.
    pub(super) fn take_headline(&mut self, explanation: &mut Explanation) {
        let applies = explanation.state == self.state || !explanation.warnings.is_empty();
        if let Some(headline) = explanation.headline.take_if(|_| applies) {
            self.why = headline;
        }
    }
}

fn state_summary(GroupSample { stats, .. }: &GroupSample) -> &'static str {
    match stats.label {
        _ if stats.findings.lost_state.is_some() => "State is lost",
        _ if stats.health.not_ready.is_some() => "No tasks are assigned",
        label if label.is_unstable() => "A rebalance is in progress",
        label if !label.is_stable() => "No members",
        _ if stats.health.has_pending_moves => "Task moves are pending",
        label if label.group_type() == GroupType::Share => "Members are subscribed",
        _ => "All members have their assignment",
    }
}

fn needs_attention(group @ GroupSample { stats, .. }: &GroupSample, history: &SampleHistory) -> bool {
    let (health, findings) = (&stats.health, &stats.findings);
    let topic_count = findings.missing_topics.count + findings.unmatched_regexes.count;
    let member_count = health.stale_member_count + findings.overdue_count + findings.idle_members.count;
    stats.label.is_unstable()
        || health.has_rejected_join
        || findings.lost_state.is_some()
        || stats.holds.0.len() > stats.holds.skips().count()
        || topic_count + member_count + findings.disconnected_members.count + findings.crash_loops.len() > 0
        || group.deleted_count() > 0
        || health.restores().any(|restore| restore.role == Role::Active && restore.lag > 0)
        || history.lag_rise(&stats.id).is_some()
}

fn highest_lag(group: &GroupSample) -> Option<HighestLag> {
    let topic = group.most_lagging_topic().filter(|topic| topic.lag > 0)?;
    let partition = topic.most_lagging.partition;
    let lag = topic.most_lagging.lag;
    Some(HighestLag { group: group.stats.id.clone(), topic: topic.topic.clone(), partition, lag })
}

fn trend(lags: &[f64]) -> Option<f64> {
    let (latest_lag, earlier) = lags.split_last()?;
    // Go back `TREND_STEPS` steps, or as far as the history reaches.
    let (oldest_lag, steps) = earlier.iter().rev().zip(1..=TREND_STEPS).last()?;
    Some((latest_lag - oldest_lag) / (STEP * steps).as_secs_f64())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trend_covers_last_minute_or_available_history() {
        assert_eq!([trend(&[]), trend(&[5.0]), trend(&[50.0, 0.0])], [None, None, Some(-10.0)]);
        assert_eq!(trend(&[&[9e9][..], &[0.0; 12], &[120.0]].concat()), Some(2.0));
    }
}
