//! Sends requests with very long arrays to every API. The broker's memory must stay bounded, and large legitimate
//! requests must succeed.

#![allow(clippy::indexing_slicing, clippy::unwrap_used, reason = "a panic is a failed test")]

mod layout;
mod legitimate;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper::client::{Client, ClientError};
use streamkeeper::protocol::messages::create_acls_request::AclCreation;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::leave_group_request::MemberIdentity;
use streamkeeper::protocol::messages::{CreateAclsRequest, CreateTopicsRequest, LeaveGroupRequest, MetadataRequest};
use streamkeeper::protocol::{ApiKey, Request, Response, message};

use self::layout::{Enlargement, Layout, encode};
use crate::samples;
use crate::support::kafka::{Member, TxnProducer, call, connect};
use crate::support::{Launcher, Process, tools};

/// The broker's data segment limit. An allocation beyond it aborts the broker.
const MEMORY_BYTES: usize = 160 << 20;
/// The request timeout. It is long enough that only a hung broker reaches it.
const TIMEOUT: Duration = Duration::from_mins(2);
/// The length of an enlarged list, unless `STREAMKEEPER_LIST_ITEMS` is set.
const ITEMS: usize = 2000;
/// List lengths to try, longest first, until one fits the broker's memory limit.
const MAXIMAL_ITEMS: [usize; 5] = [160_000, 80_000, 40_000, 20_000, 10_000];
/// A list length just within a request's decode budget.
const BUDGET_ITEMS: usize = 990_000;
/// The topic id in the sample requests.
const SAMPLE_TOPIC_ID: [u8; 16] = [7; 16];

struct Broker {
    process: Process,
    dir: tempfile::TempDir,
}

impl Broker {
    fn start(settings: &[(&str, &str)]) -> Self {
        tools::require(&["prlimit"]);
        let dir = tempfile::tempdir().unwrap();
        let launcher = Launcher::ephemeral(dir.path())
            .set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .set("unstable.api.versions.enable", "true")
            .set("auto.create.topics.enable", "false")
            .set("group.initial.rebalance.delay.ms", "0");
        let serve = settings.iter().fold(launcher, |launcher, (key, value)| launcher.set(key, value)).command();
        let mut command = Command::new("prlimit");
        command.arg(format!("--data={MEMORY_BYTES}")).arg(serve.get_program()).args(serve.get_args());
        // Thread stacks count towards the limit.
        command.env("TMPDIR", dir.path()).env("TOKIO_WORKER_THREADS", "2");
        command.stderr(std::fs::File::create(dir.path().join("log")).unwrap());
        Self { process: Process::spawn(&mut command), dir }
    }

    async fn connect(&self) -> Client {
        let mut client = connect(self.process.bootstrap()).await;
        client.set_timeout(TIMEOUT);
        client
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    /// Creates the topic, groups and transaction that the sample requests refer to, unless they exist. Returns the
    /// topic's id.
    async fn populate(&self) -> [u8; 16] {
        let mut client = self.connect().await;
        let topic = message!(CreatableTopic { name: "orders".into(), num_partitions: 50, replication_factor: 1 });
        call!(client, CreateTopics 7, message!(CreateTopicsRequest { topics: vec![topic] }));
        let Request::OffsetCommit(mut commit) = samples::request(ApiKey::OffsetCommit, 8) else { unreachable!() };
        for partition in &mut commit.topics[0].partitions {
            partition.committed_metadata = Some("m".repeat(4096).into());
        }
        call!(client, OffsetCommit 8, *commit);
        call!(client, StreamsGroupHeartbeat 0, Member::join_request("g2", "m1", "orders"));
        TxnProducer::new(self.process.bootstrap(), "t1").await.write("orders", 0, 1).await;
        call!(client, CreateAcls 3, acls(ALLOW));
        let metadata = call!(client, Metadata 12, message!(MetadataRequest { topics: None }));
        metadata.topics.iter().find(|topic| topic.name.as_deref() == Some("orders")).unwrap().topic_id.to_bytes()
    }

    /// Sends a request and returns the size of its response, or `None` if the broker closes the connection.
    async fn exchange(&self, api: ApiKey, version: i16, frame: &[u8]) -> Option<usize> {
        let mut client = self.connect().await;
        let length = u32::try_from(frame.len()).unwrap().to_be_bytes();
        let sent = client.send_raw(&[&length, frame].concat()).await;
        let response = match sent.and(client.read_frame().await) {
            Ok(response) => response,
            Err(ClientError::Io(error)) if error.kind() != std::io::ErrorKind::TimedOut => return None,
            Err(error) => panic!("{api:?} {version}: {error}"),
        };
        if api == ApiKey::JoinGroup {
            // Otherwise the next join would wait for this member.
            let Ok((_, Response::JoinGroup(joined))) = Response::decode(api, version, response.clone()) else {
                panic!()
            };
            let members = vec![message!(MemberIdentity { member_id: joined.member_id })];
            call!(client, LeaveGroup 5, message!(LeaveGroupRequest { group_id: "g1".into(), members: members }));
        }
        Some(response.len())
    }

    /// Sends an enlarged sample request. Returns whether the broker responded, or an error that describes how the
    /// broker misbehaved.
    async fn try_enlarged(&self, sample: &Sample, enlargement: &Enlargement) -> Result<bool, String> {
        let Sample { api, version, header, layout } = sample;
        let mut frame = header.to_vec();
        layout.write(enlargement, &mut frame);
        let case = format!("{api:?} {version} {enlargement:?}, {} bytes", frame.len());
        match self.exchange(*api, *version, &frame).await {
            Some(bytes) if bytes <= 32 * frame.len() + (1 << 20) => Ok(true),
            Some(bytes) => Err(format!("{case}: a response of {bytes} bytes")),
            None if !self.is_up().await => Err(format!("{case}: the broker is down: {:?}", self.log().lines().last())),
            None if enlargement.lists.iter().any(|(_, count)| *count > ITEMS) => Ok(false),
            // The number that makes an element distinct can overwrite a null marker, which makes the request malformed.
            None if Request::decode(*api, *version, frame[header.len()..].to_vec().into()).is_err() => Ok(false),
            None => Err(format!("{case}: the connection was closed")),
        }
    }

    async fn is_up(&self) -> bool {
        let Ok(mut client) = Client::connect(self.process.bootstrap()).await else { return false };
        client.newest_version(ApiKey::Metadata).await.is_ok()
    }

    /// Enlarges each list of the sample in four ways: repeated elements, distinct elements, long names, and together
    /// with its parent list. Returns the number of responses.
    async fn try_each_list(&self, sample: &Sample) -> Result<usize, String> {
        let items = std::env::var("STREAMKEEPER_LIST_ITEMS").map_or(ITEMS, |items| items.parse().unwrap());
        let mut responses = 0;
        for (list, parent) in sample.layout.parents.iter().enumerate() {
            let flat = [(false, 0), (true, 0), (true, 32_000)].map(|(is_distinct, padding)| Enlargement {
                lists: vec![(list, items)],
                is_distinct,
                padding,
            });
            let nested = parent.map(|parent| Enlargement {
                lists: vec![(parent, items.isqrt()), (list, items.isqrt())],
                ..Enlargement::default()
            });
            for enlargement in flat.iter().chain(&nested) {
                responses += usize::from(self.try_enlarged(sample, enlargement).await?);
            }
        }
        Ok(responses)
    }

    /// Enlarges the first innermost list twice: to just within the decode budget, and to the longest length in
    /// `MAXIMAL_ITEMS` that the broker accepts. Returns 1 if the broker accepted one of those lengths, and 0 otherwise.
    async fn try_maximal_list(&self, sample: &Sample) -> Result<usize, String> {
        let parents = &sample.layout.parents;
        let Some(list) = (0..parents.len()).find(|list| !parents.contains(&Some(*list))) else { return Ok(0) };
        self.try_enlarged(sample, &Enlargement { lists: vec![(list, BUDGET_ITEMS)], ..Enlargement::default() }).await?;
        for items in MAXIMAL_ITEMS {
            let enlargement = Enlargement { lists: vec![(list, items)], is_distinct: true, padding: 0 };
            if self.try_enlarged(sample, &enlargement).await? {
                return Ok(1);
            }
        }
        Ok(0)
    }
}

/// The sample request of one version of an API.
struct Sample {
    api: ApiKey,
    version: i16,
    header: Bytes,
    layout: Layout,
}

impl Sample {
    fn of(api: ApiKey, version: i16, topic_id: [u8; 16]) -> Self {
        let (header, body) = encode(&samples::request(api, version), version).unwrap();
        let mut body = body.to_vec();
        while let Some(at) = body.windows(16).position(|bytes| bytes == SAMPLE_TOPIC_ID) {
            body[at..at + 16].copy_from_slice(&topic_id);
        }
        // A header without a client id has 10 bytes. In flexible versions, it has one more byte for tagged fields.
        let layout = Layout::of(api, version, &body, header.len() > 10);
        Self { api, version, header, layout }
    }
}

const DENY: i8 = 2;
const ALLOW: i8 = 3;

/// ACLs for all operations of all users on all topics, groups and transactional ids, and on the cluster.
fn acls(permission: i8) -> CreateAclsRequest {
    let creations = [(2, "*"), (3, "*"), (5, "*"), (4, "kafka-cluster")].map(|(resource_type, name)| {
        message!(AclCreation {
            resource_type: resource_type,
            resource_name: name.into(),
            resource_pattern_type: 3,
            principal: "User:*".into(),
            host: "*".into(),
            operation: 2,
            permission_type: permission,
        })
    });
    message!(CreateAclsRequest { creations: creations.to_vec() })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scenario {
    EachList,
    EachListDenied,
    MaximalList,
}

impl Scenario {
    /// Starts and populates a broker. Returns it with the id of its topic.
    async fn start(self) -> (Broker, [u8; 16]) {
        let is_denied = self == Self::EachListDenied;
        let setting =
            if is_denied { ("allow.everyone.if.no.acl.found", "true") } else { ("super.users", "User:ANONYMOUS") };
        let broker = Broker::start(&[setting]);
        let topic_id = broker.populate().await;
        if is_denied {
            let mut client = broker.connect().await;
            call!(client, CreateAcls 3, acls(DENY));
            assert!(call!(client, Metadata 12, message!(MetadataRequest { topics: None })).topics.is_empty());
        }
        (broker, topic_id)
    }

    /// Runs the scenario for every API. Returns the number of responses.
    async fn run(self) -> usize {
        let (mut broker, mut topic_id) = self.start().await;
        let mut responses = 0;
        let mut failures = Vec::new();
        for api in ApiKey::ALL {
            let (oldest, newest) = api.served();
            for version in BTreeSet::from([if self == Self::MaximalList { newest } else { oldest }, newest]) {
                if self != Self::EachListDenied {
                    // Earlier requests may have deleted the topic or the groups.
                    topic_id = broker.populate().await;
                }
                let sample = Sample::of(*api, version, topic_id);
                let outcome = match self {
                    Self::EachList | Self::EachListDenied => broker.try_each_list(&sample).await,
                    Self::MaximalList => broker.try_maximal_list(&sample).await,
                };
                match outcome {
                    Ok(count) => responses += count,
                    Err(failure) => {
                        failures.push(failure);
                        (broker, topic_id) = self.start().await;
                    }
                }
            }
        }
        let log = broker.log();
        failures.extend(
            log.lines().filter(|line| line.contains("panicked") || line.contains(" ERROR ")).map(str::to_owned),
        );
        assert!(failures.is_empty(), "{}", failures.join("\n"));
        responses
    }
}

#[tokio::test]
async fn repeated_nested_and_long_named_lists_in_every_api_get_bounded_responses() {
    assert!(Scenario::EachList.run().await > 500);
}

#[tokio::test]
async fn lists_from_a_client_without_permissions_get_bounded_responses() {
    assert!(Scenario::EachListDenied.run().await > 500);
}

#[tokio::test]
async fn longest_accepted_list_of_each_api_stays_within_the_memory_limit() {
    assert!(Scenario::MaximalList.run().await > 50);
}
