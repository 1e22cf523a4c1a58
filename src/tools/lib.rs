//! Kafka-compatible command-line tools that work with any broker: the group tools (`kafka-consumer-groups`,
//! `kafka-share-groups`, `kafka-streams-groups` and `kafka-groups`, with `--export-offsets` from KIP-1359),
//! `kafka-topics`, the console producer and consumer, `kafka-broker-api-versions`, `kafka-cluster`,
//! `kafka-get-offsets`, `kafka-delete-records` and `kafka-streams-application-reset`. The native commands
//! (`streamkeeper groups`, `topics`, `produce` and `consume`) share their implementation.
//!
//! Options, columns and messages match Kafka 4.4.0. `docs/tools.md` lists the main differences. A command
//! parses and validates its options, sends requests through [`streamkeeper_client::admin`], and prints its
//! buffered output on exit. `catalog` lists all tools, and `spec` explains their declarations.
//!
//! # Invariants
//!
//! - A tool reaches a cluster only through Kafka's protocol and the schema registry's API, so it works with any broker.
//! - A native command that did not do all that was asked exits with 1.

#![allow(missing_docs, clippy::missing_errors_doc, clippy::missing_panics_doc, reason = "not a public API")]

mod acls;
mod admin_command;
pub mod advice;
mod api_versions;
mod application_reset;
mod catalog;
mod client_properties;
mod cluster;
mod command;
mod common_options;
mod config_names;
mod configs;
mod connection;
mod consume;
mod csv;
mod delete;
mod delete_offsets;
mod delete_records;
mod describe;
mod error;
mod exceptions;
mod get_offsets;
mod group_command;
mod group_lookup;
mod group_options;
mod group_rules;
mod group_spec;
mod group_tool;
mod holds;
pub mod internal_topics;
mod json_record;
mod kafka_help;
mod kept_state;
mod list;
mod mirror;
pub mod operands;
mod options;
mod output;
mod parse;
mod produce;
mod registry;
mod reset;
mod reset_plan;
mod reset_scope;
mod rules;
pub mod schema_registry;
mod scope;
mod spec;
pub mod stop_signals;
mod style;
mod suggestions;
mod table;
mod time;
mod topics;
mod topology;
mod transactions;
mod transfer;
mod users;

pub use catalog::{NATIVE_TOOLS, NativeCall, run_as};
pub use spec::{Arity, CommandSpec, Examples, OptionSpec, page, visible_options};
pub use style::Style;

use std::time::Duration;

use streamkeeper_client::admin::Admin;

use self::common_options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, TIMEOUT};
use self::error::ToolError;
use self::group_tool::GroupTool;
use self::options::Options;

/// Connects as the native commands do, with the values of `--bootstrap-server`, `--command-config` and `--timeout`.
pub async fn connect(
    bootstrap: Option<&str>,
    command_config: Option<&str>,
    timeout: Option<Duration>,
) -> Result<Admin, String> {
    let mut options = Options::new(Style::Native);
    let timeout = timeout.map(|timeout| timeout.as_millis().to_string());
    for (name, value) in
        [(TIMEOUT, timeout.as_deref()), (BOOTSTRAP_SERVER, bootstrap), (COMMAND_CONFIG, command_config)]
    {
        if let Some(value) = value {
            options.add(name, [value.to_owned()]);
        }
    }
    connection::connect("streamkeeper", &options).await.map_err(|error| match error {
        ToolError::Usage(message) => message,
        ToolError::Failed(failure) => failure.text(Style::Native),
    })
}
