//! The engine's input and reply types.

use std::sync::Arc;

use streamkeeper_base::types::{GroupId, Lsn, MemberId, TransactionalId};
use streamkeeper_platform::budget::Reservation;
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::TxnOffsetCommitRequest;
use streamkeeper_state::{CheckedResponse, ReplyTo, RequestContext, coordinator, metadata, transactions};
use tokio::sync::oneshot;

use super::Extension;
use crate::Unavailable;
use crate::checkpoint::AtCheckpoint;
use crate::events::Requester;

/// An input to the engine: a request, an expired timer or an effect of an earlier input.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "inputs are moved one at a time and not stored")]
pub enum Input<X: Extension> {
    /// Groups and offsets.
    Coordinator(coordinator::Input),
    /// Topics and configs.
    Metadata(metadata::Input),
    /// Producer ids and transactions.
    Transactions(transactions::Input),
    /// A transactional offset commit.
    TxnOffsetCommit(RequestContext<TxnOffsetCommitRequest>),
    /// Explains a group's current state.
    Explain { to: ReplyTo, group: GroupId },
    /// Collects statistics about groups.
    GroupStats { to: ReplyTo, after: Option<GroupId> },
    /// Replies once all expired timers have been processed.
    CatchUp { to: ReplyTo },
    /// Expires a timer early, for tests.
    ExpireNow { to: ReplyTo, timer: Expiry },
    /// Starts a checkpoint as soon as possible, and reports the LSN that it will cover. The sequencer handles this input.
    Checkpoint(oneshot::Sender<Lsn>),
    /// Runs work on the data as of one checkpoint. The sequencer handles this input.
    AtCheckpoint(AtCheckpoint),
    /// Pauses writes to the data directory.
    Pause(Pause),
    /// An administrator's input that does not name its sender itself.
    Requested(Arc<Requester>, Box<Self>),
    /// An input of the extension.
    Extension(X::Input),
}

impl<X: Extension> From<coordinator::Input> for Input<X> {
    fn from(input: coordinator::Input) -> Self {
        Self::Coordinator(input)
    }
}

impl<X: Extension> From<metadata::Input> for Input<X> {
    fn from(input: metadata::Input) -> Self {
        Self::Metadata(input)
    }
}

impl<X: Extension> From<transactions::Input> for Input<X> {
    fn from(input: transactions::Input) -> Self {
        Self::Transactions(input)
    }
}

/// The engine's reply to a caller.
#[derive(Debug)]
pub enum Reply<X: Extension> {
    /// A complete Kafka response, ready to send.
    Response(Response),
    /// A large heartbeat response, which counts against the budget until its caller takes it.
    ChargedResponse { response: Response, _memory: Box<[Reservation; 2]> },
    /// The data from which the explanation of a group's state is built.
    Explanation(Box<Option<coordinator::GroupDescription>>),
    /// Statistics about groups.
    GroupStats(Box<coordinator::stats::StatsPage>),
    /// The operation has completed. `false` means that there was nothing to do.
    Done(bool),
    /// A reply of the extension.
    Extension(X::Reply),
}

impl<X: Extension> Reply<X> {
    pub fn response(response: CheckedResponse) -> Self {
        Self::Response(response.into_inner())
    }
}

/// The result that the runtime sends to a caller.
pub type Outcome<X> = Result<Reply<X>, Unavailable>;

/// A request to pause writes, which the committer carries out.
#[derive(Debug)]
pub struct Pause {
    /// Reports that the pause has begun, with the LSN of the last checkpoint that the committer has started.
    pub begun: oneshot::Sender<Lsn>,
    /// Closed when the caller drops its guard.
    pub ended: oneshot::Receiver<()>,
}

/// A timer that a test expires early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// A group member's session timeout.
    Session(GroupId, MemberId),
    /// An open transaction's timeout.
    Transaction(TransactionalId),
    /// The periodic checks for expired offsets, producers and transactional ids.
    PeriodicChecks,
}
