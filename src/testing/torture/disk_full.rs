//! Disk-full rounds. Acknowledged writes must survive, rejected writes must return an error, and the broker must
//! recover once space is available.

use std::process::ExitStatus;
use std::time::Duration;

use tokio::time::Instant;

use super::RoundFailure;
use super::configuration::{MIN_FREE_BYTES, Startup};
use super::host::{BrokerProcess, describe_exit};
use super::report::Report;
use super::runner::{DiskState, FATAL_ERROR_TIMEOUT, Runner};
use super::violation::{Violation, ViolationKind};
use super::workload::WorkloadControl;

/// The maximum free space at the start of a round, on top of `disk.free.min.bytes` if that is set.
const FREE_BYTES_MAX: u64 = 300_000;
/// The maximum number of operations that the other clients complete after the first client is rejected.
const OPERATIONS_WHILE_FULL: u64 = 1_000;
/// The minimum number of operations after disk space is freed.
const OPERATIONS_AFTER_RECOVERY: u64 = 40;
/// How long the broker may take to notice that disk space is available again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a broker that has begun to shut down may take to exit.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// The exit code of a broker that exits with an error message rather than crashing.
const ERROR_EXIT_CODE: i32 = 1;

impl Runner {
    /// Fills the disk, verifies the broker's state, kills the broker if it has not exited, and lifts the disk limit.
    pub(super) async fn fill_disk(
        &mut self,
        mut server: BrokerProcess,
        report: &mut Report,
    ) -> Result<(), RoundFailure> {
        if self.workload.answered().values().any(|count| *count == 0) {
            // Let every client complete an operation first. Otherwise a slow client could find the disk full in every
            // round, and never write anything.
            self.run_each_client(&mut server, 0).await?;
        }
        let min_free_bytes = if self.configuration.has_min_free { MIN_FREE_BYTES } else { 0 };
        let free_bytes = min_free_bytes + self.rng.below(FREE_BYTES_MAX);
        self.host.set_free_bytes(Some(free_bytes))?;

        // Run the workload until the disk is full.
        let control = WorkloadControl::new();
        control.allow_refusals();
        let watch = async {
            // A client that only sends heartbeats is never rejected, so stop the workload explicitly.
            control.wait_after_first_stop(OPERATIONS_WHILE_FULL).await;
            control.stop();
        };
        let (worked, ()) = tokio::join!(self.workload.work(&server.address, &control), watch);
        worked?;

        let exit_status = self.wait_for_fatal_error(&mut server).await;
        if let Some(status) = exit_status {
            report.record_crash_point("ended");
            self.check_exit_status(status)?;
            if self.rng.one_in(2) {
                self.start_while_full().await?;
            }
        } else {
            report.record_crash_point("refusing");
            self.verify_while_full(&mut server).await?;
            if self.rng.one_in(2) {
                self.verify_recovery(&mut server).await?;
            }
            server.kill().await;
        }
        self.after_crash(DiskState::Failed, report)?;
        self.host.set_free_bytes(None)?;
        Ok(())
    }

    /// Returns the exit status if a failed write ends the broker. On a busy host, the shutdown itself can take seconds.
    async fn wait_for_fatal_error(&self, server: &mut BrokerProcess) -> Option<ExitStatus> {
        if let Some(status) = server.wait_for_exit(FATAL_ERROR_TIMEOUT).await {
            return Some(status);
        }
        let error = self.host.logged_error()?;
        if !error.contains("the broker is shutting down") {
            return None;
        }
        server.wait_for_exit(SHUTDOWN_TIMEOUT).await
    }

    /// Checks that all acknowledged data is still readable. Retriable errors are ignored, because some checks need to
    /// write.
    async fn verify_while_full(&mut self, server: &mut BrokerProcess) -> Result<(), RoundFailure> {
        let checked = self.workload.check(&server.address, Duration::ZERO).await;
        let Err(mut violations) = checked else { return Ok(()) };
        violations.retain(|violation| violation.kind != ViolationKind::Refused);
        // A background write, such as a checkpoint, may have failed during the check and ended the broker.
        let may_have_exited = violations.iter().any(|violation| violation.kind == ViolationKind::End);
        let exit_status = if may_have_exited { server.wait_for_exit(SHUTDOWN_TIMEOUT).await } else { None };
        if let Some(status) = exit_status {
            self.check_exit_status(status)?;
            violations.retain(|violation| violation.kind != ViolationKind::End);
        }
        if violations.is_empty() { Ok(()) } else { Err(violations.into()) }
    }

    /// Frees the disk space, and checks that the broker serves all clients again.
    async fn verify_recovery(&mut self, server: &mut BrokerProcess) -> Result<(), RoundFailure> {
        self.host.set_free_bytes(None)?;
        // A write that failed just before may still end the broker.
        if let Some(status) = self.wait_for_fatal_error(server).await {
            return Ok(self.check_exit_status(status)?);
        }
        self.run_each_client(server, OPERATIONS_AFTER_RECOVERY).await
    }

    /// Runs the workload while disk space is available. Checks that the broker serves every client, and that at least
    /// `operations` operations succeed in total.
    async fn run_each_client(&mut self, server: &mut BrokerProcess, operations: u64) -> Result<(), RoundFailure> {
        const PLACE: &str = "with free disk space";
        let began = Instant::now();
        let control = WorkloadControl::patient();
        let watch = async {
            let progress = async { tokio::join!(control.answered(operations), control.wait_for_each_client()) };
            let _ = tokio::time::timeout(RECOVERY_TIMEOUT, progress).await;
            control.stop();
        };
        let (worked, ()) = tokio::join!(self.workload.work(&server.address, &control), watch);
        worked?;

        if control.has_lost_connection() {
            let ending = match server.wait_for_exit(FATAL_ERROR_TIMEOUT).await {
                Some(status) => format!("the broker exited with {}", describe_exit(status)),
                None => "a client lost its connection".to_owned(),
            };
            return Err(Violation::new(ViolationKind::End, PLACE, self.host.with_last_log_line(&ending)).into());
        }
        let starved = self.workload.starved_clients(began + RECOVERY_TIMEOUT / 2);
        if !starved.is_empty() {
            let detail = format!("the broker still rejects these clients: {}", starved.join(", "));
            return Err(Violation::new(ViolationKind::Refused, PLACE, detail).into());
        }
        let has_enough_operations = control.answered(operations).await;
        if !has_enough_operations {
            let detail = format!("fewer than {operations} operations succeeded within {RECOVERY_TIMEOUT:?}");
            return Err(Violation::new(ViolationKind::Refused, PLACE, detail).into());
        }
        Ok(())
    }

    fn check_exit_status(&self, status: ExitStatus) -> Result<(), Violation> {
        if status.code() == Some(ERROR_EXIT_CODE) || !self.host.command.is_own() {
            return Ok(());
        }
        Err(self.host.exit_violation("on a full disk", status))
    }

    /// Checks that a broker started on a full disk either keeps running or exits with an error message.
    async fn start_while_full(&mut self) -> Result<(), RoundFailure> {
        let configuration = self.draw_configuration(Startup::Later);
        let mut server = self.host.launch(&configuration)?;
        if let Some(status) = server.wait_for_exit(2 * self.ready_after).await {
            return Ok(self.check_exit_status(status)?);
        }
        server.kill().await;
        Ok(())
    }
}
