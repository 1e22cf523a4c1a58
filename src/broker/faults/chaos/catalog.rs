//! The faults that a Kafka cluster can produce for each request, and how likely chaos mode is to inject them.

use std::time::Duration;

use streamkeeper_base::types::ErrorCode::{
    self, ConcurrentTransactions, CoordinatorLoadInProgress, CoordinatorNotAvailable, FetchSessionIdNotFound,
    NotCoordinator, NotEnoughReplicas, NotEnoughReplicasAfterAppend, NotLeaderOrFollower, RebalanceInProgress,
    RequestTimedOut,
};
use streamkeeper_base::types::printable::quoted;
use streamkeeper_base::types::{GroupId, MemberId, TransactionalId};
use streamkeeper_protocol::apis::{Traffic, WorkloadRequest};
use streamkeeper_protocol::batch::BatchHeader;
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::{FetchRequest, ProduceRequest};
use streamkeeper_protocol::{ApiKey, Request};
use streamkeeper_runtime::Expiry;

use super::options::ChaosKind;
use super::plan::ChaosFault;
use crate::faults::coordinator::CoordinatorState;
use crate::faults::fault::Fault;

const DELAYS_MS: [u64; 5] = [50, 100, 250, 500, 1_000];
const DOWNTIMES_MS: [u64; 3] = [0, 50, 200];
const ACKS_ALL: i16 = -1;
/// The first `EndTxn` version in which Kafka 4.4 rejects a commit after a timeout with `INVALID_TXN_STATE` instead of
/// `PRODUCER_FENCED`. This is a bug in Kafka (KAFKA-20785) that shuts down a correct Streams application.
const FATAL_LATE_COMMIT_SINCE: i16 = 5;
/// The versions that `KafkaJS` sends.
const KAFKAJS_HEARTBEAT_VERSION: i16 = 3;
const KAFKAJS_COMMIT_VERSION: i16 = 5;
const KAFKAJS_FETCH_VERSION: i16 = 11;

/// A fault and its description.
pub(super) struct Action {
    pub(super) fault: ChaosFault,
    pub(super) effect: Effect,
    pub(super) detail: String,
}

pub(super) enum Effect {
    /// Apply this fault to the request.
    Inject(Fault),
    /// Crash while the request is processed.
    Crash(Downtime),
    /// Signal the sender's application before it gets the response.
    StopApp,
    KillApp {
        is_processed: bool,
    },
    /// Expire this timer, then process the request.
    Expire(Expiry),
}

/// The time between a crash and the restart.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Downtime {
    pub(crate) length: Duration,
    /// Whether connections are refused. Otherwise they wait.
    pub(crate) refuses: bool,
}

/// The chance that a request is scheduled for a kind of fault at medium intensity.
pub(super) fn chance_per_mille(kind: ChaosKind, api: ApiKey) -> u32 {
    let chance = match kind {
        ChaosKind::Error => 120,
        ChaosKind::Delay | ChaosKind::Abort => 60,
        ChaosKind::LostResponse | ChaosKind::Fence => 80,
        ChaosKind::Disconnect => 20,
        ChaosKind::Crash => 12,
        _ => 0,
    };
    // Periodic requests get fewer faults. Even idle clients send them, so at the full chance they would use up the rate
    // limits before a test's writes arrive.
    let is_periodic = api.traffic().is_some_and(Traffic::is_periodic);
    if is_periodic { chance / 4 } else { chance }
}

/// Whether a client sends this request to discover the cluster, join a classic group or start a producer. Chaos mode
/// never closes the connection of such a request:
///
/// - Any broker serves `Metadata` and `FindCoordinator`. Clients rely on asking another one, and some stop if there is
///   none.
/// - Some clients forget their member id if a join is interrupted. The group then waits a session timeout for them.
/// - Some producers do not repeat `InitProducerId` after a disconnect.
pub(super) const fn is_setup(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::Metadata | ApiKey::FindCoordinator | ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::InitProducerId
    )
}

/// Returns the faults of one kind from which a seed chooses for a request.
pub(super) fn faults(kind: ChaosKind, request: &Request, version: i16) -> Vec<ChaosFault> {
    let Some(exposure) = Exposure::of_request(request, version) else { return Vec::new() };
    let is_write = request.api().traffic().is_some_and(Traffic::is_write);
    let mut faults = match kind {
        ChaosKind::Error => exposure.errors,
        ChaosKind::Delay => DELAYS_MS.map(Duration::from_millis).map(ChaosFault::Delay).to_vec(),
        ChaosKind::LostResponse | ChaosKind::Disconnect | ChaosKind::Crash if is_setup(request.api()) => Vec::new(),
        ChaosKind::LostResponse if is_write => vec![ChaosFault::LostResponse],
        ChaosKind::Disconnect => vec![ChaosFault::Disconnect],
        ChaosKind::Crash => DOWNTIMES_MS.map(Duration::from_millis).map(ChaosFault::Crash).to_vec(),
        ChaosKind::Fence if exposure.member.is_some() => vec![ChaosFault::Fence],
        ChaosKind::Abort if exposure.ending_transaction.is_some() => vec![ChaosFault::Abort],
        _ => Vec::new(),
    };
    faults.retain(|&fault| !stalls_kafkajs(fault, request.api(), version));
    faults
}

/// Whether a `KafkaJS` consumer can stall after this fault. There are two such cases:
///
/// - It neither commits nor rejoins. It then commits only with its next record, so its group does not catch up.
/// - It loses only its connection for fetches. It then forgets its only broker, and restarts without leaving its group.
fn stalls_kafkajs(fault: ChaosFault, api: ApiKey, version: i16) -> bool {
    // It sends a heartbeat between processing a record and committing it.
    let is_heartbeat = api == ApiKey::Heartbeat && version == KAFKAJS_HEARTBEAT_VERSION;
    let is_commit = api == ApiKey::OffsetCommit && version == KAFKAJS_COMMIT_VERSION;
    let is_fetch = api == ApiKey::Fetch && version == KAFKAJS_FETCH_VERSION;
    match fault {
        ChaosFault::Error(error) => error != NotCoordinator && (is_heartbeat || is_commit),
        ChaosFault::Disconnect => is_heartbeat || is_commit || is_fetch,
        ChaosFault::Crash(_) => is_heartbeat,
        _ => false,
    }
}

/// Returns the faults that `streamkeeper chaos` tries at a request. The command sets the length of an outage.
pub(super) fn explored_faults(request: &Request, version: i16) -> Vec<ChaosFault> {
    let mut explored = Vec::new();
    for &kind in ChaosKind::ALL {
        let choices = faults(kind, request, version);
        match kind {
            // These differ only in length, and the last is the longest.
            ChaosKind::Delay | ChaosKind::Crash => explored.extend(choices.last()),
            _ => explored.extend(choices),
        }
    }
    if outage(request).is_some() {
        explored.push(ChaosFault::Outage(Duration::ZERO));
    }
    explored
}

/// Returns how a request fails during an outage, or `None` if it does not.
pub(super) fn outage(request: &Request) -> Option<Fault> {
    let error = match request {
        Request::Produce(request) if request.acks == ACKS_ALL => NotEnoughReplicas,
        Request::Produce(request) if request.acks != 0 => NotLeaderOrFollower,
        _ => return None,
    };
    Some(Fault::of(ApiKey::Produce).error(error))
}

/// Returns how to inject a fault, or `None` if it does not apply to the request.
pub(super) fn action(fault: ChaosFault, request: &Request, version: i16) -> Option<Action> {
    let choices = faults(fault.kind(), request, version);
    let is_applicable = match fault {
        ChaosFault::Outage(_) => true,
        ChaosFault::Delay(_) | ChaosFault::Crash(_) => !choices.is_empty(),
        _ => choices.contains(&fault),
    };
    if !is_applicable {
        return None;
    }

    let blank = Fault::of(request.api());
    let (effect, detail) = match fault {
        ChaosFault::Error(error) => (Effect::Inject(blank.error(error)), error.name().to_owned()),
        ChaosFault::ErrorAfterWrite(error) => {
            let detail = format!("{} after the request was processed", error.name());
            (Effect::Inject(blank.error(error).processed()), detail)
        }
        ChaosFault::Outage(length) => {
            let detail = format!("failed all Produce requests with a retriable error for {} ms", length.as_millis());
            (Effect::Inject(outage(request)?), detail)
        }
        ChaosFault::Delay(delay) => {
            (Effect::Inject(blank.delay(delay)), format!("delayed the response by {} ms", delay.as_millis()))
        }
        ChaosFault::LostResponse => {
            (Effect::Inject(blank.lost_response()), "closed the connection after the request was processed".to_owned())
        }
        ChaosFault::Disconnect => {
            (Effect::Inject(blank.disconnect()), "closed the connection before the request was processed".to_owned())
        }
        ChaosFault::Crash(downtime) => (
            Effect::Crash(Downtime { length: downtime, refuses: false }),
            format!("crashed the broker, with {} ms of downtime", downtime.as_millis()),
        ),
        ChaosFault::Fence => {
            let Member { group, member } = Exposure::of_request(request, version)?.member?;
            let detail = format!("fenced member {} of group {}", quoted(member), quoted(group));
            (Effect::Expire(Expiry::Session(GroupId::from(group), MemberId::from(member))), detail)
        }
        ChaosFault::Abort => {
            let id = Exposure::of_request(request, version)?.ending_transaction?;
            let detail = format!("aborted the transaction of {}", quoted(id));
            (Effect::Expire(Expiry::Transaction(TransactionalId::from(id))), detail)
        }
        _ => return None,
    };
    Some(Action { fault, effect, detail })
}

/// The errors of a request that adds to a transaction, in addition to those of every coordinator.
const TRANSACTION_ERRORS: &[ChaosFault] = &[ChaosFault::Error(ConcurrentTransactions)];
/// The errors of a commit, in addition to those of every coordinator.
const COMMIT_ERRORS: &[ChaosFault] =
    &[ChaosFault::ErrorAfterWrite(CoordinatorNotAvailable), ChaosFault::ErrorAfterWrite(NotCoordinator)];

struct Member<'a> {
    group: &'a str,
    member: &'a str,
}

/// The faults that depend on a request's API and content.
#[derive(Default)]
struct Exposure<'a> {
    /// The retriable errors that Kafka can return.
    errors: Vec<ChaosFault>,
    /// The member that can be fenced: the sender of a heartbeat or an offset commit.
    member: Option<Member<'a>>,
    /// The transaction that can be aborted. Set only for requests that occur once in a transaction. If each Produce
    /// request could trigger an abort, a large transaction would never commit.
    ending_transaction: Option<&'a str>,
}

impl<'a> Exposure<'a> {
    fn of_request(request: &'a Request, version: i16) -> Option<Self> {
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

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use streamkeeper_protocol::message;
    use streamkeeper_protocol::messages::{HeartbeatRequest, JoinGroupRequest, OffsetCommitRequest, SyncGroupRequest};

    use super::*;
    use crate::faults::chaos::plan::PlannedFault;

    fn explored(request: impl Into<Request>, version: i16) -> String {
        let request = request.into();
        let planned = |fault| PlannedFault { api: request.api(), request: 1, fault }.to_string() + "\n";
        explored_faults(&request, version).into_iter().map(planned).collect()
    }

    #[test]
    fn a_join_gets_only_faults_after_which_clients_keep_their_member_id() {
        let new_member = explored(JoinGroupRequest::default(), 5);
        let known_member = explored(message!(JoinGroupRequest { member_id: "m".into() }), 5);
        let sync = explored(SyncGroupRequest::default(), 3);
        expect![[r"
            JoinGroup#1:error=NOT_COORDINATOR
            JoinGroup#1:error=COORDINATOR_LOAD_IN_PROGRESS
            JoinGroup#1:error=COORDINATOR_NOT_AVAILABLE
            JoinGroup#1:delay=1000ms

            JoinGroup#1:delay=1000ms

            SyncGroup#1:error=NOT_COORDINATOR
            SyncGroup#1:error=REBALANCE_IN_PROGRESS
            SyncGroup#1:delay=1000ms
        "]]
        .assert_eq(&[new_member, known_member, sync].join("\n"));
    }

    #[test]
    fn a_fetch_of_kafkajs_loses_its_connection_only_in_a_crash() {
        assert_eq!(explored(FetchRequest::default(), 11), "Fetch#1:delay=1000ms\nFetch#1:crash=200ms\n");
        assert!(explored(FetchRequest::default(), 12).contains("disconnect"));
    }

    #[test]
    fn a_commit_of_kafkajs_is_stored_or_makes_it_rejoin() {
        let heartbeat = message!(HeartbeatRequest { member_id: "m".into() });
        let commit = message!(OffsetCommitRequest { member_id: "m".into() });
        assert!(explored(heartbeat.clone(), 4).contains("disconnect"));
        assert!(explored(commit.clone(), 9).contains("disconnect"));
        expect![[r"
            Heartbeat#1:error=NOT_COORDINATOR
            Heartbeat#1:delay=1000ms
            Heartbeat#1:fence

            OffsetCommit#1:error=NOT_COORDINATOR
            OffsetCommit#1:error_after_write=COORDINATOR_NOT_AVAILABLE
            OffsetCommit#1:error_after_write=NOT_COORDINATOR
            OffsetCommit#1:delay=1000ms
            OffsetCommit#1:lost_response
            OffsetCommit#1:crash=200ms
            OffsetCommit#1:fence
        "]]
        .assert_eq(&[explored(heartbeat, 3), explored(commit, 5)].join("\n"));
    }
}
