//! `streamkeeper import`: the arguments and the report of [`streamkeeper_backup::import`].

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use streamkeeper_backup::Copied;
use streamkeeper_backup::console::format_bytes;
use streamkeeper_backup::import::{Imported, import};
use streamkeeper_backup::offline::OwnerKeeper;
use streamkeeper_base::types::printable::{pluralize, printable, printable_json};
use streamkeeper_client::admin::Admin;

use crate::backup::kept_setting;
use crate::offline::broker_config;
use crate::print;
use crate::serve::parse_key_value;
use crate::values::{Output, parse_timeout, path_operand};

const MOVED_ON_EXIT_CODE: u8 = 3;

/// Arguments of `import`.
#[derive(Args, Debug)]
pub(super) struct ImportArguments {
    /// The data directory to create, or that of an earlier run, to which only what is new is copied.
    #[arg(value_parser = path_operand())]
    dir: PathBuf,
    #[command(flatten)]
    source: SourceArguments,
    /// The new broker's properties file. Its limits and segment sizes apply to the copy.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override a setting from the properties file. May be repeated.
    #[arg(long = "override", value_name = "KEY=VALUE", value_parser = parse_key_value)]
    overrides: Vec<(String, String)>,
}

/// The arguments that `import` and `export` share.
#[derive(Args, Debug)]
pub(super) struct SourceArguments {
    /// The broker or cluster to copy [default: 127.0.0.1:9092].
    #[arg(short, long, value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// Read client properties, such as those of TLS and SASL, from this file.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,
    /// Copy only this topic, and the offsets that groups have in it. May be repeated.
    #[arg(short, long)]
    pub(super) topic: Vec<String>,
    /// Timeout for each operation, such as 500ms or 2m. A number without a unit is in milliseconds [default: 30s].
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    pub(super) timeout: Option<Duration>,
    /// The output format.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    output: Output,
}

impl SourceArguments {
    pub(super) async fn connect(&self) -> Result<Admin, String> {
        streamkeeper_tools::connect(self.bootstrap_server.as_deref(), self.command_config.as_deref(), self.timeout)
            .await
    }

    /// Prints the report in the chosen format, and returns the exit code.
    pub(super) fn print(&self, json: &str, lines: &[String], is_complete: bool) -> Result<ExitCode, Box<dyn Error>> {
        let text = match self.output {
            Output::Json => printable_json(json),
            Output::Text => lines.join("\n"),
        };
        print(text + "\n")?;
        Ok(if is_complete { ExitCode::SUCCESS } else { ExitCode::from(MOVED_ON_EXIT_CODE) })
    }
}

pub(super) fn copied_line(Copied { records, bytes }: Copied) -> String {
    format!("copied and compared {} ({})", pluralize(records, "new record"), format_bytes(bytes))
}

pub(super) fn run(arguments: &ImportArguments) -> Result<ExitCode, Box<dyn Error>> {
    let ImportArguments { dir, source, .. } = arguments;
    let config = broker_config(arguments.config.as_deref(), &arguments.overrides)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut admin = runtime.block_on(source.connect())?;
    let imported = runtime.block_on(import(&mut admin, dir, &source.topic, &config));
    OwnerKeeper::all_of(dir).after_restore(dir);
    let imported = imported?;
    source.print(&serde_json::to_string(&imported)?, &report(dir, &imported), imported.differences.is_empty())
}

fn report(dir: &Path, imported: &Imported) -> Vec<String> {
    let Imported { topics, groups, acls, copied, retention, omissions, differences } = imported;
    let (topics, groups, acls) = (pluralize(topics, "topic"), pluralize(groups, "group"), pluralize(acls, "ACL"));
    let mut lines = vec![
        format!("{} has {topics}, the offsets of {groups} and {acls}", printable(&dir.to_string_lossy())),
        copied_line(*copied),
    ];
    lines.extend(retention.iter().map(|(name, value)| kept_setting(name, value)));
    lines.extend(omissions.iter().map(|omission| format!("not copied: {omission}")));
    if differences.is_empty() {
        lines.push("the copy is complete: the source has not changed, and its groups have no members".to_owned());
    } else {
        lines.push("the source is still in use, or partly offline:".to_owned());
        lines.extend(differences.iter().map(|difference| format!("  {difference}")));
        lines.push("to move, stop its clients and repeat this command before a broker uses the directory".to_owned());
    }
    lines
}
