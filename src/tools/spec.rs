//! Command and option specifications, and the `--help` of Kafka's tools.

use std::collections::BTreeSet;
use std::fmt;

use super::rules::Rule;
use super::style::Style;

/// Maximum line width of the option descriptions in `--help`.
const LINE_WIDTH: usize = 100;
/// The column where option descriptions start.
const HELP_COLUMN: usize = 38;

/// Option aliases that every tool accepts, taken from older Kafka releases, kcat and rpk.
const ALIASES: [(&str, &str); 6] = [
    ("b", "bootstrap-server"),
    ("bootstrap", "bootstrap-server"),
    ("broker-list", "bootstrap-server"),
    ("brokers", "bootstrap-server"),
    ("h", "help"),
    ("whitelist", "include"),
];
/// The short options of native commands, as in kcat and rpk. Kafka's tools treat these letters as abbreviations
/// of long options.
const SHORT_OPTIONS: [(&str, &str); 14] = [
    ("g", "group"),
    ("H", "header"),
    ("j", "json"),
    ("k", "key"),
    ("K", "key-separator"),
    ("l", "list"),
    ("n", "max-messages"),
    ("p", "partition"),
    ("p", "partitions"),
    ("r", "replication-factor"),
    ("t", "topic"),
    ("X", "command-property"),
    ("z", "codec"),
    ("Z", "tombstone"),
];

/// How many values an option takes. The string is the value's placeholder in `--help`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arity {
    Flag,
    Optional(&'static str),
    One(&'static str),
    /// One number of milliseconds. Native commands also accept a unit, as in `30s`.
    Millis,
    /// One ISO 8601 duration. Native commands also accept a number with a unit.
    IsoDuration,
    /// One of `text` and `json`.
    OutputFormat,
    /// One value per occurrence. The option may be repeated.
    Repeated(&'static str),
    /// A Kafka option that is rejected. Its help text gives the reason.
    Unsupported,
    /// Not an option, but a positional action that the handler records like a flag.
    Positional,
}

/// The specification of one command-line option.
#[derive(Clone, Copy, Debug)]
pub struct OptionSpec {
    /// The long name, without leading dashes.
    pub name: &'static str,
    pub arity: Arity,
    pub help: &'static str,
    /// Replaces `help` in native commands.
    pub native_help: Option<&'static str>,
}

impl OptionSpec {
    pub(super) const fn new(name: &'static str, arity: Arity, help: &'static str) -> Self {
        Self { name, arity, help, native_help: None }
    }

    /// Defines an option without a value.
    pub(super) const fn flag(name: &'static str, help: &'static str) -> Self {
        Self::new(name, Arity::Flag, help)
    }

    /// Defines an option that takes one value.
    pub(super) const fn value(name: &'static str, placeholder: &'static str, help: &'static str) -> Self {
        Self::new(name, Arity::One(placeholder), help)
    }

    /// Defines an option that takes one value each time it is given.
    pub(super) const fn repeated(name: &'static str, placeholder: &'static str, help: &'static str) -> Self {
        Self::new(name, Arity::Repeated(placeholder), help)
    }

    /// Defines a Kafka option that is rejected with the given reason.
    pub(super) const fn unsupported(name: &'static str, reason: &'static str) -> Self {
        Self::new(name, Arity::Unsupported, reason)
    }

    /// Defines a positional action that has no option.
    pub(super) const fn positional(name: &'static str) -> Self {
        Self::new(name, Arity::Positional, "")
    }

    pub(super) const fn natively(self, help: &'static str) -> Self {
        Self { native_help: Some(help), ..self }
    }

    fn is_visible(&self) -> bool {
        !matches!(self.arity, Arity::Unsupported | Arity::Positional)
    }
}

/// A titled group of options in `--help`.
#[derive(Debug)]
pub struct Section {
    pub title: &'static str,
    pub(super) options: &'static [&'static [OptionSpec]],
}

impl Section {
    /// Iterates over the options that `--help` shows.
    pub fn visible_options(&self) -> impl Iterator<Item = &'static OptionSpec> {
        self.entries().filter(|option| option.is_visible())
    }

    fn entries(&self) -> impl Iterator<Item = &'static OptionSpec> {
        self.options.iter().copied().flatten()
    }
}

/// The options, rules, description and examples of a command.
pub struct CommandSpec {
    /// The command as the user types it.
    pub(super) command: &'static str,
    pub about: &'static str,
    pub sections: &'static [&'static Section],
    /// The conflicts and requirements between the options, in the order in which they are checked.
    pub(super) rules: &'static [Rule],
    /// Other commands whose options this command's code may look up.
    pub(super) shares_code_with: &'static [&'static CommandSpec],
    /// Pairs of a description and the arguments, without `--bootstrap-server`.
    pub examples: &'static [(&'static str, &'static str)],
}

impl CommandSpec {
    /// Iterates over the options of all sections.
    pub(crate) fn options(&self) -> impl Iterator<Item = &'static OptionSpec> {
        self.entries().filter(|option| option.arity != Arity::Positional)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &'static OptionSpec> {
        self.sections.iter().flat_map(|section| section.entries())
    }

    /// The names that this command's code may look up.
    pub(super) fn known_names(&self) -> BTreeSet<&'static str> {
        let shared = self.shares_code_with.iter().flat_map(|spec| spec.entries());
        self.entries().chain(shared).map(|option| option.name).collect()
    }

    /// Whether long options may be abbreviated. Two Kafka tools are excluded, because a wrong guess is destructive.
    /// In `kafka-acls --remove`, taking `--user` for `--user-principal` would remove the ACLs of all users.
    pub(super) fn accepts_abbreviations(&self) -> bool {
        self.command.starts_with("kafka-") && !["kafka-acls", "kafka-configs"].contains(&self.command)
    }

    /// Iterates over the pairs of an alias and the name of its option.
    fn aliases(style: Style) -> impl Iterator<Item = (&'static str, &'static str)> {
        let short_options: &[_] = style.pick(&[][..], &SHORT_OPTIONS);
        ALIASES.into_iter().chain(short_options.iter().copied())
    }

    /// Returns the one-letter alias of an option.
    pub fn short_name(style: Style, option: &OptionSpec) -> Option<char> {
        let (alias, _) = Self::aliases(style).find(|(alias, name)| alias.len() == 1 && *name == option.name)?;
        alias.chars().next()
    }

    /// Finds an option by its short name or alias.
    pub(super) fn alias(&self, style: Style, name: &str) -> Option<&'static OptionSpec> {
        self.options().find(|option| Self::aliases(style).any(|alias| alias == (name, option.name)))
    }
}

impl fmt::Display for CommandSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.about)?;
        for section in self.sections {
            if section.visible_options().next().is_some() {
                writeln!(f, "\n{}:", section.title)?;
            }
            for option in section.visible_options() {
                option.write_help(f, Self::short_name(Style::Kafka, option))?;
            }
        }

        writeln!(f, "\nExamples:")?;
        // Kafka's tools have no default address.
        let server = " --bootstrap-server localhost:9092 \\\n   ";
        for (description, arguments) in self.examples {
            writeln!(f, "  # {description}\n  {}{server} {arguments}", self.command)?;
        }
        Ok(())
    }
}

impl OptionSpec {
    fn write_help(&self, f: &mut fmt::Formatter<'_>, short: Option<char>) -> fmt::Result {
        let value = match self.arity {
            Arity::Flag | Arity::Unsupported | Arity::Positional => String::new(),
            Arity::Optional(value) => format!(" [{value}]"),
            Arity::One(value) | Arity::Repeated(value) => format!(" <{value}>"),
            Arity::Millis => " <ms>".to_owned(),
            Arity::IsoDuration => " <duration>".to_owned(),
            Arity::OutputFormat => " <format>".to_owned(),
        };
        let short = short.map_or_else(String::new, |letter| format!("-{letter}, "));
        let usage = format!("  {short}--{}{value}", self.name);
        write!(f, "{usage:width$}", width = HELP_COLUMN - 1)?;

        let mut line_len = usage.len().max(HELP_COLUMN - 1);
        for word in self.help.split(' ') {
            if line_len + 1 + word.len() > LINE_WIDTH {
                line_len = HELP_COLUMN - 1;
                write!(f, "\n{:line_len$}", "")?;
            }
            write!(f, " {word}")?;
            line_len += 1 + word.len();
        }
        writeln!(f)
    }
}
