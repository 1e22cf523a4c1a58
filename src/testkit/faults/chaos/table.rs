//! The table of chaos faults: their names, what triggers them, and the order in which a search tries them.

use std::mem::discriminant;
use std::time::Duration;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::ApiKey::{
    self, AddOffsetsToTxn, EndTxn, Fetch, Metadata, OffsetCommit, Produce, ShareAcknowledge, ShareFetch,
    TxnOffsetCommit,
};

use super::options::ChaosKind;

/// This outlasts the three attempts that librdkafka makes to commit.
const COORDINATOR_OUTAGE: Duration = Duration::from_secs(2);
/// Clients try to reconnect within this time.
const REFUSAL: Duration = Duration::from_secs(1);
const DELAY: Duration = Duration::from_secs(1);
const DOWNTIME: Duration = Duration::from_millis(200);
/// Stands for each error that Kafka can return for the request.
const ANY_ERROR: ErrorCode = ErrorCode::None;

/// What chaos does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChaosFault {
    /// The request fails and is not processed.
    Error(ErrorCode),
    /// The request is processed. Kafka returns such an error if replication fails after the leader's append.
    ErrorAfterWrite(ErrorCode),
    /// This Produce request and all later ones fail with a retriable error, for this long.
    Outage(Duration),
    /// A topic is reported as unknown to the request that auto-creates it, as in Kafka.
    UnknownTopic,
    Delay(Duration),
    LostResponse,
    Disconnect,
    /// The broker crashes while it processes the request, and stays down for this long.
    Crash(Duration),
    Fence,
    Abort,
    RevokeBefore,
    RevokeAfter,
    StopApp,
    StopAppBeforeRead,
    StopAppAfterRead,
    /// The request is not processed.
    KillApp,
    KillAppAfterWrite,
    KillAppAfterRead,
    /// The send is not processed, and the kill waits for the application's next commit.
    KillAppAfterCommit,
    /// The commit is stored. It and its retries fail for this long.
    CoordinatorOutage(Duration),
    /// Like `Crash`, and connections are refused.
    Refuse(Duration),
    /// The send fails with an error that clients do not retry, and so do the application's retries.
    FinalError,
}

/// The requests that a fault's number counts. The number of idle requests depends on timing, so most triggers omit them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trigger {
    /// Each request of the API.
    Request,
    /// A fetch that returns records to a group's member.
    Delivery,
    /// A fetch that returns records to an application.
    Read,
    /// A request that auto-creates a topic.
    Creation,
}

pub(super) struct Row {
    /// The name in the text form.
    pub(super) name: &'static str,
    /// The fault, with the length that a search tries.
    pub(super) fault: ChaosFault,
    pub(super) kind: ChaosKind,
    pub(super) trigger: Trigger,
    /// Empty if the fault is not limited to some APIs. `catalog.rs` has the conditions on a request.
    pub(super) apis: &'static [ApiKey],
    /// The APIs at which the fault most often loses or duplicates records.
    likely_at: &'static [ApiKey],
}

const fn row(
    name: &'static str,
    fault: ChaosFault,
    kind: ChaosKind,
    trigger: Trigger,
    apis: &'static [ApiKey],
    likely_at: &'static [ApiKey],
) -> Row {
    Row { name, fault, kind, trigger, apis, likely_at }
}

/// Those that have found the most bugs come first, and a second kill follows the other quick faults for consumers. Slow
/// faults come later: a revocation waits for two heartbeats, and `kill_app_after_commit` for a commit interval.
#[rustfmt::skip]
pub(super) const FAULTS: &[Row] = {
    use ChaosFault as F;
    use ChaosKind as K;
    use Trigger::{Creation, Delivery, Read, Request};
    const READS: &[ApiKey] = &[Fetch, ShareFetch];
    &[
        row("kill_app_after_write",  F::KillAppAfterWrite,  K::KillApp,      Request,  &[],         &[OffsetCommit, ShareAcknowledge]),
        row("lost_response",         F::LostResponse,       K::LostResponse, Request,  &[],         &[Produce]),
        row("final_error",           F::FinalError,         K::FinalError,   Request,  &[Produce],  &[Produce]),
        row("fence",                 F::Fence,              K::Fence,        Request,  &[],         &[OffsetCommit, TxnOffsetCommit]),
        row("kill_app",              F::KillApp,            K::KillApp,      Request,  &[],         &[OffsetCommit, EndTxn, ShareAcknowledge]),
        row("abort",                 F::Abort,              K::Abort,        Request,  &[],         &[AddOffsetsToTxn, TxnOffsetCommit, EndTxn]),
        row("revoke_after",          F::RevokeAfter,        K::Revoke,       Delivery, &[Fetch],    &[Fetch]),
        row("kill_app_after_commit", F::KillAppAfterCommit, K::KillApp,      Request,  &[Produce],  &[Produce]),
        row("unknown_topic",         F::UnknownTopic,       K::Error,        Creation, &[Metadata], &[Metadata]),
        row("outage",                F::Outage(Duration::ZERO), K::Error,    Request,  &[Produce],  &[Produce]),
        row("stop_app",              F::StopApp,            K::StopApp,      Request,  &[],         &[Produce]),
        row("revoke_before",         F::RevokeBefore,       K::Revoke,       Delivery, &[Fetch],    &[]),
        row("stop_app_before_read",  F::StopAppBeforeRead,  K::StopApp,      Read,     READS,       &[]),
        row("stop_app_after_read",   F::StopAppAfterRead,   K::StopApp,      Read,     READS,       &[]),
        row("kill_app_after_read",   F::KillAppAfterRead,   K::KillApp,      Read,     READS,       &[]),
        row("coordinator_outage",    F::CoordinatorOutage(COORDINATOR_OUTAGE), K::CoordinatorOutage, Request, &[OffsetCommit], &[]),
        row("error_after_write",     F::ErrorAfterWrite(ANY_ERROR), K::Error, Request, &[],         &[]),
        row("error",                 F::Error(ANY_ERROR),   K::Error,        Request,  &[],         &[]),
        row("disconnect",            F::Disconnect,         K::Disconnect,   Request,  &[],         &[]),
        row("crash",                 F::Crash(DOWNTIME),    K::Crash,        Request,  &[],         &[]),
        row("refuse",                F::Refuse(REFUSAL),    K::Refuse,       Request,  &[],         &[]),
        row("delay",                 F::Delay(DELAY),       K::Delay,        Request,  &[],         &[]),
    ]
};

/// How likely a fault at a request is to find a bug, from most to least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likelihood {
    Likely,
    /// The request writes, commits or returns records.
    AtRecords,
    Other,
}

impl ChaosFault {
    /// The fault's position in [`FAULTS`].
    pub fn position(self) -> usize {
        let position = FAULTS.iter().position(|row| discriminant(&row.fault) == discriminant(&self));
        position.expect("the table has every fault")
    }

    pub(super) fn row(self) -> &'static Row {
        FAULTS.get(self.position()).expect("the position is in the table")
    }

    pub fn kind(self) -> ChaosKind {
        self.row().kind
    }

    pub fn name(self) -> &'static str {
        self.row().name
    }

    pub fn likelihood(self, api: ApiKey) -> Likelihood {
        let row = self.row();
        if row.likely_at.contains(&api) {
            Likelihood::Likely
        } else if self.is_at_records() || writes_records(api) {
            Likelihood::AtRecords
        } else {
            Likelihood::Other
        }
    }

    /// Whether the fault's number omits idle requests, so that its request should recur in every run.
    pub fn is_at_records(self) -> bool {
        self.row().trigger != Trigger::Request
    }

    /// Whether two faults differ at most in their length.
    pub fn is_like(mut self, mut other: Self) -> bool {
        self.position() == other.position() && self.error_mut() == other.error_mut()
    }

    /// The error of a fault that has one.
    pub(super) const fn error_mut(&mut self) -> Option<&mut ErrorCode> {
        match self {
            Self::Error(error) | Self::ErrorAfterWrite(error) => Some(error),
            _ => None,
        }
    }

    /// The length of a fault that has one.
    pub(super) const fn length_mut(&mut self) -> Option<&mut Duration> {
        match self {
            Self::Outage(length)
            | Self::Delay(length)
            | Self::Crash(length)
            | Self::CoordinatorOutage(length)
            | Self::Refuse(length) => Some(length),
            _ => None,
        }
    }
}

/// Whether an API's requests store records, or decide which records count as written or as processed.
pub const fn writes_records(api: ApiKey) -> bool {
    matches!(api, Produce | OffsetCommit | TxnOffsetCommit | EndTxn | ShareAcknowledge)
}
