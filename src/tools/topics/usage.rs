//! Validates the options of the topic commands. The error messages match Kafka's.

use std::collections::BTreeMap;

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::topic_names;

use super::Action;
use super::spec::{CONFIG, IF_EXISTS, REPLICATION_FACTOR};
use crate::ToolError;
use crate::common_options::{ALTER, CREATE, DELETE, DESCRIBE, LIST, PARTITIONS, TOPIC};
use crate::error::usage_error;
use crate::options::Options;
use crate::rules::reject_if;
use crate::spec::Name;
use crate::style::Style;

/// The option of each action.
const ACTIONS: [(Name, Action); 5] = [
    (LIST, Action::List),
    (DESCRIBE, Action::Describe),
    (CREATE, Action::Create),
    (ALTER, Action::Alter),
    (DELETE, Action::Delete),
];

/// Validates the values of the options, and returns the action they select.
pub(super) fn check(options: &Options) -> Result<Action, ToolError> {
    let (_, action) = ACTIONS.into_iter().find(|(name, _)| options.has(*name)).expect("the rules require an action");
    partitions(options)?;
    configs(options)?;
    let must_match = matches!(action, Action::Describe | Action::Alter | Action::Delete) && !options.has(IF_EXISTS);
    // Kafka's tool accepts an empty name.
    if must_match && options.style == Style::Native && options.has(TOPIC) {
        let mut names = options.values(TOPIC).iter().flat_map(|list| list.split(','));
        reject_if(names.all(|name| name.trim().is_empty()), "The topic name is empty")?;
    }
    if action == Action::Create {
        new_topics(options)?;
    }
    Ok(action)
}

/// Returns the topics to create.
pub(super) fn new_topics(options: &Options) -> Result<Vec<NewTopic>, ToolError> {
    let partitions = partitions(options)?;
    let factor = options.number::<i16>(REPLICATION_FACTOR)?;
    let configs = configs(options)?;

    let mut topics = Vec::new();
    for name in options.values(TOPIC) {
        let mut topic = match options.style {
            Style::Kafka => NewTopic::new(name),
            Style::Native => native_topic(name, partitions)?,
        };
        topic.partition_count = partitions.or(topic.partition_count);
        topic.replication_factor = factor;
        topic.configs.extend(configs.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
        topics.push(topic);
    }
    Ok(topics)
}

/// Parses `NAME[:PARTITIONS[:KEY=VALUE,...]]`. A stray word is rejected before any topic is created without it.
fn native_topic(text: &str, partitions: Option<i32>) -> Result<NewTopic, ToolError> {
    let topic: NewTopic = text.parse().map_err(|error| usage_error(&format!("{error}")))?;
    let replica_count = text.split(':').nth(2).and_then(|count| count.trim().parse::<u16>().ok());
    let reason = if let Some(reason) = topic_names::validation_error(&topic.name) {
        reason
    } else if topic.partition_count.zip(partitions).is_some_and(|(own, option)| own != option) {
        "its partition count differs from --partitions".to_owned()
    } else if replica_count.is_some_and(|count| count > 1) {
        "use --replication-factor for the number of replicas".to_owned()
    } else {
        return Ok(topic);
    };
    Err(usage_error(&format!("'{text}': {reason}")))
}

/// Parses `--partitions`.
pub(super) fn partitions(options: &Options) -> Result<Option<i32>, ToolError> {
    let count = options.number::<i32>(PARTITIONS)?;
    reject_if(count.is_some_and(|count| count < 1), "The partitions must be greater than 0")?;
    Ok(count)
}

/// Parses the `name=value` arguments of `--config`.
pub(super) fn configs(options: &Options) -> Result<BTreeMap<&str, String>, ToolError> {
    let mut configs = BTreeMap::new();
    for config in options.values(CONFIG) {
        let Some((name, value)) = config.split_once('=') else {
            let text = "Invalid topic config: all configs to be added must be in the format \"key=val\".";
            return Err(usage_error(text));
        };
        configs.insert(name.trim(), options.config_value(name.trim(), value.trim()));
    }
    Ok(configs)
}
