//! `streamkeeper export`: the arguments and the report of [`streamkeeper_backup::export`].

use std::error::Error;
use std::process::ExitCode;

use clap::{Args, value_parser};
use streamkeeper_backup::export::{Exported, export, on_source, on_target};
use streamkeeper_base::types::printable::pluralize;

use crate::import::{SourceArguments, copied_line};

/// Arguments of `export`.
#[derive(Args, Debug)]
pub(super) struct ExportArguments {
    /// The cluster to write to.
    #[arg(long, value_name = "HOST:PORT")]
    target_bootstrap_server: String,
    /// Read the client properties for the target from this file. Those of --command-config never apply to it.
    #[arg(long, value_name = "FILE")]
    target_command_config: Option<String>,
    /// The number of replicas of each topic [default: the target's, but at least 3 if it has the brokers].
    #[arg(long, value_name = "COUNT", value_parser = value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    #[command(flatten)]
    source: SourceArguments,
}

pub(super) fn run(arguments: &ExportArguments) -> Result<ExitCode, Box<dyn Error>> {
    let ExportArguments { target_bootstrap_server: address, target_command_config, replication_factor, source } =
        arguments;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut from = runtime.block_on(source.connect()).map_err(on_source)?;
    let to = streamkeeper_tools::connect(Some(address), target_command_config.as_deref(), source.timeout);
    let mut to = runtime.block_on(to).map_err(on_target)?;
    let exported = runtime.block_on(export(&mut from, &mut to, &source.topic, *replication_factor))?;
    source.print(&serde_json::to_string(&exported)?, &report(&exported), exported.differences.is_empty())
}

fn report(exported: &Exported) -> Vec<String> {
    let Exported { topics, groups, acls, copied, journal, omissions, actions, differences } = exported;
    let (topics, groups, acls) = (pluralize(topics, "topic"), pluralize(groups, "group"), pluralize(acls, "ACL"));
    let contents = if differences.is_empty() {
        format!("the target has {topics}, the offsets of {groups} and {acls}")
    } else {
        format!("the target has {topics}, and gets their configs, offsets and ACLs when the copy is complete")
    };
    let mut lines = vec![contents, copied_line(*copied)];
    lines.extend(omissions.iter().map(|omission| format!("not copied: {omission}")));
    if differences.is_empty() {
        lines.push("the copy is complete: the source has not changed, and its groups have no members".to_owned());
        lines.push(format!("after the move, you can delete the export's progress: topic {journal} on the target"));
    } else {
        lines.push("the source is still in use:".to_owned());
        lines.extend(differences.iter().map(|difference| format!("  {difference}")));
        lines.push("to move, stop its clients and repeat this command before any client uses the target".to_owned());
    }
    lines.extend(actions.iter().map(|action| format!("before the clients start: {action}")));
    lines
}
