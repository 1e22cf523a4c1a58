//! A simulated instance of an application that counts words. It has one member and its own connections.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_base::types::CollectMap;
use streamkeeper_batch::Compression;
use streamkeeper_client::admin::{Admin, CommittedOffset, Isolation, TopicPartition, all};
use streamkeeper_client::records::{Producer, Record, RecordReader, Visit, earliest_and_latest_offsets};
use streamkeeper_client::simulated_member::{REBALANCE_TIMEOUT_MS, SUBTOPOLOGY, SimulatedMember};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::TaskOffset;
use streamkeeper_protocol::messages::streams_group_heartbeat_response::TaskIds;
use tokio::time::Instant;

use super::{DemoError, Names};

/// The longest delay of a revocation. The coordinator fences a member that takes the whole rebalance timeout.
const REVOCATION_DELAY_MAX: Duration = Duration::from_millis(REBALANCE_TIMEOUT_MS as u64 / 2);
/// The records that a warm-up task restores in one step. The limit makes the warm-up slow enough to watch.
const RESTORED_PER_STEP: usize = 25;

pub(super) struct Instance {
    id: &'static str,
    admin: Admin,
    producer: Producer,
    epoch: i32,
    next_heartbeat: Instant,
    tasks: BTreeMap<i32, Task>,
    /// The latest assignment, until the instance has adopted it.
    pending: Option<Assignment>,
    /// How long the instance keeps running a task that it has been told to revoke.
    revocation_delay: Duration,
}

struct Assignment {
    active: BTreeSet<i32>,
    warmup: BTreeSet<i32>,
    received_at: Instant,
}

/// The store of one partition, which is active or warming up.
#[derive(Default)]
struct Task {
    is_active: bool,
    counts: BTreeMap<Bytes, u64>,
    /// The next offset to restore from the changelog.
    restored: i64,
    changelog_end: i64,
    /// The next offset to process, or `None` until the task runs.
    position: Option<i64>,
}

impl Instance {
    pub(super) fn new(id: &'static str, admin: Admin, revocation_delay: Duration) -> Self {
        Self {
            id,
            admin,
            producer: Producer::new(Compression::None, 0, false),
            epoch: JOIN_EPOCH,
            next_heartbeat: Instant::now(),
            tasks: BTreeMap::new(),
            pending: None,
            revocation_delay: revocation_delay.min(REVOCATION_DELAY_MAX),
        }
    }

    /// Sends a heartbeat if one is due, and then lets each task work.
    pub(super) async fn step(&mut self, names: &Names) -> Result<(), DemoError> {
        if self.adopt_assignment() || Instant::now() >= self.next_heartbeat {
            self.heartbeat(names).await?;
        }
        let mut processed = BTreeMap::new();
        for (&partition, task) in &mut self.tasks {
            if task.position.is_none() {
                task.restore(&mut self.admin, names, partition).await?;
            } else if let Some(offset) = task.process(&mut self.admin, &mut self.producer, names, partition).await? {
                processed.insert(TopicPartition::new(&names.source, partition), CommittedOffset::new(offset));
            }
        }
        if processed.is_empty() {
            return Ok(());
        }
        self.producer.flush(&mut self.admin).await?;
        match self.admin.commit(&names.group, (self.id, self.epoch), &processed).await.and_then(all) {
            Err(error) if error.is_fenced() => self.rejoin(),
            result => drop(result?),
        }
        Ok(())
    }

    /// Adopts the pending assignment, unless a revocation is still delayed. Returns whether it did.
    fn adopt_assignment(&mut self) -> bool {
        let active = self.partitions(true);
        let is_due = |assignment: &mut Assignment| {
            active.iter().all(|partition| assignment.active.contains(partition))
                || assignment.received_at.elapsed() >= self.revocation_delay
        };
        let Some(Assignment { active, warmup, .. }) = self.pending.take_if(is_due) else { return false };
        self.tasks
            .retain(|partition, task| active.contains(partition) || !task.is_active && warmup.contains(partition));
        for partition in active.union(&warmup) {
            self.tasks.entry(*partition).or_default().is_active = active.contains(partition);
        }
        true
    }

    fn partitions(&self, is_active: bool) -> Vec<i32> {
        self.tasks.iter().filter(|(_, task)| task.is_active == is_active).map(|(partition, _)| *partition).collect()
    }

    async fn heartbeat(&mut self, names: &Names) -> Result<(), DemoError> {
        let member = SimulatedMember {
            group: &names.group,
            source_topic: &names.source,
            id: self.id,
            instance_id: None,
            epoch: self.epoch,
            active: self.partitions(true),
            warmup: self.partitions(false),
        };
        let mut request = member.heartbeat();
        request.task_offsets = Some(self.restoring_offsets(|task| task.restored));
        request.task_end_offsets = Some(self.restoring_offsets(|task| task.changelog_end));
        let response = match self.admin.streams_heartbeat(&request).await {
            Err(error) if error.is_fenced() => {
                self.rejoin();
                return Ok(());
            }
            result => result?,
        };
        let now = Instant::now();
        self.epoch = response.member_epoch;
        self.next_heartbeat = now + Duration::from_millis(response.heartbeat_interval_ms.try_into().unwrap_or(0));
        if response.active_tasks.is_some() {
            self.pending = Some(Assignment {
                active: partitions_of(response.active_tasks),
                warmup: partitions_of(response.warmup_tasks),
                received_at: self.pending.as_ref().map_or(now, |pending| pending.received_at),
            });
        }
        Ok(())
    }

    fn restoring_offsets(&self, offset_of: fn(&Task) -> i64) -> Vec<TaskOffset> {
        let restoring = self.tasks.iter().filter(|(_, task)| task.position.is_none());
        let entry = |(partition, task): (&i32, &Task)| {
            message!(TaskOffset { subtopology_id: SUBTOPOLOGY.into(), partition: *partition, offset: offset_of(task) })
        };
        restoring.map(entry).collect()
    }

    fn rejoin(&mut self) {
        self.epoch = JOIN_EPOCH;
        self.next_heartbeat = Instant::now();
        self.tasks.clear();
        self.pending = None;
    }
}

impl Task {
    /// Reads from the changelog. An active task that has reached its end continues at the group's committed offset.
    async fn restore(&mut self, admin: &mut Admin, names: &Names, partition: i32) -> Result<(), DemoError> {
        let changelog = [TopicPartition::new(&names.changelog, partition)];
        let [_, mut ends] = earliest_and_latest_offsets(admin, &changelog, Isolation::ReadUncommitted).await?;
        let [changelog] = changelog;
        self.changelog_end = ends.remove(&changelog).unwrap_or(0);

        let limit = if self.is_active { usize::MAX } else { RESTORED_PER_STEP };
        for record in read(admin, changelog, &mut self.restored, limit).await? {
            let count = record.value.and_then(|value| str::from_utf8(&value).ok()?.parse().ok());
            self.counts.insert(record.key.unwrap_or_default(), count.unwrap_or(0));
        }
        if self.is_active && self.restored >= self.changelog_end {
            let committed = admin.group_offsets(&names.group, false).await?;
            let source = TopicPartition::new(&names.source, partition);
            self.position = Some(committed.get(&source).map_or(0, |committed| committed.offset));
        }
        Ok(())
    }

    /// Counts the new words and buffers their changelog records. Returns the offset to commit, if there were any.
    async fn process(
        &mut self,
        admin: &mut Admin,
        producer: &mut Producer,
        names: &Names,
        partition: i32,
    ) -> Result<Option<i64>, DemoError> {
        let Some(position) = &mut self.position else { return Ok(None) };
        let records = read(admin, TopicPartition::new(&names.source, partition), position, usize::MAX).await?;
        let offset = (!records.is_empty()).then_some(*position);
        for Record { timestamp, value, .. } in records {
            let word = value.unwrap_or_default();
            let count = self.counts.entry(word.clone()).or_default();
            *count += 1;
            let value = Some(count.to_string().into());
            let change = Record { timestamp, key: Some(word), value, headers: Vec::new() };
            producer.add(admin, &names.changelog, Some(partition), producer.buffered_bytes() as u64, change).await?;
        }
        Ok(offset)
    }
}

/// Reads at most `limit` records without waiting, and advances `position` past them.
async fn read(
    admin: &mut Admin,
    partition: TopicPartition,
    position: &mut i64,
    limit: usize,
) -> Result<Vec<Record>, DemoError> {
    let mut reader = RecordReader::new(Isolation::ReadUncommitted);
    reader.positions = [(partition, *position)].into_iter().collect_map();
    let mut records = Vec::new();
    reader
        .poll(admin, Duration::ZERO, |fetched| {
            records.push(Record::from(&fetched.record));
            if records.len() < limit { Visit::Continue } else { Visit::Stop }
        })
        .await?;
    *position = reader.positions.into_values().next().expect("the reader keeps its partition");
    Ok(records)
}

fn partitions_of(tasks: Option<Vec<TaskIds>>) -> BTreeSet<i32> {
    tasks.into_iter().flatten().flat_map(|tasks| tasks.partitions).collect()
}
