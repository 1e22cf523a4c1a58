//! Clients authenticate with the upstream cluster through the gateway, and the cluster's ACLs apply to them. The
//! gateway itself has the ACLs listed in `docs/gateway.md`.

use std::fs;

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::{
    CreateAclsRequest, DescribeAclsRequest, SaslAuthenticateRequest, SaslHandshakeRequest, StreamsGroupDescribeRequest,
};
use streamkeeper::types::ErrorCode;

use super::cluster::Cluster;
use super::eventually;
use super::groups::{STANDBY_REPLICAS, delete_group, describe_standbys, join_request, list_group, set_configs};
use super::startup::startup_error;
use super::upstream_contract::GroupClient;
use crate::support::gateway::{active, command};
use crate::support::kafka::{call, connect, create_topic};

const NAME: &str = "payments";
// ACL resource types and operations.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const TRANSACTIONAL_ID: i8 = 5;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;

/// Grants `user` the operations on all resources whose name starts with `prefix`, and waits until the ACLs are visible.
async fn allow(admin: &mut Client, user: &str, operations: &[i8], resource_type: i8, prefix: &str) {
    let principal = format!("User:{user}");
    for &operation in operations {
        let acl = message!(AclCreation {
            resource_type: resource_type,
            resource_name: prefix.into(),
            resource_pattern_type: 4,
            principal: principal.as_str().into(),
            host: "*".into(),
            operation: operation,
            permission_type: 3,
        });
        assert_eq!(
            call!(admin, CreateAcls 3, message!(CreateAclsRequest { creations: vec![acl] })).results[0].error_code,
            0
        );
        let filter = message!(DescribeAclsRequest {
            resource_type_filter: resource_type,
            resource_name_filter: Some(prefix.into()),
            pattern_type_filter: 4,
            principal_filter: Some(principal.as_str().into()),
            host_filter: None,
            operation: operation,
            permission_type: 3,
        });
        eventually("the ACL is visible", async || call!(admin, DescribeAcls 3, filter.clone()).resources.pop()).await;
    }
}

async fn connect_as(address: &str, user: &str) -> Client {
    let mut client = connect(address).await;
    call!(client, SaslHandshake 1, message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }));
    let request = message!(SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0secret").into() });
    assert_eq!(call!(client, SaslAuthenticate 1, request).error_code, 0);
    client
}

async fn describe(client: &mut Client) -> (i16, usize) {
    let response =
        call!(client, StreamsGroupDescribe 0, message!(StreamsGroupDescribeRequest { group_ids: vec![NAME.into()] }));
    (response.groups[0].error_code, response.groups[0].members.len())
}

pub async fn upstream_acls_are_enforced(cluster: &Cluster) {
    let admin = &mut connect(&cluster.bootstrap()).await;
    create_topic(admin, NAME, 1).await;
    let file = cluster.dir().join("gateway.properties");
    let jaas = "sasl.jaas.config=PlainLoginModule required username=gateway password=secret;";
    fs::write(&file, format!("\u{feff}security.protocol=SASL_PLAINTEXT\r\nsasl.mechanism=PLAIN\r\n{jaas}"))
        .expect("the config is written");
    let mut start = command("guarded", &cluster.sasl_address(), 0);
    start.arg("--upstream-config").arg(file);
    assert!(
        startup_error(&mut start)
            .contains("topic 'guarded-journal': TOPIC_AUTHORIZATION_FAILED; docs/gateway.md lists the ACLs")
    );
    allow(admin, "gateway", &[CREATE, READ, WRITE, DESCRIBE_CONFIGS], TOPIC, "guarded-journal").await;
    allow(admin, "gateway", &[WRITE], TRANSACTIONAL_ID, "guarded-journal").await;
    allow(admin, "gateway", &[READ], GROUP, "guarded-gateway").await;
    allow(admin, "gateway", &[DESCRIBE], TOPIC, NAME).await;
    let gateway = active(&mut start);
    assert!(
        connect(gateway.bootstrap()).await.send(join_request(NAME), 1).await.is_err(),
        "unauthenticated requests are rejected"
    );

    let mut ann = connect_as(gateway.bootstrap(), "ann").await;
    for (expected, user, operation, resource_type) in [
        (ErrorCode::GroupAuthorizationFailed, "ann", DESCRIBE, GROUP),
        (ErrorCode::GroupAuthorizationFailed, "ann", READ, GROUP),
        (ErrorCode::TopicAuthorizationFailed, "ann", READ, TOPIC),
        (ErrorCode::GroupAuthorizationFailed, "gateway", READ, GROUP),
    ] {
        assert_eq!(
            call!(ann, StreamsGroupHeartbeat 1, join_request(NAME)).error_code,
            expected.code(),
            "before {user} is granted {operation} on {resource_type}"
        );
        allow(admin, user, &[operation], resource_type, NAME).await;
    }
    eventually("the status reports that ann may not create the changelog", async || {
        call!(ann, StreamsGroupHeartbeat 1, join_request(NAME))
            .status?
            .into_iter()
            .find(|status| status.status_detail.contains("Creation failed"))
    })
    .await;
    allow(admin, "ann", &[CREATE], TOPIC, NAME).await;
    let epoch = eventually("ann has a task", async || {
        let response = call!(ann, StreamsGroupHeartbeat 1, join_request(NAME));
        if response.active_tasks?.is_empty() {
            return None;
        }
        Some(response.member_epoch)
    })
    .await;

    let bob = connect_as(gateway.bootstrap(), "bob").await;
    check_access_to_group(admin, &mut GroupClient(ann, NAME), &mut GroupClient(bob, NAME), epoch).await;
}

async fn check_access_to_group(admin: &mut Client, ann: &mut GroupClient, bob: &mut GroupClient, epoch: i32) {
    let member = (epoch, "anna".into(), None);
    assert_eq!(
        [ann.commit(&member, 1).await, bob.commit(&member, 2).await],
        [ErrorCode::None, ErrorCode::GroupAuthorizationFailed]
    );
    assert_eq!(
        [describe(&mut ann.0).await, describe(&mut bob.0).await],
        [(0, 1), (ErrorCode::GroupAuthorizationFailed.code(), 0)]
    );
    assert_eq!(
        [list_group(&mut ann.0, NAME, &[]).await, list_group(&mut bob.0, NAME, &[]).await],
        ["streams Stable", ""]
    );
    allow(admin, "bob", &[DESCRIBE], GROUP, NAME).await;
    assert_eq!(
        (describe(&mut bob.0).await, delete_group(&mut bob.0, NAME).await),
        ((ErrorCode::TopicAuthorizationFailed.code(), 0), ErrorCode::GroupAuthorizationFailed.code())
    );
    // Before Kafka 4.0, group configs require a permission on the cluster resource.
    let denied =
        (set_configs(&mut ann.0, NAME, &[(STANDBY_REPLICAS, "1")]).await, describe_standbys(&mut ann.0, NAME).await);
    let denials = [ErrorCode::GroupAuthorizationFailed.code(), ErrorCode::ClusterAuthorizationFailed.code()];
    assert!(denials.contains(&denied.0) && matches!(&denied.1, Err(code) if denials.contains(code)), "{denied:?}");
}
