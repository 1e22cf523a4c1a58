//! The records of the access control state machine. The values are stored on disk, so a released format must never
//! change.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use streamkeeper_base::types::access::{Acl, QuotaEntity, QuotaValues, ScramCredentials};

/// A change to one key. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// An ACL.
    Acl { id: i64, value: Option<Acl> },
    /// The credentials of a user. A deleted user keeps an empty set, so that a startup does not create it again.
    ScramCredentials { user: Arc<str>, value: Option<ScramCredentials> },
    /// The quotas of an entity.
    ClientQuota { id: i64, value: Option<ClientQuotaValue> },
}

/// The quotas of an entity.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientQuotaValue {
    pub entity: QuotaEntity,
    pub quotas: QuotaValues,
}

/// `Eq` holds although quotas are floats, because a quota is never NaN.
impl Eq for ClientQuotaValue {}
