//! A broker with an authorizer, and connections for a super user and for the ordinary user `alice`.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use streamkeeper::client::Client;
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::delete_acls_request::DeleteAclsFilter;
use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::{
    CreateAclsRequest, CreateTopicsRequest, DeleteAclsRequest, MetadataRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use streamkeeper::protocol::{ApiKey, message, topic_id};
use streamkeeper::types::TopicId;
use streamkeeper::{Config, Server};

use crate::samples;
use crate::support::kafka::{call, connect};

const SETTINGS: &str = r#"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="a";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
http.anonymous.enable=true
unstable.api.versions.enable=true
log.message.timestamp.after.max.ms=9223372036854775807
group.initial.rebalance.delay.ms=0
group.consumer.assignment.interval.ms=0
group.streams.initial.rebalance.delay.ms=0
group.streams.assignment.interval.ms=0"#;

/// The ACL operations in the order of their wire codes, which start at 2.
const OPERATIONS: &str =
    "All Read Write Create Delete Alter Describe ClusterAction DescribeConfigs AlterConfigs IdempotentWrite";
/// The ACL resource types in the order of their wire codes, which start at 2.
const RESOURCE_TYPES: &str = "Topic Group Cluster TransactionalId";

pub struct Fixture {
    /// `None` when the tests run against Kafka.
    pub embedded: Option<Server>,
    pub listeners: Vec<String>,
    pub admin: Client,
    pub alice: Client,
}

impl Fixture {
    /// Starts an embedded server, or connects to Kafka if `KAFKA_BOOTSTRAP` is set. The embedded server uses a manual
    /// clock, so that no timer changes its state during a test.
    pub async fn start(extra_settings: &[&str]) -> Self {
        let (embedded, listeners) = if let Ok(listeners) = std::env::var("KAFKA_BOOTSTRAP") {
            (None, listeners.split(',').map(str::to_owned).collect())
        } else {
            let settings =
                SETTINGS.lines().chain(extra_settings.iter().copied()).filter_map(|line| line.split_once('='));
            let settings: Vec<_> = settings.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
            let (config, _) = Config::from_sources(&[], &settings).expect("valid settings");
            let server = Server::builder()
                .listeners(config.client_listeners().expect("valid listeners"))
                .config(config)
                .http("127.0.0.1:0")
                .manual_clock();
            let server = server.start().await.expect("the server starts");
            let listeners = server.bootstraps().to_vec();
            (Some(server), listeners)
        };
        let admin = connect(&listeners[0]).await;
        let alice = connect_as_alice(&listeners[1]).await;
        let mut fixture = Self { embedded, listeners, admin, alice };
        fixture.await_coordinators().await;
        fixture
    }

    /// Waits for the coordinators, which Kafka creates on the first lookup.
    async fn await_coordinators(&mut self) {
        for key_type in [0, 1] {
            let find = message!(crate::messages::FindCoordinatorRequest { key: "x".into(), key_type: key_type });
            while call!(self.admin, FindCoordinator 3, find.clone()).error_code != 0 {
                self.settle().await;
            }
        }
        let init_producer_id = message!(crate::messages::InitProducerIdRequest { transactional_id: None });
        while call!(self.admin, InitProducerId 4, init_producer_id.clone()).error_code != 0 {
            self.settle().await;
        }
        for api in [ApiKey::ListGroups, ApiKey::ListTransactions] {
            while !errors(&self.admin.send(samples::request(api, 0), 0).await).is_empty() {
                self.settle().await;
            }
        }
    }

    /// Waits for a change to propagate. Kafka applies changes shortly after it responds, Streamkeeper before it
    /// responds.
    pub async fn settle(&self) {
        if self.embedded.is_none() {
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }

    /// Replaces all ACLs with these ACLs for `alice`: a comma-separated list in the syntax of [`acl`].
    pub async fn set_acls(&mut self, acls: &str) {
        call!(self.admin, DeleteAcls 3, message!(DeleteAclsRequest { filters: vec![any_acl()] }));
        let creations = acls.split(',').filter(|entry| !entry.trim().is_empty()).map(acl).collect();
        assert_eq!(
            errors(&call!(self.admin, CreateAcls 3, message!(CreateAclsRequest { creations: creations }))),
            NO_ERRORS
        );
        self.settle().await;
    }

    /// Returns the id of a topic, after creating it with two partitions if it does not exist.
    pub async fn topic(&mut self, name: &str) -> TopicId {
        let topic = message!(CreatableTopic { name: name.into(), num_partitions: 2, replication_factor: 1 });
        let create = message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000 });
        if errors(&call!(self.admin, CreateTopics 7, create)).is_empty() {
            self.settle().await;
        }
        topic_id(call!(self.admin, Metadata 12, metadata_request(name, false)).topics[0].topic_id)
    }

    /// The value of a metric. `None` when the tests run against Kafka.
    pub fn metric(&self, name: &str) -> Option<f64> {
        let address = self.embedded.as_ref()?.http_address().expect("an HTTP address").to_string();
        let (_, text) = crate::support::http::get(&address, "/metrics").expect("a response");
        Some(text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("the metric exists"))
    }
}

pub async fn connect_as_alice(listener: &str) -> Client {
    let mut client = connect(listener).await;
    call!(client, SaslHandshake 1, message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }));
    let authenticate = message!(SaslAuthenticateRequest { auth_bytes: "\0alice\0a".into() });
    assert_eq!(call!(client, SaslAuthenticate 2, authenticate).error_code, 0);
    client
}

/// Parses an ACL for `alice`: `[Deny] OPERATION TYPE [NAME or PREFIX… [HOST]]`. Without a name, it applies to all
/// resources of the type.
pub fn acl(text: &str) -> AclCreation {
    let mut words = text.split_whitespace().peekable();
    let is_deny = words.next_if_eq(&"Deny").is_some();
    let [operation, resource_type] = [OPERATIONS, RESOURCE_TYPES].map(|names| {
        let word = words.next();
        (2..).zip(names.split(' ')).find(|(_, name)| Some(*name) == word).expect(text).0
    });
    let name = words.next().unwrap_or(if resource_type == 4 { "kafka-cluster" } else { "*" });
    message!(AclCreation {
        resource_type: resource_type,
        resource_name: name.trim_end_matches('…').into(),
        resource_pattern_type: if name.ends_with('…') { 4 } else { 3 },
        principal: "User:alice".into(),
        host: words.next().unwrap_or("*").into(),
        operation: operation,
        permission_type: if is_deny { 2 } else { 3 },
    })
}

pub fn any_acl() -> DeleteAclsFilter {
    message!(DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: None,
        host_filter: None,
        operation: 1,
        permission_type: 1,
    })
}

pub fn metadata_request(topic: &str, may_create: bool) -> MetadataRequest {
    message!(MetadataRequest {
        topics: Some(vec![message!(MetadataRequestTopic { name: Some(topic.into()) })]),
        allow_auto_topic_creation: may_create,
        include_topic_authorized_operations: true,
    })
}

pub const NO_ERRORS: [i16; 0] = [];

/// The distinct non-zero error codes anywhere in a response, sorted. Ignores `topic_config_error_code`.
pub fn errors(response: &impl Debug) -> Vec<i16> {
    let text = format!("{response:?}").replace("topic_config_error_code", "");
    let codes = text.split("error_code: ").skip(1).filter_map(|rest| rest.split([',', ' ']).next()?.parse().ok());
    codes.filter(|code| *code != 0).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Whether `name` appears anywhere in a response.
pub fn mentions(response: &impl Debug, name: &str) -> bool {
    format!("{response:?}").contains(name)
}
