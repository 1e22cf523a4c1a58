//! Each process's share of a number of replicas, in proportion to its threads.

use std::ops::RangeInclusive;

use crate::coordinator::streams::assignor::balanced::state::GroupState;
use crate::coordinator::streams::assignor::index::{GroupIndex, IndexVec, ProcessIdx};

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
}

/// Returns the process's share of `replica_count` replicas, rounded down and up.
pub(super) fn share(index: &GroupIndex<'_>, process: ProcessIdx, replica_count: usize) -> RangeInclusive<usize> {
    let scaled = replica_count.saturating_mul(index.processes[process].len());
    scaled / index.members.len()..=scaled.div_ceil(index.members.len())
}

impl Shares {
    pub(super) fn new(state: &GroupState<'_>, replica_count: usize) -> Self {
        let of_process = state.index.processes.iter().map(|(process, members)| {
            let (min, max) = share(state.index, process, replica_count).into_inner();
            Share { min, max, thread_count: members.len() }
        });
        Self { of_process: IndexVec::new(of_process.collect()) }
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
