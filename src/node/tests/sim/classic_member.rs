//! A model of the Java consumer with the classic protocol (`ConsumerCoordinator`) and eager rebalancing: it revokes all
//! partitions before rejoining, the leader computes the assignment, and heartbeat responses trigger a rejoin.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bytes::Bytes;
use streamkeeper_base::types::{CollectMap, ErrorCode, MetadataImage, TopicId, TopicPartition};
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::join_group_response::JoinGroupResponseMember;
use streamkeeper_protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper_protocol::messages::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, SyncGroupRequest, SyncGroupResponse,
};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::Library;
use streamkeeper_state::coordinator::{self, GroupType};

use super::actor::{SimContext, SimRequest, context};
use super::commits::CommitContext;
use super::member::{Leave, MemberProtocol, NextAction, WorkUnit, work_units};
use super::subscription::{decode_assignment, encode_assignment, encode_subscription, subscribed_topics};
use super::traffic::Process;
use crate::Input;

const PROTOCOL_TYPE: &str = "consumer";
/// The model is eager, but this name lets the coordinator hold a first `SyncGroup`.
const PROTOCOL: &str = "cooperative-sticky";
const HOLD_MS_MAX: i64 = 3_000;
/// All topics that members may subscribe to.
const TOPICS: &[&str] = &["in", "in2"];

/// The member's next request.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Join,
    /// `SyncGroup`, with the assignments if this member is the leader.
    Sync(Vec<SyncGroupRequestAssignment>),
    Heartbeat,
}

pub(super) struct ClassicMember {
    group: Rc<str>,
    instance_id: Option<Rc<str>>,
    topics: Vec<&'static str>,
    client_hash: u64,
    library: Option<Library>,
    /// Versions of `JoinGroup`, `SyncGroup`, `Heartbeat` and `LeaveGroup`.
    versions: [i16; 4],
    /// Assigned by the coordinator, and empty until then.
    member_id: Rc<str>,
    generation: i32,
    step: Step,
    partitions: BTreeSet<TopicPartition>,
    owned: BTreeSet<WorkUnit>,
    change_count: u64,
    is_revoking: bool,
    /// The partition count of each topic at the time of the last join.
    metadata_at_join: BTreeMap<TopicId, i32>,
    /// Whether this static member inherited its predecessor's assignment, which may be stale because no rebalance has
    /// run since.
    has_inherited: bool,
}

impl ClassicMember {
    pub(super) fn new(group: &str, number: u64, ctx: &mut SimContext) -> Self {
        let topics: [&[&str]; 3] = [&["in"], TOPICS, &["in2"]];
        let versions = [[9, 5, 4, 5], [9, 5, 4, 5], [5, 3, 3, 3]];
        Self {
            group: group.into(),
            instance_id: ctx.is_one_in(4).then(|| format!("i{number}").into()),
            topics: topics[usize::try_from(ctx.rng.below(3)).unwrap()].to_vec(),
            versions: versions[usize::try_from(ctx.rng.below(3)).unwrap()],
            // Default client ids are shared by all processes of a host.
            client_hash: if ctx.is_one_in(4) { 0 } else { ctx.rng.next_u64() },
            library: [None, Some(Library::Java), Some(Library::Librdkafka)][usize::try_from(ctx.rng.below(3)).unwrap()],
            member_id: "".into(),
            generation: -1,
            step: Step::Join,
            partitions: BTreeSet::new(),
            owned: BTreeSet::new(),
            change_count: 0,
            is_revoking: false,
            metadata_at_join: BTreeMap::new(),
            has_inherited: false,
        }
    }

    fn set_partitions(&mut self, partitions: BTreeSet<TopicPartition>) {
        self.owned = work_units(&partitions);
        self.partitions = partitions;
        self.change_count += 1;
    }

    /// Drops all partitions as lost and prepares to rejoin.
    fn reset_generation(&mut self) {
        self.set_partitions(BTreeSet::new());
        self.generation = -1;
        self.is_revoking = false;
        self.step = Step::Join;
    }

    fn instance_id<T: for<'a> From<&'a str>>(&self) -> Option<T> {
        self.instance_id.as_deref().map(Into::into)
    }

    fn join(&mut self, ctx: &SimContext) -> SimRequest {
        self.metadata_at_join = partition_counts(TOPICS, &ctx.image);
        let metadata = encode_subscription(&self.topics);
        let protocol = message!(JoinGroupRequestProtocol { name: PROTOCOL.into(), metadata: metadata });
        let request = message!(JoinGroupRequest {
            group_id: (&*self.group).into(),
            session_timeout_ms: i32::try_from(ctx.session_timeout_ms).unwrap(),
            rebalance_timeout_ms: ctx.rebalance_timeout_ms,
            member_id: (&*self.member_id).into(),
            group_instance_id: self.instance_id(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![protocol],
        });
        let version = self.versions[0];
        let sim_request = SimRequest::new(move |to| {
            Input::Coordinator(coordinator::Input::JoinGroup(context(to, version, request.clone())))
        });
        allow_parking(sim_request, ctx)
    }

    fn sync(&self, assignments: &[SyncGroupRequestAssignment], ctx: &SimContext) -> SimRequest {
        let request = message!(SyncGroupRequest {
            group_id: (&*self.group).into(),
            generation_id: self.generation,
            member_id: (&*self.member_id).into(),
            group_instance_id: self.instance_id(),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: Some(PROTOCOL.into()),
            assignments: assignments.to_vec(),
        });
        let version = self.versions[1];
        let sim_request = SimRequest::new(move |to| {
            Input::Coordinator(coordinator::Input::SyncGroup(context(to, version, request.clone())))
        });
        allow_parking(sim_request, ctx)
    }

    fn heartbeat(&self) -> SimRequest {
        let request = message!(HeartbeatRequest {
            group_id: (&*self.group).into(),
            generation_id: self.generation,
            member_id: (&*self.member_id).into(),
            group_instance_id: self.instance_id(),
        });
        let version = self.versions[2];
        let sim_request = SimRequest::new(move |to| {
            Input::Coordinator(coordinator::Input::Heartbeat(context(to, version, request.clone())))
        });
        SimRequest { parked_ms_max: HOLD_MS_MAX, ..sim_request }
    }

    fn on_join_response(&mut self, response: &JoinGroupResponse, ctx: &mut SimContext) -> NextAction {
        ctx.coverage.hit(if response.leader.is_empty() {
            "a member with the classic protocol is in a consumer group"
        } else {
            "a member joins a classic group"
        });
        // A static member that joins without a member id takes over its predecessor's assignment. Before version 9, a
        // returning leader gets a response that names another member as the leader.
        self.has_inherited = self.member_id.is_empty() && self.instance_id.is_some();
        self.member_id = (&*response.member_id).into();
        assert!(response.generation_id > 0, "{response:?}");
        self.generation = response.generation_id;
        let is_leader = response.leader == response.member_id && !response.skip_assignment;
        let assignments = if is_leader { assign(&response.members, &ctx.image) } else { Vec::new() };
        self.step = Step::Sync(assignments);
        NextAction::SendAfter(0)
    }

    fn on_sync_response(&mut self, response: &SyncGroupResponse, ctx: &SimContext) -> NextAction {
        self.step = Step::Heartbeat;
        let by_name = decode_assignment(&response.assignment).into_iter();
        let by_id = by_name
            .filter_map(|(topic, partition)| Some(TopicPartition { topic_id: ctx.image.topic(&topic)?.id, partition }));
        self.set_partitions(by_id.collect());
        NextAction::SendAfter(heartbeat_ms(ctx))
    }

    /// Rejoins, after revoking any owned partitions.
    fn rejoin(&mut self, ctx: &SimContext) -> NextAction {
        if self.is_revoking {
            return NextAction::SendAfter(heartbeat_ms(ctx));
        }
        if !self.owned.is_empty() {
            return NextAction::Revoke;
        }
        self.step = Step::Join;
        NextAction::SendAfter(0)
    }

    /// Whether the member has to rejoin because a partition count has changed since its last join. The Java client's
    /// leader watches these counts for all members' topics.
    ///
    /// A static member with an inherited assignment cannot know of changes before its join, so it also rejoins once the
    /// faults have stopped.
    fn is_outdated(&self, ctx: &SimContext) -> bool {
        partition_counts(TOPICS, &ctx.image) != self.metadata_at_join || ctx.faults_stopped && self.has_inherited
    }
}

fn partition_counts(topics: &[&str], image: &MetadataImage) -> BTreeMap<TopicId, i32> {
    topics.iter().filter_map(|name| image.topic(name)).map(|topic| (topic.id, topic.partition_count)).collect_map()
}

/// The heartbeat interval.
fn heartbeat_ms(ctx: &SimContext) -> i64 {
    ctx.session_timeout_ms / 6
}

/// Marks the request as one that the coordinator may park: the first members wait for the initial rebalance delay, and
/// every member waits for the slowest one.
fn allow_parking(sim_request: SimRequest, ctx: &SimContext) -> SimRequest {
    SimRequest { parked_ms_max: 2 * i64::from(ctx.rebalance_timeout_ms), ..sim_request }
}

impl MemberProtocol for ClassicMember {
    fn group(&self) -> &str {
        &self.group
    }

    fn start(&mut self, _name: Rc<str>, _ctx: &mut SimContext) {
        self.reset_generation();
        self.member_id = "".into();
    }

    fn process(&self, number: u64) -> Process {
        let (is_static, has_work) = (self.instance_id.is_some(), !self.owned.is_empty());
        let Self { client_hash, library, .. } = *self;
        Process { number, group_type: GroupType::Classic, client_hash, is_static, has_work, library }
    }

    fn stop(&mut self) {
        self.reset_generation();
    }

    /// A temporary leave sends no `LeaveGroup`, as with a static member that will return.
    fn leave(&self, leave: Leave) -> Option<SimRequest> {
        if self.member_id.is_empty() || leave == Leave::Temporary {
            return None;
        }
        let member =
            message!(MemberIdentity { member_id: (&*self.member_id).into(), group_instance_id: self.instance_id() });
        let request = message!(LeaveGroupRequest { group_id: (&*self.group).into(), members: vec![member] });
        let version = self.versions[3];
        Some(SimRequest::new(move |to| {
            Input::Coordinator(coordinator::Input::LeaveGroup(context(to, version, request.clone())))
        }))
    }

    fn next_request(&mut self, ctx: &mut SimContext) -> SimRequest {
        if self.step == Step::Heartbeat && self.is_outdated(ctx) {
            // If a revocation is needed first, the next call to `reconcile` requests it.
            let _ = self.rejoin(ctx);
        }
        let sim_request = match self.step.clone() {
            Step::Join => self.join(ctx),
            Step::Sync(assignments) => self.sync(&assignments, ctx),
            Step::Heartbeat => self.heartbeat(),
        };
        if self.member_id.is_empty() { sim_request } else { sim_request.keeps_alive(&self.member_id) }
    }

    fn on_response(&mut self, response: Response, ctx: &mut SimContext) -> NextAction {
        let code = match &response {
            Response::JoinGroup(body) => body.error_code,
            Response::SyncGroup(body) => body.error_code,
            Response::Heartbeat(body) => body.error_code,
            body => panic!("{body:?}"),
        };
        match (ErrorCode::from_code(code), response) {
            (Some(ErrorCode::None), Response::JoinGroup(response)) => self.on_join_response(&response, ctx),
            (Some(ErrorCode::None), Response::SyncGroup(response)) => self.on_sync_response(&response, ctx),
            (Some(ErrorCode::None), _) => NextAction::SendAfter(heartbeat_ms(ctx)),
            (Some(ErrorCode::MemberIdRequired), Response::JoinGroup(response)) => {
                self.member_id = (&*response.member_id).into();
                NextAction::SendAfter(0)
            }
            (Some(ErrorCode::RebalanceInProgress), _) => self.rejoin(ctx),
            (Some(ErrorCode::IllegalGeneration), _) => {
                self.reset_generation();
                NextAction::SendAfter(0)
            }
            (Some(ErrorCode::UnknownMemberId), _) => {
                self.reset_generation();
                self.member_id = "".into();
                NextAction::SendAfter(0)
            }
            (Some(ErrorCode::FencedInstanceId), _) => NextAction::Exit { leaves: false },
            (error, _) => panic!("{} received {error:?}", self.member_id),
        }
    }

    /// A lost `JoinGroup` or `SyncGroup` response may have carried the assignment, so rejoin.
    fn on_timeout(&mut self) {
        if self.step != Step::Heartbeat {
            self.step = Step::Join;
        }
    }

    fn reconcile(&mut self, ctx: &mut SimContext) -> NextAction {
        let is_due = self.step == Step::Heartbeat && self.is_outdated(ctx);
        if is_due { self.rejoin(ctx) } else { NextAction::SendAfter(0) }
    }

    fn begin_revocation(&mut self) {
        self.is_revoking = true;
    }

    fn end_revocation(&mut self, _ctx: &mut SimContext) -> bool {
        let was_revoking = std::mem::take(&mut self.is_revoking);
        if was_revoking {
            self.set_partitions(BTreeSet::new());
            self.step = Step::Join;
        }
        was_revoking
    }

    fn member_id(&self) -> Option<&Rc<str>> {
        Some(&self.member_id)
    }

    fn owned(&self) -> &BTreeSet<WorkUnit> {
        &self.owned
    }

    fn change_count(&self) -> u64 {
        self.change_count
    }

    fn commit_context(&self, _image: &MetadataImage) -> CommitContext {
        CommitContext {
            group: Rc::clone(&self.group),
            member_id: Rc::clone(&self.member_id),
            instance_id: self.instance_id.clone(),
            epoch: self.generation,
            partitions: self.partitions.iter().copied().collect(),
        }
    }

    fn subscribed_units(&self, image: &MetadataImage) -> Vec<WorkUnit> {
        let topics = partition_counts(&self.topics, image).into_iter();
        let partitions = topics
            .flat_map(|(topic_id, count)| (0..count).map(move |partition| TopicPartition { topic_id, partition }));
        work_units(&partitions.collect()).into_iter().collect()
    }

    fn generation_if_static(&self) -> Option<i32> {
        self.instance_id.as_ref().map(|_| self.generation)
    }

    fn is_reconciled(&self) -> bool {
        self.step == Step::Heartbeat && !self.is_revoking && !self.has_inherited
    }
}

/// Assigns each topic's partitions round-robin to its subscribers.
fn assign(members: &[JoinGroupResponseMember], image: &MetadataImage) -> Vec<SyncGroupRequestAssignment> {
    let mut subscribers: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, member) in members.iter().enumerate() {
        for topic in subscribed_topics(&member.metadata) {
            subscribers.entry(topic).or_default().push(index);
        }
    }
    let mut assigned: Vec<BTreeMap<&str, Vec<i32>>> = vec![BTreeMap::new(); members.len()];
    for (name, indexes) in &subscribers {
        let partition_count = image.topic(name).map_or(0, |topic| topic.partition_count);
        for (partition, subscriber) in (0..partition_count).zip(indexes.iter().cycle()) {
            assigned[*subscriber].entry(name).or_default().push(partition);
        }
    }
    let to_assignment = |(member, partitions): (&JoinGroupResponseMember, BTreeMap<&str, Vec<i32>>)| {
        let assignment: Bytes = encode_assignment(&partitions);
        message!(SyncGroupRequestAssignment { member_id: member.member_id.clone(), assignment: assignment })
    };
    members.iter().zip(assigned).map(to_assignment).collect()
}
