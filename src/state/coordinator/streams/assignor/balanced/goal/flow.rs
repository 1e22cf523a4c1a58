//! Finds a minimum-cost flow by successive shortest paths. It knows nothing of tasks.
//!
//! Each round labels the nodes with their distance from the nearest excess, and then uses up all shortest paths. The
//! nodes' potentials keep the costs of the usable edges from being negative, so that Dijkstra's search applies.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::RangeInclusive;

use crate::coordinator::streams::assignor::index::{EdgeIdx, Idx, IndexVec, NodeIdx};

/// A distance counts the edges of a path below this unit, and its cost above. Among the cheapest paths, the search so
/// takes the shortest, and these have no cycles.
const COST_UNIT: i64 = 1 << 32;
const UNREACHED: i64 = i64::MAX;

pub(super) struct Network {
    nodes: IndexVec<NodeIdx, Node>,
    /// Each edge at an even position is followed by its reverse.
    edges: IndexVec<EdgeIdx, Edge>,
}

#[derive(Default)]
struct Node {
    /// The units that the node must still pass on, or receive if the number is negative.
    excess: i64,
    potential: i64,
    /// The start of the list of its edges. Ties go to the edge that was added last.
    first: Option<EdgeIdx>,
}

struct Edge {
    to: NodeIdx,
    next: Option<EdgeIdx>,
    /// The units that the edge can still carry.
    room: u32,
    cost: i16,
}

fn reverse(edge: EdgeIdx) -> EdgeIdx {
    EdgeIdx::new(edge.position() ^ 1)
}

fn units(count: usize) -> u32 {
    u32::try_from(count).expect("a group has fewer than 2^32 tasks")
}

impl Network {
    pub(super) fn new() -> Self {
        Self { nodes: IndexVec::new(Vec::new()), edges: IndexVec::new(Vec::new()) }
    }

    pub(super) fn add_node(&mut self) -> NodeIdx {
        self.nodes.push(Node::default())
    }

    /// Adds a node that must receive `count` units.
    pub(super) fn add_sink(&mut self, count: usize) -> NodeIdx {
        self.nodes.push(Node { excess: -i64::from(units(count)), ..Node::default() })
    }

    /// Gives `node` one more unit to pass on.
    pub(super) fn supply(&mut self, node: NodeIdx) {
        self.nodes[node].excess += 1;
    }

    /// Adds an edge that carries up to `capacity` units, each at `cost`.
    pub(super) fn connect(&mut self, from: NodeIdx, to: NodeIdx, capacity: usize, cost: u8) -> EdgeIdx {
        let cost = i16::from(cost);
        let edge = self.edges.push(Edge { to, next: self.nodes[from].first, room: units(capacity), cost });
        self.edges.push(Edge { to: from, next: self.nodes[to].first, room: 0, cost: -cost });
        self.nodes[from].first = Some(edge);
        self.nodes[to].first = Some(reverse(edge));
        edge
    }

    /// Adds a free edge that must carry a number of units within `bounds`. It starts with as much of the excess of
    /// `from` as the bounds allow.
    pub(super) fn connect_within(&mut self, from: NodeIdx, to: NodeIdx, bounds: RangeInclusive<usize>) {
        let (min, max) = bounds.into_inner();
        let flow = units(usize::try_from(self.nodes[from].excess).unwrap_or(0).clamp(min, max));
        let edge = self.connect(from, to, max - min, 0);
        self.carry(edge, flow - units(min));
        self.nodes[from].excess -= i64::from(flow);
        self.nodes[to].excess += i64::from(flow);
    }

    /// Returns the units on an edge of [`Self::connect`].
    pub(super) fn flow(&self, edge: EdgeIdx) -> usize {
        self.edges[reverse(edge)].room as usize
    }

    pub(super) fn has_excess(&self) -> bool {
        self.nodes.items().iter().any(|node| node.excess > 0)
    }

    /// Passes on all excess at the lowest total cost. That must be possible.
    pub(super) fn solve(&mut self) {
        while self.has_excess() {
            let distances = self.distances();
            let mut cursors = self.nodes.map(|node| node.first);
            let mut has_moved = false;
            for (source, _) in distances.iter().filter(|(_, distance)| **distance == 0) {
                has_moved |= self.drain(source, &distances, &mut cursors);
            }
            assert!(has_moved, "the network has room for all units");
            let farthest = distances.items().iter().copied().filter(|distance| *distance != UNREACHED).max();
            for (node, distance) in self.nodes.items_mut().zip(distances.items()) {
                node.potential += farthest.unwrap_or(0).min(*distance) / COST_UNIT;
            }
        }
    }

    /// Returns the distance of each node from the nearest one with an excess.
    fn distances(&self) -> IndexVec<NodeIdx, i64> {
        let mut distances = self.nodes.map(|node| if node.excess > 0 { 0 } else { UNREACHED });
        let sources = distances.iter().filter(|(_, distance)| **distance == 0);
        let mut queue: BinaryHeap<_> = sources.map(|(node, _)| Reverse((0, node))).collect();
        while let Some(Reverse((distance, from))) = queue.pop() {
            let mut cursor = self.nodes[from].first.filter(|_| distance == distances[from]);
            while let Some(edge) = cursor.map(|edge| &self.edges[edge]) {
                cursor = edge.next;
                if edge.room > 0 && distance + self.length(from, edge) < distances[edge.to] {
                    distances[edge.to] = distance + self.length(from, edge);
                    queue.push(Reverse((distances[edge.to], edge.to)));
                }
            }
        }
        distances
    }

    /// Sends the excess of `source` along shortest paths to nodes that lack units. Returns whether there was such a path.
    /// `cursors` has the first edge of each node that may still be on one.
    fn drain(
        &mut self,
        source: NodeIdx,
        distances: &IndexVec<NodeIdx, i64>,
        cursors: &mut IndexVec<NodeIdx, Option<EdgeIdx>>,
    ) -> bool {
        let excess_before = self.nodes[source].excess;
        let mut path: Vec<EdgeIdx> = Vec::new();
        while self.nodes[source].excess > 0 {
            let at = path.last().map_or(source, |edge| self.edges[*edge].to);
            if self.nodes[at].excess < 0 {
                let wanted = u32::try_from(self.nodes[source].excess.min(-self.nodes[at].excess)).unwrap_or(u32::MAX);
                let count = path.iter().map(|edge| self.edges[*edge].room).fold(wanted, u32::min);
                for edge in path.drain(..) {
                    self.carry(edge, count);
                }
                self.nodes[source].excess -= i64::from(count);
                self.nodes[at].excess += i64::from(count);
            } else if let Some(candidate) = cursors[at] {
                let edge = &self.edges[candidate];
                let is_shortest = edge.room > 0 && distances[at] + self.length(at, edge) == distances[edge.to];
                if is_shortest && (cursors[edge.to].is_some() || self.nodes[edge.to].excess < 0) {
                    path.push(candidate);
                } else {
                    cursors[at] = edge.next;
                }
            } else if path.pop().is_none() {
                break;
            }
        }
        self.nodes[source].excess < excess_before
    }

    fn length(&self, from: NodeIdx, edge: &Edge) -> i64 {
        (i64::from(edge.cost) + self.nodes[from].potential - self.nodes[edge.to].potential) * COST_UNIT + 1
    }

    fn carry(&mut self, edge: EdgeIdx, count: u32) {
        self.edges[edge].room -= count;
        self.edges[reverse(edge)].room += count;
    }
}
