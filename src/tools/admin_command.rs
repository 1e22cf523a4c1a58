//! The parts that the commands for configs, ACLs, users and transactions share.

use super::ToolError;
use super::command::Session;
use super::common_options::BOOTSTRAP_SERVER;
use super::options::Options;
use super::output::Format;
use super::rules::reject_if;
use super::style::Style;
use super::table::{Table, Width};

/// Rejects a call of a Kafka tool without an address, with that tool's message.
pub(super) fn require_address(options: &Options, text: &str) -> Result<(), ToolError> {
    if options.style == Style::Native || options.has(BOOTSTRAP_SERVER) {
        return Ok(());
    }
    let client = options.client()?;
    reject_if(client.text("bootstrap.servers").is_none(), text)
}

/// Whether results are printed as a table, instead of in the sentences of Kafka's tool.
pub(super) fn prints_table(session: &Session<()>) -> bool {
    session.options.style == Style::Native || session.output.format() == Format::Json
}

/// Creates a table whose columns are as wide as their contents.
pub(super) fn fitted_table(headers: &[&'static str]) -> Table {
    let mut columns: Vec<_> = headers.iter().map(|header| (*header, Width::Longest(header.len()))).collect();
    if let Some((_, width)) = columns.last_mut() {
        *width = Width::Unpadded;
    }
    Table::new(&columns)
}
