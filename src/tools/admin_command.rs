//! The parts that the commands for configs, ACLs and users share.

use super::command::{Runner, Session};
use super::options::Options;
use super::output::Format;
use super::spec::CommandSpec;
use super::table::{Table, Width};
use super::topics::Style;
use super::{DEFAULT_BOOTSTRAP, ToolError};

/// Creates the runner of a command. `client_id` is the default `client.id`.
pub(super) fn runner(
    client_id: &'static str,
    spec: &'static CommandSpec,
    positional: fn(&mut Options) -> Result<(), ToolError>,
) -> Runner {
    let bootstrap = spec.is_native().then_some(DEFAULT_BOOTSTRAP);
    Runner { name: client_id, spec, bootstrap, timeout_option: "timeout", positional }
}

/// Returns a usage error if `is_invalid`.
pub(super) fn reject_if(is_invalid: bool, text: &str) -> Result<(), ToolError> {
    if is_invalid { Err(ToolError::Usage(text.to_owned())) } else { Ok(()) }
}

/// Rejects `option` in combination with any of `others`.
pub(super) fn reject_together(options: &Options, option: &str, others: &[&str]) -> Result<(), ToolError> {
    match others.iter().find(|other| options.has(option) && options.has(other)) {
        Some(other) => Err(ToolError::Usage(format!("Option \"[{option}]\" can't be used with option \"[{other}]\""))),
        None => Ok(()),
    }
}

/// Rejects a call of a Kafka tool without an address, with that tool's message.
pub(super) fn require_address(style: Style, options: &Options, text: &str) -> Result<(), ToolError> {
    let needs_property = style == Style::Kafka && !options.has("bootstrap-server");
    reject_if(needs_property && options.client()?.text("bootstrap.servers").is_none(), text)
}

/// Whether results are printed as a table, instead of in the sentences of Kafka's tool.
pub(super) fn prints_table(session: &Session<Style>) -> bool {
    session.tool == Style::Native || session.output.format() == Format::Json
}

/// Creates a table whose columns are as wide as their contents.
pub(super) fn fitted_table(headers: &[&'static str]) -> Table {
    let width =
        |header| if headers.last() == Some(&header) { Width::Unpadded } else { Width::Longest(str::len(header)) };
    Table::new(&headers.iter().map(|header| (*header, width(*header))).collect::<Vec<_>>())
}
