//! The table of all tools. Dispatch follows from it, and the CLI's help reads their specs from it.

use std::process::ExitCode;

use super::command::Invocation;
use super::options::Options;
use super::spec::CommandSpec;
use super::style::Style;
use super::{
    GroupTool, acls, api_versions, application_reset, cluster, configs, consume, delete_records, get_offsets,
    group_command, produce, registry, specs, topics, transactions, users,
};

/// A tool, which is a native command, a replacement for one of Kafka's scripts, or both.
struct Tool {
    native: Option<NativeCommand>,
    /// The spec to use when the binary is invoked as a Kafka script. Its `command` field holds the script's name.
    kafka: Option<&'static CommandSpec>,
    handler: Handler,
}

type Handler = fn(Invocation<'_>) -> ExitCode;

/// A tool as a `streamkeeper` command.
pub struct NativeCommand {
    pub name: &'static str,
    place: Place,
    pub spec: &'static CommandSpec,
}

/// Where the name of a native command stands on the command line.
#[derive(Clone, Copy)]
enum Place {
    /// After `streamkeeper`.
    Top,
    /// After the named parent command, and before any option that selects an action.
    After(&'static str),
    /// After the named parent command, in place of an option that selects an action.
    ActionOf(&'static str),
}

/// All tools.
static TOOLS: &[Tool] = &[
    Tool {
        native: Some(NativeCommand { name: "topics", place: Place::Top, spec: &specs::topics::NATIVE }),
        kafka: Some(&specs::topics::KAFKA),
        handler: topics::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "offsets",
            place: Place::ActionOf("topics"),
            spec: &specs::log_offsets::NATIVE_OFFSETS,
        }),
        kafka: Some(&specs::log_offsets::GET_OFFSETS),
        handler: get_offsets::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "delete-records",
            place: Place::ActionOf("topics"),
            spec: &specs::log_offsets::NATIVE_DELETE_RECORDS,
        }),
        kafka: Some(&specs::log_offsets::DELETE_RECORDS),
        handler: delete_records::run,
    },
    Tool {
        native: Some(NativeCommand { name: "produce", place: Place::Top, spec: &specs::records::PRODUCE }),
        kafka: Some(&specs::records::CONSOLE_PRODUCER),
        handler: produce::run,
    },
    Tool {
        native: Some(NativeCommand { name: "consume", place: Place::Top, spec: &specs::records::CONSUME }),
        kafka: Some(&specs::records::CONSOLE_CONSUMER),
        handler: consume::run,
    },
    Tool {
        native: Some(NativeCommand { name: "groups", place: Place::Top, spec: &specs::groups::NATIVE }),
        kafka: Some(&specs::groups::KAFKA_GROUPS),
        handler: |invocation| group_command::run_tool(invocation, GroupTool::Groups),
    },
    Tool {
        native: Some(NativeCommand { name: "consumer", place: Place::After("groups"), spec: &specs::groups::CONSUMER }),
        kafka: Some(&specs::groups::CONSUMER),
        handler: |invocation| group_command::run_tool(invocation, GroupTool::Consumer),
    },
    Tool {
        native: Some(NativeCommand { name: "share", place: Place::After("groups"), spec: &specs::groups::SHARE }),
        kafka: Some(&specs::groups::SHARE),
        handler: |invocation| group_command::run_tool(invocation, GroupTool::Share),
    },
    Tool {
        native: Some(NativeCommand { name: "streams", place: Place::After("groups"), spec: &specs::groups::STREAMS }),
        kafka: Some(&specs::groups::STREAMS),
        handler: |invocation| group_command::run_tool(invocation, GroupTool::Streams),
    },
    Tool {
        native: Some(NativeCommand {
            name: "reset-offsets",
            place: Place::After("groups"),
            spec: &specs::groups::RESET_OFFSETS,
        }),
        kafka: None,
        handler: group_command::reset_offsets,
    },
    Tool {
        native: Some(NativeCommand { name: "copy-offsets", place: Place::After("groups"), spec: &specs::groups::COPY }),
        kafka: None,
        handler: group_command::copy_offsets,
    },
    Tool {
        native: Some(NativeCommand {
            name: "export-offsets",
            place: Place::After("groups"),
            spec: &specs::groups::EXPORT,
        }),
        kafka: None,
        handler: group_command::export_offsets,
    },
    Tool {
        native: Some(NativeCommand {
            name: "import-offsets",
            place: Place::After("groups"),
            spec: &specs::groups::IMPORT,
        }),
        kafka: None,
        handler: group_command::import_offsets,
    },
    Tool {
        native: Some(NativeCommand {
            name: "reset-application",
            place: Place::After("groups"),
            spec: &specs::application_reset::NATIVE,
        }),
        kafka: Some(&specs::application_reset::KAFKA),
        handler: application_reset::run,
    },
    Tool {
        native: Some(NativeCommand { name: "configs", place: Place::Top, spec: &specs::admin::CONFIGS }),
        kafka: Some(&specs::admin::KAFKA_CONFIGS),
        handler: configs::run,
    },
    Tool {
        native: Some(NativeCommand { name: "acls", place: Place::Top, spec: &specs::admin::ACLS }),
        kafka: Some(&specs::admin::KAFKA_ACLS),
        handler: acls::run,
    },
    Tool {
        native: Some(NativeCommand { name: "users", place: Place::Top, spec: &specs::admin::USERS }),
        kafka: None,
        handler: users::run,
    },
    Tool {
        native: Some(NativeCommand { name: "transactions", place: Place::Top, spec: &transactions::SPEC }),
        kafka: None,
        handler: transactions::run,
    },
    Tool { native: None, kafka: Some(&specs::API_VERSIONS), handler: api_versions::run },
    Tool { native: None, kafka: Some(&cluster::SPEC), handler: cluster::run },
];

/// A native command together with its handler.
#[derive(Clone, Copy)]
pub struct NativeTool {
    pub command: &'static NativeCommand,
    handler: Handler,
}

/// Returns the native subcommands of `parent`, or the top-level tools for `None`.
pub fn native_tools(parent: Option<&str>) -> Vec<NativeTool> {
    let mut tools = Vec::new();
    for tool in TOOLS {
        if let Some(command) = &tool.native
            && command.parent() == parent
        {
            tools.push(NativeTool { command, handler: tool.handler });
        }
    }
    tools
}

/// Runs the Kafka tool named by `program`, ignoring any directory and `.sh` or `.exe` suffix. Returns `None` if there
/// is no such tool. The exit code is 1 on any failure.
pub fn run_as(program: &str, arguments: &[String]) -> Option<ExitCode> {
    let name = program.rsplit(std::path::is_separator).next().unwrap_or(program);
    let name = name.strip_suffix(".exe").or_else(|| name.strip_suffix(".EXE")).unwrap_or(name);
    let name = name.strip_suffix(".sh").unwrap_or(name);
    if let Some((tool, arguments)) = registry::as_kafka_tool(name, arguments) {
        return run_as(tool, &arguments);
    }

    for tool in TOOLS {
        if let Some(spec) = tool.kafka
            && spec.command == name
        {
            return Some((tool.handler)(Invocation { style: Style::Kafka, spec, arguments }));
        }
    }
    None
}

/// A native tool with the arguments after its name.
pub struct NativeCall {
    tool: NativeTool,
    arguments: Vec<String>,
}

impl NativeCall {
    /// Finds the tool that the arguments after `streamkeeper` name.
    pub fn of(arguments: &[String]) -> Option<Self> {
        let (name, arguments) = arguments.split_first()?;
        let parent = native_tools(None).into_iter().find(|tool| tool.command.name == name)?;
        let mut call = Self { tool: parent, arguments: arguments.to_vec() };
        let subcommands = native_tools(Some(name));
        for (index, argument) in arguments.iter().enumerate() {
            if let Some(tool) = subcommands.iter().find(|tool| tool.command.name == argument)
                && parent.command.has_subcommand_at(tool.command.place, arguments, index)
            {
                call.tool = *tool;
                call.arguments.remove(index);
                break;
            }
        }
        Some(call)
    }

    /// If the arguments request help, returns the words that name the tool, followed by the positional arguments.
    pub fn help_topic(&self) -> Option<Vec<String>> {
        let command = self.tool.command;
        let options = command.spec.parse(Style::Native, &self.arguments).ok().filter(|options| options.has("help"))?;
        Some(command.parent().into_iter().chain([command.name]).map(str::to_owned).chain(options.positional).collect())
    }

    pub fn run(&self) -> ExitCode {
        (self.tool.handler)(Invocation {
            style: Style::Native,
            spec: self.tool.command.spec,
            arguments: &self.arguments,
        })
    }
}

impl NativeCommand {
    fn parent(&self) -> Option<&'static str> {
        match self.place {
            Place::Top => None,
            Place::After(parent) | Place::ActionOf(parent) => Some(parent),
        }
    }

    /// Whether the argument at `index` is the first positional argument, and no option selects an action.
    ///
    /// Only then does the argument name a subcommand. In `--topic offsets` or `--delete offsets`, it names a topic.
    fn has_subcommand_at(&self, place: Place, arguments: &[String], index: usize) -> bool {
        let parse = |arguments| self.spec.parse(Style::Native, arguments);
        let selects_action = |options: Options| options.order.iter().any(|name| topics::ACTIONS.contains(name));
        let (before, _) = arguments.split_at(index);
        let searched = if matches!(place, Place::ActionOf(_)) { arguments } else { before };
        parse(before).is_ok_and(|options| options.positional.is_empty()) && !parse(searched).is_ok_and(selects_action)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::options::COMMON_NAMES;
    use crate::rules::Rule;

    fn all_specs() -> Vec<&'static CommandSpec> {
        let native = TOOLS.iter().filter_map(|tool| tool.native.as_ref()).map(|command| command.spec);
        native.chain(TOOLS.iter().filter_map(|tool| tool.kafka)).collect()
    }

    #[test]
    fn rules_name_only_known_options() {
        for spec in all_specs() {
            let known = spec.known_names();
            for name in spec.rules.iter().flat_map(Rule::names) {
                assert!(known.contains(name), "{}: {name}", spec.command);
            }
        }
    }

    #[test]
    fn each_common_name_is_an_option_of_some_tool() {
        let known: BTreeSet<&str> = all_specs().into_iter().flat_map(CommandSpec::known_names).collect();
        for name in COMMON_NAMES {
            assert!(known.contains(name), "{name}");
        }
    }

    #[test]
    fn each_subcommand_has_a_parent() {
        for parent in TOOLS.iter().filter_map(|tool| tool.native.as_ref()?.parent()) {
            assert!(native_tools(None).iter().any(|tool| tool.command.name == parent), "{parent}");
        }
    }
}
