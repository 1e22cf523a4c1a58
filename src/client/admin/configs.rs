//! Describes and alters topic configs.

use std::collections::BTreeMap;

use streamkeeper_protocol::config_ids::{DELETE, SET, resource::TOPIC};
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use streamkeeper_protocol::{Exchange, message};

use super::error::{Subject, check};
use super::topics::TopicResult;
use super::{Admin, AdminError, ByTopic};

/// The wire value of the `DEFAULT_CONFIG` config source.
const DEFAULT_CONFIG: i8 = 5;

/// A config and its effective value.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigEntry {
    /// The name of the config.
    pub name: String,
    /// The value, or `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// Whether this is the built-in default, which neither the topic nor the broker overrides.
    pub is_default: bool,
}

impl Admin {
    /// Returns all configs of the given topics, in the order that the broker lists them.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if no broker responds in time. Per-topic errors are returned in the map.
    pub async fn topic_configs(&mut self, names: &[&str]) -> Result<ByTopic<Vec<ConfigEntry>>, AdminError> {
        let resource = |name: &&str| {
            message!(DescribeConfigsResource {
                resource_type: TOPIC,
                resource_name: (*name).into(),
                configuration_keys: None,
            })
        };
        let request = message!(DescribeConfigsRequest { resources: names.iter().map(resource).collect() });
        let response = self.send_to_any(&request).await?;
        let mut described = ByTopic::new();
        for result in response.results {
            let name = result.resource_name.to_string();
            let checked = check(result.error_code, result.error_message.as_deref(), || Subject::Topic(name.clone()));
            let configs = result.configs.into_iter().map(|config| ConfigEntry {
                name: config.name.to_string(),
                value: config.value.map(|value| value.to_string()),
                is_default: config.config_source == DEFAULT_CONFIG,
            });
            described.insert(name, checked.map(|()| configs.collect()));
        }
        Ok(described)
    }

    /// Alters the given configs of a topic and leaves the others unchanged. A value of `None` reverts a config to the
    /// broker's default.
    ///
    /// # Errors
    /// Returns an [`AdminError`] if the request fails or the broker rejects the change.
    pub async fn alter_topic_configs(
        &mut self,
        name: &str,
        configs: &BTreeMap<&str, Option<&str>>,
    ) -> Result<(), AdminError> {
        let protection = self.protection;
        let build = |version, _| {
            let resource = message!(AlterConfigsResource {
                resource_type: TOPIC,
                resource_name: name.into(),
                configs: configs.iter().map(|(key, value)| alterable_config(key, *value)).collect(),
            });
            let tags = protection.fields(IncrementalAlterConfigsRequest::has_tags(version));
            message!(IncrementalAlterConfigsRequest { resources: vec![resource], unknown_tagged_fields: tags })
        };
        let read = |response: &IncrementalAlterConfigsResponse| {
            let results = response.responses.iter();
            results
                .map(|topic| TopicResult::new(&topic.resource_name, topic.error_code, topic.error_message.as_deref()))
                .collect()
        };
        let mut altered = self.change_topics(build, read).await?;
        altered.remove(name).unwrap_or_else(|| Err(AdminError::NotAnswered(Subject::Topic(name.to_owned()))))
    }
}

/// The change that sets a config or, for `None`, deletes it.
#[doc(hidden)]
pub fn alterable_config(name: &str, value: Option<&str>) -> AlterableConfig {
    message!(AlterableConfig {
        name: name.into(),
        config_operation: if value.is_some() { SET } else { DELETE },
        value: value.map(Into::into),
    })
}
