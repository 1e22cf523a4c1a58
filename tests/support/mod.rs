//! Helpers shared by the test binaries. This module starts, signals and kills the server as a child process.

#![allow(
    dead_code,
    unused_imports,
    unused_macros,
    clippy::indexing_slicing,
    reason = "each test binary uses only some of the helpers, and a panic just fails the test"
)]

pub mod external_kafka;
pub mod gateway;
pub mod http;
pub mod kafka;
pub mod lag;
pub mod mock_brokers;
pub mod platform;
pub mod secured;
pub mod tools;

use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::Value;

#[cfg(unix)]
pub use platform::send_signal;
pub use platform::{TEMP_DIR_VARIABLE, command_named};

/// A command whose process has the default SIGHUP action on Linux, even if the tests run under `nohup`.
pub fn command_with_default_sighup(program: impl AsRef<std::ffi::OsStr>) -> Command {
    if !cfg!(target_os = "linux") {
        return Command::new(program);
    }
    let mut command = Command::new("env");
    command.arg("--default-signal=HUP").arg(program);
    command
}

/// A server process. Killed when dropped.
pub struct Process {
    child: Child,
    stdout: BufReader<ChildStdout>,
    /// The raw ready line from stdout.
    pub ready_line: String,
    /// The ready line, parsed as JSON.
    pub ready: Value,
}

/// Builds and runs a `streamkeeper serve` command.
#[derive(Clone)]
pub struct Launcher {
    port: u16,
    http: String,
    arguments: Vec<OsString>,
    temp_dir: Option<PathBuf>,
    log: Option<PathBuf>,
    is_quiet: bool,
}

impl Launcher {
    /// Uses this data directory and a free port.
    pub fn on(data_dir: &Path) -> Self {
        Self::with_arguments(vec!["--data-dir".into(), data_dir.into()])
    }

    /// Uses a temporary data directory under `parent` and a free port.
    pub fn ephemeral(parent: &Path) -> Self {
        Self { temp_dir: Some(parent.to_owned()), ..Self::with_arguments(vec!["--ephemeral".into()]) }
    }

    /// Starts the broker as every test fixture does, with its data directory under `parent`.
    pub fn fixture(parent: &Path) -> Self {
        Self::ephemeral(parent).argument("--dev").argument("--test-control")
    }

    fn with_arguments(arguments: Vec<OsString>) -> Self {
        Self { port: 0, http: "127.0.0.1:0".to_owned(), arguments, temp_dir: None, log: None, is_quiet: false }
    }

    /// Sets the port of the Kafka listener.
    pub fn port(mut self, port: u16) -> Self {
        self.port = port;
        self
    }

    /// Sets the HTTP address.
    pub fn http(mut self, address: &str) -> Self {
        address.clone_into(&mut self.http);
        self
    }

    /// Overrides a setting.
    pub fn set(mut self, key: &str, value: &str) -> Self {
        self.arguments.extend(["--override".into(), format!("{key}={value}").into()]);
        self
    }

    /// Redirects the log to a file.
    pub fn log(mut self, file: &Path) -> Self {
        self.log = Some(file.to_owned());
        self
    }

    /// Appends a command-line argument.
    pub fn argument(mut self, argument: impl Into<OsString>) -> Self {
        self.arguments.push(argument.into());
        self
    }

    /// Logs only errors.
    pub fn quiet(mut self) -> Self {
        self.is_quiet = true;
        self
    }

    /// Lets the members of streams groups heartbeat often, and expire after three seconds.
    pub fn short_streams_sessions(self) -> Self {
        self.argument("--dev")
            .set("group.streams.min.heartbeat.interval.ms", "200")
            .set("group.streams.heartbeat.interval.ms", "200")
            .set("group.streams.min.session.timeout.ms", "3000")
            .set("group.streams.session.timeout.ms", "3000")
    }

    /// Returns the command without running it, for tests that modify it or expect it to fail.
    pub fn command(&self) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        command
            .arg("serve")
            .args(["--listen", &format!("127.0.0.1:{}", self.port)])
            .args(["--http", &self.http])
            .args(&self.arguments);
        if self.is_quiet {
            command.env("STREAMKEEPER_LOG", "error");
        }
        if let Some(dir) = &self.temp_dir {
            command.env(TEMP_DIR_VARIABLE, dir);
        }
        if let Some(file) = &self.log {
            command.stderr(File::create(file).expect("a file can be created"));
        }
        command
    }

    /// Starts the server and waits for its ready line.
    pub fn start(&self) -> Process {
        Process::spawn(&mut self.command())
    }
}

impl Process {
    /// Runs a server command and waits for its ready line.
    pub fn spawn(command: &mut Command) -> Self {
        platform::allow_stop(command);
        let mut child = command.stdout(Stdio::piped()).spawn().expect("the server starts");
        let mut stdout = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let mut ready_line = String::new();
        stdout.read_line(&mut ready_line).expect("the server prints a line");
        let ready = serde_json::from_str(&ready_line).unwrap_or_else(|error| {
            let _ = child.kill();
            panic!("not a ready line: {ready_line:?}: {error}")
        });
        Self { child, stdout, ready_line, ready }
    }

    /// Waits until a gateway reports that it is active. Returns immediately if it has already reported that.
    pub fn until_active(&mut self) -> &mut Self {
        while self.ready["ready"] != true {
            self.ready_line.clear();
            self.stdout.read_line(&mut self.ready_line).expect("the gateway prints a line");
            self.ready = serde_json::from_str(&self.ready_line).expect("the gateway is still running");
        }
        self
    }

    /// The bootstrap address for Kafka clients.
    pub fn bootstrap(&self) -> &str {
        self.ready["bootstrap"].as_str().expect("the ready line has a bootstrap address")
    }

    /// The port of the bootstrap address.
    pub fn port(&self) -> u16 {
        let (_, port) = self.bootstrap().rsplit_once(':').expect("host:port");
        port.parse().expect("a port is a number")
    }

    /// The HTTP address. Empty if HTTP is disabled.
    pub fn http(&self) -> &str {
        self.ready["http"].as_str().expect("the ready line has an http address")
    }

    /// The address of the schema registry, which must be enabled.
    pub fn schema_registry(&self) -> &str {
        self.ready["schema_registry"].as_str().expect("the ready line has the schema registry's address")
    }

    /// Takes the process's stderr, if it is piped.
    pub fn take_stderr(&mut self) -> Option<std::process::ChildStderr> {
        self.child.stderr.take()
    }

    /// Writes to the process's stdin, which must be piped.
    pub fn write_to_stdin(&mut self, text: &str) {
        let stdin = self.child.stdin.as_mut().expect("stdin is piped");
        stdin.write_all(text.as_bytes()).expect("stdin is writable");
    }

    /// Closes the process's stdin, if it is piped.
    pub fn close_stdin(&mut self) {
        self.child.stdin.take();
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Part of the error of another process that opens this server's data directory. On Windows, that process cannot
    /// read the process id from the locked file.
    pub fn in_use_message(&self) -> String {
        let holder = if cfg!(windows) { String::new() } else { format!(" (pid {})", self.pid()) };
        format!("is in use by another process{holder}")
    }

    /// Crashes and restarts the broker through test control, within the same process.
    pub fn simulate_crash(&self) {
        let (status, body) = http::post(self.http(), "/test/v1/restart", &serde_json::json!({ "crash": true }));
        assert_eq!(status, 200, "{body}");
    }

    /// Kills the process with SIGKILL.
    pub fn kill(mut self) {
        self.child.kill().expect("the process can be killed");
        self.child.wait().expect("the process exits");
    }

    /// Waits for the process to exit. Returns its exit code, or `None` if a signal killed it.
    pub fn wait(mut self) -> Option<i32> {
        self.child.wait().expect("the process exits").code()
    }

    /// Sends SIGTERM without waiting.
    #[cfg(unix)]
    pub fn request_stop(&self) {
        self.signal("TERM");
    }

    /// Sends a signal to the process.
    #[cfg(unix)]
    pub fn signal(&self, signal: &str) {
        send_signal(self.pid(), signal);
    }

    /// Stops the process gracefully and returns its exit code.
    pub fn terminate(mut self) -> Option<i32> {
        platform::request_stop(&mut self.child);
        self.stdout.read_to_string(&mut String::new()).expect("stdout is text");
        self.wait()
    }

    /// Sends a signal and waits for the process to exit. Returns the exit code and the stdout after the ready line.
    #[cfg(unix)]
    pub fn stop_with(mut self, signal: &str) -> (Option<i32>, String) {
        self.signal(signal);
        let mut printed = String::new();
        self.stdout.read_to_string(&mut printed).expect("stdout is text");
        (self.child.wait().expect("the process exits").code(), printed)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs a command that must fail with exit code 1 and an empty stdout. Returns its one-line error message, without the
/// `streamkeeper: ` prefix.
pub fn expect_failure(command: &mut Command) -> String {
    let output = command.output().expect("the binary starts");
    let stderr = String::from_utf8(output.stderr).expect("stderr is text");
    assert_eq!((output.status.code(), &*output.stdout), (Some(1), &b""[..]), "{stderr}");
    let message = stderr.strip_prefix("streamkeeper: ").and_then(|rest| rest.strip_suffix('\n'));
    let line = message.unwrap_or_else(|| panic!("not a streamkeeper error line: {stderr:?}"));
    assert!(!line.contains('\n'), "{stderr}");
    line.to_owned()
}

/// Copies a directory tree. Existing files are overwritten in place.
pub fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("the directory is created");
    for entry in std::fs::read_dir(from).expect("the directory is readable") {
        let from = entry.expect("a directory entry").path();
        let to = to.join(from.file_name().expect("a name"));
        if from.is_dir() {
            copy_dir(&from, &to);
        } else {
            std::fs::copy(&from, &to).expect("the file is copied");
        }
    }
}

/// The command that runs the demo on `server`.
pub fn demo_command(server: &Process, pause: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
    command.args(["demo", "-b", server.bootstrap(), "--http", server.http(), "--pause", pause]);
    command
}
