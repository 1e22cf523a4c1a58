//! `streamkeeper copy-schemas`: copies a schema registry into Streamkeeper's.

use std::error::Error;

use clap::Args;
use streamkeeper_base::types::printable::printable;
use streamkeeper_tools::schema_registry::RegistryConfig;
use streamkeeper_tools::schema_registry::copy::{Copier, READWRITE, describe};
use streamkeeper_tools::stop_signals::until_signal;

use super::print;

const UNFINISHED: &str = "The target stays in IMPORT mode, which rejects new schemas unless their subject has its own \
    mode. To finish, remove the cause and repeat the command. To use the incomplete target, send it PUT /mode \
    with {\"mode\": \"READWRITE\"}; schemas that are then registered can conflict with a later copy";
const OMITTED: &str = "the schemas without a version, which are listed above, cannot be copied. The rest is not \
    affected. If records use these ids, import each under its id";

/// Arguments of `copy-schemas`.
#[derive(Args, Debug)]
pub(super) struct CopySchemasArguments {
    /// The URL of any Confluent-compatible registry. It is only read.
    #[arg(value_name = "SOURCE")]
    source: String,
    /// The URL of Streamkeeper's registry. Its configs and modes are replaced by those of the source.
    #[arg(value_name = "TARGET")]
    target: String,
    /// Read the source's credentials and TLS settings, such as basic.auth.user.info, from this properties file.
    #[arg(long, value_name = "FILE")]
    source_config: Option<String>,
    /// The same for the target.
    #[arg(long, value_name = "FILE")]
    target_config: Option<String>,
    /// Permanently delete the versions that only the target has, or that conflict. Records that were written with them
    /// can become unreadable. Without this option, they are listed.
    #[arg(long)]
    prune: bool,
    /// Run the checks and print the plan, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

pub(super) fn run(arguments: &CopySchemasArguments) -> Result<(), Box<dyn Error>> {
    let source = RegistryConfig::read(&arguments.source, arguments.source_config.as_deref())?;
    let target = RegistryConfig::read(&arguments.target, arguments.target_config.as_deref())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mut copier = runtime.block_on(Copier::prepare(source, target)).map_err(|error| unchanged(&error))?;
    // A version that could not be read must not be taken for a deleted one.
    let prunes = arguments.prune && copier.failures.is_empty();
    print_lines(findings(&copier, prunes))?;
    if !prunes && !copier.plan.conflicts.is_empty() {
        print_lines(failures(&copier))?;
        return Err(unchanged(
            &"the target conflicts with the source; copy into an empty registry instead. --prune \
            replaces the target's versions, which is safe only if no records use them, and needs a source that can be \
            read completely",
        ));
    }
    if arguments.dry_run {
        preview(&copier, prunes)?;
    } else {
        runtime.block_on(write(&mut copier, prunes))?;
    }
    if copier.omissions.is_empty() { Ok(()) } else { Err(OMITTED.into()) }
}

fn preview(copier: &Copier, prunes: bool) -> Result<(), Box<dyn Error>> {
    let plan = &copier.plan;
    print_lines(plan.stale.iter().filter(|_| prunes).map(|name| format!("Would delete {}.", describe(name))))?;
    print_lines(plan.imports.iter().map(|name| format!("Would copy {}.", describe(name))))?;
    print_lines(plan.replaced.iter().map(|name| format!("Would replace {name}.")))?;
    print_lines(failures(copier))?;
    if !copier.failures.is_empty() {
        return Err(unchanged(&"the copy would be incomplete, and would leave the target in IMPORT mode"));
    }
    print_lines([format!("The target would get the source's configs and modes, and end in {} mode.", copier.mode())])
}

async fn write(copier: &mut Copier, prunes: bool) -> Result<(), Box<dyn Error>> {
    let began = until_signal(copier.begin_import()).await;
    began.map_err(|reason| format!("{reason}. Nothing was copied, but the target may be in IMPORT mode"))?;
    let result = until_signal(copier.write(prunes)).await;
    let replaced = if result.is_ok() && copier.failures.is_empty() { "Replaced" } else { "May have replaced" };
    print_lines(copier.pruned.iter().map(|name| format!("Deleted {}.", describe(name))))?;
    print_lines(copier.plan.replaced.iter().map(|name| format!("{replaced} {name}.")))?;
    print_lines(failures(copier))?;
    result.map_err(|reason| format!("{reason}. Copied subjects may lack their configs and modes. {UNFINISHED}"))?;

    let (subjects, versions) = copier.counts();
    let changed = copier.imported_count;
    let versions = versions + changed - copier.plan.imports.len();
    print_lines([format!("Subjects: {subjects}. Versions: {versions}, of which {changed} were new or changed.")])?;
    match (copier.failures.len(), copier.mode()) {
        (0, READWRITE) => Ok(()),
        (0, mode) => print_lines([format!("The target is now in {mode} mode, like the source.")]),
        (1, _) => Err(format!("1 item was not copied. {UNFINISHED}").into()),
        (count, _) => Err(format!("{count} items were not copied. {UNFINISHED}").into()),
    }
}

/// What the user must know before the first write.
fn findings(copier: &Copier, prunes: bool) -> Vec<String> {
    let plan = &copier.plan;
    let mut lines = [&*copier.notes, &copier.omissions, &plan.conflicts].concat();
    if !prunes {
        let extra = plan.stale.iter().filter(|name| !plan.imports.contains(name));
        lines.extend(extra.map(|name| format!("Only the target has {}.", describe(name))));
    }
    if !plan.stale.is_empty() {
        let sentence = if copier.failures.is_empty() {
            "--prune deletes versions permanently. Records that were written with them can become unreadable."
        } else {
            "--prune deletes nothing while a part of the source cannot be read."
        };
        lines.push(sentence.to_owned());
    }
    lines
}

fn failures(copier: &Copier) -> impl Iterator<Item = String> {
    copier.failures.iter().map(|reason| format!("Not copied: {reason}"))
}

fn unchanged(reason: &dyn std::fmt::Display) -> Box<dyn Error> {
    format!("{reason}. Nothing was changed").into()
}

fn print_lines(lines: impl IntoIterator<Item = String>) -> Result<(), Box<dyn Error>> {
    Ok(print(lines.into_iter().map(|line| printable(&line) + "\n").collect::<String>())?)
}
