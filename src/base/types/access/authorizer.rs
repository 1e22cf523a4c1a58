//! ACL evaluation for one client, with the rules of Kafka's `StandardAuthorizer`.

use std::net::IpAddr;
use std::sync::Arc;

use super::{
    AccessImage, Acl, CLUSTER_NAME, IpRange, Operation, PatternType, Permission, Principal, ResourceType, WILDCARD,
};
use crate::types::Lsn;

const EVERY_USER: &str = "User:*";

/// Authorizes the operations of one principal and address against the ACLs in effect when the request arrived.
///
/// The default value allows everything. It is used for super users, for the broker itself, and when authorization is
/// disabled.
#[derive(Clone, Debug, Default)]
pub struct Authorizer(Option<Arc<AclContext>>);

#[derive(Debug)]
struct AclContext {
    access: Arc<AccessImage>,
    principal: Principal,
    address: Option<IpAddr>,
    /// `allow.everyone.if.no.acl.found`
    allows_without_acls: bool,
}

impl Authorizer {
    /// Creates an authorizer for a principal that is not a super user.
    pub fn with_acls(
        access: Arc<AccessImage>,
        principal: Principal,
        address: Option<IpAddr>,
        allows_without_acls: bool,
    ) -> Self {
        Self(Some(Arc::new(AclContext { access, principal, address, allows_without_acls })))
    }

    /// The LSN of the ACLs in use, or `None` if everything is allowed.
    pub fn acl_lsn(&self) -> Option<Lsn> {
        self.0.as_ref().map(|context| context.access.lsn)
    }

    /// Whether the operation is allowed on a resource. A deny ACL overrides all allow ACLs.
    pub fn allows(&self, operation: Operation, resource_type: ResourceType, name: &str) -> bool {
        let Some(context) = &self.0 else { return true };
        let mut has_acls = false;
        let mut is_allowed = false;
        for pattern in context.access.acls.for_resource(resource_type, name) {
            has_acls = true;
            for principal in context.principal_names() {
                for acl in pattern.for_principal(principal) {
                    if !covers(acl, operation) || !context.matches_host(&acl.host) {
                        continue;
                    }
                    match acl.permission_type {
                        Permission::Deny => return false,
                        Permission::Allow => is_allowed = true,
                    }
                }
            }
        }
        if has_acls { is_allowed } else { context.allows_without_acls }
    }

    pub fn allows_on_cluster(&self, operation: Operation) -> bool {
        self.allows(operation, ResourceType::Cluster, CLUSTER_NAME)
    }

    /// Whether the client may learn that this topic exists.
    pub fn can_describe_topic(&self, name: &str) -> bool {
        self.allows(Operation::Describe, ResourceType::Topic, name)
    }

    pub fn can_create_topic(&self, name: &str) -> bool {
        self.allows_on_cluster(Operation::Create) || self.allows(Operation::Create, ResourceType::Topic, name)
    }

    /// Whether the client may write to at least one topic name, whether or not that topic exists (KIP-679).
    pub fn can_write_any_topic(&self) -> bool {
        let Some(context) = &self.0 else { return true };
        let may_write = |name: &str| self.allows(Operation::Write, ResourceType::Topic, name);
        // Test a prefix by appending a zero byte, which no topic name contains. The resulting name is matched only by
        // ACLs that cover every name with this prefix.
        let may_write_under = |prefix: &str| may_write(&format!("{prefix}\0"));
        if may_write_under("") {
            return true;
        }

        let principals = context.principal_names().into_iter();
        let mut principal_acls = principals.flat_map(|principal| context.access.acls.for_principal(principal));
        principal_acls.any(|acl| match acl.pattern_type {
            PatternType::Literal => may_write(&acl.resource_name),
            PatternType::Prefixed => may_write_under(&acl.resource_name),
        })
    }

    /// Clears the bits of denied operations in an authorized operations field (KIP-430). A field that the client did
    /// not request stays unchanged: it has only the sign bit set, which belongs to no operation.
    pub fn mask_operations(&self, operations: &mut i32, resource_type: ResourceType, name: &str) {
        for operation in (0..=Operation::TwoPhaseCommit.code()).filter_map(Operation::from_code) {
            let bit = 1 << operation.code();
            if *operations & bit != 0 && !self.allows(operation, resource_type, name) {
                *operations &= !bit;
            }
        }
    }
}

impl AclContext {
    /// The principal names in ACLs that match this client.
    fn principal_names(&self) -> [&str; 2] {
        [self.principal.as_str(), EVERY_USER]
    }

    fn matches_host(&self, host: &str) -> bool {
        if host == WILDCARD {
            return true;
        }
        let Some(address) = self.address else { return false };
        IpRange::parse(host).is_some_and(|hosts| hosts.contains(address))
    }
}

/// Whether an ACL applies to an operation. Permission to use or change a resource implies permission to describe it. A
/// denial implies nothing.
fn covers(acl: &Acl, operation: Operation) -> bool {
    if acl.operation == Operation::All {
        return true;
    }
    let implied = match acl.operation {
        Operation::Read | Operation::Write | Operation::Delete | Operation::Alter => Operation::Describe,
        Operation::AlterConfigs => Operation::DescribeConfigs,
        other => other,
    };
    operation == acl.operation || (operation == implied && acl.permission_type == Permission::Allow)
}
