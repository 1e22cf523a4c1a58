//! Describes the native tools as clap commands, for the shell completions and the man page. The tools parse their own
//! options, so the CLI's definition has only a placeholder for each of them.

use clap::{Arg, ArgAction, Command, ValueHint};

use super::spec::{Arity, CommandSpec, OptionSpec};
use super::{Tool, specs};

/// Each native tool: the words after `streamkeeper`, its options, and the flags that it also accepts as a positional
/// action.
const TOOLS: &[(&str, &CommandSpec, &[&str])] = &[
    ("topics", &specs::topics::NATIVE, &["list", "describe", "create", "alter", "delete"]),
    ("topics offsets", &specs::log_offsets::NATIVE_OFFSETS, &[]),
    ("topics delete-records", &specs::log_offsets::NATIVE_DELETE_RECORDS, &[]),
    ("produce", &specs::records::PRODUCE, &[]),
    ("consume", &specs::records::CONSUME, &[]),
    ("groups", &specs::NATIVE, &["list", "describe", "delete"]),
    ("groups consumer", Tool::Consumer.spec(), &[]),
    ("groups share", Tool::Share.spec(), &[]),
    ("groups streams", Tool::Streams.spec(), &[]),
    ("groups copy-offsets", &specs::COPY, &[]),
    ("groups import-offsets", &specs::IMPORT, &[]),
    ("groups reset-application", &specs::application_reset::NATIVE, &[]),
    ("configs", &specs::admin::CONFIGS, &["describe", "set", "unset"]),
    ("acls", &specs::admin::ACLS, &["list", "allow", "deny", "remove"]),
    ("users", &specs::admin::USERS, &["list", "create", "alter", "delete"]),
];

/// Whether positional actions, such as the `create` in `topics create`, become subcommands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Actions {
    /// Each action is a subcommand with the options of its tool, so that shells complete both.
    AsSubcommands,
    /// Actions appear only in the description of their tool.
    Omitted,
}

/// Replaces the placeholders among the subcommands of `root` with full descriptions.
pub(crate) fn with_tools(root: Command, actions: Actions) -> Command {
    root.mut_subcommands(|placeholder| match tool(placeholder.get_name(), actions) {
        Some(tool) => tool.about(placeholder.get_about().cloned().unwrap_or_default()),
        None => placeholder,
    })
}

/// Describes the tool at `path`, including the tools below it.
fn tool(path: &str, actions: Actions) -> Option<Command> {
    let &(path, spec, action_names) = TOOLS.iter().find(|(candidate, ..)| *candidate == path)?;
    let examples =
        spec.examples.iter().map(|(about, arguments)| format!("  # {about}\n  streamkeeper {path} {arguments}"));
    let mut command = with_options(path.rsplit(' ').next()?, spec)
        .about(first_sentence(spec.about))
        .long_about(spec.about)
        .after_help(format!("Examples:\n{}", examples.collect::<Vec<_>>().join("\n")));
    if actions == Actions::AsSubcommands {
        command = command.subcommands(action_names.iter().map(|name| {
            let flag = spec.options().find(|option| option.name == *name);
            with_options(name, spec).about(flag.map_or("", |flag| first_sentence(flag.help))).arg(operands())
        }));
    }
    let children = TOOLS.iter().filter(|(child, ..)| child.rsplit_once(' ').is_some_and(|(parent, _)| parent == path));
    command = command.subcommands(children.filter_map(|(child, ..)| tool(child, actions)));
    Some(if command.has_subcommands() { command } else { command.arg(operands()) })
}

fn with_options(name: &'static str, spec: &CommandSpec) -> Command {
    let mut command = Command::new(name).disable_help_flag(true);
    for section in spec.sections {
        let options = section.options.iter().flat_map(|options| *options);
        command = command.args(options.filter_map(|option| Some(argument(spec, option)?.help_heading(section.title))));
    }
    command
}

fn argument(spec: &CommandSpec, option: &OptionSpec) -> Option<Arg> {
    let short = spec.aliases().find(|(alias, name)| alias.len() == 1 && *name == option.name);
    let argument = Arg::new(option.name)
        .long(option.name)
        .short(short.and_then(|(alias, _)| alias.chars().next()))
        .help(first_sentence(option.help))
        .long_help(option.help);
    let (argument, value_name) = match option.arity {
        Arity::Unsupported => return None,
        Arity::Flag => return Some(argument.action(ArgAction::SetTrue)),
        Arity::Optional(value_name) => (argument.num_args(0..=1), value_name),
        Arity::One(value_name) => (argument, value_name),
        Arity::Repeated(value_name) => (argument.action(ArgAction::Append), value_name),
    };
    let hint = if value_name == "file" { ValueHint::FilePath } else { ValueHint::Other };
    Some(argument.value_name(value_name).value_hint(hint))
}

/// The positional arguments of a tool, such as topics, groups or a file.
fn operands() -> Arg {
    Arg::new("arguments").value_name("ARGUMENTS").action(ArgAction::Append)
}

/// Returns the part of a help text that fits into a completion menu.
fn first_sentence(text: &'static str) -> &'static str {
    let line = text.lines().next().unwrap_or_default();
    line.split_once(". ").map_or(line, |(sentence, _)| sentence).trim_end_matches('.')
}
