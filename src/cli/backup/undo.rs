//! `restore --topic` and `restore --group`: the arguments of [`streamkeeper_backup::undo`].

use std::path::Path;
use std::time::Duration;

use clap::{ArgGroup, Args};
use streamkeeper_backup::undo::{Backup, Options};
use streamkeeper_backup::{BackupError, RestoreOptions, rejected};
use streamkeeper_tools as tools;

use crate::values::parse_timeout;

/// The arguments of `restore` for a running broker.
#[derive(Args, Debug)]
#[command(next_help_heading = "Restoring into a running broker")]
#[command(group = ArgGroup::new("part").multiple(true))]
pub(crate) struct UndoArguments {
    /// Bring back this topic with its configs, its records, their schemas and the offsets that groups had committed in it.
    #[arg(short, long, group = "part")]
    topic: Option<String>,
    /// Give the topic this name, and leave the groups unchanged.
    #[arg(long = "as", value_name = "NAME", requires = "topic", conflicts_with_all = ["group", "dir"])]
    new_name: Option<String>,
    /// Set this group's offsets to those in the backup. A Kafka Streams application also gets its internal topics
    /// replaced, and its deleted inputs back. Can be repeated. With --topic, set only the offsets in that topic.
    #[arg(short, long, group = "part")]
    group: Vec<String>,
    /// The running broker [default: 127.0.0.1:9092].
    #[arg(short, long, value_name = "HOST:PORT", requires = "part", conflicts_with = "dir")]
    bootstrap_server: Option<String>,
    /// Read client properties from this file.
    #[arg(long, value_name = "FILE", requires = "part", conflicts_with = "dir")]
    command_config: Option<String>,
    /// Timeout for each operation, such as 500ms or 2m. A number without a unit is in milliseconds [default: 30s].
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout, requires = "part", conflicts_with = "dir")]
    timeout: Option<Duration>,
    /// Restore the records' schemas into this registry [default: the broker's own].
    #[arg(long, value_name = "URL", requires = "part", conflicts_with = "dir")]
    schema_registry: Option<String>,
    /// Run the checks and print the plan, but change nothing.
    #[arg(long, requires = "part", conflicts_with = "dir")]
    dry_run: bool,
}

pub(crate) fn undo(path: &Path, options: RestoreOptions, arguments: &UndoArguments) -> Result<(), BackupError> {
    if path == Path::new("-") || path.is_file() {
        return Err(rejected(
            &"--topic and --group need a backup directory; extract an archive into an empty directory with `tar -xf`",
        ));
    }
    let topic = arguments.topic.as_deref();
    let groups = &arguments.group;
    let backup = Backup::open(path, options, topic, groups)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| rejected(&error))?;
    runtime.block_on(async {
        let connected = tools::connect(
            arguments.bootstrap_server.as_deref(),
            arguments.command_config.as_deref(),
            arguments.timeout,
        )
        .await;
        let mut admin = connected.map_err(|error| rejected(&error))?;
        let options = Options {
            topic,
            groups,
            bootstrap_server: arguments.bootstrap_server.as_deref(),
            new_name: arguments.new_name.as_deref(),
            schema_registry: arguments.schema_registry.as_deref(),
            command_config: arguments.command_config.as_deref(),
            dry_run: arguments.dry_run,
        };
        backup.restore(&mut admin, &options).await
    })
}
