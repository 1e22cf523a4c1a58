//! The invariant checker. It compares the assignments that members received with the commits that the upstream cluster
//! accepted.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use streamkeeper_protocol::{Request, Response};

const JOURNAL: &str = "sim-journal";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Checker {
    /// Invariant violations found so far.
    pub(super) violations: Vec<String>,
    /// The member that each partition was assigned to, by partition and member epoch.
    assignments: BTreeMap<(i32, i32), String>,
    /// For each partition, the assignment epoch and id of the latest member to receive it. That member may already have
    /// fetched the committed offset, so accepting a commit from an earlier owner is a violation.
    latest_owners: BTreeMap<i32, (i32, String)>,
    /// The partitions that each member believes it owns.
    pub(super) owned: BTreeMap<String, BTreeSet<i32>>,
    /// Partitions with an accepted commit since this set was last cleared.
    pub(super) committed: BTreeSet<i32>,
    /// Groups whose config change was acknowledged.
    pub(super) configured_groups: Vec<String>,
    pub(super) commit_count: u64,
    /// The members whose producers a gateway has fenced.
    pub(super) fenced: Vec<String>,
    /// The number of takeovers that did not wait for the lease of a killed gateway.
    pub(super) early_takeover_count: u64,
    /// The release that the members ran at each member epoch.
    pub(super) releases: BTreeMap<i32, u64>,
}

impl Checker {
    pub(super) fn on_assignment(&mut self, member: &str, partition: i32, epoch: i32) {
        let previous = self.assignments.insert((partition, epoch), member.to_owned());
        if let Some(other) = previous
            && other != member
        {
            self.violations
                .push(format!("partition {partition} was assigned to both {other} and {member} at epoch {epoch}"));
        }
        let latest = self.latest_owners.entry(partition).or_default();
        *latest = latest.clone().max((epoch, member.to_owned()));
    }

    /// Records that a member of this release was in the group throughout `epochs`. Two releases share an epoch if the
    /// topology changed under a live member, or if a failover undid the change.
    pub(super) fn on_membership(&mut self, release: u64, epochs: RangeInclusive<i32>) {
        for epoch in epochs {
            let other = *self.releases.entry(epoch).or_insert(release);
            if other != release {
                self.violations.push(format!("releases {other} and {release} both had members at epoch {epoch}"));
            }
        }
    }

    /// Checks a gateway's own request. It may end only the journal's transactions.
    pub(super) fn on_own_request(&mut self, request: &Request) {
        match request {
            Request::EndTxn(end) if &*end.transactional_id != JOURNAL => self.violations.push(format!("{end:?}")),
            Request::InitProducerId(init) if init.transactional_id.as_deref() != Some(JOURNAL) => {
                self.fenced.extend(init.transactional_id.as_deref().map(str::to_owned));
            }
            _ => {}
        }
    }

    /// Records accepted commits. Each offset's metadata holds the member id and the partition's assignment epoch.
    pub(super) fn on_upstream_response(&mut self, request: &Request, response: &Response) {
        macro_rules! record_commits {
            ($request:expr, $response:expr) => {
                for (sent, result) in $request.topics[0].partitions.iter().zip(&$response.topics[0].partitions) {
                    if result.error_code == 0 {
                        self.record_commit(sent.partition_index, sent.committed_metadata.as_deref().unwrap());
                    }
                }
            };
        }
        match (request, response) {
            (Request::OffsetCommit(request), Response::OffsetCommit(response)) => record_commits!(request, response),
            (Request::TxnOffsetCommit(request), Response::TxnOffsetCommit(response)) => {
                record_commits!(request, response)
            }
            (Request::DeleteGroups(_) | Request::OffsetDelete(_), _) => {
                self.violations.push(format!("the gateway deleted offsets: {request:?}"));
            }
            _ => {}
        }
    }

    fn record_commit(&mut self, partition: i32, metadata: &str) {
        let (member, assignment_epoch) = metadata.split_once(' ').unwrap();
        let (epoch, owner) = &self.latest_owners[&partition];
        if owner != member && *epoch > assignment_epoch.parse().unwrap() {
            self.violations.push(format!(
                "{member} (assignment epoch {assignment_epoch}) committed partition {partition} after it was assigned to \
                 {owner} at epoch {epoch}"
            ));
        }
        self.committed.insert(partition);
        self.commit_count += 1;
    }
}
