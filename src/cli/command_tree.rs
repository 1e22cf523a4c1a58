//! Describes the native tools as clap commands. The tools parse their own options, so the CLI's definition has only a
//! placeholder for each of them. The shell completions and the man page get full descriptions.

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Command, FromArgMatches, Subcommand, ValueHint};

use crate::tools::{Arity, CommandSpec, NativeCommand, NativeTool, OptionSpec, Place, native_tools};

/// The tool that the command line names.
pub(super) struct ToolCommand(pub(super) NativeTool);

impl Subcommand for ToolCommand {
    fn augment_subcommands(mut root: Command) -> Command {
        for NativeTool { command, .. } in native_tools(None) {
            if let Place::Top { about, arguments } = command.place {
                let rest = operands().num_args(1..).trailing_var_arg(true).allow_hyphen_values(true).help(arguments);
                root = root.subcommand(Command::new(command.name).about(about).disable_help_flag(true).arg(rest));
            }
        }
        root
    }

    fn augment_subcommands_for_update(root: Command) -> Command {
        Self::augment_subcommands(root)
    }

    fn has_subcommand(name: &str) -> bool {
        find(name).is_some()
    }
}

impl FromArgMatches for ToolCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        match matches.subcommand_name().and_then(find) {
            Some(tool) => Ok(Self(tool)),
            None => Err(clap::Error::new(ErrorKind::InvalidSubcommand)),
        }
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Finds the tool whose name follows `streamkeeper`.
fn find(name: &str) -> Option<NativeTool> {
    native_tools(None).into_iter().find(|tool| tool.command.name == name)
}

/// Whether positional actions, such as the `create` in `topics create`, become subcommands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Actions {
    /// Each action is a subcommand with the options of its tool, so that shells complete both.
    AsSubcommands,
    /// Actions appear only in the description of their tool.
    Omitted,
}

/// Replaces the placeholders among the subcommands of `root` with full descriptions.
pub(super) fn with_tools(root: Command, actions: Actions) -> Command {
    root.mut_subcommands(|placeholder| {
        let Some(tool) = find(placeholder.get_name()) else { return placeholder };
        let about = placeholder.get_about().cloned().unwrap_or_default();
        describe(tool.command, "streamkeeper", actions).about(about)
    })
}

/// Describes a tool, including the tools below it. `parent_path` has the words before its name.
fn describe(tool: &NativeCommand, parent_path: &str, actions: Actions) -> Command {
    let spec = tool.spec;
    let path = format!("{parent_path} {}", tool.name);
    let examples: Vec<String> =
        spec.examples.iter().map(|(about, arguments)| format!("  # {about}\n  {path} {arguments}")).collect();
    let mut command = with_options(tool.name, spec)
        .about(first_sentence(spec.about))
        .long_about(spec.about)
        .after_help(format!("Examples:\n{}", examples.join("\n")));

    if actions == Actions::AsSubcommands {
        for action in tool.actions {
            let flag = spec.options().find(|option| option.name == *action);
            let about = flag.map_or("", |flag| first_sentence(flag.help));
            command = command.subcommand(with_options(action, spec).about(about).arg(operands()));
        }
    }
    for child in native_tools(Some(tool.name)) {
        command = command.subcommand(describe(child.command, &path, actions));
    }
    if command.has_subcommands() { command } else { command.arg(operands()) }
}

fn with_options(name: &'static str, spec: &CommandSpec) -> Command {
    let mut command = Command::new(name).disable_help_flag(true);
    for section in spec.sections {
        for option in section.visible_options() {
            command = command.arg(argument(spec, option).help_heading(section.title));
        }
    }
    command
}

fn argument(spec: &CommandSpec, option: &OptionSpec) -> Arg {
    let argument = Arg::new(option.name)
        .long(option.name)
        .short(spec.short_name(option))
        .help(first_sentence(option.help))
        .long_help(option.help);
    let (argument, value_name) = match option.arity {
        Arity::Flag | Arity::Unsupported | Arity::Positional => return argument.action(ArgAction::SetTrue),
        Arity::Optional(value_name) => (argument.num_args(0..=1), value_name),
        Arity::One(value_name) => (argument, value_name),
        Arity::Repeated(value_name) => (argument.action(ArgAction::Append), value_name),
    };
    let hint = if value_name == "file" { ValueHint::FilePath } else { ValueHint::Other };
    argument.value_name(value_name).value_hint(hint)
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
