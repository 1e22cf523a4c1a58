//! Checks the partitions of both clusters and runs the [`Search`] in each.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use streamkeeper_client::admin::{Admin, ConfigEntry, Isolation, TopicPartition, all};
use streamkeeper_client::records::earliest_and_latest_offsets;

use super::align::{Mismatch, Tail, Translation};
use super::search::{Search, Side, Step};
use super::{Clusters, on, scan};
use crate::ToolError;

/// See [`Search::margin`].
const MARGIN: u16 = 250;
pub(super) const OPEN_TRANSACTION: &str = "a transaction is still open on the source; wait until it ends or times out";

/// A source partition and its mirror.
#[derive(Clone, Debug)]
pub(super) struct Pair {
    pub(super) source: TopicPartition,
    pub(super) target: TopicPartition,
    /// The source's log start offset and last stable offset.
    pub(super) source_log: Range<i64>,
    /// Whether the source has records after its last stable offset.
    pub(super) has_open_transaction: bool,
    target_log: Range<i64>,
    is_compacted: bool,
}

impl Clusters<'_> {
    /// Looks up these source partitions and their mirrors.
    pub(super) async fn pairs(&mut self, partitions: &BTreeSet<TopicPartition>) -> Result<Vec<Pair>, ToolError> {
        let sources: Vec<TopicPartition> = partitions.iter().cloned().collect();
        let mirror =
            |source: &TopicPartition| TopicPartition::new(self.prefix.clone() + &source.topic, source.partition);
        let targets: Vec<TopicPartition> = sources.iter().map(mirror).collect();
        let compacted = compacted_topics(&mut self.target.admin, &targets).await.map_err(on(Side::Target))?;
        // Fetch the target's offsets first, so that its range has no copy of a record beyond the source's range.
        let target_logs = earliest_and_latest_offsets(&mut self.target.admin, &targets, Isolation::ReadCommitted).await;
        let target_logs = target_logs.map_err(ToolError::from).map_err(on(Side::Target))?;
        let unstable_logs =
            earliest_and_latest_offsets(&mut self.source.admin, &sources, Isolation::ReadUncommitted).await?;
        let source_logs =
            earliest_and_latest_offsets(&mut self.source.admin, &sources, Isolation::ReadCommitted).await?;

        let mut pairs = Vec::new();
        for (source, target) in sources.into_iter().zip(targets) {
            let source_log = log_of(&source_logs, &source)?;
            let unstable_log = log_of(&unstable_logs, &source)?;
            pairs.push(Pair {
                has_open_transaction: unstable_log.end > source_log.end,
                target_log: log_of(&target_logs, &target)?,
                is_compacted: compacted.contains(&target.topic),
                source_log,
                source,
                target,
            });
        }
        Ok(pairs)
    }

    /// Translates a source offset.
    pub(super) async fn translate(&mut self, pair: &Pair, committed: i64) -> Result<Translation, ToolError> {
        let Pair { source, target, source_log: Range { start, end }, .. } = pair;
        let failed = |reason: &str| Err(ToolError::failed(format!("partition {source}: {reason}")));
        if committed > *end && pair.has_open_transaction {
            return failed(OPEN_TRANSACTION);
        }
        if !(*start..=*end).contains(&committed) {
            return failed(&format!("offset {committed} is outside the source's offsets {start} to {end}"));
        }
        if *end == 0 {
            // The mirror had nothing to copy, so whatever the target has is from another producer and is unprocessed.
            let Range { start, end } = pair.target_log;
            return Ok(Translation {
                offset: start,
                repeated: usize::try_from(end - start).unwrap_or(0),
                ..Translation::default()
            });
        }

        let mut search = Search {
            source: Tail::new(pair.source_log.clone()),
            target: Tail::new(pair.target_log.clone()),
            committed,
            is_compacted: pair.is_compacted,
            margin: MARGIN,
            limit: self.scan_limit,
        };
        loop {
            match search.step() {
                Step::Read(side, offsets) => {
                    let (admin, partition) = match side {
                        Side::Source => (&mut self.source.admin, source),
                        Side::Target => (&mut self.target.admin, target),
                    };
                    let records = scan::fingerprints(admin, partition, offsets.clone()).await.map_err(on(side))?;
                    search.prepend(side, offsets.start, records);
                }
                Step::Found(translation) => return Ok(translation),
                Step::Failed(Mismatch::Behind) => {
                    return failed(&format!(
                        "the mirror has not caught up with offset {committed}, or its records differ or were deleted; wait for \
                         MirrorMaker if it lags"
                    ));
                }
                Step::Failed(Mismatch::Missing(offset)) => {
                    return failed(&format!(
                        "the target lacks the unprocessed record at offset {offset}; either the mirror has not caught \
                         up, or the target has deleted the record"
                    ));
                }
                Step::LimitReached => {
                    return failed(&format!(
                        "offset {committed} was not found within the last {} offsets of both clusters; wait for \
                         MirrorMaker, reduce the group's lag or raise --scan-limit",
                        self.scan_limit
                    ));
                }
            }
        }
    }
}

/// Returns a partition's range from the log start offsets and the end offsets.
fn log_of(logs: &[BTreeMap<TopicPartition, i64>; 2], partition: &TopicPartition) -> Result<Range<i64>, ToolError> {
    let [starts, ends] = logs;
    let (Some(&start), Some(&end)) = (starts.get(partition), ends.get(partition)) else {
        return Err(ToolError::failed(format!("{partition} has no offsets")));
    };
    let start = start.max(0);
    Ok(start..end.max(start))
}

/// Checks that the target's partitions exist and keep the timestamps of their records. Returns the compacted topics.
async fn compacted_topics(admin: &mut Admin, partitions: &[TopicPartition]) -> Result<BTreeSet<String>, ToolError> {
    let names: BTreeSet<&str> = partitions.iter().map(|partition| partition.topic.as_str()).collect();
    let names = Vec::from_iter(names);
    let described = admin.describe_topics(&names).await?;
    for partition in partitions {
        let reason = match described.get(&partition.topic) {
            Some(Ok(topic)) if topic.partitions.contains_key(&partition.partition) => continue,
            Some(Ok(_)) => format!("partition {partition} does not exist; wait until MirrorMaker has added it"),
            Some(Err(error)) if !error.is_unknown_topic() => error.to_string(),
            _ => format!(
                "topic {} does not exist; check MirrorMaker's topics and --target-topic-prefix",
                partition.topic
            ),
        };
        return Err(ToolError::failed(reason));
    }

    let mut compacted = BTreeSet::new();
    for (topic, configs) in all(admin.topic_configs(&names).await?)? {
        if config_contains(&configs, "message.timestamp.type", "LogAppendTime") {
            let advice = "mirror it to a topic with message.timestamp.type=CreateTime";
            return Err(ToolError::failed(format!("topic {topic} overwrites the timestamps of its records; {advice}")));
        }
        if config_contains(&configs, "cleanup.policy", "compact") {
            compacted.insert(topic);
        }
    }
    Ok(compacted)
}

fn config_contains(configs: &[ConfigEntry], name: &str, word: &str) -> bool {
    let mut values = configs.iter().filter(|config| config.name == name).filter_map(|config| config.value.as_ref());
    values.any(|value| value.contains(word))
}
