//! A model of the Kafka 4.4 Streams client (`StreamsMembershipManager` and `StreamsGroupHeartbeatRequestManager`). It
//! completes a revocation before acknowledging it, reports its tasks when they change, and sends a full heartbeat after
//! a lost response.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicPartition};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{TaskIds, TaskOffset, Topology};
use streamkeeper_protocol::messages::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, streams_group_heartbeat_response as response,
};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::RequestContext;
use streamkeeper_state::coordinator::{self, GroupType};

use super::actor::{RETRY_MS, SimContext, SimRequest, context};
use super::application::Release;
use super::commits::CommitContext;
use super::member::{Leave, MemberProtocol, NextAction, WorkUnit};
use super::traffic::Process;
use crate::Input;

/// The end offset of every changelog.
const END_OFFSET: i64 = 1_000_000;
/// Maximum time to restore a task's state.
pub(super) const RESTORE_MS_MAX: i64 = 8_000;
/// Maximum time for which the coordinator holds the response to a join.
const HOLD_MS_MAX: i64 = 500;
/// Exceeds the number of every process that a group starts with.
const NEW_PROCESS_STEP: u64 = 100;
/// Heartbeat status codes from KIP-1071.
const MISSING_SOURCE_TOPICS: i8 = 1;
const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;

/// Tasks by role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Tasks {
    active: BTreeSet<WorkUnit>,
    standby: BTreeSet<WorkUnit>,
    warmup: BTreeSet<WorkUnit>,
}

impl Tasks {
    fn all(&self) -> impl Iterator<Item = &WorkUnit> {
        self.active.iter().chain(&self.standby).chain(&self.warmup)
    }
}

pub(super) struct StreamsMember {
    group: Rc<str>,
    /// The number of the process that runs this member.
    process: u64,
    /// Names the stream thread, and so stands for the client id.
    client_hash: u64,
    instance_id: Option<Rc<str>>,
    release: Release,
    topology: Topology,
    /// Clients before Kafka 4.4 use version 0 and do not report task offsets.
    version: i16,
    member_id: Rc<str>,
    epoch: i32,
    assigned: Tasks,
    change_count: u64,
    target: Tasks,
    /// During a revocation, the tasks that the member will own afterwards.
    revocation: Option<Tasks>,
    /// The tasks last reported, or `None` if the coordinator may not have received them.
    reported: Option<Tasks>,
    /// The offsets and the end offsets last reported.
    reported_offsets: [Option<Vec<TaskOffset>>; 2],
    /// The replicas that had caught up when the request in flight was built.
    caught_up: Vec<WorkUnit>,
    heartbeats_without_source: u32,
    /// The number of joins sent by all processes of this member.
    join_count: u64,
}

impl StreamsMember {
    /// Creates member `number` of a group. Up to three members share a process, and some are static.
    pub(super) fn new(group: &str, number: u64, ctx: &mut SimContext) -> Self {
        Self {
            group: group.into(),
            process: number / ctx.applications[group].members_per_process,
            client_hash: ctx.rng.next_u64(),
            instance_id: ctx.is_one_in(4).then(|| format!("i{number}").into()),
            release: Release::default(),
            topology: Topology::default(),
            version: i16::from(!ctx.is_one_in(5)),
            member_id: "".into(),
            epoch: 0,
            assigned: Tasks::default(),
            change_count: 0,
            target: Tasks::default(),
            revocation: None,
            reported: None,
            reported_offsets: [None, None],
            caught_up: Vec::new(),
            heartbeats_without_source: 0,
            join_count: 0,
        }
    }

    fn abandon_tasks(&mut self) {
        self.epoch = 0;
        self.assigned = Tasks::default();
        self.change_count += 1;
        self.target = Tasks::default();
        self.revocation = None;
        self.on_timeout();
    }

    /// Builds the next heartbeat, which is a join at epoch 0.
    fn heartbeat(&mut self, ctx: &SimContext) -> StreamsGroupHeartbeatRequest {
        let is_join = self.epoch == 0;
        let mut request = self.blank_request(self.epoch);
        let is_full = is_join || self.reported.is_none();
        if is_join {
            request.topology = Some(self.topology.clone());
            self.join_count += 1;
        }
        if is_full {
            request.instance_id = self.instance_id.as_deref().map(Into::into);
            request.process_id = Some(self.process_id().into());
            request.client_tags = Some(self.release.client_tags(self.process));
            request.rebalance_timeout_ms = ctx.rebalance_timeout_ms;
        }
        if is_full || self.reported.as_ref() != Some(&self.assigned) {
            request.active_tasks = Some(task_ids(&self.assigned.active));
            request.standby_tasks = Some(task_ids(&self.assigned.standby));
            request.warmup_tasks = Some(task_ids(&self.assigned.warmup));
            self.reported = Some(self.assigned.clone());
        }
        if self.version > 0 {
            self.report_offsets(&mut request, ctx);
        }
        request
    }

    fn process_id(&self) -> String {
        format!("{}-p{}", self.group, self.process)
    }

    fn is_stateful(&self, (id, _): &WorkUnit) -> bool {
        let mut subtopologies = self.topology.subtopologies.iter();
        subtopologies.any(|entry| *entry.subtopology_id == **id && !entry.state_changelog_topics.is_empty())
    }

    /// Adds each list of task offsets to the request if it has changed. The offsets cover the state of the whole process
    /// except for the member's running tasks. The end offsets cover the replicas that the member restores or follows.
    fn report_offsets(&mut self, request: &mut StreamsGroupHeartbeatRequest, ctx: &SimContext) {
        let mut offsets = Vec::new();
        let mut end_offsets = Vec::new();
        self.caught_up.clear();
        for (task, caught_up_at) in
            ctx.applications[&*self.group].local_state.get(&self.process_id()).into_iter().flatten()
        {
            let entry = |offset: i64| {
                message!(TaskOffset { subtopology_id: (&*task.0).into(), partition: task.1, offset: offset })
            };
            let is_caught_up = *caught_up_at <= ctx.now;
            // The state may be left from a topology in which the task had stores.
            let is_held = self.is_stateful(task) && self.assigned.all().any(|held| held == task);
            if is_held && is_caught_up {
                self.caught_up.push(task.clone());
            }
            if !is_caught_up || !self.assigned.active.contains(task) {
                offsets.push(entry(if is_caught_up { END_OFFSET } else { 0 }));
                end_offsets.extend(is_held.then(|| entry(END_OFFSET)));
            }
        }
        let fields = [(&mut request.task_offsets, offsets), (&mut request.task_end_offsets, end_offsets)];
        for ((field, list), reported) in fields.into_iter().zip(&mut self.reported_offsets) {
            if reported.as_ref() != Some(&list) {
                *field = Some(list.clone());
                *reported = Some(list);
            }
        }
    }

    fn blank_request(&self, epoch: i32) -> StreamsGroupHeartbeatRequest {
        message!(StreamsGroupHeartbeatRequest {
            group_id: (&*self.group).into(),
            member_id: (&*self.member_id).into(),
            member_epoch: epoch,
            rebalance_timeout_ms: -1,
        })
    }

    fn sim_request(&self, request: StreamsGroupHeartbeatRequest) -> SimRequest {
        let version = self.version;
        let is_join = request.member_epoch == 0;
        let input =
            if is_join { coordinator::Input::StreamsGroupJoin } else { coordinator::Input::StreamsGroupHeartbeat };
        let client_id: Arc<str> = format!("thread-{:x}", self.client_hash).into();
        let sim_request = SimRequest::new(move |to| {
            let context = RequestContext { client_id: Arc::clone(&client_id), ..context(to, version, request.clone()) };
            Input::Coordinator(input(context))
        });
        SimRequest { parked_ms_max: if is_join { HOLD_MS_MAX } else { 0 }, ..sim_request }
    }

    /// Checks the response to the first join ever sent. No other member can own this member's instance id yet.
    fn check_first_join(&self, response: &StreamsGroupHeartbeatResponse, ctx: &mut SimContext) {
        assert_eq!(response.error_code, 0, "{} cannot join: {:?}", self.member_id, response.error_message);
        let tasks = response.active_tasks.as_ref().expect("the response to a join has the task lists");
        if self.instance_id.is_some() && !tasks.is_empty() {
            ctx.coverage.hit("a static member gets tasks in the response to its first join");
        }
    }

    /// Handles the error of a join whose topology differs from the group's. If the group's config does not allow the
    /// change, the operator rolls back sooner or later.
    fn on_topology_rejected(&mut self, error: ErrorCode, reason: &str, ctx: &mut SimContext) -> NextAction {
        let gives_up = ctx.faults_stopped || ctx.is_one_in(3);
        let application = ctx.applications.get_mut(&*self.group).expect("a streams group");
        assert!(application.release.number > 0, "the only topology of {} was rejected: {reason}", self.group);
        match error {
            ErrorCode::CoordinatorLoadInProgress => {
                ctx.coverage.hit("a topology change waits for old members");
                self.on_timeout();
                return NextAction::SendAfter(5 * RETRY_MS);
            }
            ErrorCode::StreamsInvalidTopology if reason.contains("number of partitions") => {
                ctx.coverage.hit("a topology change is rejected because of an internal topic");
                ctx.groups_to_reset.insert(self.group.to_string());
            }
            ErrorCode::StreamsInvalidTopology => assert!(reason.contains("are missing"), "{reason}"),
            ErrorCode::InvalidRequest if reason == "Topology updates are not supported yet." => {
                ctx.coverage.hit("a join is rejected because the group's topology is fixed");
                if gives_up && !application.is_updatable(&self.group, &ctx.image) {
                    application.roll_back();
                }
            }
            ErrorCode::InvalidRequest => assert!(reason.contains("other members still run"), "{reason}"),
            other => panic!("{} received {other:?}: {reason}", self.member_id),
        }
        NextAction::Exit { leaves: false }
    }

    /// Whether the application shuts down: immediately for incorrectly partitioned topics, and on the third consecutive
    /// response that reports missing source topics.
    fn has_fatal_status(&mut self, response: &StreamsGroupHeartbeatResponse, ctx: &mut SimContext) -> bool {
        let has_status = |status: i8| response.status.iter().flatten().any(|entry| entry.status_code == status);
        let is_source_missing = has_status(MISSING_SOURCE_TOPICS);
        self.heartbeats_without_source = if is_source_missing { self.heartbeats_without_source + 1 } else { 0 };
        let is_mispartitioned = has_status(INCORRECTLY_PARTITIONED_TOPICS);
        if is_mispartitioned {
            ctx.coverage.hit("internal topics are incorrectly partitioned");
            ctx.groups_to_reset.insert(self.group.to_string());
        }
        is_mispartitioned || self.heartbeats_without_source > 2
    }

    fn set_assigned(&mut self, tasks: Tasks, ctx: &mut SimContext) {
        for task in tasks.all().filter(|task| self.is_stateful(task)) {
            let caught_up_at = ctx.now + ctx.random_between(0, RESTORE_MS_MAX);
            let application = ctx.applications.get_mut(&*self.group).expect("a streams group");
            application.local_state.entry(self.process_id()).or_default().entry(task.clone()).or_insert(caught_up_at);
        }
        self.assigned = tasks;
        self.change_count += 1;
    }
}

impl MemberProtocol for StreamsMember {
    fn group(&self) -> &str {
        &self.group
    }

    fn start(&mut self, member_id: Rc<str>, ctx: &mut SimContext) {
        // A restart may change the client id. Without the state directory, it also changes the process id.
        if self.join_count > 0 && ctx.is_one_in(4) {
            self.client_hash = ctx.rng.next_u64();
            self.process += NEW_PROCESS_STEP * ctx.rng.below(2);
        }
        let application = ctx.applications.get_mut(&*self.group).expect("a streams group");
        self.release = application.release;
        self.topology = application.topologies[self.release.version].clone();
        application.member_versions.insert(Rc::clone(&member_id), self.release.version);
        if self.version == 0 {
            application.silent_members.insert(Rc::clone(&member_id));
        }
        self.abandon_tasks();
        self.member_id = member_id;
        self.heartbeats_without_source = 0;
    }

    fn process(&self, number: u64) -> Process {
        Process {
            number,
            group_type: GroupType::Streams,
            client_hash: self.client_hash,
            is_static: self.instance_id.is_some(),
            has_work: !self.assigned.active.is_empty(),
            library: None,
        }
    }

    fn is_outdated(&self, ctx: &SimContext) -> bool {
        self.release != ctx.applications[&*self.group].release
    }

    fn stopped_until(&self, ctx: &SimContext) -> i64 {
        ctx.applications[&*self.group].stopped_until
    }

    fn stop(&mut self) {
        self.abandon_tasks();
    }

    fn leave(&self, leave: Leave) -> Option<SimRequest> {
        let epoch = match leave {
            Leave::Permanent => -1,
            Leave::Temporary => self.instance_id.as_ref().map(|_| -2)?,
        };
        let mut request = self.blank_request(epoch);
        request.instance_id = self.instance_id.as_deref().map(Into::into);
        Some(self.sim_request(request))
    }

    fn next_request(&mut self, ctx: &mut SimContext) -> SimRequest {
        let request = self.heartbeat(ctx);
        self.sim_request(request).keeps_alive(&self.member_id)
    }

    fn on_response(&mut self, response: Response, ctx: &mut SimContext) -> NextAction {
        let Response::StreamsGroupHeartbeat(heartbeat) = response else { panic!("{response:?}") };
        let text = heartbeat.error_message.as_deref().unwrap_or_default();
        if self.epoch == 0 && text.to_lowercase().contains("topology") {
            let error = ErrorCode::from_code(heartbeat.error_code).expect("a known error code");
            return self.on_topology_rejected(error, text, ctx);
        }
        if self.epoch == 0 && self.join_count == 1 {
            self.check_first_join(&heartbeat, ctx);
        }
        match ErrorCode::from_code(heartbeat.error_code) {
            Some(ErrorCode::None) => {}
            Some(ErrorCode::CoordinatorLoadInProgress) => {
                ctx.coverage.hit("a streams member is asked for its task offsets");
                self.on_timeout();
                return NextAction::SendAfter(RETRY_MS);
            }
            Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId) => {
                assert!(
                    !text.contains("has a greater member epoch"),
                    "the coordinator lost an acknowledged epoch: {text}"
                );
                self.abandon_tasks();
                return NextAction::SendAfter(0);
            }
            // The instance id is in use until a session expires, or a reported task's partition no longer exists.
            Some(ErrorCode::UnreleasedInstanceId | ErrorCode::InvalidRequest) => {
                return NextAction::Exit { leaves: false };
            }
            other => panic!("{} received {other:?}: {:?}", self.member_id, heartbeat.error_message),
        }
        assert!(
            heartbeat.member_epoch >= self.epoch.max(1),
            "{} went back to epoch {}",
            self.member_id,
            heartbeat.member_epoch
        );
        self.epoch = heartbeat.member_epoch;
        let copies = self.caught_up.drain(..).map(|task| (self.member_id.to_string(), task));
        ctx.applications.get_mut(&*self.group).expect("a streams group").reported_copies.extend(copies);
        if let Some(active) = &heartbeat.active_tasks {
            let to_units = |tasks: &Option<Vec<response::TaskIds>>| {
                work_units(tasks.as_ref().expect("all three task lists are present or none is"))
            };
            let standby = to_units(&heartbeat.standby_tasks);
            let warmup = to_units(&heartbeat.warmup_tasks);
            if !standby.is_empty() {
                ctx.coverage.hit("a task has a standby");
            }
            if !warmup.is_empty() {
                ctx.coverage.hit("a task is warmed up");
            }
            self.target = Tasks { active: work_units(active), standby, warmup };
        }
        if self.has_fatal_status(&heartbeat, ctx) {
            return NextAction::Exit { leaves: true };
        }
        match self.reconcile(ctx) {
            NextAction::SendAfter(_) if self.reported.as_ref() == Some(&self.assigned) => {
                NextAction::SendAfter(i64::from(heartbeat.heartbeat_interval_ms))
            }
            next => next,
        }
    }

    /// After a lost response, the next heartbeat is a full one.
    fn on_timeout(&mut self) {
        self.reported = None;
        self.reported_offsets = [None, None];
    }

    /// Revokes tasks first, then starts the new ones immediately.
    ///
    /// The start must not be delayed. After a lost response, the member would resend its old task list, and the
    /// coordinator would treat a task that is about to start as revoked.
    fn reconcile(&mut self, ctx: &mut SimContext) -> NextAction {
        if self.revocation.is_some() || self.assigned == self.target {
            return NextAction::SendAfter(0);
        }
        if self.assigned.active.is_subset(&self.target.active) {
            self.set_assigned(self.target.clone(), ctx);
            return NextAction::SendAfter(0);
        }
        NextAction::Revoke
    }

    fn begin_revocation(&mut self) {
        self.revocation = Some(self.target.clone());
    }

    fn end_revocation(&mut self, ctx: &mut SimContext) -> bool {
        let Some(tasks) = self.revocation.take() else { return false };
        self.set_assigned(tasks, ctx);
        true
    }

    fn member_id(&self) -> Option<&Rc<str>> {
        Some(&self.member_id)
    }

    fn owned(&self) -> &BTreeSet<WorkUnit> {
        &self.assigned.active
    }

    fn change_count(&self) -> u64 {
        self.change_count
    }

    fn commit_context(&self, image: &MetadataImage) -> CommitContext {
        let source_partitions = |(id, partition): &WorkUnit| {
            let subtopologies = self.topology.subtopologies.iter().filter(|entry| *entry.subtopology_id == **id);
            let topics = subtopologies.flat_map(|entry| &entry.source_topics).filter_map(|name| image.topic(name));
            topics.map(|topic| TopicPartition { topic_id: topic.id, partition: *partition }).collect::<Vec<_>>()
        };
        CommitContext {
            group: Rc::clone(&self.group),
            member_id: Rc::clone(&self.member_id),
            instance_id: None,
            epoch: self.epoch,
            partitions: self.assigned.active.iter().flat_map(source_partitions).collect(),
        }
    }

    fn is_reconciled(&self) -> bool {
        self.epoch > 0 && self.assigned == self.target && self.revocation.is_none()
    }
}

fn task_ids(tasks: &BTreeSet<WorkUnit>) -> Vec<TaskIds> {
    let mut by_subtopology: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (id, partition) in tasks {
        by_subtopology.entry(id).or_default().push(*partition);
    }
    let convert =
        |(id, partitions): (&str, Vec<i32>)| message!(TaskIds { subtopology_id: id.into(), partitions: partitions });
    by_subtopology.into_iter().map(convert).collect()
}

fn work_units(tasks: &[response::TaskIds]) -> BTreeSet<WorkUnit> {
    let convert = |task: &response::TaskIds| {
        let id: Arc<str> = (&*task.subtopology_id).into();
        task.partitions.iter().map(move |partition| (id.clone(), *partition)).collect::<Vec<_>>()
    };
    tasks.iter().flat_map(convert).collect()
}
