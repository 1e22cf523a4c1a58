//! Expires unused offsets and deletes groups that have neither offsets nor members (KIP-211, KIP-496). Kafka's
//! counterparts are `OffsetExpirationConditionImpl` and `GroupCoordinatorShard::cleanupGroupMetadata`.
//!
//! A timer starts a sweep over all groups. The sweep runs in bounded steps one millisecond apart, so that requests are
//! served in between. Its cursor is soft state: after a restart, a new sweep starts one check interval later.

use std::ops::Bound;

use streamkeeper_base::types::holds::Holds;
use streamkeeper_base::types::{ExpiryTime, GroupId, MetadataImage, TimestampMs};

use super::group_rules;
use super::state::{Position, TopicKey};
use super::step::Step;
use super::topic_offsets::CommittedOffset;
use crate::coordinator::classic::LiveGroup;
use crate::coordinator::{Coordinator, Group, Record, Soft, TimerKey};
use crate::{Decision, Env};

const MS_PER_MINUTE: i64 = 60_000;
/// The pause between two steps of a sweep.
const STEP_INTERVAL_MS: i64 = 1;
/// Turns the default check interval into 200 ms. A fixed time would start sweeps in the gateway, which disables them.
const HASTE_DIVISOR: i64 = 3_000;

/// The position at which a sweep resumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The last group visited.
    group: GroupId,
    /// The last offset visited in that group, or `None` if the group is finished. A group's offsets are visited in
    /// reverse order.
    before: Option<Position>,
}

/// Schedules the next sweep.
pub(crate) fn schedule_sweep(soft: &mut Soft, env: &Env) {
    let deadline = env.now.plus_ms(env.config.offsets_retention_check_interval_ms);
    soft.timers.set(TimerKey::OffsetRetention, deadline);
}

/// Brings the next sweep forward.
pub(crate) fn hasten_sweep(soft: &mut Soft, env: &Env) {
    let deadline = env.now.plus_ms(env.config.offsets_retention_check_interval_ms / HASTE_DIVISOR);
    if soft.timers.deadline(&TimerKey::OffsetRetention).is_some_and(|scheduled| deadline < scheduled) {
        soft.timers.set(TimerKey::OffsetRetention, deadline);
    }
}

/// Runs one step of a sweep.
pub(crate) fn decide(coordinator: &Coordinator, soft: &mut Soft, env: &Env) -> Decision<Coordinator> {
    schedule_sweep(soft, env);
    let sweep = Sweep::new(env);
    let start = soft.expiry_cursor.take();
    let from = match &start {
        None => Bound::Unbounded,
        Some(Cursor { group, before: None }) => Bound::Excluded(group),
        Some(Cursor { group, before: Some(_) }) => Bound::Included(group),
    };

    let mut step = Step::new(env);
    soft.drained_groups.expire(coordinator, &mut step);
    let mut cursor = start.clone();
    for (id, group) in coordinator.groups.range::<GroupId, _>((from, Bound::Unbounded)) {
        if step.is_exhausted() {
            break;
        }
        let before = match &start {
            Some(start) if start.group == *id => start.before.as_ref(),
            _ => None,
        };
        let stopped_at = sweep.sweep_group(id, group, soft.classic.get(id), before, &mut step);
        cursor = Some(Cursor { group: id.clone(), before: stopped_at });
    }

    if step.is_exhausted() {
        soft.expiry_cursor = cursor;
        soft.timers.set(TimerKey::OffsetRetention, env.now.plus_ms(STEP_INTERVAL_MS));
    }
    Decision { records: step.records, ..Decision::empty() }
}

/// Whether a sweep would remove an offset now. This scans all groups without yielding, so only the test clock uses it.
pub fn has_expired_offsets(coordinator: &Coordinator, soft: &Soft, env: &Env) -> bool {
    let sweep = Sweep::new(env);
    for (id, group) in &coordinator.groups {
        let mut before = None;
        loop {
            let mut step = Step::new(env);
            before = sweep.sweep_group(id, group, soft.classic.get(id), before.as_ref(), &mut step);
            if matches!(step.records.first(), Some(Record::OffsetCommit { .. })) {
                return true;
            }
            if before.is_none() {
                break;
            }
        }
    }
    false
}

struct Sweep<'a> {
    image: &'a MetadataImage,
    wall: TimestampMs,
    time: ExpiryTime,
    retention_ms: i64,
}

impl<'a> Sweep<'a> {
    fn new(env: &'a Env) -> Self {
        let retention_ms = i64::from(env.config.offsets_retention_minutes) * MS_PER_MINUTE;
        Self { image: &env.image, wall: env.wall(), time: env.expiry_time(), retention_ms }
    }

    /// Expires one group's offsets, and deletes the group if it ends up empty. Returns the position to resume from if
    /// the step's budget ran out. Returns `None` if the group is finished, or if none of its offsets may expire now.
    fn sweep_group(
        &self,
        id: &GroupId,
        group: &Group,
        live: Option<&LiveGroup>,
        before: Option<&Position>,
        step: &mut Step,
    ) -> Option<Position> {
        step.spend(1);
        let retention_start = group_rules::retention_start(group, live)?;
        let has_state = group.kind.as_streams().is_some_and(|streams| streams.has_state(self.image));
        if has_state || !Holds::of(self.image, id, self.wall).is_empty() {
            return None;
        }
        let initial_record_count = step.records.len();
        // Caches the result of `is_in_use` across the partitions of one topic.
        let mut last_topic: Option<(&TopicKey, bool)> = None;
        for (topic, offset) in group.offsets.iter_back(before) {
            let is_in_use = match last_topic {
                Some((last, was_in_use)) if std::ptr::eq(last, topic) => was_in_use,
                _ => self.is_in_use(group, live, topic),
            };
            last_topic = Some((topic, is_in_use));
            step.spend(1);
            let is_kept = is_in_use || group.pending.contains_by_name(&topic.name, offset.partition);
            if !is_kept && self.is_expired(offset, retention_start) {
                step.remove_offset(id, &topic.name, offset.partition);
            }
            if step.is_exhausted() {
                return Some(Position { topic: topic.clone(), partition: offset.partition });
            }
        }
        let removed_count = step.records.len() - initial_record_count;
        let has_no_offsets_left = removed_count == group.offsets.len() && group.pending.is_empty();
        if has_no_offsets_left && group_rules::is_removable(group, live) {
            step.remove_group(id.clone());
        }
        None
    }

    /// Whether the group is subscribed to this topic. A deleted topic that had the same name does not count.
    fn is_in_use(&self, group: &Group, live: Option<&LiveGroup>, topic: &TopicKey) -> bool {
        let is_deleted_topic =
            !topic.id.is_zero() && self.image.topic(&topic.name).is_none_or(|current| current.id != topic.id);
        !is_deleted_topic && group_rules::is_subscribed_to(group, live, &topic.name)
    }

    fn is_expired(&self, offset: &CommittedOffset, retention_start: TimestampMs) -> bool {
        if let Some(expire_timestamp) = offset.expire_timestamp() {
            return self.time.since(offset.commit_timestamp) >= expire_timestamp;
        }
        self.time.age_ms(offset.commit_timestamp).min(self.time.age_ms(retention_start)) >= self.retention_ms
    }
}
