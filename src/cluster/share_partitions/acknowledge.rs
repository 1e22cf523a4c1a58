//! Handles the two ways in which a delivery ends: an acknowledgement from the member, or expiry of the acquisition
//! lock.

use std::ops::Range;

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{ErrorCode, GroupId, ShareMeters, TimestampMs, TopicPartition};
use streamkeeper_state::{Allowance, Decision, Env, StoredSize};

use super::locks::Lock;
use super::room::Room;
use super::window::{RecordState, SharePartitionValue, StateRange, count};
use super::{Record, SessionId, SharePartitions, Soft, group_config};

/// How a member acknowledges records, as in Kafka's `AcknowledgeType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// There is no record at this offset.
    Gap,
    Accept,
    Release,
    Reject,
    /// The member needs more time and renews its acquisition lock.
    Renew,
}

/// A range of offsets and how they are acknowledged.
pub type Acknowledgement = (Range<i64>, AcknowledgeType);

/// The reason why a partition's acknowledgements were rejected. None of those acknowledgements is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcknowledgeError {
    pub code: ErrorCode,
    pub reason: Option<&'static str>,
}

impl AcknowledgeError {
    pub const fn new(code: ErrorCode, reason: &'static str) -> Self {
        Self { code, reason: Some(reason) }
    }
}

/// Applies the acknowledgements of one request.
pub(super) struct Acknowledger<'a> {
    soft: &'a mut Soft,
    session: &'a SessionId,
    config: GroupConfig,
    now: TimestampMs,
    /// Once it is exceeded, the request's remaining partitions are rejected.
    allowance: Allowance,
    room: Room,
}

impl<'a> Acknowledger<'a> {
    pub(super) fn new(hard: &SharePartitions, soft: &'a mut Soft, session: &'a SessionId, env: &Env) -> Self {
        let (config, room) = (group_config(env, &session.group), Room::of(&session.group, hard, soft, env));
        Self { soft, session, config, now: env.now, allowance: env.limits.decision(), room }
    }

    /// Applies a partition's acknowledgements atomically: either all of them or none.
    pub(super) fn acknowledge(
        &mut self,
        partition: TopicPartition,
        stored: &SharePartitionValue,
        mut acknowledgements: Vec<Acknowledgement>,
    ) -> Result<Option<Record>, AcknowledgeError> {
        // Records below the start offset are already done, so acknowledgements for them are ignored.
        for (offsets, _) in &mut acknowledgements {
            offsets.start = offsets.start.max(stored.start_offset);
        }
        acknowledgements.retain(|(offsets, _)| !offsets.is_empty());
        self.check(partition, stored, &acknowledgements)?;

        let SessionId { group, member } = self.session;
        let expires_at = self.now.plus_ms(self.config.share_record_lock_duration_ms.into());
        let mut changes = Vec::new();
        let mut renewed = Vec::new();
        let mut meters = self.soft.meters;
        for (offsets, kind) in acknowledgements {
            match kind {
                AcknowledgeType::Gap => changes.push((offsets, RecordState::Done)),
                AcknowledgeType::Accept => {
                    meters.accepted += count(&offsets);
                    changes.push((offsets, RecordState::Done));
                }
                AcknowledgeType::Release => {
                    meters.released += count(&offsets);
                    for run in stored.states(offsets) {
                        changes.push(fail_delivery(run, Failure::Released, &self.config, &mut meters));
                    }
                }
                AcknowledgeType::Reject => {
                    for run in stored.states(offsets) {
                        changes.push(fail_delivery(run, Failure::Rejected, &self.config, &mut meters));
                    }
                }
                AcknowledgeType::Renew => renewed.push(Lock { offsets, member: member.clone(), expires_at }),
            }
        }

        // A renewal can split a lock, and each part expires as a run of its own.
        let added_runs = stored.with_changes(&changes).runs.len().saturating_sub(stored.runs.len()) + renewed.len();
        if !self.room.try_take_runs(added_runs, self.soft.locks(group, partition)) {
            let reason = "The broker is short of memory for records in flight. Acknowledge records in order, or delete \
                          unused share groups.";
            return Err(AcknowledgeError::new(ErrorCode::PolicyViolation, reason));
        }
        self.soft.meters = meters;
        if !renewed.is_empty() {
            self.soft.change_locks(group, partition, |locks| {
                for lock in renewed {
                    locks.lock(lock);
                }
            });
        }
        let record = self.soft.transition(group, partition, stored, &changes);
        self.allowance.spend(record.as_ref().map_or(0, Record::stored_bytes));
        Ok(record)
    }

    fn check(
        &self,
        partition: TopicPartition,
        stored: &SharePartitionValue,
        acknowledgements: &[Acknowledgement],
    ) -> Result<(), AcknowledgeError> {
        let reject = |code, reason| Err(AcknowledgeError::new(code, reason));
        if self.allowance.is_exceeded() {
            return reject(
                ErrorCode::RequestTimedOut,
                "The request has too many acknowledgements. Send this partition's acknowledgements again.",
            );
        }

        let locks = self.soft.locks(&self.session.group, partition);
        let locked_up_to = locks.all().last().map_or(i64::MIN, |lock| lock.offsets.end);
        let delivered_up_to = locked_up_to.max(stored.end_offset());
        let has_deliveries = delivered_up_to > stored.start_offset;
        let mut checked_up_to = i64::MIN;
        for (offsets, kind) in acknowledgements {
            if *kind == AcknowledgeType::Renew && !self.config.share_renew_acknowledge_enable {
                return reject(ErrorCode::InvalidRecordState, "The group has share.renew.acknowledge.enable=false.");
            }
            if has_deliveries && offsets.end > delivered_up_to {
                return reject(ErrorCode::InvalidRequest, "Some of these offsets were never delivered.");
            }
            let overlaps_previous = offsets.start < checked_up_to;
            if overlaps_previous || !locks.are_held_by(offsets, &self.session.member) {
                let reason = "Some of these records are not acquired by this member. They were already acknowledged, or \
                 their acquisition lock has expired (share.record.lock.duration.ms).";
                return reject(ErrorCode::InvalidRecordState, reason);
            }
            checked_up_to = offsets.end;
        }
        Ok(())
    }
}

impl SharePartitions {
    /// Releases the records whose acquisition locks have expired.
    pub(super) fn expire_locks(
        &self,
        soft: &mut Soft,
        env: &Env,
        group: &GroupId,
        partition: TopicPartition,
    ) -> Decision<Self> {
        let expired = soft.change_locks(group, partition, |locks| locks.take_expired(env.now));
        let Some(stored) = self.stored(group, partition) else { return Decision::empty() };

        let config = group_config(env, group);
        let mut changes = Vec::new();
        for lock in expired {
            soft.meters.expired += count(&lock.offsets);
            for run in stored.value.states(lock.offsets) {
                changes.push(fail_delivery(run, Failure::Released, &config, &mut soft.meters));
            }
        }
        let records = soft.transition(group, partition, &stored.value, &changes).into_iter().collect();
        Decision { records, ..Decision::empty() }
    }
}

/// How a delivery fails.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    /// The member has released the records, or its acquisition lock has expired.
    Released,
    Rejected,
}

/// Returns the state of records after a release, rejection or lock expiry, with the delivery count incremented. Records
/// that were rejected or have reached the delivery count limit are archived. They become pending dead letters if the
/// group has a dead-letter topic, and `Done` if it has none.
fn fail_delivery(
    (offsets, state): StateRange,
    failure: Failure,
    config: &GroupConfig,
    meters: &mut ShareMeters,
) -> StateRange {
    let RecordState::Available(previous_count) = state else { return (offsets, state) };
    let delivery_count = previous_count.saturating_add(1);
    if failure == Failure::Released && i32::from(delivery_count) < config.share_delivery_count_limit {
        return (offsets, RecordState::Available(delivery_count));
    }

    meters.archived += count(&offsets);
    if config.errors_deadletterqueue_topic_name.is_empty() {
        return (offsets, RecordState::Done);
    }
    match failure {
        Failure::Rejected => (offsets, RecordState::Rejected(delivery_count)),
        Failure::Released => (offsets, RecordState::Exhausted(delivery_count)),
    }
}
