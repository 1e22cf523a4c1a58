//! Starts, kills and pauses the broker and the gateway.

use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use streamkeeper::torture::{CrashableServer, WorkloadRng};
use tokio::process::{Child, Command};

use super::options::{Broker, Fault, Options};
use crate::ports::claim_ports;

/// Short sessions, so that a paused member is fenced and a killed one is replaced quickly.
const STREAMS_SETTINGS: [&str; 5] = [
    "group.streams.min.session.timeout.ms=6000",
    "group.streams.session.timeout.ms=6000",
    "group.streams.min.heartbeat.interval.ms=500",
    "group.streams.heartbeat.interval.ms=500",
    "group.streams.initial.rebalance.delay.ms=0",
];
const CONSUMER_SETTINGS: [&str; 5] = [
    "group.consumer.min.session.timeout.ms=6000",
    "group.consumer.session.timeout.ms=6000",
    "group.consumer.min.heartbeat.interval.ms=500",
    "group.consumer.heartbeat.interval.ms=500",
    "group.initial.rebalance.delay.ms=0",
];
/// Small files and frequent checkpoints, so that crashes hit rolls and checkpoints.
const STORAGE_SETTINGS: [&str; 3] =
    ["journal.max.bytes=1048576", "log.segment.bytes=1048576", "checkpoint.interval.ms=2000"];

/// The start command for a single broker of this Apache Kafka version.
pub fn kafka_command(version: &str) -> String {
    let start = crate::toolchains::kafka(version);
    let variables =
        start.get_envs().map(|(name, value)| format!("{}={}", name.display(), quote(value.unwrap_or_default())));
    let variables = variables.collect::<Vec<_>>().join(" ");
    let script = quote(start.get_program());
    let settings = [STREAMS_SETTINGS, CONSUMER_SETTINGS].concat().join(" ");
    // The script uses the subdirectory `data`, which is `DATA_DIR`.
    let dir = "\"$(dirname \"$DATA_DIR\")\"";
    format!("{variables} exec {script} {version} {dir} 0 1 $PORT {settings} log.index.size.max.bytes=65536")
}

fn own_command(options: &Options, arguments: &str, settings: &[&str]) -> String {
    let binary = quote(options.binary.as_os_str());
    let settings = settings.join(" --override ");
    format!("exec {binary} {arguments} --listen 127.0.0.1:$PORT --http 127.0.0.1:0 --override {settings}")
}

fn quote(text: &std::ffi::OsStr) -> String {
    format!("'{}'", text.to_string_lossy().replace('\'', r"'\''"))
}

/// The servers that the run controls. Killed when dropped.
pub struct Servers {
    pub broker: Option<Server>,
    pub gateway: Option<Server>,
    /// The addresses of the brokers, or of the gateway if there is one.
    pub bootstrap: String,
    _claim: TcpListener,
}

impl Servers {
    pub async fn start(options: &Options, name: &str, dir: &Path) -> Result<Self, String> {
        let (port, claim) = claim_ports(25_000);
        let mut servers = Self { broker: None, gateway: None, bootstrap: format!("127.0.0.1:{port}"), _claim: claim };
        let command = match &options.broker {
            Broker::Own => {
                let upstream = ["group.coordinator.rebalance.protocols=classic,consumer"];
                let streams = if options.has_gateway { &upstream[..] } else { &STREAMS_SETTINGS };
                let settings = [streams, &CONSUMER_SETTINGS, &STORAGE_SETTINGS].concat();
                Some(own_command(options, "serve --data-dir \"$DATA_DIR\"", &settings))
            }
            Broker::Command(command) => Some(command.clone()),
            Broker::Address(address) => {
                servers.bootstrap.clone_from(address);
                None
            }
        };
        if let Some(command) = command {
            let can_lose_power = options.faults.contains(&Fault::PowerLoss);
            servers.broker = Some(Server::new(&command, port, &dir.join("broker"), can_lose_power).await?);
        }
        if options.has_gateway {
            // Without the watchdog, a paused gateway resumes with its old state.
            let upstream = quote(servers.bootstrap.as_ref());
            let arguments = format!("gateway --name {name} --upstream {upstream} --watchdog-timeout-ms 0");
            let command = own_command(options, &arguments, &STREAMS_SETTINGS);
            servers.gateway = Some(Server::new(&command, port + 10, &dir.join("gateway"), false).await?);
            servers.bootstrap = format!("127.0.0.1:{}", port + 10);
        }
        Ok(servers)
    }

    /// Fails if a server has exited on its own or has failed to restart.
    pub async fn check_running(&mut self) -> Result<(), String> {
        for (name, server) in [("broker", &mut self.broker), ("gateway", &mut self.gateway)] {
            let Some(server) = server else { continue };
            if server.running.is_none() {
                return Err(format!("the {name} is not running"));
            }
            if let Some(exit) = server.process.unexpected_exit().await {
                return Err(format!("the {name} exited with {exit}"));
            }
        }
        Ok(())
    }
}

pub struct Server {
    /// The server's process group, and a process that kills the group if this test is interrupted or killed.
    running: Option<(Pid, Child)>,
    process: CrashableServer,
}

impl Server {
    async fn new(command: &str, port: u16, dir: &Path, can_lose_power: bool) -> Result<Self, String> {
        let process = CrashableServer::new(command, (port, port + 1), dir, can_lose_power);
        let mut server = Self { running: None, process: process.map_err(|error| error.to_string())? };
        server.start().await?;
        Ok(server)
    }

    async fn start(&mut self) -> Result<(), String> {
        let group = self.process.start().await.map_err(|error| error.to_string())?;
        let mut reaper = Command::new("sh");
        reaper.args(["-c", &format!("read -r _; kill -s KILL -- -{group}")]);
        let reaper = reaper.stdin(Stdio::piped()).stderr(Stdio::null()).process_group(0).kill_on_drop(true).spawn();
        self.running = Some((Pid::from_raw(group).expect("a process id"), reaper.expect("sh starts")));
        Ok(())
    }

    /// Kills and restarts the server. With `power_loss`, unsynced writes are discarded in between.
    pub async fn crash(&mut self, power_loss: Option<&mut WorkloadRng>) -> Result<(), String> {
        self.running = None;
        match power_loss {
            Some(rng) => self.process.lose_power(rng).await.map_err(|error| error.to_string())?,
            None => self.process.kill().await,
        }
        self.start().await
    }

    pub async fn pause(&self, duration: Duration) -> Result<(), String> {
        let (group, _) = self.running.as_ref().expect("the server has started");
        let signal = |signal| kill_process_group(*group, signal).map_err(|error| format!("cannot pause: {error}"));
        signal(Signal::STOP)?;
        tokio::time::sleep(duration).await;
        signal(Signal::CONT)
    }
}
