//! `streamkeeper torture`: crash tests that check a broker's durability.

use std::hash::{BuildHasher, RandomState};
use std::io::{IsTerminal, Write};
use std::path::PathBuf;

use clap::Args;
use clap::builder::PossibleValuesParser;
use streamkeeper_platform::signals::{SignalKind, signal};
use streamkeeper_testing::torture::{self, ClientKind, Mode, Plan, Report, TortureError};

use super::print;
use super::values::Output;

/// Arguments of `torture`.
#[derive(Args, Debug)]
pub(super) struct TortureArguments {
    /// How many times to crash the broker.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// The fault to inject: kill the process, simulate a power loss, fill the disk, or kill the process while it opens
    /// its data directory. The mode "backup" takes a backup under load before each kill, and checks the restored data
    /// too.
    #[arg(long, default_value = "kill",
        value_parser = PossibleValuesParser::new(Mode::ALL.map(Mode::name)))]
    mode: String,
    /// Repeat the random choices of an earlier run. Timing still varies between runs.
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Test another broker, started by this sh command, which must stay in the foreground. Its environment has the port
    /// to listen on at 127.0.0.1 (`PORT`), a second free port (`SPARE_PORT`) and the data directory (`DATA_DIR`).
    #[arg(long, value_name = "CMD")]
    server: Option<String>,
    /// The client workloads to run. Use this for a broker that does not support all of them. The default is all, except
    /// that with --server, "holds", "neighbors" and "schemas" run only if they are listed. For "schemas", the command
    /// must also start a schema registry on `REGISTRY_PORT`.
    #[arg(long, value_name = "LIST", value_delimiter = ',',
        value_parser = PossibleValuesParser::new(ClientKind::ALL.iter().map(|kind| kind.name())))]
    clients: Vec<String>,
    /// The directory in which to create data directories [default: the system's temporary directory].
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// After data loss, continue with a new data directory instead of stopping.
    #[arg(long)]
    keep_going: bool,
    /// The format of the report.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

/// An error of the `torture` command.
#[derive(Debug, thiserror::Error)]
pub(super) enum TortureFailed {
    #[error(transparent)]
    Torture(#[from] TortureError),
    #[error("cannot start: {0}")]
    System(#[from] std::io::Error),
    #[error(transparent)]
    Print(std::io::Error),
    #[error("the server violated its guarantees in {0} of {1} rounds")]
    Violations(u64, u64),
    #[error("--mode backup tests `streamkeeper backup`, so it cannot be used with --server")]
    BackupOfOtherServer,
    #[error("stopped")]
    Stopped,
}

/// Runs the crash test and prints the report.
pub(super) fn run(arguments: TortureArguments) -> Result<(), TortureFailed> {
    let is_json = arguments.output == Output::Json;
    let plan = plan(arguments);
    if plan.mode == Mode::Backup && plan.server.is_some() {
        return Err(TortureFailed::BackupOfOtherServer);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let report = runtime.block_on(async {
        let mut interrupt = signal(SignalKind::interrupt())?;
        let mut terminate = signal(SignalKind::terminate())?;
        // A signal drops the run's future, which cleans up its processes and files.
        tokio::select! {
            report = torture::run(&plan, progress(plan.rounds)) => Ok(report?),
            _ = interrupt.recv() => Err(TortureFailed::Stopped),
            _ = terminate.recv() => Err(TortureFailed::Stopped),
        }
    })?;
    let text = if is_json {
        serde_json::to_string_pretty(&report).map_err(std::io::Error::from)? + "\n"
    } else {
        report.to_string()
    };
    print(text).map_err(TortureFailed::Print)?;
    if report.is_good() { Ok(()) } else { Err(TortureFailed::Violations(report.bad_rounds, report.rounds)) }
}

fn plan(arguments: TortureArguments) -> Plan {
    let clients = match (arguments.clients.as_slice(), &arguments.server) {
        ([], None) => ClientKind::ALL.to_vec(),
        ([], Some(_)) => ClientKind::KAFKA.to_vec(),
        (names, _) => {
            ClientKind::ALL.iter().copied().filter(|kind| names.iter().any(|name| name == kind.name())).collect()
        }
    };
    let mode = Mode::ALL.into_iter().find(|mode| mode.name() == arguments.mode);
    Plan {
        mode: mode.expect("the parser accepts only the names of modes"),
        rounds: arguments.rounds,
        seed: arguments.seed.unwrap_or_else(|| RandomState::new().hash_one(0)),
        clients,
        server: arguments.server,
        dir: arguments.dir.unwrap_or_else(std::env::temp_dir),
        keeps_going: arguments.keep_going,
    }
}

/// Returns a callback that shows the round count if stderr is a terminal.
fn progress(rounds: u64) -> impl Fn(&Report) {
    let is_shown = std::io::stderr().is_terminal();
    move |report| {
        if is_shown {
            let end = if report.rounds == rounds { '\n' } else { '\r' };
            let _ = write!(std::io::stderr(), "round {} of {rounds}{end}", report.rounds);
        }
    }
}
