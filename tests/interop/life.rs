//! The ordinary life of a group, with every client library, near the broker and far from it. The broker and the clients
//! have their default timeouts, so this is where a departure from Kafka meets the clients that it was not made for.

#![allow(clippy::disallowed_methods, reason = "the clients are separate processes that run in real time")]

use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::members::GroupHarness;
use crate::ports::claim_ports;
use crate::relay::Relay;
use crate::support::{Launcher, Process, http};
use crate::toolchains::{go, java, node, python};

const GROUP: &str = "billing";
const TOPIC: &str = "orders";
const ROUND_TRIP: Duration = Duration::from_secs(1);

pub type Program = fn() -> Command;

/// Each library's name, its group protocols, and its member program.
pub const CLIENTS: [(&str, &[&str], Program); 9] = [
    ("java", &["classic", "consumer"], || java("4.4.0", "streamkeeper.Member")),
    ("kafka-streams", &["streams"], || java("4.4.0", "streamkeeper.StreamsMember")),
    ("librdkafka", &["classic", "consumer"], || python("member_librdkafka.py")),
    ("franz-go", &["classic", "consumer"], || go_member("member")),
    ("aiokafka", &["classic"], || python("member_aiokafka.py")),
    ("kafka-python", &["classic"], || python("member_kafka_python.py")),
    ("kafkajs", &["classic"], || node("member.js")),
    ("sarama", &["classic"], || go_member("sarama")),
    ("kafka-go", &["classic"], || go_member("kafka-go")),
];

/// A broker, and a group with one member at a time.
struct Life {
    group: GroupHarness,
    launcher: Launcher,
    broker: Process,
}

impl Life {
    /// Starts a member with these variables in its environment.
    fn join(&mut self, name: &str, protocol: &str, program: Program, variables: &'static [&str]) {
        self.group.set_program(move || {
            let mut command = program();
            command.env("DEFAULT_TIMEOUTS", "1").envs(variables.iter().map(|variable| (variable, "1")));
            command
        });
        self.group.start(name, protocol, TOPIC, None);
        self.group.join(name);
    }

    /// Produces more records, and waits until the group has read and committed all.
    fn consume(&mut self, step: &str) {
        self.group.write(2);
        self.group.wait(&format!("all records are read {step}"), GroupHarness::has_read_all);
        let path = format!("/groups/{GROUP}/wait?for=caught-up&timeout_ms=120000");
        let (status, response) = http::json(self.broker.http(), "GET", &path, "");
        assert_eq!(status, 200, "all records are committed {step}: {response}");
        assert_eq!(self.group.duplicates(), 0, "each record is read once {step}");
    }

    fn restart_broker(mut self) -> Self {
        self.broker.kill();
        self.broker = self.launcher.start();
        self.group.reconnect(self.broker.bootstrap());
        self
    }

    /// Waits for the member's first heartbeat to a restarted broker. Some clients rejoin after an outage, and would
    /// rightly repeat what they have read before that.
    fn await_heartbeat(&mut self) {
        let is_heartbeat = |line: &str| line.contains("Heartbeat\"") && !line.ends_with(" 0");
        self.group.wait("the member is back", |_| {
            thread::sleep(Duration::from_millis(500));
            http::get(self.broker.http(), "/metrics").expect("a response").1.lines().any(is_heartbeat)
        });
    }
}

fn live(protocol: &str, program: Program, is_distant: bool) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (port, _claim) = claim_ports(21_200);
    let relay = is_distant.then(|| Relay::start(port, ROUND_TRIP));
    let address = relay.as_ref().map_or_else(|| format!("127.0.0.1:{port}"), |relay| relay.address.clone());
    let advertised = format!("PLAINTEXT://{address}");
    let launcher = Launcher::on(dir.path()).port(port).set("advertised.listeners", &advertised).quiet();
    let broker = launcher.start();
    let mut group = GroupHarness::new(program, &address, GROUP);
    group.reconnect(broker.bootstrap());
    group.create_topic(TOPIC, 2);
    group.write(2);

    // The restart keeps the next records out of the partitions' first leader epoch.
    let mut life = Life { group, launcher, broker }.restart_broker();
    life.join("predecessor", "classic", || go_member("member"), &["ZERO_EPOCH"]);
    life.consume("by a Go program that commits leader epoch 0");
    life.group.leave("predecessor");

    for (name, variables) in [("automatic", &["AUTO_COMMIT"][..]), ("manual", &[])] {
        life.join(name, protocol, program, variables);
        life.consume(&format!("with {name} commits"));
        life = life.restart_broker();
        life.await_heartbeat();
        life.consume(&format!("with {name} commits, after a restart of the broker"));
        life.group.leave(name);
    }
    assert_eq!(life.group.duplicates(), 0, "each record is read once");
}

fn go_member(mode: &str) -> Command {
    let mut program = go();
    program.arg(mode);
    program
}

#[test]
fn every_client_reads_each_record_once_through_restarts() {
    // Build all programs before any timeout runs.
    for (.., program) in CLIENTS {
        program();
    }
    let mut lives = Vec::new();
    for (client, protocols, program) in CLIENTS {
        for (protocol, is_distant) in protocols.iter().flat_map(|protocol| [(protocol, false), (protocol, true)]) {
            let name = format!("{client}, {protocol}, {}", if is_distant { "distant" } else { "near" });
            let life = thread::Builder::new().name(name.clone()).spawn(move || live(protocol, program, is_distant));
            lives.push((name, life.expect("a thread starts")));
        }
    }
    let failed: Vec<String> =
        lives.into_iter().filter_map(|(name, life)| life.join().is_err().then_some(name)).collect();
    assert!(failed.is_empty(), "failed: {failed:#?}");
}
