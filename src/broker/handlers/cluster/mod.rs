//! Cluster and config admin APIs that change nothing. They are served from the metadata image and bypass the runtime.

pub(crate) mod discovery;
pub(crate) mod replicas;
#[cfg(test)]
mod tests;

use streamkeeper_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, DescribeClusterRequest,
    DescribeClusterResponse, DescribeConfigsRequest, DescribeConfigsResponse, DescribeQuorumRequest,
    DescribeQuorumResponse, ElectLeadersRequest, ElectLeadersResponse, ListConfigResourcesRequest,
    ListConfigResourcesResponse,
};
use streamkeeper_state::metadata;

use crate::context::Context;

pub(crate) fn describe_configs(context: &Context, request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
    let handle = context.handle();
    metadata::describe_configs(&handle.image(), handle.config(), request, context.version)
}

pub(crate) fn list_config_resources(
    context: &Context,
    request: &ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let handle = context.handle();
    metadata::list_config_resources(&handle.image(), handle.config(), request, context.version)
}

pub(crate) fn describe_cluster(context: &Context, request: &DescribeClusterRequest) -> DescribeClusterResponse {
    let handle = context.handle();
    let endpoint = &context.endpoint;
    discovery::describe_cluster(&handle.image(), handle.config(), (&*endpoint.host, endpoint.port), request)
}

pub(crate) fn alter_partition_reassignments(
    context: &Context,
    request: &AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    replicas::alter_partition_reassignments(&context.handle().image(), request)
}

pub(crate) fn elect_leaders(context: &Context, request: &ElectLeadersRequest) -> ElectLeadersResponse {
    replicas::elect_leaders(&context.handle().image(), request, context.version)
}

pub(crate) fn describe_quorum(context: &Context, request: &DescribeQuorumRequest) -> DescribeQuorumResponse {
    let handle = context.handle();
    let endpoint = &context.endpoint;
    let address = (&*endpoint.host, endpoint.port);
    replicas::describe_quorum(&handle.image(), address, handle.wall(), request, context.version)
}
