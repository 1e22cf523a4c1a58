//! Share sessions (Kafka's `ShareSessionCache`). A session tracks the partitions that a member fetches from and the
//! epoch of its next request. Closing a session releases the member's acquired records.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use streamkeeper_base::types::access::{Operation, ResourceType};
use streamkeeper_base::types::{
    Authorizer, ErrorCode, GroupId, Lsn, MemberId, MetadataImage, TimestampMs, TopicPartition,
};
use streamkeeper_state::{ConnectionId, Decision, Env, ReplyTo};

use super::acknowledge::{AcknowledgeError, Acknowledgement, Acknowledger};
use super::{Reply, SharePartitions, Soft};

/// The epoch of a request that opens a session or replaces an existing one.
pub const OPEN_EPOCH: i32 = 0;
/// The epoch of a request that closes its session.
pub const CLOSE_EPOCH: i32 = -1;
/// Maximum number of nonexistent partitions that a session keeps. Any further nonexistent partitions get an error once
/// and are then dropped from the session.
const UNKNOWN_PARTITIONS_MAX: usize = 1_000;
/// The memory that a partition takes in a session.
const PARTITION_BYTES: usize = 40;

/// Identifies a share session.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId {
    pub group: GroupId,
    pub member: MemberId,
}

#[derive(Debug)]
pub(super) struct Session {
    /// The epoch expected in the next request.
    epoch: i32,
    /// The number of requests in this session that fetched records.
    fetch_count: usize,
    /// The connection that opened the session.
    connection: ConnectionId,
    /// The session's partitions. The value is `true` if the topic existed when the partition was added.
    partitions: BTreeMap<TopicPartition, bool>,
    pub(super) parked: Option<ParkedFetch>,
}

/// The sessions of each connection, oldest first. A consumer needs one, so a connection with more is the first to lose any.
#[derive(Debug, Default)]
pub(super) struct SessionOwners(BTreeMap<ConnectionId, VecDeque<SessionId>>);

impl SessionOwners {
    fn count(&self, connection: ConnectionId) -> usize {
        self.0.get(&connection).map_or(0, VecDeque::len)
    }

    /// The oldest session of the connection with the most, if it has more than `fair_count`.
    fn surplus(&self, fair_count: usize) -> Option<SessionId> {
        self.0.values().filter(|ids| ids.len() > fair_count).max_by_key(|ids| ids.len())?.front().cloned()
    }

    fn remove(&mut self, connection: ConnectionId, id: &SessionId) {
        let Some(ids) = self.0.get_mut(&connection) else { return };
        if let Some(index) = ids.iter().position(|other| other == id) {
            ids.remove(index);
        }
        if ids.len() < ids.capacity() / 4 {
            ids.shrink_to_fit();
        }
        if ids.is_empty() {
            self.0.remove(&connection);
        }
    }
}

/// A fetch parked until records are released or the start offset advances. The fetch handler itself watches the logs
/// for new records.
#[derive(Debug)]
pub(super) struct ParkedFetch {
    pub(super) to: ReplyTo,
    /// Whether the log has records beyond the in-flight limit, which cannot be acquired until a start offset advances.
    pub(super) is_at_lock_limit: bool,
}

/// The fields common to `ShareFetch` and `ShareAcknowledge` requests.
#[derive(Clone, Debug)]
pub struct ShareRequest {
    pub authorizer: Authorizer,
    pub session: SessionId,
    pub epoch: i32,
    pub connection: ConnectionId,
    /// Whether the request fetches records.
    pub is_fetch: bool,
    pub added: Vec<TopicPartition>,
    pub forgotten: Vec<TopicPartition>,
    /// Each partition's acknowledgements in offset order, or an error if they are malformed.
    pub acknowledgements: BTreeMap<TopicPartition, Result<Vec<Acknowledgement>, AcknowledgeError>>,
}

/// The result of a [`ShareRequest`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SessionUpdate {
    /// The session's partitions, each with an error if it cannot be fetched from.
    pub partitions: Vec<(TopicPartition, Result<(), ErrorCode>)>,
    /// The number of earlier fetches in the session. Used to rotate which partition is read first, for fairness.
    pub fetch_count: usize,
    /// The partitions that this request added to the session.
    pub added: BTreeSet<TopicPartition>,
    /// The result of each partition's acknowledgements.
    pub acknowledged: Vec<(TopicPartition, Result<(), AcknowledgeError>)>,
}

impl SharePartitions {
    pub(super) fn begin(&self, soft: &mut Soft, env: &Env, to: ReplyTo, request: ShareRequest) -> Decision<Self> {
        let id = &request.session;
        let session = match soft.advance_session(&request, env) {
            Ok(session) => session,
            Err(error) => return Decision::reply(to, Reply::Begun(Err(error)), Lsn(0)),
        };
        let authorized_state = |partition: TopicPartition| {
            let topic = env.image.topic_by_id(partition.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
            if !request.authorizer.allows(Operation::Read, ResourceType::Topic, &topic.name) {
                return Err(ErrorCode::TopicAuthorizationFailed);
            }
            self.stored(&id.group, partition).ok_or(ErrorCode::UnknownTopicOrPartition)
        };

        let added = session.update_partitions(&request, &env.image);
        let mut update = SessionUpdate { added, ..SessionUpdate::default() };
        if request.is_fetch {
            update.partitions.reserve(session.partitions.len());
            for (partition, topic_existed) in &session.partitions {
                let outcome = match authorized_state(*partition) {
                    Ok(_) => Ok(()),
                    Err(ErrorCode::UnknownTopicId) if *topic_existed => Err(ErrorCode::UnknownTopicOrPartition),
                    Err(error) => Err(error),
                };
                update.partitions.push((*partition, outcome));
            }
            update.fetch_count = session.fetch_count;
            session.fetch_count = session.fetch_count.wrapping_add(1);
        }
        if !update.added.is_empty() {
            session.limit_unknown_partitions(&env.image);
        }

        let has_resized = request.epoch == OPEN_EPOCH || !update.added.is_empty() || !request.forgotten.is_empty();
        if has_resized {
            let bytes = 2 * (id.group.len() + id.member.len()) + session.partitions.len() * PARTITION_BYTES;
            soft.session_sizes.set(id.clone(), bytes);
        }

        let mut decision = Decision { required_lsn: self.reset_lsn.max(env.image.lsn), ..Decision::empty() };
        let mut acknowledger = Acknowledger::new(self, soft, id, env);
        for (partition, acknowledgements) in request.acknowledgements {
            let outcome = acknowledgements.and_then(|acknowledgements| {
                let stored = authorized_state(partition).map_err(|code| AcknowledgeError { code, reason: None })?;
                decision.required_lsn = decision.required_lsn.max(stored.lsn);
                let record = acknowledger.acknowledge(partition, &stored.value, acknowledgements)?;
                decision.records.extend(record);
                Ok(())
            });
            update.acknowledged.push((partition, outcome));
        }

        if request.epoch == CLOSE_EPOCH {
            soft.close_session(id, env.now);
        }
        // The member of an evicted session gets `SHARE_SESSION_NOT_FOUND`, and opens another one.
        while soft.session_sizes.bytes() > env.limits.soft_bytes
            && let Some(evicted) =
                soft.session_owners.surplus(1).or_else(|| soft.session_sizes.pop_excess(env.limits.soft_bytes))
        {
            soft.close_session(&evicted, env.now);
        }
        decision.replies.push((to, Reply::Begun(Ok(update))));
        decision
    }
}

impl Session {
    /// Applies the request's `added` and `forgotten` partitions. Returns the partitions that are new to the session.
    fn update_partitions(&mut self, request: &ShareRequest, image: &MetadataImage) -> BTreeSet<TopicPartition> {
        let mut new = BTreeSet::new();
        for partition in &request.added {
            if let Entry::Vacant(entry) = self.partitions.entry(*partition) {
                let topic_exists = image.topic_by_id(partition.topic_id).is_some();
                entry.insert(topic_exists);
                new.insert(*partition);
            }
        }
        for partition in &request.forgotten {
            self.partitions.remove(partition);
        }
        new
    }

    fn limit_unknown_partitions(&mut self, image: &MetadataImage) {
        let unknown = self.partitions.keys().filter(|partition| !image.has_partition(**partition));
        let excess: Vec<TopicPartition> = unknown.skip(UNKNOWN_PARTITIONS_MAX).copied().collect();
        for partition in excess {
            self.partitions.remove(&partition);
        }
    }
}

impl Soft {
    /// Opens or looks up the request's session, validates the epoch and increments it.
    fn advance_session(&mut self, request: &ShareRequest, env: &Env) -> Result<&mut Session, ErrorCode> {
        let ShareRequest { session: id, epoch, connection, .. } = request;
        if *epoch == OPEN_EPOCH {
            if !request.acknowledgements.is_empty() {
                return Err(ErrorCode::InvalidRequest);
            }
            // A member that replaces its session keeps its acquired records.
            self.remove_session(id);
            if self.sessions.len() >= usize::try_from(env.config.group_share_max_share_sessions).unwrap_or(0) {
                let surplus = self.session_owners.surplus(self.session_owners.count(*connection) + 1);
                self.close_session(&surplus.ok_or(ErrorCode::ShareSessionLimitReached)?, env.now);
            }
            let session = Session {
                epoch: *epoch,
                fetch_count: 0,
                connection: *connection,
                partitions: BTreeMap::new(),
                parked: None,
            };
            self.sessions.insert(id.clone(), session);
            self.session_owners.0.entry(*connection).or_default().push_back(id.clone());
        }

        // franz-go before 1.22.1 acknowledges on a second connection, so any connection may use the session.
        let session = self.sessions.get_mut(id).ok_or(ErrorCode::ShareSessionNotFound)?;
        if *epoch != session.epoch && *epoch != CLOSE_EPOCH {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        // The epoch wraps around to 1, because 0 opens a session.
        session.epoch = session.epoch.checked_add(1).unwrap_or(1);
        Ok(session)
    }

    fn remove_session(&mut self, id: &SessionId) {
        let Some(session) = self.sessions.remove(id) else { return };
        self.session_sizes.remove(id);
        self.session_owners.remove(session.connection, id);
        if let Some(parked) = session.parked {
            self.woken.push(parked.to);
        }
    }

    /// Closes a session and expires the member's locks. The lock timers then release the records one partition at a
    /// time, which bounds the size of each journal entry.
    fn close_session(&mut self, id: &SessionId, now: TimestampMs) {
        self.remove_session(id);
        for partition in self.locked_partitions(&id.group) {
            self.change_locks(&id.group, partition, |locks| locks.expire_member(&id.member, now));
        }
    }

    pub(super) fn disconnect(&mut self, connection: ConnectionId, now: TimestampMs) {
        for id in self.session_owners.0.remove(&connection).unwrap_or_default() {
            self.close_session(&id, now);
        }
    }

    /// Wakes the parked fetches that may now acquire records, because records were released or the start offset
    /// advanced.
    pub(super) fn wake(&mut self, group: &GroupId, partition: TopicPartition, has_released: bool, has_advanced: bool) {
        let first = SessionId { group: group.clone(), member: MemberId::from("") };
        for (_, session) in self.sessions.range_mut(first..).take_while(|(id, _)| id.group == *group) {
            let Some(parked) = &session.parked else { continue };
            let may_acquire = has_released || (has_advanced && parked.is_at_lock_limit);
            if may_acquire && session.partitions.contains_key(&partition) {
                self.woken.push(parked.to);
                session.parked = None;
            }
        }
    }
}
