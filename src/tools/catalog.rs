//! The table of all tools. Dispatch, the CLI's help, the shell completions and the man page follow from it.

use std::process::ExitCode;

use super::command::Invocation;
use super::spec::CommandSpec;
use super::style::Style;
use super::{
    acls, api_versions, application_reset, cluster, configs, consume, delete_records, get_offsets, group_command,
    produce, registry, specs, topics, users,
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
pub(crate) struct NativeCommand {
    pub(crate) name: &'static str,
    pub(crate) place: Place,
    pub(crate) spec: &'static CommandSpec,
    /// The positional actions that shells complete, such as the `create` in `topics create`.
    pub(crate) actions: &'static [&'static str],
}

/// Where the name of a native command stands on the command line.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    /// After `streamkeeper`. The texts describe the command and its arguments in the CLI's help.
    Top { about: &'static str, arguments: &'static str },
    /// Directly after the named parent command.
    After(&'static str),
    /// After the named parent command and any of the parent's options.
    AfterOptionsOf(&'static str),
}

/// All tools, in the order of the help texts.
static TOOLS: &[Tool] = &[
    Tool {
        native: Some(NativeCommand {
            name: "topics",
            place: Place::Top {
                about: "List, create, describe, alter or delete topics on any Kafka cluster",
                arguments: "The action, topic names and options",
            },
            spec: &specs::topics::NATIVE,
            actions: &topics::ACTIONS,
        }),
        kafka: Some(&specs::topics::KAFKA),
        handler: topics::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "offsets",
            place: Place::AfterOptionsOf("topics"),
            spec: &specs::log_offsets::NATIVE_OFFSETS,
            actions: &[],
        }),
        kafka: Some(&specs::log_offsets::GET_OFFSETS),
        handler: get_offsets::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "delete-records",
            place: Place::AfterOptionsOf("topics"),
            spec: &specs::log_offsets::NATIVE_DELETE_RECORDS,
            actions: &[],
        }),
        kafka: Some(&specs::log_offsets::DELETE_RECORDS),
        handler: delete_records::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "produce",
            place: Place::Top {
                about: "Produce each line of stdin as a record to a topic on any Kafka cluster",
                arguments: "The topic name and options",
            },
            spec: &specs::records::PRODUCE,
            actions: &[],
        }),
        kafka: Some(&specs::records::CONSOLE_PRODUCER),
        handler: produce::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "consume",
            place: Place::Top {
                about: "Consume topics on any Kafka cluster and print one record per line",
                arguments: "The topic names and options",
            },
            spec: &specs::records::CONSUME,
            actions: &[],
        }),
        kafka: Some(&specs::records::CONSOLE_CONSUMER),
        handler: consume::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "groups",
            place: Place::Top {
                about: "List groups, or manage consumer, share and streams groups with the options of Kafka's tools",
                arguments: "The group type and options",
            },
            spec: &specs::groups::NATIVE,
            actions: &["list", "describe", "delete"],
        }),
        kafka: Some(&specs::groups::KAFKA_GROUPS),
        handler: group_command::any_type,
    },
    Tool {
        native: Some(NativeCommand {
            name: "consumer",
            place: Place::After("groups"),
            spec: &specs::groups::CONSUMER,
            actions: &[],
        }),
        kafka: Some(&specs::groups::CONSUMER),
        handler: group_command::consumer,
    },
    Tool {
        native: Some(NativeCommand {
            name: "share",
            place: Place::After("groups"),
            spec: &specs::groups::SHARE,
            actions: &[],
        }),
        kafka: Some(&specs::groups::SHARE),
        handler: group_command::share,
    },
    Tool {
        native: Some(NativeCommand {
            name: "streams",
            place: Place::After("groups"),
            spec: &specs::groups::STREAMS,
            actions: &[],
        }),
        kafka: Some(&specs::groups::STREAMS),
        handler: group_command::streams,
    },
    Tool {
        native: Some(NativeCommand {
            name: "copy-offsets",
            place: Place::After("groups"),
            spec: &specs::groups::COPY,
            actions: &[],
        }),
        kafka: None,
        handler: group_command::copy_offsets,
    },
    Tool {
        native: Some(NativeCommand {
            name: "import-offsets",
            place: Place::After("groups"),
            spec: &specs::groups::IMPORT,
            actions: &[],
        }),
        kafka: None,
        handler: group_command::import_offsets,
    },
    Tool {
        native: Some(NativeCommand {
            name: "reset-application",
            place: Place::After("groups"),
            spec: &specs::application_reset::NATIVE,
            actions: &[],
        }),
        kafka: Some(&specs::application_reset::KAFKA),
        handler: application_reset::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "configs",
            place: Place::Top {
                about: "Describe or alter configs and client quotas on any Kafka cluster",
                arguments: "The action and options",
            },
            spec: &specs::admin::CONFIGS,
            actions: &["describe", "set", "unset"],
        }),
        kafka: Some(&specs::admin::KAFKA_CONFIGS),
        handler: configs::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "acls",
            place: Place::Top {
                about: "List, add or remove ACLs on any Kafka cluster",
                arguments: "The action and options",
            },
            spec: &specs::admin::ACLS,
            actions: &["list", "allow", "deny", "remove"],
        }),
        kafka: Some(&specs::admin::KAFKA_ACLS),
        handler: acls::run,
    },
    Tool {
        native: Some(NativeCommand {
            name: "users",
            place: Place::Top {
                about: "List, create, alter or delete SCRAM users on any Kafka cluster",
                arguments: "The action and options",
            },
            spec: &specs::admin::USERS,
            actions: &users::ACTIONS,
        }),
        kafka: None,
        handler: users::run,
    },
    Tool { native: None, kafka: Some(&specs::API_VERSIONS), handler: api_versions::run },
    Tool { native: None, kafka: Some(&cluster::SPEC), handler: cluster::run },
];

/// A native command together with its handler.
#[derive(Clone, Copy)]
pub(crate) struct NativeTool {
    pub(crate) command: &'static NativeCommand,
    handler: Handler,
}

/// Returns the native subcommands of `parent`, or the top-level tools for `None`.
pub(crate) fn native_tools(parent: Option<&str>) -> Vec<NativeTool> {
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
pub(crate) fn run_as(program: &str, arguments: &[String]) -> Option<ExitCode> {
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

impl NativeTool {
    /// Runs this command, or the subcommand that the arguments name.
    pub(crate) fn run(self, arguments: &[String]) -> ExitCode {
        let subcommands = native_tools(Some(self.command.name));
        for (index, argument) in arguments.iter().enumerate() {
            let Some(subcommand) = subcommands.iter().find(|tool| tool.command.name == argument) else { continue };
            let is_in_place = match subcommand.command.place {
                Place::AfterOptionsOf(_) => self.command.may_have_subcommand_at(arguments, index),
                Place::After(_) | Place::Top { .. } => index == 0,
            };
            if is_in_place {
                let mut arguments = arguments.to_vec();
                arguments.remove(index);
                return subcommand.run(&arguments);
            }
        }
        (self.handler)(Invocation { style: Style::Native, spec: self.command.spec, arguments })
    }
}

impl NativeCommand {
    fn parent(&self) -> Option<&'static str> {
        match self.place {
            Place::Top { .. } => None,
            Place::After(parent) | Place::AfterOptionsOf(parent) => Some(parent),
        }
    }

    /// Whether the argument at `index` is the first positional argument, and no option selects an action.
    ///
    /// Only then does the argument name a subcommand. In `--topic offsets` or `--delete offsets`, it names a topic.
    fn may_have_subcommand_at(&self, arguments: &[String], index: usize) -> bool {
        let (before, _) = arguments.split_at(index);
        let is_first_word = self.spec.parse(before).is_ok_and(|options| options.positional.is_empty());
        let has_action = self.spec.parse(arguments).is_ok_and(|options| options.has_any(self.actions));
        is_first_word && !has_action
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::tools::options::COMMON_NAMES;
    use crate::tools::rules::Rule;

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
