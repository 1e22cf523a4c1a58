//! Starts Kafka and Streamkeeper with settings under which no result depends on the time.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Child;

use crate::polling::wait_until;
use crate::ports::claim_ports;
use crate::support::{Launcher, Process};
use crate::toolchains::kafka;

const KAFKA_VERSION: &str = "4.4.0";

const COMMON_SETTINGS: &[&str] = &[
    "group.initial.rebalance.delay.ms=0",
    "group.streams.initial.rebalance.delay.ms=0",
    // The default assignor is `range`, because its result is fully specified.
    "group.consumer.assignors=range,uniform",
    "group.streams.assignors=sticky",
    "offsets.retention.check.interval.ms=86400000",
];

/// Settings that consumer, streams and share groups each have, without their `group.TYPE.` prefix.
const GROUP_TYPE_SETTINGS: &[&str] = &[
    "assignment.interval.ms=0",
    "max.assignment.interval.ms=3600000",
    "assignor.offload.enable=false",
    "session.timeout.ms=3600000",
    "max.session.timeout.ms=3600000",
    "max.size=4",
];

const KAFKA_SETTINGS: &[&str] = &[
    "offsets.topic.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "share.coordinator.state.topic.replication.factor=1",
    "share.coordinator.state.topic.min.isr=1",
    "group.coordinator.append.linger.ms=0",
    "share.coordinator.append.linger.ms=0",
    "controller.quorum.append.linger.ms=0",
    "log.index.size.max.bytes=65536",
    "log.segment.delete.delay.ms=5000",
    // The broker must not lose its registration when the host is busy.
    "broker.session.timeout.ms=600000",
];

fn settings() -> Vec<String> {
    let mut settings: Vec<String> = COMMON_SETTINGS.iter().map(ToString::to_string).collect();
    for group_type in ["consumer", "streams", "share"] {
        settings.extend(GROUP_TYPE_SETTINGS.iter().map(|setting| format!("group.{group_type}.{setting}")));
    }
    settings
}

/// Starts Streamkeeper with its data under `dir`. `overrides` take precedence over the usual settings.
pub fn start_streamkeeper(dir: &Path, overrides: &[&str]) -> Process {
    let mut launcher = Launcher::ephemeral(dir).quiet();
    for setting in settings().iter().map(String::as_str).chain(overrides.iter().copied()) {
        launcher = launcher.argument("--override").argument(setting);
    }
    launcher.start()
}

/// A Kafka broker. Killed when dropped.
pub struct Kafka {
    child: Child,
    pub address: String,
    /// Marks the broker's ports as taken for other tests.
    _claim: TcpListener,
}

impl Kafka {
    /// Starts Kafka with its data under `dir`, and waits until it accepts connections.
    pub fn start(dir: &Path) -> Self {
        let (port, claim) = claim_ports(21_000);
        let log_path = dir.join("kafka.log");
        let log = File::create(&log_path).expect("the log file is created");
        let mut command = kafka(KAFKA_VERSION);
        command.arg(dir.join("kafka")).args(["0", "1", &port.to_string()]).args(settings()).args(KAFKA_SETTINGS);
        command.stdout(log.try_clone().expect("the log file is open")).stderr(log);
        let child = command.spawn().expect("Kafka starts");
        let mut kafka = Self { child, address: format!("127.0.0.1:{port}"), _claim: claim };
        wait_until("Kafka accepts connections", || {
            let has_exited = !matches!(kafka.child.try_wait(), Ok(None));
            assert!(!has_exited, "Kafka exited: {}", fs::read_to_string(&log_path).unwrap_or_default());
            TcpStream::connect(&kafka.address).ok()
        });
        kafka
    }
}

impl Drop for Kafka {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
