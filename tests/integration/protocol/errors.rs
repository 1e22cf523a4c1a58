//! Injected errors appear at the level of the response where Kafka reports them, and all errors are counted in the
//! metrics. These tests always use an embedded server.

use std::collections::BTreeSet;

use streamkeeper::client::Client;
use streamkeeper::protocol::errors::{part_errors, top_level_error};
use streamkeeper::protocol::messages::{MetadataRequest, OffsetFetchRequest};
use streamkeeper::protocol::{ApiKey, Request, Response, message};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Fault, Server};

use crate::samples;
use crate::support::http;
use crate::support::kafka::{call, connect, create_topic};

async fn start() -> (Server, Client) {
    let settings = [("unstable.api.versions.enable".to_owned(), "true".to_owned())];
    let (config, _) = Config::from_sources(&[], &settings).expect("valid settings");
    let server =
        Server::builder().ephemeral().http("127.0.0.1:0").config(config).start().await.expect("the server starts");
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 2).await;
    (server, client)
}

async fn inject(server: &Server, client: &mut Client, request: Request, version: i16, error: ErrorCode) -> Response {
    let api = request.api();
    server.faults().add(Fault::of(api).error(error));
    client.send(request, version).await.unwrap_or_else(|failure| panic!("{api:?} v{version} {error:?}: {failure}"))
}

/// Each error code in a response with its nesting depth, 0 for the top level. The codes are parsed from the `Debug`
/// output, so the check is independent of the API table.
fn error_levels(response: &Response) -> BTreeSet<(usize, i16)> {
    let text = format!("{response:?}");
    let levels = text.match_indices("error_code: ").map(|(at, name)| {
        let depth = text[..at].matches('{').count() - text[..at].matches('}').count() - 1;
        let code = text[at + name.len()..].split([',', ' ']).next().and_then(|code| code.parse().ok());
        (depth, code.expect("a code is a number"))
    });
    levels.filter(|(_, code)| *code != 0).collect()
}

fn error_counters(server: &Server) -> Vec<String> {
    let (_, text) =
        http::get(&server.http_address().expect("an HTTP address").to_string(), "/metrics").expect("a response");
    let lines = text.lines().filter_map(|line| line.strip_prefix("streamkeeper_request_errors_total"));
    let mut lines: Vec<String> = lines.filter(|line| !line.ends_with(" 0")).map(str::to_owned).collect();
    lines.sort();
    lines
}

#[tokio::test(flavor = "multi_thread")]
async fn every_api_reports_an_injected_error_in_every_version_and_it_is_counted() {
    let (server, mut client) = start().await;
    let mut expected = Vec::new();
    for &api in ApiKey::ALL {
        // One top-level error and one partition-level error.
        for error in [ErrorCode::NotCoordinator, ErrorCode::UnknownTopicOrPartition] {
            let versions = api.served().0..=api.served().1;
            for version in versions.clone() {
                let response = inject(&server, &mut client, samples::request(api, version), version, error).await;
                let codes: BTreeSet<i16> = error_levels(&response).into_iter().map(|(_, code)| code).collect();
                assert_eq!(codes, [error.code()].into(), "{api:?} v{version}: {response:?}");
            }
            expected.push(format!("{{api=\"{}\",error=\"{}\"}} {}", api.name(), error.name(), versions.len()));
        }
    }
    expected.sort();
    assert_eq!(error_counters(&server), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_injected_error_is_at_the_level_where_kafka_reports_it() {
    use ApiKey as A;
    use ErrorCode as E;
    let (server, mut client) = start().await;
    let cases = [
        (A::OffsetFetch, 1..=1, E::NotCoordinator, 2),
        (A::OffsetFetch, 2..=7, E::NotCoordinator, 0),
        (A::OffsetFetch, 8..=10, E::StaleMemberEpoch, 1),
        (A::OffsetFetch, 1..=7, E::UnstableOffsetCommit, 2),
        (A::OffsetFetch, 8..=10, E::UnstableOffsetCommit, 3),
        (A::OffsetFetch, 8..=10, E::TopicAuthorizationFailed, 3),
        (A::Fetch, 4..=18, E::NotLeaderOrFollower, 2),
        (A::Fetch, 4..=18, E::OffsetOutOfRange, 2),
        (A::Fetch, 7..=18, E::InvalidFetchSessionEpoch, 0),
        (A::Metadata, 0..=13, E::TopicAuthorizationFailed, 1),
        (A::Metadata, 0..=11, E::LeaderNotAvailable, 2),
        (A::Metadata, 13..=13, E::RebootstrapRequired, 0),
        (A::LeaveGroup, 0..=2, E::UnknownMemberId, 0),
        (A::LeaveGroup, 3..=5, E::UnknownMemberId, 1),
        (A::LeaveGroup, 0..=5, E::NotCoordinator, 0),
        (A::OffsetDelete, 0..=0, E::GroupSubscribedToTopic, 2),
        (A::OffsetDelete, 0..=0, E::GroupIdNotFound, 0),
        (A::AddPartitionsToTxn, 0..=3, E::ConcurrentTransactions, 2),
        (A::AddPartitionsToTxn, 4..=5, E::ConcurrentTransactions, 3),
        (A::AddPartitionsToTxn, 4..=5, E::ClusterAuthorizationFailed, 0),
        (A::ElectLeaders, 0..=2, E::ElectionNotNeeded, 2),
        (A::AlterPartitionReassignments, 0..=1, E::NoReassignmentInProgress, 2),
        (A::DescribeLogDirs, 1..=5, E::KafkaStorageError, 1),
        (A::DescribeUserScramCredentials, 0..=0, E::ResourceNotFound, 1),
        (A::DescribeQuorum, 0..=2, E::NotLeaderOrFollower, 2),
        (A::ShareFetch, 1..=2, E::NotLeaderOrFollower, 2),
        (A::ShareFetch, 1..=2, E::ShareSessionNotFound, 0),
        (A::ShareAcknowledge, 1..=2, E::InvalidRecordState, 2),
        (A::DescribeShareGroupOffsets, 0..=1, E::TopicAuthorizationFailed, 3),
        (A::AlterShareGroupOffsets, 0..=0, E::TopicAuthorizationFailed, 2),
        (A::DeleteShareGroupOffsets, 0..=0, E::TopicAuthorizationFailed, 1),
    ];
    for (api, versions, error, depth) in cases {
        for version in versions {
            let response = inject(&server, &mut client, samples::request(api, version), version, error).await;
            assert_eq!(error_levels(&response), [(depth, error.code())].into(), "{api:?} v{version}: {response:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_for_all_offsets_gets_the_error_for_each_committed_partition() {
    let (server, mut client) = start().await;
    client.send(samples::request(ApiKey::OffsetCommit, 9), 9).await.expect("a response");
    let all_offsets = message!(OffsetFetchRequest { group_id: "g1".into(), topics: None });
    let response = inject(&server, &mut client, all_offsets.into(), 7, ErrorCode::UnstableOffsetCommit).await;
    assert_eq!(error_levels(&response), [(2, ErrorCode::UnstableOffsetCommit.code())].into(), "{response:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn partition_fault_ends_the_fetch_session_and_hits_the_next_full_fetch() {
    let (server, mut client) = start().await;
    let Request::Fetch(mut incremental) = samples::request(ApiKey::Fetch, 12) else { panic!() };
    incremental.session_id = 5;
    incremental.session_epoch = 1;
    incremental.topics = Vec::new();
    let response = inject(&server, &mut client, Request::Fetch(incremental), 12, ErrorCode::NotLeaderOrFollower).await;
    assert_eq!(top_level_error(&response), ErrorCode::FetchSessionIdNotFound.code());
    let response = client.send(samples::request(ApiKey::Fetch, 12), 12).await.expect("a response");
    assert_eq!(part_errors(&response), [ErrorCode::NotLeaderOrFollower.code()].into());
    assert!(server.faults().list().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_fault_hits_only_topics_and_prevents_auto_creation() {
    use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
    let (server, mut client) = start().await;
    let brokers_only = message!(MetadataRequest { topics: Some(Vec::new()) });
    let response = inject(&server, &mut client, brokers_only.into(), 12, ErrorCode::LeaderNotAvailable).await;
    assert!(error_levels(&response).is_empty(), "{response:?}");
    let topics = vec![message!(MetadataRequestTopic { name: Some("new".into()) })];
    let mut request = message!(MetadataRequest { topics: Some(topics), allow_auto_topic_creation: true });
    let response = call!(client, Metadata 12, request.clone());
    assert_eq!((response.brokers.len(), response.topics[0].error_code), (1, ErrorCode::LeaderNotAvailable.code()));
    request.allow_auto_topic_creation = false;
    assert_eq!(call!(client, Metadata 12, request).topics[0].error_code, ErrorCode::UnknownTopicOrPartition.code());
}

#[tokio::test(flavor = "multi_thread")]
async fn injected_unsupported_version_for_api_versions_is_encoded_in_version_0() {
    let (server, mut client) = start().await;
    server.faults().add(Fault::of(ApiKey::ApiVersions).error(ErrorCode::UnsupportedVersion));
    client.submit(samples::request(ApiKey::ApiVersions, 3), 3).await.expect("the request is sent");
    // After the correlation id: the error code and one API, `ApiVersions` 0 to 2.
    assert_eq!(client.read_frame().await.expect("a response")[4..], [0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn admin_request_error_is_counted() {
    let (server, mut client) = start().await;
    let Request::CreateTopics(mut request) = samples::request(ApiKey::CreateTopics, 7) else { panic!() };
    request.timeout_ms = 10_000;
    request.topics[0].name = "orders".into();
    client.send(Request::CreateTopics(request), 7).await.expect("a response");
    assert_eq!(error_counters(&server), [r#"{api="CreateTopics",error="TOPIC_ALREADY_EXISTS"} 1"#]);
}
