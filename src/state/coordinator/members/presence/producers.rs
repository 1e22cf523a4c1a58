//! The producers of Kafka Streams threads. The open transaction of a removed thread would hold up its successor, so it is
//! aborted if the producer is gone too. Other applications often treat a fenced producer as fatal.

use streamkeeper_base::types::{GroupId, MemberId, TimestampMs, TransactionalId};

use super::{Link, MemberKey, Presence, take_users};
use crate::coordinator::Effect;
use crate::{ConnectionId, Env};

/// A transaction that is younger than this may belong to the restarted instance of a dead member.
const SUCCESSOR_MS: i64 = 2_500;

/// The producer that commits a member's offsets.
#[derive(Debug)]
pub(super) struct Producer {
    transactional_id: TransactionalId,
    connection: ConnectionId,
    /// The wall-clock time at which the client closed `connection`, or its host counted as lost.
    pub(super) gone_at: Option<TimestampMs>,
}

impl Presence {
    /// Remembers the producer that has committed offsets for a member.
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
        let producer = Producer { transactional_id: transactional_id.into(), connection, gone_at: None };
        if let Some(previous) = member.producer.replace(Box::new(producer)) {
            self.committers.remove(&(previous.connection, key.clone()));
        }
        self.committers.insert((connection, key));
    }

    /// Finds the producer of a dead member by its name, if the member has committed no offsets since the last load.
    pub(in crate::coordinator) fn assume_producer(
        &mut self,
        env: &Env,
        (group_id, member_id): (&GroupId, &MemberId),
        client_id: &str,
        process_id: &str,
    ) {
        let member = self.members.get(&(group_id.clone(), member_id.clone()));
        if member.is_some_and(|member| matches!(member.link, Link::Dead(_)) && member.producer.is_none())
            && let Some(thread_name) = client_id.strip_suffix("-consumer")
            && let Some((_, thread)) = thread_name.rsplit_once("-StreamThread-")
        {
            let id = format!("{group_id}-{process_id}-{thread}").as_str().into();
            self.aborts.push(Effect::AbortTransaction { id, started_by: env.wall().plus_ms(-SUCCESSOR_MS) });
        }
    }

    pub(in crate::coordinator) fn take_aborts(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.aborts)
    }

    pub(super) fn on_producer_closed(&mut self, env: &Env, id: ConnectionId) {
        for key in take_users(&mut self.committers, id) {
            let producer = self.member_mut(&key).producer.as_mut().expect("a committer has a producer");
            producer.gone_at = Some(env.wall());
        }
    }

    pub(super) fn forget_producer(&mut self, key: MemberKey, producer: Producer) {
        self.committers.remove(&(producer.connection, key));
        if let Some(started_by) = producer.gone_at {
            self.aborts.push(Effect::AbortTransaction { id: producer.transactional_id, started_by });
        }
    }
}
