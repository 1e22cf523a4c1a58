//! Clients log in at the cluster through the gateway, and may there what its ACLs say. The gateway has those of `docs/gateway.md`.

use std::fs;

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::{
    CreateAclsRequest, DescribeAclsRequest, SaslAuthenticateRequest, SaslHandshakeRequest, StreamsGroupDescribeRequest,
};

use super::cluster::Cluster;
use super::groups::{STANDBYS, delete, joining, listed, set, standbys};
use super::questions::Asker;
use super::soon;
use super::starts::refusal;
use crate::support::gateway::{active, command};
use crate::support::kafka::{ask, connect, create_topic};

const NAME: &str = "payments";
// Kinds of resources, and operations.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const TRANSACTIONAL_ID: i8 = 5;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;

/// On everything that begins with `prefix`.
async fn allow(root: &mut Client, user: &str, operations: &[i8], kind: i8, prefix: &str) {
    let principal = format!("User:{user}");
    for &operation in operations {
        let acl = message!(AclCreation {
            resource_type: kind,
            resource_name: prefix.into(),
            resource_pattern_type: 4,
            principal: principal.as_str().into(),
            host: "*".into(),
            operation: operation,
            permission_type: 3,
        });
        assert_eq!(
            ask!(root, CreateAcls 3, message!(CreateAclsRequest { creations: vec![acl] })).results[0].error_code,
            0
        );
        let same = message!(DescribeAclsRequest {
            resource_type_filter: kind,
            resource_name_filter: Some(prefix.into()),
            pattern_type_filter: 4,
            principal_filter: Some(principal.as_str().into()),
            host_filter: None,
            operation: operation,
            permission_type: 3,
        });
        soon("the broker knows the ACL", async || ask!(root, DescribeAcls 3, same.clone()).resources.pop()).await;
    }
}

async fn log_in(address: &str, user: &str) -> Client {
    let mut client = connect(address).await;
    ask!(client, SaslHandshake 1, message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }));
    let login = message!(SaslAuthenticateRequest { auth_bytes: format!("\0{user}\0secret").into() });
    assert_eq!(ask!(client, SaslAuthenticate 1, login).error_code, 0);
    client
}

async fn describe(client: &mut Client) -> (i16, usize) {
    let told =
        ask!(client, StreamsGroupDescribe 0, message!(StreamsGroupDescribeRequest { group_ids: vec![NAME.into()] }));
    (told.groups[0].error_code, told.groups[0].members.len())
}

pub async fn are_those_that_the_cluster_gives(cluster: &Cluster) {
    let root = &mut connect(&cluster.bootstrap()).await;
    create_topic(root, NAME, 1).await;
    let file = cluster.folder().join("gateway.properties");
    let login = "sasl.jaas.config=PlainLoginModule required username=gateway password=secret;";
    fs::write(&file, format!("\u{feff}security.protocol=SASL_PLAINTEXT\r\nsasl.mechanism=PLAIN\r\n{login}"))
        .expect("a file can be made");
    let mut start = command("guarded", &cluster.with_login(), 0);
    start.arg("--upstream-config").arg(file);
    assert!(
        refusal(&mut start)
            .contains("topic 'guarded-journal': TOPIC_AUTHORIZATION_FAILED; docs/gateway.md lists the rights")
    );
    allow(root, "gateway", &[CREATE, READ, WRITE, DESCRIBE_CONFIGS], TOPIC, "guarded-journal").await;
    allow(root, "gateway", &[WRITE], TRANSACTIONAL_ID, "guarded-journal").await;
    allow(root, "gateway", &[READ], GROUP, "guarded-gateway").await;
    allow(root, "gateway", &[DESCRIBE], TOPIC, NAME).await;
    let gateway = active(&mut start);
    assert!(connect(gateway.bootstrap()).await.send(joining(NAME), 1).await.is_err(), "without a login");

    let mut ann = log_in(gateway.bootstrap(), "ann").await;
    for (told, user, operation, kind) in
        [(30, "ann", DESCRIBE, GROUP), (30, "ann", READ, GROUP), (29, "ann", READ, TOPIC), (30, "gateway", READ, GROUP)]
    {
        assert_eq!(
            ask!(ann, StreamsGroupHeartbeat 1, joining(NAME)).error_code,
            told,
            "before {user} may {operation} on {kind}"
        );
        allow(root, user, &[operation], kind, NAME).await;
    }
    soon("the status tells that ann may not make the changelog", async || {
        ask!(ann, StreamsGroupHeartbeat 1, joining(NAME))
            .status?
            .into_iter()
            .find(|status| status.status_detail.contains("Creation failed"))
    })
    .await;
    allow(root, "ann", &[CREATE], TOPIC, NAME).await;
    let epoch = soon("ann has a task", async || {
        let answer = ask!(ann, StreamsGroupHeartbeat 1, joining(NAME));
        answer.active_tasks?.first().map(|_| answer.member_epoch)
    })
    .await;

    let (mut ann, mut bob) = (Asker(ann, NAME), Asker(log_in(gateway.bootstrap(), "bob").await, NAME));
    let member = (epoch, "anna".into(), None);
    assert_eq!([ann.commit(&member, 1).await, bob.commit(&member, 2).await], [0, 30]);
    assert_eq!([describe(&mut ann.0).await, describe(&mut bob.0).await], [(0, 1), (30, 0)]);
    assert_eq!([listed(&mut ann.0, NAME, &[]).await, listed(&mut bob.0, NAME, &[]).await], ["streams Stable", ""]);
    allow(root, "bob", &[DESCRIBE], GROUP, NAME).await;
    assert_eq!((describe(&mut bob.0).await, delete(&mut bob.0, NAME).await), ((29, 0), 30));
    // Before Kafka 4.0 it takes a right on the cluster.
    let refused = (set(&mut ann.0, NAME, &[(STANDBYS, "1")]).await, standbys(&mut ann.0, NAME).await);
    assert!(matches!(refused, (30 | 31, Err(30 | 31))), "{refused:?}");
}
