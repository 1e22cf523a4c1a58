//! The state machine (see [`crate`]) for share partitions (KIP-932). For each share group and partition it
//! tracks the start offset, the record states, the delivery counts and the acquisition locks. Kafka's counterparts are
//! `SharePartition` and the share coordinator.
//!
//! The state machine sees only offsets, never record data, so a fetch takes three steps:
//!
//! 1. [`Input::Begin`] updates the share session and applies the acknowledgements.
//! 2. [`Input::FindAvailable`] returns the available offsets, and the caller reads those batches from the log.
//! 3. [`Input::Acquire`] acquires the records that are still available.
//!
//! Group membership belongs to the group coordinator. As in Kafka, it is not checked here.

mod acknowledge;
mod acquire;
mod dead_letters;
mod locks;
mod progress;
mod room;
mod sessions;
mod soft;
mod window;

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

pub use acknowledge::{AcknowledgeError, AcknowledgeType, Acknowledgement};
pub use acquire::{AcquireLimits, AcquiredRecords, Available, FetchedBatch};
pub use dead_letters::DeadLetters;
pub use sessions::{CLOSE_EPOCH, OPEN_EPOCH, SessionId, SessionUpdate, ShareRequest};
pub(crate) use soft::Soft;
pub(crate) use window::NO_START_OFFSET;
pub use window::{RecordState, Run, SharePartitionValue};

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{ErrorCode, GroupId, Lsn, TimestampMs, TopicId, TopicPartition};
use streamkeeper_state::{ConnectionId, Decision, Env, ReplyTo, StateMachine, StoredSize};

/// The hard state of all share partitions.
#[derive(Debug, Default)]
pub struct SharePartitions {
    groups: BTreeMap<GroupId, BTreeMap<TopicPartition, StoredPartition>>,
    /// The groups that have state for each topic. Derived from `groups`.
    by_topic: BTreeSet<(TopicId, GroupId)>,
    /// The share partitions with records waiting to be written to a dead-letter topic. Derived from `groups`.
    dead_letters: BTreeSet<(GroupId, TopicPartition)>,
    /// The number of runs in all share partitions. Derived from `groups`.
    run_count: usize,
    /// LSN of the last change to any share partition.
    lsn: Lsn,
    /// LSN of the last change other than normal progress: a start offset was set, or state was removed.
    reset_lsn: Lsn,
}

#[derive(Debug)]
struct StoredPartition {
    value: SharePartitionValue,
    lsn: Lsn,
}

/// One change to the hard state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The new state of a share partition (record type 150).
    SharePartition { group: GroupId, partition: TopicPartition, value: SharePartitionValue },
    /// Removes all of a group's state for a topic.
    TopicRemoved { group: GroupId, topic: TopicId },
}

impl Record {
    /// Replaces a share partition's state with a start offset.
    pub fn start(group: &GroupId, partition: TopicPartition, start_offset: i64) -> Self {
        Self::SharePartition { group: group.clone(), partition, value: SharePartitionValue::starting_at(start_offset) }
    }
}

/// Inputs to the share partition state machine.
#[derive(Debug)]
pub enum Input {
    /// Updates the session and applies the acknowledgements of a `ShareFetch` or `ShareAcknowledge`.
    Begin { to: ReplyTo, request: ShareRequest },
    /// Finds the available records. `logs` gives the readable offsets of each partition. If `may_wait` is set and
    /// nothing is available, the request is parked until records may have become available.
    FindAvailable {
        to: ReplyTo,
        session: SessionId,
        logs: Vec<(TopicPartition, Range<i64>)>,
        max_records: i64,
        may_wait: bool,
    },
    /// Sets the start offset of share partitions that do not have one yet. Those that do not fit in the decision are
    /// left for the next attempt.
    InitStartOffsets { to: ReplyTo, group: GroupId, starts: Vec<(TopicPartition, i64)> },
    /// Acquires the available records of these batches for a member.
    Acquire {
        to: ReplyTo,
        session: SessionId,
        batches: Vec<(TopicPartition, Vec<FetchedBatch>)>,
        limits: AcquireLimits,
    },
    /// A connection has closed, which closes its sessions.
    Disconnected(ConnectionId),
    /// Acquisition locks in this share partition have expired.
    LocksExpired(GroupId, TopicPartition),
    /// Requests pending dead letters. If there are none, the request is parked and later woken with `Changed`.
    NextDeadLetters { to: ReplyTo },
}

/// Replies from the share partition state machine.
#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    /// The reply to `Begin`.
    Begun(Result<SessionUpdate, ErrorCode>),
    /// The available records of each partition. Partitions with no available records are omitted.
    Available(Vec<(TopicPartition, Available)>),
    /// The acquired records of each requested partition, or `None` if the session no longer exists. `FindAvailable`
    /// also gets `Acquired(None)` if its session no longer exists.
    Acquired(Option<Vec<Vec<AcquiredRecords>>>),
    DeadLetters(DeadLetters),
    /// The state has changed, and the caller should retry.
    Changed,
}

impl StateMachine for SharePartitions {
    type Input = Input;
    type View<'a> = ();
    type Record = Record;
    type Reply = Reply;
    type Effect = std::convert::Infallible;
    type Soft = Soft;
    type Scope = Option<GroupId>;

    fn decide(&self, soft: &mut Soft, env: &mut Env, (): (), input: Input) -> Decision<Self> {
        let mut decision = match input {
            Input::Begin { to, request } => self.begin(soft, env, to, request),
            Input::FindAvailable { to, session, logs, max_records, may_wait } => {
                self.find_available(soft, env, (to, &session), &logs, max_records, may_wait)
            }
            Input::InitStartOffsets { to, group, starts } => {
                let records = self.missing_start_offsets(env, &group, starts);
                Decision { records, ..Decision::reply(to, Reply::Changed, self.reset_lsn) }
            }
            Input::Acquire { to, session, batches, limits } => {
                self.acquire(soft, env, (to, &session), &batches, limits)
            }
            Input::Disconnected(connection) => {
                soft.disconnect(connection, env.now);
                Decision::empty()
            }
            Input::LocksExpired(group, partition) => self.expire_locks(soft, env, &group, partition),
            Input::NextDeadLetters { to } => self.next_dead_letters(soft, to),
        };
        decision.replies.extend(soft.take_woken());
        decision
    }

    fn replay(&mut self, lsn: Lsn, record: &Record) {
        self.lsn = self.lsn.max(lsn);
        match record {
            Record::SharePartition { group, partition, value } => {
                // The indexes share one copy of the id, although each loaded record has its own.
                let group = &self.groups.get_key_value(group).map_or(group, |(stored, _)| stored).clone();
                if value.runs.iter().any(|run| run.state.is_dead_letter()) {
                    self.dead_letters.insert((group.clone(), *partition));
                } else {
                    self.dead_letters.remove(&(group.clone(), *partition));
                }

                let stored = StoredPartition { value: value.clone(), lsn };
                let previous = self.groups.entry(group.clone()).or_default().insert(*partition, stored);
                self.run_count += value.runs.len();
                self.run_count -= previous.as_ref().map_or(0, |previous| previous.value.runs.len());
                if previous.is_none() {
                    self.by_topic.insert((partition.topic_id, group.clone()));
                }

                // Resetting the start offset can lower the end offset. Normal progress never does.
                let is_normal_progress = match previous {
                    Some(StoredPartition { value: old, .. }) => {
                        old.start_offset != NO_START_OFFSET && old.end_offset() <= value.end_offset()
                    }
                    None => false,
                };
                if !is_normal_progress {
                    self.reset_lsn = self.lsn;
                }
            }
            Record::TopicRemoved { group, topic } => {
                self.reset_lsn = self.lsn;
                self.by_topic.remove(&(*topic, group.clone()));
                let Some(partitions) = self.groups.get_mut(group) else { return };
                for (partition, stored) in partitions.extract_if(partitions_of(*topic), |_, _| true) {
                    self.run_count -= stored.value.runs.len();
                    self.dead_letters.remove(&(group.clone(), partition));
                }
                if partitions.is_empty() {
                    self.groups.remove(group);
                }
            }
        }
    }

    fn on_loaded(&self, _env: &mut Env) -> Soft {
        Soft::default()
    }

    fn next_deadline(soft: &Soft) -> Option<TimestampMs> {
        soft.timers.next_deadline()
    }

    fn pop_due(soft: &mut Soft, now: TimestampMs) -> Option<Input> {
        soft.timers.pop_due(now).map(|(group, partition)| Input::LocksExpired(group, partition))
    }

    fn scope(input: &Input) -> Option<GroupId> {
        match input {
            Input::Begin { request: ShareRequest { session, .. }, .. }
            | Input::FindAvailable { session, .. }
            | Input::Acquire { session, .. } => Some(session.group.clone()),
            Input::InitStartOffsets { group, .. } | Input::LocksExpired(group, _) => Some(group.clone()),
            Input::Disconnected(_) | Input::NextDeadLetters { .. } => None,
        }
    }

    /// Drops the group's acquisition locks, which makes its records available again, as a restart does.
    fn reset(&self, soft: &mut Soft, _env: &mut Env, scope: Option<GroupId>) -> Vec<ReplyTo> {
        if let Some(group) = scope {
            for partition in soft.locked_partitions(&group) {
                soft.drop_locks(&group, partition);
            }
        }
        soft.take_woken().map(|(to, _)| to).collect()
    }
}

impl SharePartitions {
    /// The records that remove every group's state for a topic.
    pub fn topic_removals(&self, topic: TopicId) -> impl Iterator<Item = Record> {
        let from_topic = self.by_topic.range((topic, GroupId::default())..);
        let of_topic = from_topic.take_while(move |(topic_id, _)| *topic_id == topic);
        of_topic.map(move |(_, group)| Record::TopicRemoved { group: group.clone(), topic })
    }

    /// The records that remove all of a group's state.
    pub fn group_removals(&self, group: &GroupId) -> impl Iterator<Item = Record> {
        let partitions = self.groups.get(group).into_iter().flat_map(BTreeMap::keys);
        let mut topics: Vec<TopicId> = partitions.map(|partition| partition.topic_id).collect();
        topics.dedup();
        topics.into_iter().map(|topic| Record::TopicRemoved { group: group.clone(), topic })
    }

    /// Each topic with each group that has state for it, in order and starting after `after`.
    pub fn topics_and_groups(
        &self,
        after: Option<&(TopicId, GroupId)>,
    ) -> impl Iterator<Item = &(TopicId, GroupId)> + use<'_> {
        self.by_topic
            .range::<(TopicId, GroupId), _>((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
    }

    fn missing_start_offsets(&self, env: &Env, group: &GroupId, starts: Vec<(TopicPartition, i64)>) -> Vec<Record> {
        let mut allowance = env.limits.decision();
        let mut records = Vec::new();
        for (partition, start) in starts {
            if self.needs_start_offset(group, partition) && !allowance.is_exceeded() {
                let record = Record::start(group, partition, start);
                allowance.spend(record.stored_bytes());
                records.push(record);
            }
        }
        records
    }

    fn stored(&self, group: &str, partition: TopicPartition) -> Option<&StoredPartition> {
        self.groups.get(group)?.get(&partition)
    }

    fn needs_start_offset(&self, group: &str, partition: TopicPartition) -> bool {
        self.stored(group, partition).is_some_and(|stored| stored.value.start_offset == NO_START_OFFSET)
    }
}

fn partitions_of(topic_id: TopicId) -> std::ops::RangeInclusive<TopicPartition> {
    TopicPartition { topic_id, partition: i32::MIN }..=TopicPartition { topic_id, partition: i32::MAX }
}

fn group_config(env: &Env, group: &str) -> GroupConfig {
    GroupConfig::from_metadata(&env.config, &env.image, group)
}
