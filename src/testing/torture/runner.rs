//! Runs rounds on one data directory. Each round runs the workload, crashes the broker, restarts it and verifies its
//! state.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::backup::Backups;
use super::configuration::{Configuration, Names, Startup, Variation};
use super::host::{BrokerCommand, BrokerProcess, Host};
use super::report::Report;
use super::rng::{WorkloadRng, random_sleep};
use super::shim::{Shim, ShimLibrary};
use super::state_damage::{self, Damaged};
use super::violation::{Violation, ViolationKind};
use super::workload::{Workload, WorkloadControl};
use super::{ClientKind, Mode, Plan, RoundFailure, TortureError};

/// How long an external broker may return retriable errors after it accepts its first connection.
const WARM_UP_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum time that a broker takes to exit after a fatal write error. A broker that runs longer has tolerated the
/// error.
pub(super) const FATAL_ERROR_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a killed or failed broker may take to exit.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a graceful shutdown may take.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_mins(1);

/// A data directory with its broker and workload.
pub(super) struct Runner {
    pub(super) host: Host,
    pub(super) workload: Workload,
    pub(super) backups: Backups,
    /// The generator of the current round. Each round has its own, so that its timing does not affect later choices.
    pub(super) rng: WorkloadRng,
    round_seeds: WorkloadRng,
    mode: Mode,
    variation: Variation,
    /// The configuration of the last broker that served the workload.
    pub(super) configuration: Configuration,
    /// Whether the power was lost after a broker had acknowledged writes without syncing them.
    may_have_lost_writes: bool,
    /// The copy of the state that was damaged since the last complete startup.
    damaged: Option<Damaged>,
    /// The number of the last copy of the KV store that the broker has found damaged.
    last_rebuilt: Option<u64>,
    /// The duration of the last startup, used to time crashes during the next one.
    pub(super) ready_after: Duration,
    /// A copy of the data directory as the last crash left it, for debugging.
    crash_copy: PathBuf,
}

/// Whether a write or an fsync has failed before a crash.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DiskState {
    Healthy,
    Failed,
}

/// What the broker is doing when it is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CrashPoint {
    Working,
    /// All requests have completed.
    Idle,
    /// Shutting down after a `SIGTERM`.
    Stopping,
    /// Has shut down after a `SIGTERM`.
    Stopped,
    /// Restarting after a crash under load.
    Starting,
    /// Handling a failed fsync under load.
    Failing,
}

impl CrashPoint {
    fn random(rng: &mut WorkloadRng, has_shim: bool, is_relaxed: bool) -> Self {
        match rng.below(8) {
            0 => Self::Idle,
            // With relaxed durability, a shutdown syncs the acknowledged writes. Let the shutdown finish. Otherwise the
            // test could not tell whether a power loss is allowed to lose those writes.
            1 if has_shim && is_relaxed => Self::Stopped,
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
            Self::Stopped => "stopped",
            Self::Starting => "starting",
            Self::Failing => "failing",
        }
    }
}

impl Runner {
    /// Creates a new data directory under `dir`.
    pub(super) fn new(plan: &Plan, dir: &Path, seed: u64, library: Option<&ShimLibrary>) -> Result<Self, TortureError> {
        let data = dir.join("data");
        std::fs::create_dir_all(&data).map_err(TortureError::io("create", &data))?;
        let shim = library.map(|library| Shim::new(library, &dir.join("machine"), &data)).transpose()?;
        let mut rng = WorkloadRng::new(seed);
        let (command, registry_port) = BrokerCommand::new(plan.server.as_deref())?;
        let mut variation = if command.is_own() { Variation::draw(&mut rng) } else { Variation::default() };
        if plan.clients.contains(&ClientKind::Neighbors) {
            variation.neighbor_names = Some(if rng.one_in(4) { Names::Maximal } else { Names::Short });
        }
        Ok(Self {
            workload: Workload::new(&plan.clients, variation, &mut rng),
            backups: Backups::new(dir, &data)?,
            round_seeds: rng.split(),
            rng,
            mode: plan.mode,
            variation,
            configuration: Configuration::default(),
            may_have_lost_writes: false,
            damaged: None,
            last_rebuilt: None,
            ready_after: Duration::ZERO,
            crash_copy: dir.join("before"),
            host: Host {
                command,
                data,
                log: dir.join("server.log"),
                shim,
                registry_port: plan.clients.contains(&ClientKind::Schemas).then_some(registry_port),
            },
        })
    }

    /// Runs `rounds` rounds. Each begins with a running broker and ends with the restarted one.
    pub(super) async fn run_rounds(
        &mut self,
        rounds: u64,
        report: &mut Report,
        progress: &impl Fn(&Report),
    ) -> Result<(), RoundFailure> {
        let mut running = None;
        for _ in 0..rounds {
            report.rounds += 1;
            self.rng = self.round_seeds.split();
            let mut server = if let Some(server) = running.take() {
                server
            } else {
                let configuration = self.draw_configuration(Startup::First);
                self.start(configuration, report).await?
            };
            let next_configuration = self.draw_configuration(Startup::Later);
            if self.host.command.is_own() {
                report.record_features(&self.configuration.features());
                report.record_features(&self.variation.features());
            }
            if self.variation.neighbor_names == Some(Names::Maximal) {
                report.record_features(&["maximal names"]);
            }
            // Under the open file limit, the neighbors would take all connections that the broker can accept.
            let has_capacity = self.configuration.open_files_max.is_none();
            if self.variation.neighbor_names.is_some() && has_capacity && self.rng.one_in(2) {
                report.record_features(&["bad neighbors"]);
                self.add_neighbors(&mut server).await?;
            }
            self.inject_failure(server, report).await?;
            running = Some(self.start(next_configuration, report).await?);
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
                let crash_point =
                    CrashPoint::random(&mut self.rng, self.host.shim.is_some(), self.configuration.is_relaxed);
                let startup_crashes = if crash_point == CrashPoint::Starting { 1 + self.rng.below(2) } else { 0 };
                self.crash(server, crash_point, startup_crashes, report).await?;
            }
            Mode::Open => {
                let startup_crashes = 2 + self.rng.below(4);
                self.crash(server, CrashPoint::Starting, startup_crashes, report).await?;
            }
            Mode::DiskFull => self.fill_disk(server, report).await?,
            Mode::Backup => self.back_up(server, report).await?,
        }
        Ok(())
    }

    pub(super) fn draw_configuration(&mut self, startup: Startup) -> Configuration {
        if !self.host.command.is_own() {
            return Configuration::default();
        }
        Configuration::draw(&mut self.rng, self.mode, self.variation, startup)
    }

    /// Starts the broker and verifies its state against the clients' acknowledged writes.
    async fn start(
        &mut self,
        configuration: Configuration,
        report: &mut Report,
    ) -> Result<BrokerProcess, RoundFailure> {
        self.host.set_free_bytes(configuration.free_bytes)?;
        let running = self.host.start(&configuration).await?;
        self.configuration = configuration;
        self.ready_after = running.ready_after;
        report.record_start(running.ready_after);
        self.check_rebuilds(report)?;
        self.workload.set_registry(&running.registry_address);
        if self.may_have_lost_writes {
            self.may_have_lost_writes = false;
            report.rollbacks += 1;
            self.workload.roll_back(&running.address).await?;
        } else {
            let timeout = if self.host.command.is_own() { Duration::ZERO } else { WARM_UP_TIMEOUT };
            self.workload.check(&running.address, timeout).await?;
        }
        // Set a mark, because the startup has made all recovered data durable.
        self.workload.mark();
        Ok(running)
    }

    /// Fails if the broker has rebuilt a KV store that only a crash has touched, because that would hide a bug.
    fn check_rebuilds(&mut self, report: &mut Report) -> Result<(), RoundFailure> {
        if !self.host.command.is_own() {
            return Ok(());
        }
        let data = &self.host.data;
        let rebuilt = state_damage::remove_kept_files(data).map_err(TortureError::io("clean", data))?;
        let damaged = self.damaged.take();
        if rebuilt > self.last_rebuilt {
            self.last_rebuilt = rebuilt;
            report.record_features(&["rebuilt state"]);
            if damaged != Some(Damaged::Store) {
                return Err(Violation::new(ViolationKind::Start, "the KV store", "a crash has damaged it").into());
            }
        }
        Ok(())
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
        if self.configuration.is_relaxed {
            control.keep_mark();
        }
        let backup = if self.configuration.has_backup { Some(self.backups.spawn()?) } else { None };
        let address = running.address.clone();
        let crash = kill_at(running, crash_point, &control, &mut self.rng, &self.host);
        let (work_result, crash_result) = tokio::join!(self.workload.work(&address, &control), crash);
        work_result?;
        crash_result?;
        if let Some(backup) = backup {
            self.backups.finish(backup).await?;
        }

        let disk = if crash_point == CrashPoint::Failing { DiskState::Failed } else { DiskState::Healthy };
        let has_lost_power = self.after_crash(disk, report)?;
        self.may_have_lost_writes =
            has_lost_power && self.configuration.is_relaxed && crash_point != CrashPoint::Stopped;
        report.record_crash_point(crash_point.name());

        for _ in 0..startup_crashes {
            let configuration = self.draw_configuration(Startup::Later);
            self.host.set_free_bytes(configuration.free_bytes)?;
            let starting = self.host.launch(&configuration)?;
            random_sleep(&mut self.rng, self.ready_after.mul_f64(1.2)).await;
            starting.kill().await;
            self.after_crash(DiskState::Healthy, report)?;
        }
        Ok(())
    }

    /// Runs after the broker was killed: checks for a panic, simulates a power loss if the shim is loaded, and saves a
    /// copy of the data directory. Returns whether the power was lost.
    ///
    /// After a disk error the power loss is usually skipped. The next broker then finds data that is in the page cache
    /// but not on disk, and must write that data again.
    pub(super) fn after_crash(&mut self, disk: DiskState, report: &mut Report) -> Result<bool, RoundFailure> {
        // On a full disk, only panics in this crate count, not those in its dependencies.
        let location_prefix = if self.mode == Mode::DiskFull { "src/" } else { "" };
        if self.host.command.is_own()
            && let Some(panic) = self.host.find_panic(location_prefix)
        {
            return Err(Violation::new(ViolationKind::End, "a broker thread", panic).into());
        }

        let mut has_lost_power = false;
        if let Some(shim) = &self.host.shim {
            shim.clear_sync_failure()?;
            has_lost_power = match self.mode {
                Mode::Power if disk == DiskState::Healthy => true,
                // A disk-full round may already have restarted the broker, and a startup syncs what it recovers. With
                // relaxed durability, the test could then not tell which writes a power loss is allowed to lose.
                Mode::DiskFull if self.configuration.is_relaxed => false,
                _ => self.rng.one_in(3),
            };
            if has_lost_power {
                shim.lose_power(&mut self.rng.split())?;
                report.power_losses += 1;
            }
        }
        if self.host.command.is_own() {
            // On a full or failing disk, the broker may already be down to one copy.
            let has_both_copies = self.mode != Mode::DiskFull && disk == DiskState::Healthy && self.damaged.is_none();
            if has_both_copies && self.rng.one_in(4) {
                let target = self.rng.pick([Damaged::Store, Damaged::Store, Damaged::SecondCopy]);
                let data = &self.host.data;
                state_damage::damage(data, target, &mut self.rng.split()).map_err(TortureError::io("damage", data))?;
                self.damaged = Some(target);
                report.record_features(&["damaged state"]);
            }
            copy_dir(&self.host.data, &self.crash_copy).map_err(TortureError::io("copy", &self.host.data))?;
        }
        Ok(has_lost_power)
    }
}

/// Lets the workload run for a while, and then kills the broker at the given crash point.
async fn kill_at(
    mut server: BrokerProcess,
    crash_point: CrashPoint,
    control: &WorkloadControl,
    rng: &mut WorkloadRng,
    host: &Host,
) -> Result<(), RoundFailure> {
    let has_enough_operations = control.answered(40 + rng.below(120)).await;
    if !has_enough_operations {
        // All clients stopped early: either each found a violation, or the broker exited.
        return match server.wait_for_exit(EXIT_TIMEOUT).await {
            Some(status) => Err(host.exit_violation("under load", status).into()),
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
        CrashPoint::Stopped => {
            control.allow_refusals();
            server.terminate();
            match server.wait_for_exit(SHUTDOWN_TIMEOUT).await {
                Some(status) if status.success() => {}
                Some(status) => return Err(host.exit_violation("at shutdown", status).into()),
                None => {
                    return Err(Violation::new(ViolationKind::End, "at shutdown", "the broker is still running").into());
                }
            }
        }
        CrashPoint::Failing => {
            control.allow_refusals();
            if let Some(shim) = &host.shim {
                shim.fail_next_sync()?;
            }
            // If the broker cannot continue safely after the failed fsync, it exits. Otherwise it may keep running.
            server.wait_for_exit(FATAL_ERROR_TIMEOUT).await;
        }
    }

    let is_healthy = matches!(crash_point, CrashPoint::Working | CrashPoint::Starting | CrashPoint::Idle);
    if is_healthy && let Some(status) = server.wait_for_exit(Duration::ZERO).await {
        return Err(host.exit_violation("under load", status).into());
    }
    server.kill().await;
    Ok(())
}

/// Copies a directory recursively, replacing `to` if it exists.
fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    if to.exists() {
        std::fs::remove_dir_all(to)?;
    }
    std::fs::create_dir(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}
