//! The specs of the APIs with which a member finds its coordinator, and joins, stays in and leaves a group.

use streamkeeper_base::types::ErrorCode;

use super::lists::{entry_bytes, fail_each, whole_request};
use super::{Injection, Item, ItemKey, Selection, Spec, Specified};
use crate::coordinator_key::{GROUP_KEY_TYPE, TRANSACTION_KEY_TYPE};
use crate::messages::{
    ConsumerGroupHeartbeatRequest, DraftStreamsGroupHeartbeatRequest, FindCoordinatorRequest, FindCoordinatorResponse,
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest, StreamsGroupInitializeRequest,
    StreamsGroupTopologyDescriptionUpdateRequest, SyncGroupRequest, find_coordinator_response, leave_group_response,
};
use crate::normalize::dedup;
use crate::shape::shapes;
use crate::versions::FIND_COORDINATOR_BATCHED_SINCE;
use crate::{StrBytes, message};

/// The first `JoinGroup` version whose response may have a null protocol name.
const JOIN_GROUP_NULL_PROTOCOL_SINCE: i16 = 7;
/// The first `LeaveGroup` version with an error code for each member.
const LEAVE_GROUP_BATCHED_SINCE: i16 = 3;

shapes! { find_coordinator_request:
    FindCoordinatorRequest { key.until(3), key_type.since(1), coordinator_keys.since(4) }
}

impl Specified for FindCoordinatorRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: find_coordinator_error,
        entry_bytes: entry_bytes!(coordinator_keys => coordinators),
        normalize: |request| {
            dedup(&mut request.coordinator_keys);
            Ok(())
        },
        injection: |_, _, _| None,
        selection: Selection::Items {
            keys: &[ItemKey::Group, ItemKey::TransactionalId],
            retain: |request, version, keep| {
                if version >= FIND_COORDINATOR_BATCHED_SINCE {
                    request.coordinator_keys.retain(|key| keep(coordinator_item(request.key_type, key)));
                } else {
                    keep(coordinator_item(request.key_type, &request.key));
                }
            },
            merge: |response, failed| response.coordinators.extend(failed.coordinators),
        },
    };
}

fn find_coordinator_error(request: &FindCoordinatorRequest, version: i16, error: ErrorCode) -> FindCoordinatorResponse {
    use find_coordinator_response::Coordinator;
    let text = Some(StrBytes::from(error.name()));
    if version < FIND_COORDINATOR_BATCHED_SINCE {
        let code = error.code();
        return message!(FindCoordinatorResponse { error_code: code, error_message: text, node_id: -1, port: -1 });
    }
    let coordinators = fail_each(&request.coordinator_keys, error, |key, code| {
        message!(Coordinator { key: key.clone(), node_id: -1, port: -1, error_code: code, error_message: text.clone() })
    });
    message!(FindCoordinatorResponse { coordinators: coordinators })
}

fn coordinator_item(key_type: i8, key: &str) -> Item<'_> {
    match key_type {
        GROUP_KEY_TYPE => Item::of_group(key),
        TRANSACTION_KEY_TYPE => Item::of_transaction(Some(key)),
        _ => Item::default(),
    }
}

shapes! { join_group_request:
    JoinGroupRequest {
        group_id, session_timeout_ms, rebalance_timeout_ms.since(1), member_id, group_instance_id.since(5),
        protocol_type, protocols, reason.since(8),
    }
    JoinGroupRequestProtocol { name, metadata }
}

impl Specified for JoinGroupRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: join_group_error,
        selection: Selection::Group(|request| &request.group_id),
        ..whole_request!()
    };
}

fn join_group_error(request: &JoinGroupRequest, version: i16, error: ErrorCode) -> JoinGroupResponse {
    let protocol_name = if version >= JOIN_GROUP_NULL_PROTOCOL_SINCE { None } else { Some(StrBytes::default()) };
    message!(JoinGroupResponse {
        error_code: error.code(),
        generation_id: -1,
        protocol_name: protocol_name,
        member_id: request.member_id.clone(),
    })
}

shapes! { sync_group_request:
    SyncGroupRequest {
        group_id, generation_id, member_id, group_instance_id.since(3), protocol_type.since(5),
        protocol_name.since(5), assignments,
    }
    SyncGroupRequestAssignment { member_id, assignment }
}

impl Specified for SyncGroupRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

shapes! { heartbeat_request:
    HeartbeatRequest { group_id, generation_id, member_id, group_instance_id.since(3) }
}

impl Specified for HeartbeatRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

shapes! { leave_group_request:
    LeaveGroupRequest { group_id, member_id.until(2), members.since(3) }
    MemberIdentity { member_id, group_instance_id, reason.since(5) }
}

impl Specified for LeaveGroupRequest {
    const SPEC: Spec<Self> = Spec {
        injection: leave_group_injection,
        selection: Selection::Group(|request| &request.group_id),
        ..whole_request!(members => members)
    };
}

fn leave_group_injection(request: &LeaveGroupRequest, version: i16, error: ErrorCode) -> Option<Injection> {
    let is_member_error = matches!(error, ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId);
    if version < LEAVE_GROUP_BATCHED_SINCE || !is_member_error {
        return None;
    }
    let members = fail_each(&request.members, error, |member, code| {
        message!(leave_group_response::MemberResponse {
            member_id: member.member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            error_code: code,
        })
    });
    Some(Injection::respond(message!(LeaveGroupResponse { members: members })))
}

shapes! { consumer_group_heartbeat_request:
    ConsumerGroupHeartbeatRequest {
        group_id, member_id, member_epoch, instance_id, rack_id, rebalance_timeout_ms, subscribed_topic_names,
        subscribed_topic_regex.since(1), server_assignor, topic_partitions,
    }
    TopicPartitions { topic_id, partitions }
}

impl Specified for ConsumerGroupHeartbeatRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

shapes! { share_group_heartbeat_request:
    ShareGroupHeartbeatRequest { group_id, member_id, member_epoch, rack_id, subscribed_topic_names }
}

impl Specified for ShareGroupHeartbeatRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

shapes! { streams_group_heartbeat_request:
    StreamsGroupHeartbeatRequest {
        group_id, member_id, member_epoch, endpoint_information_epoch, instance_id, rack_id, rebalance_timeout_ms,
        topology, active_tasks, standby_tasks, warmup_tasks, process_id, user_endpoint, client_tags, task_offsets,
        task_end_offsets, shutdown_application,
    }
    CopartitionGroup { source_topics, source_topic_regex, repartition_source_topics }
    Subtopology {
        subtopology_id, source_topics, source_topic_regex, state_changelog_topics, repartition_sink_topics,
        repartition_source_topics, copartition_groups,
    }
    Topology { epoch, subtopologies }
    TaskIds { subtopology_id, partitions }
    TaskOffset { subtopology_id, partition, offset }
    Endpoint { host, port }
    TopicInfo { name, partitions, replication_factor, topic_configs }
    KeyValue { key, value }
}

impl Specified for StreamsGroupHeartbeatRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

shapes! { streams_group_topology_description_update_request:
    StreamsGroupTopologyDescriptionUpdateRequest { group_id, member_id, topology_epoch, topology_description }
    TopologyDescriptionGlobalStore { source, processor }
    TopologyDescriptionNode { name, node_type, source_topics, sink_topic, stores, successors }
    TopologyDescriptionSubtopology { subtopology_id, nodes }
    TopologyDescription { subtopologies, global_stores }
}

impl Specified for StreamsGroupTopologyDescriptionUpdateRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

impl Specified for DraftStreamsGroupHeartbeatRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}

impl Specified for StreamsGroupInitializeRequest {
    const SPEC: Spec<Self> = Spec { selection: Selection::Group(|request| &request.group_id), ..whole_request!() };
}
