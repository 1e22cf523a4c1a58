//! The condition and the effect of each fault in the [table](super::table) that a request triggers.

use std::mem::discriminant;
use std::time::Duration;

use streamkeeper_base::types::printable::quoted;
use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, TransactionalId};
use streamkeeper_node::Expiry;
use streamkeeper_protocol::apis::Traffic;
use streamkeeper_protocol::{ApiKey, Request};

use super::exposure::{ACKS_ALL, Exposure, Member};
use super::options::ChaosKind;
use super::table::{ChaosFault, FAULTS, Trigger};
use crate::faults::applications::Caller;
use crate::faults::context::{Context, Software};
use crate::faults::fault::Fault;

const DELAYS_MS: [u64; 5] = [50, 100, 250, 500, 1_000];
const DOWNTIMES_MS: [u64; 3] = [0, 50, 200];
/// No client retries this error. It does not blame the record, which an application could then rightly drop.
const FINAL_ERROR: ErrorCode = ErrorCode::UnknownServerError;
/// The first `Metadata` version in which a client can forbid the creation of topics.
const CREATION_FLAG_SINCE: i16 = 4;
/// The versions that `KafkaJS` sends.
const KAFKAJS_HEARTBEAT_VERSION: i16 = 3;
const KAFKAJS_COMMIT_VERSION: i16 = 5;
const KAFKAJS_FETCH_VERSION: i16 = 11;

/// What the conditions know about the client of a request.
#[derive(Default)]
pub(super) struct Sender<'a> {
    pub(super) version: i16,
    pub(super) software: Software,
    /// The name of the client's application, if the test runs that as a process.
    pub(super) application: Option<&'a str>,
    /// Whether that application has joined a group.
    pub(super) is_consumer: bool,
    /// Whether the test is stopping that application.
    pub(super) is_stopping: bool,
    /// Whether all clients so far recover from refused connections.
    pub(super) may_refuse: bool,
}

impl<'a> Sender<'a> {
    pub(super) fn of(context: &'a Context, may_refuse: bool) -> Self {
        let caller = context.caller.as_ref();
        Self {
            version: context.version,
            software: context.software,
            application: caller.map(|caller| &*caller.application.name),
            is_consumer: caller.is_some_and(Caller::has_joined_group),
            is_stopping: caller.is_some_and(|caller| caller.application.is_stopping()),
            may_refuse,
        }
    }
}

/// The effect of a fault, and its description.
pub(super) struct Action {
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
    /// Withhold the application's sends, and kill it after its next commit.
    KillAppAfterCommit,
    /// Process the request, but respond with the metadata from before.
    StaleMetadata,
    /// Expire this timer, then process the request.
    Expire(Expiry),
}

/// The time between a crash and the restart.
#[derive(Clone, Copy, Debug)]
pub struct Downtime {
    pub length: Duration,
    /// Whether connections are refused. Otherwise they wait.
    pub refuses: bool,
}

/// The faults of a search at one request.
pub(super) struct Explored {
    pub(super) faults: Vec<ChaosFault>,
    /// Those that are left out because the client may be `KafkaJS`.
    pub(super) exempt: Vec<ChaosFault>,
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

/// Whether a request names a topic that it will auto-create.
pub(super) fn creates_topic(request: &Request, context: &Context) -> bool {
    let Request::Metadata(request) = request else { return false };
    let is_allowed = request.allow_auto_topic_creation || context.version < CREATION_FLAG_SINCE;
    let image = context.handle.image();
    let mut names = request.topics.iter().flatten().filter_map(|topic| topic.name.as_deref());
    is_allowed && context.handle.config().auto_create_topics_enable && names.any(|name| image.topic(name).is_none())
}

/// Returns the faults of one kind from which a seed chooses for a request.
pub(super) fn seeded_faults(kind: ChaosKind, request: &Request, sender: &Sender<'_>) -> Vec<ChaosFault> {
    let mut faults = match kind {
        ChaosKind::Error => errors(request, sender),
        ChaosKind::Delay => DELAYS_MS.map(Duration::from_millis).map(ChaosFault::Delay).to_vec(),
        ChaosKind::Crash => DOWNTIMES_MS.map(Duration::from_millis).map(ChaosFault::Crash).to_vec(),
        _ => FAULTS.iter().filter(|row| row.kind == kind).map(|row| row.fault).collect(),
    };
    faults.retain(|&fault| action(fault, request, sender).is_some());
    faults
}

/// Returns the faults that `streamkeeper chaos` tries at a request. The command sets the length of an outage.
pub(super) fn explored_faults(request: &Request, number: u64, sender: &Sender<'_>) -> Explored {
    let errors = errors(request, sender);
    // A crash is tried at every request. Its refusals look the same at each.
    let tries_refusal = number == 1 && matches!(request.api(), ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch);
    let mut faults = Vec::new();
    for row in FAULTS.iter().filter(|row| row.trigger == Trigger::Request) {
        match row.fault {
            ChaosFault::Error(_) | ChaosFault::ErrorAfterWrite(_) => {
                faults.extend(errors.iter().filter(|error| discriminant(*error) == discriminant(&row.fault)));
            }
            ChaosFault::Refuse(_) if !tries_refusal => {}
            fault => faults.push(fault),
        }
    }
    faults.retain(|&fault| effect(fault, request, sender).is_some());
    let (exempt, faults) = faults.into_iter().partition(|&fault| stalls_kafkajs(fault, request.api(), sender));
    Explored { faults, exempt }
}

fn errors(request: &Request, sender: &Sender<'_>) -> Vec<ChaosFault> {
    Exposure::of_request(request, sender.version).map(|exposure| exposure.errors).unwrap_or_default()
}

/// Whether a `KafkaJS` consumer can stall after this fault. There are two such cases:
///
/// - It neither commits nor rejoins. It then commits only with its next record, so its group does not catch up.
/// - It loses only its connection for fetches. It then forgets its only broker, and restarts without leaving its group.
fn stalls_kafkajs(fault: ChaosFault, api: ApiKey, &Sender { version, software, .. }: &Sender<'_>) -> bool {
    // It does not name its software, so other such clients with the same versions are exempt too.
    if software != Software::Unnamed {
        return false;
    }
    // It sends a heartbeat between processing a record and committing it.
    let is_heartbeat = api == ApiKey::Heartbeat && version == KAFKAJS_HEARTBEAT_VERSION;
    let is_commit = api == ApiKey::OffsetCommit && version == KAFKAJS_COMMIT_VERSION;
    let is_fetch = api == ApiKey::Fetch && version == KAFKAJS_FETCH_VERSION;
    match fault {
        ChaosFault::Error(error) => error != ErrorCode::NotCoordinator && (is_heartbeat || is_commit),
        ChaosFault::Disconnect => is_heartbeat || is_commit || is_fetch,
        ChaosFault::Crash(_) => is_heartbeat,
        _ => false,
    }
}

/// Returns how a request fails during an outage, or `None` if it does not.
pub(super) fn outage(request: &Request) -> Option<Fault> {
    let error = match request {
        Request::Produce(request) if request.acks == ACKS_ALL => ErrorCode::NotEnoughReplicas,
        Request::Produce(request) if request.acks != 0 => ErrorCode::NotLeaderOrFollower,
        _ => return None,
    };
    Some(Fault::of(ApiKey::Produce).error(error))
}

/// Returns how `request` fails if it repeats the commit at which a coordinator outage began. Other commits succeed, so that
/// the group of an application that only logs the error still catches up.
pub(super) fn coordinator_outage(first: &Request, request: &Request) -> Option<Fault> {
    let (Request::OffsetCommit(first), Request::OffsetCommit(request)) = (first, request) else { return None };
    (first.group_id == request.group_id && first.topics == request.topics).then(loading_coordinator)
}

pub(super) fn final_error() -> Fault {
    Fault::of(ApiKey::Produce).error(FINAL_ERROR)
}

fn loading_coordinator() -> Fault {
    Fault::of(ApiKey::OffsetCommit).error(ErrorCode::CoordinatorLoadInProgress)
}

/// Returns how to inject a fault, or `None` if it does not apply to the request.
pub(super) fn action(fault: ChaosFault, request: &Request, sender: &Sender<'_>) -> Option<Action> {
    let (effect, detail) = effect(fault, request, sender)?;
    (!stalls_kafkajs(fault, request.api(), sender)).then_some(Action { effect, detail })
}

fn effect(fault: ChaosFault, request: &Request, sender: &Sender<'_>) -> Option<(Effect, String)> {
    let row = fault.row();
    if !row.apis.is_empty() && !row.apis.contains(&request.api()) {
        return None;
    }
    // Nothing restarts an application that the test stops, so it gets only the faults that its client retries.
    let is_retried =
        matches!(row.kind, ChaosKind::Error | ChaosKind::LostResponse | ChaosKind::Disconnect | ChaosKind::Delay);
    if sender.is_stopping && (!is_retried || matches!(fault, ChaosFault::Outage(_))) {
        return None;
    }
    match row.kind {
        ChaosKind::StopApp | ChaosKind::KillApp => restart(fault, request, sender),
        _ => broker_fault(fault, request, sender),
    }
}

fn restart(fault: ChaosFault, request: &Request, sender: &Sender<'_>) -> Option<(Effect, String)> {
    let application = sender.application?;
    let killed = |time: &str| format!("killed application {application} {time}, and restarted it");
    // A share consumer's fetches carry its acknowledgements.
    let is_write = request.api().traffic() == Some(Traffic::Write) || request.api() == ApiKey::ShareFetch;
    // A transaction cannot commit offsets without its sends.
    let is_plain_send = matches!(request, Request::Produce(send) if send.transactional_id.is_none() && send.acks != 0);
    Some(match fault {
        ChaosFault::StopApp => (Effect::StopApp, format!("stopped and restarted application {application}")),
        ChaosFault::KillApp => (Effect::KillApp { is_processed: false }, killed("before the request was processed")),
        ChaosFault::KillAppAfterWrite if is_write => {
            (Effect::KillApp { is_processed: true }, killed("after the request was processed"))
        }
        ChaosFault::KillAppAfterCommit if is_plain_send && sender.is_consumer => {
            (Effect::KillAppAfterCommit, killed("once it could have committed during this send"))
        }
        _ => return None,
    })
}

fn broker_fault(fault: ChaosFault, request: &Request, sender: &Sender<'_>) -> Option<(Effect, String)> {
    let api = request.api();
    let exposure = Exposure::of_request(request, sender.version)?;
    let may_close = !is_setup(api);
    let blank = Fault::of(api);
    let inject = |fault: Fault, detail: &str| (Effect::Inject(fault), detail.to_owned());
    let crash = |length, refuses| Effect::Crash(Downtime { length, refuses });
    Some(match fault {
        ChaosFault::Error(error) if exposure.errors.contains(&fault) => inject(blank.error(error), error.name()),
        ChaosFault::ErrorAfterWrite(error) if exposure.errors.contains(&fault) => {
            inject(blank.error(error).processed(), &format!("{} after the request was processed", error.name()))
        }
        ChaosFault::Outage(length) => {
            let ms = length.as_millis();
            inject(outage(request)?, &format!("failed all Produce requests with a retriable error for {ms} ms"))
        }
        ChaosFault::UnknownTopic => {
            (Effect::StaleMetadata, "created a topic, but reported it as unknown, as Kafka does".to_owned())
        }
        ChaosFault::Delay(delay) => {
            inject(blank.delay(delay), &format!("delayed the response by {} ms", delay.as_millis()))
        }
        ChaosFault::LostResponse if may_close && api.traffic().is_some_and(Traffic::is_write) => {
            inject(blank.lost_response(), "closed the connection after the request was processed")
        }
        ChaosFault::Disconnect if may_close => {
            inject(blank.disconnect(), "closed the connection before the request was processed")
        }
        ChaosFault::Crash(length) if may_close => {
            (crash(length, false), format!("crashed the broker, with {} ms of downtime", length.as_millis()))
        }
        ChaosFault::Refuse(length) if may_close && sender.may_refuse => {
            let ms = length.as_millis();
            (crash(length, true), format!("crashed the broker, which refused connections for {ms} ms"))
        }
        ChaosFault::Fence => {
            let Member { group, member } = exposure.member?;
            let detail = format!("fenced member {} of group {}", quoted(member), quoted(group));
            (Effect::Expire(Expiry::Session(GroupId::from(group), MemberId::from(member))), detail)
        }
        ChaosFault::Abort => {
            let id = exposure.ending_transaction?;
            let detail = format!("aborted the transaction of {}", quoted(id));
            (Effect::Expire(Expiry::Transaction(TransactionalId::from(id))), detail)
        }
        ChaosFault::CoordinatorOutage(length) => {
            let ms = length.as_millis();
            let detail =
                format!("stored the commit, but failed it and its retries for {ms} ms as a loading coordinator");
            inject(loading_coordinator().processed(), &detail)
        }
        ChaosFault::FinalError if matches!(request, Request::Produce(send) if send.acks != 0) => {
            inject(final_error(), &format!("failed these records and their retries with {}", FINAL_ERROR.name()))
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use streamkeeper_protocol::message;
    use streamkeeper_protocol::messages::{
        FetchRequest, HeartbeatRequest, JoinGroupRequest, OffsetCommitRequest, ProduceRequest, SyncGroupRequest,
    };

    use super::*;
    use crate::faults::chaos::plan::PlannedFault;

    fn explored(request: impl Into<Request>, version: i16) -> String {
        explored_for(request, &Sender { version, ..Sender::default() })
    }

    fn explored_for(request: impl Into<Request>, sender: &Sender<'_>) -> String {
        let request = request.into();
        let planned = |fault| PlannedFault { api: request.api(), request: 1, fault }.to_string() + "\n";
        explored_faults(&request, 1, sender).faults.into_iter().map(planned).collect()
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
        assert_eq!(explored(FetchRequest::default(), 11), "Fetch#1:crash=200ms\nFetch#1:delay=1000ms\n");
        assert!(explored(FetchRequest::default(), 12).contains("disconnect"));
    }

    #[test]
    fn a_commit_of_kafkajs_is_stored_or_makes_it_rejoin() {
        let heartbeat = message!(HeartbeatRequest { member_id: "m".into() });
        let commit = message!(OffsetCommitRequest { member_id: "m".into() });
        assert!(explored(heartbeat.clone(), 4).contains("disconnect"));
        assert!(explored(commit.clone(), 9).contains("disconnect"));
        expect![[r"
            Heartbeat#1:fence
            Heartbeat#1:error=NOT_COORDINATOR
            Heartbeat#1:delay=1000ms

            OffsetCommit#1:lost_response
            OffsetCommit#1:fence
            OffsetCommit#1:coordinator_outage=2000ms
            OffsetCommit#1:error_after_write=COORDINATOR_NOT_AVAILABLE
            OffsetCommit#1:error_after_write=NOT_COORDINATOR
            OffsetCommit#1:error=NOT_COORDINATOR
            OffsetCommit#1:crash=200ms
            OffsetCommit#1:delay=1000ms
        "]]
        .assert_eq(&[explored(heartbeat, 3), explored(commit, 5)].join("\n"));
    }

    #[test]
    fn a_client_that_names_its_software_is_not_taken_for_kafkajs() {
        let heartbeat = message!(HeartbeatRequest { member_id: "m".into() });
        let named =
            explored_for(heartbeat.clone(), &Sender { version: 3, software: Software::Other, ..Sender::default() });
        assert!(named.contains("Heartbeat#1:disconnect") && named.contains("Heartbeat#1:crash"), "{named}");
        let omitted = explored_faults(&heartbeat.into(), 1, &Sender { version: 3, ..Sender::default() }).exempt;
        assert_eq!(omitted.into_iter().map(ChaosFault::name).collect::<Vec<_>>(), ["error", "disconnect", "crash"]);
    }

    #[test]
    fn a_send_during_a_shutdown_gets_only_faults_that_clients_retry() {
        let sender = Sender { application: Some("billing"), is_stopping: true, ..Sender::default() };
        expect![[r"
            Produce#1:lost_response
            Produce#1:error=NOT_LEADER_OR_FOLLOWER
            Produce#1:disconnect
            Produce#1:delay=1000ms
        "]]
        .assert_eq(&explored_for(message!(ProduceRequest { acks: 1 }), &sender));
    }
}
