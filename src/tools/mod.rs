//! Kafka-compatible command-line tools that work with any broker: the group tools (`kafka-consumer-groups`,
//! `kafka-share-groups`, `kafka-streams-groups` and `kafka-groups`, with `--export-offsets` from KIP-1359),
//! `kafka-topics`, the console producer and consumer, `kafka-broker-api-versions`, `kafka-cluster`,
//! `kafka-get-offsets`, `kafka-delete-records` and `kafka-streams-application-reset`. The native commands
//! (`streamkeeper groups`, `topics`, `produce` and `consume`) share their implementation.
//!
//! Options, columns and messages match Kafka 4.4.0. `docs/tools.md` lists the main differences. A command
//! parses and validates its options, sends requests through [`crate::client::admin`], and prints its buffered output on
//! exit.

mod acls;
mod admin_command;
mod api_versions;
mod application_reset;
mod client_properties;
mod cluster;
mod command;
mod command_tree;
mod configs;
mod consume;
mod csv;
mod delete;
mod delete_offsets;
mod delete_records;
mod describe;
mod exceptions;
mod get_offsets;
mod group_command;
mod internal_topics;
mod json_record;
mod list;
mod mirror;
mod options;
mod output;
mod produce;
mod registry;
mod reset;
mod reset_plan;
mod reset_scope;
mod scope;
mod signals;
mod spec;
mod specs;
mod table;
mod time;
mod topics;
mod topology;
mod transfer;
mod usage;
mod users;

pub(crate) use command_tree::{Actions, with_tools};
pub(crate) use signals::Signals;

use std::process::ExitCode;

use self::command::{Runner, no_positional, single_positional};
use self::group_command::GroupCommand;
use self::options::Options;
use crate::client::admin::Admin;

/// The default address for native commands, which is the broker's default listener. Kafka's tools have no default.
const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";

/// One of Kafka's group tools.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tool {
    /// `kafka-consumer-groups`.
    Consumer,
    /// `kafka-share-groups`.
    Share,
    /// `kafka-streams-groups`.
    Streams,
    /// `kafka-groups`, which lists groups of all types.
    Groups,
}

impl Tool {
    fn from_name(name: &str) -> Option<Self> {
        let tools = [Self::Consumer, Self::Share, Self::Streams, Self::Groups];
        tools.into_iter().find(|tool| tool.name() == name)
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Consumer => "kafka-consumer-groups",
            Self::Share => "kafka-share-groups",
            Self::Streams => "kafka-streams-groups",
            Self::Groups => "kafka-groups",
        }
    }

    /// The group type, as this tool's messages spell it.
    const fn kind(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
            Self::Streams => "streams",
            Self::Groups => "groups",
        }
    }

    /// The names of the options that select specific topics and all topics, in that order.
    const fn topic_options(self) -> [&'static str; 2] {
        match self {
            Self::Streams => ["input-topic", "all-input-topics"],
            _ => ["topic", "all-topics"],
        }
    }

    /// The list of this tool's actions, as its usage error prints it.
    const fn actions(self) -> &'static str {
        match self {
            Self::Consumer => {
                "--list, --describe, --delete, --reset-offsets, --delete-offsets, --export-offsets, --validate-regex"
            }
            Self::Share => "--list, --describe, --delete, --reset-offsets, --delete-offsets, --export-offsets.",
            Self::Streams => "--list, --describe, --delete, --reset-offsets, --delete-offsets, or --export-offsets.",
            Self::Groups => "--list.",
        }
    }
}

/// Runs the Kafka tool named by `program`, ignoring any directory and `.sh` or `.exe` suffix. Returns `None` if there
/// is no such tool. The exit code is 1 on any failure.
#[must_use]
pub fn run_as(program: &str, arguments: &[String]) -> Option<ExitCode> {
    let name = program.rsplit(std::path::is_separator).next().unwrap_or(program);
    let name = name.strip_suffix(".exe").or_else(|| name.strip_suffix(".EXE")).unwrap_or(name);
    let name = name.strip_suffix(".sh").unwrap_or(name);
    if let Some((tool, arguments)) = registry::as_kafka_tool(name, arguments) {
        return run_as(tool, &arguments);
    }
    match name {
        "kafka-acls" => Some(acls::run(topics::Style::Kafka, arguments)),
        "kafka-configs" => Some(configs::run(topics::Style::Kafka, arguments)),
        "kafka-broker-api-versions" => Some(api_versions::run(arguments)),
        "kafka-cluster" => Some(cluster::run(arguments)),
        "kafka-topics" => Some(topics::run(topics::Style::Kafka, arguments)),
        "kafka-console-producer" => Some(produce::run_console(arguments)),
        "kafka-console-consumer" => Some(consume::run_console(arguments)),
        "kafka-get-offsets" => Some(get_offsets::run(topics::Style::Kafka, arguments)),
        "kafka-delete-records" => Some(delete_records::run(topics::Style::Kafka, arguments)),
        "kafka-streams-application-reset" => Some(application_reset::run(topics::Style::Kafka, arguments)),
        _ => Tool::from_name(name).map(|tool| GroupCommand::new(tool).run(arguments)),
    }
}

/// Runs `streamkeeper topics`.
#[must_use]
pub fn run_topics(arguments: &[String]) -> ExitCode {
    topics::run_native(arguments)
}

/// Runs `streamkeeper configs`.
#[must_use]
pub fn run_configs(arguments: &[String]) -> ExitCode {
    configs::run(topics::Style::Native, arguments)
}

/// Runs `streamkeeper acls`.
#[must_use]
pub fn run_acls(arguments: &[String]) -> ExitCode {
    acls::run(topics::Style::Native, arguments)
}

/// Runs `streamkeeper users`.
#[must_use]
pub fn run_users(arguments: &[String]) -> ExitCode {
    users::run(arguments)
}

/// Runs `streamkeeper produce`.
#[must_use]
pub fn run_produce(arguments: &[String]) -> ExitCode {
    produce::run(arguments)
}

/// Runs `streamkeeper consume`.
#[must_use]
pub fn run_consume(arguments: &[String]) -> ExitCode {
    consume::run(arguments)
}

/// Runs `streamkeeper groups`. The first argument may select a group type or a subcommand such as `copy-offsets`.
/// Otherwise the command applies to groups of any type.
#[must_use]
pub fn run_groups(arguments: &[String]) -> ExitCode {
    let command = |spec, check| GroupCommand {
        tool: Tool::Groups,
        spec,
        check,
        bootstrap: Some(DEFAULT_BOOTSTRAP),
        positional: no_positional,
    };
    let tool = |tool: Tool, rest: &[String]| {
        GroupCommand {
            bootstrap: Some(DEFAULT_BOOTSTRAP),
            positional: usage::action_and_groups,
            ..GroupCommand::new(tool)
        }
        .run(rest)
    };
    let (name, rest) = arguments.split_first().map_or(("", arguments), |(name, rest)| (name.as_str(), rest));
    match name {
        "reset-application" => application_reset::run(topics::Style::Native, rest),
        "consumer" => tool(Tool::Consumer, rest),
        "share" => tool(Tool::Share, rest),
        "streams" => tool(Tool::Streams, rest),
        "copy-offsets" => command(&specs::COPY, transfer::check_copy).run(rest),
        "import-offsets" => {
            let positional = |options: &mut Options| single_positional(options, "file");
            GroupCommand { positional, ..command(&specs::IMPORT, transfer::check_import) }.run(rest)
        }
        _ => GroupCommand { positional: usage::action_and_groups, ..command(&specs::NATIVE, usage::check_any_type) }
            .run(arguments),
    }
}

/// Connects as the native commands do, with the values of `--bootstrap-server` and `--command-config`.
pub(crate) async fn connect(bootstrap: Option<&str>, command_config: Option<&str>) -> Result<Admin, String> {
    let mut options = Options::parse(&specs::COPY, &[]).map_err(|error| error.to_string())?;
    for (name, value) in [("bootstrap-server", bootstrap), ("command-config", command_config)] {
        if let Some(value) = value {
            options.add(name, [value.to_owned()]);
        }
    }
    let runner = Runner {
        name: "streamkeeper",
        spec: &specs::COPY,
        bootstrap: Some(DEFAULT_BOOTSTRAP),
        timeout_option: "timeout",
        positional: no_positional,
    };
    runner.connect(&options).await.map_err(|error| exceptions::without_java_classes(&error.to_string()))
}

/// The reason a command failed.
#[derive(Debug, thiserror::Error)]
enum ToolError {
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
    /// The command failed while running.
    #[error("{0}")]
    Failed(String),
}

impl From<crate::client::AdminError> for ToolError {
    fn from(error: crate::client::AdminError) -> Self {
        Self::Failed(exceptions::exception(&error))
    }
}
