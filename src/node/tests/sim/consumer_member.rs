//! A model of the Kafka 4.4 Java consumer with KIP-848 (`ConsumerMembershipManager` and
//! `ConsumerHeartbeatRequestManager`). It completes a revocation before acknowledging it, reports its partitions when
//! they change, and sends a full heartbeat after a lost response.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use streamkeeper_base::types::{ErrorCode, MetadataImage, TopicId, TopicPartition};
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use streamkeeper_protocol::{Response, message, topic_id, wire_uuid};
use streamkeeper_state::coordinator::{self, GroupType};

use super::actor::{SimContext, SimRequest, context};
use super::commits::CommitContext;
use super::member::{Leave, MemberProtocol, NextAction, WorkUnit, work_units};
use super::traffic::Process;
use crate::Input;

/// The subscription regex and the name prefix that it matches.
const PATTERN: (&str, &str) = ("in.*", "in");

type Partitions = BTreeSet<TopicPartition>;

pub(super) struct ConsumerMember {
    group: Rc<str>,
    instance_id: Option<Rc<str>>,
    client_hash: u64,
    /// The topics subscribed to by name.
    topic_names: Vec<&'static str>,
    has_pattern: bool,
    assignor: Option<&'static str>,
    member_id: Rc<str>,
    epoch: i32,
    assigned: Partitions,
    owned: BTreeSet<WorkUnit>,
    change_count: u64,
    target: Partitions,
    /// During a revocation, the partitions that the member will own afterwards.
    revocation: Option<Partitions>,
    /// The partitions last reported, or `None` if the coordinator may not have received them.
    reported: Option<Partitions>,
}

impl ConsumerMember {
    pub(super) fn new(group: &str, number: u64, ctx: &mut SimContext) -> Self {
        let has_pattern = ctx.is_one_in(3);
        let names: [&[&str]; 4] = [&["in"], &["in"], &["in", "in2"], &["in2"]];
        Self {
            group: group.into(),
            instance_id: ctx.is_one_in(4).then(|| format!("i{number}").into()),
            // Clients on one host may share their default client id.
            client_hash: if ctx.is_one_in(4) { 0 } else { ctx.rng.next_u64() },
            topic_names: if has_pattern {
                Vec::new()
            } else {
                names[usize::try_from(ctx.rng.below(4)).unwrap()].to_vec()
            },
            has_pattern,
            assignor: [None, None, Some("uniform"), Some("range")][usize::try_from(ctx.rng.below(4)).unwrap()],
            member_id: "".into(),
            epoch: 0,
            assigned: Partitions::new(),
            owned: BTreeSet::new(),
            change_count: 0,
            target: Partitions::new(),
            revocation: None,
            reported: None,
        }
    }

    fn abandon_partitions(&mut self) {
        self.epoch = 0;
        self.set_assigned(Partitions::new());
        self.target = Partitions::new();
        self.revocation = None;
        self.reported = None;
    }

    fn set_assigned(&mut self, partitions: Partitions) {
        self.owned = work_units(&partitions);
        self.assigned = partitions;
        self.change_count += 1;
    }

    fn blank_request(&self, epoch: i32) -> ConsumerGroupHeartbeatRequest {
        message!(ConsumerGroupHeartbeatRequest {
            group_id: (&*self.group).into(),
            member_id: (&*self.member_id).into(),
            member_epoch: epoch,
            instance_id: self.instance_id.as_deref().map(Into::into),
            rebalance_timeout_ms: -1,
        })
    }
}

fn sim_request(request: ConsumerGroupHeartbeatRequest) -> SimRequest {
    SimRequest::new(move |to| {
        Input::Coordinator(coordinator::Input::ConsumerGroupHeartbeat(context(to, 1, request.clone())))
    })
}

impl MemberProtocol for ConsumerMember {
    fn group(&self) -> &str {
        &self.group
    }

    fn start(&mut self, member_id: Rc<str>, _ctx: &mut SimContext) {
        self.abandon_partitions();
        self.member_id = member_id;
    }

    fn process(&self, number: u64) -> Process {
        Process {
            number,
            group_type: GroupType::Consumer,
            client_hash: self.client_hash,
            is_static: self.instance_id.is_some(),
            has_work: !self.owned.is_empty(),
            library: None,
        }
    }

    fn stop(&mut self) {
        self.abandon_partitions();
    }

    fn leave(&self, leave: Leave) -> Option<SimRequest> {
        let epoch = match leave {
            Leave::Permanent => -1,
            Leave::Temporary => self.instance_id.as_ref().map(|_| -2)?,
        };
        Some(sim_request(self.blank_request(epoch)))
    }

    fn next_request(&mut self, ctx: &mut SimContext) -> SimRequest {
        let mut request = self.blank_request(self.epoch);
        if self.epoch == 0 || self.reported.is_none() {
            request.rebalance_timeout_ms = ctx.rebalance_timeout_ms;
            request.subscribed_topic_names = Some(self.topic_names.iter().map(|name| (*name).into()).collect());
            request.subscribed_topic_regex = self.has_pattern.then(|| PATTERN.0.into());
            request.server_assignor = self.assignor.map(Into::into);
        }
        if self.reported.as_ref() != Some(&self.assigned) {
            request.topic_partitions = Some(topic_partitions(&self.assigned));
            self.reported = Some(self.assigned.clone());
        }
        sim_request(request).keeps_alive(&self.member_id)
    }

    fn on_response(&mut self, response: Response, ctx: &mut SimContext) -> NextAction {
        let Response::ConsumerGroupHeartbeat(heartbeat) = response else { panic!("{response:?}") };
        match ErrorCode::from_code(heartbeat.error_code) {
            Some(ErrorCode::None) => {}
            Some(ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId) => {
                self.abandon_partitions();
                return NextAction::SendAfter(0);
            }
            // Either another member holds the instance id until its session expires, or the group was downgraded to a
            // classic group while this member was not in it.
            Some(ErrorCode::UnreleasedInstanceId | ErrorCode::FencedInstanceId | ErrorCode::GroupIdNotFound) => {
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
        if let Some(assignment) = &heartbeat.assignment {
            ctx.coverage.hit("a consumer group assigns partitions");
            let partitions = assignment.topic_partitions.iter().flat_map(|topic| {
                let topic_id = topic_id(topic.topic_id);
                topic.partitions.iter().map(move |partition| TopicPartition { topic_id, partition: *partition })
            });
            self.target = partitions.collect();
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
    }

    fn reconcile(&mut self, _ctx: &mut SimContext) -> NextAction {
        if self.revocation.is_some() || self.assigned == self.target {
            return NextAction::SendAfter(0);
        }
        if self.assigned.is_subset(&self.target) {
            self.set_assigned(self.target.clone());
            return NextAction::SendAfter(0);
        }
        NextAction::Revoke
    }

    fn begin_revocation(&mut self) {
        self.revocation = Some(self.target.clone());
    }

    fn end_revocation(&mut self, _ctx: &mut SimContext) -> bool {
        let Some(partitions) = self.revocation.take() else { return false };
        self.set_assigned(partitions);
        true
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
            epoch: self.epoch,
            partitions: self.assigned.iter().copied().collect(),
        }
    }

    fn subscribed_units(&self, image: &MetadataImage) -> Vec<WorkUnit> {
        let is_subscribed =
            |name: &str| self.topic_names.contains(&name) || self.has_pattern && name.starts_with(PATTERN.1);
        let topics = image.topics.values().filter(|topic| is_subscribed(&topic.name));
        let partitions = topics.flat_map(|topic| {
            let topic_id = topic.id;
            (0..topic.partition_count).map(move |partition| TopicPartition { topic_id, partition })
        });
        work_units(&partitions.collect()).into_iter().collect()
    }

    fn is_reconciled(&self) -> bool {
        self.epoch > 0 && self.assigned == self.target && self.revocation.is_none()
    }
}

fn topic_partitions(partitions: &Partitions) -> Vec<TopicPartitions> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for partition in partitions {
        topics.entry(partition.topic_id).or_default().push(partition.partition);
    }
    let to_wire = |(topic_id, partitions): (TopicId, Vec<i32>)| {
        message!(TopicPartitions { topic_id: wire_uuid(topic_id), partitions: partitions })
    };
    topics.into_iter().map(to_wire).collect()
}
