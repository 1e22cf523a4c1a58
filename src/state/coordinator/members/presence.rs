//! What heartbeats and closed connections show about the members of consumer, share and streams groups. Kafka has no
//! counterpart. All of it is soft state, so after a restart only the session timeout removes a member.
//!
//! A member is *disconnected* from the time that its client closes its heartbeat connection until its next heartbeat.
//! Its restarted instance may then replace it. A dynamic member is also removed before its session ends, but only on
//! three pieces of evidence:
//!
//! 1. It has stayed disconnected for its heartbeat interval plus [`RECONNECT_MS`], or longer if it is distant.
//! 2. The same client closed a fetching connection at the same time, which makes the member a *suspect*. A process that
//!    dies closes both connections, and a client whose heartbeat times out closes one. A member without work never
//!    fetches, so it is a suspect as soon as work waits for it. Its removal interrupts nothing.
//! 3. A *witness* shows that the network worked meanwhile. That is a member of the group whose connection has outlived
//!    the suspect's, or one that has since joined and stayed connected for as long. A restarting proxy leaves none.
//!
//! The witness's heartbeat ends the suspect's session. No timer does, so an outage of all members removes none.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::Timing;
use streamkeeper_base::types::{ErrorCode, GroupId, MemberId, TimestampMs, TransactionalId};

use super::{epochs, pace, timers};
use crate::coordinator::{Effect, GroupError, Soft};
use crate::{Connection, ConnectionId, Env, Timers};

/// The time beyond its heartbeat interval in which a live client reconnects.
const RECONNECT_MS: i64 = 2_500;
/// A distant client needs up to this many of its shortest intervals to reconnect. It opens one connection to find the
/// coordinator and then another, each with handshakes for TCP and TLS that the broker cannot time.
const RECONNECT_INTERVALS: i32 = 4;
/// Two connections count as closed at the same time within this.
const SAME_TIME_MS: i64 = 1_000;
/// How long a waiting member gets the shorter heartbeat interval.
const WAIT_MS_MAX: i64 = 10_000;
/// How long a member gets the nominal interval after its client has given up on a heartbeat that the broker delayed.
/// librdkafka does so after one interval, and the commits on that connection fail with it.
const TIMED_OUT_MS: i64 = 5 * 60_000;

/// A connection that its client has closed or reset. A close by the broker says nothing about the client.
#[derive(Clone, Copy, Debug)]
pub struct ClosedConnection {
    pub id: ConnectionId,
    /// Identifies the client across its connections.
    pub client_hash: u64,
    pub has_fetched: bool,
    /// Whether a heartbeat was still waiting for its response.
    pub has_pending_heartbeat: bool,
}

/// An accepted heartbeat.
#[derive(Clone, Copy)]
#[allow(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(in crate::coordinator) struct Heartbeat<'a> {
    pub(in crate::coordinator) group_id: &'a GroupId,
    pub(in crate::coordinator) member_id: &'a MemberId,
    pub(in crate::coordinator) connection: Option<Connection>,
    pub(in crate::coordinator) timing: Timing,
    /// Whether the member id is new to the group.
    pub(in crate::coordinator) is_new: bool,
    pub(in crate::coordinator) is_static: bool,
    /// Whether the member has partitions or active tasks.
    pub(in crate::coordinator) has_work: bool,
    /// Whether the member waits for an assignment, or for another member to release something.
    pub(in crate::coordinator) is_waiting: bool,
}

type MemberKey = (GroupId, MemberId);

/// The members that have sent a heartbeat since the last load.
#[derive(Debug, Default)]
pub(in crate::coordinator) struct Presence {
    members: BTreeMap<MemberKey, Member>,
    /// The members that each open heartbeat connection belongs to.
    senders: BTreeSet<(ConnectionId, MemberKey)>,
    /// The members that each open producer connection commits for.
    committers: BTreeSet<(ConnectionId, MemberKey)>,
    /// The clients that have just closed a fetching connection.
    closed_fetchers: Timers<u64>,
    /// The disconnected members that may become suspects, by client and [`Moment::sequence`] of the close.
    unconfirmed: BTreeMap<(u64, u64), MemberKey>,
    /// By group and [`Moment::sequence`] of the close.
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
    /// How long the member must be disconnected to count as dead. `None` if it keeps its whole session.
    grace_ms: Option<i64>,
    /// See [`Connection::setup_ms`].
    setup_ms: i32,
    has_work: bool,
    waiting_since: Option<TimestampMs>,
    timed_out_at: Option<TimestampMs>,
    producer: Option<Box<Producer>>,
}

/// The state of a member's heartbeat connection.
#[derive(Clone, Copy, Debug, Default)]
enum Link {
    #[default]
    Unknown,
    Open {
        id: ConnectionId,
        /// The member's first heartbeat on this connection.
        since: Moment,
        /// Whether that heartbeat added the member to the group.
        has_joined: bool,
    },
    Closed {
        since: Moment,
        client_hash: u64,
    },
    /// The member's session has been ended, and its removal is next.
    Dead,
}

#[derive(Debug)]
struct Suspect {
    member_id: MemberId,
    closed_at: TimestampMs,
    grace_ms: i64,
}

/// The producer that commits a streams member's offsets.
#[derive(Debug)]
struct Producer {
    transactional_id: TransactionalId,
    connection: ConnectionId,
    /// The wall-clock time at which the client closed `connection`.
    closed_at: Option<TimestampMs>,
}

/// Renews the member's session, and ends those of the suspects that it is a witness for. Returns the heartbeat interval
/// to tell the member.
pub(in crate::coordinator) fn renew(soft: &mut Soft, env: &Env, heartbeat: Heartbeat<'_>) -> i32 {
    let Heartbeat { group_id, member_id, mut timing, .. } = heartbeat;
    let presence = &mut soft.presence;
    let key = (group_id.clone(), member_id.clone());
    let known_count = presence.members.len();
    let entry = presence.members.entry(key.clone());
    let member_count = known_count + usize::from(matches!(entry, Entry::Vacant(_)));
    let member = entry.or_default();
    let has_timed_out = member.timed_out_at.is_some_and(|at| env.now < at.plus_ms(TIMED_OUT_MS));
    let previous = member.link;
    let is_on = |connection: Connection| matches!(previous, Link::Open { id, .. } if id == connection.id);
    if let Some(connection @ Connection { setup_ms, .. }) = heartbeat.connection {
        // A slow broker also delays the setup of the next connection, which must not make the member distant.
        member.setup_ms = if is_on(connection) || has_timed_out { member.setup_ms.min(setup_ms) } else { setup_ms };
    }
    let shortest_ms = pace::shortest_interval_ms(timing, member.setup_ms);
    let floor_ms = if timing.heartbeat_interval.is_set { 0 } else { shortest_ms };
    timing.heartbeat_interval.is_set |= has_timed_out;
    let settled_ms = pace::heartbeat_interval_ms(timing, member_count, false);
    let session = timers::session(group_id, member_id);
    soft.timers.set_session(session, env.now, timing.session_timeout.ms, timing.heartbeat_interval.ms.max(floor_ms));

    let removes_early = env.config.group_disconnect_detection_enable && !timing.session_timeout.is_set;
    let grace_ms = i64::from(settled_ms.max(shortest_ms.saturating_mul(RECONNECT_INTERVALS))) + RECONNECT_MS;
    member.grace_ms = (removes_early && !heartbeat.is_static).then_some(grace_ms);
    member.has_work = heartbeat.has_work;
    member.waiting_since = heartbeat.is_waiting.then(|| member.waiting_since.unwrap_or(env.now));
    let is_waiting = member.waiting_since.is_some_and(|since| env.now < since.plus_ms(WAIT_MS_MAX));

    let link = match heartbeat.connection {
        // The release of a held join has no connection, and is no witness.
        None => Link::Unknown,
        Some(connection) if is_on(connection) => previous,
        Some(connection) => presence.connect(&key, connection.id, env.now, heartbeat.is_new),
    };
    // The member is about to get the suspect's work.
    let mut awaits_removal = false;
    while removes_early && let Some((suspect_key, dead_at)) = presence.next_suspect(group_id, link) {
        awaits_removal |= dead_at <= env.now.plus_ms(i64::from(settled_ms));
        if dead_at > env.now {
            break;
        }
        let suspect = presence.suspects.remove(&suspect_key).expect("the suspect has just been found");
        soft.timers.set(timers::session(group_id, &suspect.member_id), env.now);
        let dead = (group_id.clone(), suspect.member_id);
        presence.member_mut(&dead).link = Link::Dead;
        while presence.removed.pop_due(env.now).is_some() {}
        presence.removed.set(dead, env.now.plus_ms(i64::from(timing.session_timeout.ms)));
    }

    pace::heartbeat_interval_ms(timing, member_count, is_waiting || awaits_removal).max(floor_ms)
}

impl Presence {
    /// Whether the member's client has closed its heartbeat connection, and has sent no heartbeat since.
    pub(in crate::coordinator) fn is_disconnected(&self, group_id: &GroupId, member_id: &MemberId) -> bool {
        let are_all_connected = self.senders.len() == self.members.len();
        !are_all_connected && matches!(self.link_of(group_id, member_id), Link::Closed { .. } | Link::Dead)
    }

    /// Whether the member's session was ended because its connections closed.
    pub(in crate::coordinator) fn is_dead(&self, group_id: &GroupId, member_id: &MemberId) -> bool {
        matches!(self.link_of(group_id, member_id), Link::Dead)
    }

    /// The error for a heartbeat from outside the group. Some clients never rejoin after `UNKNOWN_MEMBER_ID`, so a member
    /// that Kafka would still know is fenced instead.
    pub(in crate::coordinator) fn unknown_member(&self, group_id: &GroupId, member_id: &str) -> GroupError {
        if self.removed.deadline(&(group_id.clone(), member_id.into())).is_none() {
            return epochs::unknown_member(member_id, group_id);
        }
        let text = format!(
            "Member {member_id} was removed from group {group_id} because its connections closed. It must abandon its \
             assignment and rejoin."
        );
        GroupError::new(ErrorCode::FencedMemberEpoch, text)
    }

    pub(in crate::coordinator) fn has_suspects(&self, group_id: &GroupId) -> bool {
        self.suspects_after(group_id, 0).next().is_some()
    }

    pub(in crate::coordinator) fn on_closed(&mut self, env: &Env, connection: ClosedConnection) {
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

        for key in take_users(&mut self.committers, id) {
            let producer = self.member_mut(&key).producer.as_mut().expect("a committer has a producer");
            producer.closed_at = Some(env.wall());
        }
        for key in senders {
            let since = self.moment(env.now);
            self.unconfirmed.insert((client_hash, since.sequence), key.clone());
            let member = self.member_mut(&key);
            member.link = Link::Closed { since, client_hash };
            if member.waiting_since.is_some() && !has_pending_heartbeat {
                self.on_work_due(&key);
            }
        }

        while self.closed_fetchers.pop_due(env.now).is_some() {}
        if has_fetched {
            self.closed_fetchers.set(client_hash, env.now.plus_ms(SAME_TIME_MS));
        }
        if self.closed_fetchers.deadline(&client_hash).is_some() {
            let of_client = self.unconfirmed.extract_if((client_hash, 0)..=(client_hash, u64::MAX), |_, _| true);
            for (_, key) in of_client.collect::<Vec<_>>() {
                self.suspect(&key, env.now.plus_ms(-SAME_TIME_MS));
            }
        }
    }

    /// Makes a disconnected member a suspect if it has no work yet.
    pub(in crate::coordinator) fn on_work_due(&mut self, key: &MemberKey) {
        if self.members.get(key).is_some_and(|member| !member.has_work) {
            self.suspect(key, TimestampMs(i64::MIN));
        }
    }

    /// Remembers the producer that has committed offsets for a streams member. In other groups, applications often treat
    /// a fenced producer as fatal.
    pub(in crate::coordinator) fn on_transactional_commit(
        &mut self,
        key: MemberKey,
        transactional_id: &str,
        connection: ConnectionId,
    ) {
        let Some(member) = self.members.get_mut(&key) else { return };
        let is_same = |known: &Producer| known.connection == connection && *known.transactional_id == *transactional_id;
        if member.producer.as_deref().is_some_and(is_same) {
            return;
        }
        let producer = Producer { transactional_id: transactional_id.into(), connection, closed_at: None };
        if let Some(previous) = member.producer.replace(Box::new(producer)) {
            self.committers.remove(&(previous.connection, key.clone()));
        }
        self.committers.insert((connection, key));
    }

    /// Names the producer of a dead member that has committed no offsets since the last load.
    pub(in crate::coordinator) fn assume_producer(
        &mut self,
        env: &Env,
        key: &MemberKey,
        id: impl FnOnce() -> Option<String>,
    ) {
        if matches!(self.members.get(key), Some(Member { link: Link::Dead, producer: None, .. }))
            && let Some(id) = id()
        {
            let started_by = env.wall().plus_ms(-RECONNECT_MS);
            self.aborts.push(Effect::AbortTransaction { id: id.as_str().into(), started_by });
        }
    }

    /// Forgets a member that is no longer in its group. If its producer is gone too, its open transaction is aborted.
    pub(in crate::coordinator) fn forget(&mut self, group_id: &GroupId, member_id: &MemberId) {
        let key = (group_id.clone(), member_id.clone());
        let Some(member) = self.members.remove(&key) else { return };
        self.unlink(&key, member.link);
        let Some(producer) = member.producer else { return };
        self.committers.remove(&(producer.connection, key));
        if let Some(started_by) = producer.closed_at {
            self.aborts.push(Effect::AbortTransaction { id: producer.transactional_id, started_by });
        }
    }

    /// Forgets all members of a group whose soft state is rebuilt.
    pub(in crate::coordinator) fn forget_group(&mut self, group_id: &GroupId) {
        let keys = self.members.range((group_id.clone(), MemberId::from(""))..).map(|(key, _)| key.clone());
        for (_, member_id) in keys.take_while(|(group, _)| group == group_id).collect::<Vec<_>>() {
            self.forget(group_id, &member_id);
        }
        self.aborts.clear();
    }

    pub(in crate::coordinator) fn take_aborts(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.aborts)
    }

    /// Moves a member to a new connection, and returns its link.
    fn connect(&mut self, key: &MemberKey, id: ConnectionId, now: TimestampMs, has_joined: bool) -> Link {
        let previous = self.member_mut(key).link;
        self.unlink(key, previous);
        self.senders.insert((id, key.clone()));
        let link = Link::Open { id, since: self.moment(now), has_joined };
        self.member_mut(key).link = link;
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
            Link::Unknown | Link::Dead => {}
        }
    }

    /// Makes the member a suspect if it may be removed early, and its connection closed at or after `earliest`.
    fn suspect(&mut self, key: &MemberKey, earliest: TimestampMs) {
        if let Some(&Member { link: Link::Closed { since, client_hash }, grace_ms: Some(grace_ms), .. }) =
            self.members.get(key)
            && since.at >= earliest
        {
            self.unconfirmed.remove(&(client_hash, since.sequence));
            let suspect = Suspect { member_id: key.1.clone(), closed_at: since.at, grace_ms };
            self.suspects.insert((key.0.clone(), since.sequence), suspect);
        }
    }

    /// The first suspect that a member with this link can be a witness for, and from when.
    fn next_suspect(&self, group_id: &GroupId, link: Link) -> Option<((GroupId, u64), TimestampMs)> {
        let Link::Open { since, has_joined, .. } = link else { return None };
        let (key, suspect) = self.suspects_after(group_id, if has_joined { 0 } else { since.sequence }).next()?;
        Some((key.clone(), suspect.closed_at.max(since.at).plus_ms(suspect.grace_ms)))
    }

    fn suspects_after(&self, group_id: &GroupId, sequence: u64) -> impl Iterator<Item = (&(GroupId, u64), &Suspect)> {
        self.suspects.range((group_id.clone(), sequence)..=(group_id.clone(), u64::MAX))
    }

    fn link_of(&self, group_id: &GroupId, member_id: &MemberId) -> Link {
        self.members.get(&(group_id.clone(), member_id.clone())).map_or(Link::Unknown, |member| member.link)
    }

    fn member_mut(&mut self, key: &MemberKey) -> &mut Member {
        self.members.get_mut(key).expect("the indexes have only known members")
    }

    fn moment(&mut self, at: TimestampMs) -> Moment {
        self.last_sequence += 1;
        Moment { at, sequence: self.last_sequence }
    }
}

/// Removes a connection from an index, and returns its members.
fn take_users(index: &mut BTreeSet<(ConnectionId, MemberKey)>, id: ConnectionId) -> Vec<MemberKey> {
    let first = |id| (id, (GroupId::from(""), MemberId::from("")));
    index.extract_if(first(id)..first(ConnectionId(id.0 + 1)), |_| true).map(|(_, key)| key).collect()
}
