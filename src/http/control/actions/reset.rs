//! Resets the committed offsets of a stopped group in one topic.

use serde::Deserialize;
use serde_json::json;

use crate::http::call::Call;
use crate::http::control::fixtures::groups::commit_all;
use crate::http::control::fixtures::{check_partition, find_topic};
use crate::http::explain::find_group;
use crate::http::responses::{HttpError, HttpResult, ok};
use crate::storage::log::{PartitionLog, ReadError};
use crate::types::{TimestampMs, TopicPartition};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResetBody {
    group: String,
    topic: String,
    /// The default is all partitions.
    partition: Option<i32>,
    to: Target,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Target {
    Earliest,
    Latest,
    /// As in Kafka's tool, an offset outside the log selects the nearer end.
    Offset(u64),
    /// The first record at or after this time, or the end of the log.
    Time(u64),
}

/// Returns the new offsets, each with its partition.
pub(in crate::http) async fn offsets(call: &Call<'_>) -> HttpResult {
    let handle = &call.running()?.handle;
    let body: ResetBody = call.body.parse()?;
    find_group(handle, &body.group).await?;
    let topic = find_topic(handle, &body.topic)?;
    let partitions = match body.partition {
        Some(partition) => {
            check_partition(&topic, partition).map_err(HttpError::bad_request)?;
            partition..partition + 1
        }
        None => 0..topic.partition_count,
    };

    let unreadable = |error: ReadError| HttpError::internal(format!("cannot read the log: {error}"));
    let mut offsets = Vec::new();
    for partition in partitions {
        let offset = match handle.logs().get(TopicPartition { topic_id: topic.id, partition }) {
            Some(log) => body.to.resolve(&log).map_err(unreadable)?,
            None => 0,
        };
        offsets.push((partition, offset));
    }

    commit_all(handle, &body.group, &body.topic, &offsets).await?;
    Ok(ok(&json!({ "offsets": offsets })))
}

impl Target {
    fn resolve(self, log: &PartitionLog) -> Result<i64, ReadError> {
        let signed = |number| i64::try_from(number).unwrap_or(i64::MAX);
        let bounds = log.bounds();
        let start = bounds.log_start;
        let end = bounds.high_watermark;
        Ok(match self {
            Self::Earliest => start.0,
            Self::Latest => end.0,
            Self::Offset(offset) => signed(offset).max(start.0).min(end.0),
            Self::Time(ms) => {
                let found = log.offset_for_timestamp(TimestampMs(signed(ms)), end)?;
                found.map_or(end.0, |found| found.offset.0)
            }
        })
    }
}
