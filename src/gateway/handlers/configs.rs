//! `DescribeConfigs` and `IncrementalAlterConfigs`. The gateway stores the `streams.*` group configs, and the upstream
//! cluster stores all others.
//!
//! To authorize a client, the gateway sends a probe on the client's connection: a request for the same group's configs
//! that changes nothing. Before Kafka 4.0, the upstream cluster has no group configs and rejects that probe. The
//! gateway then probes the broker configs instead, so the client needs `DESCRIBE_CONFIGS` or `ALTER_CONFIGS` on the
//! `Cluster` resource.

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::ErrorCode;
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
/// Maximum number of groups in one `DescribeConfigs` request. Each group costs a request to the upstream cluster and
/// adds kilobytes to the response.
const DESCRIBED_GROUPS_MAX: usize = 10_000;

fn is_streams_config(key: &str) -> bool {
    GroupConfig::released_name(key).starts_with("streams.")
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
        for group in groups {
            upstream_request.resources = vec![group];
            let result = self.describe_group_configs(&upstream_request).await?;
            meter.count(&result).map_err(|TooLarge| RequestError::too_large(&mut meter))?;
            response.results.push(result);
        }
        Ok(Some(response.into()))
    }

    async fn describe_group_configs(
        &mut self,
        request: &DescribeConfigsRequest,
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
        local.configs.retain(|config| is_streams_config(&config.name));
        local.configs.extend(upstream.configs.into_iter().filter(|config| !is_streams_config(&config.name)));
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
        let groups: Vec<_> = upstream_request.resources.extract_if(.., has_streams_configs).collect();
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
        let input = |to| Input::Metadata(metadata::Input::IncrementalAlterConfigs(self.context(to, local_request)));
        let Response::IncrementalAlterConfigs(local) = self.gateway.coordinator.request(input).await? else {
            return Err(UNEXPECTED_REPLY.into());
        };
        response.responses.extend(local.responses);
        Ok(Some(response.into()))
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
