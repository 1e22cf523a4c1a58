//! Tests of the tools against mock brokers that return responses Streamkeeper never sends.

use std::net::TcpStream;

use streamkeeper::protocol::errors::error_response;
use streamkeeper::protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use streamkeeper::protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup, DescribeShareGroupOffsetsResponsePartition,
    DescribeShareGroupOffsetsResponseTopic,
};
use streamkeeper::protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DescribeGroupsResponse,
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, ListOffsetsResponse,
    ShareGroupDescribeRequest, ShareGroupDescribeResponse, describe_groups_response, list_offsets_response,
    share_group_describe_response,
};
use streamkeeper::protocol::{ApiKey, Request, Response, StrBytes, message};
use streamkeeper::types::ErrorCode;

use super::call;
use crate::support::mock_brokers::{MockCluster, MockSpec};

const FAILURE_PREFIX: &str = "Error: Executing consumer group command failed due to org.apache.kafka.common.errors.";
/// The mock broker's newest API versions. It supports both `DescribeGroupsGeneric` and the classic `DescribeGroups`.
const NEWEST_APIS: &[(ApiKey, i16)] = &[
    (ApiKey::FindCoordinator, 6),
    (ApiKey::DescribeGroups, 6),
    (ApiKey::DescribeGroupsGeneric, 0),
    (ApiKey::OffsetFetch, 9),
    (ApiKey::ListOffsets, 7),
    (ApiKey::DeleteGroups, 2),
];

/// A `ListOffsets` response in which the two partitions of `t` end at offsets 9 and 4.
fn end_offsets() -> Response {
    use list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
    let partition = |(index, end)| message!(ListOffsetsPartitionResponse { partition_index: index, offset: end });
    let topic = message!(ListOffsetsTopicResponse {
        name: "t".into(),
        partitions: [(0, 9), (1, 4)].into_iter().map(partition).collect(),
    });
    message!(ListOffsetsResponse { topics: vec![topic] }).into()
}

/// Starts a mock broker that fails every request except `ListOffsets` with `code`.
async fn failing_broker(code: ErrorCode) -> MockCluster {
    let spec = MockSpec::new(NEWEST_APIS, move |request, version, _| match request {
        Request::ListOffsets(_) => Some(end_offsets()),
        request => Some(error_response(request, version, code)),
    });
    spec.start().await
}

fn run_tool(brokers: &MockCluster, line: &str) -> String {
    call(&format!("{line} --timeout 1000 --bootstrap-server {}", brokers.address))
}

#[tokio::test(flavor = "multi_thread")]
async fn group_error_fails_an_export_without_output() {
    for (code, expected) in [
        (
            ErrorCode::GroupAuthorizationFailed,
            "GroupAuthorizationException: Not authorized to access group: Group authorization failed.",
        ),
        (ErrorCode::InvalidGroupId, "InvalidGroupIdException: group 'g': INVALID_GROUP_ID"),
        (ErrorCode::InvalidRequest, "InvalidRequestException: group 'g': INVALID_REQUEST"),
        (ErrorCode::NotCoordinator, "TimeoutException: gave up after 1s: group 'g': NOT_COORDINATOR"),
        (
            ErrorCode::CoordinatorNotAvailable,
            "TimeoutException: gave up after 1s: group 'g': COORDINATOR_NOT_AVAILABLE",
        ),
        (
            ErrorCode::CoordinatorLoadInProgress,
            "TimeoutException: gave up after 1s: group 'g': COORDINATOR_LOAD_IN_PROGRESS",
        ),
    ] {
        let broker = failing_broker(code).await;
        let tools = [("consumer", "topic"), ("share", "topic"), ("streams", "input-topic")];
        // Retriable errors take a full second to time out, so test them with one tool only.
        let count = if expected.starts_with("TimeoutException") { 1 } else { tools.len() };
        for (kind, topic) in tools.into_iter().take(count) {
            let export = format!("kafka-{kind}-groups --export-offsets --group g --{topic} t --to-latest");
            let failure_prefix = FAILURE_PREFIX.replace("consumer", kind);
            assert_eq!(run_tool(&broker, &export), format!("err|\nerr| {failure_prefix}{expected}\nexit code 1"));
        }
    }
    // Offsets can be exported for a group that does not exist yet.
    let broker = failing_broker(ErrorCode::GroupIdNotFound).await;
    let printed = run_tool(&broker, "kafka-consumer-groups --export-offsets --group g --topic t --to-latest");
    assert_eq!(printed, "out| t,0,9\nout| t,1,4\nout|\nexit code 0");
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_lists_the_partitions_whose_offsets_are_rejected() {
    let newest = [NEWEST_APIS, &[(ApiKey::OffsetCommit, 8)]].concat();
    for (code, expected) in [
        (ErrorCode::UnknownMemberId, "The coordinator is not aware of this member."),
        (ErrorCode::TopicAuthorizationFailed, "Topic authorization failed."),
    ] {
        let broker = MockSpec::new(&newest, move |request, version, _| match request {
            Request::ListOffsets(_) => Some(end_offsets()),
            Request::OffsetCommit(_) => Some(error_response(request, version, code)),
            request => Some(error_response(request, version, ErrorCode::GroupIdNotFound)),
        });
        let broker = broker.start().await;
        assert_eq!(
            run_tool(&broker, "kafka-consumer-groups --reset-offsets --group g --topic t --to-latest --execute"),
            format!(
                "out|\nout| Error: Executing consumer group command failed due to {expected} Failed altering group offsets for \
                 the following partitions: [t-0, t-1]\nexit code 1"
            )
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delete_reports_the_error_of_each_group() {
    let broker = failing_broker(ErrorCode::GroupAuthorizationFailed).await;
    let expected = "org.apache.kafka.common.errors.GroupAuthorizationException: Not authorized to access group: Group \
                authorization failed.";
    assert_eq!(
        run_tool(&broker, "kafka-consumer-groups --delete --group a --group b"),
        format!(
            "out|\nout| Error: Deletion of some consumer groups failed:\n\
             out| * Group 'a' could not be deleted due to: {expected}\n\
             out| * Group 'b' could not be deleted due to: {expected}\nexit code 1"
        )
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn error_names_an_unreachable_broker() {
    let refused = TcpStream::connect("127.0.0.1:1").expect_err("nothing listens on this port");
    let output = call("kafka-consumer-groups --list --timeout 200 --bootstrap-server 127.0.0.1:1");
    if cfg!(windows) {
        // Windows takes two seconds to refuse a connection, so the attempts time out instead.
        assert!(output.contains("gave up after 200ms: broker 127.0.0.1:1: "), "{output}");
        assert!(output.contains("err| broker 127.0.0.1:1: ") && output.ends_with("exit code 1"), "{output}");
        return;
    }
    assert_eq!(
        output,
        format!(
            "out|\nout| {FAILURE_PREFIX}TimeoutException: gave up after 200ms: broker 127.0.0.1:1: connection error: {refused}\n\
             err| broker 127.0.0.1:1: connection error: {refused}; retrying for 200ms\n\
             exit code 1"
        )
    );
}

/// A `DescribeGroups` response in which every group is an empty classic group.
fn empty_classic_groups(ids: &[StrBytes]) -> Response {
    use describe_groups_response::DescribedGroup;
    let group = |id: &StrBytes| message!(DescribedGroup { group_id: id.clone(), group_state: "Empty".into() });
    message!(DescribeGroupsResponse { groups: ids.iter().map(group).collect() }).into()
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_falls_back_to_type_specific_apis() {
    let old_apis: Vec<_> =
        NEWEST_APIS.iter().copied().filter(|(api, _)| *api != ApiKey::DescribeGroupsGeneric).collect();
    let broker = MockSpec::new(&old_apis, |request, _, _| match request {
        Request::DescribeGroups(request) => Some(empty_classic_groups(&request.groups)),
        _ => Some(end_offsets()),
    });
    let broker = broker.start().await;
    let printed = run_tool(&broker, "kafka-consumer-groups --export-offsets --group g --topic t:1 --to-latest");
    assert_eq!(printed, "out| t,1,4\nout|\nexit code 0");
    let printed = run_tool(&broker, "kafka-share-groups --export-offsets --group g --topic t --to-latest");
    let expected = "GroupIdNotFoundException: Group g is not a share group. It is a classic group.";
    assert_eq!(printed, format!("err|\nerr| {}{expected}\nexit code 1", FAILURE_PREFIX.replace("consumer", "share")));
}

#[tokio::test(flavor = "multi_thread")]
async fn error_names_the_api_that_the_broker_lacks() {
    let broker = failing_broker(ErrorCode::GroupIdNotFound).await;
    let printed = run_tool(&broker, "kafka-share-groups --export-offsets --group g --all-topics --to-current");
    let expected = "UnsupportedVersionException: DescribeShareGroupOffsets: the broker does not support it";
    assert_eq!(printed, format!("err|\nerr| {}{expected}\nexit code 1", FAILURE_PREFIX.replace("consumer", "share")));
}

#[tokio::test(flavor = "multi_thread")]
async fn all_topics_of_a_share_group_includes_unread_partitions() {
    use share_group_describe_response::DescribedGroup;
    let newest = [(ApiKey::FindCoordinator, 6), (ApiKey::ListOffsets, 7)];
    let partition = |index, start| {
        message!(DescribeShareGroupOffsetsResponsePartition { partition_index: index, start_offset: start })
    };
    let topic = message!(DescribeShareGroupOffsetsResponseTopic {
        topic_name: "t".into(),
        partitions: vec![partition(0, 3), partition(1, -1)],
    });
    let offsets = message!(DescribeShareGroupOffsetsResponseGroup { group_id: "g".into(), topics: vec![topic] });
    let group = message!(DescribedGroup { group_id: "g".into(), group_state: "Empty".into() });
    let altered_partition = |index| message!(AlterShareGroupOffsetsResponsePartition { partition_index: index });
    let altered_topic = message!(AlterShareGroupOffsetsResponseTopic {
        topic_name: "t".into(),
        partitions: vec![altered_partition(0), altered_partition(1)]
    });
    let broker = MockSpec::new(&newest, |_, _, _| Some(end_offsets()))
        .fixed::<ShareGroupDescribeRequest>(&message!(ShareGroupDescribeResponse { groups: vec![group] }))
        .fixed::<DescribeShareGroupOffsetsRequest>(&message!(DescribeShareGroupOffsetsResponse {
            groups: vec![offsets]
        }))
        .fixed::<AlterShareGroupOffsetsRequest>(&message!(AlterShareGroupOffsetsResponse {
            responses: vec![altered_topic]
        }));
    let broker = broker.start().await;
    let warning = "err| WARN No offset is committed for topic partition t-1. Value will be set to 4.\nexit code 0";
    let table = "out|\n\
                 out| GROUP           TOPIC           PARTITION  NEW-OFFSET\n\
                 out| g               t               0          3\n\
                 out| g               t               1          4\n";
    let all_topics = "--group g --all-topics";
    for (action, printed) in [
        ("--export-offsets --to-current", format!("out| t,0,3\nout| t,1,4\nout|\n{warning}")),
        ("--reset-offsets --to-current --dry-run", format!("{table}{warning}")),
        ("--reset-offsets --to-current --execute", format!("{table}{warning}")),
        (
            "--export-offsets --shift-by 1",
            "err| Cannot shift offset for partition t-1 since there is no current committed offset\nexit code 1".into(),
        ),
        (
            "--describe --offsets --verbose",
            "out|\n\
             out| GROUP           TOPIC           PARTITION  LEADER-EPOCH  START-OFFSET  LAG\n\
             out| g               t               0          0             3             -\n\
             out| g               t               1          -             -             -\n\
             exit code 0"
                .into(),
        ),
    ] {
        let scope = if action.starts_with("--describe") { "--group g" } else { all_topics };
        assert_eq!(run_tool(&broker, &format!("kafka-share-groups {action} {scope}")), printed, "{action}");
    }
}
