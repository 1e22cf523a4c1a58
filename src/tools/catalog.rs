//! The lists of all tools, and the choice of one by the command line.

use std::process::ExitCode;

use super::common_options::{DELETE, DESCRIBE, HELP, LIST};
use super::options::Options;
use super::spec::CommandSpec;
use super::style::Style;
use super::{
    acls, api_versions, application_reset, cluster, configs, consume, delete_records, get_offsets, group_spec, produce,
    registry, topics, transactions, users,
};

/// The tools that follow `streamkeeper` on the command line, in the order of the help.
pub static NATIVE_TOOLS: &[CommandSpec] = &[
    topics::spec::NATIVE,
    produce::spec::NATIVE,
    consume::spec::NATIVE,
    group_spec::NATIVE,
    transactions::NATIVE,
    configs::spec::NATIVE,
    acls::spec::NATIVE,
    users::spec::NATIVE,
];

/// The replacements for Kafka's scripts.
static SCRIPTS: &[CommandSpec] = &[
    acls::spec::KAFKA,
    api_versions::KAFKA,
    application_reset::spec::KAFKA,
    cluster::KAFKA,
    configs::spec::KAFKA,
    consume::spec::KAFKA,
    delete_records::KAFKA,
    get_offsets::KAFKA,
    group_spec::KAFKA_CONSUMER,
    group_spec::KAFKA_GROUPS,
    group_spec::KAFKA_SHARE,
    group_spec::KAFKA_STREAMS,
    produce::spec::KAFKA,
    topics::spec::KAFKA,
];

/// Runs the Kafka tool named by `program`, ignoring any directory and `.sh` or `.exe` suffix. Returns `None` if there
/// is no such tool. The exit code is 1 on any failure.
pub fn run_as(program: &str, arguments: &[String]) -> Option<ExitCode> {
    let name = program.rsplit(std::path::is_separator).next().unwrap_or(program);
    let name = name.strip_suffix(".exe").or_else(|| name.strip_suffix(".EXE")).unwrap_or(name);
    let name = name.strip_suffix(".sh").unwrap_or(name);
    if let Some((tool, arguments)) = registry::as_kafka_tool(name, arguments) {
        return run_as(tool, &arguments);
    }

    Some(find(SCRIPTS, name)?.run(Style::Kafka, arguments))
}

fn find(commands: &'static [CommandSpec], name: &str) -> Option<&'static CommandSpec> {
    commands.iter().find(|command| command.is_tool() && command.name == name)
}

/// A native tool with the arguments after its name.
pub struct NativeCall {
    parent: Option<&'static CommandSpec>,
    spec: &'static CommandSpec,
    arguments: Vec<String>,
}

impl NativeCall {
    /// Finds the tool that the arguments after `streamkeeper` name.
    pub fn of(arguments: &[String]) -> Option<Self> {
        let (name, arguments) = arguments.split_first()?;
        let spec = find(NATIVE_TOOLS, name)?;
        let mut arguments = arguments.to_vec();
        let Some((index, subcommand)) = find_subcommand(spec, &arguments) else {
            return Some(Self { parent: None, spec, arguments });
        };
        arguments.remove(index);
        Some(Self { parent: Some(spec), spec: subcommand, arguments })
    }

    /// If the arguments request help, returns the words that name the tool, followed by the positional arguments.
    pub fn help_topic(&self) -> Option<Vec<String>> {
        let options = self.spec.parse(Style::Native, &self.arguments).ok().filter(|options| options.has(HELP))?;
        let names = self.parent.into_iter().chain([self.spec]).map(|spec| spec.name.to_owned());
        Some(names.chain(options.positional).collect())
    }

    pub fn run(&self) -> ExitCode {
        self.spec.run(Style::Native, &self.arguments)
    }
}

/// Returns the tool that the first positional argument names, and that argument's index.
///
/// If an option selects an action, the argument is an operand. In `--topic offsets`, it is the value of an option.
fn find_subcommand(parent: &CommandSpec, arguments: &[String]) -> Option<(usize, &'static CommandSpec)> {
    let parse = |arguments| parent.parse(Style::Native, arguments);
    if parse(arguments).is_ok_and(|options| options.has_any(parent.action_options)) {
        return None;
    }
    // Options after a subcommand are its own, so `groups consumer --list` differs from `groups --list consumer`.
    let precedes_subcommand =
        |options: Options| options.positional.is_empty() && !options.has_any(&[LIST, DESCRIBE, DELETE]);
    arguments.iter().enumerate().find_map(|(index, argument)| {
        let subcommand = find(parent.subcommands, argument)?;
        parse(arguments.split_at(index).0).is_ok_and(precedes_subcommand).then_some((index, subcommand))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Shared code would miss an option whose name was declared again with another letter.
    #[test]
    fn options_with_the_same_spelling_are_equal() {
        let subcommands = NATIVE_TOOLS.iter().flat_map(|tool| tool.subcommands);
        let mut names = BTreeMap::new();
        for spec in SCRIPTS.iter().chain(NATIVE_TOOLS).chain(subcommands) {
            for option in spec.options() {
                assert_eq!(*names.entry(option.name.long).or_insert(option.name), option.name, "{}", spec.name);
            }
        }
    }
}
