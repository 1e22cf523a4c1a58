//! `DescribeConfigs` and `IncrementalAlterConfigs`. The gateway stores a group's holds and `streams.*` configs, and the upstream
//! cluster stores all others. The cluster also gets the `streams.*` configs that it accepts, for when the application moves off
//! the gateway. It alone has the configs of its own running streams groups.
//!
//! To authorize a client, the gateway sends a probe on the client's connection: a request for the same group's configs
//! that changes nothing. Before Kafka 4.0, the upstream cluster has no group configs and rejects that probe. The
//! gateway then probes the broker configs instead, so the client needs `DESCRIBE_CONFIGS` or `ALTER_CONFIGS` on the
//! `Cluster` resource.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::admin::{ConfigResourceType, alterable_config};
use streamkeeper_node::Input;
use streamkeeper_protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper_protocol::messages::describe_configs_response::DescribeConfigsResult;
use streamkeeper_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use streamkeeper_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use streamkeeper_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use streamkeeper_protocol::{Response, ResponseMeter, StrBytes, TooLarge, message};
use streamkeeper_state::metadata;

use super::{HandlerResult, RequestError, Session, UNEXPECTED_REPLY, check_code};

const BROKER_RESOURCE: i8 = 4;
const GROUP_RESOURCE: i8 = 32;
/// The config source `DYNAMIC_GROUP_CONFIG`.
const GROUP_SOURCE: i8 = 8;
/// Maximum number of groups in one `DescribeConfigs` request. Each group costs a request to the upstream cluster and
/// adds kilobytes to the response.
const DESCRIBED_GROUPS_MAX: usize = 10_000;

fn is_streams_config(key: &str) -> bool {
    GroupConfig::released_name(key).starts_with("streams.") || key == streamkeeper_base::types::holds::HOLDS_CONFIG
}

/// Returns the request that sets a group's config, or deletes it.
fn change_of(group: &str, key: &str, value: Option<&str>) -> IncrementalAlterConfigsRequest {
    let configs = vec![alterable_config(key, value)];
    let resource =
        message!(AlterConfigsResource { resource_type: GROUP_RESOURCE, resource_name: group.into(), configs: configs });
    message!(IncrementalAlterConfigsRequest { resources: vec![resource] })
}

impl Session<'_> {
    pub(super) async fn describe_configs(&mut self, request: &DescribeConfigsRequest) -> HandlerResult {
        let mut upstream_request = request.clone();
        let groups: Vec<_> =
            upstream_request.resources.extract_if(.., |resource| resource.resource_type == GROUP_RESOURCE).collect();
        if groups.is_empty() {
            return Ok(None);
        }
        if groups.len() > DESCRIBED_GROUPS_MAX {
            return Err(ErrorCode::InvalidRequest.into());
        }

        let mut response = self.call_broker(&upstream_request, self.version).await?;
        // Confirm that this gateway is still the active one, because a fenced gateway would return stale values.
        self.gateway.coordinator.confirm_ownership().await?;
        let mut meter = ResponseMeter::new(self.gateway.coordinator.0.config().response_bytes_max());
        let ids: Vec<&str> = groups.iter().map(|group| group.resource_name.as_str()).collect();
        let native = self.gateway.native_groups(&ids).await?;
        for group in groups {
            let is_native = native.contains_key(group.resource_name.as_str());
            upstream_request.resources = vec![group];
            let result = self.describe_group_configs(&upstream_request, is_native).await?;
            meter.count(&result).map_err(|TooLarge| RequestError::too_large(&mut meter))?;
            response.results.push(result);
        }
        Ok(Some(response.into()))
    }

    async fn describe_group_configs(
        &mut self,
        request: &DescribeConfigsRequest,
        is_native: bool,
    ) -> Result<DescribeConfigsResult, ErrorCode> {
        let mut response = self.call_broker(request, self.version).await?;
        let mut upstream = response.results.pop().ok_or(UNEXPECTED_REPLY)?;
        if check_code(upstream.error_code) == Err(ErrorCode::InvalidRequest) {
            // The upstream cluster has no group configs, so the permission on its broker configs decides.
            let broker_configs = message!(DescribeConfigsResource { resource_type: BROKER_RESOURCE });
            let probe = message!(DescribeConfigsRequest { resources: vec![broker_configs] });
            let mut probe_response = self.call_broker(&probe, self.version).await?;
            let result = probe_response.results.pop().ok_or(UNEXPECTED_REPLY)?;
            upstream.error_code = result.error_code;
            upstream.error_message = result.error_message;
        }
        if upstream.error_code != 0 {
            return Ok(upstream);
        }

        let handle = &self.gateway.coordinator.0;
        let mut described = metadata::describe_configs(&handle.image(), handle.config(), request, self.version);
        let mut local = described.results.pop().ok_or(UNEXPECTED_REPLY)?;
        upstream.configs.retain(|config| is_native || !is_streams_config(&config.name));
        let is_upstream = |name| upstream.configs.iter().any(|config| config.name == name);
        local.configs.retain(|config| is_streams_config(&config.name) && !is_upstream(config.name.clone()));
        local.configs.extend(upstream.configs);
        Ok(local)
    }

    pub(super) async fn incremental_alter_configs(
        &mut self,
        request: &IncrementalAlterConfigsRequest,
    ) -> HandlerResult {
        let mut upstream_request = request.clone();
        let has_streams_configs = |resource: &mut AlterConfigsResource| {
            resource.resource_type == GROUP_RESOURCE
                && resource.configs.iter().any(|config| is_streams_config(&config.name))
        };
        let mut groups: Vec<_> = upstream_request.resources.extract_if(.., has_streams_configs).collect();
        let ids: Vec<&str> = groups.iter().map(|group| group.resource_name.as_str()).collect();
        let native = self.gateway.native_groups(&ids).await?;
        let runs_natively = |group: &mut AlterConfigsResource| {
            native.get(group.resource_name.as_str()).is_some_and(|native| !native.members.is_empty())
        };
        upstream_request.resources.extend(groups.extract_if(.., runs_natively));
        if groups.is_empty() {
            return Ok(None);
        }
        self.check_fits_journal()?;

        let mut response = self.call_broker(&upstream_request, self.version).await?;
        let mut local_request = message!(IncrementalAlterConfigsRequest { validate_only: request.validate_only });
        for group in groups {
            match self.authorize_alter(&group).await {
                Ok(()) => local_request.resources.push(group),
                Err(RequestError { code, message }) => {
                    response.responses.push(message!(AlterConfigsResourceResponse {
                        error_code: code.code(),
                        error_message: message.map(Into::into),
                        resource_type: GROUP_RESOURCE,
                        resource_name: group.resource_name,
                    }));
                }
            }
        }
        let results = self.alter_locally(local_request.clone()).await?;
        for (group, result) in local_request.resources.iter().zip(&results) {
            for config in group.configs.iter().filter(|_| result.error_code == 0 && !request.validate_only) {
                self.copy_upstream(&group.resource_name, &config.name).await;
            }
        }
        response.responses.extend(results);
        Ok(Some(response.into()))
    }

    async fn alter_locally(
        &self,
        request: IncrementalAlterConfigsRequest,
    ) -> Result<Vec<AlterConfigsResourceResponse>, ErrorCode> {
        let input = |to| Input::Metadata(metadata::Input::IncrementalAlterConfigs(self.context(to, request)));
        match self.gateway.coordinator.request(input).await? {
            Response::IncrementalAlterConfigs(response) => Ok(response.responses),
            _ => Err(UNEXPECTED_REPLY),
        }
    }

    /// Gives the upstream cluster the gateway's value of a config. If the cluster rejects it, no older value may stay there.
    async fn copy_upstream(&mut self, group: &str, key: &str) {
        let key = GroupConfig::released_name(key);
        if !key.starts_with("streams.") {
            return;
        }
        let image = self.gateway.coordinator.0.image();
        for value in image.group_config(group, key).map(Some).into_iter().chain([None]) {
            let altered = self.call_broker(&change_of(group, key, value), self.version).await;
            if altered.is_ok_and(|response| response.responses.iter().all(|result| result.error_code == 0)) {
                return;
            }
        }
    }

    /// Stores the `streams.*` configs that a group has in the upstream cluster.
    pub(super) async fn copy_native_configs(&self, group: &str) -> Result<(), ErrorCode> {
        let described =
            self.gateway.pool.get().await.admin.describe_configs(ConfigResourceType::Group, &[group.to_owned()]).await;
        let configs =
            described.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?.remove(group).ok_or(UNEXPECTED_REPLY)?;
        let configs = configs.unwrap_or_else(|error| {
            tracing::warn!(group_id = group, %error, "cannot copy the group's configs from the upstream cluster; set them on the gateway");
            Vec::new()
        });
        for config in configs.iter().filter(|it| it.config_source == GROUP_SOURCE && is_streams_config(&it.name)) {
            let results = self.alter_locally(change_of(group, &config.name, config.value.as_deref())).await?;
            if let Some(error) = results.iter().find_map(|result| result.error_message.as_deref()) {
                tracing::warn!(
                    group_id = group,
                    error,
                    "a config from the upstream cluster does not apply on the gateway"
                );
            }
        }
        Ok(())
    }

    async fn authorize_alter(&mut self, group: &AlterConfigsResource) -> Result<(), RequestError> {
        if let Some(other) = group.configs.iter().find(|config| !is_streams_config(&config.name)) {
            let message = format!(
                "{} is stored by the upstream cluster and streams.* by the gateway. Alter them in separate requests.",
                other.name
            );
            return Err(RequestError::with_message(ErrorCode::InvalidRequest, message));
        }
        let mut probed = self.probe_alter(GROUP_RESOURCE, group.resource_name.clone()).await;
        if probed == Err(ErrorCode::InvalidRequest) {
            // The upstream cluster has no group configs, so the permission on its broker configs decides.
            probed = self.probe_alter(BROKER_RESOURCE, StrBytes::default()).await;
        }
        probed.map_err(RequestError::from)
    }

    async fn probe_alter(&mut self, resource_type: i8, name: StrBytes) -> Result<(), ErrorCode> {
        let resource = message!(AlterConfigsResource { resource_type: resource_type, resource_name: name });
        let probe = message!(IncrementalAlterConfigsRequest { resources: vec![resource], validate_only: true });
        let mut response = self.call_broker(&probe, self.version).await?;
        let result = response.responses.pop().ok_or(UNEXPECTED_REPLY)?;
        check_code(result.error_code)
    }
}
