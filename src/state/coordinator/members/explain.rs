//! The parts of a group's description that all group types share: its members, and what the group and each member
//! are waiting for.

use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs, TopicName};
use streamkeeper_protocol::member_epoch::LEAVE_STATIC_EPOCH;

use super::partitions::{PartitionEpochs, PartitionSet};
use super::schedule::is_interval_over;
use super::timers;
use crate::coordinator::TimerKey;
use crate::{Env, Timers};

/// Partitions by topic name. In a consumer or streams group, each has the epoch at which it was assigned.
pub type NamedPartitions = PartitionEpochs<Arc<str>>;

/// A member of a group of any type.
#[derive(Debug)]
pub struct Member {
    pub id: MemberId,
    pub client_id: String,
    /// The address in Kafka's format: `/127.0.0.1`.
    pub client_host: String,
    /// The member epoch, or the generation in a classic group. -2 for a static member that has left temporarily.
    pub epoch: i32,
    /// The partitions that the member owns. In a streams group, these are the inputs of its active tasks.
    pub partitions: NamedPartitions,
    pub waits: Vec<MemberWait>,
}

/// A condition that a group as a whole is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The initial rebalance delay is running, to let more members join.
    InitialDelay { until: TimestampMs },
    /// The assignment interval has not elapsed since the last assignment.
    AssignmentInterval { until: TimestampMs },
    /// An offloaded assignment is still being computed or has failed.
    Assignor { reason: String },
    /// The next heartbeat from any member will compute the assignment.
    Heartbeat,
    /// A share group subscribes to a topic that does not exist.
    MissingTopic(TopicName),
    /// A streams group's topics are missing or incorrectly partitioned. Holds the status detail that members receive.
    Topics(String),
    /// A member of a streams group has requested an application shutdown, and not all members have left. `join_count`
    /// joins have been told to shut down since.
    Shutdown { requested_by: MemberId, join_count: usize },
    /// A member of a classic group must rejoin, or the rebalance continues without it.
    Join { member: MemberId, until: TimestampMs },
    /// A pending member of a classic group must join with the member id it was given.
    PendingMember { member: MemberId, until: TimestampMs },
    /// The leader of a classic group must send the assignment.
    Assignment { leader: MemberId, until: TimestampMs },
    /// A member of a classic group must send `SyncGroup` to fetch its assignment.
    Sync { member: MemberId, until: TimestampMs },
}

/// A condition that a member is waiting for, or that makes other members wait. `partitions` are keyed by topic name.
/// In a streams group they are tasks, keyed by subtopology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberWait {
    /// The member has not yet acknowledged the revocation of these partitions. It will be fenced at `fenced_at`.
    Revocation { partitions: PartitionSet<Arc<str>>, fenced_at: Option<TimestampMs> },
    /// The member will receive its new assignment with its next heartbeat.
    Heartbeat,
    /// The member's target includes partitions that `holders` have not released. `holders` is empty if the partitions
    /// are now free.
    Release { partitions: PartitionSet<Arc<str>>, holders: BTreeSet<MemberId> },
    /// The member's subscription regex is slow, and has no stored topics yet.
    Regex,
    /// The member's topology epoch (`own`) is behind the group's (`group`). `own` is -1 for a draft member whose
    /// topology id is not the group's.
    StaleTopology { own: i32, group: i32 },
    /// A static member has left temporarily. Its partitions stay reserved until `fenced_at`.
    LeftTemporarily { fenced_at: TimestampMs },
    /// The member has missed its recent heartbeats. It will be fenced at `fenced_at`.
    MissedHeartbeats { last_heartbeat_at: TimestampMs, fenced_at: TimestampMs },
}

impl Member {
    /// The client's IP address.
    pub fn host(&self) -> &str {
        self.client_host.trim_start_matches('/')
    }

    /// Whether the member has this client id and host. The host may be in Kafka's format.
    pub fn is_client(&self, client_id: &str, host: &str) -> bool {
        self.client_id == client_id && self.host() == host.trim_start_matches('/')
    }

    pub fn owns(&self, topic: &str, partition: i32) -> bool {
        self.partitions.contains(topic, partition)
    }

    /// Whether this is a static member that has left temporarily. The classic protocol does not report that.
    pub const fn has_left(&self) -> bool {
        self.epoch == LEAVE_STATIC_EPOCH
    }
}

/// Returns why a member of a consumer, share or streams group is unresponsive, if it has missed heartbeats or has left
/// temporarily.
pub(in crate::coordinator) fn session_wait(
    timers: &Timers<TimerKey>,
    group_id: &GroupId,
    member_id: &MemberId,
    member_epoch: i32,
    now: TimestampMs,
) -> Option<MemberWait> {
    let session = timers::session(group_id, member_id);
    if member_epoch == LEAVE_STATIC_EPOCH {
        return Some(MemberWait::LeftTemporarily { fenced_at: timers.deadline(&session)? });
    }
    let (last_heartbeat_at, fenced_at) = timers::missed_heartbeats(timers, &session, now)?;
    Some(MemberWait::MissedHeartbeats { last_heartbeat_at, fenced_at })
}

/// Returns the wait for the assignment interval, unless that has elapsed since `assigned_at`.
pub(in crate::coordinator) fn interval_wait(assigned_at: TimestampMs, interval_ms: i32, env: &Env) -> Option<Wait> {
    if is_interval_over(assigned_at, interval_ms, env.wall()) {
        return None;
    }
    Some(Wait::AssignmentInterval { until: env.timer_at(assigned_at.plus_ms(i64::from(interval_ms))) })
}
