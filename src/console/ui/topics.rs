//! `/api/topics` and `/api/topic`: the topic list and the details of one topic.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::{Value, json};
use streamkeeper_base::config::{TOPIC_KEYS, TopicConfig};
use streamkeeper_base::types::{TopicImage, TopicName};
use streamkeeper_http::responses::HttpError;

use super::listing::ListQuery;
use super::to_json;
use crate::call::Call;
use crate::parameters::{Parameter, ParameterValue, invalid};
use crate::sampler::{SampleHistory, TopicSample};

pub(crate) const SORT: Parameter<TopicOrder> = Parameter::new("sort").default("name");
pub(crate) const NAME: Parameter<String> =
    Parameter::new("name").if_missing("missing parameter 'name': the topic name");

pub(crate) enum TopicOrder {
    Name,
    Size,
    Rate,
}

impl ParameterValue for TopicOrder {
    fn parse(name: &str, text: &str) -> Result<Self, HttpError> {
        match text {
            "name" => Ok(Self::Name),
            "size" => Ok(Self::Size),
            "rate" => Ok(Self::Rate),
            _ => Err(invalid(name, text, "name, size or rate")),
        }
    }
}

/// Lists all topics, from the newest sample.
pub(crate) async fn list(call: &Call<'_>) -> Result<Bytes, HttpError> {
    let list_query = ListQuery::of(call)?;
    let ui = &call.context.ui;
    let sample = ui.sample().await?;
    let history = ui.sampler.history();
    let mut matching: Vec<_> = sample.topics.iter().filter(|(name, _)| list_query.matches(name)).collect();
    match call.get(&SORT)? {
        TopicOrder::Name => {}
        TopicOrder::Size => matching.sort_by_cached_key(|(_, topic)| Reverse(topic.bytes())),
        // Non-negative floats sort in the same order as their bit patterns.
        TopicOrder::Rate => {
            matching.sort_by_cached_key(|(name, _)| Reverse(history.latest_topic_rate(name).map(f64::to_bits)));
        }
    }

    let mut group_counts = BTreeMap::<&TopicName, usize>::new();
    for input in sample.groups.iter().flat_map(|group| &group.stats.inputs) {
        *group_counts.entry(&input.topic.name).or_default() += 1;
    }
    let row = |(name, topic)| summary(name, topic, group_counts.get(name).copied().unwrap_or(0), &history);
    to_json(&json!({ "topics": list_query.paginate(matching, row) }))
}

/// Returns the current state of one topic. The groups that consume it come from the newest sample.
pub(crate) async fn view(call: &Call<'_>) -> Result<Bytes, HttpError> {
    let name = call.get(&NAME)?;
    let list_query = ListQuery::of(call)?;
    let first_page = list_query.first_page();

    let ui = &call.context.ui;
    let handle = &call.running()?.handle;
    let sample = ui.sample().await?;
    let image = handle.image();
    let topic = image.topic(&name).ok_or_else(|| HttpError::not_found(format!("topic {name} does not exist")))?;
    let logs = TopicSample::of(handle, topic);

    let mut group_lags = Vec::new();
    for group in &sample.groups {
        if group.stats.inputs.iter().any(|input| input.topic.id == topic.id) {
            group_lags.push((&group.stats, group.topics.iter().find(|lag| lag.topic == topic.name)));
        }
    }
    group_lags.sort_by_key(|(_, committed)| Reverse(committed.map(|committed| committed.lag)));

    let config = TopicConfig::from_metadata(handle.config(), &image, topic);
    let summary = summary(&topic.name, &logs, group_lags.len(), &ui.sampler.history());
    let end_offset_sum = logs.partitions.iter().map(|log| log.end).fold(0, i64::saturating_add);
    to_json(&json!({
        "summary": summary,
        "end_offset_sum": end_offset_sum,
        "id": topic.id.to_string(),
        "now_ms": handle.wall().0,
        "partitions": list_query.paginate(logs.partitions, |log| log),
        "configs": config_rows(topic, &config),
        "readers": first_page.paginate(group_lags, |(stats, committed)| {
            json!({
                "id": stats.id,
                "state": stats.label.state_name(),
                "lag": committed.map(|committed| committed.lag),
                "beyond_end": committed.map_or(0, |committed| committed.beyond_end_count),
            })
        }),
        "writers": first_page.paginate(ui.connections.producers.of(topic.id), |producer| producer),
        "no_records": call.context.access.records_hidden_reason(),
    }))
}

/// Lists a topic's settings. Internal ones are listed only if the topic overrides them.
fn config_rows(topic: &TopicImage, config: &TopicConfig) -> Vec<Value> {
    let mut rows = Vec::new();
    for key in TOPIC_KEYS {
        let is_overridden = topic.configs.contains_key(key.name);
        if is_overridden || !key.is_internal {
            let value = config.text(key.name).unwrap_or_else(|| topic.configs.get(key.name).cloned());
            rows.push(json!({ "name": key.name, "value": value, "is_own": is_overridden }));
        }
    }
    rows
}

fn summary(name: &TopicName, topic: &TopicSample, group_count: usize, history: &SampleHistory) -> Value {
    json!({
        "name": name,
        "partitions": topic.partitions.len(),
        "offsets": topic.offset_count(),
        "bytes": topic.bytes(),
        "groups": group_count,
        "trail": history.topic_rate(name),
    })
}
