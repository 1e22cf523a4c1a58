//! ACL types. [`Acl`] is stored on disk, so new enum variants must be added at the end.

use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// As a literal resource name, this matches every resource of the ACL's type. As a host, it matches every host.
pub const WILDCARD: &str = "*";
/// The name of the only cluster resource.
pub const CLUSTER_NAME: &str = "kafka-cluster";

macro_rules! coded {
    ($($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal),+ })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $name {
            $($variant = $code,)+
        }

        impl $name {
            /// Converts from the wire code.
            pub const fn from_code(code: i8) -> Option<Self> {
                match code { $($code => Some(Self::$variant),)+ _ => None }
            }

            /// The wire code.
            pub const fn code(self) -> i8 {
                self as i8
            }
        }
    )+};
}

coded! {
    /// The type of resource that an ACL applies to.
    ResourceType { Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5, DelegationToken = 6, User = 7 }
    /// Whether an ACL matches a whole resource name or a prefix.
    PatternType { Literal = 3, Prefixed = 4 }
    /// An operation on a resource.
    Operation {
        All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8, ClusterAction = 9,
        DescribeConfigs = 10, AlterConfigs = 11, IdempotentWrite = 12, CreateTokens = 13, DescribeTokens = 14,
        TwoPhaseCommit = 15
    }
    /// Whether an ACL allows or denies the operation.
    Permission { Deny = 2, Allow = 3 }
}

/// An access control rule. Kafka's counterpart is `StandardAcl`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Acl {
    pub resource_type: ResourceType,
    pub pattern_type: PatternType,
    pub resource_name: Arc<str>,
    pub principal: Arc<str>,
    pub host: Arc<str>,
    pub operation: Operation,
    pub permission_type: Permission,
}

/// An IP address or a CIDR range such as `10.0.0.0/8`.
#[derive(Clone, Copy, Debug)]
pub struct IpRange {
    network: IpAddr,
    prefix_bits: u32,
}

impl IpRange {
    /// Returns `None` unless `text` is an IP address or a CIDR range. Host names are never resolved.
    pub fn parse(text: &str) -> Option<Self> {
        let (network, prefix) = match text.split_once('/') {
            Some((network, bits)) => (network, Some(bits)),
            None => (text, None),
        };
        let address: IpAddr = network.parse().ok()?;
        let network = address.to_canonical();
        let all_bits = if network.is_ipv4() { u32::BITS } else { u128::BITS };
        let prefix_bits = match prefix {
            Some(bits) => bits.parse().ok()?,
            None => all_bits,
        };
        (prefix_bits <= all_bits).then_some(Self { network, prefix_bits })
    }

    pub(super) fn contains(self, address: IpAddr) -> bool {
        let same_bits = match (self.network, address.to_canonical()) {
            (IpAddr::V4(network), IpAddr::V4(address)) => (network.to_bits() ^ address.to_bits()).leading_zeros(),
            (IpAddr::V6(network), IpAddr::V6(address)) => (network.to_bits() ^ address.to_bits()).leading_zeros(),
            _ => return false,
        };
        same_bits >= self.prefix_bits
    }
}
