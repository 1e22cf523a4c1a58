//! Legacy `AlterConfigs`, which replaces all of a resource's configs.
//!
//! The request is converted to `IncrementalAlterConfigs`: listed keys are set and all other current keys are deleted.

use std::collections::BTreeSet;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::alter_configs_response::AlterConfigsResourceResponse;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{AlterConfigsRequest, AlterConfigsResponse, alter_configs_request};

use super::configs::{Configs, DELETE, SET, resource, unknown_resource_type};
use super::{ClusterMetadata, MetadataError};
use crate::{Decision, Env, RequestContext};

impl ClusterMetadata {
    pub(super) fn alter_configs(&self, env: &mut Env, context: &RequestContext<AlterConfigsRequest>) -> Decision<Self> {
        let request = &context.request;
        let mut seen = BTreeSet::new();
        let mut changes = Vec::with_capacity(request.resources.len());
        for legacy_resource in &request.resources {
            // Duplicate resources are rejected later, so compute the deletions only for the first occurrence.
            let is_first_occurrence = seen.insert((legacy_resource.resource_type, &*legacy_resource.resource_name));
            changes.push(self.to_incremental(legacy_resource, is_first_occurrence));
        }

        let (outcomes, records) = self.alter_resources(&changes, env, &context.author());
        let responses = request.resources.iter().zip(outcomes).map(|(legacy_resource, outcome)| {
            // Only `IncrementalAlterConfigs` supports broker loggers.
            let is_logger = legacy_resource.resource_type == resource::BROKER_LOGGER;
            let error = if is_logger { Some(unknown_resource_type(resource::BROKER_LOGGER)) } else { outcome.err() };
            message!(AlterConfigsResourceResponse {
                error_code: error.as_ref().map_or(0, |error| error.code.code()),
                error_message: error.as_ref().and_then(MetadataError::wire_message),
                resource_type: legacy_resource.resource_type,
                resource_name: legacy_resource.resource_name.clone(),
            })
        });
        let response = message!(AlterConfigsResponse { responses: responses.collect() });
        let records = if request.validate_only { Vec::new() } else { records };
        self.respond(context.reply(response), records)
    }

    /// Builds the incremental changes that set the requested configs. With `delete_unlisted`, the changes also delete
    /// the resource's other configs.
    fn to_incremental(
        &self,
        legacy_resource: &alter_configs_request::AlterConfigsResource,
        delete_unlisted: bool,
    ) -> AlterConfigsResource {
        let set_operations = legacy_resource.configs.iter().map(|config| {
            message!(AlterableConfig { name: config.name.clone(), config_operation: SET, value: config.value.clone() })
        });
        let mut configs: Vec<AlterableConfig> = set_operations.collect();

        if delete_unlisted
            && let Some(current) = self.current_configs(legacy_resource.resource_type, &legacy_resource.resource_name)
        {
            let mut requested_keys: BTreeSet<&str> =
                legacy_resource.configs.iter().map(|config| &*config.name).collect();
            if legacy_resource.resource_type == resource::GROUP {
                // Setting a group config already replaces it under its other name.
                for config in &legacy_resource.configs {
                    requested_keys.extend(GroupConfig::other_name(&config.name));
                }
            }
            let removed = current.keys().filter(|name| !requested_keys.contains(name.as_str()));
            configs.extend(removed.map(|name| {
                message!(AlterableConfig { name: name.as_str().into(), config_operation: DELETE, value: None })
            }));
        }
        message!(AlterConfigsResource {
            resource_type: legacy_resource.resource_type,
            resource_name: legacy_resource.resource_name.clone(),
            configs: configs,
        })
    }

    /// The configs currently set on a resource.
    fn current_configs(&self, resource_type: i8, name: &str) -> Option<&Configs> {
        match resource_type {
            resource::TOPIC => self.image.topic(name).map(|topic| &*topic.configs),
            resource::GROUP => self.image.group_configs.get(name).map(|configs| &**configs),
            resource::BROKER if name.is_empty() => Some(&self.image.cluster_configs),
            resource::BROKER => Some(&self.image.node_configs),
            _ => None,
        }
    }
}
