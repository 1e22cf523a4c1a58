//! Describes, creates and deletes ACLs.
//!
//! The types hold wire codes, so that an ACL is listed even if it has a code that this client does not know.

use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::create_acls_request::AclCreation;
use streamkeeper_protocol::messages::delete_acls_request::DeleteAclsFilter;
use streamkeeper_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};

use super::error::{Subject, check};
use super::{Admin, AdminError};

/// The resources that an ACL applies to. Kafka's counterpart is `ResourcePattern`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct ResourcePattern {
    pub resource_type: i8,
    pub name: String,
    pub pattern_type: i8,
}

/// The operation that an ACL allows or denies, and to whom. Kafka's counterpart is `AccessControlEntry`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub struct AclEntry {
    pub principal: String,
    pub host: String,
    pub operation: i8,
    pub permission: i8,
}

/// Selects ACLs. A part that is `None` matches every ACL.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub struct AclFilter<'a> {
    pub resource: Option<&'a ResourcePattern>,
    pub entry: Option<&'a AclEntry>,
}

impl AclFilter<'_> {
    /// The code that matches any value of a field.
    pub const ANY: i8 = 1;
    /// The pattern type that selects every pattern that applies to the named resource.
    pub const MATCH: i8 = 2;

    fn to_wire(self) -> DeleteAclsFilter {
        let Self { resource, entry } = self;
        message!(DeleteAclsFilter {
            resource_type_filter: resource.map_or(Self::ANY, |resource| resource.resource_type),
            resource_name_filter: resource.map(|resource| resource.name.as_str().into()),
            pattern_type_filter: resource.map_or(Self::ANY, |resource| resource.pattern_type),
            principal_filter: entry.map(|entry| entry.principal.as_str().into()),
            host_filter: entry.map(|entry| entry.host.as_str().into()),
            operation: entry.map_or(Self::ANY, |entry| entry.operation),
            permission_type: entry.map_or(Self::ANY, |entry| entry.permission),
        })
    }
}

/// Reads a `ResourcePattern` and an `AclEntry` from a response. This is a macro because the `DescribeAcls` and
/// `DeleteAcls` responses have the same fields but different types.
macro_rules! read_acl {
    ($resource:expr, $entry:expr) => {
        (
            ResourcePattern {
                resource_type: $resource.resource_type,
                name: $resource.resource_name.to_string(),
                pattern_type: $resource.pattern_type,
            },
            AclEntry {
                principal: $entry.principal.to_string(),
                host: $entry.host.to_string(),
                operation: $entry.operation,
                permission: $entry.permission_type,
            },
        )
    };
}

#[doc(hidden)]
pub fn acl_creation(resource: &ResourcePattern, entry: &AclEntry) -> AclCreation {
    message!(AclCreation {
        resource_type: resource.resource_type,
        resource_name: resource.name.as_str().into(),
        resource_pattern_type: resource.pattern_type,
        principal: entry.principal.as_str().into(),
        host: entry.host.as_str().into(),
        operation: entry.operation,
        permission_type: entry.permission,
    })
}

impl Admin {
    /// Returns the ACLs on the resources that match `resource`, or all ACLs.
    #[doc(hidden)]
    pub async fn describe_acls(
        &mut self,
        resource: Option<&ResourcePattern>,
    ) -> Result<Vec<(ResourcePattern, AclEntry)>, AdminError> {
        let filter = AclFilter { resource, entry: None }.to_wire();
        let request = message!(DescribeAclsRequest {
            resource_type_filter: filter.resource_type_filter,
            resource_name_filter: filter.resource_name_filter,
            pattern_type_filter: filter.pattern_type_filter,
            principal_filter: filter.principal_filter,
            host_filter: filter.host_filter,
            operation: filter.operation,
            permission_type: filter.permission_type,
        });
        let response = self.send_to_any(&request).await?;
        check(response.error_code, response.error_message.as_deref(), || Subject::Request("DescribeAcls"))?;

        let mut acls = Vec::new();
        for resource in &response.resources {
            acls.extend(resource.acls.iter().map(|acl| read_acl!(resource, acl)));
        }
        Ok(acls)
    }

    /// Creates ACLs on one resource pattern. Returns the result of each.
    #[doc(hidden)]
    pub async fn create_acls(
        &mut self,
        resource: &ResourcePattern,
        entries: &[&AclEntry],
    ) -> Result<Vec<Result<(), AdminError>>, AdminError> {
        let creation = |entry: &&AclEntry| acl_creation(resource, entry);
        let request = message!(CreateAclsRequest { creations: entries.iter().map(creation).collect() });
        let results = self.send_to_any(&request).await?.results;
        let subject = || Subject::Request("CreateAcls");
        if results.len() < entries.len() {
            return Err(AdminError::NotAnswered(subject()));
        }
        Ok(results.iter().map(|result| check(result.error_code, result.error_message.as_deref(), subject)).collect())
    }

    /// Deletes the ACLs that match any of the filters, and returns them.
    #[doc(hidden)]
    pub async fn delete_acls(
        &mut self,
        filters: &[AclFilter<'_>],
    ) -> Result<Vec<(ResourcePattern, AclEntry)>, AdminError> {
        let request = message!(DeleteAclsRequest { filters: filters.iter().map(|filter| filter.to_wire()).collect() });
        let results = self.send_to_any(&request).await?.filter_results;
        let subject = || Subject::Request("DeleteAcls");
        if results.len() < filters.len() {
            return Err(AdminError::NotAnswered(subject()));
        }
        let mut deleted = Vec::new();
        for result in results {
            check(result.error_code, result.error_message.as_deref(), subject)?;
            for acl in result.matching_acls {
                check(acl.error_code, acl.error_message.as_deref(), subject)?;
                deleted.push(read_acl!(acl, acl));
            }
        }
        Ok(deleted)
    }
}
