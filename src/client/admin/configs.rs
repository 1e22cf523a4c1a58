//! Settings of topics.

use std::collections::BTreeMap;

use super::error::{Subject, check};
use super::{Admin, AdminError, ByTopic};
use crate::protocol::message;
use crate::protocol::messages::describe_configs_request::DescribeConfigsResource;
use crate::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use crate::protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use crate::protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};

/// The number of the resource type TOPIC.
const TOPIC: i8 = 2;
/// The number of the source of a value that nobody has set.
const DEFAULT_CONFIG: i8 = 5;
const SET: i8 = 0;
const DELETE: i8 = 1;

/// What holds for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConfigEntry {
    /// The key.
    pub name: String,
    /// The value; `None` if there is none, or it is not shown.
    pub value: Option<String>,
    /// Whether nobody has set it, neither on the topic nor for all.
    pub is_default: bool,
}

impl Admin {
    /// Tells all settings of topics, in the broker's order.
    ///
    /// # Errors
    /// [`AdminError`] if no broker answers in time. Each topic may have an error of its own.
    pub async fn topic_configs(&mut self, names: &[&str]) -> Result<ByTopic<Vec<ConfigEntry>>, AdminError> {
        let resource = |name: &&str| {
            message!(DescribeConfigsResource {
                resource_type: TOPIC,
                resource_name: (*name).into(),
                configuration_keys: None,
            })
        };
        let request = message!(DescribeConfigsRequest { resources: names.iter().map(resource).collect() });
        let answer = self.ask_any(&request).await?;
        let mut described = ByTopic::new();
        for result in answer.results {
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

    /// Changes settings of a topic; one without a value goes back to what holds for all topics. Others stay as they are.
    ///
    /// # Errors
    /// [`AdminError`] if nothing was changed.
    pub async fn alter_topic_configs(
        &mut self,
        name: &str,
        configs: &BTreeMap<&str, Option<&str>>,
    ) -> Result<(), AdminError> {
        let build = |_, _| {
            let config = |name: &&str| {
                let value = configs.get(name).copied().flatten();
                message!(AlterableConfig {
                    name: (*name).into(),
                    config_operation: if value.is_some() { SET } else { DELETE },
                    value: value.map(Into::into),
                })
            };
            let resource = message!(AlterConfigsResource {
                resource_type: TOPIC,
                resource_name: name.into(),
                configs: configs.keys().map(config).collect(),
            });
            message!(IncrementalAlterConfigsRequest { resources: vec![resource] })
        };
        let read = |answer: &IncrementalAlterConfigsResponse| {
            let result = |result: &AlterConfigsResourceResponse| {
                let message = result.error_message.as_ref().map(ToString::to_string);
                (result.resource_name.to_string(), result.error_code, message)
            };
            answer.responses.iter().map(result).collect()
        };
        let mut altered = self.change_topics(build, read).await?;
        altered.remove(name).unwrap_or_else(|| Err(AdminError::NotAnswered(Subject::Topic(name.to_owned()))))
    }
}
