//! The description of all commands as one clap tree. The help, the shell completions and the man page are made from it.
//!
//! The tools parse their own options, because they accept Kafka's syntax. Their specs are converted here.

pub(super) mod completions;
pub(super) mod man;
mod pages;

use std::fmt::Write;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, Command, CommandFactory, ValueHint};
use streamkeeper_tools::{Arity, CommandSpec, Examples, OptionSpec, Style, visible_options};

use self::pages::GROUPS;
use super::Arguments;

const WIDTH_MAX: usize = 100;
/// A longer example continues after a backslash, so that it can be pasted from a terminal of 80 columns.
const EXAMPLE_WIDTH: usize = 78;

/// Builds the tree.
pub(super) fn tree() -> Command {
    let parser = Arguments::command();
    let mut root = Command::new("streamkeeper")
        .bin_name("streamkeeper")
        .about(parser.get_about().cloned().unwrap_or_default())
        .version(env!("CARGO_PKG_VERSION"))
        .arg_required_else_help(true)
        .subcommand_required(true)
        .max_term_width(WIDTH_MAX);
    let mut list = String::new();
    for (title, pages) in GROUPS {
        let _ = writeln!(list, "\n{title}:");
        for page in *pages {
            let _ = writeln!(list, "  {:<16}{}", page.name, page.summary);
            root = root.subcommand(match parser.find_subcommand(page.name) {
                Some(command) => describe(command.clone(), page, &format!("streamkeeper {}", page.name)),
                None => tool(page, None),
            });
        }
    }
    let examples = examples("streamkeeper", pages::FIRST_STEPS);
    root.help_template(format!("{{about}}\n\nUsage: {{usage}}\n{list}\nOptions:\n{{options}}{{after-help}}"))
        .after_help(format!("{examples}\n\nCOMMAND -h prints a summary of a command, and COMMAND --help all details."))
}

/// Renders the help of the longest prefix of `words` that names a command.
pub(super) fn render(words: &[String], is_long: bool) -> String {
    let mut command = tree();
    command.build();
    for word in words {
        let Some(child) = command.find_subcommand(word) else { break };
        command = child.clone();
    }
    if is_long { command.render_long_help() } else { command.render_help() }.to_string()
}

/// Says what replaces `--bootstrap-server` in a command that is not a Kafka client.
pub(super) fn add_address_tip(error: &mut clap::Error, command: &str) {
    let tip = match command {
        "explain" | "history" | "top" | "health" => {
            "use --http with the broker's HTTP address, which `serve` prints at startup"
        }
        "backup" => "use --data-dir for a broker on this host, or --http for one on another host",
        "serve" => "use --listen to set the broker's address",
        "gateway" => "use --upstream for the cluster's address",
        "-b" | "--bootstrap-server" => "put the option after the command",
        _ => return,
    };
    let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    if matches!(argument.as_deref(), Some("-b" | "--bootstrap-server")) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

/// Adds the summary and the examples to a command, and shortens its options for `-h`.
fn describe(command: Command, page: &CommandSpec, path: &str) -> Command {
    let details = command.get_long_about().or(command.get_about()).cloned().unwrap_or(page.summary.into());
    command
        .about(page.summary)
        .long_about(details)
        .after_help(examples(path, page.examples.get(..2).unwrap_or(page.examples)))
        .after_long_help(examples(path, page.examples))
        .mut_args(|argument| {
            let Some(help) = argument.get_help().map(ToString::to_string) else { return argument };
            let Some((sentence, rest)) = help.split_once(". ") else { return argument };
            let default = rest.find(" [default: ").map_or("", |start| rest.split_at(start).1);
            argument.help(format!("{sentence}{default}")).long_help(help)
        })
}

/// Describes a tool, or an action of the tool `parent`.
fn tool(spec: &CommandSpec, parent: Option<&CommandSpec>) -> Command {
    let words = ["streamkeeper"].into_iter().chain(parent.map(|parent| parent.name)).chain([spec.name]);
    let path = words.collect::<Vec<_>>().join(" ");
    let operands = if spec.subcommands.is_empty() { spec.operands } else { "<COMMAND>" };
    let mut command = Command::new(spec.name)
        .about(spec.about)
        .override_usage(format!("{path} [OPTIONS] {operands}").trim_end().to_owned())
        .disable_help_subcommand(true)
        .subcommands(spec.subcommands.iter().map(|subcommand| tool(subcommand, Some(spec))));
    if spec.subcommands.is_empty() {
        command = command.arg(Arg::new("arguments").action(ArgAction::Append).hide(true));
    }

    let owner = parent.filter(|_| !spec.is_tool()).unwrap_or(spec);
    for (title, lists) in owner.sections {
        for option in visible_options(lists).filter(|option| option.name.long != "help") {
            let is_common = option.name.is_common();
            let is_main = is_common || spec.main_options.contains(&option.name);
            if spec.is_tool() || is_main {
                let heading = (spec.is_tool() || is_common).then_some(*title).filter(|title| *title != "Options");
                command = command.arg(argument(option).help_heading(heading).hide_short_help(!is_main));
            }
        }
    }
    describe(command, spec, &path)
}

fn argument(option: &OptionSpec) -> Arg {
    let argument = Arg::new(option.name.long)
        .long(option.name.long)
        .short(option.name.letter(Style::Native))
        .help(option.native_help.unwrap_or(option.help).trim_end_matches('.'));
    let (argument, value_name) = match option.arity {
        Arity::Flag | Arity::Unsupported(_) => return argument.action(ArgAction::SetTrue),
        Arity::Optional(value_name) => (argument.num_args(0..=1), value_name),
        Arity::OutputFormat => {
            return argument.value_name("FORMAT").value_parser(["text", "json"]).hide_possible_values(true);
        }
        Arity::Millis | Arity::IsoDuration => (argument, "duration"),
        Arity::DateTime => (argument, "time"),
        Arity::One(value_name) => (argument, value_name),
        Arity::Repeated(value_name) => (argument.action(ArgAction::Append), value_name),
    };
    let hint = if value_name == "file" { ValueHint::FilePath } else { ValueHint::Other };
    argument.value_name(value_name.to_uppercase()).value_hint(hint)
}

fn examples(path: &str, examples: Examples) -> String {
    let mut text = "Examples:".to_owned();
    for (about, arguments) in examples {
        let _ = write!(text, "\n  # {about}\n  {path}");
        // An option stays on the line of its value.
        for part in arguments.replace(" --", "\n--").lines() {
            if text.lines().last().map_or(0, str::len) + 1 + part.len() > EXAMPLE_WIDTH {
                text += " \\\n   ";
            }
            let _ = write!(text, " {part}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_page_with_options_that_exist() {
        fn check(page: &CommandSpec, parent: &Command) {
            let command = parent.find_subcommand(page.name).unwrap();
            for name in page.main_options {
                assert!(
                    command.get_arguments().any(|argument| argument.get_id() == name.long),
                    "{} --{name}",
                    page.name
                );
            }
            page.subcommands.iter().for_each(|child| check(child, command));
        }

        let root = tree();
        GROUPS.iter().flat_map(|(_, pages)| *pages).for_each(|page| check(page, &root));
        for command in Arguments::command().get_subcommands() {
            assert!(root.find_subcommand(command.get_name()).is_some(), "{command}");
        }
    }
}
