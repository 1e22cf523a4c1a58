//! Tests that error responses have the error code in the right fields, for every API and version.

use super::*;
use crate::messages::StreamsGroupHeartbeatResponse;
use crate::{ApiKey, message, samples};

/// Counts the `COORDINATOR_NOT_AVAILABLE` error codes in a response. Searches the debug output, which has every field,
/// so that the count does not depend on the API specs under test.
fn error_count(response: &Response) -> usize {
    let code = ErrorCode::CoordinatorNotAvailable.code();
    format!("{response:?}").matches(&format!("error_code: {code}")).count()
}

/// The number of error codes in the error response to a sample request. Most sample requests have two items.
fn expected_error_count(api: ApiKey, version: i16) -> usize {
    let items_and_top = |items: usize, top: bool| items + usize::from(top);
    match api {
        ApiKey::Fetch if version >= 13 => 1,
        ApiKey::Fetch => items_and_top(2, version >= 7),
        ApiKey::Metadata => items_and_top(if version >= 12 { 2 } else { 1 }, version >= 13),
        ApiKey::OffsetFetch if version < 2 => 2,
        ApiKey::AddPartitionsToTxn if version < 4 => 2,
        ApiKey::FindCoordinator if version >= 4 => 2,
        ApiKey::DescribeLogDirs if version < 3 => 0,
        ApiKey::AlterPartitionReassignments => 3,
        ApiKey::ElectLeaders => items_and_top(2, version >= 1),
        ApiKey::Produce
        | ApiKey::ListOffsets
        | ApiKey::DeleteRecords
        | ApiKey::OffsetForLeaderEpoch
        | ApiKey::OffsetCommit
        | ApiKey::TxnOffsetCommit
        | ApiKey::WriteTxnMarkers
        | ApiKey::DescribeProducers
        | ApiKey::DescribeTransactions
        | ApiKey::DescribeGroups
        | ApiKey::DeleteGroups
        | ApiKey::ConsumerGroupDescribe
        | ApiKey::ShareGroupDescribe
        | ApiKey::StreamsGroupDescribe
        | ApiKey::DraftStreamsGroupDescribe
        | ApiKey::DescribeGroupsGeneric
        | ApiKey::DeleteTopics
        | ApiKey::CreateAcls
        | ApiKey::AlterReplicaLogDirs
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::WriteShareGroupState
        | ApiKey::DeleteShareGroupState
        | ApiKey::ReadShareGroupStateSummary
        | ApiKey::DeleteAcls
        | ApiKey::AlterClientQuotas
        | ApiKey::DescribeTopicPartitions => 2,
        _ => 1,
    }
}

#[test]
fn error_code_is_set_in_the_right_fields_in_every_version() {
    for (api, version) in samples::all_versions() {
        let request = samples::request(api, version);
        let response = error_response(&request, version, ErrorCode::CoordinatorNotAvailable);
        assert_eq!(response.api(), api);
        assert_eq!(error_count(&response), expected_error_count(api, version), "{api:?} v{version}: {response:?}");

        let frame = response.encode(version, 7).unwrap_or_else(|error| panic!("{api:?} v{version}: {error}"));
        let (correlation_id, decoded) = Response::decode(api, version, frame.slice(4..)).unwrap();
        assert_eq!(correlation_id, 7);
        assert_eq!(error_count(&decoded), expected_error_count(api, version), "{api:?} v{version}: {decoded:?}");
    }
}

#[test]
fn rejected_produce_has_no_offsets_and_rejected_init_has_no_producer_id() {
    let produce = samples::request(ApiKey::Produce, 9);
    let Response::Produce(response) = error_response(&produce, 9, ErrorCode::KafkaStorageError) else { panic!() };
    let partition = &response.responses[0].partition_responses[1];
    assert_eq!((partition.index, partition.base_offset, partition.log_start_offset), (1, -1, -1));

    let init = samples::request(ApiKey::InitProducerId, 4);
    let Response::InitProducerId(response) = error_response(&init, 4, ErrorCode::NotCoordinator) else { panic!() };
    assert_eq!((response.producer_id, response.producer_epoch), (-1, -1));
}

#[test]
fn partition_error_codes_are_deduplicated() {
    for (api, version) in
        [(ApiKey::Produce, 9), (ApiKey::Fetch, 12), (ApiKey::ListOffsets, 7), (ApiKey::OffsetCommit, 8)]
    {
        let request = samples::request(api, version);
        let rejected = error_response(&request, version, ErrorCode::KafkaStorageError);
        let expected = [ErrorCode::KafkaStorageError.code()];
        assert_eq!(part_errors(&rejected).into_iter().collect::<Vec<_>>(), expected, "{api:?}");
        assert!(part_errors(&error_response(&request, version, ErrorCode::None)).is_empty(), "{api:?}");
    }
}

#[test]
fn error_names_include_topic_config_and_matching_acl_errors() {
    use crate::messages::{CreateTopicsResponse, DeleteAclsResponse, create_topics_response, delete_acls_response};
    let topic = message!(create_topics_response::CreatableTopicResult {
        topic_config_error_code: ErrorCode::TopicAuthorizationFailed.code()
    });
    let created = message!(CreateTopicsResponse { topics: vec![topic] }).into();
    assert_eq!(error_names(&created).collect::<Vec<_>>(), ["TOPIC_AUTHORIZATION_FAILED"]);
    let acl = message!(delete_acls_response::DeleteAclsMatchingAcl { error_code: ErrorCode::InvalidRequest.code() });
    let filter = message!(delete_acls_response::DeleteAclsFilterResult {
        error_code: ErrorCode::ClusterAuthorizationFailed.code(),
        matching_acls: vec![acl]
    });
    let deleted = message!(DeleteAclsResponse { filter_results: vec![filter] }).into();
    assert_eq!(error_names(&deleted).collect::<Vec<_>>(), ["CLUSTER_AUTHORIZATION_FAILED", "INVALID_REQUEST"]);
}

#[test]
fn error_message_encodes_in_every_version() {
    for (api, version) in samples::all_versions() {
        let mut response = error_response(&samples::request(api, version), version, ErrorCode::InvalidRequest);
        set_error_message(&mut response, "why");
        response.encode(version, 1).unwrap_or_else(|error| panic!("{api:?} v{version}: {error}"));
    }
}

#[test]
fn top_level_error_is_extracted() {
    let heartbeat = samples::request(ApiKey::StreamsGroupHeartbeat, 1);
    let response = error_response(&heartbeat, 1, ErrorCode::NotCoordinator);
    assert_eq!(top_level_error(&response), ErrorCode::NotCoordinator.code());
    assert_eq!(top_level_error(&StreamsGroupHeartbeatResponse::default().into()), 0);
}
