//! A group that uses member epochs (a consumer or streams group). Its members outlive the broker, and a restart must
//! not change their epochs or assignments.

use std::collections::BTreeMap;
use std::fmt::Debug;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::offsets::{Committer, Offsets};
use super::{Worker, WorkerError, check_error, single};
use crate::client::Client;
use crate::protocol::Exchange;
use crate::torture::{Fault, FaultKind, WorkloadRng};
use crate::types::ErrorCode;

const MEMBERS_MIN: usize = 2;
const MEMBERS_MAX: usize = 4;
/// The member epoch that leaves the group.
pub(super) const LEAVE_EPOCH: i32 = -1;
/// How long a member may take to revoke its partitions.
pub(super) const REBALANCE_TIMEOUT_MS: i32 = 60_000;

/// A member's client-side state.
#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    pub(super) epoch: i32,
    /// The assigned partitions of the group's only topic.
    pub(super) partitions: Vec<i32>,
    /// The last heartbeat received no response.
    is_in_doubt: bool,
}

/// The protocol-independent fields of a heartbeat response.
pub(super) struct HeartbeatResult {
    pub(super) error_code: i16,
    pub(super) epoch: i32,
    /// The new assignment, or `None` if it is unchanged.
    pub(super) partitions: Option<Vec<i32>>,
}

/// The requests and responses of one group type.
pub(super) trait GroupProtocol: Send + Sync {
    type Heartbeat: Exchange<Answer: Send> + Send + Sync;
    type Describe: Exchange<Answer: Send> + Send + Sync;
    type Described: Clone + Debug + PartialEq + Send + Sync;
    /// The group type's name in violation messages.
    const GROUP_TYPE: &'static str;

    fn heartbeat(&self, group: &str, id: &str, member: &Member) -> Self::Heartbeat;

    fn read_heartbeat(&mut self, response: <Self::Heartbeat as Exchange>::Answer) -> HeartbeatResult;

    fn describe(&self, group: &str) -> Self::Describe;

    fn described(response: <Self::Describe as Exchange>::Answer) -> Vec<Self::Described>;

    /// The error code and the state of a described group.
    fn state(described: &Self::Described) -> (i16, &str);
}

/// The group. All its members share one connection.
pub(super) struct Group<D: GroupProtocol> {
    id: String,
    protocol: D,
    members: BTreeMap<String, Member>,
    /// The member whose leave request has not received a response.
    leaving: Option<String>,
    join_count: u64,
    next_member: usize,
    /// The number of heartbeats since the last change.
    unchanged_heartbeats: usize,
    /// The group's description, taken once it became stable.
    stable_description: Option<D::Described>,
    offsets: Offsets,
    rng: WorkloadRng,
}

impl<D: GroupProtocol> Group<D> {
    /// Creates a group with no members.
    pub(super) fn new(id: &str, protocol: D, offsets: Offsets, rng: WorkloadRng) -> Self {
        Self {
            id: id.to_owned(),
            protocol,
            members: BTreeMap::new(),
            leaving: None,
            join_count: 0,
            next_member: 0,
            unchanged_heartbeats: 0,
            stable_description: None,
            offsets,
            rng,
        }
    }

    async fn run_step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        if self.members.len() < MEMBERS_MIN || self.members.len() < MEMBERS_MAX && self.rng.one_in(60) {
            self.join_count += 1;
            self.members.insert(format!("member-{}", self.join_count), Member::default());
            self.mark_unstable();
        } else if self.members.len() > MEMBERS_MIN && self.rng.one_in(60) {
            return self.leave(broker).await;
        }
        let Some((id, member)) = self.members.iter().nth(self.next_member % self.members.len()) else { return Ok(()) };
        let (id, epoch) = (id.clone(), member.epoch);
        if epoch > 0 && self.rng.one_in(2) {
            return self.offsets.commit(broker, Committer::Member(&id, epoch)).await;
        }
        self.next_member += 1;
        self.heartbeat(broker, &id).await?;
        if self.stable_description.is_none() && self.unchanged_heartbeats > self.members.len() {
            self.stable_description = Some(self.describe(broker).await?).filter(|group| D::state(group).1 == "Stable");
        }
        Ok(())
    }

    fn mark_unstable(&mut self) {
        self.unchanged_heartbeats = 0;
        self.stable_description = None;
    }

    fn location(&self, id: &str) -> String {
        format!("member {id} of {} {}", D::GROUP_TYPE, self.id)
    }

    async fn heartbeat(&mut self, broker: &mut Client, id: &str) -> Result<(), WorkerError> {
        let previous = self.members.get(id).cloned().unwrap_or_default();
        self.members.insert(id.to_owned(), Member { is_in_doubt: true, ..previous.clone() });
        let result = self.send_heartbeat(broker, id, &previous).await?;
        if previous.is_in_doubt && result.error_code == ErrorCode::FencedMemberEpoch.code() {
            // The lost response revoked partitions that the member still reports as owned. The member is fenced and
            // must rejoin, as it would with Kafka.
            self.members.insert(id.to_owned(), Member::default());
            self.mark_unstable();
            return Ok(());
        }
        check_error(&self.location(id), result.error_code)?;
        let (epoch, partitions) = (result.epoch, result.partitions.unwrap_or_else(|| previous.partitions.clone()));
        if epoch == previous.epoch && partitions == previous.partitions {
            self.unchanged_heartbeats += 1;
        } else {
            if epoch < previous.epoch || self.stable_description.is_some() {
                let detail = format!(
                    "the member changed unexpectedly from {previous:?} to epoch {epoch}, partitions {partitions:?}"
                );
                return Err(Fault::new(FaultKind::Lost, self.location(id), detail).into());
            }
            self.mark_unstable();
        }
        self.members.insert(id.to_owned(), Member { epoch, partitions, is_in_doubt: false });
        Ok(())
    }

    async fn leave(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let Some(id) = self.members.iter().find(|(_, member)| member.epoch > 0).map(|(id, _)| id.clone()) else {
            return Ok(());
        };
        self.mark_unstable();
        self.members.remove(&id);
        self.leaving = Some(id.clone());
        let result = self.send_heartbeat(broker, &id, &Member { epoch: LEAVE_EPOCH, ..Member::default() }).await?;
        check_error(&self.location(&id), result.error_code)?;
        self.leaving = None;
        Ok(())
    }

    async fn send_heartbeat(
        &mut self,
        broker: &mut Client,
        id: &str,
        member: &Member,
    ) -> Result<HeartbeatResult, WorkerError> {
        let response = broker.call(&self.protocol.heartbeat(&self.id, id, member), 1).await?;
        Ok(self.protocol.read_heartbeat(response))
    }

    async fn describe(&self, broker: &mut Client) -> Result<D::Described, WorkerError> {
        let response = broker.call(&self.protocol.describe(&self.id), 1).await?;
        let location = format!("{} {}", D::GROUP_TYPE, self.id);
        let group = single(&location, D::described(response))?;
        check_error(&location, D::state(&group).0)?;
        Ok(group)
    }

    async fn check_state(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check(broker).await?;
        if self.join_count == 0 {
            return Ok(());
        }
        if let Some(id) = self.leaving.clone() {
            // Ignore the error code, because the earlier attempt may already have removed the member.
            self.send_heartbeat(broker, &id, &Member { epoch: LEAVE_EPOCH, ..Member::default() }).await?;
            self.leaving = None;
        }
        if let Some(expected) = &self.stable_description {
            let actual = self.describe(broker).await?;
            if *expected != actual {
                let detail = format!("the description is {actual:?}, expected {expected:?}");
                return Err(Fault::new(FaultKind::Lost, format!("{} {}", D::GROUP_TYPE, self.id), detail).into());
            }
        }
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            self.heartbeat(broker, &id).await?;
        }
        Ok(())
    }
}

impl<D: GroupProtocol> Worker for Group<D> {
    fn step<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        self.run_step(broker).boxed()
    }

    fn check<'a>(&'a mut self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        self.check_state(broker).boxed()
    }

    fn mark(&mut self) {
        self.offsets.mark();
    }

    fn check_backup<'a>(&'a self, broker: &'a mut Client) -> BoxFuture<'a, Result<(), WorkerError>> {
        self.offsets.check_backup(broker)
    }
}
