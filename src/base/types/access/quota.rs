//! Client quota entities and quota types (KIP-546). These types are stored on disk.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The type of a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Quota {
    ProducerByteRate,
    ConsumerByteRate,
    RequestPercentage,
    ConnectionCreationRate,
}

impl Quota {
    pub fn from_key(key: &str) -> Option<Self> {
        let all =
            [Self::ProducerByteRate, Self::ConsumerByteRate, Self::RequestPercentage, Self::ConnectionCreationRate];
        all.into_iter().find(|quota| quota.key() == key)
    }

    /// The quota's config key in Kafka.
    pub const fn key(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }
}

/// The quotas of one entity. Each value is finite and positive.
pub type QuotaValues = BTreeMap<Quota, f64>;

/// A specific user, client id or IP address, or the default for those without their own quota.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EntityName {
    Default,
    Named(Arc<str>),
}

impl EntityName {
    /// The wire representation, in which `None` means the default entity.
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Default => None,
            Self::Named(name) => Some(name),
        }
    }
}

/// The entity that quotas apply to: a user, a client id, both, or an IP address.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct QuotaEntity {
    pub user: Option<EntityName>,
    pub client_id: Option<EntityName>,
    pub ip: Option<EntityName>,
}
