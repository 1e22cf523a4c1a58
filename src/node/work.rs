//! The handling of one request (`Work`) and its result (`Outcome`).

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::FutureExt;
use streamkeeper_platform::budget::Reservation;
use streamkeeper_protocol::Response;

use crate::{Pending, Unavailable};

/// The result of handling a request. `T` is the API's response type, or [`Response`] once the type has been erased.
#[derive(Debug)]
pub enum Outcome<T = Response> {
    /// Send this response.
    Response(T),
    /// Send this response, then release the memory reserved for it.
    LargeResponse(T, Reservation),
    /// The runtime did not reply. The client gets an error code wherever the API's response has a field for one.
    Unavailable(Unavailable),
    /// Send nothing (Produce with `acks=0`).
    NoResponse,
    /// Close the connection for this reason. The client sees only the disconnect.
    Close(&'static str),
}

impl<T: Into<Response>> Outcome<T> {
    fn erase(self) -> Outcome {
        match self {
            Self::Response(response) => Outcome::Response(response.into()),
            Self::LargeResponse(response, memory) => Outcome::LargeResponse(response.into(), memory),
            Self::Unavailable(reason) => Outcome::Unavailable(reason),
            Self::NoResponse => Outcome::NoResponse,
            Self::Close(reason) => Outcome::Close(reason),
        }
    }
}

impl Outcome {
    /// The response to send, if there is one.
    pub fn response_mut(&mut self) -> Option<&mut Response> {
        match self {
            Self::Response(response) | Self::LargeResponse(response, _) => Some(response),
            Self::Unavailable(_) | Self::NoResponse | Self::Close(_) => None,
        }
    }
}

/// A request being handled. By the time this value exists, everything order-dependent has been submitted to the
/// runtime, except for [`Work::Submitting`].
///
/// A handler returns the `Work<T>` of its own API, so it cannot produce another API's response.
pub enum Work<T = Response> {
    /// The outcome is already known.
    Done(Outcome<T>),
    /// The runtime's reply will be the response.
    Submitted(Pending<Response>),
    /// An async handler, polled once this request is the connection's oldest.
    Running(Pin<Box<dyn Future<Output = Outcome> + Send>>),
    /// An async handler that has more to submit. The connection completes it before it starts the next request.
    Submitting(Pin<Box<dyn Future<Output = Outcome> + Send>>),
    /// The request turned out to be too much work for its thread. It has had no effect, and must be started again off the
    /// worker, or with a turn for slow work if it already was.
    Long,
    /// The outcome has been taken.
    Taken,
}

impl<T: Into<Response> + 'static> Work<T> {
    /// Wraps an async handler.
    pub fn running(work: impl Future<Output = Outcome<T>> + Send + 'static) -> Self {
        Self::Running(Box::pin(work.map(Outcome::erase)))
    }

    /// Wraps an async handler that has more to submit.
    pub fn submitting(work: impl Future<Output = Outcome<T>> + Send + 'static) -> Self {
        Self::Submitting(Box::pin(work.map(Outcome::erase)))
    }

    /// Wraps an async handler that forwards a state machine's response. The response's type is not checked here,
    /// because the state machine has already checked it.
    pub fn relaying(reply: impl Future<Output = Result<Response, Unavailable>> + Send + 'static) -> Self {
        Self::Running(Box::pin(reply.map(outcome_of_reply)))
    }

    /// A response that is ready immediately.
    pub fn respond(response: impl Into<T>) -> Self {
        Self::Done(Outcome::Response(response.into()))
    }

    /// Erases the API's response type.
    pub fn erase(self) -> Work {
        match self {
            Self::Done(outcome) => Work::Done(outcome.erase()),
            Self::Submitted(pending) => Work::Submitted(pending),
            Self::Running(work) => Work::Running(work),
            Self::Submitting(work) => Work::Submitting(work),
            Self::Long => Work::Long,
            Self::Taken => Work::Taken,
        }
    }
}

impl Work {
    pub async fn outcome(mut self) -> Outcome {
        std::future::poll_fn(|context| self.poll_outcome(context)).await
    }

    /// Polls for the outcome, which is returned only once.
    pub fn poll_outcome(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        match self {
            Self::Submitted(pending) => Pin::new(pending).poll(context).map(outcome_of_reply),
            Self::Running(work) | Self::Submitting(work) => work.as_mut().poll(context),
            Self::Long => Poll::Ready(Outcome::Close("a long request was not started again")),
            Self::Done(_) | Self::Taken => match std::mem::replace(self, Self::Taken) {
                Self::Done(outcome) => Poll::Ready(outcome),
                _ => Poll::Ready(Outcome::Close("a request's outcome was taken twice")),
            },
        }
    }
}

/// Converts the runtime's reply to an outcome.
fn outcome_of_reply(reply: Result<Response, Unavailable>) -> Outcome {
    match reply {
        Ok(response) => Outcome::Response(response),
        Err(unavailable) => Outcome::Unavailable(unavailable),
    }
}
