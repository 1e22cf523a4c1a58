//! The invariants of the early removal of a member with the classic protocol. The coordinator's history only says which
//! members to check. The evidence comes from the broker's inputs and replies.
//!
//! - The member is dynamic, and a connection of its process has closed or fallen silent. No request of it was accepted since.
//! - It is replaced only by a join of the same client, and only if it had no work or a fetching connection has closed too.
//! - Otherwise it has been away for 4.5 s, and for 10 s if it is silent. A witness has outlasted it by 4.5 s.
//! - It cannot commit afterwards.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{GroupId, MemberId};
use streamkeeper_state::ConnectionId;
use streamkeeper_state::coordinator::ConnectionEvent;
use streamkeeper_state::coordinator::members::history::Cause;

use super::coverage::Coverage;
use super::departures::{LONG_GRACE_MS, Moment};
use super::traffic::{MemberRequest, Process, RequestKind};

const GRACE_MS: i64 = 4_500;

/// What has happened since the broker started.
#[derive(Default)]
pub(super) struct ClassicModel {
    /// The heartbeat connections of all members, whatever their protocol.
    links: BTreeMap<ConnectionId, Link>,
    members: BTreeMap<MemberId, Member>,
    /// The clients that have closed a fetching connection.
    closed_fetchers: BTreeSet<u64>,
    /// The clients that have sent a `JoinGroup` in the current batch.
    joiners: BTreeSet<u64>,
    departed: BTreeSet<MemberId>,
}

#[derive(Debug)]
struct Link {
    group: GroupId,
    actor: usize,
    process: Process,
    opened: Moment,
    has_joined: bool,
    /// When it closed or last fell silent.
    lost: Option<Moment>,
    is_closed: bool,
}

#[derive(Debug, Default)]
struct Member {
    links: BTreeSet<ConnectionId>,
    /// The number of inputs up to its last accepted request.
    accepted_count: u64,
    has_ever_been_idle: bool,
}

impl ClassicModel {
    pub(super) fn on_request(
        &mut self,
        request: &MemberRequest,
        is_accepted: bool,
        now: Moment,
        coverage: &mut Coverage,
    ) {
        let (process, id) = (request.sender.process, request.sender.heartbeat);
        let (group, actor) = (request.group.clone(), request.id.0);
        // A classic member that moves to another connection while its first one is open has been connected throughout.
        let is_own = |link: &&Link| link.actor == actor && link.process.number == process.number && link.lost.is_none();
        let earlier = self.links.values().find(is_own).filter(|_| process.is_classic());
        let (opened, has_joined) = earlier.map_or((now, false), |link| (link.opened, link.has_joined));
        let opened = Link { group, actor, process, opened, has_joined, lost: None, is_closed: false };
        let link = self.links.entry(id).or_insert(opened);
        link.has_joined |= matches!(request.kind, RequestKind::ClassicJoin | RequestKind::Heartbeat { epoch: 0 });
        if request.kind == RequestKind::ClassicJoin {
            self.joiners.insert(process.client_hash);
        }
        if !process.is_classic() || request.member.is_empty() {
            return;
        }

        let is_commit = request.kind == RequestKind::OffsetCommit;
        // A consumer group lets a member join again under its id.
        if request.kind == RequestKind::ClassicJoin && is_accepted {
            self.departed.remove(&request.member);
        } else if is_commit && self.departed.contains(&request.member) {
            assert!(!is_accepted, "a member has committed after its departure: {request:?}");
            coverage.hit("a commit of a removed member is rejected");
        }
        let member = self.members.entry(request.member.clone()).or_default();
        member.links.insert(id);
        member.has_ever_been_idle |= !process.has_work;
        // A consumer group does not take a commit as a sign of life.
        if is_accepted && !is_commit {
            member.accepted_count = now.input_count;
        }
    }

    pub(super) fn on_event(&mut self, event: ConnectionEvent, now: Moment) {
        let (id, lost) = match event {
            ConnectionEvent::Closed(closed) if closed.has_fetched => {
                self.closed_fetchers.insert(closed.client_hash);
                return;
            }
            ConnectionEvent::Closed(closed) => (closed.id, now),
            ConnectionEvent::Silent(id, silence_ms) => (id, Moment { at: now.at - silence_ms, ..now }),
            ConnectionEvent::Resumed(_) => return,
        };
        if let Some(link) = self.links.get_mut(&id).filter(|link| !link.is_closed) {
            // A close does not restart the grace of a silent member.
            link.lost = Some(Moment { at: link.lost.map_or(lost.at, |earlier| earlier.at), ..lost });
            link.is_closed = matches!(event, ConnectionEvent::Closed(_));
        }
    }

    /// Whether a connection of the group was open from before `since` until `grace_ms` later, or a join has opened one that
    /// lasted as long.
    pub(super) fn has_witness(
        &self,
        group: &GroupId,
        since: Moment,
        grace_ms: i64,
        now: i64,
        is_classic_only: bool,
    ) -> bool {
        let candidates = self.links.values().filter(|link| link.process.is_classic() || !is_classic_only);
        candidates.filter(|link| link.group == *group).any(|link| {
            let is_independent = link.has_joined || link.opened.input_count < since.input_count;
            let closed_at = link.lost.filter(|_| link.is_closed).map_or(now, |lost| lost.at.max(since.at));
            is_independent && closed_at >= link.opened.at.max(since.at) + grace_ms
        })
    }

    /// Checks the early removals of a batch, after its inputs.
    pub(super) fn check(&mut self, removals: Vec<Cause>, now: i64, coverage: &mut Coverage) {
        let joiners = std::mem::take(&mut self.joiners);
        for cause in removals {
            let (Cause::Disconnected(id) | Cause::Unreachable(id) | Cause::Replaced(id)) = &cause else { continue };
            // A member is unknown here until it has used its id.
            let Some(member) = self.members.remove(id) else { continue };
            self.departed.insert(id.clone());
            let links = member.links.iter().map(|id| &self.links[id]);
            let mut lost = links.filter_map(|link| Some((link, link.lost?)));
            let is_justified = lost.any(|(link, since)| {
                let is_away =
                    |grace_ms| now >= since.at + grace_ms && self.has_witness(&link.group, since, GRACE_MS, now, false);
                let is_confirmed =
                    member.has_ever_been_idle || self.closed_fetchers.contains(&link.process.client_hash);
                let has_evidence = match cause {
                    Cause::Replaced(_) => link.is_closed && is_confirmed && joiners.contains(&link.process.client_hash),
                    Cause::Disconnected(_) => {
                        link.is_closed && is_away(if is_confirmed { GRACE_MS } else { LONG_GRACE_MS })
                    }
                    _ => is_away(LONG_GRACE_MS),
                };
                has_evidence && !link.process.is_static && member.accepted_count < since.input_count
            });
            assert!(is_justified, "{cause:?} at {now} lacks evidence: {member:?}");
            coverage.hit(match cause {
                Cause::Replaced(_) => "a classic member is replaced",
                Cause::Disconnected(_) => "a classic member is removed for its closed connections",
                _ => "a member is removed for its silent host",
            });
        }
    }
}
