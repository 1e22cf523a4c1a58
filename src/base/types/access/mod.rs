//! Access control types: principals, ACLs, SCRAM credentials and client quotas.

mod acl;
mod acl_index;
mod authorizer;
mod quota;
mod scram;

use std::fmt;
use std::sync::Arc;

pub use acl::{Acl, CLUSTER_NAME, IpRange, Operation, PatternType, Permission, ResourceType, WILDCARD};
pub use acl_index::Acls;
pub use authorizer::Authorizer;
pub use quota::{EntityName, Quota, QuotaEntity, QuotaValues};
pub use scram::{ScramCredential, ScramCredentials, ScramMechanism};

use super::{Lsn, PersistentMap};

const USER: &str = "User:";

/// A client's identity as ACLs name it, such as `User:alice`. An unauthenticated client is `User:ANONYMOUS`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Principal(Arc<str>);

impl Principal {
    pub fn user(name: &str) -> Self {
        Self(format!("{USER}{name}").into())
    }

    /// The name without the `User:` prefix.
    pub fn name(&self) -> &str {
        self.0.strip_prefix(USER).unwrap_or(&self.0)
    }

    /// The full principal, including its type.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Default for Principal {
    fn default() -> Self {
        Self::user("ANONYMOUS")
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

/// An immutable snapshot of the access control state. Like the metadata image, it is visible outside the sequencer only
/// once it is durable.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AccessImage {
    /// The LSN of the last change included.
    pub lsn: Lsn,
    pub acls: Acls,
    /// SCRAM credentials by user name.
    pub users: PersistentMap<Arc<str>, ScramCredentials>,
    /// The users that were deleted and not created again. A startup does not create them.
    pub deleted_users: PersistentMap<Arc<str>, ()>,
    pub quotas: PersistentMap<QuotaEntity, QuotaValues>,
}

impl AccessImage {
    /// The credential against which a user is authenticated.
    pub fn credential(&self, user: &str, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.users.get(user)?.get(&mechanism)
    }
}
