//! Turns a decision's records into journal items, and checks their size before any record is replayed.
//!
//! Every key repeats its group id or transactional id, so a small request can make a very large decision. Encoding
//! stops at the limit, so such a decision never takes much more memory than that.

use streamkeeper_base::types::{ErrorCode, Lsn};
use streamkeeper_state::ReplyTo;
use streamkeeper_storage::journal::Item;

use super::{Engine, Extension, OutgoingReply, Step};
use crate::{Unavailable, persist};

/// The caller to reject if a decision is too large, and the error that it gets.
///
/// Only a decision that has left the soft state unchanged can be rejected. The state machines themselves keep all other
/// decisions small (see `state/limits.rs`).
#[derive(Clone, Copy)]
pub struct Rejection {
    pub(super) to: ReplyTo,
    pub(super) error: ErrorCode,
}

impl Rejection {
    pub fn of(caller: Option<ReplyTo>, error: Option<ErrorCode>) -> Option<Self> {
        Some(Self { to: caller?, error: error? })
    }
}

impl<X: Extension> Engine<X> {
    /// Collects a decision's items. If they exceed the limit and there is a `rejection`, sends that and returns `None`.
    pub fn encode(
        &self,
        items: impl Iterator<Item = Item>,
        rejection: Option<Rejection>,
        step: &mut Step<X>,
    ) -> Option<Vec<Item>> {
        let Some(Rejection { to, error }) = rejection else { return Some(items.collect()) };
        let mut allowance = self.env.limits.decision();
        let fitting = items.take_while(|item| allowance.spend(persist::stored_bytes(item))).collect();
        if allowance.is_exceeded() {
            step.replies.push(OutgoingReply { to, outcome: Err(Unavailable::TooLarge(error)), required_lsn: Lsn(0) });
            return None;
        }
        Some(fitting)
    }
}
