//! Validates the options of the topic commands. The error messages match Kafka's.

use std::collections::BTreeMap;

use super::{Action, Style};
use crate::config::NewTopic;
use crate::tools::ToolError;
use crate::tools::options::Options;

/// The actions, in the order that Kafka lists them.
const ACTIONS: [(&str, Action); 5] = [
    ("list", Action::List),
    ("describe", Action::Describe),
    ("create", Action::Create),
    ("alter", Action::Alter),
    ("delete", Action::Delete),
];

/// Options that are valid only with certain actions.
const ONLY_WITH: [(&str, &[Action]); 13] = [
    ("partitions", &[Action::Create, Action::Alter]),
    ("replication-factor", &[Action::Create]),
    ("config", &[Action::Create, Action::Alter]),
    ("delete-config", &[Action::Alter]),
    ("if-not-exists", &[Action::Create]),
    ("if-exists", &[Action::Describe, Action::Alter, Action::Delete]),
    ("exclude-internal", &[Action::List, Action::Describe]),
    ("topic-id", &[Action::Describe]),
    ("topics-with-overrides", &[Action::Describe]),
    ("unavailable-partitions", &[Action::Describe]),
    ("under-replicated-partitions", &[Action::Describe]),
    ("under-min-isr-partitions", &[Action::Describe]),
    ("at-min-isr-partitions", &[Action::Describe]),
];

/// The mutually exclusive filters of `--describe`.
const FILTERS: [&str; 5] = [
    "topics-with-overrides",
    "unavailable-partitions",
    "under-replicated-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
];

/// Validates the options and returns the action they select.
pub(super) fn check(style: Style, options: &Options) -> Result<Action, ToolError> {
    let selected: Vec<_> = ACTIONS.iter().filter(|(name, _)| options.has(name)).collect();
    let [(name, action)] = selected[..] else {
        let text = "Command must include exactly one action: --list, --describe, --create, --alter or --delete";
        return Err(usage_error(text));
    };
    let conflict = |first: &str, second: &str| {
        Err(usage_error(&format!("Option \"[{first}]\" can't be used with option \"[{second}]\"")))
    };
    for (option, actions) in ONLY_WITH {
        if options.has(option) && !actions.contains(action) {
            return conflict(option, name);
        }
    }
    if let [first, second, ..] = FILTERS.iter().filter(|filter| options.has(filter)).collect::<Vec<_>>()[..] {
        return conflict(second, first);
    }
    if options.has("topic") && options.has("topic-id") {
        return conflict("topic-id", "topic");
    }
    let needs_topic = [Action::Create, Action::Alter, Action::Delete].contains(action);
    if needs_topic && !options.has("topic") {
        return Err(usage_error("Missing required argument \"[topic]\""));
    }
    if *action == Action::Alter {
        let can_have_configs = style == Style::Native;
        if !can_have_configs && options.has("config") {
            return Err(usage_error(
                "Option \"[config]\" can't be used with option \"[alter]\" (To alter topic configurations, the \
                 streamkeeper configs or streamkeeper topics alter command can be used.)",
            ));
        }
        if !["partitions", "config", "delete-config"].iter().any(|option| options.has(option)) {
            return Err(usage_error("Missing required argument \"[partitions]\""));
        }
    }
    partitions(options)?;
    configs(options)?;
    if *action == Action::Create {
        new_topics(style, options)?;
    }
    Ok(*action)
}

/// Returns the topics to create.
pub(super) fn new_topics(style: Style, options: &Options) -> Result<Vec<NewTopic>, ToolError> {
    let (partitions, factor) = (partitions(options)?, options.number::<i16>("replication-factor")?);
    let configs = configs(options)?;
    let topic = |name: &String| {
        let mut topic = match style {
            Style::Kafka => NewTopic::new(name),
            Style::Native => name.parse().map_err(|error| usage_error(&format!("{error}")))?,
        };
        topic.partition_count = partitions.or(topic.partition_count);
        topic.replication_factor = factor;
        topic.configs.extend(configs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        Ok(topic)
    };
    options.values("topic").iter().map(topic).collect()
}

/// Parses `--partitions`.
pub(super) fn partitions(options: &Options) -> Result<Option<i32>, ToolError> {
    let count = options.number::<i32>("partitions")?;
    if count.is_some_and(|count| count < 1) {
        Err(usage_error("The partitions must be greater than 0"))
    } else {
        Ok(count)
    }
}

/// Parses the `name=value` arguments of `--config`.
pub(super) fn configs(options: &Options) -> Result<BTreeMap<&str, &str>, ToolError> {
    let is_key_value = |config: &'_ String| config.split_once('=').is_some();
    if !options.values("config").iter().all(is_key_value) {
        let text = "Invalid topic config: all configs to be added must be in the format \"key=val\".";
        return Err(usage_error(text));
    }
    let configs = options.values("config").iter().filter_map(|config| config.split_once('='));
    Ok(configs.map(|(name, value)| (name.trim(), value.trim())).collect())
}

fn usage_error(text: &str) -> ToolError {
    ToolError::Usage(text.to_owned())
}
