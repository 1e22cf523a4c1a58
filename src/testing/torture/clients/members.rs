//! A group that uses member epochs (a consumer or streams group). Its members outlive the broker, and a restart must
//! not change their epochs or assignments.

use std::collections::BTreeMap;
use std::fmt::Debug;

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::Client;
use streamkeeper_protocol::Exchange;
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH, LEAVE_STATIC_EPOCH};

use super::offsets::{Committer, Offsets};
use super::{Worker, WorkerError, check_error, single};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

const MEMBERS_MIN: usize = 2;
const MEMBERS_MAX: usize = 4;
/// The errors that a leave request gets if the member is not in the group.
const ABSENT_MEMBER_ERRORS: [i16; 3] =
    [ErrorCode::UnknownMemberId.code(), ErrorCode::FencedInstanceId.code(), ErrorCode::GroupIdNotFound.code()];

/// A member's client-side state.
#[derive(Clone, Debug, Default)]
pub(super) struct Member {
    pub(super) epoch: i32,
    /// The assigned partitions of the group's only topic.
    pub(super) partitions: Vec<i32>,
    pub(super) instance_id: Option<String>,
    /// The last heartbeat received no response.
    pub(super) is_in_doubt: bool,
}

impl Member {
    /// The same instance with another epoch, and without partitions.
    fn with_epoch(&self, epoch: i32) -> Self {
        Self { epoch, instance_id: self.instance_id.clone(), ..Self::default() }
    }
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
    type Heartbeat: Exchange<Response: Send> + Send + Sync;
    type Describe: Exchange<Response: Send> + Send + Sync;
    type Described: Clone + Debug + PartialEq + Send + Sync;
    /// The group type's name in violation messages.
    const GROUP_TYPE: &'static str;
    const HEARTBEAT_VERSION: i16;

    fn heartbeat(&self, group: &str, id: &str, member: &Member) -> Self::Heartbeat;

    fn read_heartbeat(&mut self, response: <Self::Heartbeat as Exchange>::Response) -> HeartbeatResult;

    fn describe(&self, group: &str) -> Self::Describe;

    fn described(response: <Self::Describe as Exchange>::Response) -> Vec<Self::Described>;

    /// The error code and the state of a described group.
    fn state(described: &Self::Described) -> (i16, &str);

    /// Whether a stable group will stay as it is. An assignor may move tasks in steps, between which it is stable too.
    fn is_final(_: &Self::Described) -> bool {
        true
    }
}

/// The group. All its members share one connection.
pub(super) struct Group<D: GroupProtocol> {
    id: String,
    protocol: D,
    members: BTreeMap<String, Member>,
    /// The member whose leave request has not received a response.
    leaving: Option<String>,
    /// Every member that has begun to join, as it was at that time.
    all_members: BTreeMap<String, Member>,
    has_static_members: bool,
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
    pub(super) fn new(id: &str, protocol: D, offsets: Offsets, has_static_members: bool, rng: WorkloadRng) -> Self {
        Self {
            id: id.to_owned(),
            protocol,
            members: BTreeMap::new(),
            leaving: None,
            all_members: BTreeMap::new(),
            has_static_members,
            next_member: 0,
            unchanged_heartbeats: 0,
            stable_description: None,
            offsets,
            rng,
        }
    }

    fn add_member(&mut self, member: Member) {
        let id = format!("member-{}", self.all_members.len() + 1);
        self.all_members.insert(id.clone(), member.clone());
        self.members.insert(id, member);
        self.mark_unstable();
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
        if previous.is_in_doubt && previous.epoch == JOIN_EPOCH && previous.instance_id.is_some() {
            // The earlier join may have taken the instance id, and Kafka would then reject this join. So leave first.
            self.ensure_left(broker, id).await?;
        }
        self.members.insert(id.to_owned(), Member { is_in_doubt: true, ..previous.clone() });
        let result = self.send_heartbeat(broker, id, &previous).await?;
        if previous.is_in_doubt && result.error_code == ErrorCode::FencedMemberEpoch.code() {
            // The lost response revoked partitions that the member still reports as owned. The member is fenced and
            // must rejoin, as it would with Kafka.
            self.members.insert(id.to_owned(), Member { is_in_doubt: true, ..previous.with_epoch(JOIN_EPOCH) });
            self.mark_unstable();
            return Ok(());
        }
        check_error(&self.location(id), result.error_code)?;

        let epoch = result.epoch;
        let partitions = result.partitions.unwrap_or_else(|| previous.partitions.clone());
        if epoch == previous.epoch && partitions == previous.partitions {
            self.unchanged_heartbeats += 1;
        } else {
            if epoch < previous.epoch || self.stable_description.is_some() {
                let detail = format!(
                    "the member changed unexpectedly from {previous:?} to epoch {epoch}, partitions {partitions:?}"
                );
                return Err(Violation::new(ViolationKind::Lost, self.location(id), detail).into());
            }
            self.mark_unstable();
        }
        self.members.insert(id.to_owned(), Member { epoch, partitions, is_in_doubt: false, ..previous });
        Ok(())
    }

    /// Removes the first member that has joined. After [`LEAVE_STATIC_EPOCH`], its instance returns with a new id.
    async fn leave(&mut self, broker: &mut Client, epoch: i32) -> Result<(), WorkerError> {
        let removed = self.members.extract_if(.., |_, member| member.epoch > 0).next();
        let Some((id, member)) = removed else { return Ok(()) };
        self.mark_unstable();
        if epoch == LEAVE_STATIC_EPOCH {
            self.add_member(member.with_epoch(JOIN_EPOCH));
        }
        self.leaving = Some(id.clone());
        let result = self.send_heartbeat(broker, &id, &member.with_epoch(epoch)).await?;
        check_error(&self.location(&id), result.error_code)?;
        self.leaving = None;
        Ok(())
    }

    /// Removes a member that may or may not be in the group.
    async fn ensure_left(&mut self, broker: &mut Client, id: &str) -> Result<(), WorkerError> {
        let member = self.all_members.get(id).expect("every member is recorded").with_epoch(LEAVE_EPOCH);
        let result = self.send_heartbeat(broker, id, &member).await?;
        if ABSENT_MEMBER_ERRORS.contains(&result.error_code) {
            return Ok(());
        }
        check_error(&self.location(id), result.error_code)
    }

    async fn send_heartbeat(
        &mut self,
        broker: &mut Client,
        id: &str,
        member: &Member,
    ) -> Result<HeartbeatResult, WorkerError> {
        let response = broker.call(&self.protocol.heartbeat(&self.id, id, member), D::HEARTBEAT_VERSION).await?;
        Ok(self.protocol.read_heartbeat(response))
    }

    async fn describe(&self, broker: &mut Client) -> Result<D::Described, WorkerError> {
        let response = broker.call(&self.protocol.describe(&self.id), 1).await?;
        let location = format!("{} {}", D::GROUP_TYPE, self.id);
        let group = single(&location, D::described(response))?;
        let (error_code, _) = D::state(&group);
        check_error(&location, error_code)?;
        Ok(group)
    }
}

impl<D: GroupProtocol> Worker for Group<D> {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let count = self.members.len();
        let adds_member = count < MEMBERS_MIN || (count < MEMBERS_MAX && self.rng.one_in(60));
        if adds_member {
            let instance_id = self.has_static_members.then(|| format!("instance-{}", self.all_members.len() + 1));
            self.add_member(Member { instance_id, ..Member::default() });
        } else if count > MEMBERS_MIN && self.rng.one_in(60) {
            return self.leave(broker, LEAVE_EPOCH).await;
        } else if self.has_static_members && self.rng.one_in(60) {
            return self.leave(broker, LEAVE_STATIC_EPOCH).await;
        }

        let Some((id, member)) = self.members.iter().nth(self.next_member % self.members.len()) else { return Ok(()) };
        let id = id.clone();
        let epoch = member.epoch;
        if epoch > 0 && self.rng.one_in(2) {
            return self.offsets.commit(broker, Committer::Member(&id, epoch)).await;
        }
        self.next_member += 1;
        self.heartbeat(broker, &id).await?;
        if self.stable_description.is_none() && self.unchanged_heartbeats > self.members.len() {
            let description = self.describe(broker).await?;
            let (_, state) = D::state(&description);
            if state == "Stable" && D::is_final(&description) {
                self.stable_description = Some(description);
            } else {
                self.mark_unstable();
            }
        }
        Ok(())
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check(broker).await?;
        if let Some(id) = self.leaving.clone() {
            self.ensure_left(broker, &id).await?;
            self.leaving = None;
        }
        if let Some(expected) = &self.stable_description {
            let actual = self.describe(broker).await?;
            if *expected != actual {
                let detail = format!("the description is {actual:?}, expected {expected:?}");
                return Err(
                    Violation::new(ViolationKind::Lost, format!("{} {}", D::GROUP_TYPE, self.id), detail).into()
                );
            }
        }
        for id in self.members.keys().cloned().collect::<Vec<_>>() {
            self.heartbeat(broker, &id).await?;
        }
        Ok(())
    }

    fn mark(&mut self) {
        self.offsets.mark();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check_backup(broker).await
    }

    /// Starts over with an empty group. The broker may have lost the join or the leave of any member.
    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.roll_back(broker).await?;
        self.members.clear();
        self.leaving = None;
        self.mark_unstable();
        for id in self.all_members.keys().cloned().collect::<Vec<_>>() {
            self.ensure_left(broker, &id).await?;
        }
        Ok(())
    }
}
