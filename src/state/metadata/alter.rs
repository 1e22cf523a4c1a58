//! `IncrementalAlterConfigs` (KIP-339). The changes to each resource are applied atomically.
//!
//! Kafka's counterparts are `ConfigAdminManager` and `ConfigurationControlManager`. This module handles topic and group
//! configs, and [`super::alter_broker`] handles broker configs.

use streamkeeper_base::config::{Config, GroupConfig, Kind, TopicConfig};
use streamkeeper_base::types::holds::{HOLDS_CONFIG, Holds};
use streamkeeper_base::types::{ErrorCode, GroupId};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use streamkeeper_protocol::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};

use super::configs::{Configs, DELETE, apply_changes, check_lengths, resource, unknown_resource_type};
use super::{
    ClusterMetadata, ConfigValue, ITEMS_PER_REQUEST_MAX, MetadataError, Record, STRING_BYTES_MAX, TopicValue, names,
};
use crate::{Decision, Env, RequestContext};

impl ClusterMetadata {
    pub(super) fn incremental_alter_configs(
        &self,
        env: &mut Env,
        context: &RequestContext<IncrementalAlterConfigsRequest>,
    ) -> Decision<Self> {
        let request = &context.request;
        let (outcomes, records) = self.alter_resources(&request.resources, env, &context.author());

        let responses = request.resources.iter().zip(outcomes).map(|(resource, outcome)| {
            let error = outcome.err();
            message!(AlterConfigsResourceResponse {
                error_code: error.as_ref().map_or(0, |error| error.code.code()),
                error_message: error.as_ref().and_then(MetadataError::wire_message),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
            })
        });
        let response = message!(IncrementalAlterConfigsResponse { responses: responses.collect() });
        let records = if request.validate_only { Vec::new() } else { records };
        self.respond(context.reply(response), records)
    }

    /// Returns a result for each resource, and records for the resources that change.
    pub(super) fn alter_resources(
        &self,
        resources: &[AlterConfigsResource],
        env: &Env,
        author: &str,
    ) -> (Vec<Result<(), MetadataError>>, Vec<Record>) {
        if resources.len() > ITEMS_PER_REQUEST_MAX {
            let outcomes = (0..resources.len()).map(|index| Err(MetadataError::too_many_items(index)));
            return (outcomes.collect(), Vec::new());
        }

        let keys = resources.iter().map(|resource| (resource.resource_type, &*resource.resource_name));
        let duplicates = names::duplicates(keys);
        let mut records = Vec::new();
        let mut memory = self.memory(env);
        let mut outcomes = Vec::with_capacity(resources.len());
        for resource in resources {
            let outcome = if duplicates.contains(&(resource.resource_type, &*resource.resource_name)) {
                Err(MetadataError::invalid_request("Each resource must appear at most once."))
            } else {
                self.alter_resource(resource, env, author)
            };
            outcomes.push(outcome.and_then(|record| {
                let Some(record) = record else { return Ok(()) };
                self.reserve(&mut memory, &record)?;
                records.push(record);
                Ok(())
            }));
        }
        (outcomes, records)
    }

    /// Returns the record for a resource's new configs, or `None` if nothing changes.
    fn alter_resource(
        &self,
        resource: &AlterConfigsResource,
        env: &Env,
        author: &str,
    ) -> Result<Option<Record>, MetadataError> {
        let config = &*env.config;
        check_keys(&resource.configs)?;
        match resource.resource_type {
            resource::TOPIC => self.alter_topic(resource, config),
            resource::GROUP => self.alter_group(resource, env, author),
            resource::BROKER => self.alter_broker(resource, config),
            resource::BROKER_LOGGER => self.alter_broker_logger(resource).map(|()| None),
            resource::CLIENT_METRICS => alter_client_metrics(resource).map(|()| None),
            other => Err(unknown_resource_type(other)),
        }
    }

    fn alter_topic(&self, resource: &AlterConfigsResource, config: &Config) -> Result<Option<Record>, MetadataError> {
        let name = &*resource.resource_name;
        if name.is_empty() {
            return Err(MetadataError::invalid_request("Default topic resources are not allowed."));
        }

        let topic = self.image.topic(name);
        let empty = Configs::new();
        let current = topic.map_or(&empty, |topic| topic.configs.as_ref());
        let effective_list = |key: &str| {
            let definition = TopicConfig::key(key)?;
            if definition.kind != Kind::List {
                return None;
            }
            let pairs = current.iter().map(|(name, value)| (name.as_str(), value.as_str()));
            TopicConfig::effective(config, &self.image.broker_configs, pairs).text(key)?
        };
        let current_list = |key: &str, operation: &str| effective_list(key).ok_or_else(|| not_a_list(key, operation));
        let altered = apply_changes(current, &resource.configs, ErrorCode::UnknownServerError, &current_list)?;

        names::check(name)?;
        let invalid = MetadataError::invalid_config;
        TopicConfig::check_names(keys_being_set(&resource.configs)).map_err(|error| invalid(error.message))?;
        check_lengths(&altered)?;
        TopicConfig::validate(config, &self.image.broker_configs, &altered).map_err(|error| invalid(error.message))?;

        let Some(topic) = topic else {
            let message = format!("The topic '{name}' does not exist.");
            return Err(MetadataError::new(ErrorCode::UnknownTopicOrPartition, message));
        };
        if altered == *current {
            return Ok(None);
        }

        let value = TopicValue { name: topic.name.clone(), partition_count: topic.partition_count, configs: altered };
        Ok(Some(Record::Topic { topic_id: topic.id, value: Some(value) }))
    }

    fn alter_group(
        &self,
        resource: &AlterConfigsResource,
        env: &Env,
        author: &str,
    ) -> Result<Option<Record>, MetadataError> {
        let name = &*resource.resource_name;
        if name.is_empty() {
            return Err(MetadataError::invalid_request("Default group resources are not allowed."));
        }
        if name.len() > STRING_BYTES_MAX {
            let message = format!("The name of the group is longer than {STRING_BYTES_MAX} bytes.");
            return Err(MetadataError::invalid_request(message));
        }

        let empty = Configs::new();
        let current = self.image.group_configs.get(name).map_or(&empty, |configs| configs.as_ref());
        // Kafka allows `APPEND` and `SUBTRACT` on none of its group configs, even the one of type `LIST`.
        let current_list = |key: &str, operation: &str| match key {
            HOLDS_CONFIG => Ok(current.get(key).cloned().unwrap_or_default()),
            _ => Err(not_a_list(key, operation)),
        };
        let mut altered = apply_changes(current, &resource.configs, ErrorCode::UnknownServerError, &current_list)?;
        drop_other_names(&resource.configs, &mut altered)?;

        let invalid = MetadataError::invalid_config;
        if let Some(text) = altered.remove(HOLDS_CONFIG) {
            let holds = text.parse::<Holds>().and_then(|holds| holds.stamped(&self.image, env.wall(), author));
            let holds = holds.map_err(invalid)?;
            if !env.has_offsets && holds.skips().next().is_some() {
                let message = "A gateway cannot skip a record. Use `groups reset-offsets` to move past it.";
                return Err(MetadataError::new(ErrorCode::PolicyViolation, message));
            }
            let text = holds.to_string();
            if text.len() > STRING_BYTES_MAX {
                let message = format!("The holds of a group may take at most {STRING_BYTES_MAX} bytes.");
                return Err(MetadataError::new(ErrorCode::PolicyViolation, message));
            }
            altered.extend((!text.is_empty()).then(|| (HOLDS_CONFIG.to_owned(), text)));
        }
        GroupConfig::check_names(keys_being_set(&resource.configs)).map_err(|error| invalid(error.message))?;
        check_lengths(&altered)?;
        GroupConfig::validate(&env.config.with_dynamic(&self.image.broker_configs), &altered).map_err(invalid)?;
        if altered == *current {
            return Ok(None);
        }

        let value = if altered.is_empty() { None } else { Some(ConfigValue { configs: altered }) };
        Ok(Some(Record::GroupConfig { group: GroupId::from(name), value }))
    }
}

/// Rejects duplicate keys and null values. Applies to all resource types.
fn check_keys(configs: &[AlterableConfig]) -> Result<(), MetadataError> {
    if !names::duplicates(configs.iter().map(|config| &*config.name)).is_empty() {
        return Err(MetadataError::invalid_request("Error due to duplicate config keys"));
    }
    let null_valued = configs.iter().filter(|config| config.config_operation != DELETE && config.value.is_none());
    let null_keys: Vec<&str> = null_valued.map(|config| &*config.name).collect();
    if !null_keys.is_empty() {
        let message = format!("Null value not supported for : {}", null_keys.join(", "));
        return Err(MetadataError::invalid_request(message));
    }
    Ok(())
}

/// Leaves each changed group config under one name, if it has both a released name and one from the KIP-1071 draft.
/// A request may use both names if they agree. The released name is then kept.
fn drop_other_names(changes: &[AlterableConfig], altered: &mut Configs) -> Result<(), MetadataError> {
    for change in changes {
        let name = &*change.name;
        let Some(other_name) = GroupConfig::other_name(name) else { continue };
        let Some(other) = changes.iter().find(|other| &*other.name == other_name) else {
            altered.remove(other_name);
            continue;
        };
        let agrees = other.config_operation == change.config_operation
            && (change.config_operation == DELETE || other.value == change.value);
        if !agrees {
            let message =
                format!("{name} and {other_name} are the same config, but the request changes them differently.");
            return Err(MetadataError::invalid_request(message));
        }
        if GroupConfig::released_name(name) == name {
            altered.remove(other_name);
        }
    }
    Ok(())
}

/// The keys that are given a value rather than deleted.
fn keys_being_set(configs: &[AlterableConfig]) -> impl Iterator<Item = &str> {
    configs.iter().filter(|config| config.config_operation != DELETE).map(|config| &*config.name)
}

fn not_a_list(key: &str, operation: &str) -> MetadataError {
    MetadataError::invalid_config(format!("Can't {operation} to key {key} because its type is not LIST."))
}

/// The broker collects no client telemetry, so creating a subscription is an error.
fn alter_client_metrics(resource: &AlterConfigsResource) -> Result<(), MetadataError> {
    if resource.resource_name.is_empty() {
        return Err(MetadataError::invalid_request("Subscription name can't be empty"));
    }
    if keys_being_set(&resource.configs).next().is_none() {
        return Ok(());
    }
    let message = "Client metrics subscriptions are not supported: this server collects no client telemetry.";
    Err(MetadataError::invalid_request(message))
}
