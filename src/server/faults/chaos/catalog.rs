//! The faults that a Kafka cluster can produce for each request, and how likely chaos mode is to inject them.

use std::time::Duration;

use super::options::ChaosKind;
use crate::protocol::apis::{Traffic, WorkloadRequest};
use crate::protocol::batch::BatchHeader;
use crate::protocol::member_epoch::JOIN_EPOCH;
use crate::protocol::messages::{FetchRequest, ProduceRequest};
use crate::protocol::{ApiKey, Request};
use crate::runtime::Expiry;
use crate::server::faults::coordinator::CoordinatorState;
use crate::server::faults::fault::Fault;
use crate::types::ErrorCode::{
    self, ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, FetchSessionIdNotFound,
    NotCoordinator, NotEnoughReplicas, NotEnoughReplicasAfterAppend, NotLeaderOrFollower, RequestTimedOut,
};
use crate::types::printable::{EXCERPT_BYTES_MAX, abbreviated};
use crate::types::{GroupId, MemberId, TransactionalId};

const DELAYS_MS: [u64; 5] = [50, 100, 250, 500, 1_000];
const DOWNTIMES_MS: [u64; 3] = [0, 50, 200];
const ACKS_ALL: i16 = -1;
/// The first `EndTxn` version in which Kafka 4.4 rejects a commit after a timeout with `INVALID_TXN_STATE` instead of
/// `PRODUCER_FENCED`. This is a bug in Kafka (KAFKA-20785) that shuts down a correct Streams application.
const FATAL_LATE_COMMIT_SINCE: i16 = 5;

/// A fault and its description.
pub(super) struct Action {
    pub(super) effect: Effect,
    pub(super) detail: String,
}

pub(super) enum Effect {
    /// Apply this fault to the request.
    Inject(Fault),
    /// Crash while the request is processed, and stay down for this long.
    Crash(Duration),
    /// Expire this timer, then process the request.
    Expire(Expiry),
}

/// The chance that a request is scheduled for a kind of fault at medium intensity.
pub(super) fn chance_per_mille(kind: ChaosKind, api: ApiKey) -> u32 {
    let chance = match kind {
        ChaosKind::Error => 120,
        ChaosKind::Delay | ChaosKind::Abort => 60,
        ChaosKind::LostResponse | ChaosKind::Fence => 80,
        ChaosKind::Disconnect => 20,
        ChaosKind::Crash => 12,
    };
    // Periodic requests get fewer faults. Even idle clients send them, so at the full chance they would use up the rate
    // limits before a test's writes arrive.
    let is_periodic = api.traffic().is_some_and(Traffic::is_periodic);
    if is_periodic { chance / 4 } else { chance }
}

/// Returns a fault of this kind for a request, or `None` if it has none. The random `choice` selects among several.
pub(super) fn action(kind: ChaosKind, request: &Request, version: i16, choice: u64) -> Option<Action> {
    let (workload, traffic) = request.as_workload()?;
    let exposure = Exposure::of(workload, request.api(), version)?;
    let fault = Fault::of(request.api());
    let (effect, detail) = match kind {
        ChaosKind::Error => match pick(&exposure.errors, choice)? {
            Failure::Rejected(error) => (Effect::Inject(fault.error(error)), error.name().to_owned()),
            Failure::InDoubt(error) => {
                let detail = format!("{} after the request was processed", error.name());
                (Effect::Inject(fault.error(error).processed()), detail)
            }
        },
        ChaosKind::Delay => {
            let ms = pick(&DELAYS_MS, choice)?;
            (Effect::Inject(fault.delay(Duration::from_millis(ms))), format!("delayed the response by {ms} ms"))
        }
        ChaosKind::LostResponse if !traffic.is_write() => return None,
        ChaosKind::LostResponse => {
            (Effect::Inject(fault.lost_response()), "closed the connection after the request was processed".to_owned())
        }
        ChaosKind::Disconnect => {
            (Effect::Inject(fault.disconnect()), "closed the connection before the request was processed".to_owned())
        }
        ChaosKind::Crash => {
            let ms = pick(&DOWNTIMES_MS, choice)?;
            (Effect::Crash(Duration::from_millis(ms)), format!("crashed the broker, with {ms} ms of downtime"))
        }
        ChaosKind::Fence => {
            let Member { group, member } = exposure.member?;
            let detail = format!("fenced member {} of group {}", quoted(member), quoted(group));
            (Effect::Expire(Expiry::Session(GroupId::from(group), MemberId::from(member))), detail)
        }
        ChaosKind::Abort => {
            let id = exposure.ending_transaction?;
            let detail = format!("aborted the transaction of {}", quoted(id));
            (Effect::Expire(Expiry::Transaction(TransactionalId::from(id))), detail)
        }
    };
    Some(Action { effect, detail })
}

#[derive(Clone, Copy)]
enum Failure {
    /// The request is not processed.
    Rejected(ErrorCode),
    /// The request is processed. Kafka returns the error if replication fails after the leader's append.
    InDoubt(ErrorCode),
}

/// The errors of a request that adds to a transaction, in addition to those of every coordinator.
const TRANSACTION_ERRORS: &[Failure] = &[Failure::Rejected(ConcurrentTransactions)];
/// The errors of a commit, in addition to those of every coordinator.
const COMMIT_ERRORS: &[Failure] = &[Failure::InDoubt(CoordinatorNotAvailable), Failure::InDoubt(NotCoordinator)];

struct Member<'a> {
    group: &'a str,
    member: &'a str,
}

/// The faults that depend on a request's API and content.
#[derive(Default)]
struct Exposure<'a> {
    /// The retriable errors that Kafka can return.
    errors: Vec<Failure>,
    /// The member that can be fenced: the sender of a heartbeat or an offset commit.
    member: Option<Member<'a>>,
    /// The transaction that can be aborted. Set only for requests that occur once in a transaction. If each Produce
    /// request could trigger an abort, a large transaction would never commit.
    ending_transaction: Option<&'a str>,
}

impl<'a> Exposure<'a> {
    /// Returns `None` if a fault would stall the group for a session timeout. There are two such cases:
    ///
    /// - The member is leaving. Clients do not retry that request.
    /// - The broker assigns the member id. A client that misses the response joins again as another member.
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

            Api::JoinGroup(request) if request.member_id.is_empty() => return None,
            Api::JoinGroup(_) | Api::SyncGroup(_) => at_coordinator(&[]),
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

    fn with_errors(errors: Vec<Failure>) -> Self {
        Self { errors, ..Self::default() }
    }

    fn rejected_with(error: ErrorCode) -> Self {
        Self::with_errors(vec![Failure::Rejected(error)])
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
fn coordinator_errors(api: ApiKey, version: i16, others: &[Failure]) -> Vec<Failure> {
    let mut errors = Vec::new();
    for state in [CoordinatorState::Moved, CoordinatorState::Loading] {
        if state.affects(api) {
            errors.push(Failure::Rejected(state.error(api, version)));
        }
    }
    errors.push(Failure::Rejected(CoordinatorNotAvailable));
    errors.extend(others);
    errors
}

fn fetch_errors(request: &FetchRequest) -> Vec<Failure> {
    if request.session_epoch > 0 {
        vec![Failure::Rejected(FetchSessionIdNotFound)]
    } else if request.topics.is_empty() {
        Vec::new()
    } else {
        vec![Failure::Rejected(NotLeaderOrFollower)]
    }
}

fn produce_errors(request: &ProduceRequest) -> Vec<Failure> {
    let mut errors = Vec::new();
    if request.acks == ACKS_ALL {
        errors.extend([RequestTimedOut, NotEnoughReplicasAfterAppend, NotLeaderOrFollower].map(Failure::InDoubt));
    }
    // Never reject a producer's first batch. A partition accepts any sequence number from a new producer, so a second
    // batch in flight would overtake the rejected batch. No client can prevent that.
    if request.acks == 0 || has_first_batch_of_producer(request) {
        return errors;
    }
    errors.push(Failure::Rejected(NotLeaderOrFollower));
    if request.acks == ACKS_ALL {
        errors.push(Failure::Rejected(NotEnoughReplicas));
    }
    errors
}

fn has_first_batch_of_producer(request: &ProduceRequest) -> bool {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let mut headers = partitions.filter_map(|partition| BatchHeader::parse(partition.records.as_ref()?).ok());
    headers.any(|header| header.has_producer() && header.base_sequence == 0)
}

/// Selects one of the values by a random `choice`. Returns `None` if there are none.
fn pick<T: Copy>(values: &[T], choice: u64) -> Option<T> {
    if values.is_empty() {
        return None;
    }
    let index = usize::try_from(choice % values.len() as u64).expect("the remainder is below a `usize` length");
    values.get(index).copied()
}

fn quoted(name: &str) -> String {
    format!("{:?}", abbreviated(name, EXCERPT_BYTES_MAX))
}
