//! `/api/group`: the current state of one group.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::groups::GroupRow;
use super::listing::{ListQuery, Listing};
pub use super::streams::StreamsView;
use streamkeeper_base::types::{CollectMap, TopicName};
use streamkeeper_http::responses::HttpError;
use streamkeeper_node::history::{Event, Query};
use streamkeeper_state::coordinator::members::explain::Member;
use streamkeeper_state::coordinator::members::history::Cause;
use streamkeeper_state::coordinator::{Details, GroupDescription};

use super::to_json;
use crate::call::Call;
use crate::explain::Explanation;
use crate::explain::report::{self, ExplainError};
use crate::history::{LIMIT_MAX, fold, line};
use crate::members::instance_name;
use crate::parameters::{Parameter, ParameterValue, invalid};
use crate::sampler::{GroupSample, TopicSample};

pub(crate) const ID: Parameter<String> = Parameter::new("id").if_missing("missing parameter 'id': the group id");
pub(crate) const SORT: Parameter<PartitionOrder> = Parameter::new("sort").default("lag");
pub(crate) const SKIP_EVENTS: Parameter<usize> = Parameter::new("events").default("0");

#[derive(PartialEq, Eq)]
pub(crate) enum PartitionOrder {
    Lag,
    Name,
}

impl ParameterValue for PartitionOrder {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        match text {
            "lag" => Ok(Self::Lag),
            "name" => Ok(Self::Name),
            _ => Err(invalid(name, text, "lag or name")),
        }
    }
}

/// The detailed view of a group.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupView {
    pub summary: GroupRow,
    /// The explanation's `tasks` field is left empty, because `streams` lists the tasks.
    pub explanation: Explanation,
    pub streams: Option<StreamsView>,
    pub(crate) lag_by_topic: BTreeMap<TopicName, i64>,
    /// The number of assigned partitions that the lag leaves out: they have records, but neither a committed offset nor
    /// a known start.
    #[serde(default)]
    pub uncommitted_partitions: usize,
    pub partitions: Listing<PartitionRow>,
    /// The group's history, newest first, as `streamkeeper history` prints it.
    #[serde(skip_deserializing)]
    events: Option<Listing<String>>,
    /// Whether the history has older events than those.
    #[serde(default)]
    has_older_events: bool,
    /// The instance names of the members in the recent decisions of a streams group, which may have left.
    #[serde(default)]
    instance_names: BTreeMap<String, String>,
}

/// A partition that is assigned to the group or has a committed offset.
#[derive(Debug, Serialize, Deserialize)]
pub struct PartitionRow {
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Option<i64>,
    /// `None` if a gateway does not know it.
    pub end: Option<i64>,
    pub lag: Option<i64>,
    /// The members assigned to the partition, as indexes into the explanation's members.
    pub members: Vec<usize>,
    /// The lag at each history step, oldest first.
    pub trail: Vec<f64>,
}

pub(crate) async fn view(call: &Call<'_>) -> Result<Bytes, HttpError> {
    let id = call.get(&ID)?;
    let list_query = ListQuery::of(call)?;
    let order = call.get(&SORT)?;

    let ui = &call.context.ui;
    let running = call.running()?;
    let handle = &running.handle;
    let mut description = report::find(call, handle, &id).await.map_err(|error| match error {
        ExplainError::UnknownGroup(message) => HttpError::not_found(message),
        ExplainError::Unavailable(error) => error.into(),
    })?;
    ui.sampler.mark_viewed(description.id());
    let mut explanation = report::of(call, &running, &mut description).await?;
    report::add_changes(handle, &mut explanation).await;
    explanation.tasks.clear();

    let query = Query { group: Some(id.clone()), limit: LIMIT_MAX, ..Query::default() };
    // The explanation has a warning if the history cannot be read.
    let events = crate::history::read(handle, query).await.unwrap_or_default();
    let has_older_events = events.len() == LIMIT_MAX;
    let instance_names = instance_names(&description, &events);
    let entries = fold(events).into_iter().rev().collect();
    let events = list_query.page_at(call.get(&SKIP_EVENTS)?).paginate(entries, |it| line(&it.event, it.repeated));

    let labels = ui.labels.lock().of(&description);
    let GroupDescription { stats, members, details, .. } = description;
    let topics = stats.inputs.iter().map(|input| (input.topic.name.clone(), TopicSample::of(handle, &input.topic)));
    let topics = topics.collect_map();
    let group = ui.sampler.current(stats, &topics, handle);
    let streams = match details {
        Details::Streams(streams) => Some(StreamsView::of(*streams, labels, &group.stats.health, handle)),
        _ => None,
    };

    let mut rows = partition_rows(&group, &members, &topics);
    let uncommitted_partitions = rows.iter().filter(|row| is_missing_from_lag(row, &topics)).count();
    rows.retain(|row| list_query.matches(&format!("{}-{}", row.topic, row.partition)));
    if order == PartitionOrder::Lag {
        rows.sort_by_key(|row| Reverse(row.lag));
    }
    let history = ui.sampler.history();
    let mut summary = GroupRow::of(&group, &history, handle.wall());
    summary.take_headline(&mut explanation);
    let partitions = list_query
        .paginate(rows, |row| PartitionRow { trail: history.partition_lag(&id, &row.topic, row.partition), ..row });
    drop(history);
    to_json(&GroupView {
        summary,
        explanation,
        streams,
        lag_by_topic: group.topics.iter().map(|topic| (topic.topic.clone(), topic.lag)).collect_map(),
        uncommitted_partitions,
        partitions,
        events: Some(events),
        has_older_events,
        instance_names,
    })
}

fn instance_names(group: &GroupDescription, events: &[Event]) -> BTreeMap<String, String> {
    let causes = group.history.decisions.iter().flat_map(|entry| &entry.causes).filter(|_| group.streams().is_some());
    let member_ids: BTreeSet<&str> = causes.map(Cause::text).collect();
    let names = events.iter().filter_map(|Event { details, .. }| {
        let member_id = details.get("member_id").filter(|id| member_ids.contains(id.as_str()))?;
        Some((member_id.clone(), instance_name(details.get("client_id")?, member_id)))
    });
    names.collect()
}

fn is_missing_from_lag(row: &PartitionRow, topics: &BTreeMap<TopicName, TopicSample>) -> bool {
    let log = topics.get(&row.topic).and_then(|topic| topic.log(row.partition));
    row.lag.is_none() && log.is_some_and(|log| log.start < log.end)
}

/// Builds the rows, sorted by topic and partition.
fn partition_rows(
    group: &GroupSample,
    members: &[Member],
    topics: &BTreeMap<TopicName, TopicSample>,
) -> Vec<PartitionRow> {
    let mut owners = BTreeMap::<(&str, i32), Vec<usize>>::new();
    for (index, member) in members.iter().enumerate() {
        for (topic, partition, _) in member.partitions.iter() {
            owners.entry((topic, partition)).or_default().push(index);
        }
    }

    let mut rows = Vec::new();
    for (topic, position) in group.stats.positions() {
        let logs = topics.get(&topic.name).expect("every input topic has been sampled");
        let partition = position.partition;
        rows.push(PartitionRow {
            topic: topic.name.clone(),
            partition,
            offset: position.offset,
            end: logs.log(partition).map(|log| log.end),
            lag: group.partition_lag(logs, position).map(|partition| partition.lag),
            members: owners.remove(&(topic.name.as_str(), partition)).unwrap_or_default(),
            trail: Vec::new(),
        });
    }
    rows
}
