//! Fixtures for the tests of this crate and of the offline commands.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "only tests use this module")]

pub mod sample_dir;
pub mod transactions;

use std::sync::Arc;

use streamkeeper_base::types::Authorizer;
use streamkeeper_state::{ReplyTo, RequestContext};

use crate::{Call, Handle, Input, Pending, Reply, Slot};

pub trait SubmitAny {
    /// Submits an input of any kind without waiting.
    fn submit_any(self, build: impl FnOnce(ReplyTo) -> Input) -> Pending<Reply>;
}

impl SubmitAny for Slot {
    fn submit_any(self, build: impl FnOnce(ReplyTo) -> Input) -> Pending<Reply> {
        self.call(|to| Call { input: build(to), extract: Some })
    }
}

pub async fn submit(handle: &Handle, make: impl FnOnce(ReplyTo) -> Input) -> Reply {
    let slot = handle.reserve().await.unwrap();
    slot.submit_any(make).await.unwrap()
}

pub fn context<R>(to: ReplyTo, version: i16, request: R) -> RequestContext<R> {
    RequestContext {
        to,
        version,
        client_id: Arc::from("workload"),
        client_host: Arc::from("/127.0.0.1"),
        authorizer: Authorizer::default(),
        connection: None,
        principal: None,
        may_reset_offsets: false,
        request,
    }
}
