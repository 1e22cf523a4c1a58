//! `CreateAcls`, `DeleteAcls` and `DescribeAcls` (KIP-140, KIP-290).

use std::collections::BTreeSet;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_base::types::access::{
    Acl, Acls, CLUSTER_NAME, IpRange, Operation, PatternType, Permission, ResourceType, WILDCARD,
};
use streamkeeper_protocol::messages::create_acls_request::AclCreation;
use streamkeeper_protocol::messages::create_acls_response::AclCreationResult;
use streamkeeper_protocol::messages::delete_acls_request::DeleteAclsFilter;
use streamkeeper_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use streamkeeper_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use streamkeeper_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse,
};
use streamkeeper_protocol::{ErrorMessages, ResponseMeter, StrBytes, TooLarge, message};
use streamkeeper_state::Env;

use super::{AccessControl, ItemError, Record, bounded_name, check_change_count, error_fields};

/// The filter code that matches any value.
const ANY: i8 = 1;
/// The filter pattern type that selects all patterns matching the named resource.
const MATCH: i8 = 2;
/// Maximum number of ACLs that one `DeleteAcls` request may compare with its filters. Once it is exceeded, the
/// remaining filters are rejected. The comparisons run on the sequencer, so they delay other requests.
const COMPARISONS_MAX: usize = 10_000_000;

const NO_AUTHORIZER: &str = "No Authorizer is configured.";

/// The progress of one `DeleteAcls` request.
struct Deletion {
    /// The ids of the ACLs to delete.
    ids: BTreeSet<i64>,
    /// The number of matches. An ACL counts once for each filter that it matches.
    match_count: usize,
    comparisons: usize,
    meter: ResponseMeter,
}

impl AccessControl {
    pub(super) fn create_acls(
        &self,
        env: &Env,
        request: &CreateAclsRequest,
        records: &mut Vec<Record>,
    ) -> CreateAclsResponse {
        let mut new_acls = BTreeSet::new();
        let mut texts = ErrorMessages::new();
        let mut results = Vec::with_capacity(request.creations.len());
        for creation in &request.creations {
            let outcome = self.create_acl(env, request, creation, &mut new_acls);
            let (code, text) = error_fields(outcome.as_ref().err(), &mut texts);
            results.push(message!(AclCreationResult { error_code: code, error_message: text }));
        }

        for (id, acl) in (self.acls.next_id()..).zip(new_acls) {
            records.push(Record::Acl { id, value: Some(acl) });
        }
        message!(CreateAclsResponse { results: results })
    }

    /// Adds an ACL to `new_acls`, unless it exists already.
    fn create_acl(
        &self,
        env: &Env,
        request: &CreateAclsRequest,
        creation: &AclCreation,
        new_acls: &mut BTreeSet<Acl>,
    ) -> Result<(), ItemError> {
        check_enabled(&env.config, NO_AUTHORIZER)?;
        check_change_count(request.creations.len())?;
        let acl = validate_creation(creation)?;
        if self.acls.id_of(&acl).is_none() && !new_acls.contains(&acl) {
            self.check_capacity(env, "ACLs", self.acls.len(), new_acls.len())?;
            new_acls.insert(acl);
        }
        Ok(())
    }

    pub(super) fn delete_acls(
        &self,
        config: &Config,
        request: &DeleteAclsRequest,
        records: &mut Vec<Record>,
    ) -> DeleteAclsResponse {
        let mut deletion = Deletion {
            ids: BTreeSet::new(),
            match_count: 0,
            comparisons: 0,
            meter: ResponseMeter::new(config.response_bytes_max()),
        };
        let mut texts = ErrorMessages::new();
        let mut results = Vec::with_capacity(request.filters.len());
        for filter in &request.filters {
            let outcome = self.delete_matching(config, filter, &mut deletion);
            let (code, text) = error_fields(outcome.as_ref().err(), &mut texts);
            let matching = outcome.unwrap_or_default();
            results.push(message!(DeleteAclsFilterResult {
                error_code: code,
                error_message: text,
                matching_acls: matching,
            }));
        }

        records.extend(deletion.ids.into_iter().map(|id| Record::Acl { id, value: None }));
        message!(DeleteAclsResponse { filter_results: results })
    }

    /// Adds the ACLs that match a filter to `deletion`, and returns them.
    fn delete_matching(
        &self,
        config: &Config,
        filter: &DeleteAclsFilter,
        deletion: &mut Deletion,
    ) -> Result<Vec<DeleteAclsMatchingAcl>, ItemError> {
        check_enabled(config, NO_AUTHORIZER)?;
        if deletion.comparisons > COMPARISONS_MAX {
            return Err(ItemError::invalid(
                "Too many filters in one request; retry this filter in a separate request.",
            ));
        }
        let matches = find_matching(&self.image.acls, filter, &mut deletion.comparisons)?;
        check_change_count(deletion.match_count + matches.len())?;

        // If a filter's matches do not fit in the response, the filter fails and deletes nothing.
        let Ok(matching) = deletion.meter.collect(matches.iter().copied().map(to_matching_acl)) else {
            return Err(ItemError::too_large(&mut deletion.meter));
        };
        deletion.match_count += matches.len();
        deletion.ids.extend(matches.iter().filter_map(|acl| self.acls.id_of(acl)));
        Ok(matching)
    }
}

/// Returns the ACLs that match the request's filter, grouped by resource pattern.
pub fn describe_acls(acls: &Acls, config: &Config, request: DescribeAclsRequest) -> DescribeAclsResponse {
    let filter = message!(DeleteAclsFilter {
        resource_type_filter: request.resource_type_filter,
        resource_name_filter: request.resource_name_filter,
        pattern_type_filter: request.pattern_type_filter,
        principal_filter: request.principal_filter,
        host_filter: request.host_filter,
        operation: request.operation,
        permission_type: request.permission_type,
    });
    let resources = describe_matching(acls, config, &filter);
    let (code, text) = error_fields(resources.as_ref().err(), &mut ErrorMessages::new());
    message!(DescribeAclsResponse { error_code: code, error_message: text, resources: resources.unwrap_or_default() })
}

fn describe_matching(
    acls: &Acls,
    config: &Config,
    filter: &DeleteAclsFilter,
) -> Result<Vec<DescribeAclsResource>, ItemError> {
    check_enabled(config, "No Authorizer is configured on the broker")?;
    // The request has only one filter, so its comparisons need no limit.
    let mut comparisons = 0;
    let matches = find_matching(acls, filter, &mut comparisons)?;
    let resources = matches.chunk_by(|left, right| has_same_pattern(left, right)).filter_map(to_described_resource);
    let mut meter = ResponseMeter::new(config.listing_bytes_max());
    meter.collect(resources).map_err(|TooLarge| ItemError::too_large(&mut meter))
}

fn has_same_pattern(left: &Acl, right: &Acl) -> bool {
    left.resource_type == right.resource_type
        && left.pattern_type == right.pattern_type
        && left.resource_name == right.resource_name
}

fn check_enabled(config: &Config, text: &str) -> Result<(), ItemError> {
    if config.has_authorizer() { Ok(()) } else { Err(ItemError(ErrorCode::SecurityDisabled, text.to_owned())) }
}

fn parse_code<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, ItemError> {
    from_code(code).ok_or_else(|| ItemError::invalid(format!("Invalid {field} {code}")))
}

/// Returns `None` for the code that matches any value.
fn parse_filter_code<T>(field: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<Option<T>, ItemError> {
    if code == ANY {
        return Ok(None);
    }
    parse_code(field, code, from_code).map(Some)
}

fn validate_creation(creation: &AclCreation) -> Result<Acl, ItemError> {
    let acl = Acl {
        resource_type: parse_code("resource type", creation.resource_type, ResourceType::from_code)?,
        pattern_type: parse_code("pattern type", creation.resource_pattern_type, PatternType::from_code)?,
        resource_name: bounded_name("resource name", &creation.resource_name)?,
        principal: bounded_name("principal", &creation.principal)?,
        host: bounded_name("host", &creation.host)?,
        operation: parse_code("operation", creation.operation, Operation::from_code)?,
        permission_type: parse_code("permission type", creation.permission_type, Permission::from_code)?,
    };

    let Acl { resource_name, principal, host, .. } = &acl;
    if acl.resource_type == ResourceType::Cluster && **resource_name != *CLUSTER_NAME {
        return Err(ItemError::invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}")));
    }
    if resource_name.is_empty() {
        return Err(ItemError::invalid("Invalid empty resource name"));
    }
    if !principal.contains(':') {
        return Err(ItemError::invalid(format!("The principal `{principal}` has no type; use User:{principal}")));
    }
    let is_invalid_range = host.contains('/') && IpRange::parse(host).is_none();
    if host.is_empty() || is_invalid_range {
        let text = format!("The host `{host}` is not *, an address, or a range such as 10.0.0.0/8");
        return Err(ItemError::invalid(text));
    }
    Ok(acl)
}

/// A validated filter. A field that is `None` matches any value.
struct Filter<'a> {
    resource_type: Option<ResourceType>,
    pattern_type: Option<PatternType>,
    operation: Option<Operation>,
    permission: Option<Permission>,
    name: Option<&'a str>,
    principal: Option<&'a str>,
    host: Option<&'a str>,
}

impl<'a> Filter<'a> {
    fn parse(filter: &'a DeleteAclsFilter) -> Result<Self, ItemError> {
        let pattern_code = if filter.pattern_type_filter == MATCH { ANY } else { filter.pattern_type_filter };
        Ok(Self {
            pattern_type: parse_filter_code("pattern type", pattern_code, PatternType::from_code)?,
            resource_type: parse_filter_code("resource type", filter.resource_type_filter, ResourceType::from_code)?,
            operation: parse_filter_code("operation", filter.operation, Operation::from_code)?,
            permission: parse_filter_code("permission type", filter.permission_type, Permission::from_code)?,
            name: filter.resource_name_filter.as_deref(),
            principal: filter.principal_filter.as_deref(),
            host: filter.host_filter.as_deref(),
        })
    }

    fn matches(&self, acl: &Acl) -> bool {
        self.resource_type.is_none_or(|expected| expected == acl.resource_type)
            && self.pattern_type.is_none_or(|expected| expected == acl.pattern_type)
            && self.operation.is_none_or(|expected| expected == acl.operation)
            && self.permission.is_none_or(|expected| expected == acl.permission_type)
            && self.principal.is_none_or(|expected| expected == &*acl.principal)
            && self.host.is_none_or(|expected| expected == &*acl.host)
            && self.name.is_none_or(|name| applies_to(acl, name))
    }
}

/// Whether the ACL's resource pattern matches a resource with this name.
fn applies_to(acl: &Acl, name: &str) -> bool {
    let pattern = &*acl.resource_name;
    match acl.pattern_type {
        PatternType::Literal => pattern == name || pattern == WILDCARD,
        PatternType::Prefixed => name.starts_with(pattern),
    }
}

/// Returns the ACLs that match a filter, and adds the number of ACLs examined to `comparisons`.
fn find_matching<'a>(
    acls: &'a Acls,
    wire_filter: &'a DeleteAclsFilter,
    comparisons: &mut usize,
) -> Result<Vec<&'a Acl>, ItemError> {
    let is_by_match = wire_filter.pattern_type_filter == MATCH;
    let filter = Filter::parse(wire_filter)?;
    let Filter { name, principal, .. } = filter;
    // Look up the host in the index only if the filter also has a principal. A lookup by host alone would visit every
    // principal of a pattern without adding that work to `comparisons`. Without a principal, `examine` checks the host
    // instead, and it counts every ACL.
    let host = if principal.is_some() { filter.host } else { None };

    let mut matches = Vec::new();
    let examine = |acl: &'a Acl| {
        *comparisons += 1;
        if filter.matches(acl) {
            matches.push(acl);
        }
    };
    match (name, principal) {
        (Some(name), _) if is_by_match => {
            acls.matching(name).flat_map(|pattern| pattern.filter_by(principal, host)).for_each(examine);
        }
        (None, Some(principal)) => acls.for_principal(principal).for_each(examine),
        _ => acls.named(name).flat_map(|pattern| pattern.filter_by(principal, host)).for_each(examine),
    }
    matches.sort();
    Ok(matches)
}

fn to_matching_acl(acl: &Acl) -> DeleteAclsMatchingAcl {
    message!(DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.resource_type.code(),
        resource_name: StrBytes::from(&*acl.resource_name),
        pattern_type: acl.pattern_type.code(),
        principal: StrBytes::from(&*acl.principal),
        host: StrBytes::from(&*acl.host),
        operation: acl.operation.code(),
        permission_type: acl.permission_type.code(),
    })
}

fn to_described_resource(pattern_acls: &[&Acl]) -> Option<DescribeAclsResource> {
    let first = pattern_acls.first()?;
    let acls = pattern_acls.iter().map(|acl| {
        message!(AclDescription {
            principal: StrBytes::from(&*acl.principal),
            host: StrBytes::from(&*acl.host),
            operation: acl.operation.code(),
            permission_type: acl.permission_type.code(),
        })
    });
    Some(message!(DescribeAclsResource {
        resource_type: first.resource_type.code(),
        resource_name: StrBytes::from(&*first.resource_name),
        pattern_type: first.pattern_type.code(),
        acls: acls.collect(),
    }))
}
