//! The type of the reply to each input that a caller can wait for.
//!
//! The engine sends all replies as one enum. A [`Call`] pairs an input with the variant of its reply, so that callers
//! never see the other variants.

use std::sync::Arc;

use streamkeeper_base::types::GroupId;
use streamkeeper_protocol::Response;
use streamkeeper_state::ReplyTo;
use streamkeeper_state::coordinator::GroupDescription;
use streamkeeper_state::coordinator::stats::StatsPage;

use super::engine::inputs::{Expiry, Input, Reply};
use crate::Extension;
use crate::events::Requester;

/// An input whose reply is a `T`.
pub struct Call<X: Extension, T> {
    pub input: Input<X>,
    /// Returns `None` for a reply that this input never gets.
    pub extract: fn(Reply<X>) -> Option<T>,
}

/// Builds a [`Call`] from its input and the replies that the input can get, written as match arms.
#[macro_export]
macro_rules! call {
    ($input:expr, $($reply:pat => $value:expr),+ $(,)?) => {
        $crate::Call {
            input: $input,
            extract: |reply| match reply {
                $($reply => Some($value),)+
                _ => None,
            },
        }
    };
}

impl<X: Extension, T> Call<X, T> {
    /// Names the administrator in the events that the input causes.
    #[must_use]
    pub fn by(self, requester: Arc<Requester>) -> Self {
        Self { input: Input::Requested(requester, Box::new(self.input)), ..self }
    }
}

impl<X: Extension> Call<X, Response> {
    /// An input that carries a Kafka request.
    pub fn request(input: Input<X>) -> Self {
        call!(input, Reply::Response(response) | Reply::ChargedResponse { response, .. } => response)
    }
}

impl<X: Extension> Call<X, ()> {
    /// Waits until an input has been processed, and discards the contents of its reply.
    pub fn completion(input: Input<X>) -> Self {
        Self { input, extract: |_| Some(()) }
    }
}

impl<X: Extension> Call<X, bool> {
    /// Expires a timer early. The reply is whether the timer existed.
    pub(super) fn expire_now(to: ReplyTo, timer: Expiry) -> Self {
        call!(Input::ExpireNow { to, timer }, Reply::Done(existed) => existed)
    }
}

impl<X: Extension> Call<X, Option<GroupDescription>> {
    /// Explains a group's current state.
    pub fn explain(to: ReplyTo, group: GroupId) -> Self {
        call!(Input::Explain { to, group }, Reply::Explanation(explanation) => *explanation)
    }
}

impl<X: Extension> Call<X, StatsPage> {
    /// Collects statistics about groups.
    pub fn group_stats(to: ReplyTo, after: Option<GroupId>) -> Self {
        call!(Input::GroupStats { to, after }, Reply::GroupStats(page) => *page)
    }
}
