//! `streamkeeper torture`.

use std::hash::{BuildHasher, RandomState};
use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use tokio::signal::unix::{SignalKind, signal};

use super::print;
use crate::torture::{Mode, Plan, Report, Role, TortureError, run_with};

/// What `torture` takes.
#[derive(Args, Debug)]
pub(super) struct TortureArguments {
    /// How many times the server is crashed.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// What is done to it: kill its process, take the power away, fill the disk, or kill it while it opens its data
    /// directory.
    #[arg(long, default_value = "kill", value_parser = PossibleValuesParser::new(Mode::ALL.map(Mode::name)))]
    mode: String,
    /// Brings the choices of an earlier run back; the moments are the machine's.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Another server, as a command for sh that stays in the foreground. The environment says where it has to listen
    /// on 127.0.0.1 (`PORT`), which other port is free (`SPARE_PORT`) and where its data lies (`DATA_DIR`).
    #[arg(long, value_name = "CMD")]
    server: Option<String>,
    /// Which clients work, for a server that does not serve all.
    #[arg(long, value_name = "LIST", value_delimiter = ',',
        default_values = Role::all().map(Role::name),
        value_parser = PossibleValuesParser::new(Role::all().map(Role::name)))]
    clients: Vec<String>,
    /// Where data directories are made [default: the system's folder for temporary files].
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Go on, with a new data directory, when something is lost.
    #[arg(long)]
    keep_going: bool,
    /// How the report is printed.
    #[arg(long, default_value = "text", value_parser = ["text", "json"])]
    output: String,
}

/// Why the command fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum TortureFailed {
    #[error(transparent)]
    Torture(#[from] TortureError),
    #[error("cannot start: {0}")]
    System(#[from] std::io::Error),
    #[error("the server broke its promise in {0} of {1} rounds")]
    Broken(u64, u64),
    #[error("stopped")]
    Stopped,
}

/// Tortures a server and prints the report.
pub(super) fn run(arguments: TortureArguments) -> Result<(), TortureFailed> {
    let is_json = arguments.output == "json";
    let roles: Vec<Role> =
        Role::all().filter(|role| arguments.clients.iter().any(|name| name == role.name())).collect();
    let plan = plan(arguments);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let report = runtime.block_on(async {
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        // Dropped by a signal, it leaves nothing behind.
        tokio::select! {
            report = run_with(&plan, &roles, progress(plan.rounds)) => Ok(report?),
            _ = interrupt.recv() => Err(TortureFailed::Stopped),
            _ = terminate.recv() => Err(TortureFailed::Stopped),
        }
    })?;
    if is_json {
        print(serde_json::to_string_pretty(&report).map_err(std::io::Error::from)? + "\n")?;
    } else {
        print(&report)?;
    }
    if report.is_good() { Ok(()) } else { Err(TortureFailed::Broken(report.bad_rounds, report.rounds)) }
}

fn plan(arguments: TortureArguments) -> Plan {
    let mode = Mode::ALL.into_iter().find(|mode| mode.name() == arguments.mode);
    Plan {
        mode: mode.unwrap_or(Mode::Kill),
        rounds: arguments.rounds,
        seed: arguments.seed.unwrap_or_else(|| RandomState::new().hash_one(0)),
        clients: Vec::new(),
        server: arguments.server,
        dir: arguments.dir.unwrap_or_else(std::env::temp_dir),
        keeps_going: arguments.keep_going,
    }
}

/// Counts the rounds on a terminal.
fn progress(rounds: u64) -> impl Fn(&Report) {
    let is_shown = std::io::stderr().is_terminal();
    move |report| {
        if is_shown {
            let end = if report.rounds == rounds { '\n' } else { '\r' };
            let _ = write!(std::io::stderr(), "round {} of {rounds}{end}", report.rounds);
        }
    }
}
