//! Offers the crash test's process control and power loss simulation to this project's other tests.

use std::path::Path;
use std::time::Duration;

use streamkeeper_platform::process::ProcessGroup;

use super::configuration::Configuration;
use super::host::{BrokerCommand, BrokerProcess, Host, describe_exit};
use super::shim::{self, Shim, ShimLibrary};
use super::{RoundFailure, TortureError, WorkloadRng};

/// A server that speaks the Kafka protocol and can be killed and restarted. It is killed on drop.
#[non_exhaustive]
pub struct CrashableServer {
    // Declared first, so that the process is killed before the library is closed.
    process: Option<BrokerProcess>,
    host: Host,
    _library: Option<ShimLibrary>,
}

impl CrashableServer {
    /// Prepares to run `command`, which has the form of `torture --server`. The data and the log are kept in `dir`.
    ///
    /// # Errors
    /// [`TortureError`] if `dir` cannot be written, or if `can_lose_power` is set and the shim cannot be compiled.
    pub fn new(
        command: &str,
        (port, spare_port): (u16, u16),
        dir: &Path,
        can_lose_power: bool,
    ) -> Result<Self, TortureError> {
        let data = dir.join("data");
        std::fs::create_dir_all(&data).map_err(TortureError::io("create", &data))?;
        let library = if can_lose_power { Some(shim::compile(dir)?) } else { None };
        let shim = library.as_ref().map(|library| Shim::new(library, &dir.join("machine"), &data)).transpose()?;
        let command = BrokerCommand::External { command: command.to_owned(), port, spare_port };
        let host = Host { command, data, log: dir.join("server.log"), shim, registry_port: None };
        Ok(Self { process: None, host, _library: library })
    }

    /// Starts the server and waits until it responds. Returns the id of its process group.
    ///
    /// # Errors
    /// [`TortureError::NotStarted`] if the server exits or does not respond in time.
    pub async fn start(&mut self) -> Result<i32, TortureError> {
        let process = self.host.start(&Configuration::default()).await.map_err(|failure| match failure {
            RoundFailure::Harness(error) => error,
            RoundFailure::Violations(violations) => TortureError::not_started(violations),
        })?;
        let process = self.process.insert(process);
        let group = process.process_group.as_ref();
        group.map(ProcessGroup::id).ok_or_else(|| TortureError::NotStarted("it has exited".to_owned()))
    }

    /// Describes how the server ended, if it has exited without being killed.
    pub async fn unexpected_exit(&mut self) -> Option<String> {
        let process = self.process.as_mut()?;
        let status = process.wait_for_exit(Duration::ZERO).await?;
        Some(self.host.with_last_log_line(&describe_exit(status)))
    }

    /// Sends `SIGKILL` to the server and waits for it to exit.
    pub async fn kill(&mut self) {
        if let Some(process) = self.process.take() {
            process.kill().await;
        }
    }

    /// Kills the server and discards a random part of its unsynced writes.
    ///
    /// # Errors
    /// [`TortureError`] if the server runs without the shim, or if its data directory cannot be rebuilt.
    pub async fn lose_power(&mut self, rng: &mut WorkloadRng) -> Result<(), TortureError> {
        self.kill().await;
        let shim = self.host.shim.as_ref().ok_or(TortureError::NotLoaded)?;
        shim.lose_power(rng)
    }
}
