//! What members were told and what the cluster has taken, set against each other.

use std::collections::{BTreeMap, BTreeSet};

use crate::protocol::{Request, Response};

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Ledger {
    /// What must never happen, and has.
    pub(super) faults: Vec<String>,
    /// Who was given a partition, by partition and member epoch.
    given: BTreeMap<(i32, i32), String>,
    /// For each partition the newest owner that knows of it, with the epoch at which it got it. It may read the offset at once.
    newest: BTreeMap<i32, (i32, String)>,
    /// What each member believes that it has.
    pub(super) owned: BTreeMap<String, BTreeSet<i32>>,
    /// Partitions for which the cluster has taken a commit since this was cleared.
    pub(super) committed: BTreeSet<i32>,
    /// Groups whose setting was acknowledged.
    pub(super) configured: Vec<String>,
    pub(super) commits: u64,
}

impl Ledger {
    pub(super) fn is_given(&mut self, member: &str, partition: i32, epoch: i32) {
        if let Some(other) = self.given.insert((partition, epoch), member.to_owned()).filter(|other| other != member) {
            self.faults.push(format!("partition {partition} was given to {other} and to {member} at epoch {epoch}"));
        }
        let newest = self.newest.entry(partition).or_default();
        *newest = newest.clone().max((epoch, member.to_owned()));
    }

    /// The metadata of each offset is its member, and the epoch at which that got the partition.
    pub(super) fn cluster_has_answered(&mut self, request: &Request, answer: &Response) {
        macro_rules! taken {
            ($request:expr, $answer:expr) => {
                for (sent, told) in $request.topics[0].partitions.iter().zip(&$answer.topics[0].partitions) {
                    if told.error_code == 0 {
                        self.is_committed(sent.partition_index, sent.committed_metadata.as_deref().unwrap());
                    }
                }
            };
        }
        match (request, answer) {
            (Request::OffsetCommit(request), Response::OffsetCommit(answer)) => taken!(request, answer),
            (Request::TxnOffsetCommit(request), Response::TxnOffsetCommit(answer)) => taken!(request, answer),
            _ => {}
        }
    }

    fn is_committed(&mut self, partition: i32, metadata: &str) {
        let (member, since) = metadata.split_once(' ').unwrap();
        let (epoch, owner) = &self.newest[&partition];
        if owner != member && *epoch > since.parse().unwrap() {
            self.faults.push(format!(
                "{member} of epoch {since} has committed partition {partition}, which {owner} got at {epoch}"
            ));
        }
        self.committed.insert(partition);
        self.commits += 1;
    }
}
