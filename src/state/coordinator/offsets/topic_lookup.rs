//! Resolves a request's topics in the metadata image. From version 10, `OffsetCommit` and `OffsetFetch` identify topics
//! by id only. Earlier versions and `OffsetDelete` use names.

use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicId, TopicImage};
use streamkeeper_protocol::StrBytes;
use streamkeeper_protocol::versions::OFFSET_IDS_SINCE;

/// How a request identifies its topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TopicLookup {
    ByName,
    ById,
}

impl TopicLookup {
    /// The lookup used by this version of `OffsetCommit` and `OffsetFetch`.
    pub(super) fn for_version(version: i16) -> Self {
        if version >= OFFSET_IDS_SINCE { Self::ById } else { Self::ByName }
    }

    /// Returns the topic, or the error code to report for each of its partitions.
    pub(super) fn find<'a>(
        self,
        image: &'a MetadataImage,
        name: &StrBytes,
        id: TopicId,
    ) -> Result<&'a Arc<TopicImage>, ErrorCode> {
        match self {
            Self::ByName => image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition),
            Self::ById => image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId),
        }
    }
}

/// Checks that the partition exists.
pub(super) fn check_partition(topic: &TopicImage, partition: i32) -> Result<(), ErrorCode> {
    if (0..topic.partition_count).contains(&partition) { Ok(()) } else { Err(ErrorCode::UnknownTopicOrPartition) }
}
