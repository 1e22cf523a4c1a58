//! The replicas that each task has before the assignment, from the members' tasks and reported offsets.

use std::cmp::Reverse;

use crate::coordinator::streams::assignor::index::{ByTask, GroupIndex, IndexVec, MemberIdx, ProcessIdx, TaskIdx};
use crate::coordinator::streams::assignor::{AssignmentSettings, is_known_offset, lag};
use crate::coordinator::streams::tasks::{Role, Tasks};

/// The offset of a replica that a member holds without reporting an offset, if the task has lost its active replica.
/// Otherwise such a replica has offset 0, because it may just have been assigned.
const PRESUMED_COMPLETE: i64 = i64::MAX;

/// How far a replica is. Greater is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    /// Its lag is too high, or no member keeps it up to date.
    Behind,
    /// Its member has reported no lag, or has stopped sending heartbeats.
    Unknown,
    CaughtUp,
}

/// What one process has of one task.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replica {
    pub(super) process: ProcessIdx,
    /// The member that holds the task or is about to. `None` for state that is only on disk.
    pub(super) member: Option<MemberIdx>,
    /// The role in the target assignment.
    pub(super) role: Option<Role>,
    /// Whether the member has the task as an active one in its current assignment.
    pub(super) is_active_now: bool,
    /// Whether a member that sends heartbeats has the task in its current assignment, in any role.
    is_open: bool,
    pub(super) progress: Progress,
    pub(super) offset: i64,
    /// The offset that members report without holding the replica, which they can only have from its files.
    pub(super) offset_on_disk: Option<i64>,
    /// How much is lost by giving up the replica, up to [`Replica::WORTH_MAX`]. A process without a replica has 0.
    pub(super) worth: u8,
}

impl Replica {
    pub(super) const WORTH_MAX: u8 = 6;
    /// The most that state is worth if it is only on disk.
    pub(super) const UNUSED_WORTH_MAX: u8 = 2;

    /// Whether the task may depend on this replica. An active or standby replica counts until it is known to be behind,
    /// so that a missing report never costs a copy.
    pub(super) fn is_copy(&self) -> bool {
        match self.progress {
            Progress::CaughtUp => true,
            Progress::Unknown => matches!(self.role, Some(Role::Active | Role::Standby)),
            Progress::Behind => false,
        }
    }

    /// Whether this replica processes the task's records, as far as is known.
    pub(super) fn is_running(&self) -> bool {
        self.role == Some(Role::Active) && self.progress != Progress::Behind
    }

    /// Grades the replica coarsely, so that the goal does not change with every report. An assigned replica is worth more
    /// than any unused state. Unused state can look better than it is, because nobody reports its end offset.
    fn grade(&self, newest_offset: i64) -> u8 {
        if self.is_running() {
            return Self::WORTH_MAX;
        }
        if self.progress == Progress::CaughtUp {
            return Self::WORTH_MAX - 1;
        }
        let base = if self.role.is_some() { Self::UNUSED_WORTH_MAX + 1 } else { 1 };
        base + u8::from(self.offset >= newest_offset / 2)
    }
}

/// The group before the assignment.
#[allow(clippy::struct_excessive_bools, reason = "the facts are independent")]
pub(super) struct GroupState<'a> {
    pub(super) index: &'a GroupIndex<'a>,
    pub(super) settings: &'a AssignmentSettings,
    /// Whether replicas may be assigned without a warm-up. They are then expected to lag, and stay in place if they do.
    pub(super) tolerates_lag: bool,
    /// Whether a process may have members that were killed. Their reports are out of date, and they inflate its share.
    pub(super) may_have_dead_members: IndexVec<ProcessIdx, bool>,
    /// Whether a task that has a standby has lost its active replica.
    pub(super) is_failover: bool,
    /// Whether a member has joined.
    pub(super) has_join: bool,
    /// Whether any assignor would move tasks: a member has joined or lacks its share, or a task has no active replica.
    pub(super) must_rebalance: bool,
    replicas: ByTask<Replica>,
}

impl<'a> GroupState<'a> {
    pub(super) fn new(index: &'a GroupIndex<'a>, settings: &'a AssignmentSettings, tolerates_lag: bool) -> Self {
        let mut collector = Collector {
            index,
            lagging: if tolerates_lag { Progress::Unknown } else { Progress::Behind },
            acceptable_lag: settings.acceptable_recovery_lag,
            replicas: Vec::new(),
            positions: index.per_task(|| usize::MAX),
            newest_offsets: index.per_task(|| 0),
        };
        for members in index.processes.items() {
            for member in members {
                collector.add_tasks(*member);
            }
            for member in members {
                collector.add_report(*member);
            }
        }
        let may_have_dead_members =
            index.processes.map(|members| members.iter().any(|member| index.members[*member].spec.may_be_dead()));
        let replicas = collector.finish();
        let is_failover = index.tasks(true).any(|task| {
            let has_role = |role: Role| replicas.of(task).iter().any(|replica| replica.role == Some(role));
            has_role(Role::Standby) && !has_role(Role::Active)
        });
        let has_join = index.members.items().iter().any(|member| member.spec.target.is_none());
        let is_unowned = |task| replicas.of(task).iter().all(|replica| replica.role != Some(Role::Active));
        let must_rebalance = has_join
            || index.has_underloaded_silent_member()
            || index.tasks(true).chain(index.tasks(false)).any(is_unowned);
        Self { index, settings, tolerates_lag, may_have_dead_members, is_failover, has_join, must_rebalance, replicas }
    }

    /// Returns the task's replicas, most valuable first.
    pub(super) fn replicas(&self, task: TaskIdx) -> &[Replica] {
        self.replicas.of(task)
    }

    pub(super) fn replica(&self, task: TaskIdx, process: ProcessIdx) -> Option<&Replica> {
        self.replicas(task).iter().find(|replica| replica.process == process)
    }

    /// Returns the replica that is active in the target assignment.
    pub(super) fn active_replica(&self, task: TaskIdx) -> Option<&Replica> {
        self.replicas(task).iter().find(|replica| replica.role == Some(Role::Active))
    }

    /// Whether the replica's member has stopped sending heartbeats.
    pub(super) fn is_away(&self, replica: &Replica) -> bool {
        replica.member.is_some_and(|member| self.index.members[member].spec.is_unresponsive)
    }

    /// Whether the replica may have been lost in a restart of its process. The new members have the process id of the
    /// old ones, which stay in the group until their sessions expire. That expiry is a failover.
    ///
    /// At any other time, a replica that is not open is only changing members.
    pub(super) fn may_be_lost(&self, replica: &Replica) -> bool {
        let can_report = |member: &MemberIdx| {
            let spec = self.index.members[*member].spec;
            !spec.is_unresponsive && !spec.is_silent
        };
        (self.may_have_dead_members[replica.process] || self.is_failover)
            && !replica.is_open
            && replica.progress != Progress::CaughtUp
            && self.index.processes[replica.process].iter().any(can_report)
    }

    pub(super) fn worth(&self, task: TaskIdx, process: ProcessIdx) -> u8 {
        self.replica(task, process).map_or(0, |replica| replica.worth)
    }

    /// Returns the replica that can process the task's records soonest. The active replica wins unless another is ahead
    /// of it by more than the acceptable lag.
    ///
    /// Members report at different times, so a standby that restores beside the active replica may only seem to be
    /// ahead. It does not count until it has caught up.
    pub(super) fn best_replica(&self, task: TaskIdx) -> Option<&Replica> {
        let has_started =
            || self.active_replica(task).is_some_and(|active| active.is_active_now && !self.is_away(active));
        let restores_beside_active = |replica: &Replica| {
            replica.role == Some(Role::Standby) && replica.progress == Progress::Behind && has_started()
        };
        self.replicas(task).iter().filter(|replica| !restores_beside_active(replica)).min_by_key(|replica| {
            let is_active = replica.role == Some(Role::Active);
            let head_start = if is_active { self.settings.acceptable_recovery_lag } else { 0 };
            let offset = replica.offset.saturating_add(head_start);
            Reverse((replica.is_running(), replica.progress == Progress::CaughtUp, offset, is_active))
        })
    }

    /// The number of standbys that each stateful task can have.
    pub(super) fn standby_count(&self) -> usize {
        self.settings.num_standby_replicas.min(self.index.processes.len() - 1)
    }

    pub(super) fn thread_count(&self, process: ProcessIdx) -> usize {
        self.index.processes[process].len()
    }
}

/// Merges what the members of each process have and report. It must be given one process after the other.
struct Collector<'a> {
    index: &'a GroupIndex<'a>,
    /// The progress of an assigned replica whose lag is too high.
    lagging: Progress,
    acceptable_lag: i64,
    replicas: Vec<(TaskIdx, Replica)>,
    /// The position in `replicas` of each task's latest replica.
    positions: IndexVec<TaskIdx, usize>,
    /// The highest offset or end offset that any member reports for each task.
    newest_offsets: IndexVec<TaskIdx, i64>,
}

impl Collector<'_> {
    /// Adds the member's current and target tasks. The roles are those of the target, which the member may not have
    /// reached yet.
    fn add_tasks(&mut self, member: MemberIdx) {
        let index = self.index;
        let spec = index.members[member].spec;
        let current = [(Role::Active, &spec.active), (Role::Standby, &spec.standby), (Role::Warmup, &spec.warmup)];
        for (role, tasks) in current {
            let runs = role == Role::Active && !spec.is_unresponsive;
            for task in index.task_indexes(tasks) {
                let replica = self.replica(task, member);
                replica.member.get_or_insert(member);
                replica.is_active_now |= role == Role::Active;
                replica.is_open |= !spec.is_unresponsive;
                replica.progress = replica.progress.max(if runs { Progress::CaughtUp } else { Progress::Unknown });
                if role != Role::Warmup {
                    replica.offset = PRESUMED_COMPLETE;
                }
            }
        }
        for (role, tasks) in spec.target.as_ref().map_or(current, Tasks::by_role) {
            for task in index.task_indexes(tasks) {
                let replica = self.replica(task, member);
                replica.member = Some(member);
                replica.role = Some(role);
                replica.progress = replica.progress.max(Progress::Unknown);
            }
        }
    }

    /// Adds the member's offsets. They cover all state of its process. A lag counts only for its own replicas, or if it
    /// has just joined, because any other may be left over from a revoked task.
    fn add_report(&mut self, member: MemberIdx) {
        let index = self.index;
        let spec = index.members[member].spec;
        let mut end_offsets = index.indexed_offsets(&spec.task_end_offsets).peekable();
        for (task, offset) in index.indexed_offsets(&spec.task_offsets).filter(|(_, offset)| is_known_offset(*offset)) {
            // Both lists are sorted by task, so skip the end offsets of the earlier tasks.
            while end_offsets.next_if(|(other, _)| *other < task).is_some() {}
            let end_offset = end_offsets.next_if(|(other, _)| *other == task);
            let lag = end_offset.and_then(|(_, end_offset)| lag(offset, end_offset));
            self.newest_offsets[task] = self.newest_offsets[task].max(offset + lag.unwrap_or(0));

            let (acceptable_lag, lagging) = (self.acceptable_lag, self.lagging);
            let replica = self.replica(task, member);
            replica.offset = if replica.offset == PRESUMED_COMPLETE { offset } else { replica.offset.max(offset) };
            if end_offset.is_none() && replica.member != Some(member) {
                replica.offset_on_disk = replica.offset_on_disk.max(Some(offset));
            }
            let is_current = replica.member.map_or(spec.target.is_none(), |holder| holder == member);
            match lag.filter(|_| is_current) {
                Some(lag) if lag > acceptable_lag => replica.progress = lagging,
                Some(_) if !spec.is_unresponsive => replica.progress = Progress::CaughtUp,
                _ => {}
            }
        }
    }

    /// Returns the replica of `task` in the process of `member`, and adds it if there is none.
    fn replica(&mut self, task: TaskIdx, member: MemberIdx) -> &mut Replica {
        let process = self.index.process_of(member);
        if self.replicas.get(self.positions[task]).is_none_or(|(_, latest)| latest.process != process) {
            self.positions[task] = self.replicas.len();
            let replica = Replica {
                process,
                member: None,
                role: None,
                is_active_now: false,
                is_open: false,
                progress: Progress::Behind,
                offset: 0,
                offset_on_disk: None,
                worth: 0,
            };
            self.replicas.push((task, replica));
        }
        &mut self.replicas.get_mut(self.positions[task]).expect("the replica exists or has just been added").1
    }

    fn finish(mut self) -> ByTask<Replica> {
        self.replicas.retain(|(_, replica)| replica.member.is_some() || replica.offset > 0);
        let mut has_active = self.index.per_task(|| false);
        for (task, replica) in &self.replicas {
            has_active[*task] |= replica.role == Some(Role::Active);
        }
        for (task, replica) in &mut self.replicas {
            if has_active[*task] && replica.offset == PRESUMED_COMPLETE {
                replica.offset = 0;
            }
            // A replica outside the target counts as revoked. Otherwise each assignment could swap it with its replacement
            // until its member has revoked it. In a failover, it may be the only one that has caught up.
            if has_active[*task] && replica.member.is_some() && replica.role.is_none() {
                replica.progress = Progress::Behind;
            }
            replica.worth = replica.grade(self.newest_offsets[*task]);
        }
        let mut replicas = ByTask::new(&self.replicas, self.index);
        replicas.sort_each_by_key(|replica| Reverse(replica.worth));
        replicas
    }
}
