//! Collects the task moves of a streams group that are under way, and what each waits for (see [`super::explain`]).

use streamkeeper_base::config::GroupConfig;
use streamkeeper_base::types::{MemberId, TimestampMs};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::StreamsGroup;
use super::assignor::lag;
use super::soft::{SoftGroup, SoftMember};
use super::tasks::{Role, SubtopologyId};

/// The most moves that are listed. The rest are only counted.
const LISTED_MAX: usize = 20;

/// The moves that the group will make although nothing about it changes.
#[derive(Clone, Debug, Default)]
pub struct ExplainedMoves {
    /// The first moves that wait for a replica to catch up.
    pub under_way: Vec<Move>,
    /// The number of further such moves.
    pub unlisted_count: usize,
    /// The number of moves that wait for others.
    pub queued_count: usize,
    /// The number of moves to processes that cannot warm up.
    pub blocked_count: usize,
    /// The value of `streams.num.warmup.replicas`.
    pub warmup_limit: i32,
}

/// A move that waits for a standby or warm-up task.
#[derive(Clone, Debug)]
pub struct Move {
    pub member_id: MemberId,
    pub task: (SubtopologyId, i32),
    pub role: Role,
    /// The role that the replica gets when it has caught up, if the assignor tells.
    pub next_role: Option<Role>,
    pub lag: Lag,
}

/// What a member has reported about a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lag {
    Records(i64),
    Acceptable,
    /// The replica has not started, because the member has yet to revoke the same task as an active one.
    StillActive,
    /// The lag is unknown, and the replica has had its time.
    TimedOut,
    /// The current lag is unknown. The replica counts as caught up at `assumed_at`, unless its offset changes.
    Unknown {
        assumed_at: Option<TimestampMs>,
    },
}

impl ExplainedMoves {
    pub fn count(&self) -> usize {
        self.under_way.len() + self.unlisted_count + self.queued_count + self.blocked_count
    }
}

pub(super) fn explain(
    group: &StreamsGroup,
    soft: Option<&SoftGroup>,
    config: &GroupConfig,
    now: TimestampMs,
) -> ExplainedMoves {
    let pending = soft.and_then(|soft| soft.steps.moves.as_ref());
    let mut moves = ExplainedMoves {
        queued_count: pending.map_or(0, |pending| pending.queued_count),
        blocked_count: pending.map_or(0, |pending| pending.blocked_count),
        warmup_limit: config.streams_num_warmup_replicas,
        ..ExplainedMoves::default()
    };
    // Warm-ups are in the target assignment, so they are known even if the assignor's moves are not.
    for role in [Role::Warmup, Role::Standby] {
        for (member_id, metadata) in &group.members {
            let Some(target) = group.target_of(member_id) else { continue };
            let has_left = group.epoch_of(member_id) == LEAVE_STATIC_EPOCH;
            let soft_member = soft.and_then(|soft| soft.members.get(member_id)).filter(|_| !has_left);
            let tasks = if role == Role::Warmup { &target.warmup } else { &target.standby };
            for (id, partition) in tasks.iter() {
                let next_role = pending.map(|pending| {
                    let promotions = pending.promotions.get(&metadata.process_id);
                    if promotions.is_some_and(|tasks| tasks.contains(id, partition)) {
                        Role::Active
                    } else {
                        Role::Standby
                    }
                });
                if role == Role::Standby && next_role != Some(Role::Active) {
                    continue;
                }
                if moves.under_way.len() == LISTED_MAX {
                    moves.unlisted_count += 1;
                    continue;
                }
                let task = (SubtopologyId::clone(id), partition);
                let is_active = group.current.get(member_id).is_some_and(|current| {
                    current.assigned.active.contains(id, partition)
                        || current.active_pending_revocation.contains(id, partition)
                });
                let lag = if is_active { Lag::StillActive } else { reported_lag(soft_member, &task, config, now) };
                moves.under_way.push(Move { member_id: member_id.clone(), task, role, next_role, lag });
            }
        }
    }
    moves
}

fn reported_lag(
    member: Option<&SoftMember>,
    task: &(SubtopologyId, i32),
    config: &GroupConfig,
    now: TimestampMs,
) -> Lag {
    let Some(member) = member else { return Lag::Unknown { assumed_at: None } };
    if let Some(at) = member.restores.assumed_at(task, config) {
        let is_counted = at <= now || member.restores.caught_up.contains(&task.0, task.1);
        return if is_counted { Lag::TimedOut } else { Lag::Unknown { assumed_at: Some(at) } };
    }
    match member.progress(task).and_then(|(offset, end_offset)| lag(offset, end_offset)) {
        Some(records) if records > config.streams_acceptable_recovery_lag => {
            Lag::Records(member.restores.lag_at_report(task).unwrap_or(records))
        }
        Some(_) => Lag::Acceptable,
        None => Lag::Unknown { assumed_at: None },
    }
}
