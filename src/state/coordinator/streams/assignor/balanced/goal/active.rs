//! Places the active replicas, so that each process has its share of every subtopology, of the stateful tasks, and of
//! all tasks. Among such placements, it takes one that gives up the least state.
//!
//! That is a minimum-cost [flow](super::flow), in which each task is a unit that starts on its best replica:
//!
//! ```text
//! subtopology on process ─share─> stateful tasks of process ─share─> tasks of process ─share─> sink
//!    │             ^     ^
//!    └─> task ─────┘     │        to a process that has some of its state
//!          └─> exchange ─┘        to any process
//! ```
//!
//! The exact shares are a fractional flow. So a whole one exists too, in which each share is rounded up or down.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::flow::Network;
use super::shares::share;
use crate::coordinator::streams::assignor::balanced::Placement;
use crate::coordinator::streams::assignor::balanced::locations::alternate;
use crate::coordinator::streams::assignor::balanced::state::{GroupState, Replica};
use crate::coordinator::streams::assignor::index::{EdgeIdx, IndexVec, MemberIdx, NodeIdx, ProcessIdx, TaskIdx};
use crate::coordinator::streams::tasks::Role;

/// The most pairs of a subtopology and a process that get a share. It bounds the size of the network.
pub(in crate::coordinator::streams::assignor) const SHARES_MAX: usize = 100_000;

/// The cost of moving a stateless task. It is below that of promoting a standby.
const STATELESS_COST: u8 = 1;

/// Tasks of which each process gets its share, and their part of the network.
struct Row {
    is_stateful: bool,
    tasks: Vec<TaskIdx>,
    /// The node of the tasks that run on each process.
    nodes: IndexVec<ProcessIdx, NodeIdx>,
    /// The tasks by the process of their best replica, and by the cost of a start without state.
    classes: BTreeMap<(ProcessIdx, u8), Class>,
    /// The edges on which a task moves to another of its replicas.
    handovers: Vec<(TaskIdx, ProcessIdx, EdgeIdx)>,
    /// The edges from the exchange.
    arrivals: Vec<(ProcessIdx, EdgeIdx)>,
}

/// Tasks that can take each other's place at the exchange.
#[derive(Default)]
struct Class {
    tasks: Vec<TaskIdx>,
    /// The edges to the exchange.
    departures: Vec<EdgeIdx>,
}

/// Returns the active replica of each task. Tasks without state are dealt in the order of `ring`.
pub(super) fn place(state: &GroupState<'_>, ring: &[ProcessIdx]) -> Placement {
    let index = state.index;
    let mut placement = index.per_task(Vec::new);
    let mut network = Network::new();
    let totals = index.processes.map(|_| network.add_node());
    let stateful_totals = index.processes.map(|_| network.add_node());
    let mut rows = rows(state, &mut network);
    for row in &rows {
        for task in &row.tasks {
            let Some(best) = state.best_replica(*task) else { continue };
            placement[*task].push(best.process);
            network.supply(row.nodes[best.process]);
        }
        let sums = if row.is_stateful { &stateful_totals } else { &totals };
        for (process, node) in row.nodes.iter().rev() {
            network.connect_within(*node, sums[process], share(index, process, row.tasks.len()));
        }
    }
    let (sink, stateful_count) = (network.add_sink(index.task_count()), index.stateful_task_count());
    for (process, total) in totals.iter() {
        network.connect_within(stateful_totals[process], *total, share(index, process, stateful_count));
        network.connect_within(*total, sink, share(index, process, index.task_count()));
    }
    if !network.has_excess() && placement.items().iter().all(|processes| !processes.is_empty()) {
        return placement;
    }

    let mut is_listed = index.processes.map(|_| false);
    let order: Vec<_> = ring.iter().copied().filter(|next| !std::mem::replace(&mut is_listed[*next], true)).collect();
    for row in &mut rows {
        row.add_moves(state, &order, &mut network);
    }
    network.solve();
    let mut loads = index.members.map(|_| 0);
    for rows in rows.chunk_by(|first, second| first.is_stateful == second.is_stateful) {
        for row in rows {
            row.hand_over(state, &network, &mut placement, &mut loads);
        }
        for row in rows {
            row.exchange(state, &network, &mut placement, &mut loads);
        }
    }
    placement
}

/// Returns a row for each subtopology, the stateful ones first. Beyond [`SHARES_MAX`], the smallest subtopologies of each
/// kind have one row together.
fn rows(state: &GroupState<'_>, network: &mut Network) -> Vec<Row> {
    let index = state.index;
    let mut lists: Vec<(bool, Vec<TaskIdx>)> = Vec::new();
    for is_stateful in [true, false] {
        lists.extend(index.subtopologies(is_stateful).map(|tasks| (is_stateful, tasks.collect())));
    }
    lists.sort_by_key(|(_, tasks)| Reverse(tasks.len()));
    let smallest = lists.split_off(lists.len().min(SHARES_MAX / index.processes.len()));
    for kind in [true, false] {
        let of_kind = smallest.iter().filter(|(is_stateful, _)| *is_stateful == kind);
        lists.push((kind, of_kind.flat_map(|(_, tasks)| tasks).copied().collect()));
    }
    lists.retain(|(_, tasks)| !tasks.is_empty());
    lists.sort_by_key(|(is_stateful, _)| !is_stateful);
    let to_row = |(is_stateful, tasks)| Row {
        is_stateful,
        tasks,
        nodes: index.processes.map(|_| network.add_node()),
        classes: BTreeMap::new(),
        handovers: Vec::new(),
        arrivals: Vec::new(),
    };
    lists.into_iter().map(to_row).collect()
}

/// What it saves to run a stateful task on a replica, compared with a restore from the start.
fn saving(replica: &Replica) -> u8 {
    match replica.worth {
        0 => 0,
        1 => 8,
        2 => 24,
        3 => 28,
        4 => 40,
        5 => 60,
        Replica::WORTH_MAX.. => 64,
    }
}

impl Row {
    /// Adds the edges on which tasks change processes.
    fn add_moves(&mut self, state: &GroupState<'_>, order: &[ProcessIdx], network: &mut Network) {
        let exchange = network.add_node();
        for process in order.iter().rev() {
            self.arrivals.push((*process, network.connect(exchange, self.nodes[*process], self.tasks.len(), 0)));
        }
        self.arrivals.reverse();
        for task in &self.tasks {
            let Some(best) = state.best_replica(*task) else {
                network.supply(exchange);
                continue;
            };
            let cost = if self.is_stateful { saving(best) } else { STATELESS_COST };
            let class = self.classes.entry((best.process, cost)).or_default();
            class.tasks.push(*task);
            if !self.is_stateful || state.replicas(*task).len() == 1 {
                continue;
            }
            let node = network.add_node();
            network.connect(self.nodes[best.process], node, 1, 0);
            class.departures.push(network.connect(node, exchange, 1, cost));
            for other in state.replicas(*task).iter().rev().filter(|other| other.process != best.process) {
                // An active replica stays unless its move gains something.
                let loss = cost.saturating_sub(saving(other)).max(u8::from(best.role == Some(Role::Active)));
                self.handovers.push((*task, other.process, network.connect(node, self.nodes[other.process], 1, loss)));
            }
        }
        // The tasks with only one replica need no nodes of their own.
        for ((process, cost), class) in &mut self.classes {
            let count = class.tasks.len() - class.departures.len();
            class.departures.push(network.connect(self.nodes[*process], exchange, count, *cost));
        }
    }

    /// Moves the tasks that go to another of their replicas, and adds the row's tasks to the `loads` of their members.
    fn hand_over(
        &self,
        state: &GroupState<'_>,
        network: &Network,
        placement: &mut Placement,
        loads: &mut IndexVec<MemberIdx, usize>,
    ) {
        for (task, process, _) in self.handovers.iter().filter(|(.., edge)| network.flow(*edge) > 0) {
            placement[*task] = vec![*process];
        }
        for task in &self.tasks {
            if let Some(member) = placement[*task].first().and_then(|process| state.replica(*task, *process)?.member) {
                loads[member] += 1;
            }
        }
    }

    /// Deals the tasks that start without state. The flow tells how many leave each class. A process gives up those of
    /// its busiest members, so that the rest need not change members.
    fn exchange(
        &self,
        state: &GroupState<'_>,
        network: &Network,
        placement: &mut Placement,
        loads: &mut IndexVec<MemberIdx, usize>,
    ) {
        for ((process, _), class) in &self.classes {
            let count: usize = class.departures.iter().map(|edge| network.flow(*edge)).sum();
            if count == 0 {
                continue;
            }
            // The rank of a task is the load of its member after the later tasks have left.
            let mut ranked = Vec::new();
            for task in class.tasks.iter().rev().filter(|task| placement[**task].contains(process)) {
                let member = state.replica(*task, *process).and_then(|replica| replica.member);
                ranked.push((Reverse(member.map_or(usize::MAX, |member| loads[member])), *task, member));
                if let Some(member) = member {
                    loads[member] -= 1;
                }
            }
            ranked.sort_by_key(|(rank, ..)| *rank);
            for (position, (_, task, member)) in ranked.into_iter().enumerate() {
                if position < count {
                    placement[task].clear();
                } else if let Some(member) = member {
                    loads[member] += 1;
                }
            }
        }
        let places: Vec<_> = self.arrivals.iter().map(|(process, edge)| vec![*process; network.flow(*edge)]).collect();
        let mut dealer = alternate(&places).into_iter();
        for task in &self.tasks {
            if placement[*task].is_empty() {
                placement[*task].push(dealer.next().expect("as many tasks leave the exchange as enter it"));
            }
        }
    }
}
