//! Applies a fault to one request and its response.

use std::time::Duration;

use futures_util::future::BoxFuture;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::errors::{Injection, error_names, injection, top_level_error};
use streamkeeper_protocol::{Request, Response};
use tokio::time::Instant;

use super::applications::PendingKill;
use super::fault::{Fault, FaultEffect};
use super::observer::FaultId;
use super::selector::Split;
use crate::faults::context::Context;

/// A fault that has hit a request.
pub(crate) struct Hit {
    /// `None` if the fault is not observed.
    pub(crate) id: Option<FaultId>,
    /// `None` if the request itself is processed normally.
    pub(crate) injected: Option<InjectedFault>,
}

/// A fault being applied to one request.
pub(crate) struct InjectedFault {
    pub(crate) handling: Handling,
    /// The part of the request that the fault does not affect. It is processed normally.
    pub(crate) rest: Option<Request>,
    pub(crate) response: ResponseFault,
}

/// What to do with the affected part of a request.
pub(crate) enum Handling {
    Process(Request),
    Respond(Response),
    Discard,
    /// Close the connection for this reason.
    Close(&'static str),
}

/// What to do with the response.
pub(crate) struct ResponseFault {
    respond_at: Instant,
    change: Change,
}

enum Change {
    None,
    /// Set an error code in the response.
    Amend(fn(&mut Response, ErrorCode), ErrorCode),
    /// Send this response instead, unless the request has really failed.
    Replace(Response),
    /// Close the connection instead of responding.
    Lose,
    /// Respond once this has completed.
    Hold(BoxFuture<'static, ()>),
    /// Never respond, and keep the connection open.
    Withhold(Option<PendingKill>),
}

/// The result of applying a fault to a request that it matches.
pub(super) struct Applied {
    pub(super) injected: InjectedFault,
    /// Whether this counts as a hit. It is false if the response only makes the client restart its session.
    pub(super) is_hit: bool,
}

impl InjectedFault {
    /// Applies `fault` to a request that it matches. Returns `None` if the error applies to nothing in the request.
    pub(super) fn apply(fault: &Fault, context: &Context, request: &Request, split: Option<Split>) -> Option<Applied> {
        let (handling, change) = match fault.effect_on(request.api(), context.version) {
            None => (Handling::Process(request.clone()), Change::None),
            Some(FaultEffect::LostResponse) => (Handling::Process(request.clone()), Change::Lose),
            Some(FaultEffect::Disconnect) => (Handling::Close("injected fault: disconnect"), Change::None),
            Some(FaultEffect::Error(error)) => {
                return match split {
                    Some(Split { selected, rest }) => Self::fail(fault, context, error, selected, Some(rest)),
                    None => Self::fail(fault, context, error, request.clone(), None),
                };
            }
        };
        let response = ResponseFault::after(fault.delay, change);
        Some(Applied { injected: Self { handling, rest: None, response }, is_hit: true })
    }

    /// A request whose response waits for `release`.
    pub(super) fn held(request: &Request, release: BoxFuture<'static, ()>) -> Self {
        let response = ResponseFault::after(Duration::ZERO, Change::Hold(release));
        Self { handling: Handling::Process(request.clone()), rest: None, response }
    }

    /// A request that is processed, but gets this response unless it fails.
    pub(super) fn replaced(request: &Request, response: Response) -> Self {
        let response = ResponseFault::after(Duration::ZERO, Change::Replace(response));
        Self { handling: Handling::Process(request.clone()), rest: None, response }
    }

    /// A request that gets no response. The kill happens once the request has been handled.
    pub(crate) fn unanswered(handling: Handling, kill: Option<PendingKill>) -> Self {
        Self { handling, rest: None, response: ResponseFault::after(Duration::ZERO, Change::Withhold(kill)) }
    }

    /// Whether the broker processes any part of the request.
    pub(super) const fn is_processed(&self) -> bool {
        matches!(self.handling, Handling::Process(_)) || self.rest.is_some()
    }

    /// Applies `fault` to a whole request.
    pub(super) fn whole(fault: &Fault, context: &Context, request: &Request) -> Option<Self> {
        Self::apply(fault, context, request, None).map(|applied| applied.injected)
    }

    /// Fails the `selected` part of a request with `error`.
    fn fail(
        fault: &Fault,
        context: &Context,
        error: ErrorCode,
        selected: Request,
        rest: Option<Request>,
    ) -> Option<Applied> {
        let is_acks_zero = matches!(&selected, Request::Produce(request) if request.acks == 0);
        let (handling, change) = match injection(&selected, context.version, error) {
            Injection::Skip => return None,
            Injection::RestartSession(response) => {
                let handling = Handling::Respond(response);
                let response = ResponseFault::after(Duration::ZERO, Change::None);
                return Some(Applied { injected: Self { handling, rest: None, response }, is_hit: false });
            }
            _ if is_acks_zero && fault.is_processed => (Handling::Process(selected), Change::Lose),
            _ if is_acks_zero => {
                (Handling::Close("injected fault: error for a Produce request with acks=0"), Change::None)
            }
            Injection::Respond(response) if fault.is_processed => {
                (Handling::Process(selected), Change::Replace(response))
            }
            Injection::Respond(response) => (Handling::Respond(response), Change::None),
            Injection::Amend(amend) => match &selected {
                // Build the response here, because normal handling could auto-create topics.
                Request::Metadata(request) if !fault.is_processed => {
                    let response = context.handlers.metadata(request);
                    (Handling::Respond(response.into()), Change::Amend(amend, error))
                }
                _ => (Handling::Process(selected), Change::Amend(amend, error)),
            },
        };
        let response = ResponseFault::after(fault.delay, change);
        Some(Applied { injected: Self { handling, rest, response }, is_hit: true })
    }
}

impl ResponseFault {
    fn after(delay: Duration, change: Change) -> Self {
        Self { respond_at: Instant::now() + delay, change }
    }

    /// Applies the error, delay or loss to the outcome of `work`. If the request was split, merges the result with the
    /// outcome of `rest`, the unaffected part.
    pub(crate) fn apply(self, work: Work, rest: Option<Work>) -> Work {
        Work::running(async move {
            let mut outcome = work.outcome().await;
            match (self.change, outcome.response_mut()) {
                (Change::Lose, _) => outcome = Outcome::Close("injected fault: lost response"),
                (Change::Amend(amend, error), Some(response)) => amend(response, error),
                (Change::Replace(failed), Some(response)) if error_names(response).next().is_none() => {
                    *response = failed;
                }
                (Change::Hold(release), _) => release.await,
                (Change::Withhold(kill), _) => {
                    drop(kill);
                    std::future::pending::<()>().await;
                }
                _ => {}
            }

            if let Some(rest) = rest {
                let mut combined = rest.outcome().await;
                if let Outcome::Response(failed) | Outcome::LargeResponse(failed, _) = outcome {
                    if let Some(response) = combined.response_mut() {
                        merge(response, failed);
                    }
                    outcome = combined;
                }
            }
            tokio::time::sleep_until(self.respond_at).await;
            outcome
        })
    }
}

/// Combines the responses to the two parts of a request that a selector has split. If either has an error for the whole
/// request, that response is used alone.
fn merge(response: &mut Response, failed: Response) {
    if top_level_error(response) != 0 {
        return;
    }
    if top_level_error(&failed) != 0 {
        *response = failed;
        return;
    }
    response.merge_entries(failed);
}
