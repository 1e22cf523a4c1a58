//! An upstream test cluster on loopback. Unauthenticated clients are super users. The SASL users `gateway`, `ann` and
//! `bob` have only the permissions that ACLs grant them.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use streamkeeper::client::{Admin, AdminOptions};
use tempfile::TempDir;

use super::eventually;
use crate::ports::claim_ports;
use crate::support::send_signal;
use crate::toolchains::kafka;

/// Disables streams groups, so that a Streamkeeper broker can be a gateway's upstream cluster.
pub const NO_STREAMS_GROUPS: &str = "group.coordinator.rebalance.protocols=classic,consumer";

const SETTINGS: &[&str] = &[
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users=User:ANONYMOUS",
    "sasl.enabled.mechanisms=PLAIN",
    "listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
     user_gateway=\"secret\" user_ann=\"secret\" user_bob=\"secret\";",
    "group.initial.rebalance.delay.ms=0",
    "group.consumer.min.heartbeat.interval.ms=100",
    "group.consumer.heartbeat.interval.ms=500",
    "group.consumer.min.session.timeout.ms=1000",
    // Long enough for a static member to rejoin on a host that runs several brokers.
    "group.consumer.session.timeout.ms=15000",
];

/// A set of broker processes. Killed when dropped.
pub struct Cluster {
    /// The Apache Kafka version, or `None` for Streamkeeper.
    version: Option<&'static str>,
    pub first_port: u16,
    broker_count: u16,
    brokers: Vec<Child>,
    dir: TempDir,
    /// Holds the last port of the range, which marks the range as taken for other tests.
    _claim: TcpListener,
}

impl Cluster {
    pub fn kafka(version: &'static str, count: u16) -> Self {
        Self::start(Some(version), count)
    }

    pub fn streamkeeper() -> Self {
        Self::start(None, 1)
    }

    fn start(version: Option<&'static str>, broker_count: u16) -> Self {
        // Gateways use the ports from offset 10 on.
        let (first_port, claim) = claim_ports(24_000);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mut cluster = Self { version, first_port, broker_count, brokers: Vec::new(), dir, _claim: claim };
        cluster.brokers = (0..broker_count.into()).map(|id| cluster.start_broker(id)).collect();
        cluster
    }

    fn start_broker(&self, id: usize) -> Child {
        let data = self.dir().join(id.to_string());
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        if let Some(start) = self.version.map(kafka) {
            command = start;
            command
                .arg(data)
                .args([id.to_string(), self.broker_count.to_string(), self.first_port.to_string()])
                .args(SETTINGS);
        } else {
            let listeners =
                format!("listeners=PLAINTEXT://{},SASL_PLAINTEXT://{}", self.bootstrap(), self.sasl_address());
            command.args(["serve", "--http", "127.0.0.1:0", "--data-dir"]).arg(data);
            command.args(
                SETTINGS.iter().chain(&[NO_STREAMS_GROUPS, &listeners]).flat_map(|setting| ["--override", setting]),
            );
        }
        let log =
            || File::options().create(true).append(true).open(self.dir().join("log")).expect("the log file opens");
        command.stdout(log()).stderr(log()).spawn().expect("the broker starts")
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn bootstrap(&self) -> String {
        (0..self.broker_count).map(|id| format!("127.0.0.1:{}", self.first_port + 3 * id)).collect::<Vec<_>>().join(",")
    }

    /// The address of the first broker's SASL/PLAIN listener.
    pub fn sasl_address(&self) -> String {
        format!("127.0.0.1:{}", self.first_port + 1)
    }

    pub fn signal(&self, id: usize, signal: &str) {
        send_signal(self.brokers[id].id(), signal);
    }

    /// Waits for a broker to exit, then starts it again.
    pub fn restart(&mut self, id: usize) {
        self.brokers[id].wait().expect("the broker exits");
        self.brokers[id] = self.start_broker(id);
    }

    /// Waits until all brokers respond and all replicas are in sync.
    pub async fn wait_until_healthy(&mut self) {
        eventually("the cluster is healthy", async || {
            let has_exited = self.brokers.iter_mut().any(|broker| !matches!(broker.try_wait(), Ok(None)));
            assert!(!has_exited, "a broker exited: {}", fs::read_to_string(self.dir().join("log")).unwrap_or_default());
            for address in self.bootstrap().split(',') {
                let mut admin = Admin::connect(&[address], short_timeouts()).await.ok()?;
                let topics = admin.list_topics().await.ok()?;
                let mut partitions = topics.values().flat_map(|topic| topic.partitions.values());
                let count = usize::from(self.broker_count);
                let has_all_brokers = admin.nodes().len() == count;
                let is_in_sync = partitions.all(|partition| partition.in_sync_replicas.len() == count);
                if !has_all_brokers || !is_in_sync {
                    return None;
                }
            }
            Some(())
        })
        .await;
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for broker in &mut self.brokers {
            let _ = broker.kill();
            let _ = broker.wait();
        }
    }
}

/// Admin client options with short timeouts, since a broker may be frozen.
pub fn short_timeouts() -> AdminOptions {
    AdminOptions {
        timeout: Duration::from_secs(10),
        request_timeout: Duration::from_secs(2),
        ..AdminOptions::default()
    }
}
