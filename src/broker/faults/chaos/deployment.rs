//! The faults that no seed injects: restarts of the application, and a broker's restart as a cluster shows it.

use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::apis::Traffic;
use streamkeeper_protocol::{ApiKey, Request};

use super::catalog::{self, Action, Downtime, Effect};
use super::options::ChaosKind;
use super::plan::ChaosFault;
use crate::faults::context::Context;
use crate::faults::fault::Fault;

/// This outlasts the three attempts that librdkafka makes to commit.
const COORDINATOR_OUTAGE: Duration = Duration::from_secs(2);
/// Clients try to reconnect within this time.
const REFUSAL: Duration = Duration::from_secs(1);
/// No client retries this error. It does not blame the record, which an application could then rightly drop.
const FINAL_ERROR: ErrorCode = ErrorCode::UnknownServerError;

/// Whether an `ApiVersions` request comes from the Java client or librdkafka, which outlast refused connections.
pub(crate) fn tolerates_refusal(request: &Request) -> bool {
    let Request::ApiVersions(request) = request else { return false };
    ["apache-kafka-java", "rdkafka", "confluent-kafka"].iter().any(|name| request.client_software_name.contains(name))
}

/// Returns the faults that `streamkeeper chaos` tries at a request. `may_refuse` is as for [`action`].
pub(super) fn explored_faults(request: &Request, number: u64, context: &Context, may_refuse: bool) -> Vec<ChaosFault> {
    let mut faults = vec![
        ChaosFault::StopApp,
        ChaosFault::KillApp,
        ChaosFault::KillAppAfterWrite,
        ChaosFault::CoordinatorOutage(COORDINATOR_OUTAGE),
        ChaosFault::FinalError,
    ];
    // A crash is tried at every request. Its refusals look the same at each.
    if number == 1 && matches!(request.api(), ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch) {
        faults.push(ChaosFault::Refuse(REFUSAL));
    }
    faults.retain(|&fault| action(fault, request, context, may_refuse).is_some());
    faults
}

/// Returns how to inject a fault, or `None` if it does not apply. `may_refuse` is whether all clients tolerate refusal.
pub(super) fn action(fault: ChaosFault, request: &Request, context: &Context, may_refuse: bool) -> Option<Action> {
    let application = context.caller.as_ref().map(|caller| &caller.application.name);
    let can_crash = || !catalog::faults(ChaosKind::Crash, request, context.version).is_empty();
    // A share consumer's fetches carry its acknowledgements.
    let is_write = request.api().traffic() == Some(Traffic::Write) || request.api() == ApiKey::ShareFetch;
    let (effect, detail) = match (fault, request) {
        (ChaosFault::StopApp, _) => (Effect::StopApp, format!("stopped and restarted application {}", application?)),
        (ChaosFault::KillApp, _) => {
            let detail =
                format!("killed application {} before the request was processed, and restarted it", application?);
            (Effect::KillApp { is_processed: false }, detail)
        }
        (ChaosFault::KillAppAfterWrite, _) if is_write => {
            let detail =
                format!("killed application {} after the request was processed, and restarted it", application?);
            (Effect::KillApp { is_processed: true }, detail)
        }
        (ChaosFault::CoordinatorOutage(length), Request::OffsetCommit(_)) => {
            let ms = length.as_millis();
            let detail =
                format!("stored the commit, but failed it and its retries for {ms} ms as a loading coordinator");
            (Effect::Inject(loading_coordinator().processed()), detail)
        }
        (ChaosFault::Refuse(length), _) if may_refuse && can_crash() => {
            let detail = format!("crashed the broker, which refused connections for {} ms", length.as_millis());
            (Effect::Crash(Downtime { length, refuses: true }), detail)
        }
        (ChaosFault::FinalError, Request::Produce(produce)) if produce.acks != 0 => {
            let detail = format!("{}, which clients do not retry", FINAL_ERROR.name());
            (Effect::Inject(Fault::of(ApiKey::Produce).error(FINAL_ERROR)), detail)
        }
        _ => return None,
    };
    Some(Action { fault, effect, detail })
}

/// Returns how `request` fails if it repeats the commit at which a coordinator outage began. Other commits succeed, so that
/// the group of an application that only logs the error still catches up.
pub(super) fn coordinator_outage(first: &Request, request: &Request) -> Option<Fault> {
    let (Request::OffsetCommit(first), Request::OffsetCommit(request)) = (first, request) else { return None };
    (first.group_id == request.group_id && first.topics == request.topics).then(loading_coordinator)
}

fn loading_coordinator() -> Fault {
    Fault::of(ApiKey::OffsetCommit).error(ErrorCode::CoordinatorLoadInProgress)
}
