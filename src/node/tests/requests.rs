//! Requests with any names, for the tests of size limits and for the simulation's bad neighbor.

use std::collections::BTreeMap;
use std::ops::Range;

use streamkeeper_base::types::Authorizer;
use streamkeeper_cluster::share_partitions::{self, SessionId, ShareRequest};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::streams_group_heartbeat_request::{Subtopology, TaskOffset, Topology};
use streamkeeper_protocol::messages::{
    AlterShareGroupOffsetsRequest, ConsumerGroupHeartbeatRequest, CreateTopicsRequest, DeleteGroupsRequest,
    DeleteTopicsRequest, InitProducerIdRequest, JoinGroupRequest, OffsetCommitRequest, ShareGroupHeartbeatRequest,
    StreamsGroupHeartbeatRequest,
};
use streamkeeper_state::coordinator::Input as Groups;
use streamkeeper_state::{ConnectionId, ReplyTo, metadata, transactions};

use crate::testing::context;
use crate::{ClusterInput, Input};

/// The topic that the groups use.
pub(super) const TOPIC: &str = "wide";
pub(super) const CLASSIC_TIMEOUT_MS: i32 = 6_000;

pub(super) fn create_topic(to: ReplyTo, partition_count: i32) -> Input {
    let topic = message!(CreatableTopic { name: TOPIC.into(), num_partitions: partition_count, replication_factor: 1 });
    let request = message!(CreateTopicsRequest { topics: vec![topic] });
    Input::Metadata(metadata::Input::CreateTopics(context(to, 7, request)))
}

pub(super) fn delete_topic(to: ReplyTo) -> Input {
    let request = message!(DeleteTopicsRequest { topic_names: vec![TOPIC.into()] });
    Input::Metadata(metadata::Input::DeleteTopics(context(to, 5, request)))
}

pub(super) fn delete_group(to: ReplyTo, group: &str) -> Input {
    let request = message!(DeleteGroupsRequest { groups_names: vec![group.into()] });
    Input::Coordinator(Groups::DeleteGroups(context(to, 2, request)))
}

pub(super) fn commit(to: ReplyTo, group: &str, partitions: Range<i32>) -> Input {
    let partitions = partitions.map(|index| message!(OffsetCommitRequestPartition { partition_index: index }));
    let topic = message!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions.collect() });
    let request = message!(OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic]
    });
    Input::Coordinator(Groups::OffsetCommit(context(to, 9, request)))
}

pub(super) fn set_start_offsets(to: ReplyTo, group: &str, partitions: Range<i32>) -> Input {
    let partitions =
        partitions.map(|index| message!(AlterShareGroupOffsetsRequestPartition { partition_index: index }));
    let topic =
        message!(AlterShareGroupOffsetsRequestTopic { topic_name: TOPIC.into(), partitions: partitions.collect() });
    let request = message!(AlterShareGroupOffsetsRequest { group_id: group.into(), topics: vec![topic] });
    Input::Coordinator(Groups::AlterShareGroupOffsets(context(to, 0, request)))
}

pub(super) fn join_consumers(to: ReplyTo, group: &str, member: &str) -> Input {
    let request = message!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 30_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
    });
    Input::Coordinator(Groups::ConsumerGroupHeartbeat(context(to, 1, request)))
}

pub(super) fn join_shares(to: ReplyTo, group: &str, member: &str) -> Input {
    let request = message!(ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        subscribed_topic_names: Some(vec![TOPIC.into()]),
    });
    Input::Coordinator(Groups::ShareGroupHeartbeat(context(to, 1, request)))
}

pub(super) fn join_streams(to: ReplyTo, group: &str, member: &str) -> Input {
    let subtopology = message!(Subtopology { subtopology_id: "0".into(), source_topics: vec![TOPIC.into()] });
    let request = message!(StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        process_id: Some(member.into()),
        rebalance_timeout_ms: 30_000,
        topology: Some(message!(Topology { subtopologies: vec![subtopology] })),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        task_offsets: Some(vec![message!(TaskOffset { subtopology_id: "0".into() })]),
    });
    Input::Coordinator(Groups::StreamsGroupHeartbeat(context(to, 1, request)))
}

/// A join without a member id. From version 4 it only gets a member id, and before that it is parked.
pub(super) fn join_classic(to: ReplyTo, version: i16, group: &str, metadata_bytes: usize) -> Input {
    let protocol = message!(JoinGroupRequestProtocol { name: "p".into(), metadata: vec![0; metadata_bytes].into() });
    let request = message!(JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms: CLASSIC_TIMEOUT_MS,
        rebalance_timeout_ms: CLASSIC_TIMEOUT_MS,
        protocol_type: "test".into(),
        protocols: vec![protocol],
    });
    Input::Coordinator(Groups::JoinGroup(context(to, version, request)))
}

pub(super) fn use_share_session(to: ReplyTo, group: &str, member: &str, epoch: i32) -> Input {
    let request = ShareRequest {
        authorizer: Authorizer::default(),
        session: SessionId { group: group.into(), member: member.into() },
        epoch,
        // Each group has its own connection.
        connection: ConnectionId(crc32c::crc32c(group.as_bytes()).into()),
        is_fetch: true,
        added: Vec::new(),
        forgotten: Vec::new(),
        acknowledgements: BTreeMap::new(),
    };
    Input::Extension(ClusterInput::SharePartitions(share_partitions::Input::Begin { to, request }))
}

pub(super) fn init_producer(to: ReplyTo, id: &str) -> Input {
    let request = message!(InitProducerIdRequest {
        transactional_id: Some(id.into()),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
    });
    Input::Transactions(transactions::Input::InitProducerId(context(to, 4, request)))
}
