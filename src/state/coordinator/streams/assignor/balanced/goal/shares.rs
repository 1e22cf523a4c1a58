//! Each process's share of a number of replicas, in proportion to its threads.

use std::cmp::Reverse;

use crate::coordinator::streams::assignor::balanced::state::GroupState;
use crate::coordinator::streams::assignor::index::{IndexVec, ProcessIdx, TaskIdx};

/// The resolution of [`Level::density`].
const DENSITY_SCALE: u64 = 1 << 20;

/// How full a process is with one particular replica. Each further replica has the same level or a higher one, so moves
/// from higher to lower levels come to an end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::coordinator::streams::assignor::balanced) struct Level {
    /// 0 if the process needs the replica for its share, 1 if the replica rounds the share up, and 2 if it is a surplus.
    pub(super) band: u8,
    /// Replicas per thread. It orders the processes that zones keep from reaching their shares.
    density: u64,
}

#[derive(Clone, Copy)]
struct Share {
    min: usize,
    max: usize,
    thread_count: usize,
}

pub(in crate::coordinator::streams::assignor::balanced) struct Shares {
    of_process: IndexVec<ProcessIdx, Share>,
    /// The number of processes whose share must be rounded up.
    remainder: usize,
}

impl Shares {
    pub(super) fn new(state: &GroupState<'_>, replica_count: usize) -> Self {
        let member_count = state.index.members.len();
        let of_process = state.index.processes.map(|members| {
            let scaled = replica_count.saturating_mul(members.len());
            Share { min: scaled / member_count, max: scaled.div_ceil(member_count), thread_count: members.len() }
        });
        let remainder = replica_count - of_process.items().iter().map(|share| share.min).sum::<usize>();
        Self { of_process, remainder }
    }

    /// Narrows the shares of the stateful `tasks` so that the shares of `all` tasks can be met too.
    ///
    /// If both shares of a process round down to the same number, rounding up the first also rounds up the second. That
    /// is possible for only `all.remainder` processes. Those that already run more come first.
    pub(super) fn leaving_room_for(mut self, all: &Self, state: &GroupState<'_>, tasks: &[TaskIdx]) -> Self {
        if self.remainder <= all.remainder {
            return self;
        }
        let mut counts = self.of_process.map(|_| 0);
        for best in tasks.iter().filter_map(|task| state.best_replica(*task)) {
            counts[best.process] += 1;
        }
        let mut rivals = Vec::new();
        for (process, share) in self.of_process.iter() {
            if share.max > all.of_process[process].min {
                rivals.push((Reverse(counts[process] > share.min), process));
            }
        }
        rivals.sort_unstable();
        for (_, process) in rivals.into_iter().skip(all.remainder) {
            self.of_process[process].max = self.of_process[process].min;
        }
        self
    }

    /// Returns the level of the process's replica number `count`, counting from 1.
    pub(in crate::coordinator::streams::assignor::balanced) fn level(
        &self,
        process: ProcessIdx,
        count: usize,
    ) -> Level {
        let share = self.of_process[process];
        let band = u8::from(count > share.min) + u8::from(count > share.max);
        // Measuring at the middle of the replica favors neither large nor small processes.
        let density = (2 * count as u64).saturating_sub(1) * DENSITY_SCALE / share.thread_count as u64;
        Level { band, density: if band == 1 { 0 } else { density } }
    }
}
