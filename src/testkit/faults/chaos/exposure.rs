//! What a Kafka cluster can do to one request: its retriable errors, and the member or transaction that can expire.

use streamkeeper_base::types::ErrorCode::{
    self, ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, FetchSessionIdNotFound,
    NotCoordinator, NotEnoughReplicas, NotEnoughReplicasAfterAppend, NotLeaderOrFollower, RebalanceInProgress,
    RequestTimedOut,
};
use streamkeeper_batch::BatchHeader;
use streamkeeper_protocol::apis::WorkloadRequest;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::{FetchRequest, ProduceRequest};
use streamkeeper_protocol::{ApiKey, Request};

use super::table::ChaosFault;
use crate::faults::coordinator::CoordinatorState;

pub(super) const ACKS_ALL: i16 = -1;
/// The first `EndTxn` version in which Kafka 4.4 rejects a commit after a timeout with `INVALID_TXN_STATE` instead of
/// `PRODUCER_FENCED`. This is a bug in Kafka (KAFKA-20785) that shuts down a correct Streams application.
const FATAL_LATE_COMMIT_SINCE: i16 = 5;

/// The errors of a request that adds to a transaction, in addition to those of every coordinator.
const TRANSACTION_ERRORS: &[ChaosFault] = &[ChaosFault::Error(ConcurrentTransactions)];
/// The errors of a commit, in addition to those of every coordinator.
const COMMIT_ERRORS: &[ChaosFault] =
    &[ChaosFault::ErrorAfterWrite(CoordinatorNotAvailable), ChaosFault::ErrorAfterWrite(NotCoordinator)];

pub(super) struct Member<'a> {
    pub(super) group: &'a str,
    pub(super) member: &'a str,
}

/// The faults that depend on a request's API and content.
#[derive(Default)]
pub(super) struct Exposure<'a> {
    /// The retriable errors that Kafka can return.
    pub(super) errors: Vec<ChaosFault>,
    /// The member that can be fenced: the sender of a heartbeat or an offset commit.
    pub(super) member: Option<Member<'a>>,
    /// The transaction that can be aborted. Set only for requests that occur once in a transaction. If each Produce
    /// request could trigger an abort, a large transaction would never commit.
    pub(super) ending_transaction: Option<&'a str>,
}

impl<'a> Exposure<'a> {
    pub(super) fn of_request(request: &'a Request, version: i16) -> Option<Self> {
        let (workload, _traffic) = request.as_workload()?;
        Self::of(workload, request.api(), version)
    }

    /// Returns `None` if a fault would stall the group for a session timeout. There are two such cases:
    ///
    /// - The member is leaving. Clients do not retry that request.
    /// - A heartbeat lets the broker assign the member id. A client that misses the response joins again as another
    ///   member.
    fn of(request: WorkloadRequest<'a>, api: ApiKey, version: i16) -> Option<Self> {
        use WorkloadRequest as Api;
        let at_coordinator = |others| Self::with_errors(coordinator_errors(api, version, others));
        let exposure = match request {
            // `OffsetFetch` has no errors, because librdkafka never starts to fetch after a coordinator error there.
            Api::Metadata(_) | Api::OffsetFetch(_) | Api::ShareFetch(_) | Api::ShareAcknowledge(_) => Self::default(),
            Api::Produce(request) => Self::with_errors(produce_errors(request)),
            Api::Fetch(request) => Self::with_errors(fetch_errors(request)),
            Api::ListOffsets(_) | Api::OffsetForLeaderEpoch(_) => Self::rejected_with(NotLeaderOrFollower),
            Api::FindCoordinator(_) => Self::rejected_with(CoordinatorNotAvailable),

            Api::JoinGroup(request) if request.member_id.is_empty() => at_coordinator(&[]),
            // After any other error in a join, some clients forget their member id without leaving the group.
            Api::JoinGroup(_) => Self::with_errors(Vec::new()),
            Api::SyncGroup(_) => {
                Self::with_errors([NotCoordinator, RebalanceInProgress].map(ChaosFault::Error).to_vec())
            }
            Api::Heartbeat(request) => at_coordinator(&[]).with_member(&request.group_id, &request.member_id),
            Api::ConsumerGroupHeartbeat(request) if request.member_id.is_empty() => return None,
            Api::ConsumerGroupHeartbeat(request) => {
                at_coordinator(&[]).with_heartbeat(&request.group_id, &request.member_id, request.member_epoch)?
            }
            Api::StreamsGroupHeartbeat(request) => {
                at_coordinator(&[]).with_heartbeat(&request.group_id, &request.member_id, request.member_epoch)?
            }
            Api::ShareGroupHeartbeat(request) => {
                at_coordinator(&[]).with_heartbeat(&request.group_id, &request.member_id, request.member_epoch)?
            }
            Api::OffsetCommit(request) => {
                at_coordinator(COMMIT_ERRORS).with_member(&request.group_id, &request.member_id)
            }

            Api::InitProducerId(request) if request.transactional_id.is_none() => {
                Self::rejected_with(CoordinatorLoadInProgress)
            }
            Api::InitProducerId(_) | Api::AddPartitionsToTxn(_) => at_coordinator(TRANSACTION_ERRORS),
            Api::AddOffsetsToTxn(request) => {
                at_coordinator(TRANSACTION_ERRORS).with_transaction(&request.transactional_id)
            }
            Api::TxnOffsetCommit(request) => at_coordinator(COMMIT_ERRORS)
                .with_member(&request.group_id, &request.member_id)
                .with_transaction(&request.transactional_id),
            Api::EndTxn(request) if request.committed && version < FATAL_LATE_COMMIT_SINCE => {
                at_coordinator(COMMIT_ERRORS).with_transaction(&request.transactional_id)
            }
            Api::EndTxn(_) => at_coordinator(COMMIT_ERRORS),
        };
        Some(exposure)
    }

    fn with_errors(errors: Vec<ChaosFault>) -> Self {
        Self { errors, ..Self::default() }
    }

    fn rejected_with(error: ErrorCode) -> Self {
        Self::with_errors(vec![ChaosFault::Error(error)])
    }

    /// Adds the request's sender, unless it is not a member.
    fn with_member(self, group: &'a str, member: &'a str) -> Self {
        if member.is_empty() { self } else { Self { member: Some(Member { group, member }), ..self } }
    }

    /// Adds the sender of a heartbeat, unless it is joining. Returns `None` if it is leaving.
    fn with_heartbeat(self, group: &'a str, member: &'a str, member_epoch: i32) -> Option<Self> {
        match member_epoch {
            ..JOIN_EPOCH => None,
            JOIN_EPOCH => Some(self),
            _ => Some(self.with_member(group, member)),
        }
    }

    fn with_transaction(self, transactional_id: &'a str) -> Self {
        Self { ending_transaction: Some(transactional_id), ..self }
    }
}

/// The errors of a coordinator that has moved, is loading or is unavailable, followed by `others`.
fn coordinator_errors(api: ApiKey, version: i16, others: &[ChaosFault]) -> Vec<ChaosFault> {
    let mut errors = Vec::new();
    for state in [CoordinatorState::Moved, CoordinatorState::Loading] {
        if state.affects(api) {
            errors.push(ChaosFault::Error(state.error(api, version)));
        }
    }
    errors.push(ChaosFault::Error(CoordinatorNotAvailable));
    errors.extend(others);
    errors
}

fn fetch_errors(request: &FetchRequest) -> Vec<ChaosFault> {
    if request.session_epoch > 0 {
        vec![ChaosFault::Error(FetchSessionIdNotFound)]
    } else if request.topics.is_empty() {
        Vec::new()
    } else {
        vec![ChaosFault::Error(NotLeaderOrFollower)]
    }
}

fn produce_errors(request: &ProduceRequest) -> Vec<ChaosFault> {
    let mut errors = Vec::new();
    if request.acks == ACKS_ALL {
        errors.extend(
            [RequestTimedOut, NotEnoughReplicasAfterAppend, NotLeaderOrFollower].map(ChaosFault::ErrorAfterWrite),
        );
    }
    // Never reject a producer's first batch. A partition accepts any sequence number from a new producer, so a second
    // batch in flight would overtake the rejected batch. No client can prevent that.
    if request.acks == 0 || has_first_batch_of_producer(request) {
        return errors;
    }
    errors.push(ChaosFault::Error(NotLeaderOrFollower));
    if request.acks == ACKS_ALL {
        errors.push(ChaosFault::Error(NotEnoughReplicas));
    }
    errors
}

fn has_first_batch_of_producer(request: &ProduceRequest) -> bool {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let mut headers = partitions.filter_map(|partition| BatchHeader::parse(partition.records.as_ref()?).ok());
    headers.any(|header| header.has_producer() && header.base_sequence == 0)
}
