//! A streams group member that uses the draft protocol of KIP-1071 (`docs/draft-dialect.md`).
//!
//! The member tracks its epoch and assignment and sends one request at a time. It has no background task, so the caller
//! drives it:
//!
//! 1. Call [`DraftMember::join`].
//! 2. Call [`DraftMember::initialize`] whenever a response sets `should_initialize_topology`.
//! 3. Call [`DraftMember::heartbeat`] at the interval from the last response, and immediately when the tasks change.
//! 4. Call [`DraftMember::leave`].
//!
//! If a response is lost, call [`DraftMember::reconnect`]. The next heartbeat is then a full request. A fenced member
//! rejoins with its next heartbeat, and the caller must have stopped all its tasks by then.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::member_epoch::{JOIN_EPOCH, LEAVE_EPOCH};
use streamkeeper_protocol::messages::draft::{Status, Subtopology, TaskIds};
use streamkeeper_protocol::messages::{
    DraftStreamsGroupHeartbeatRequest, DraftStreamsGroupHeartbeatResponse, StreamsGroupInitializeRequest,
    StreamsGroupInitializeResponse,
};
use streamkeeper_protocol::{Response, message};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::{Client, ClientError};

/// The only version of each API.
const VERSION: i16 = 0;
const REBALANCE_TIMEOUT_MS: i32 = 300_000;

/// The topology that a member runs.
#[derive(Clone, Debug, Default)]
pub struct DraftTopology {
    /// The topology id. It must not be empty, and must be the same for all members that run this topology.
    pub id: String,
    /// The subtopologies.
    pub subtopologies: Vec<Subtopology>,
}

/// A member of a streams group that uses the draft protocol.
#[derive(Debug)]
pub struct DraftMember<S = TcpStream> {
    client: Client<S>,
    topology: DraftTopology,
    /// The full heartbeat request, which holds the member's current state.
    full_request: DraftStreamsGroupHeartbeatRequest,
    /// Whether the next heartbeat is a full request.
    sends_full: bool,
    /// Whether the next heartbeat includes the owned tasks.
    sends_tasks: bool,
    group_topology_id: String,
    statuses: Vec<Status>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> DraftMember<S> {
    /// Joins a group as a member of the given process. Returns the member and the first heartbeat response.
    ///
    /// The server assigns the member id. If the response is lost, an orphaned member stays in the group until its
    /// session times out.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no valid response arrives. Error codes in the response are not checked.
    pub async fn join(
        client: Client<S>,
        group_id: &str,
        process_id: [u8; 16],
        topology: DraftTopology,
    ) -> Result<(Self, DraftStreamsGroupHeartbeatResponse), ClientError> {
        let full_request = message!(DraftStreamsGroupHeartbeatRequest {
            group_id: group_id.into(),
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            topology_id: Some(topology.id.as_str().into()),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            process_id: process_id,
        });
        let mut member = Self {
            client,
            topology,
            full_request,
            sends_full: true,
            sends_tasks: true,
            group_topology_id: String::new(),
            statuses: Vec::new(),
        };
        let response = member.heartbeat().await?;
        Ok((member, response))
    }

    /// Sends a heartbeat.
    ///
    /// The heartbeat that follows a new assignment acknowledges that assignment. Stop all revoked tasks before sending
    /// it.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no valid response arrives. Error codes are returned in the response.
    pub async fn heartbeat(&mut self) -> Result<DraftStreamsGroupHeartbeatResponse, ClientError> {
        let mut request = if self.sends_full {
            self.full_request.clone()
        } else {
            message!(DraftStreamsGroupHeartbeatRequest {
                group_id: self.full_request.group_id.clone(),
                member_id: self.full_request.member_id.clone(),
                member_epoch: self.full_request.member_epoch,
            })
        };
        if self.sends_tasks {
            request.active_tasks.clone_from(&self.full_request.active_tasks);
            request.standby_tasks.clone_from(&self.full_request.standby_tasks);
            request.warmup_tasks.clone_from(&self.full_request.warmup_tasks);
        }
        // After a failure, the next heartbeat must be a full request. On success, `apply_response` updates these flags.
        self.sends_full = true;
        self.sends_tasks = true;
        let response = match self.client.send(request, VERSION).await? {
            Response::DraftStreamsGroupHeartbeat(boxed) => *boxed,
            _ => return Err(ClientError::NothingAsked),
        };
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => self.apply_response(&response),
            Some(ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch) => self.reset(),
            _ => {}
        }
        Ok(response)
    }

    /// Resets the epoch and the owned tasks after fencing, so that the next heartbeat rejoins the group.
    fn reset(&mut self) {
        self.full_request.member_epoch = JOIN_EPOCH;
        self.full_request.active_tasks = Some(Vec::new());
        self.full_request.standby_tasks = Some(Vec::new());
        self.full_request.warmup_tasks = Some(Vec::new());
    }

    fn apply_response(&mut self, response: &DraftStreamsGroupHeartbeatResponse) {
        self.sends_full = false;
        self.sends_tasks = response.active_tasks.is_some();
        self.full_request.member_epoch = response.member_epoch;
        if let Some(member_id) = &response.member_id {
            self.full_request.member_id = member_id.clone();
        }
        if let Some(topology_id) = &response.group_topology_id {
            self.group_topology_id = topology_id.to_string();
        }
        if let Some(statuses) = &response.status {
            self.statuses.clone_from(statuses);
        }
        if response.active_tasks.is_some() {
            self.full_request.active_tasks.clone_from(&response.active_tasks);
        }
        if response.standby_tasks.is_some() {
            self.full_request.standby_tasks.clone_from(&response.standby_tasks);
        }
        if response.warmup_tasks.is_some() {
            self.full_request.warmup_tasks.clone_from(&response.warmup_tasks);
        }
    }

    /// Sends the topology to the group. Call this when a response sets `should_initialize_topology`. Repeated calls are
    /// harmless.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no valid response arrives. Error codes in the response are not checked.
    pub async fn initialize(&mut self) -> Result<StreamsGroupInitializeResponse, ClientError> {
        let request = StreamsGroupInitializeRequest {
            group_id: self.full_request.group_id.clone(),
            topology: self.topology.subtopologies.clone(),
        };
        match self.client.send(request, VERSION).await? {
            Response::StreamsGroupInitialize(response) => Ok(*response),
            _ => Err(ClientError::NothingAsked),
        }
    }

    /// Leaves the group permanently.
    ///
    /// # Errors
    /// Returns a [`ClientError`] if no valid response arrives. Error codes in the response are not checked.
    pub async fn leave(mut self) -> Result<DraftStreamsGroupHeartbeatResponse, ClientError> {
        self.full_request.member_epoch = LEAVE_EPOCH;
        self.sends_full = false;
        self.sends_tasks = false;
        self.heartbeat().await
    }

    /// Switches to a new connection. The next heartbeat is a full request, because the last response may have been
    /// lost.
    pub fn reconnect(&mut self, client: Client<S>) {
        self.client = client;
        self.sends_full = true;
        self.sends_tasks = true;
    }

    /// Returns the member id that the server assigned.
    #[must_use]
    pub fn member_id(&self) -> &str {
        &self.full_request.member_id
    }

    /// Returns the member's assigned active tasks.
    #[must_use]
    pub fn active_tasks(&self) -> &[TaskIds] {
        self.full_request.active_tasks.as_deref().unwrap_or_default()
    }

    /// Returns the member's assigned standby tasks.
    #[must_use]
    pub fn standby_tasks(&self) -> &[TaskIds] {
        self.full_request.standby_tasks.as_deref().unwrap_or_default()
    }

    /// Returns the id of the group's topology, which is empty while the group waits for a topology.
    #[must_use]
    pub fn group_topology_id(&self) -> &str {
        &self.group_topology_id
    }

    /// Returns the latest statuses from the server, which explain why tasks may be withheld from the member.
    #[must_use]
    pub fn statuses(&self) -> &[Status] {
        &self.statuses
    }
}
