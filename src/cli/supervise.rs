//! `streamkeeper supervise`: the arguments of the [`supervisor`].

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use streamkeeper_testing::supervisor::{self, SuperviseError};

/// Arguments of `supervise`.
#[derive(Args, Debug)]
pub(super) struct SuperviseArguments {
    /// The HTTP address of a broker on this host that has --test-control.
    #[arg(long, value_name = "HOST:PORT")]
    http: String,
    /// The application's working directory.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Start the application again if it exits with an error, up to 10 times.
    #[arg(long)]
    restart_on_failure: bool,
    /// The program and its arguments. In these and in the environment, the broker's Kafka address is replaced with the
    /// application's own.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

pub(super) fn run(arguments: SuperviseArguments) -> Result<(), SuperviseError> {
    let SuperviseArguments { http, dir, restart_on_failure, command } = arguments;
    supervisor::run(&supervisor::Options { http, dir, restart_on_failure, command })
}
