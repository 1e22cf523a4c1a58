//! `streamkeeper copy-schemas`: copies a schema registry into Streamkeeper's.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use clap::Args;

use super::print;
use crate::client::registry::RegistryConfig;
use crate::client::registry::copy::{Report, copy, describe};
use crate::config::{PROPERTIES_BYTES_MAX, parse_properties, properties_text, read_bounded};
use crate::types::printable::printable;

const REQUEST_TIMEOUT: Duration = Duration::from_mins(1);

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
    /// Permanently delete the versions that only the target has. Without this option, they are listed.
    #[arg(long)]
    prune: bool,
}

pub(super) fn run(arguments: &CopySchemasArguments) -> Result<(), Box<dyn Error>> {
    let source = registry(&arguments.source, arguments.source_config.as_deref())?;
    let target = registry(&arguments.target, arguments.target_config.as_deref())?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let report = runtime.block_on(copy(source, target, arguments.prune))?;
    print(summary(&report))?;
    match report.failures.len() {
        0 => Ok(()),
        1 => Err("1 item was not copied; remove the cause and repeat the command".into()),
        count => Err(format!("{count} items were not copied; remove the causes and repeat the command").into()),
    }
}

fn registry(url: &str, file: Option<&str>) -> Result<RegistryConfig, Box<dyn Error>> {
    let mut properties = BTreeMap::new();
    if let Some(path) = file {
        let bytes = read_bounded(path, PROPERTIES_BYTES_MAX).map_err(|error| format!("cannot read {path}: {error}"))?;
        let settings = parse_properties(path, &properties_text(&bytes))?;
        properties.extend(settings.into_iter().map(|setting| (setting.key, setting.value)));
    }
    Ok(RegistryConfig::new(url, properties, REQUEST_TIMEOUT)?)
}

fn summary(report: &Report) -> String {
    let Report { subjects, versions, changed, mode, .. } = report;
    let mut lines = Vec::new();
    lines.extend(report.pruned.iter().map(|name| format!("Deleted {}.", describe(name))));
    lines.extend(report.replaced_configs.iter().map(|name| format!("Replaced {name}.")));
    for name in &report.extra {
        lines.push(format!("Only the target has {}; --prune deletes it.", describe(name)));
    }
    lines.extend(report.failures.iter().map(|reason| format!("Not copied: {reason}")));
    lines.push(format!("Subjects: {subjects}. Versions: {versions}, of which {changed} were new or changed."));
    if mode != "READWRITE" {
        lines.push(format!("The target is now in {mode} mode, like the source."));
    }
    lines.iter().map(|line| printable(line) + "\n").collect()
}
