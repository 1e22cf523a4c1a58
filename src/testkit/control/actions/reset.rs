//! Resets the committed offsets of a stopped group in one topic.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use streamkeeper_base::types::{CollectMap, Offset, TimestampMs, TopicPartition};
use streamkeeper_console::call::Call;
use streamkeeper_http::responses::{HttpError, HttpResult, ok};
use streamkeeper_log::{PartitionLog, ReadError};

use crate::control::fixtures::groups::{self, commit_all};
use crate::control::fixtures::{check_partition, find_topic};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ResetBody {
    group: String,
    topic: String,
    /// The default is all partitions.
    partition: Option<i32>,
    to: Target,
    /// Only returns the changes.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Target {
    Earliest,
    Latest,
    /// It must be within the log of each partition.
    Offset(u64),
    /// The first record at or after this time, or the end of the log.
    Time(u64),
    /// The offset of each partition in a preview. Other partitions keep theirs.
    Previewed(BTreeMap<i32, u64>),
}

/// What a reset does to one partition.
#[derive(Serialize)]
struct Change {
    partition: i32,
    /// `None` if the group has not committed an offset.
    old: Option<i64>,
    new: i64,
    /// The log end offset.
    end: i64,
}

/// Returns the change of each partition.
pub(crate) async fn offsets(call: &Call<'_>) -> HttpResult {
    let handle = &call.running()?.handle;
    let body: ResetBody = call.body.parse()?;
    let positions = groups::offsets(handle, &body.group).await?.into_iter().filter(|it| it.topic == body.topic);
    let committed = positions.map(|position| (position.partition, position.committed)).collect_map();
    let topic = find_topic(handle, &body.topic)?;
    let partitions = match body.partition {
        Some(partition) => {
            check_partition(&topic.name, topic.partition_count, partition).map_err(HttpError::bad_request)?;
            partition..partition + 1
        }
        None => 0..topic.partition_count,
    };

    let unreadable = |error: ReadError| HttpError::internal(format!("cannot read the log: {error}"));
    let mut changes = Vec::new();
    for partition in partitions {
        let log = handle.logs().get(TopicPartition { topic_id: topic.id, partition });
        let bounds = log.as_ref().map(|log| log.bounds());
        let (start, end) = bounds.map_or((0, 0), |bounds| (bounds.log_start.0, bounds.high_watermark.0));
        let Some(new) = body.to.resolve(partition, log.as_deref(), start, end).map_err(unreadable)? else { continue };
        if !(start..=end).contains(&new) {
            return Err(HttpError::bad_request(format!(
                "offset {new} is outside partition {partition} of {}, which starts at {start} and ends at {end}",
                body.topic
            )));
        }
        changes.push(Change { partition, old: committed.get(&partition).copied().flatten(), new, end });
    }

    if !body.dry_run {
        let offsets: Vec<_> = changes.iter().map(|change| (change.partition, change.new)).collect();
        commit_all(handle, &body.group, &body.topic, &offsets).await?;
    }
    Ok(ok(&json!({ "changes": changes })))
}

impl Target {
    /// `log` is `None` if the partition has never had a record.
    fn resolve(
        &self,
        partition: i32,
        log: Option<&PartitionLog>,
        start: i64,
        end: i64,
    ) -> Result<Option<i64>, ReadError> {
        let signed = |number: &u64| i64::try_from(*number).unwrap_or(i64::MAX);
        Ok(Some(match (self, log) {
            (Self::Previewed(offsets), _) => return Ok(offsets.get(&partition).map(signed)),
            (Self::Earliest, _) => start,
            (Self::Latest, _) | (Self::Time(_), None) => end,
            (Self::Offset(offset), _) => signed(offset),
            (Self::Time(ms), Some(log)) => {
                let found = log.offset_for_timestamp(TimestampMs(signed(ms)), Offset(end))?;
                found.map_or(end, |found| found.offset.0)
            }
        }))
    }
}
