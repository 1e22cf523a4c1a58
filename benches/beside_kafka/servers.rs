//! The processes that are measured.

use std::fs;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::{FindCoordinatorRequest, OffsetFetchRequest};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::workloads::SESSIONS;

/// Those of Kafka's own start script.
const JVM: &str = "-Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35";
/// Kafka's defaults, where those of the tests differ.
const DEFAULTS: [&str; 2] = ["offsets.topic.num.partitions=50", "log.cleaner.dedupe.buffer.size=134217728"];

/// Killed when dropped.
pub struct Server {
    pub name: &'static str,
    pub address: String,
    command: Command,
    child: Child,
    folder: TempDir,
}

impl Server {
    pub async fn kafka() -> Self {
        Self::start(
            "Kafka",
            concat!(env!("CARGO_MANIFEST_DIR"), "/tests/interop/kafka/start"),
            |command, folder, port| {
                command
                    .arg("4.4.0")
                    .arg(folder.path())
                    .args(["0", "1", &port.to_string()])
                    .args(DEFAULTS)
                    .args(SESSIONS)
                    .env("KAFKA_JVM", JVM);
            },
        )
        .await
    }

    pub async fn ours(name: &'static str, program: &str, durability: &str) -> Self {
        Self::start(name, program, |command, folder, port| {
            command
                .args(["serve", "--http=127.0.0.1:0", &format!("--listen=127.0.0.1:{port}"), "--data-dir"])
                .arg(folder.path());
            command
                .arg(format!("--override=durability={durability}"))
                .args(SESSIONS.map(|setting| format!("--override={setting}")));
        })
        .await
    }

    async fn start(name: &'static str, program: &str, arguments: impl FnOnce(&mut Command, &TempDir, u16)) -> Self {
        let are_free = |first: &u16| (*first..first + 3).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok());
        let port = (23_000..24_000).find(are_free).expect("there are free ports");
        let (mut command, folder) = (Command::new(program), tempfile::tempdir().expect("a temporary folder"));
        arguments(&mut command, &folder, port);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        let mut server = Self { name, address: format!("127.0.0.1:{port}"), command, child, folder };
        server.until_ready().await;
        server
    }

    /// Tells after how many ms it is ready again.
    pub async fn restart(&mut self, signal: &str) -> f64 {
        assert!(
            Command::new("kill")
                .args([format!("-{signal}"), self.child.id().to_string()])
                .status()
                .expect("kill runs")
                .success()
        );
        self.child.wait().expect("it ends");
        let began = Instant::now();
        self.child = self.command.spawn().expect("it starts");
        self.until_ready().await;
        began.elapsed().as_secs_f64() * 1e3
    }

    /// Until it answers for groups in all partitions of Kafka's offsets.
    async fn until_ready(&mut self) {
        let groups =
            (0..500).map(|number| message!(OffsetFetchRequestGroup { group_id: format!("group-{number}").into() }));
        let request = message!(OffsetFetchRequest { groups: groups.collect() });
        let is_ready = async || {
            let mut client = Client::connect(&self.address).await.ok()?;
            client.ask(&message!(FindCoordinatorRequest { key: "any".into() }), 3).await.ok()?;
            Some(client.ask(&request, 9).await.ok()?.groups.iter().all(|group| group.error_code == 0))
        };
        let began = Instant::now();
        while is_ready().await != Some(true) {
            assert!(
                matches!(self.child.try_wait(), Ok(None)) && began.elapsed().as_secs() < 600,
                "{:?} does not serve",
                self.command
            );
            sleep(Duration::from_millis(1) + began.elapsed() / 50).await;
        }
    }

    pub fn cpu_seconds(&self) -> f64 {
        let stat = self.read("stat");
        (number(&stat, 13) + number(&stat, 14)) / 100.0
    }

    pub fn memory_mebibytes(&self) -> f64 {
        number(self.read("status").split_once("VmRSS:").expect("it has memory").1, 0) / 1024.0
    }

    pub fn disk_megabytes(&self) -> f64 {
        let told = Command::new("du").arg("-sB1").arg(self.folder.path()).output().expect("du runs");
        number(&String::from_utf8_lossy(&told.stdout), 0) / 1e6
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(format!("/proc/{}/{file}", self.child.id())).expect("it runs")
    }
}

fn number(text: &str, place: usize) -> f64 {
    text.split_whitespace().nth(place).and_then(|word| word.parse().ok()).expect("a number")
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
