//! Finds cycles of transactions in which each one read a write of the previous one.
//!
//! These are the only cycles that Kafka forbids. A write gets its offset when it is sent, not when it is committed, so
//! concurrent transactions interleave freely, and a cycle that relies on the order of two writes is allowed. That
//! includes every G0 cycle, and each G1c cycle that has a write-write edge.

use std::collections::{BTreeMap, BTreeSet};

use super::index::TransactionId;
use super::{Anomaly, Report};

/// The readers of each transaction's writes.
#[derive(Default)]
pub struct Dependencies(BTreeMap<TransactionId, BTreeSet<TransactionId>>);

impl Dependencies {
    pub fn add(&mut self, writer: TransactionId, reader: TransactionId) {
        self.0.entry(writer).or_default().insert(reader);
    }

    /// Searches depth first and removes each edge as it is followed. The search does not recurse, because a path can be
    /// as long as the history.
    pub fn check(mut self, report: &mut Report) {
        while let Some(&root) = self.0.keys().next() {
            let mut path = vec![root];
            let mut depths = BTreeMap::from([(root, 0)]);
            while let Some(&writer) = path.last() {
                let Some(reader) = self.0.get_mut(&writer).and_then(BTreeSet::pop_first) else {
                    self.0.remove(&writer);
                    depths.remove(&writer);
                    path.pop();
                    continue;
                };
                if let Some(&depth) = depths.get(&reader) {
                    let cycle = &path[depth..];
                    report.add(Anomaly::Cycle, format!("the transactions of lines {cycle:?} read in a circle"));
                } else {
                    depths.insert(reader, path.len());
                    path.push(reader);
                }
            }
        }
    }
}
