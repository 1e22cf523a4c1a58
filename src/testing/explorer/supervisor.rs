//! A process between `streamkeeper chaos` and the test command. It ends the command even if its parent is killed.
//!
//! A byte on its stdin stops the command. The end of its stdin also deletes the run's directory.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use streamkeeper_platform::Os;
use streamkeeper_platform::process::{ProcessGroup, stdin_pipe};
use streamkeeper_testkit::faults::chaos::exploration::DIRECTORY_VARIABLE;
use streamkeeper_tools::stop_signals::StopSignals;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};

use super::error::ChaosError;
use super::run::Exit;

/// The command's stdout and stderr.
pub(super) const OUTPUT_FILE: &str = "output";
/// The reason why the command could not be started.
const ERROR_FILE: &str = "error";
/// The supervisor's exit code if the command has failed.
const COMMAND_FAILED: u8 = 10;
/// How long a command may take to exit after SIGTERM.
const EXIT_WAIT: Duration = Duration::from_secs(5);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The parent's side.
pub(super) struct Supervisor {
    child: Child,
    orders: ChildStdin,
}

impl Supervisor {
    pub(super) fn start(command: &[OsString], directory: &Path) -> io::Result<Self> {
        File::create(directory.join(OUTPUT_FILE))?;
        let mut supervisor = Command::new(std::env::current_exe()?);
        supervisor.args(["chaos", "--supervise"]).arg(directory).arg("--").args(command);
        let (mut child, _) = ProcessGroup::spawn(supervisor.stdin(Stdio::piped()).stdout(Stdio::null()))?;
        let orders = child.stdin.take().expect("stdin is piped");
        Ok(Self { child, orders })
    }

    /// Returns `None` while the command is running.
    pub(super) fn exit(&mut self, directory: &Path) -> Result<Option<Exit>, ChaosError> {
        let Some(status) = self.child.try_wait()? else { return Ok(None) };
        if status.success() {
            return Ok(Some(Exit::Success));
        }
        if status.code() == Some(COMMAND_FAILED.into()) {
            return Ok(Some(Exit::Failure));
        }
        Err(fs::read_to_string(directory.join(ERROR_FILE)).map_or(ChaosError::Stopped, ChaosError::Start))
    }

    /// Lets the command exit by itself within `patience`, and then ends it.
    pub(super) async fn stop(&mut self, patience: Duration) -> io::Result<()> {
        if tokio::time::timeout(patience, self.child.wait()).await.is_err() {
            // This fails only if the supervisor has exited.
            let _ = self.orders.write_all(b"\n").await;
        }
        self.child.wait().await.map(drop)
    }
}

/// The supervisor's side.
pub async fn supervise(command: &[OsString], directory: &Path) -> io::Result<ExitCode> {
    let mut orders = stdin_pipe()?;
    let mut signals = StopSignals::new()?;
    let (program, arguments) = command.split_first().expect("the command is a required argument");
    let (mut child, group) = match spawn(Command::new(program).args(arguments), directory) {
        Ok(started) => started,
        Err(error) => {
            fs::write(directory.join(ERROR_FILE), format!("{:?}: {error}", program.to_string_lossy()))?;
            return Ok(ExitCode::FAILURE);
        }
    };

    let is_orphan = tokio::select! {
        status = child.wait() => {
            group.terminate_or_kill();
            return Ok(if status?.success() { ExitCode::SUCCESS } else { COMMAND_FAILED.into() });
        }
        order = orders.read_u8() => order.is_err(),
        () = signals.received() => false,
    };
    // SIGTERM lets the brokers log what they saw, and delete their data.
    group.terminate_or_kill();
    let all_exited = async {
        let _ = child.wait().await;
        while group.is_running() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(EXIT_WAIT, all_exited).await.is_err() {
        group.kill();
    }
    if is_orphan {
        // The parent may have deleted it.
        let _ = fs::remove_dir_all(directory);
    }
    Ok(ExitCode::FAILURE)
}

fn spawn(command: &mut Command, directory: &Path) -> io::Result<(Child, ProcessGroup)> {
    // The programs of Git for Windows cannot write to a file that is open only for appending.
    let appends = Os::CURRENT != Os::Windows;
    let output = File::options().write(true).append(appends).open(directory.join(OUTPUT_FILE))?;
    // Without this flag, `go test` prints a cached result instead of running the tests.
    let mut go_flags = configured_go_flags(command.as_std().get_program());
    go_flags.push(" -count=1");
    // Gradle's configuration cache can store the environment of the tests, with the directory of an earlier run.
    let mut gradle_options = std::env::var_os("GRADLE_OPTS").unwrap_or_default();
    gradle_options.push(" -Dorg.gradle.configuration-cache=false");

    command.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
    command.env(DIRECTORY_VARIABLE, directory).env("GOFLAGS", go_flags).env("GRADLE_OPTS", gradle_options);
    command.env_remove("STREAMKEEPER_CHAOS").env_remove("STREAMKEEPER_KEEP");
    ProcessGroup::spawn(command)
}

/// The user's `GOFLAGS`. Setting the variable hides the flags that `go env -w` has stored, such as build tags.
fn configured_go_flags(program: &OsStr) -> OsString {
    if let Some(flags) = std::env::var_os("GOFLAGS").filter(|flags| !flags.is_empty()) {
        return flags;
    }
    let go =
        if ["go", "go.exe"].iter().any(|name| Path::new(program).ends_with(name)) { program } else { OsStr::new("go") };
    // Without `GOTOOLCHAIN=local`, the command may download another version of Go.
    let output = std::process::Command::new(go).args(["env", "GOFLAGS"]).env("GOTOOLCHAIN", "local").output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).trim().into()).unwrap_or_default()
}
