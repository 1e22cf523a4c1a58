//! `DescribeLogDirs` and `AlterReplicaLogDirs` (KIP-113): partition sizes and disk space of the broker's single log
//! directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicImage, TopicPartition};
use streamkeeper_log::Logs;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use streamkeeper_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use streamkeeper_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use streamkeeper_protocol::messages::{
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse, DescribeLogDirsRequest, DescribeLogDirsResponse,
};
use streamkeeper_protocol::{ResponseMeter, TooLarge, message};
use streamkeeper_storage::disk::volume;

use super::topics::{self, TopicRef};
use crate::context::Context;

pub(crate) fn describe(context: &Context, request: DescribeLogDirsRequest) -> Work<DescribeLogDirsResponse> {
    let shared = Arc::clone(&context.shared);
    let image = context.handle().image();
    let logs = Arc::clone(context.handle().logs());
    let mut meter = ResponseMeter::new(context.handle().config().listing_bytes_max());
    Work::running(async move {
        let build = move || build_response(&image, &logs, request.topics.as_deref(), &mut meter);
        match shared.read_pool.run(build).await {
            Some(response) => Outcome::Response(response),
            None => Outcome::Close("describing the log directory failed"),
        }
    })
}

/// Handles `AlterReplicaLogDirs`. As in Kafka with one log directory, the only valid destination is the current
/// directory.
pub(crate) fn alter(context: &Context, request: &AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    let image = context.handle().image();
    let log_dir = path_of(context.handle().logs());
    let mut results = Vec::new();
    for dir in &request.dirs {
        let is_log_dir = Path::new(&*dir.path) == Path::new(&log_dir);
        for topic in &dir.topics {
            let topic_lookup = if is_log_dir {
                topics::find(&image, TopicRef::Name(&topic.name))
            } else {
                Err(ErrorCode::LogDirNotFound)
            };
            let partitions = topic.partitions.iter().map(|index| {
                let error = topic_lookup.and_then(|topic| topics::partition_of(topic, *index)).err();
                let code = error.unwrap_or(ErrorCode::None).code();
                message!(AlterReplicaLogDirPartitionResult { partition_index: *index, error_code: code })
            });
            results.push(message!(AlterReplicaLogDirTopicResult {
                topic_name: topic.name.clone(),
                partitions: partitions.collect(),
            }));
        }
    }
    message!(AlterReplicaLogDirsResponse { results: results })
}

/// The log directory's path as reported to clients.
fn path_of(logs: &Logs) -> String {
    let absolute = std::path::absolute(logs.dir());
    let path = absolute.as_deref().unwrap_or(logs.dir());
    path.to_string_lossy().into_owned()
}

fn build_response(
    image: &MetadataImage,
    logs: &Logs,
    requested: Option<&[DescribableLogDirTopic]>,
    meter: &mut ResponseMeter,
) -> DescribeLogDirsResponse {
    let topics = match requested {
        None => meter.collect(image.topics.values().map(|topic| describe_topic(logs, topic, 0..topic.partition_count))),
        Some(requested) => meter.collect(describe_requested(image, logs, requested)),
    };
    let error = if topics.is_ok() { ErrorCode::None } else { TooLarge::CODE };
    let (total_bytes, usable_bytes) = disk_space(logs.dir());
    let result = message!(DescribeLogDirsResult {
        log_dir: path_of(logs).into(),
        error_code: error.code(),
        topics: topics.unwrap_or_default(),
        total_bytes: total_bytes,
        usable_bytes: usable_bytes,
    });
    message!(DescribeLogDirsResponse { results: vec![result] })
}

/// Describes the requested partitions that exist, each once.
fn describe_requested(
    image: &MetadataImage,
    logs: &Logs,
    requested: &[DescribableLogDirTopic],
) -> impl Iterator<Item = DescribeLogDirsTopic> {
    let mut partitions = BTreeMap::<&str, BTreeSet<i32>>::new();
    for topic in requested {
        partitions.entry(&topic.topic).or_default().extend(&topic.partitions);
    }
    partitions.into_iter().filter_map(move |(name, indexes)| {
        let topic = image.topic(name)?;
        let existing_indexes = indexes.into_iter().filter(|index| (0..topic.partition_count).contains(index));
        let described = describe_topic(logs, topic, existing_indexes);
        if described.partitions.is_empty() { None } else { Some(described) }
    })
}

fn describe_topic(logs: &Logs, topic: &TopicImage, indexes: impl Iterator<Item = i32>) -> DescribeLogDirsTopic {
    let partitions = indexes.map(|partition| {
        let log = logs.get(TopicPartition { topic_id: topic.id, partition });
        let bytes = log.map_or(0, |log| log.size_bytes());
        message!(DescribeLogDirsPartition {
            partition_index: partition,
            partition_size: i64::try_from(bytes).unwrap_or(i64::MAX),
        })
    });
    message!(DescribeLogDirsTopic { name: topic.name.as_str().into(), partitions: partitions.collect() })
}

/// The disk's total and usable bytes, or -1 if unknown.
fn disk_space(dir: &Path) -> (i64, i64) {
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    match volume(dir) {
        Ok(volume) => (bytes(volume.total_bytes), bytes(volume.usable_bytes)),
        Err(error) => {
            tracing::warn!(%error, dir = %dir.display(), "failed to query disk space");
            (-1, -1)
        }
    }
}
