//! Members of a classic group. Each has its own connection, because `JoinGroup` blocks until the others join. Once the
//! group is stable, a broker restart must not change its membership or assignments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::Client;
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest, SyncGroupResponse,
};

use super::offsets::{Committer, Offsets};
use super::{Worker, WorkerError, check_error, single};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

const PROTOCOL_TYPE: &str = "torture";
const PROTOCOL: &str = "alike";
const SESSION_TIMEOUT_MS: i32 = 45_000;
/// The longest time that a rebalance waits for members to rejoin.
const REBALANCE_TIMEOUT_MS: i32 = 5_000;
/// The errors that tell a member to rejoin.
const REJOIN_ERRORS: [ErrorCode; 3] =
    [ErrorCode::UnknownMemberId, ErrorCode::IllegalGeneration, ErrorCode::RebalanceInProgress];

/// One member of the classic group.
pub(super) struct ClassicMember {
    group: String,
    index: usize,
    group_size: usize,
    /// The generation that each member has last synced, shared by all members.
    generations: Arc<Mutex<BTreeMap<usize, i32>>>,
    /// Assigned by the broker. Empty until then.
    member_id: String,
    /// Every member id that this member has had.
    all_member_ids: BTreeSet<String>,
    generation: Option<i32>,
    /// The member sent `LeaveGroup` and has not received a response.
    is_leaving: bool,
    /// The offsets of this member's partitions, which no other member commits.
    offsets: Offsets,
    rng: WorkloadRng,
}

/// Creates the members of a group, one for each element of `offsets`.
pub(super) fn members(
    group: &str,
    offsets: impl ExactSizeIterator<Item = Offsets>,
    rng: &mut WorkloadRng,
) -> Vec<ClassicMember> {
    let generations = Arc::new(Mutex::new(BTreeMap::new()));
    let group_size = offsets.len();
    let mut members = Vec::new();
    for (index, member_offsets) in offsets.enumerate() {
        members.push(ClassicMember {
            group: group.to_owned(),
            index,
            group_size,
            generations: Arc::clone(&generations),
            member_id: String::new(),
            all_member_ids: BTreeSet::new(),
            generation: None,
            is_leaving: false,
            offsets: member_offsets,
            rng: rng.split(),
        });
    }
    members
}

impl ClassicMember {
    fn location(&self) -> String {
        format!("member {} of classic group {}", self.index, self.group)
    }

    fn is_group_stable(&self) -> bool {
        let generations = self.generations.lock();
        let first = generations.values().next();
        generations.len() == self.group_size && generations.values().all(|generation| Some(generation) == first)
    }

    /// The assignment that the leader gives a member in a generation.
    fn assignment(member_id: &str, generation: i32) -> Bytes {
        format!("{member_id} in generation {generation}").into()
    }

    /// Handles an error code and returns whether the member must rejoin. Having to rejoin a stable group is a
    /// violation.
    fn has_to_rejoin(&mut self, error_code: i16) -> Result<bool, WorkerError> {
        let Some(code) = ErrorCode::from_code(error_code).filter(|code| REJOIN_ERRORS.contains(code)) else {
            check_error(&self.location(), error_code)?;
            return Ok(false);
        };
        if self.is_group_stable() {
            let detail = format!(
                "the group was stable, but member {} in generation {:?} received {}",
                self.member_id,
                self.generation,
                code.name()
            );
            return Err(Violation::new(ViolationKind::Lost, self.location(), detail).into());
        }
        self.generations.lock().remove(&self.index);
        self.generation = None;
        if code == ErrorCode::UnknownMemberId {
            self.member_id.clear();
        }
        Ok(true)
    }

    async fn heartbeat(&mut self, broker: &mut Client, generation: i32) -> Result<(), WorkerError> {
        let request = message!(HeartbeatRequest {
            group_id: self.group.as_str().into(),
            generation_id: generation,
            member_id: self.member_id.as_str().into(),
        });
        let response = broker.call(&request, 4).await?;
        // Ignore the result: if the member has to rejoin, the call clears its generation, so the next step joins.
        self.has_to_rejoin(response.error_code)?;
        Ok(())
    }

    async fn join(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.all_member_ids.insert(self.member_id.clone());
        let protocol = message!(JoinGroupRequestProtocol { name: PROTOCOL.into(), metadata: Bytes::new() });
        let request = message!(JoinGroupRequest {
            group_id: self.group.as_str().into(),
            session_timeout_ms: SESSION_TIMEOUT_MS,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            member_id: self.member_id.as_str().into(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![protocol],
        });
        let response = broker.call(&request, 9).await?;
        if response.error_code == ErrorCode::MemberIdRequired.code() {
            self.member_id = response.member_id.to_string();
            return Ok(());
        }
        if self.has_to_rejoin(response.error_code)? {
            return Ok(());
        }
        self.member_id = response.member_id.to_string();
        let sync_response = self.sync(broker, response.generation_id, &response).await?;
        if self.has_to_rejoin(sync_response.error_code)? {
            return Ok(());
        }
        self.check_assignment(&sync_response, response.generation_id)?;
        self.generation = Some(response.generation_id);
        self.generations.lock().insert(self.index, response.generation_id);
        Ok(())
    }

    /// Sends `SyncGroup`. The leader includes the assignments of all members.
    async fn sync(
        &self,
        broker: &mut Client,
        generation: i32,
        join_response: &JoinGroupResponse,
    ) -> Result<SyncGroupResponse, WorkerError> {
        let member_assignment = |id: &str| {
            let assignment = Self::assignment(id, generation);
            message!(SyncGroupRequestAssignment { member_id: id.into(), assignment: assignment })
        };
        let request = message!(SyncGroupRequest {
            group_id: self.group.as_str().into(),
            generation_id: generation,
            member_id: self.member_id.as_str().into(),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: Some(PROTOCOL.into()),
            assignments: join_response.members.iter().map(|member| member_assignment(&member.member_id)).collect(),
        });
        Ok(broker.call(&request, 5).await?)
    }

    fn check_assignment(&self, sync_response: &SyncGroupResponse, generation: i32) -> Result<(), WorkerError> {
        let expected = Self::assignment(&self.member_id, generation);
        if sync_response.assignment == expected {
            return Ok(());
        }
        let detail = format!("expected assignment {expected:?}, got {:?}", sync_response.assignment);
        Err(Violation::new(ViolationKind::Lost, self.location(), detail).into())
    }

    async fn leave(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let member = message!(MemberIdentity { member_id: self.member_id.as_str().into() });
        let request = message!(LeaveGroupRequest { group_id: self.group.as_str().into(), members: vec![member] });
        let response = broker.call(&request, 5).await?;
        check_error(&self.location(), response.error_code)?;
        let result = single(&self.location(), response.members)?;
        // `UNKNOWN_MEMBER_ID` is expected if an earlier attempt already removed the member.
        if result.error_code != ErrorCode::UnknownMemberId.code() {
            check_error(&self.location(), result.error_code)?;
        }
        self.generation = None;
        self.is_leaving = false;
        self.member_id.clear();
        Ok(())
    }
}

impl Worker for ClassicMember {
    async fn step(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        let Some(generation) = self.generation else { return self.join(broker).await };
        if !self.is_group_stable() {
            return self.heartbeat(broker, generation).await;
        }
        if self.rng.one_in(300) {
            self.generations.lock().remove(&self.index);
            self.is_leaving = true;
            return self.leave(broker).await;
        }
        if self.rng.one_in(2) {
            let committer = Committer::Member(&self.member_id, generation);
            return self.offsets.commit(broker, committer).await;
        }
        self.heartbeat(broker, generation).await
    }

    async fn check(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check(broker).await?;
        if self.is_leaving {
            return self.leave(broker).await;
        }
        let Some(generation) = self.generation else { return Ok(()) };
        if !self.is_group_stable() {
            return Ok(());
        }

        self.heartbeat(broker, generation).await?;
        let sync_response = self.sync(broker, generation, &JoinGroupResponse::default()).await?;
        // Under load, the other member may have left in the meantime.
        if self.has_to_rejoin(sync_response.error_code)? {
            return Ok(());
        }
        self.check_assignment(&sync_response, generation)
    }

    fn mark(&mut self) {
        self.offsets.mark();
    }

    async fn check_backup(&self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.check_backup(broker).await
    }

    /// Starts over as a new member. The broker may have lost any join or leave, so this sends `LeaveGroup` for every
    /// earlier member id.
    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        self.offsets.roll_back(broker).await?;
        self.generations.lock().remove(&self.index);
        self.generation = None;
        self.is_leaving = false;
        self.member_id.clear();
        let members = self.all_member_ids.iter().map(|id| message!(MemberIdentity { member_id: id.as_str().into() }));
        let request = message!(LeaveGroupRequest { group_id: self.group.as_str().into(), members: members.collect() });
        // The broker no longer knows most of these ids, so ignore the errors in the response.
        broker.call(&request, 5).await?;
        Ok(())
    }
}
