//! Consumer groups with each client library: members join, leave, crash and rejoin, and every record is read exactly
//! once.
//!
//! Set `STREAMKEEPER_INTEROP_SERVER=HOST:PORT` to run the same scenarios against a running broker, such as Apache
//! Kafka, which defines the expected behaviour. That broker needs a `group.consumer.session.timeout.ms` of a few
//! seconds.

use std::process::Command;

use tempfile::TempDir;

use crate::members::GroupHarness;
use crate::support::{Launcher, Process};
use crate::toolchains::{go, java, node, python};

/// The broker under test: started by the test, or named by `STREAMKEEPER_INTEROP_SERVER`.
struct Server {
    bootstrap: String,
    _process: Option<(Process, TempDir)>,
}

impl Server {
    fn start() -> Self {
        if let Ok(bootstrap) = std::env::var("STREAMKEEPER_INTEROP_SERVER") {
            return Self { bootstrap, _process: None };
        }
        let dir = tempfile::tempdir().expect("a temporary directory");
        let process = Launcher::fixture(dir.path())
            .set("group.consumer.min.session.timeout.ms", "1000")
            .set("group.consumer.session.timeout.ms", "6000")
            .start();
        Self { bootstrap: process.bootstrap().to_owned(), _process: Some((process, dir)) }
    }
}

/// The optional features that a client library supports with a given group protocol.
#[derive(Clone, Copy)]
struct Features {
    /// A static member gets its partitions back when it rejoins.
    static_members: bool,
    /// A regex subscription picks up topics that are created later.
    regex: bool,
}

const ALL_FEATURES: Features = Features { static_members: true, regex: true };

/// Runs the scenario: three members join, one restarts, one crashes, and the other two leave.
fn run_scenario(bootstrap: &str, client: &str, protocol: &str, features: Features, program: fn() -> Command) {
    let name = format!("{client}-{protocol}-{}", std::process::id());
    let orders = format!("{name}-orders");
    let late = format!("{name}-late");
    let pattern = format!("^{name}-.*");
    let instance = features.static_members.then_some("till");
    let mut group = GroupHarness::new(program, bootstrap, &name);
    group.create_topic(&orders, 6);
    // Start all processes up front, since they are slow to start. Each member joins only when the scenario tells it to.
    let members = [
        ("anna", &orders, None),
        ("bert", &orders, None),
        ("till", &pattern, instance),
        ("till-again", &pattern, instance),
    ];
    for (member, topics, instance) in members {
        group.start(member, protocol, topics, instance);
    }

    let three = ["anna", "bert", "till"];
    for member in three {
        group.join(member);
    }
    group.wait("three members share the partitions", |group| {
        group.is_shared_by(&three) && three.iter().all(|member| group.assigned(member).len() == 2)
    });
    group.write(10);
    group.wait_for_all();

    let before = ["till", "anna", "bert"].map(|member| group.assigned(member));
    group.leave("till");
    group.write(10);
    group.join("till-again");
    group.wait_for_all();
    group.wait("three members share the partitions again", |group| group.is_shared_by(&["anna", "bert", "till-again"]));
    if features.static_members {
        assert_eq!(
            ["till-again", "anna", "bert"].map(|member| group.assigned(member)),
            before,
            "the static member's restart moves no partitions"
        );
    }

    group.kill("bert");
    if features.regex {
        group.create_topic(&late, 2);
    }
    group.write(10);
    group.wait("two members share the partitions, including new regex matches", |group| {
        group.is_shared_by(&["anna", "till-again"])
    });
    group.wait_for_all();

    group.leave("anna");
    group.write(10);
    group.wait("one member has all partitions", |group| group.is_shared_by(&["till-again"]));
    group.wait_for_all();
    group.leave("till-again");
    assert_eq!(group.duplicates(), 0, "each record is read once");
}

/// Replaces member `old` with `new`, and waits until `new` shares the partitions with `other`.
fn replace_member(group: &mut GroupHarness, old: &str, new: &str, other: &str) {
    group.leave(old);
    group.join(new);
    group.wait("two members share the partitions", |group| group.is_shared_by(&[new, other]));
}

#[test]
fn group_migrates_to_the_consumer_protocol_and_back_under_load() {
    let server = Server::start();
    let topic = format!("moves-{}", std::process::id());
    let mut group = GroupHarness::new(|| java("4.4.0", "streamkeeper.Member"), &server.bootstrap, &topic);
    group.create_topic(&topic, 4);
    let members = [
        ("anna", "classic"),
        ("bert", "classic"),
        ("cleo", "consumer"),
        ("dora", "consumer"),
        ("emil", "classic"),
        ("finn", "classic"),
    ];
    for (member, protocol) in members {
        group.start(member, protocol, &topic, None);
    }

    group.set_producing(true);
    group.join("anna");
    group.join("bert");
    group.wait("two members share the partitions", |group| group.is_shared_by(&["anna", "bert"]));
    assert_eq!(group.group_type(), "classic");
    replace_member(&mut group, "anna", "cleo", "bert");
    assert_eq!(group.group_type(), "consumer");
    replace_member(&mut group, "bert", "dora", "cleo");
    replace_member(&mut group, "cleo", "emil", "dora");
    assert_eq!(group.group_type(), "consumer");
    replace_member(&mut group, "dora", "finn", "emil");
    assert_eq!(group.group_type(), "classic");
    group.set_producing(false);
    group.wait_for_all();
    eprintln!("{} records were read again", group.duplicates());
}

fn franz_go() -> Command {
    let mut program = go();
    program.arg("member");
    program
}

macro_rules! client_tests {
    ($($test:ident: $client:literal, $protocol:literal, $features:expr, $program:expr;)+) => {
        $(
            #[test]
            fn $test() {
                run_scenario(&Server::start().bootstrap, $client, $protocol, $features, $program);
            }
        )+

        /// Runs the scenario with every client against a running broker, for the given group protocols.
        pub fn run_all_clients(bootstrap: &str, protocols: &[&str]) {
            $(if protocols.contains(&$protocol) {
                run_scenario(bootstrap, $client, $protocol, $features, $program);
            })+
        }
    };
}

client_tests! {
    java_with_the_classic_protocol: "java", "classic", ALL_FEATURES, || java("4.4.0", "streamkeeper.Member");
    java_with_the_consumer_protocol: "java", "consumer", ALL_FEATURES, || java("4.4.0", "streamkeeper.Member");
    librdkafka_with_the_classic_protocol: "librdkafka", "classic", ALL_FEATURES, || python("member_librdkafka.py");
    librdkafka_with_the_consumer_protocol: "librdkafka", "consumer", ALL_FEATURES, || python("member_librdkafka.py");
    franz_go_with_the_classic_protocol: "franz-go", "classic", ALL_FEATURES, franz_go;
    // franz-go leaves without its instance id, which Kafka rejects, so a static member stays in the group until its
    // session times out.
    franz_go_with_the_consumer_protocol: "franz-go", "consumer", Features { static_members: false, ..ALL_FEATURES }, franz_go;
    aiokafka_with_the_classic_protocol: "aiokafka", "classic", ALL_FEATURES, || python("member_aiokafka.py");
    kafka_python_with_the_classic_protocol: "kafka-python", "classic", Features { regex: false, ..ALL_FEATURES }, || python("member_kafka_python.py");
    kafkajs_with_the_classic_protocol: "kafkajs", "classic", Features { static_members: false, regex: false }, || node("member.js");
}
