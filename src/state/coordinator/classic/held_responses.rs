//! Holds successful responses, so that a member is notified of a rebalance at once. Kafka has no counterpart.
//!
//! A held `Heartbeat` has renewed the session, and gets its error code when it is released. A rebalance releases it only
//! when all members can be notified: an eager member would otherwise stop early and wait for the rest.
//!
//! A new Java member sends its first heartbeat a whole interval after its join, so it would miss the second round of a
//! cooperative rebalance. Its `SyncGroup` is held instead, and fails if that round starts. That is safe only because the
//! member owns nothing.

use streamkeeper_base::types::{ErrorCode, MemberId};
use streamkeeper_protocol::consumer::COOPERATIVE_ASSIGNOR;
use streamkeeper_protocol::messages::HeartbeatRequest;

use super::ClassicGroupState::{PreparingRebalance, Stable};
use super::live::Member;
use super::responses::sync_response;
use super::update::GroupUpdate;
use crate::coordinator::TimerKey;
use crate::coordinator::members::timers::CLASSIC_HEARTBEATS_PER_SESSION;
use crate::{Caller, Connection, Library, RequestContext};

/// Just below the clients' default heartbeat interval.
const HEARTBEAT_HOLD_MS: i32 = 2_900;
/// librdkafka skips a whole interval if a heartbeat is still in flight when the next is due.
const LIBRDKAFKA_HOLD_MS: i32 = 2_600;
const SYNC_HOLD_MS: i64 = 1_000;

impl GroupUpdate<'_> {
    /// Responds to a valid heartbeat, or holds it.
    pub(super) fn hold_or_respond(&mut self, context: &RequestContext<HeartbeatRequest>, member_id: &MemberId) {
        self.release(member_id);
        self.follow_holds();
        let Some(library) =
            self.library_to_hold_for(member_id, context.connection).filter(|_| self.group.state == Stable)
        else {
            return self.respond_to_heartbeat(member_id, context.caller());
        };
        let hold_ms = if library == Library::Librdkafka { LIBRDKAFKA_HOLD_MS } else { HEARTBEAT_HOLD_MS };
        let session_ms = self.group.members().get(member_id).map_or(0, |member| member.metadata.session_timeout);
        self.arm(self.hold_timer(member_id), hold_ms.min(session_ms / CLASSIC_HEARTBEATS_PER_SESSION).into());
        self.group.held_heartbeats.insert(member_id.clone(), context.caller());
    }

    /// Whether a `SyncGroup` on this connection may be held if it is the member's first.
    pub(super) fn may_hold_sync(&self, member_id: &MemberId, connection: Option<Connection>) -> bool {
        self.group.protocol.as_deref() == Some(COOPERATIVE_ASSIGNOR)
            && self.library_to_hold_for(member_id, connection) == Some(Library::Java)
    }

    /// Responds to a member's parked `SyncGroup` with its assignment, or holds it.
    pub(super) fn hold_or_send_assignment(&mut self, member_id: &MemberId) {
        let Some(member) = self.group.member_mut(member_id).filter(|member| member.is_awaiting_sync()) else { return };
        if std::mem::take(&mut member.may_hold_sync) && !member.has_partitions() {
            return self.arm(self.hold_timer(member_id), SYNC_HOLD_MS);
        }
        self.release(member_id);
    }

    /// Sends the member's held responses.
    pub(super) fn release(&mut self, member_id: &MemberId) {
        self.timers.cancel(&self.hold_timer(member_id));
        if let Some(caller) = self.group.held_heartbeats.remove(member_id) {
            self.respond_to_heartbeat(member_id, caller);
        }
        if self.group.state == Stable
            && let Some(caller) = self.group.take_sync(member_id)
        {
            let response = sync_response(self.group, member_id);
            self.group.outbox.push(caller.reply(response));
            self.renew_session(member_id);
        }
    }

    /// Releases all held heartbeats if that tells the last members of a rebalance.
    pub(super) fn release_for_rebalance(&mut self) {
        let held = &self.group.held_heartbeats;
        let will_know =
            |(id, member): (_, &Member)| member.is_told || member.is_awaiting_join() || held.contains_key(id);
        if self.group.state == PreparingRebalance && !held.is_empty() && self.group.members().iter().all(will_know) {
            for member_id in held.keys().cloned().collect::<Vec<_>>() {
                self.release(&member_id);
            }
        }
    }

    pub(super) fn hold_timer(&self, member_id: &MemberId) -> TimerKey {
        TimerKey::ClassicHold(self.group_id.clone(), member_id.clone())
    }

    /// The member's client, if its responses may be held. One that has given up on a heartbeat may have a short request
    /// timeout. A static member restarts without a rebalance, and a hold would only delay its close.
    fn library_to_hold_for(&self, member_id: &MemberId, connection: Option<Connection>) -> Option<Library> {
        let library = connection?.pipelining_library?;
        let is_dynamic = self.group.members().get(member_id)?.metadata.group_instance_id.is_none();
        let may_hold = is_dynamic && self.tracks_presence() && !self.presence.has_timed_out(self.group_id, member_id);
        may_hold.then_some(library)
    }

    fn respond_to_heartbeat(&mut self, member_id: &MemberId, caller: Caller<HeartbeatRequest>) {
        // `REBALANCE_IN_PROGRESS` makes the member rejoin.
        let must_rejoin = self.group.state == PreparingRebalance;
        let is_delivered = must_rejoin && !self.presence.is_disconnected(self.group_id, member_id);
        if let Some(member) = self.group.member_mut(member_id) {
            member.is_told = is_delivered && !member.is_awaiting_join();
        }
        self.group
            .send_heartbeat_code(caller, if must_rejoin { ErrorCode::RebalanceInProgress } else { ErrorCode::None });
    }
}
