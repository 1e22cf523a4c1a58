//! Lists, describes and alters the configs of any type of resource.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::CollectMap;
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest,
};
use streamkeeper_protocol::{Exchange, message};

use super::configs::alterable_config;
use super::error::{Subject, check};
use super::{Admin, AdminError};

/// The maximum number of resources per `DescribeConfigs` request, which bounds the size of the response.
const RESOURCES_PER_REQUEST_MAX: usize = 100;

/// A type of resource that has configs, with its wire value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum ConfigResourceType {
    Topic = 2,
    Broker = 4,
    BrokerLogger = 8,
    ClientMetrics = 16,
    Group = 32,
}

impl ConfigResourceType {
    /// Whether the name of such a resource is a broker id, and only that broker handles its requests.
    pub const fn is_per_broker(self) -> bool {
        matches!(self, Self::Broker | Self::BrokerLogger)
    }

    fn node_id(self, name: &str) -> Option<i32> {
        if self.is_per_broker() { name.parse().ok() } else { None }
    }

    fn subject(self, name: &str) -> Subject {
        match self {
            Self::Topic => Subject::Topic(name.to_owned()),
            Self::Group => Subject::Group(name.to_owned()),
            Self::Broker | Self::BrokerLogger | Self::ClientMetrics => Subject::Request("configs"),
        }
    }
}

/// The configs of each resource, by resource name.
type ConfigsByResource = BTreeMap<String, Result<Vec<DescribeConfigsResourceResult>, AdminError>>;

impl Admin {
    /// Returns the names of the client metrics subscriptions, or of the groups that have configs (KIP-1142).
    #[doc(hidden)]
    pub async fn list_config_resources(
        &mut self,
        resource_type: ConfigResourceType,
    ) -> Result<BTreeSet<String>, AdminError> {
        // Version 0 has no filter, and lists only client metrics.
        let mut has_filter = false;
        if let Some(node_id) = self.cluster.controller() {
            let apis = self.api_versions(node_id).await?.api_keys;
            has_filter = apis.iter().any(|api| api.api_key == ListConfigResourcesRequest::KEY && api.max_version > 0);
        }
        if !has_filter && resource_type != ConfigResourceType::ClientMetrics {
            return Err(AdminError::UnsupportedVersion { api: ListConfigResourcesRequest::NAME });
        }
        let resource_types = if has_filter { vec![resource_type as i8] } else { Vec::new() };
        let request = message!(ListConfigResourcesRequest { resource_types: resource_types });
        let response = self.send_to_node(self.cluster.controller(), &request).await?;
        check(response.error_code, None, || Subject::Request(ListConfigResourcesRequest::NAME))?;
        Ok(response.config_resources.iter().map(|resource| resource.resource_name.to_string()).collect())
    }

    /// Returns the settings of one broker. They are empty if the client may not read them.
    #[doc(hidden)]
    pub async fn broker_settings(&mut self) -> Result<BTreeMap<String, String>, AdminError> {
        let ids: Vec<_> = self.nodes().keys().take(1).map(i32::to_string).collect();
        let entries = self.describe_configs(ConfigResourceType::Broker, &ids).await?.into_values().flatten().flatten();
        Ok(entries.filter_map(|entry| Some((entry.name.to_string(), entry.value?.to_string()))).collect_map())
    }

    /// Returns all configs of the named resources, with their synonyms. The empty broker name stands for the
    /// cluster-wide defaults.
    #[doc(hidden)]
    pub async fn describe_configs(
        &mut self,
        resource_type: ConfigResourceType,
        names: &[String],
    ) -> Result<ConfigsByResource, AdminError> {
        let resource = |name: &String| {
            message!(DescribeConfigsResource {
                resource_type: resource_type as i8,
                resource_name: name.as_str().into(),
                configuration_keys: None,
            })
        };
        let missing = |name: &String| (name.clone(), Err(AdminError::NotAnswered(resource_type.subject(name))));
        let mut described: ConfigsByResource = names.iter().map(missing).collect_map();
        let resources_per_request = if resource_type.is_per_broker() { 1 } else { RESOURCES_PER_REQUEST_MAX };
        for batch in names.chunks(resources_per_request) {
            let resources = batch.iter().map(resource).collect();
            let request = message!(DescribeConfigsRequest { resources: resources, include_synonyms: true });
            let node_id = batch.first().and_then(|name| resource_type.node_id(name));
            for result in self.send_to_node(node_id, &request).await?.results {
                let name = result.resource_name.to_string();
                let checked =
                    check(result.error_code, result.error_message.as_deref(), || resource_type.subject(&name));
                described.insert(name, checked.map(|()| result.configs));
            }
        }
        Ok(described)
    }

    /// Alters the given configs of one resource atomically. A value of `None` deletes a config.
    #[doc(hidden)]
    pub async fn alter_configs(
        &mut self,
        resource_type: ConfigResourceType,
        name: &str,
        changes: &[(String, Option<String>)],
    ) -> Result<(), AdminError> {
        let config = |(key, value): &(String, Option<String>)| alterable_config(key, value.as_deref());
        self.send_config_changes(resource_type, name, changes.iter().map(config).collect()).await
    }

    pub(super) async fn send_config_changes(
        &mut self,
        resource_type: ConfigResourceType,
        name: &str,
        changes: Vec<AlterableConfig>,
    ) -> Result<(), AdminError> {
        let resource = message!(AlterConfigsResource {
            resource_type: resource_type as i8,
            resource_name: name.into(),
            configs: changes,
        });
        let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
        let response = self.send_to_node(resource_type.node_id(name), &request).await?;
        let result = response.responses.first().ok_or_else(|| AdminError::NotAnswered(resource_type.subject(name)))?;
        check(result.error_code, result.error_message.as_deref(), || resource_type.subject(name))
    }
}
