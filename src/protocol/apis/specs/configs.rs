//! The specs of the APIs for configs and client quotas.

use super::lists::{entry_bytes, flat_list, whole_request};
use super::{Spec, Specified};
use crate::message;
use crate::messages::{
    AlterClientQuotasRequest, AlterConfigsRequest, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
    DescribeConfigsRequest, IncrementalAlterConfigsRequest, ListConfigResourcesRequest, alter_client_quotas_request,
    alter_client_quotas_response, alter_configs_response, describe_configs_response,
    incremental_alter_configs_response,
};
use crate::normalize::{dedup_by, leave_to_handler};
use crate::shape::shapes;

shapes! { describe_configs_request:
    DescribeConfigsRequest { resources, include_synonyms, include_documentation.since(3) }
    DescribeConfigsResource { resource_type, resource_name, configuration_keys }
}

impl Specified for DescribeConfigsRequest {
    const SPEC: Spec<Self> = flat_list! {
        resources => results,
        failed: |resource, code| message!(describe_configs_response::DescribeConfigsResult {
            error_code: code,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
        }),
        duplicates: |resources| dedup_by(resources, |resource| {
            (resource.resource_type, resource.resource_name.clone(), resource.configuration_keys.clone())
        }),
        select_by: [],
    };
}

shapes! { alter_configs_request:
    AlterConfigsRequest { resources, validate_only }
    AlterableConfig { name, value }
    AlterConfigsResource { resource_type, resource_name, configs }
}

impl Specified for AlterConfigsRequest {
    const SPEC: Spec<Self> = flat_list! {
        resources => responses,
        failed: |resource, code| message!(alter_configs_response::AlterConfigsResourceResponse {
            error_code: code,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
        }),
        duplicates: leave_to_handler,
        select_by: [],
    };
}

shapes! { incremental_alter_configs_request:
    IncrementalAlterConfigsRequest { resources, validate_only }
    AlterableConfig { name, config_operation, value }
    AlterConfigsResource { resource_type, resource_name, configs }
}

impl Specified for IncrementalAlterConfigsRequest {
    const SPEC: Spec<Self> = flat_list! {
        resources => responses,
        failed: |resource, code| message!(incremental_alter_configs_response::AlterConfigsResourceResponse {
            error_code: code,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
        }),
        duplicates: leave_to_handler,
        select_by: [],
    };
}

shapes! { list_config_resources_request:
    ListConfigResourcesRequest { resource_types.since(1) }
}

impl Specified for ListConfigResourcesRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_client_quotas_request:
    DescribeClientQuotasRequest { components, strict }
    ComponentData { entity_type, match_type, match_ }
}

impl Specified for DescribeClientQuotasRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, _, error| {
            message!(DescribeClientQuotasResponse { error_code: error.code(), entries: None })
        },
        ..whole_request!()
    };
}

shapes! { alter_client_quotas_request:
    AlterClientQuotasRequest { entries, validate_only }
    OpData { key, value, remove }
    EntityData { entity_type, entity_name }
    EntryData { entity, ops }
}

impl Specified for AlterClientQuotasRequest {
    const SPEC: Spec<Self> = Spec {
        entry_bytes: entry_bytes!(entries => entries, entries.entity => entries.entity),
        ..flat_list! {
            entries => entries,
            failed: failed_quota_entry,
            duplicates: leave_to_handler,
            select_by: [],
        }
    };
}

fn failed_quota_entry(
    entry: &alter_client_quotas_request::EntryData,
    code: i16,
) -> alter_client_quotas_response::EntryData {
    use alter_client_quotas_response::{EntityData, EntryData};
    let entity = entry.entity.iter().map(|entity| {
        message!(EntityData { entity_type: entity.entity_type.clone(), entity_name: entity.entity_name.clone() })
    });
    message!(EntryData { error_code: code, entity: entity.collect() })
}
