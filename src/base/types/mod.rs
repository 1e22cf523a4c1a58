//! Types shared by all modules: ids, numeric newtypes, protocol error codes and the metadata image.
//!
//! This module imports nothing from the rest of the crate, and has only the logic needed to keep its
//! values valid.

pub mod access;
pub mod base64;
mod checks;
mod collect;
pub mod duration;
mod error_code;
mod expiry_time;
pub mod float;
pub mod holds;
mod ids;
mod metadata_image;
mod numbers;
pub mod opaque;
mod persistent;
pub mod printable;
#[cfg(any(test, feature = "test-support"))]
mod property;
mod rng;
#[cfg(any(test, feature = "test-support"))]
pub mod seeds;
mod share;
pub mod topic_names;
pub mod units;

pub use access::{AccessImage, Authorizer, Principal, ScramCredential, ScramMechanism};
pub use checks::{IS_CHECKED_BUILD, IS_UNOPTIMIZED};
pub use collect::{CollectMap, group_adjacent};
pub use error_code::ErrorCode;
#[doc(hidden)]
pub use expiry_time::{ExpiryTime, SKIPS_MAX, Skip};
pub use ids::{ClusterId, GroupId, InstanceId, MemberId, ProcessId, TopicId, TopicName, TransactionalId};
pub use metadata_image::{LEADER_EPOCH_MIN, MetadataImage, TopicImage};
pub use numbers::{Lsn, Offset, ProducerEpoch, ProducerId, TimestampMs};
pub use persistent::PersistentMap;
pub use rng::{Rng, random_seed};
pub use share::{ShareMeters, ShareProgress};

/// A partition of a topic. It uses the topic id, so a re-created topic with the same name is a different topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct TopicPartition {
    /// The topic id.
    pub topic_id: TopicId,
    /// The zero-based partition index.
    pub partition: i32,
}
