//! Resource limits: a request that exceeds one fails with an error that names the setting, and existing resources keep
//! working.

use streamkeeper::client::admin::{Admin, AdminOptions};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    SaslHandshakeRequest,
};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, NewTopic, Server};

use super::fixture::{Fixture, NO_ERRORS, acl, any_acl, errors, mentions};
use super::scenarios::commit_request;
use crate::support::kafka::{Member, call, connect};

#[tokio::test(flavor = "multi_thread")]
async fn group_count_and_member_metadata_size_are_limited() {
    let mut fixture = Fixture::start(&["max.groups=1", "group.member.metadata.max.bytes=1000"]).await;
    fixture.topic("orders").await;
    let admin = &mut fixture.admin;
    let response = call!(admin, StreamsGroupHeartbeat 0, Member::join_request("app", &"m".repeat(500), "orders"));
    assert!(
        response.error_code == ErrorCode::InvalidRequest.code()
            && mentions(&response, "group.member.metadata.max.bytes"),
        "{response:?}"
    );
    for (group, expected) in [("first", vec![]), ("second", vec![ErrorCode::PolicyViolation.code()]), ("first", vec![])]
    {
        assert_eq!(errors(&call!(admin, OffsetCommit 9, commit_request(group, &["orders"]))), expected);
    }
    let response = call!(admin, StreamsGroupHeartbeat 0, Member::join_request("app", "m", "orders"));
    assert!(
        response.error_code == ErrorCode::CoordinatorLoadInProgress.code() && mentions(&response, "max.groups"),
        "{response:?}"
    );
    call!(admin, DeleteGroups 2, message!(DeleteGroupsRequest { groups_names: vec!["first".into()] }));
    assert_eq!(errors(&call!(admin, StreamsGroupHeartbeat 0, Member::join_request("app", "m", "orders"))), NO_ERRORS);
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_are_limited_in_number_and_length() {
    let mut fixture = Fixture::start(&["max.access.entries=2"]).await;
    let creations = [&"x".repeat(1025), "a", "b", "c", "a"].map(|name| acl(&format!("Read Topic {name}")));
    let response = call!(fixture.admin, CreateAcls 3, message!(CreateAclsRequest { creations: creations.into() }));
    assert_eq!(
        response.results.iter().map(|result| result.error_code).collect::<Vec<_>>(),
        [ErrorCode::InvalidRequest.code(), 0, 0, ErrorCode::PolicyViolation.code(), 0]
    );
    assert!(mentions(&response, "max.access.entries"));
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_state_is_limited_and_reported() {
    let mut fixture = Fixture::start(&["memory.state.bytes=1280000"]).await;
    let creations = (0..40).map(|number| acl(&format!("Read Topic t{number}"))).collect();
    let response = call!(fixture.admin, CreateAcls 3, message!(CreateAclsRequest { creations: creations }));
    let codes: Vec<i16> = response.results.iter().map(|result| result.error_code).collect();
    // Next to the fixture's user, ACLs of 1,600 bytes may take three quarters of 64,000 bytes.
    let accepted = codes.partition_point(|code| *code == 0);
    assert!(
        (28..=30).contains(&accepted)
            && codes[accepted..].iter().all(|code| *code == ErrorCode::PolicyViolation.code()),
        "{codes:?}"
    );
    assert!(mentions(&response, "memory.state.bytes"));

    assert_eq!(fixture.metric(r#"streamkeeper_memory_state_limit_bytes{kind="access"}"#), Some(64_000.0));
    let used = fixture.metric(r#"streamkeeper_memory_state_used_bytes{kind="access"}"#).unwrap();
    assert!((46_000.0..52_000.0).contains(&used), "{used}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_before_authentication_is_counted() {
    let fixture = Fixture::start(&[]).await;
    let mut client = connect(&fixture.listeners[1]).await;
    let handshake = message!(SaslHandshakeRequest { mechanism: "GSSAPI".into() });
    assert_eq!(call!(client, SaslHandshake 1, handshake).error_code, ErrorCode::UnsupportedSaslMechanism.code());
    let series = r#"streamkeeper_request_errors_total{api="SaslHandshake",error="UNSUPPORTED_SASL_MECHANISM"}"#;
    assert_eq!(fixture.metric(series), Some(1.0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_topic_listing_above_the_response_limit_fails_instead_of_omitting_topics() {
    let settings = [("max.response.bytes".to_owned(), "2000".to_owned())];
    let (config, _) = Config::from_sources(&[], &settings).expect("a valid setting");
    let builder = Server::builder().config(config).topic(NewTopic::new("wide").partitions(200));
    let kafka = streamkeeper::Fixture::embedded(builder).await.expect("the broker starts");
    let mut admin = Admin::connect(&[kafka.bootstrap()], AdminOptions::default()).await.expect("a connection");
    assert_eq!(admin.list_topics().await.expect_err("too large").code(), Some(ErrorCode::PolicyViolation));
}

#[tokio::test(flavor = "multi_thread")]
async fn response_size_is_limited_and_repeated_items_count_once() {
    let mut fixture = Fixture::start(&["max.response.bytes=2000"]).await;
    fixture.topic("orders").await;
    let [a, b, c] = ["a", "b", "c"].map(|name| name.repeat(900));

    let repeated = message!(DescribeGroupsRequest { groups: vec!["g".into(); 1000] });
    for (client, error) in [(&mut fixture.admin, 0), (&mut fixture.alice, ErrorCode::GroupAuthorizationFailed.code())] {
        let groups = call!(client, DescribeGroups 5, repeated.clone()).groups;
        assert_eq!(groups.iter().map(|group| group.error_code).collect::<Vec<_>>(), [error]);
    }
    let admin = &mut fixture.admin;
    let distinct = message!(DescribeGroupsRequest { groups: (0..100).map(|id| format!("g{id}").into()).collect() });
    for version in [0, 5, 6] {
        let groups = call!(admin, DescribeGroups version, distinct.clone()).groups;
        assert!(
            groups.len() == 100
                && groups[0].error_code != ErrorCode::PolicyViolation.code()
                && groups[99].error_code == ErrorCode::PolicyViolation.code(),
            "{groups:?}"
        );
    }

    for group in [&a, &b, &c] {
        call!(admin, OffsetCommit 9, commit_request(group, &["orders"]));
    }
    let response = call!(admin, ListGroups 5, ListGroupsRequest::default());
    assert_eq!((response.error_code, response.groups.len()), (ErrorCode::PolicyViolation.code(), 0));

    let creations = [&a, &b, &c].map(|name| acl(&format!("Read Topic {name}")));
    call!(admin, CreateAcls 3, message!(CreateAclsRequest { creations: creations.into() }));
    let deleted = call!(admin, DeleteAcls 3, message!(DeleteAclsRequest { filters: vec![any_acl()] }));
    assert!(
        errors(&deleted) == [ErrorCode::PolicyViolation.code()] && mentions(&deleted, "max.response.bytes"),
        "{deleted:?}"
    );
    let mut filter = any_acl();
    filter.resource_name_filter = Some(a.into());
    let deleted = call!(admin, DeleteAcls 3, message!(DeleteAclsRequest { filters: vec![filter] }));
    assert_eq!(deleted.filter_results[0].matching_acls.len(), 1, "the failed filter has deleted nothing");
}
