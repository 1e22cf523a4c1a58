//! Compares a topic of the running broker with a topic of a backup, record by record.

use std::ops::{ControlFlow, Range};
use std::time::Duration;

use streamkeeper_client::admin::{Admin, Isolation, TopicPartition};
use streamkeeper_client::records::{ReadError, Record, RecordReader, earliest_and_latest_offsets};

use super::survey::Survey;
use super::{Backup, Logs};
use crate::console::ProgressBar;
use crate::contents::StoredTopic;
use crate::{BackupError, CommittedRecords, Progress, rejected};

#[derive(Default)]
pub(super) struct Comparison {
    /// The number of the backup's records that are where a restore puts them.
    pub(super) equal: i64,
    /// The number of offsets after those of the backup's records.
    pub(super) newer: i64,
    /// The first place that has another record. The counts are then incomplete.
    pub(super) difference: Option<String>,
}

/// Compares the broker's topic `name`, which has the offsets in `logs`.
pub(super) async fn compare(
    admin: &mut Admin,
    (backup, topic, survey): (&Backup, &StoredTopic, &Survey),
    name: &str,
    logs: &Logs,
) -> Result<Comparison, BackupError> {
    let mut comparison = Comparison::default();
    let mut progress = ProgressBar::unlimited();
    progress.begin("comparing", None);
    for (index, log) in logs {
        let count = survey.partitions.get(index).map_or(0, |partition| partition.count);
        comparison.newer += (log.end - count).max(0);
        let partition = TopicPartition::new(name, *index);
        let common = log.start..log.end.min(count);
        comparison.add(admin, survey.reread(backup, topic, *index), partition, common, &mut progress).await?;
    }
    Ok(comparison)
}

impl Comparison {
    async fn add(
        &mut self,
        admin: &mut Admin,
        mut stored: CommittedRecords<'_>,
        partition: TopicPartition,
        offsets: Range<i64>,
        progress: &mut ProgressBar,
    ) -> Result<(), BackupError> {
        let mut read_error = None;
        let batches = std::iter::from_fn(|| stored.next_batch().map_err(|error| read_error = Some(error)).ok()?);
        let mut expected = (0..).zip(batches.flat_map(|batch| batch.records));

        let mut reader = RecordReader::new(Isolation::ReadUncommitted);
        reader.positions.insert(partition.clone(), offsets.start);
        reader.ends.insert(partition.clone(), offsets.end);
        while self.difference.is_none() && !reader.is_done() {
            let mut bytes = 0;
            let position = reader.positions.clone();
            let polled = reader.poll(admin, Duration::from_millis(500), |fetched| {
                let found = Record::from(&fetched.record);
                bytes += found.size_estimate() as u64;
                if expected.find(|(offset, _)| *offset == fetched.offset).is_some_and(|(_, (_, it))| it == found) {
                    self.equal += 1;
                    return ControlFlow::Continue(());
                }
                self.difference = Some(format!("offset {} of {partition}", fetched.offset));
                ControlFlow::Break(())
            });
            polled.await.map_err(|error| match error {
                ReadError::Admin(error) => error.into(),
                _ => rejected(&error),
            })?;
            progress.advance(bytes);
            if reader.positions == position {
                let only = std::slice::from_ref(&partition);
                let [_, ends] = earliest_and_latest_offsets(admin, only, Isolation::ReadUncommitted).await?;
                if ends.into_values().any(|end| end < offsets.end) {
                    return Err(rejected(&format!("{partition} was replaced during the comparison")));
                }
            }
        }
        drop(expected);
        read_error.map_or(Ok(()), Err)
    }
}
