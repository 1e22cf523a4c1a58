//! `--describe` for topics: one summary line per topic and one line per partition.

use std::fmt::Display;

use serde_json::{Map, Value, json};
use streamkeeper_base::types::TopicId;
use streamkeeper_base::types::printable::printable;
use streamkeeper_client::admin::{ConfigEntry, PartitionDescription, TopicDescription, all};

use super::spec::{
    AT_MIN_ISR, EXCLUDE_INTERNAL, IF_EXISTS, OVERRIDES, TOPIC_ID, UNAVAILABLE, UNDER_MIN_ISR, UNDER_REPLICATED,
};
use super::{Session, selected_topics};
use crate::ToolError;
use crate::options::Options;
use crate::output::Format;
use crate::spec::Name;

/// Describes the selected topics.
pub(super) async fn run(session: &mut Session) -> Result<(), ToolError> {
    let mut topics = selected_topics(session).await?;
    let options = &session.options;
    if let Some(id) = options.value(TOPIC_ID) {
        topics.retain(|topic| Some(topic.topic_id) == TopicId::parse(id));
        if topics.is_empty() && !options.has(IF_EXISTS) {
            let kafka = format!("TopicId '{id}' does not exist as expected");
            let native = format!("no topic has the id '{id}'");
            return Err(ToolError::failed(session.options.style.pick(kafka, native)));
        }
    }
    topics.retain(|topic| !(topic.is_internal && options.has(EXCLUDE_INTERNAL)));

    let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
    let mut configs_by_topic = all(session.admin.topic_configs(&names).await?)?;
    for topic in &topics {
        let configs = configs_by_topic.remove(&topic.name).unwrap_or_default();
        let overrides: Vec<&ConfigEntry> = configs.iter().filter(|config| !config.is_default).collect();
        let min_isr_config = configs.iter().find(|config| config.name == "min.insync.replicas");
        let min_isr_text = min_isr_config.and_then(|config| config.value.as_ref());
        let min_isr: usize = min_isr_text.and_then(|text| text.parse().ok()).unwrap_or(1);
        let partitions: Vec<(&i32, &PartitionDescription)> = topic
            .partitions
            .iter()
            .filter(|(_, partition)| matches_filters(&session.options, partition, min_isr))
            .collect();
        let has_partition_filter = session.options.has_any(&PARTITION_FILTERS);
        let lacks_overrides = session.options.has(OVERRIDES) && overrides.is_empty();
        let lacks_partitions = has_partition_filter && partitions.is_empty();
        if lacks_overrides || lacks_partitions {
            continue;
        }
        if session.output.format() == Format::Json {
            session.output.object(to_json(topic, &overrides, &partitions));
            continue;
        }
        if !has_partition_filter {
            session.output.data(&topic_line(topic, &overrides));
        }
        if !session.options.has(OVERRIDES) {
            for (index, partition) in partitions {
                session.output.data(&partition_line(&topic.name, *index, partition));
            }
        }
    }
    Ok(())
}

/// The options that filter partitions and suppress the topic summary line.
const PARTITION_FILTERS: [Name; 4] = [UNAVAILABLE, UNDER_REPLICATED, UNDER_MIN_ISR, AT_MIN_ISR];

fn matches_filters(options: &Options, partition: &PartitionDescription, min_isr: usize) -> bool {
    let in_sync = partition.in_sync_replicas.len();
    // The filters are mutually exclusive.
    if options.has(UNAVAILABLE) {
        partition.leader.is_none()
    } else if options.has(UNDER_REPLICATED) {
        in_sync < partition.replicas.len()
    } else if options.has(UNDER_MIN_ISR) {
        in_sync < min_isr
    } else if options.has(AT_MIN_ISR) {
        in_sync == min_isr
    } else {
        true
    }
}

fn replication_factor(topic: &TopicDescription) -> usize {
    topic.partitions.values().next().map_or(0, |partition| partition.replicas.len())
}

fn topic_line(topic: &TopicDescription, configs: &[&ConfigEntry]) -> String {
    let format_config =
        |config: &&ConfigEntry| format!("{}={}", config.name, config.value.as_deref().unwrap_or_default());
    let configs: Vec<String> = configs.iter().map(format_config).collect();
    format!(
        "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}\n",
        topic.name,
        topic.topic_id,
        topic.partitions.len(),
        replication_factor(topic),
        printable(&configs.join(","))
    )
}

fn partition_line(name: &str, index: i32, partition: &PartitionDescription) -> String {
    let leader = partition.leader.as_ref().map_or_else(|| "none".to_owned(), |leader| leader.id.to_string());
    let replicas = comma_separated(&partition.replicas);
    let in_sync = comma_separated(&partition.in_sync_replicas);
    format!("\tTopic: {name}\tPartition: {index}\tLeader: {leader}\tReplicas: {replicas}\tIsr: {in_sync}\n")
}

fn comma_separated(items: &[impl Display]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

fn to_json(topic: &TopicDescription, configs: &[&ConfigEntry], partitions: &[(&i32, &PartitionDescription)]) -> Value {
    let configs: Map<String, Value> =
        configs.iter().map(|config| (config.name.clone(), config.value.clone().into())).collect();
    let partition_json = |(index, partition): &(&i32, &PartitionDescription)| {
        json!({
            "partition": index,
            "leader": partition.leader.as_ref().map(|leader| leader.id),
            "replicas": partition.replicas,
            "isr": partition.in_sync_replicas,
        })
    };
    json!({
        "topic": topic.name,
        "topic_id": topic.topic_id.to_string(),
        "partition_count": topic.partitions.len(),
        "replication_factor": replication_factor(topic),
        "configs": configs,
        "partitions": partitions.iter().map(partition_json).collect::<Vec<_>>(),
    })
}
