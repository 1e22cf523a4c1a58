//! The description of all commands as one clap tree. The help, the shell completions and the man page are made from it.
//!
//! The tools parse their own options, because they accept Kafka's syntax. Their specs are converted here.

pub(super) mod completions;
pub(super) mod man;
mod pages;

use std::fmt::Write;

use clap::error::{ContextKind, ContextValue};
use clap::{Arg, ArgAction, Command, CommandFactory, ValueHint};
use streamkeeper_tools::{Arity, CommandSpec, OptionSpec, Style, native_tools};

use self::pages::{Examples, GROUPS, Page};
use super::Arguments;

const WIDTH_MAX: usize = 100;
/// A longer example continues after a backslash, so that it can be pasted from a terminal of 80 columns.
const EXAMPLE_WIDTH: usize = 78;
/// The options that apply to every action of a tool.
const COMMON_OPTIONS: [&str; 4] = ["bootstrap-server", "command-config", "timeout", "output"];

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
            let _ = writeln!(list, "  {:<14}{}", page.name, page.summary);
            root = root.subcommand(match parser.find_subcommand(page.name) {
                Some(command) => describe(command.clone(), page, &format!("streamkeeper {}", page.name), page.examples),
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
fn describe(command: Command, page: &Page, path: &str, all_examples: Examples) -> Command {
    let details = command.get_long_about().or(command.get_about()).cloned().unwrap_or(page.summary.into());
    command
        .about(page.summary)
        .long_about(details)
        .after_help(examples(path, all_examples.get(..2).unwrap_or(all_examples)))
        .after_long_help(examples(path, all_examples))
        .mut_args(|argument| {
            let Some(help) = argument.get_help().map(ToString::to_string) else { return argument };
            let Some((sentence, rest)) = help.split_once(". ") else { return argument };
            let default = rest.find(" [default: ").map_or("", |start| rest.split_at(start).1);
            argument.help(format!("{sentence}{default}")).long_help(help)
        })
}

/// Describes a tool, or an action of the tool `parent`.
fn tool(page: &Page, parent: Option<(&Page, &'static CommandSpec)>) -> Command {
    let parent_name = parent.map(|(parent, _)| parent.name);
    let path = [Some("streamkeeper"), parent_name, Some(page.name)].into_iter().flatten().collect::<Vec<_>>().join(" ");
    let own = native_tools(parent_name).into_iter().find(|tool| tool.command.name == page.name);
    let own = own.map(|tool| tool.command.spec);
    let spec = own.or(parent.map(|(_, spec)| spec)).expect("a page describes a command, a tool or an action");
    let mut command = Command::new(page.name)
        .about(own.map_or(page.summary, |spec| spec.about))
        .override_usage(format!("{path} [OPTIONS] {}", page.operands).trim_end().to_owned())
        .disable_help_subcommand(true)
        .subcommands(page.children.iter().map(|child| tool(child, Some((page, spec)))));
    if page.children.is_empty() {
        command = command.arg(Arg::new("arguments").action(ArgAction::Append).hide(true));
    }

    for section in spec.sections {
        for option in section.visible_options().filter(|option| option.name != "help") {
            let is_common = COMMON_OPTIONS.contains(&option.name);
            let is_listed = is_common || page.options.split(' ').any(|name| name == option.name);
            if own.is_some() || is_listed {
                let heading = (own.is_some() || is_common).then_some(section.title).filter(|title| *title != "Options");
                command = command.arg(argument(option).help_heading(heading).hide_short_help(!is_listed));
            }
        }
    }
    describe(command, page, &path, own.map_or(page.examples, |spec| spec.examples))
}

fn argument(option: &OptionSpec) -> Arg {
    let argument = Arg::new(option.name)
        .long(option.name)
        .short(CommandSpec::short_name(Style::Native, option))
        .help(option.native_help.unwrap_or(option.help).trim_end_matches('.'));
    let (argument, value_name) = match option.arity {
        Arity::Flag | Arity::Unsupported | Arity::Positional => return argument.action(ArgAction::SetTrue),
        Arity::Optional(value_name) => (argument.num_args(0..=1), value_name),
        Arity::OutputFormat => {
            return argument.value_name("FORMAT").value_parser(["text", "json"]).hide_possible_values(true);
        }
        Arity::Millis | Arity::IsoDuration => (argument, "duration"),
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
        fn check(page: &Page, parent: &Command) {
            let command = parent.find_subcommand(page.name).unwrap();
            for name in page.options.split_whitespace() {
                assert!(command.get_arguments().any(|argument| argument.get_id() == name), "{} --{name}", page.name);
            }
            page.children.iter().for_each(|child| check(child, command));
        }

        let root = tree();
        GROUPS.iter().flat_map(|(_, pages)| *pages).for_each(|page| check(page, &root));
        for command in Arguments::command().get_subcommands() {
            assert!(root.find_subcommand(command.get_name()).is_some(), "{command}");
        }
        for name in native_tools(None).iter().map(|tool| tool.command.name) {
            let parent = root.find_subcommand(name).expect(name);
            for child in native_tools(Some(name)) {
                assert!(parent.find_subcommand(child.command.name).is_some(), "{name} {}", child.command.name);
            }
        }
    }
}
