//! What requests and connections show about the members of groups. Kafka has no counterpart. All of it is soft state, so
//! only the session timeout removes a member that has sent nothing since a restart.
//!
//! A member's *link* is the connection of its latest request. The member is *disconnected* from the time that its client
//! closes that connection, or its host falls silent, until its next request. Its restarted instance may then replace it.
//! A disconnected dynamic member is a *suspect*. It is removed before its session ends on two pieces of evidence:
//!
//! 1. It has stayed away for its *grace*, the time in which a live client would have come back. That is [`LONG_GRACE_MS`]
//!    unless the suspicion is *confirmed*, by a fetching connection that the same client closed at the same time. A process
//!    that dies closes both connections, and a client whose heartbeat times out closes one. A member without work needs
//!    no confirmation: it never fetches, and its removal interrupts nothing.
//! 2. A *witness* shows that the network worked meanwhile. That is a member of the group whose link has outlived the
//!    suspect's, or one that has since joined and stayed connected for as long. An outage of all members leaves none.

mod producers;
mod requests;

pub(in crate::coordinator) use requests::{ClassicKind, ClassicRequest, Heartbeat, renew};

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, TimestampMs};

use self::producers::Producer;
use super::findings::NameSample;
use super::history::Cause;
use super::{epochs, timers};
use crate::coordinator::{Effect, GroupError, TimerKey};
use crate::{ConnectionId, Env, Timers};

/// The shortest grace of a suspect that is not confirmed. It is the longest reconnect backoff of librdkafka, and longer
/// than TCP stays silent at a packet loss of 30%.
const LONG_GRACE_MS: i64 = 10_000;
/// Two connections count as closed at the same time within this.
const SAME_TIME_MS: i64 = 1_000;
/// The default session timeout of most clients. A longer one is a deliberate choice, which is obeyed.
const SESSION_TIMEOUT_MS: i32 = 45_000;

/// What a client's side has done to a connection. A close by the broker says nothing about the client.
#[derive(Clone, Copy, Debug)]
pub enum ConnectionEvent {
    Closed(ClosedConnection),
    /// The client's host has acknowledged no packet for this many milliseconds. The connection stays open.
    Silent(ConnectionId, i64),
    /// The host of a silent connection has answered.
    Resumed(ConnectionId),
}

/// A connection that its client has closed or reset.
#[derive(Clone, Copy, Debug)]
pub struct ClosedConnection {
    pub id: ConnectionId,
    /// See [`crate::Connection::client_hash`].
    pub client_hash: u64,
    pub has_fetched: bool,
    /// Whether a heartbeat was still waiting for its response.
    pub has_pending_heartbeat: bool,
}

type MemberKey = (GroupId, MemberId);

/// The members that have sent a request since the last load.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct Presence {
    members: BTreeMap<MemberKey, Member>,
    /// The members that each open link belongs to.
    senders: BTreeSet<(ConnectionId, MemberKey)>,
    /// The members that each silent link belongs to.
    silent: BTreeSet<(ConnectionId, MemberKey)>,
    /// The members that each open producer connection commits for.
    committers: BTreeSet<(ConnectionId, MemberKey)>,
    /// The clients that have just closed a fetching connection.
    closed_fetchers: Timers<u64>,
    /// The members whose link has closed without a fetching connection, by client and [`Moment::sequence`] of the close.
    unconfirmed: BTreeMap<(u64, u64), MemberKey>,
    /// By group and [`Moment::sequence`] of the disconnect.
    suspects: BTreeMap<(GroupId, u64), Suspect>,
    /// The members that were removed early, for at least one session timeout.
    removed: Timers<MemberKey>,
    last_sequence: u64,
    /// Aborts for the current decision.
    aborts: Vec<Effect>,
}

/// The time of an event, and its place among events with the same time.
#[derive(Clone, Copy, Debug)]
struct Moment {
    at: TimestampMs,
    sequence: u64,
}

#[derive(Debug, Default)]
struct Member {
    link: Link,
    /// The member's grace as a confirmed suspect. `None` if it keeps its whole session.
    grace_ms: Option<i64>,
    /// See [`crate::Connection::setup_ms`].
    setup_ms: i32,
    has_work: bool,
    waiting_since: Option<TimestampMs>,
    /// When the client last closed the link while a heartbeat was pending.
    timed_out_at: Option<TimestampMs>,
    classic: Option<requests::ClassicPace>,
    producer: Option<Box<Producer>>,
}

#[derive(Clone, Copy, Debug, Default)]
enum Link {
    #[default]
    Unknown,
    Open {
        id: ConnectionId,
        /// Since when the member has been connected.
        since: Moment,
        /// Whether it connected in order to join, and not after an outage.
        has_joined: bool,
    },
    Closed {
        since: Moment,
        client_hash: u64,
    },
    Silent {
        since: Moment,
        id: ConnectionId,
    },
    /// The member's session has been ended early, and its removal is next.
    Dead(Death),
}

impl Link {
    const fn is_lost(self) -> bool {
        !matches!(self, Self::Open { .. } | Self::Unknown)
    }
}

#[derive(Clone, Copy, Debug)]
pub(in crate::coordinator) struct Death {
    pub(in crate::coordinator) cause: fn(MemberId) -> Cause,
    /// When the session would have ended.
    pub(in crate::coordinator) session_end: TimestampMs,
}

#[derive(Debug)]
struct Suspect {
    member_id: MemberId,
    away_since: TimestampMs,
    grace_ms: i64,
    /// The client, if the suspicion is confirmed.
    client_hash: Option<u64>,
}

impl Presence {
    pub(in crate::coordinator) fn is_disconnected(&self, group_id: &GroupId, member_id: &MemberId) -> bool {
        !self.are_all_connected() && self.link_of(group_id, member_id).is_some_and(Link::is_lost)
    }

    pub(in crate::coordinator) fn disconnected_members(&self, group_id: &GroupId) -> NameSample {
        if self.are_all_connected() {
            return NameSample::default();
        }
        self.members_of(group_id).filter(|(_, member)| member.link.is_lost()).map(|(id, _)| id.as_str()).collect()
    }

    fn are_all_connected(&self) -> bool {
        self.senders.len() == self.members.len()
    }

    /// Whether the member's restarted instance may take its place. A restart of the broker disconnects all members.
    pub(in crate::coordinator) fn is_replaceable(&self, env: &Env, group_id: &GroupId, member_id: &MemberId) -> bool {
        self.is_disconnected(group_id, member_id)
            || (env.config.group_disconnect_detection_enable && self.link_of(group_id, member_id).is_none())
    }

    /// The confirmed suspects of a group that belong to a client, longest away first.
    pub(in crate::coordinator) fn suspects_of(
        &self,
        group_id: &GroupId,
        client_hash: u64,
    ) -> impl Iterator<Item = &MemberId> {
        let of_group = self.suspects.range(suspects_after(group_id, 0)).map(|(_, suspect)| suspect);
        of_group.filter(move |suspect| suspect.client_hash == Some(client_hash)).map(|suspect| &suspect.member_id)
    }

    /// How the member's session was ended early, if it was.
    pub(in crate::coordinator) fn death_of(&self, group_id: &GroupId, member_id: &MemberId) -> Option<Death> {
        if let Link::Dead(death) = self.link_of(group_id, member_id)? { Some(death) } else { None }
    }

    /// Why the member's session has ended.
    pub(in crate::coordinator) fn cause_of_timeout(&self, group: &GroupId, member: &MemberId) -> fn(MemberId) -> Cause {
        self.death_of(group, member).map_or(Cause::SessionTimedOut, |death| death.cause)
    }

    /// The error for a heartbeat from outside the group. Some clients never rejoin after `UNKNOWN_MEMBER_ID`, so a member
    /// that Kafka would still know is fenced instead.
    pub(in crate::coordinator) fn unknown_member(&self, group_id: &GroupId, member_id: &str) -> GroupError {
        if self.removed.deadline(&(group_id.clone(), member_id.into())).is_none() {
            return epochs::unknown_member(member_id, group_id);
        }
        let text = format!(
            "Member {member_id} was removed from group {group_id} because it was disconnected. It must abandon its \
             assignment and rejoin."
        );
        GroupError::new(ErrorCode::FencedMemberEpoch, text)
    }

    pub(in crate::coordinator) fn has_suspects(&self, group_id: &GroupId) -> bool {
        self.suspects.range(suspects_after(group_id, 0)).next().is_some()
    }

    pub(in crate::coordinator) fn on_event(
        &mut self,
        timers: &mut Timers<TimerKey>,
        env: &Env,
        event: ConnectionEvent,
    ) {
        match event {
            ConnectionEvent::Closed(connection) => self.on_closed(timers, env, connection),
            ConnectionEvent::Silent(id, silence_ms) if env.config.group_disconnect_detection_enable => {
                for key in take_users(&mut self.senders, id) {
                    let since = self.moment(env.now.plus_ms(-silence_ms));
                    self.member_mut(&key).link = Link::Silent { since, id };
                    self.silent.insert((id, key.clone()));
                    self.suspect(timers, key, since, None);
                }
            }
            ConnectionEvent::Silent(..) => {}
            ConnectionEvent::Resumed(id) => {
                for key in take_users(&mut self.silent, id) {
                    let since = self.moment(env.now);
                    self.connect(&key, id, since, false);
                }
            }
        }
    }

    fn on_closed(&mut self, timers: &mut Timers<TimerKey>, env: &Env, connection: ClosedConnection) {
        let ClosedConnection { id, client_hash, has_fetched, has_pending_heartbeat } = connection;
        let senders = take_users(&mut self.senders, id);
        if has_pending_heartbeat {
            for key in &senders {
                self.member_mut(key).timed_out_at = Some(env.now);
            }
        }
        if !env.config.group_disconnect_detection_enable {
            return;
        }

        self.on_producer_closed(env, id);
        for key in senders {
            let since = self.moment(env.now);
            let member = self.member_mut(&key);
            member.link = Link::Closed { since, client_hash };
            // The heartbeat of a classic member is pending because it is held.
            let is_confirmed = !member.has_work && (!has_pending_heartbeat || member.classic.is_some());
            if !is_confirmed {
                self.unconfirmed.insert((client_hash, since.sequence), key.clone());
            }
            self.suspect(timers, key, since, is_confirmed.then_some(client_hash));
        }

        while self.closed_fetchers.pop_due(env.now).is_some() {}
        if has_fetched {
            self.closed_fetchers.set(client_hash, env.now.plus_ms(SAME_TIME_MS));
        }
        if self.closed_fetchers.deadline(&client_hash).is_some() {
            let of_client = self.unconfirmed.extract_if((client_hash, 0)..=(client_hash, u64::MAX), |_, _| true);
            for (_, key) in of_client.collect::<Vec<_>>() {
                let member = self.member_mut(&key);
                if let Link::Closed { since, .. } = member.link
                    && since.at >= env.now.plus_ms(-SAME_TIME_MS)
                {
                    // A held heartbeat was cut off with everything else. Its client has not given up on it.
                    member.timed_out_at.take_if(|_| member.classic.is_some());
                    self.suspect(timers, key, since, Some(client_hash));
                }
            }
        }
    }

    /// Handles the end of a suspect's grace. Members of the classic protocol send too few requests to testify with them.
    pub(in crate::coordinator) fn on_grace_over(
        &mut self,
        timers: &mut Timers<TimerKey>,
        env: &Env,
        group_id: &GroupId,
    ) {
        // A classic group may have put off the removal of a dead member.
        for (member_id, _) in self.members_of(group_id).filter(|(_, member)| matches!(member.link, Link::Dead(_))) {
            timers.set(timers::session(group_id, member_id), env.now);
        }
        // A witness is as good as every later one of its kind.
        for must_have_joined in [false, true] {
            let witnesses = self.members_of(group_id).filter_map(|(_, member)| match (member.link, member.classic?) {
                (Link::Open { since, has_joined, .. }, pace) if env.now <= pace.witness_until => {
                    (has_joined || !must_have_joined).then_some((since.sequence, member.link))
                }
                _ => None,
            });
            if let Some((_, link)) = witnesses.min_by_key(|(sequence, _)| *sequence) {
                self.testify(timers, env, group_id, link);
            }
        }
    }

    /// Forgets a member that is no longer in its group. If its producer is gone too, its open transaction is aborted.
    pub(in crate::coordinator) fn forget(&mut self, group_id: &GroupId, member_id: &MemberId) {
        let key = (group_id.clone(), member_id.clone());
        let Some(member) = self.members.remove(&key) else { return };
        self.unlink(&key, member.link);
        if let Some(producer) = member.producer {
            self.forget_producer(key, *producer);
        }
    }

    /// Forgets all members of a group whose soft state is rebuilt.
    pub(in crate::coordinator) fn forget_group(&mut self, group_id: &GroupId) {
        for member_id in self.members_of(group_id).map(|(member_id, _)| member_id.clone()).collect::<Vec<_>>() {
            self.forget(group_id, &member_id);
        }
        self.aborts.clear();
    }

    /// Ends the sessions of the suspects that a member with this link is a witness for, if their grace is over. Returns the
    /// earliest end of such a grace, which may have passed.
    fn testify(
        &mut self,
        timers: &mut Timers<TimerKey>,
        env: &Env,
        group_id: &GroupId,
        link: Link,
    ) -> Option<TimestampMs> {
        let Link::Open { since, has_joined, .. } = link else { return None };
        if self.suspects.is_empty() || !env.config.group_disconnect_detection_enable {
            return None;
        }
        let range = suspects_after(group_id, if has_joined { 0 } else { since.sequence });
        let dead_at = |suspect: &Suspect| suspect.away_since.max(since.at).plus_ms(suspect.grace_ms);
        let dead: Vec<_> = self.suspects.extract_if(range.clone(), |_, suspect| dead_at(suspect) <= env.now).collect();
        let next = self.suspects.range(range).map(|(_, suspect)| dead_at(suspect)).min();
        if let Some(next) = next {
            arm_grace(timers, group_id, next);
        }

        let earliest = if dead.is_empty() { next } else { Some(env.now) };
        for (_, Suspect { member_id, .. }) in dead {
            let session = timers::session(group_id, &member_id);
            let session_end = timers.deadline(&session).unwrap_or(env.now);
            timers.set(session, env.now);
            let key = (group_id.clone(), member_id);
            let link = self.member_mut(&key).link;
            self.unlink(&key, link);
            let member = self.member_mut(&key);
            let is_silent = matches!(link, Link::Silent { .. });
            let cause = if is_silent { Cause::Unreachable } else { Cause::Disconnected };
            member.link = Link::Dead(Death { cause, session_end });
            // The producer was on the same host.
            if let Some(producer) = member.producer.as_mut().filter(|_| is_silent) {
                producer.gone_at = Some(env.wall());
            }
            while self.removed.pop_due(env.now).is_some() {}
            self.removed.set(key, env.now.plus_ms(SESSION_TIMEOUT_MS.into()));
        }
        earliest
    }

    /// Makes a disconnected member a suspect if it may be removed early. `client_hash` confirms the suspicion.
    fn suspect(&mut self, timers: &mut Timers<TimerKey>, key: MemberKey, since: Moment, client_hash: Option<u64>) {
        let Some(grace_ms) = self.member_mut(&key).grace_ms else { return };
        let grace_ms = if client_hash.is_some() { grace_ms } else { grace_ms.max(LONG_GRACE_MS) };
        let (group_id, member_id) = key;
        arm_grace(timers, &group_id, since.at.plus_ms(grace_ms));
        let suspect = Suspect { member_id, away_since: since.at, grace_ms, client_hash };
        self.suspects.insert((group_id, since.sequence), suspect);
    }

    /// Moves a member to a connection, and returns its link.
    fn connect(&mut self, key: &MemberKey, id: ConnectionId, since: Moment, has_joined: bool) -> Link {
        let link = Link::Open { id, since, has_joined };
        let previous = std::mem::replace(&mut self.member_mut(key).link, link);
        self.unlink(key, previous);
        self.senders.insert((id, key.clone()));
        link
    }

    /// Removes the index entries of a link.
    fn unlink(&mut self, key: &MemberKey, link: Link) {
        match link {
            Link::Open { id, .. } => {
                self.senders.remove(&(id, key.clone()));
            }
            Link::Closed { since, client_hash } => {
                self.unconfirmed.remove(&(client_hash, since.sequence));
                self.suspects.remove(&(key.0.clone(), since.sequence));
            }
            Link::Silent { since, id } => {
                self.silent.remove(&(id, key.clone()));
                self.suspects.remove(&(key.0.clone(), since.sequence));
            }
            Link::Unknown | Link::Dead(_) => {}
        }
    }

    fn members_of<'a>(&'a self, group_id: &'a GroupId) -> impl Iterator<Item = (&'a MemberId, &'a Member)> {
        let from_group = self.members.range((group_id.clone(), MemberId::from(""))..);
        from_group.map_while(move |((group, member_id), member)| (group == group_id).then_some((member_id, member)))
    }

    fn link_of(&self, group_id: &GroupId, member_id: &MemberId) -> Option<Link> {
        self.members.get(&(group_id.clone(), member_id.clone())).map(|member| member.link)
    }

    fn member_mut(&mut self, key: &MemberKey) -> &mut Member {
        self.members.get_mut(key).expect("the indexes have only known members")
    }

    fn moment(&mut self, at: TimestampMs) -> Moment {
        self.last_sequence += 1;
        Moment { at, sequence: self.last_sequence }
    }
}

/// Makes the group's grace timer fire no later than `at`.
pub(in crate::coordinator) fn arm_grace(timers: &mut Timers<TimerKey>, group_id: &GroupId, at: TimestampMs) {
    let key = TimerKey::Grace(group_id.clone());
    if timers.deadline(&key).is_none_or(|armed| at < armed) {
        timers.set(key, at);
    }
}

fn suspects_after(group_id: &GroupId, sequence: u64) -> std::ops::RangeInclusive<(GroupId, u64)> {
    (group_id.clone(), sequence)..=(group_id.clone(), u64::MAX)
}

/// Removes a connection from an index, and returns its members.
fn take_users(index: &mut BTreeSet<(ConnectionId, MemberKey)>, id: ConnectionId) -> Vec<MemberKey> {
    let first = |id| (id, (GroupId::from(""), MemberId::from("")));
    index.extract_if(first(id)..first(ConnectionId(id.0 + 1)), |_| true).map(|(_, key)| key).collect()
}
