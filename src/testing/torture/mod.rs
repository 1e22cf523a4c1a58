//! `streamkeeper torture`: a crash test that repeatedly kills a broker and checks that no acknowledged write is lost.
//!
//! `workload` runs clients that track what was acknowledged. `host` runs the broker as a child process. `shim` is an
//! `LD_PRELOAD` fault-injection library that simulates power loss and a full disk. `runner` drives the rounds, in
//! configurations that `configuration` draws for our own broker. `neighbors` are slow and dead clients that join some
//! rounds. The test uses only the Kafka protocol and the schema registry's API, so it works with any Kafka-compatible
//! broker.

mod backup;
mod backup_round;
mod clients;
mod configuration;
mod crashable;
mod disk_full;
mod host;
mod neighbor_round;
mod neighbors;
#[cfg(target_os = "linux")]
mod power_loss;
mod report;
mod rng;
mod runner;
#[cfg_attr(not(target_os = "linux"), path = "no_shim.rs")]
mod shim;
mod state_damage;
mod violation;
mod workload;

use std::io;
use std::path::{Path, PathBuf};

use tokio::net::TcpSocket;
use tokio::time::Instant;

pub use self::clients::ClientKind;
#[doc(hidden)]
pub use self::crashable::CrashableServer;
#[doc(hidden)]
pub use self::neighbors::{Neighbor, Neighborhood, Neighbors, Pace, Traffic};
pub use self::report::{FoundViolation, Report};
#[doc(hidden)]
pub use self::rng::WorkloadRng;
pub use self::violation::{Violation, ViolationKind};
#[doc(hidden)]
pub use self::workload::{Workload, WorkloadControl};

use self::runner::Runner;

/// The number of rounds per data directory, chosen so that directories accumulate state but stay small.
const ROUNDS_PER_DIRECTORY: u64 = 20;

/// The kind of failure to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Kills the broker while it is busy, idle, stopping or starting.
    Kill,
    /// Simulates a power loss, in which a random part of the unsynced writes survives.
    Power,
    /// Simulates a full disk.
    DiskFull,
    /// Kills the broker several times in a row while it opens its data directory.
    Open,
    /// Takes a backup under load before each kill, and checks the restored data too.
    Backup,
}

impl Mode {
    /// All modes.
    pub const ALL: [Self; 5] = [Self::Kill, Self::Power, Self::DiskFull, Self::Open, Self::Backup];

    /// The mode's name in command-line options and reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Power => "power",
            Self::DiskFull => "disk-full",
            Self::Open => "open",
            Self::Backup => "backup",
        }
    }
}

/// The options of a torture run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The kind of failure to inject.
    pub mode: Mode,
    /// The number of rounds, each of which injects one failure.
    pub rounds: u64,
    /// Seeds all random choices. The exact timing still depends on the host.
    pub seed: u64,
    /// A command for `sh -c` that starts the broker to test. `None` tests this binary.
    pub server: Option<String>,
    /// The kinds of clients to run.
    pub clients: Vec<ClientKind>,
    /// The directory in which data directories are created.
    pub dir: PathBuf,
    /// Whether to continue with a new data directory after a violation is found.
    pub keeps_going: bool,
}

/// An error that prevented the test from running.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TortureError {
    /// An I/O operation of the test harness failed.
    #[error("cannot {verb} {path}: {source}")]
    Io {
        /// The operation that failed.
        verb: &'static str,
        /// The file or resource involved.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The fault-injection shim is available only on Linux.
    #[error("this mode requires Linux, because it injects faults with an LD_PRELOAD shim")]
    NotLinux,
    /// The C compiler could not be run.
    #[error("this mode requires a C compiler, but `cc` cannot be run: {0}")]
    NoCompiler(io::Error),
    /// The fault-injection shim failed to compile.
    #[error("`cc` cannot compile the fault-injection shim: {0}")]
    NotCompiled(String),
    /// The broker did not load the fault-injection shim.
    #[error(
        "the broker did not load the fault-injection shim: it must be dynamically linked and preserve \
         LD_PRELOAD, and --dir must not be on a file system mounted with noexec"
    )]
    NotLoaded,
    /// The broker failed to start even with an empty data directory.
    #[error("the broker failed to start: {0}")]
    NotStarted(String),
}

impl TortureError {
    fn not_started(violations: Vec<Violation>) -> Self {
        Self::NotStarted(violations.into_iter().map(|violation| violation.detail).collect())
    }

    fn io(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { verb, path, source }
    }
}

/// The reason that a round failed.
enum RoundFailure {
    /// The broker violated a guarantee.
    Violations(Vec<Violation>),
    /// The test harness itself failed.
    Harness(TortureError),
}

impl From<Violation> for RoundFailure {
    fn from(violation: Violation) -> Self {
        Self::Violations(vec![violation])
    }
}

impl From<Vec<Violation>> for RoundFailure {
    fn from(violations: Vec<Violation>) -> Self {
        Self::Violations(violations)
    }
}

impl From<TortureError> for RoundFailure {
    fn from(error: TortureError) -> Self {
        Self::Harness(error)
    }
}

/// Runs the rounds and calls `progress` after each successful one. Stops at the first round with a violation, unless
/// `plan.keeps_going` is set. Dropping the future kills the broker and removes its files.
///
/// # Errors
/// [`TortureError`] if the test cannot be run. Violations by the broker are returned in the report instead.
pub async fn run(plan: &Plan, progress: impl Fn(&Report)) -> Result<Report, TortureError> {
    let started_at = Instant::now();
    let mut report = Report { mode: plan.mode.name(), seed: plan.seed, ..Report::default() };
    let root = tempfile::Builder::new().prefix("streamkeeper-torture-").tempdir_in(&plan.dir);
    let root = root.map_err(TortureError::io("create a directory in", &plan.dir))?;
    let library = match plan.mode {
        Mode::Power | Mode::DiskFull => Some(shim::compile(root.path())?),
        Mode::Kill | Mode::Open | Mode::Backup => None,
    };

    let mut seed = plan.seed;
    while report.rounds < plan.rounds && (report.is_good() || plan.keeps_going) {
        let dir = root.path().join(seed.to_string());
        let mut runner = Runner::new(plan, &dir, seed, library.as_ref())?;
        let rounds = (plan.rounds - report.rounds).min(ROUNDS_PER_DIRECTORY);
        let outcome = runner.run_rounds(rounds, &mut report, &progress).await;
        report.record_requests(runner.workload.answered(), runner.workload.refused());
        let logged_error = if outcome.is_err() { runner.host.logged_error() } else { None };
        drop(runner);
        match outcome {
            Ok(()) => remove(&dir)?,
            Err(RoundFailure::Harness(error)) => return Err(error),
            Err(RoundFailure::Violations(violations)) if report.starts == 0 => {
                return Err(TortureError::not_started(violations));
            }
            Err(RoundFailure::Violations(mut violations)) => {
                // A broker that is failing rejects requests, and only its log says why.
                if let Some(error) = logged_error
                    && let Some(refusal) =
                        violations.iter_mut().find(|violation| violation.kind == ViolationKind::Refused)
                {
                    refusal.detail = format!("{}; the broker logged: {error}", refusal.detail);
                }
                // Keep only the first failing directory for debugging.
                let kept_dir = if report.is_good() {
                    Some(keep(&dir, &plan.dir)?)
                } else {
                    remove(&dir)?;
                    None
                };
                report.repeat_command.get_or_insert_with(|| repeat_command(plan, seed));
                report.record_violations(violations, seed, kept_dir);
            }
        }
        report.seconds = started_at.elapsed().as_secs_f64();
        seed = WorkloadRng::new(seed).seed();
    }
    Ok(report)
}

/// The shell command that repeats the random choices for the data directory with this seed.
fn repeat_command(plan: &Plan, seed: u64) -> String {
    let mode = plan.mode.name();
    let mut words = vec![format!("streamkeeper torture --mode {mode} --rounds {ROUNDS_PER_DIRECTORY} --seed {seed}")];
    if plan.server.is_some() || plan.clients != ClientKind::ALL {
        let names: Vec<&str> = plan.clients.iter().map(|kind| kind.name()).collect();
        words.push(format!("--clients {}", names.join(",")));
    }
    if let Some(server) = &plan.server {
        words.push(format!("--server '{}'", server.replace('\'', r"'\''")));
    }
    words.join(" ")
}

/// Gives a loopback socket the segment size of Ethernet. Linux derives the size of the peer's send buffer from it.
#[cfg(target_os = "linux")]
fn use_ethernet_segments(socket: &TcpSocket) -> io::Result<()> {
    socket2::SockRef::from(socket).set_tcp_mss(1448)
}

#[cfg(not(target_os = "linux"))]
#[expect(clippy::unnecessary_wraps, reason = "it can fail on Linux")]
fn use_ethernet_segments(_: &TcpSocket) -> io::Result<()> {
    Ok(())
}

/// Moves `dir` to a new directory under `parent` that is not cleaned up.
fn keep(dir: &Path, parent: &Path) -> Result<PathBuf, TortureError> {
    let temp_dir = tempfile::Builder::new().prefix("streamkeeper-torture-kept-").tempdir_in(parent);
    let kept_dir = temp_dir.map_err(TortureError::io("create a directory in", parent))?.keep();
    // Remove the new, empty directory first, because on Windows a rename cannot replace a directory.
    std::fs::remove_dir(&kept_dir).map_err(TortureError::io("move", dir))?;
    std::fs::rename(dir, &kept_dir).map_err(TortureError::io("move", dir))?;
    Ok(kept_dir)
}

fn remove(dir: &Path) -> Result<(), TortureError> {
    streamkeeper_platform::fs::remove_dir_all(dir).map_err(TortureError::io("remove", dir))
}
