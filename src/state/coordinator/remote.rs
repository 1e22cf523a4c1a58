//! The coordinator's interface to the gateway, whose groups keep their offsets in another cluster.

use std::collections::BTreeSet;
use std::ops::Bound;

use streamkeeper_base::types::{ErrorCode, GroupId, Lsn, TopicName, TransactionalId};
use streamkeeper_protocol::StrBytes;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;
use streamkeeper_protocol::messages::streams_group_heartbeat_request::Topology;

use super::members::offset_rules::Committer;
pub use super::offsets::remote::{ForwardedOffsets, NamedOffset, SampledOffsets};
use super::streams::records::Subtopology;
use super::streams::{required_topics, timers};
use super::{Coordinator, Record, Soft, members};
use crate::{ConnectionId, Decision, Env};

/// A query from the gateway.
#[derive(Debug)]
pub enum GatewayQuery {
    /// Returns the `GroupStatus` of each of these group ids.
    Statuses(Vec<StrBytes>),
    /// Returns the `GroupInventory`.
    Inventory,
    /// Returns the group's LSN, and the topics whose offsets are needed to judge this join.
    TopicsToInspect(Box<StreamsGroupHeartbeatRequest>),
    /// Validates an offset commit.
    ValidateCommit(CommitAttempt),
    /// Validates an operator's commit in a running group.
    ValidateReset(ForwardedOffsets),
    /// Returns the offsets of a validated commit that would undo a reset.
    LateOffsets(ForwardedOffsets),
    /// Returns the last LSN, and the topics that one streams group or each of them reads.
    Inputs(Option<GroupId>),
    /// Validates that no connected member runs in the process that Kafka Streams has named this transactional id after.
    ValidateAbort(TransactionalId),
}

/// Something that the gateway has found out about a group.
#[derive(Debug)]
pub enum GatewayNews {
    /// A member commits offsets with this producer.
    Producer { member: StrBytes, transactional_id: StrBytes, connection: ConnectionId },
    /// The application has last run as a streams group of the other cluster, with this topology.
    RanNatively(Topology),
    /// The group has other members in the other cluster.
    Taken,
}

/// The fields of an offset commit that validation needs.
#[derive(Debug)]
pub struct CommitAttempt {
    pub group: StrBytes,
    pub member: StrBytes,
    pub epoch: i32,
    pub version: i16,
    pub is_transactional: bool,
    pub partitions: Vec<(StrBytes, i32)>,
}

/// The reply to a `GatewayQuery`.
#[derive(Debug)]
pub enum GatewayReply {
    Statuses(Vec<GroupStatus>),
    Inventory(GroupInventory),
    TopicsToInspect(Lsn, BTreeSet<TopicName>),
    Validation(Result<(), ErrorCode>),
    LateOffsets(BTreeSet<NamedOffset>),
    Inputs(Lsn, Vec<(GroupId, BTreeSet<TopicName>)>),
}

/// Whether a group id belongs to a streams group in this coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupStatus {
    /// No streams group has this id.
    Unknown,
    /// A streams group without members.
    Empty,
    /// A streams group with members.
    Live,
}

/// All streams groups, and the topics of their topologies.
#[derive(Debug, Default)]
pub struct GroupInventory {
    pub live: Vec<GroupId>,
    pub empty: Vec<GroupId>,
    pub topics: BTreeSet<TopicName>,
}

impl Coordinator {
    /// Returns the reply and the LSN that must be durable before the reply is sent. Only validation results reach
    /// clients and need to wait. The other replies only route requests and have LSN 0, so that requests for groups in
    /// the other cluster do not wait for the journal.
    pub fn query(&self, soft: &mut Soft, env: &Env, query: &GatewayQuery) -> (GatewayReply, Lsn) {
        match query {
            GatewayQuery::Statuses(ids) => {
                let statuses = ids.iter().map(|id| self.group_status(id)).collect();
                (GatewayReply::Statuses(statuses), Lsn(0))
            }
            GatewayQuery::Inventory => (GatewayReply::Inventory(self.inventory()), Lsn(0)),
            GatewayQuery::TopicsToInspect(join) => {
                let topics = self.topics_to_inspect(env, join).unwrap_or_default();
                (GatewayReply::TopicsToInspect(self.lsn_of(&join.group_id), topics), Lsn(0))
            }
            GatewayQuery::ValidateCommit(commit) => {
                let result = self.validate_remote_commit(commit);
                (GatewayReply::Validation(result), self.lsn_of(&commit.group))
            }
            GatewayQuery::ValidateReset(reset) => {
                let result = self.validate_remote_reset(soft, env, reset);
                (GatewayReply::Validation(result), env.image.lsn.max(self.lsn_of(&reset.group)))
            }
            GatewayQuery::ValidateAbort(id) => {
                let mut groups = self.groups.iter().filter_map(|(id, group)| Some((id, group.kind.as_streams()?)));
                let has_restarted = groups.any(|(group_id, group)| {
                    let mut of_process = group.members.iter().filter(|(_, it)| id.contains(it.process_id.as_str()));
                    of_process.any(|(member_id, _)| !soft.presence.is_disconnected(group_id, member_id))
                });
                (GatewayReply::Validation(if has_restarted { Err(ErrorCode::NonEmptyGroup) } else { Ok(()) }), Lsn(0))
            }
            GatewayQuery::LateOffsets(commit) => {
                (GatewayReply::LateOffsets(self.late_offsets(soft, env, commit)), Lsn(0))
            }
            GatewayQuery::Inputs(group) => (GatewayReply::Inputs(self.last_lsn, self.inputs(group.as_ref())), Lsn(0)),
        }
    }

    /// Returns the records that follow from the news.
    pub fn on_news(&self, soft: &mut Soft, env: &Env, id: &GroupId, news: GatewayNews) -> Vec<Record> {
        let group = self.streams_group(id);
        match news {
            GatewayNews::Producer { member, transactional_id, connection } => {
                soft.presence.on_transactional_commit((id.clone(), (&*member).into()), &transactional_id, connection);
            }
            GatewayNews::RanNatively(topology) if group.is_none_or(|group| group.is_empty()) => {
                timers::clear_group(soft, id);
                let mut records = Self::import_topology(env, id, &topology, true);
                // A group that returns keeps its epochs.
                records.retain(|record| {
                    group.is_none()
                        || matches!(record, Record::StreamsGroupTopology { .. } | Record::StreamsGroupLineage { .. })
                });
                return records;
            }
            GatewayNews::RanNatively(_) => {}
            GatewayNews::Taken => {
                for member_id in group.iter().flat_map(|group| group.members.keys()) {
                    soft.timers.set(members::timers::session(id, member_id), env.now);
                }
            }
        }
        Vec::new()
    }

    fn validate_remote_commit(&self, commit: &CommitAttempt) -> Result<(), ErrorCode> {
        let group = self.streams_group(&commit.group).ok_or(ErrorCode::UnknownMemberId)?;
        let committer = Committer {
            member_id: &commit.member,
            instance_id: None,
            epoch: commit.epoch,
            version: commit.version,
            is_transactional: commit.is_transactional,
        };
        let partitions = commit.partitions.iter().map(|(topic, partition)| (topic.as_str(), *partition));
        group.validate_offset_commit(&committer, partitions).map_err(|error| error.code)
    }

    fn inputs(&self, only: Option<&GroupId>) -> Vec<(GroupId, BTreeSet<TopicName>)> {
        let bound = only.map_or(Bound::Unbounded, Bound::Included);
        let inputs = self.groups.range::<GroupId, _>((bound, bound)).filter_map(|(id, group)| {
            let subtopologies = &group.kind.as_streams()?.topology.as_ref()?.subtopologies;
            Some((id.clone(), subtopologies.iter().flat_map(Subtopology::inputs).cloned().collect()))
        });
        inputs.collect()
    }

    /// Restarts the timeouts of a streams group's members in full, as a load does.
    pub(super) fn reset_sessions(&self, soft: &mut Soft, env: &Env, id: &GroupId) -> Decision<Self> {
        if let Some(group) = self.streams_group(id) {
            timers::arm_all(soft, env, id, group);
            soft.loaded_at = Some(env.now);
        }
        Decision::empty()
    }

    fn group_status(&self, id: &str) -> GroupStatus {
        match self.streams_group(id) {
            None => GroupStatus::Unknown,
            Some(group) if group.is_empty() => GroupStatus::Empty,
            Some(_) => GroupStatus::Live,
        }
    }

    /// Lists all streams groups and their topics.
    pub fn inventory(&self) -> GroupInventory {
        let mut inventory = GroupInventory::default();
        for (id, group) in &self.groups {
            let Some(group) = group.kind.as_streams() else { continue };
            if group.is_empty() {
                inventory.empty.push(id.clone());
            } else {
                inventory.live.push(id.clone());
            }
            inventory.topics.extend(group.topology.iter().flat_map(required_topics));
        }
        inventory
    }
}
