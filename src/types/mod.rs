//! Types shared by all modules: ids, numeric newtypes, protocol error codes and the metadata image.
//!
//! This is the lowest layer. It imports nothing from the rest of the crate, and has only the logic needed to keep its
//! values valid.

pub(crate) mod access;
pub(crate) mod base64;
mod checks;
mod collect;
pub(crate) mod duration;
mod error_code;
mod ids;
mod metadata_image;
mod numbers;
pub(crate) mod opaque;
mod persistent;
pub(crate) mod printable;
#[cfg(test)]
pub(crate) mod property;
mod rng;
#[cfg(test)]
pub(crate) mod seeds;
mod share;
pub(crate) mod topic_names;
pub(crate) mod units;

pub(crate) use access::{AccessImage, Authorizer, Principal, ScramCredential, ScramMechanism};
pub(crate) use checks::IS_CHECKED_BUILD;
pub(crate) use collect::{CollectMap, group_adjacent};
pub use error_code::ErrorCode;
pub use ids::{ClusterId, GroupId, InstanceId, MemberId, ProcessId, TopicId, TopicName, TransactionalId};
pub(crate) use metadata_image::{MetadataImage, TopicImage};
pub use numbers::{Lsn, Offset, ProducerEpoch, ProducerId, TimestampMs};
pub(crate) use persistent::PersistentMap;
pub(crate) use rng::Rng;
pub(crate) use share::ShareProgress;

/// A partition of a topic. It uses the topic id, so a re-created topic with the same name is a different topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct TopicPartition {
    /// The topic id.
    pub topic_id: TopicId,
    /// The zero-based partition index.
    pub partition: i32,
}
