//! The admin client against mock brokers that behave as Streamkeeper never does: old versions, moved coordinators and
//! leaders, loading coordinators and dropped connections.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper::client::admin::{
    Admin, AdminOptions, CommittedOffset, DescribeGroupsOptions, GroupState, GroupType, Isolation, ListGroupsOptions,
    OffsetSpec, Partitions, TopicPartition, all,
};
use streamkeeper::protocol::errors::error_response;
use streamkeeper::protocol::messages::describe_groups_generic::DescribedGroup;
use streamkeeper::protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use streamkeeper::protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, DeleteGroupsResponse, DescribeGroupsGenericResponse,
    DescribeGroupsResponse, ListGroupsResponse, ListOffsetsResponse, OffsetFetchResponse, ShareGroupDescribeRequest,
    ShareGroupDescribeResponse, consumer_group_describe_response, delete_groups_response, describe_groups_response,
    list_offsets_response, share_group_describe_response,
};
use streamkeeper::protocol::{ApiKey, Exchange, Request, Response, StrBytes, message};
use streamkeeper::types::ErrorCode;

use crate::support::mock_brokers::{MockCluster, MockSpec};

async fn admin(brokers: &MockCluster, timeout_ms: u64) -> Admin {
    let timeout = Duration::from_millis(timeout_ms);
    let options = AdminOptions { timeout, retry_backoff: Duration::from_millis(1), ..Default::default() };
    // Nothing listens at the first address.
    Admin::connect(&[format!("127.0.0.1:1, {}", brokers.address)], options).await.expect("the client connects")
}

/// A `DeleteGroups` response with the same error code for all groups.
fn delete_response(request: &Request, code: ErrorCode) -> Response {
    use delete_groups_response::DeletableGroupResult;
    let Request::DeleteGroups(request) = request else { panic!("{request:?}") };
    let result = |id: &StrBytes| message!(DeletableGroupResult { group_id: id.clone(), error_code: code.code() });
    message!(DeleteGroupsResponse { results: request.groups_names.iter().map(result).collect() }).into()
}

const DELETE_APIS: &[(ApiKey, i16)] = &[(ApiKey::FindCoordinator, 6), (ApiKey::DeleteGroups, 2)];

#[tokio::test]
async fn coordinator_is_looked_up_again_after_not_coordinator() {
    let broker = MockSpec::new(DELETE_APIS, |request, _, attempt| {
        Some(delete_response(request, if attempt == 0 { ErrorCode::NotCoordinator } else { ErrorCode::None }))
    });
    let broker = broker.start().await;
    let deleted = admin(&broker, 10_000).await.delete_groups(&["a", "b"]).await.unwrap();
    assert!(deleted["a"].is_ok() && deleted["b"].is_ok(), "{deleted:?}");
    assert_eq!(broker.versions(ApiKey::FindCoordinator.code()), [6, 6], "each lookup has both groups");
    assert_eq!(broker.versions(ApiKey::DeleteGroups.code()), [2, 2]);
}

#[tokio::test]
async fn loading_coordinator_is_retried_until_the_timeout_and_the_last_error_is_reported() {
    let broker = MockSpec::new(DELETE_APIS, |request, _, _| {
        Some(delete_response(request, ErrorCode::CoordinatorLoadInProgress))
    })
    .start()
    .await;
    let deleted = admin(&broker, 1_000).await.delete_groups(&["a"]).await.unwrap();
    let error = deleted["a"].as_ref().unwrap_err();
    assert_eq!(error.to_string(), "gave up after 1s: group 'a': COORDINATOR_LOAD_IN_PROGRESS");
    assert_eq!(error.code(), Some(ErrorCode::CoordinatorLoadInProgress));
    assert!(broker.versions(ApiKey::DeleteGroups.code()).len() > 2);
}

#[tokio::test]
async fn group_missing_from_the_response_fails_without_a_retry() {
    let broker = MockSpec::new(DELETE_APIS, |_, _, _| Some(DeleteGroupsResponse::default().into())).start().await;
    let deleted = admin(&broker, 10_000).await.delete_groups(&["a"]).await.unwrap();
    assert_eq!(deleted["a"].as_ref().unwrap_err().to_string(), "group 'a': missing from the broker's response");
}

#[tokio::test]
async fn client_reconnects_after_a_dropped_connection() {
    let broker = MockSpec::new(&[(ApiKey::ListGroups, 4)], |_, _, attempt| {
        if attempt == 0 {
            return None;
        }
        Some(ListGroupsResponse::default().into())
    });
    let broker = broker.start().await;
    let mut client = admin(&broker, 10_000).await;
    assert_eq!(client.list_groups(&ListGroupsOptions::default()).await.unwrap(), []);
    assert_eq!(broker.versions(ApiKey::ListGroups.code()), [4, 4]);
    let share_only = ListGroupsOptions { types: [GroupType::Share].into(), ..Default::default() };
    let error = client.list_groups(&share_only).await.unwrap_err();
    assert_eq!(error.to_string(), "ListGroups: the broker does not support it", "the type filter needs v5");
}

const OLD_BROKER_APIS: &[(ApiKey, i16)] =
    &[(ApiKey::FindCoordinator, 3), (ApiKey::DescribeGroups, 5), (ApiKey::OffsetFetch, 7), (ApiKey::ListOffsets, 5)];

#[tokio::test]
async fn old_broker_gets_one_request_per_group() {
    let broker = MockSpec::new(OLD_BROKER_APIS, |request, _, _| {
        let Request::OffsetFetch(request) = request else { panic!("{request:?}") };
        let offset = if &*request.group_id == "a" { 3 } else { -1 };
        let partition = message!(OffsetFetchResponsePartition { committed_offset: offset, committed_leader_epoch: 1 });
        let topic = message!(OffsetFetchResponseTopic { name: "t".into(), partitions: vec![partition] });
        Some(message!(OffsetFetchResponse { topics: vec![topic] }).into())
    });
    let broker = broker.start().await;
    let mut client = admin(&broker, 10_000).await;
    let committed = all(client.committed_offsets(&["a", "b"], None).await.unwrap()).unwrap();
    let offset = CommittedOffset { offset: 3, leader_epoch: Some(1), metadata: String::new() };
    assert_eq!(committed["a"], BTreeMap::from([(TopicPartition::new("t", 0), offset)]));
    assert_eq!(committed["b"], BTreeMap::new());
    assert_eq!(broker.versions(ApiKey::FindCoordinator.code()), [3, 3]);
    assert_eq!(broker.versions(ApiKey::OffsetFetch.code()), [7, 7]);
}

#[tokio::test]
async fn old_broker_is_asked_with_describe_groups_for_every_group() {
    let broker = MockSpec::new(OLD_BROKER_APIS, |request, _, _| {
        use describe_groups_response::{DescribedGroup, DescribedGroupMember};
        let Request::DescribeGroups(request) = request else { panic!("{request:?}") };
        let assignment = b"\x00\x00\x00\x00\x00\x01\x00\x02in\x00\x00\x00\x01\x00\x00\x00\x04\xff\xff\xff\xff";
        let group = |id: &StrBytes| {
            if &**id != "there" {
                return message!(DescribedGroup { group_id: id.clone(), group_state: "Dead".into() });
            }
            message!(DescribedGroup {
                group_id: id.clone(),
                group_state: "Stable".into(),
                protocol_type: "consumer".into(),
                protocol_data: "range".into(),
                members: vec![message!(DescribedGroupMember { member_assignment: Bytes::from_static(assignment) })],
            })
        };
        Some(message!(DescribeGroupsResponse { groups: request.groups.iter().map(group).collect() }).into())
    });
    let broker = broker.start().await;
    let options = DescribeGroupsOptions { include_authorized_operations: true, ..Default::default() };
    let details = admin(&broker, 10_000).await.describe_groups_in_detail(&["there", "gone"], &options).await.unwrap();
    let existing = details["there"].as_ref().unwrap();
    assert_eq!((existing.group.state, existing.assignor.as_str()), (GroupState::Stable, "range"));
    assert_eq!(existing.members[0].assignment, Partitions::from([("in".to_owned(), vec![4])]));
    assert_eq!(details["gone"].as_ref().unwrap_err().to_string(), "group 'gone': GROUP_ID_NOT_FOUND");
}

#[tokio::test]
async fn moved_leader_is_looked_up_again_and_an_omitted_partition_fails() {
    let broker = MockSpec::new(OLD_BROKER_APIS, |request, _, attempt| {
        use list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
        let Request::ListOffsets(_) = request else { panic!("{request:?}") };
        let code = if attempt == 0 { ErrorCode::NotLeaderOrFollower } else { ErrorCode::None };
        let partition = message!(ListOffsetsPartitionResponse { error_code: code.code(), offset: 4 });
        let topic = message!(ListOffsetsTopicResponse { name: "t".into(), partitions: vec![partition] });
        Some(message!(ListOffsetsResponse { topics: vec![topic] }).into())
    });
    let broker = broker.start().await;
    let [present, omitted, unknown] = [0, 1, 2].map(|index| TopicPartition::new("t", index));
    let specs = [&present, &omitted, &unknown].map(|partition| (partition.clone(), OffsetSpec::Latest));
    let mut client = admin(&broker, 10_000).await;
    let listed = client.list_offsets(&BTreeMap::from(specs), Isolation::default()).await.unwrap();
    assert_eq!(listed[&present].as_ref().unwrap().offset, 4);
    let error = |partition| listed[partition].as_ref().unwrap_err().to_string();
    assert_eq!(error(&omitted), "partition t-1: missing from the broker's response");
    assert_eq!(error(&unknown), "partition t-2: UNKNOWN_TOPIC_OR_PARTITION");
    assert_eq!(broker.versions(ApiKey::ListOffsets.code()), [5, 5]);

    let max_timestamp_specs = BTreeMap::from([(present, OffsetSpec::MaxTimestamp)]);
    let error = client.list_offsets(&max_timestamp_specs, Isolation::default()).await.unwrap_err();
    assert_eq!(error.to_string(), "ListOffsets: the broker does not support it", "MaxTimestamp needs v7");
}

#[tokio::test]
async fn describe_in_detail_falls_back_if_the_generic_api_is_not_authorized() {
    const NEWEST_APIS: &[(ApiKey, i16)] =
        &[(ApiKey::FindCoordinator, 6), (ApiKey::DescribeGroups, 6), (ApiKey::DescribeGroupsGeneric, 0)];
    let broker = MockSpec::new(NEWEST_APIS, |request, version, _| {
        let forbidden = ErrorCode::GroupAuthorizationFailed;
        let Request::DescribeGroups(request) = request else {
            return Some(error_response(request, version, forbidden));
        };
        let group = |id: &StrBytes| {
            message!(describe_groups_response::DescribedGroup { group_id: id.clone(), group_state: "Empty".into() })
        };
        Some(message!(DescribeGroupsResponse { groups: request.groups.iter().map(group).collect() }).into())
    });
    let broker = broker.start().await;
    let mut client = admin(&broker, 10_000).await;
    let options = DescribeGroupsOptions::default();
    let error = client.describe_groups(&["a"], &options).await.unwrap()["a"].as_ref().unwrap_err().to_string();
    assert_eq!(error, "group 'a': GROUP_AUTHORIZATION_FAILED");
    let details = client.describe_groups_in_detail(&["a"], &options).await.unwrap();
    assert_eq!(details["a"].as_ref().unwrap().group.state, GroupState::Empty);
}

#[tokio::test]
async fn coordinators_get_one_request_each_concurrently() {
    const NEWEST_APIS: &[(ApiKey, i16)] =
        &[(ApiKey::FindCoordinator, 6), (ApiKey::ListGroups, 5), (ApiKey::DescribeGroupsGeneric, 0)];
    for api in [ApiKey::DescribeGroupsGeneric, ApiKey::ListGroups] {
        let brokers = MockSpec::new(NEWEST_APIS, |request, _, _| {
            let Request::DescribeGroupsGeneric(request) = request else {
                return Some(ListGroupsResponse::default().into());
            };
            let group = |id: &StrBytes| message!(DescribedGroup { group_id: id.clone(), group_type: "share".into() });
            Some(
                message!(DescribeGroupsGenericResponse { groups: request.group_ids.iter().map(group).collect() })
                    .into(),
            )
        });
        let brokers = brokers.with_barrier(api).start_several(3).await;
        let mut client = admin(&brokers, 10_000).await;
        if api == ApiKey::ListGroups {
            assert_eq!(client.list_groups(&ListGroupsOptions::default()).await.unwrap(), []);
        } else {
            let ids = ["a1", "a2", "a3", "b1", "b2", "c1"];
            let described =
                all(client.describe_groups(&ids, &DescribeGroupsOptions::default()).await.unwrap()).unwrap();
            assert_eq!(described.len(), ids.len());
            assert_eq!(brokers.versions(ApiKey::FindCoordinator.code()), [6]);
        }
        assert_eq!(brokers.versions(api.code()).len(), 3);
    }
}

#[tokio::test]
async fn without_the_generic_api_each_describe_api_gets_one_request_for_all_groups() {
    const NEWEST_APIS: &[(ApiKey, i16)] =
        &[(ApiKey::FindCoordinator, 6), (ApiKey::DescribeGroups, 6), (ApiKey::StreamsGroupDescribe, 1)];
    let not_found = ErrorCode::GroupIdNotFound;
    let ids = ["a", "b", "c"];
    let consumer = |id: &&str| {
        use consumer_group_describe_response::DescribedGroup;
        message!(DescribedGroup { group_id: (*id).into(), error_code: not_found.code() })
    };
    let share = |id: &&str| {
        use share_group_describe_response::DescribedGroup;
        let code = if *id == "b" { ErrorCode::None } else { not_found };
        message!(DescribedGroup { group_id: (*id).into(), error_code: code.code() })
    };
    let broker =
        MockSpec::new(NEWEST_APIS, move |request, version, _| Some(error_response(request, version, not_found)))
            .fixed::<ConsumerGroupDescribeRequest>(&message!(ConsumerGroupDescribeResponse {
                groups: ids.iter().map(consumer).collect()
            }))
            .fixed::<ShareGroupDescribeRequest>(&message!(ShareGroupDescribeResponse {
                groups: ids.iter().map(share).collect()
            }));
    let broker = broker.start().await;
    let mut client = admin(&broker, 10_000).await;
    let details = client.describe_groups_in_detail(&ids, &DescribeGroupsOptions::default()).await.unwrap();
    assert_eq!(details["b"].as_ref().unwrap().group.group_type, GroupType::Share);
    assert!(details["a"].as_ref().unwrap_err().is_group_not_found());
    let fixed_response_keys = [ConsumerGroupDescribeRequest::KEY, ShareGroupDescribeRequest::KEY];
    let other_keys = [ApiKey::FindCoordinator, ApiKey::StreamsGroupDescribe, ApiKey::DescribeGroups].map(ApiKey::code);
    for key in fixed_response_keys.into_iter().chain(other_keys) {
        assert_eq!(broker.versions(key).len(), 1, "API {key}");
    }
}

#[tokio::test]
async fn group_repeated_in_a_response_exists_if_any_entry_has_no_error() {
    use consumer_group_describe_response::DescribedGroup;
    let group =
        |(id, code): (&str, ErrorCode)| message!(DescribedGroup { group_id: id.into(), error_code: code.code() });
    let not_found = ErrorCode::GroupIdNotFound;
    let groups = [("a", not_found), ("a", ErrorCode::None), ("a", not_found), ("b", ErrorCode::None), ("b", not_found)];
    let broker = MockSpec::new(&[(ApiKey::FindCoordinator, 6)], |_, _, _| None).fixed::<ConsumerGroupDescribeRequest>(
        &message!(ConsumerGroupDescribeResponse { groups: groups.into_iter().map(group).collect() }),
    );
    let broker = broker.start().await;
    let options = DescribeGroupsOptions::default();
    let described = admin(&broker, 10_000).await.describe_groups_in_detail(&["a", "b"], &options).await;
    assert_eq!(all(described.unwrap()).unwrap().len(), 2);
}
