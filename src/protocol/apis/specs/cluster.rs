//! The specs of the APIs for the cluster: its versions, nodes, quorum, replicas and log directories.

use streamkeeper_base::types::ErrorCode;

use super::injection::is_topic_error;
use super::lists::{List, entry_bytes, fail_each, partition_list, whole_request};
use super::{Injection, Selection, Spec, Specified};
use crate::messages::{
    AddRaftVoterRequest, AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
    ApiVersionsRequest, ApiVersionsResponse, DescribeClusterRequest, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeQuorumRequest, ElectLeadersRequest, ElectLeadersResponse, ListPartitionReassignmentsRequest,
    RemoveRaftVoterRequest, UnregisterBrokerRequest, UnregisterControllerRequest, UpdateFeaturesRequest,
    alter_partition_reassignments_response, alter_replica_log_dirs_response, api_versions_response,
    elect_leaders_response,
};
use crate::normalize::{check_topics, merge_topics, respond_to_each};
use crate::shape::shapes;
use crate::{ApiKey, Response, message};

/// The first `DescribeLogDirs` version with a top-level error code.
const DESCRIBE_LOG_DIRS_TOP_LEVEL_SINCE: i16 = 3;
/// The first `ElectLeaders` version with a top-level error code.
const ELECT_LEADERS_TOP_LEVEL_SINCE: i16 = 1;

shapes! { api_versions_request:
    ApiVersionsRequest {
        client_software_name.since(3), client_software_version.since(3), cluster_id.since(5), node_id.since(5),
    }
}

impl Specified for ApiVersionsRequest {
    const SPEC: Spec<Self> = Spec {
        injection: |_, version, error| {
            (error == ErrorCode::UnsupportedVersion).then(|| Injection::respond(older_broker_response(version)))
        },
        ..whole_request!()
    };
}

/// The response of a broker whose latest `ApiVersions` version is one lower than the client's.
fn older_broker_response(version: i16) -> ApiVersionsResponse {
    let supported = message!(api_versions_response::ApiVersion {
        api_key: ApiKey::ApiVersions.code(),
        max_version: (version - 1).max(0),
    });
    message!(ApiVersionsResponse { error_code: ErrorCode::UnsupportedVersion.code(), api_keys: vec![supported] })
}

shapes! { update_features_request:
    UpdateFeaturesRequest { timeout_ms, feature_updates, validate_only.since(1) }
    FeatureUpdateKey { feature, max_version_level, allow_downgrade.until(0), upgrade_type.since(1) }
}

impl Specified for UpdateFeaturesRequest {
    const SPEC: Spec<Self> = whole_request!(feature_updates => results);
}

shapes! { describe_cluster_request:
    DescribeClusterRequest {
        include_cluster_authorized_operations, endpoint_type.since(1), include_fenced_brokers.since(2),
    }
}

impl Specified for DescribeClusterRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { unregister_broker_request:
    UnregisterBrokerRequest { broker_id }
}

impl Specified for UnregisterBrokerRequest {
    const SPEC: Spec<Self> = whole_request!();
}

impl Specified for UnregisterControllerRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { add_raft_voter_request:
    AddRaftVoterRequest {
        cluster_id, timeout_ms, voter_id, voter_directory_id, listeners, ack_when_committed.since(1),
    }
    Listener { name, host, port }
}

impl Specified for AddRaftVoterRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { remove_raft_voter_request:
    RemoveRaftVoterRequest { cluster_id, voter_id, voter_directory_id }
}

impl Specified for RemoveRaftVoterRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_quorum_request:
    DescribeQuorumRequest { topics }
    PartitionData { partition_index }
    TopicData { topic_name, partitions }
}

impl Specified for DescribeQuorumRequest {
    const SPEC: Spec<Self> = Spec {
        injection: |_, _, error| {
            let is_partition_error =
                matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::UnknownTopicOrPartition);
            is_partition_error.then_some(Injection::Amend(amend_quorum))
        },
        ..whole_request!(topics => topics, topics.partitions => topics.partitions)
    };
}

fn amend_quorum(response: &mut Response, error: ErrorCode) {
    let Response::DescribeQuorum(response) = response else { return };
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        partition.error_code = error.code();
        partition.error_message = None;
    }
}

shapes! { elect_leaders_request:
    ElectLeadersRequest { election_type.since(1), topic_partitions, timeout_ms }
    TopicPartitions { topic, partitions }
}

impl Specified for ElectLeadersRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |request, version, error| {
            let mut response = failed_elections(request, error);
            if version >= ELECT_LEADERS_TOP_LEVEL_SINCE {
                response.error_code = error.code();
            }
            response
        },
        entry_bytes: entry_bytes! {
            topic_partitions => replica_election_results,
            topic_partitions.partitions => replica_election_results.partition_result,
        },
        normalize: |request| {
            let Some(topics) = &mut request.topic_partitions else { return Ok(()) };
            merge_topics!(&mut *topics, topic, partitions, |index| *index);
            check_topics!(topics.iter(), topic, partitions)
        },
        injection: |request, _, error| {
            let is_partition_error = is_topic_error(error) || is_election_error(error);
            is_partition_error.then(|| Injection::respond(failed_elections(request, error)))
        },
        selection: Selection::None,
    };
}

fn is_election_error(error: ErrorCode) -> bool {
    use ErrorCode::{ElectionNotNeeded, EligibleLeadersNotAvailable, PreferredLeaderNotAvailable};
    matches!(error, ElectionNotNeeded | PreferredLeaderNotAvailable | EligibleLeadersNotAvailable)
}

fn failed_elections(request: &ElectLeadersRequest, error: ErrorCode) -> ElectLeadersResponse {
    use elect_leaders_response::{PartitionResult, ReplicaElectionResult};
    let results = request.topic_partitions.items().iter().map(|topic| {
        let partitions = fail_each(&topic.partitions, error, |index, code| {
            message!(PartitionResult { partition_id: *index, error_code: code })
        });
        message!(ReplicaElectionResult { topic: topic.topic.clone(), partition_result: partitions })
    });
    message!(ElectLeadersResponse { replica_election_results: results.collect() })
}

shapes! { alter_partition_reassignments_request:
    AlterPartitionReassignmentsRequest { timeout_ms, allow_replication_factor_change.since(1), topics }
    ReassignablePartition { partition_index, replicas }
    ReassignableTopic { name, partitions }
}

impl Specified for AlterPartitionReassignmentsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |request, version, error| {
            let mut response = REASSIGNMENTS.error_response(request, version, error);
            response.error_code = error.code();
            response
        },
        injection: |request, version, error| {
            let is_partition_error = is_topic_error(error) || is_reassignment_error(error);
            is_partition_error.then(|| Injection::respond(REASSIGNMENTS.error_response(request, version, error)))
        },
        ..REASSIGNMENTS
    };
}

const REASSIGNMENTS: Spec<AlterPartitionReassignmentsRequest> = partition_list! {
    topics.partitions => responses.partitions,
    topic: alter_partition_reassignments_response::ReassignableTopicResponse, name [name], id [],
    failed: |partition, code| message!(alter_partition_reassignments_response::ReassignablePartitionResponse {
        partition_index: partition.partition_index,
        error_code: code,
    }),
    duplicates: respond_to_each,
    select_by: [],
};

fn is_reassignment_error(error: ErrorCode) -> bool {
    use ErrorCode::{InvalidReplicaAssignment, InvalidReplicationFactor, NoReassignmentInProgress};
    matches!(error, InvalidReplicaAssignment | InvalidReplicationFactor | NoReassignmentInProgress)
}

shapes! { list_partition_reassignments_request:
    ListPartitionReassignmentsRequest { timeout_ms, topics }
    ListPartitionReassignmentsTopics { name, partition_indexes }
}

impl Specified for ListPartitionReassignmentsRequest {
    const SPEC: Spec<Self> = whole_request!();
}

shapes! { describe_log_dirs_request:
    DescribeLogDirsRequest { topics }
    DescribableLogDirTopic { topic, partitions }
}

impl Specified for DescribeLogDirsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: |_, version, error| {
            let error_code = if version >= DESCRIBE_LOG_DIRS_TOP_LEVEL_SINCE { error.code() } else { 0 };
            message!(DescribeLogDirsResponse { error_code: error_code })
        },
        injection: |_, version, error| is_log_dir_error(version, error).then_some(Injection::Amend(amend_log_dirs)),
        ..whole_request!()
    };
}

/// Whether `DescribeLogDirs` reports `error` on each log directory. Versions without a top-level error code report
/// every error there, except an authorization failure, which gets an empty list.
fn is_log_dir_error(version: i16, error: ErrorCode) -> bool {
    if version >= DESCRIBE_LOG_DIRS_TOP_LEVEL_SINCE {
        error == ErrorCode::KafkaStorageError
    } else {
        error != ErrorCode::ClusterAuthorizationFailed
    }
}

fn amend_log_dirs(response: &mut Response, error: ErrorCode) {
    let Response::DescribeLogDirs(response) = response else { return };
    for dir in &mut response.results {
        dir.error_code = error.code();
        dir.topics = Vec::new();
        dir.total_bytes = -1;
        dir.usable_bytes = -1;
    }
}

shapes! { alter_replica_log_dirs_request:
    AlterReplicaLogDirsRequest { dirs }
    AlterReplicaLogDirTopic { name, partitions }
    AlterReplicaLogDir { path, topics }
}

impl Specified for AlterReplicaLogDirsRequest {
    const SPEC: Spec<Self> = Spec {
        error_response: alter_log_dirs_error,
        entry_bytes: entry_bytes!(dirs.topics => results, dirs.topics.partitions => results.partitions),
        // As in Kafka, each occurrence of a partition gets its own result.
        normalize: |_| Ok(()),
        injection: |_, _, _| None,
        selection: Selection::None,
    };
}

fn alter_log_dirs_error(
    request: &AlterReplicaLogDirsRequest,
    _version: i16,
    error: ErrorCode,
) -> AlterReplicaLogDirsResponse {
    use alter_replica_log_dirs_response::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult};
    let results = request.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| {
        let partitions = fail_each(&topic.partitions, error, |index, code| {
            message!(AlterReplicaLogDirPartitionResult { partition_index: *index, error_code: code })
        });
        message!(AlterReplicaLogDirTopicResult { topic_name: topic.name.clone(), partitions: partitions })
    });
    message!(AlterReplicaLogDirsResponse { results: results.collect() })
}
