//! Client quotas (KIP-546): whom they are set on, and on what. These types are written to disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// What a quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Quota {
    ProducerByteRate,
    ConsumerByteRate,
    RequestPercentage,
    ConnectionCreationRate,
}

impl Quota {
    /// The quota of this key.
    pub(crate) fn from_key(key: &str) -> Option<Self> {
        let all =
            [Self::ProducerByteRate, Self::ConsumerByteRate, Self::RequestPercentage, Self::ConnectionCreationRate];
        all.into_iter().find(|quota| quota.key() == key)
    }

    /// Kafka's name of it.
    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }
}

/// The quotas of one entity. Each is finite and above 0.
pub(crate) type QuotaValues = BTreeMap<Quota, f64>;

/// One user, client id or address, or each that has no quota of its own.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum EntityName {
    Default,
    Named(Arc<str>),
}

impl EntityName {
    /// As the wire has it.
    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Self::Default => None,
            Self::Named(name) => Some(name),
        }
    }
}

/// Whom quotas are set on: a user, a client id, both, or an address.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct QuotaEntity {
    pub(crate) user: Option<EntityName>,
    pub(crate) client_id: Option<EntityName>,
    pub(crate) ip: Option<EntityName>,
}
