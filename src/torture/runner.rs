//! Runs rounds on one data directory. Each round runs the workload, crashes the broker, restarts it and verifies its
//! state.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::backup::Backups;
use super::fault::{Fault, FaultKind};
use super::host::{BrokerCommand, BrokerProcess, Host, describe_exit};
use super::report::Report;
use super::rng::WorkloadRng;
use super::shim::{Shim, ShimLibrary};
use super::workload::{Workload, WorkloadControl};
use super::{Mode, Plan, Role, RoundFailure, TortureError};

/// How long an external broker may return retriable errors after it accepts its first connection.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// The `disk.free.min.bytes` used in some disk-full rounds, as text and as a number. It exceeds what the broker writes
/// between two disk space checks.
pub(super) const MIN_FREE_BYTES: (&str, u64) = ("3000000", 3_000_000);
/// The maximum time that a broker takes to exit after a fatal write error. A broker that runs longer has tolerated the
/// error.
pub(super) const FATAL_ERROR_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a killed or failed broker may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A data directory with its broker and workload.
pub(super) struct Runner {
    pub(super) host: Host,
    pub(super) workload: Workload,
    pub(super) rng: WorkloadRng,
    mode: Mode,
    /// The duration of the last startup, used to time crashes during the next one.
    pub(super) ready_after: Duration,
    /// Whether `disk.free.min.bytes` is set, so that the broker must detect low disk space before the disk is full.
    pub(super) has_min_free: bool,
    /// A copy of the data directory as the last crash left it, for debugging.
    crash_copy: PathBuf,
}

/// What the broker is doing when it is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CrashPoint {
    Working,
    /// All requests have completed.
    Idle,
    /// Shutting down after a `SIGTERM`.
    Stopping,
    /// Restarting after a crash under load.
    Starting,
    /// Handling a failed fsync under load.
    Failing,
}

impl CrashPoint {
    fn random(rng: &mut WorkloadRng, has_shim: bool) -> Self {
        match rng.below(8) {
            0 => Self::Idle,
            1 => Self::Stopping,
            2 => Self::Starting,
            3 | 4 if has_shim => Self::Failing,
            _ => Self::Working,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Working => "working",
            Self::Idle => "idle",
            Self::Stopping => "stopping",
            Self::Starting => "starting",
            Self::Failing => "failing",
        }
    }
}

impl Runner {
    /// Creates a new data directory under `dir`.
    pub(super) fn new(
        plan: &Plan,
        roles: &[Role],
        dir: &Path,
        seed: u64,
        library: Option<&ShimLibrary>,
    ) -> Result<Self, TortureError> {
        let data = dir.join("data");
        std::fs::create_dir_all(&data).map_err(TortureError::io("create", &data))?;
        let shim = library.map(|library| Shim::new(library, &dir.join("machine"), &data)).transpose()?;
        let mut rng = WorkloadRng::new(seed);
        let (command, registry_port) = BrokerCommand::new(plan.server.as_deref())?;
        Ok(Self {
            workload: Workload::with_roles(roles, &mut rng),
            rng,
            mode: plan.mode,
            ready_after: Duration::ZERO,
            has_min_free: false,
            crash_copy: dir.join("before"),
            host: Host {
                command,
                data,
                log: dir.join("server.log"),
                shim,
                registry_port: roles.contains(&Role::Schemas).then_some(registry_port),
            },
        })
    }

    /// Runs `rounds` rounds. Each begins with a running broker and ends with the restarted one. With `backups`, each
    /// round takes a backup before the crash.
    pub(super) async fn run_rounds(
        &mut self,
        rounds: u64,
        mut backups: Option<Backups>,
        report: &mut Report,
        progress: &impl Fn(&Report),
    ) -> Result<(), RoundFailure> {
        let mut running = None;
        for _ in 0..rounds {
            report.rounds += 1;
            let server = match running.take() {
                Some(server) => server,
                None => self.start(report).await?,
            };
            match &mut backups {
                Some(backups) => self.back_up(server, backups, report).await?,
                None => self.inject_failure(server, report).await?,
            }
            running = Some(self.start(report).await?);
            progress(report);
        }
        if let Some(server) = running {
            server.kill().await;
        }
        Ok(())
    }

    /// Runs the workload and crashes the broker.
    async fn inject_failure(&mut self, server: BrokerProcess, report: &mut Report) -> Result<(), RoundFailure> {
        match self.mode {
            Mode::Kill | Mode::Power => {
                let crash_point = CrashPoint::random(&mut self.rng, self.host.shim.is_some());
                let startup_crashes = if crash_point == CrashPoint::Starting { 1 + self.rng.below(2) } else { 0 };
                self.crash(server, crash_point, startup_crashes, report).await?;
            }
            Mode::Open => {
                let startup_crashes = 2 + self.rng.below(4);
                self.crash(server, CrashPoint::Starting, startup_crashes, report).await?;
            }
            Mode::DiskFull => self.fill_disk(server, report).await?,
        }
        Ok(())
    }

    /// Adds the clients' request counts to the report.
    pub(super) fn add_counts(&self, report: &mut Report) {
        report.record_requests(self.workload.answered(), self.workload.refused());
    }

    /// Picks random settings for our own broker. Small files and short intervals make rolls, checkpoints and cleanups
    /// frequent.
    pub(super) fn settings(&mut self) -> Vec<(&'static str, &'static str)> {
        let checkpoint_interval_ms = ["1", "20", "30000"].get(self.rng.len_below(3)).copied().unwrap_or("1");
        // Relaxed durability survives a process crash but not a power loss, so use it only without the shim.
        let is_relaxed = self.host.shim.is_none() && self.rng.one_in(4);
        self.has_min_free = self.mode == Mode::DiskFull && self.rng.one_in(2);
        vec![
            ("checkpoint.interval.ms", checkpoint_interval_ms),
            ("durability", if is_relaxed { "relaxed" } else { "synced" }),
            ("dump.interval.ms", if self.rng.one_in(2) { "1" } else { "0" }),
            ("journal.max.bytes", "1048576"),
            ("journal.bypass.min.bytes", if self.rng.one_in(2) { "3000" } else { "196608" }),
            ("log.segment.bytes", "1048576"),
            ("log.segment.delete.delay.ms", "0"),
            ("log.retention.check.interval.ms", "20"),
            ("log.cleaner.backoff.ms", "5"),
            ("group.streams.session.timeout.ms", "60000"),
            ("disk.free.min.bytes", if self.has_min_free { MIN_FREE_BYTES.0 } else { "0" }),
        ]
    }

    /// Starts the broker and verifies its state against the clients' acknowledged writes.
    async fn start(&mut self, report: &mut Report) -> Result<BrokerProcess, RoundFailure> {
        let settings = self.settings();
        let running = self.host.start(&settings).await?;
        self.ready_after = running.ready_after;
        report.record_start(running.ready_after);
        let timeout = if self.host.command.is_own() { Duration::ZERO } else { WARM_UP_TIMEOUT };
        self.workload.set_registry(&running.registry_address);
        self.workload.check(&running.address, timeout).await?;
        Ok(running)
    }

    /// Crashes the broker at `crash_point`, and then `startup_crashes` more times during startup.
    async fn crash(
        &mut self,
        running: BrokerProcess,
        crash_point: CrashPoint,
        startup_crashes: u64,
        report: &mut Report,
    ) -> Result<(), RoundFailure> {
        let control = if self.host.command.is_own() { WorkloadControl::new() } else { WorkloadControl::patient() };
        let address = running.address.clone();
        let crash = kill_at(running, crash_point, &control, &mut self.rng, self.host.shim.as_ref());
        let (work_result, crash_result) = tokio::join!(self.workload.work(&address, &control), crash);
        work_result?;
        crash_result?;
        self.after_crash(crash_point == CrashPoint::Failing)?;
        report.record_crash_point(crash_point.name());
        for _ in 0..startup_crashes {
            let settings = self.settings();
            let starting = self.host.launch(&settings)?;
            random_sleep(&mut self.rng, self.ready_after.mul_f64(1.2)).await;
            starting.kill().await;
            self.after_crash(false)?;
        }
        Ok(())
    }

    /// Runs after the broker was killed: checks for a panic, simulates a power loss if the shim is loaded, and saves a
    /// copy of the data directory. After a disk error the power loss is usually skipped, so that the next broker must
    /// rewrite data that is in the page cache but not on disk.
    pub(super) fn after_crash(&mut self, had_disk_error: bool) -> Result<(), RoundFailure> {
        if let Some(panic) =
            self.host.find_panic().filter(|_| self.host.command.is_own() && self.mode != Mode::DiskFull)
        {
            return Err(Fault::new(FaultKind::End, "a broker thread", panic).into());
        }
        if let Some(shim) = &self.host.shim {
            shim.clear_sync_failure()?;
            if self.mode == Mode::Power && !had_disk_error || self.rng.one_in(3) {
                shim.lose_power(&mut self.rng)?;
            }
        }
        if self.host.command.is_own() {
            copy_dir(&self.host.data, &self.crash_copy).map_err(TortureError::io("copy", &self.host.data))?;
        }
        Ok(())
    }
}

/// Lets the workload run for a while, and then kills the broker at the given crash point.
async fn kill_at(
    mut server: BrokerProcess,
    crash_point: CrashPoint,
    control: &WorkloadControl,
    rng: &mut WorkloadRng,
    shim: Option<&Shim>,
) -> Result<(), RoundFailure> {
    if !control.answered(40 + rng.below(120)).await {
        // All clients stopped early: either each found a violation, or the broker exited.
        return match server.wait_for_exit(EXIT_TIMEOUT).await {
            Some(status) => Err(Fault::new(FaultKind::End, "under load", describe_exit(status)).into()),
            None => Ok(()),
        };
    }
    match crash_point {
        CrashPoint::Working | CrashPoint::Starting => random_sleep(rng, Duration::from_millis(5)).await,
        CrashPoint::Idle => {
            control.stop();
            control.over().await;
        }
        CrashPoint::Stopping => {
            control.allow_refusals();
            server.terminate();
            random_sleep(rng, server.ready_after).await;
        }
        CrashPoint::Failing => {
            control.allow_refusals();
            shim.map_or(Ok(()), Shim::fail_next_sync)?;
            // If the broker cannot continue safely after the failed fsync, it exits. Otherwise it may keep running.
            server.wait_for_exit(FATAL_ERROR_TIMEOUT).await;
        }
    }
    server.kill().await;
    Ok(())
}

/// Sleeps for a random duration of up to `within`.
pub(super) async fn random_sleep(rng: &mut WorkloadRng, within: Duration) {
    let within_us = u64::try_from(within.as_micros()).unwrap_or(u64::MAX).max(1);
    tokio::time::sleep(Duration::from_micros(rng.below(within_us))).await;
}

/// Copies a directory recursively, replacing `to` if it exists.
fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    if to.exists() {
        std::fs::remove_dir_all(to)?;
    }
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &to)?;
        } else {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}
