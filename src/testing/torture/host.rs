//! Runs the broker under test as a child process. It can be this binary or any other Kafka-compatible broker.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use streamkeeper_client::Client;
use streamkeeper_platform::Os;
use streamkeeper_platform::process::{ProcessGroup, exit_signal};
use streamkeeper_protocol::messages::ApiVersionsRequest;
use streamkeeper_storage::disk::bytes_under;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::{Instant, sleep, timeout};

use super::clients::Registry;
use super::configuration::{Configuration, SHELL};
use super::neighbors::Neighbors;
use super::shim::Shim;
use super::violation::{Violation, ViolationKind};
use super::{RoundFailure, TortureError};

/// How long the broker may take to start.
const START_TIMEOUT: Duration = Duration::from_mins(2);
/// Begins the line in the log that precedes each startup of our own broker.
const START_LINE: &str = "torture starts the broker with:";
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The broker to test.
pub(super) enum BrokerCommand {
    /// This binary.
    Own(PathBuf),
    /// A command for `sh -c`, and the ports passed to it as `PORT` and `SPARE_PORT`.
    External { command: String, port: u16, spare_port: u16 },
}

impl BrokerCommand {
    /// Uses `command` if given, and this binary otherwise. Also returns a port for the broker's schema registry.
    /// For this binary, that port is 0, which lets the system choose.
    pub(super) fn new(command: Option<&str>) -> Result<(Self, u16), TortureError> {
        let Some(command) = command else {
            let path =
                std::env::current_exe().map_err(TortureError::io("find", Path::new("the current executable")))?;
            return Ok((Self::Own(path), 0));
        };
        if Os::CURRENT == Os::Windows {
            let reason = io::Error::new(io::ErrorKind::Unsupported, "this requires Linux or macOS");
            return Err(TortureError::io("run", Path::new("--server"))(reason));
        }
        let [port, spare_port, registry_port] =
            free_ports().map_err(TortureError::io("find", Path::new("a free port")))?;
        Ok((Self::External { command: command.to_owned(), port, spare_port }, registry_port))
    }

    pub(super) const fn is_own(&self) -> bool {
        matches!(self, Self::Own(_))
    }
}

/// Finds three free ports. If another process takes one before the broker binds it, the broker fails to start.
fn free_ports() -> io::Result<[u16; 3]> {
    let bind = || TcpListener::bind("127.0.0.1:0");
    let first = bind()?;
    let second = bind()?;
    let third = bind()?;
    Ok([first.local_addr()?.port(), second.local_addr()?.port(), third.local_addr()?.port()])
}

/// The broker's command, data directory, log file and optional fault-injection shim.
pub(super) struct Host {
    pub(super) command: BrokerCommand,
    pub(super) data: PathBuf,
    /// The log file. It receives the broker's stderr, and also the stdout of an external broker.
    pub(super) log: PathBuf,
    pub(super) shim: Option<Shim>,
    /// The port of the schema registry, if the test uses one. Our own broker gets 0 and reports the actual port.
    pub(super) registry_port: Option<u16>,
}

/// A running broker process. It is killed on drop.
pub(super) struct BrokerProcess {
    child: Child,
    pub(super) process_group: Option<ProcessGroup>,
    /// The bootstrap address.
    pub(super) address: String,
    /// The address of the schema registry. Empty if the test uses none.
    pub(super) registry_address: String,
    /// The time from launch until the broker was ready.
    pub(super) ready_after: Duration,
    /// The bad neighbors of this round. They end with the process.
    pub(super) neighbors: Option<Neighbors>,
    /// The stdout of our own broker, which prints its ready line there.
    stdout: Option<BufReader<ChildStdout>>,
    /// On Windows, which has no SIGTERM, closing this pipe stops our own broker.
    stdin: Option<ChildStdin>,
}

impl Host {
    /// Starts the broker and waits until it is ready. `configuration` applies only to our own broker.
    pub(super) async fn start(&self, configuration: &Configuration) -> Result<BrokerProcess, RoundFailure> {
        let started_at = Instant::now();
        let mut process = self.launch(configuration)?;
        match timeout(START_TIMEOUT, process.wait_until_ready()).await {
            Ok(Ok(None)) => process.ready_after = started_at.elapsed(),
            Ok(Ok(Some(status))) => {
                return Err(self.startup_violation(&format!("it exited with {}", describe_exit(status))).into());
            }
            Ok(Err(error)) => return Err(TortureError::io("wait for", Path::new("the broker"))(error).into()),
            Err(_) => return Err(self.startup_violation(&format!("it was not ready within {START_TIMEOUT:?}")).into()),
        }
        match &self.shim {
            Some(shim) if !shim.is_loaded() => Err(TortureError::NotLoaded.into()),
            _ => Ok(process),
        }
    }

    /// Starts the broker without waiting for it to be ready.
    pub(super) fn launch(&self, configuration: &Configuration) -> Result<BrokerProcess, TortureError> {
        let registry_port = if configuration.has_registry { self.registry_port } else { None };
        let registry = registry_port.map(|port| format!("127.0.0.1:{port}"));
        let log = File::options().create(true).append(true).open(&self.log);
        let mut log = log.map_err(TortureError::io("open", &self.log))?;
        let mut command = match &self.command {
            BrokerCommand::Own(path) => {
                writeln!(log, "{START_LINE} {configuration}").map_err(TortureError::io("write", &self.log))?;
                self.own_command(path, configuration, registry.as_deref())
            }
            BrokerCommand::External { command: text, port, spare_port } => {
                let mut command = Command::new("sh");
                command.args(["-c", text]).env("DATA_DIR", &self.data).stdin(Stdio::null());
                command.env("PORT", port.to_string()).env("SPARE_PORT", spare_port.to_string());
                command.envs(self.registry_port.map(|port| ("REGISTRY_PORT", port.to_string())));
                command.stdout(log.try_clone().map_err(TortureError::io("use", &self.log))?);
                command
            }
        };
        command.envs(self.shim.iter().flat_map(Shim::environment));

        let spawned = ProcessGroup::spawn(command.stderr(log).kill_on_drop(true));
        let (mut child, group) = spawned.map_err(TortureError::io("start", Path::new("the broker")))?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take().map(BufReader::new);
        let address = match &self.command {
            BrokerCommand::Own(_) => String::new(),
            BrokerCommand::External { port, .. } => format!("127.0.0.1:{port}"),
        };
        let registry_address = registry.unwrap_or_default();
        Ok(BrokerProcess {
            child,
            process_group: Some(group),
            address,
            registry_address,
            ready_after: Duration::ZERO,
            neighbors: None,
            stdout,
            stdin,
        })
    }

    fn own_command(&self, path: &Path, configuration: &Configuration, registry: Option<&str>) -> Command {
        let mut command = command_with_limits(path, configuration);
        command.args(["serve", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0", "--data-dir"]).arg(&self.data);
        command.stdin(Stdio::null()).stdout(Stdio::piped());
        if Os::CURRENT == Os::Windows {
            command.arg("--until-stdin-ends").stdin(Stdio::piped());
        }
        if configuration.is_dev {
            command.arg("--dev");
        }
        if let Some(address) = registry {
            command.args(["--schema-registry", address]);
        }
        for (name, value) in &configuration.settings {
            command.args(["--override", &format!("{name}={value}")]);
        }
        command
    }

    /// Limits the simulated disk to the current data plus `free_bytes`, or lifts the limit.
    pub(super) fn set_free_bytes(&self, free_bytes: Option<u64>) -> Result<(), TortureError> {
        let Some(shim) = &self.shim else { return Ok(()) };
        let Some(free_bytes) = free_bytes else { return shim.set_limit(u64::MAX) };
        let used_bytes = bytes_under(&self.data).map_err(TortureError::io("measure", &self.data))?;
        shim.set_limit(used_bytes + free_bytes)
    }

    /// The broker's log, or the error from reading it.
    fn read_log(&self) -> String {
        match fs::read(&self.log) {
            Ok(contents) => String::from_utf8_lossy(&contents).into_owned(),
            Err(error) => error.to_string(),
        }
    }

    /// Appends the last non-empty line of the broker's log to `text`.
    pub(super) fn with_last_log_line(&self, text: &str) -> String {
        let log = self.read_log();
        let line = log.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or("(none)");
        format!("{text}; last log line: {line}")
    }

    /// The first error that our own broker has logged since its last startup.
    pub(super) fn logged_error(&self) -> Option<String> {
        let log = self.read_log();
        let (_, last_run) = log.rsplit_once(START_LINE)?;
        let (_, error) = last_run.lines().find_map(|line| line.split_once(" ERROR "))?;
        Some(error.to_owned())
    }

    /// The first panic in the log whose location begins with `prefix`, with its message.
    pub(super) fn find_panic(&self, prefix: &str) -> Option<String> {
        let log = self.read_log();
        let marker = format!("panicked at {prefix}");
        let lines: Vec<&str> = log.lines().skip_while(|line| !line.contains(&marker)).take(2).collect();
        if lines.is_empty() { None } else { Some(lines.join(" ")) }
    }

    pub(super) fn exit_violation(&self, place: &str, status: ExitStatus) -> Violation {
        Violation::new(ViolationKind::End, place, self.with_last_log_line(&describe_exit(status)))
    }

    fn startup_violation(&self, reason: &str) -> Violation {
        Violation::new(ViolationKind::Start, "the data directory", self.with_last_log_line(reason))
    }
}

/// A command that runs `program` under the configuration's process limits.
fn command_with_limits(program: &Path, configuration: &Configuration) -> Command {
    let open_files = configuration.open_files_max.map(|count| format!("ulimit -n {count}; "));
    let memory = configuration.memory_bytes_max.map(|bytes| format!("ulimit -d {}; ", bytes / 1024));
    let limits: String = open_files.into_iter().chain(memory).collect();
    if limits.is_empty() {
        return Command::new(program);
    }
    // If the test itself runs under a lower limit, `ulimit` fails and that limit stays.
    let mut command = Command::new(SHELL);
    command.args(["-c", &format!("{limits}exec \"$@\""), "sh"]).arg(program);
    command
}

/// Whether the broker responds to a request. Its schema registry must respond too, unless `registry_address` is empty.
async fn responds(address: &str, registry_address: &str) -> bool {
    let Ok(mut broker) = Client::connect(address).await else { return false };
    let response = broker.call(&ApiVersionsRequest::default(), 0).await;
    if response.is_err() {
        return false;
    }
    if registry_address.is_empty() {
        return true;
    }
    Registry::new(registry_address).is_ready().await
}

impl BrokerProcess {
    /// Waits until the broker is ready. Returns its exit status if it exits first.
    async fn wait_until_ready(&mut self) -> io::Result<Option<ExitStatus>> {
        if let Some(stdout) = &mut self.stdout {
            let mut line = String::new();
            stdout.read_line(&mut line).await?;
            let ready: serde_json::Value = serde_json::from_str(&line).unwrap_or_default();
            let field = |name: &str| ready.get(name).and_then(serde_json::Value::as_str);
            return match field("bootstrap") {
                Some(address) => {
                    address.clone_into(&mut self.address);
                    field("schema_registry").unwrap_or_default().clone_into(&mut self.registry_address);
                    Ok(None)
                }
                None => self.child.wait().await.map(Some),
            };
        }
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(Some(status));
            }
            let is_ready = responds(&self.address, &self.registry_address).await;
            if is_ready {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Sends `SIGKILL` to the broker's process group and waits for it to exit.
    pub(super) async fn kill(mut self) {
        self.process_group.iter().for_each(ProcessGroup::kill);
        self.neighbors = None;
        let _ = self.child.wait().await;
        // We cannot wait on the shell's children, so poll until they are gone. Give up at a deadline, because without
        // an init process they may remain as zombies.
        let deadline = Instant::now() + Duration::from_secs(2);
        while self.process_group.as_ref().is_some_and(ProcessGroup::is_running) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        self.process_group = None;
    }

    /// Asks the broker to stop gracefully.
    pub(super) fn terminate(&mut self) {
        self.stdin = None;
        self.process_group.iter().for_each(ProcessGroup::terminate);
    }

    /// Waits up to `limit` for the broker to exit. Returns `None` if it is still running.
    pub(super) async fn wait_for_exit(&mut self, limit: Duration) -> Option<ExitStatus> {
        let waited = timeout(limit, self.child.wait()).await.ok()?;
        waited.ok()
    }
}

/// Blocks until the process has exited, because the caller removes its files next.
impl Drop for BrokerProcess {
    fn drop(&mut self) {
        let Some(group) = &self.process_group else { return };
        group.kill();
        if self.child.id().is_some() {
            group.wait_for_child();
        }
    }
}

/// Formats an exit status for messages.
pub(super) fn describe_exit(status: ExitStatus) -> String {
    match (status.code(), exit_signal(status)) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(signal)) => format!("signal {signal}"),
        (None, None) => "an unknown status".to_owned(),
    }
}
