//! The types in which a tool declares its commands and their options.
//!
//! Dispatch, parsing, the help, the completions and the man page all follow from these declarations.

use std::fmt;

use super::ToolError;
use super::command::Invocation;
use super::common_options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, HELP, OUTPUT, TIMEOUT};
use super::consume::spec::INCLUDE;
use super::operands::no_operands;
use super::options::Options;
use super::output::Output;
use super::rules::Rule;
use super::style::Style;

/// The aliases that every tool accepts, taken from older Kafka releases, kcat and rpk.
pub(super) const ALIASES: [(&str, Name); 6] = [
    ("b", BOOTSTRAP_SERVER),
    ("bootstrap", BOOTSTRAP_SERVER),
    ("broker-list", BOOTSTRAP_SERVER),
    ("brokers", BOOTSTRAP_SERVER),
    ("h", HELP),
    ("whitelist", INCLUDE),
];

/// Identifies an option, in every command that has it. It is displayed without dashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Name {
    pub long: &'static str,
    /// The letter in native commands, as in kcat and rpk. Kafka's tools read it as an abbreviation.
    short: Option<char>,
}

impl Name {
    pub(super) const fn new(long: &'static str) -> Self {
        Self { long, short: None }
    }

    pub(super) const fn short(self, letter: char) -> Self {
        Self { short: Some(letter), ..self }
    }

    /// Returns the option's one-letter form.
    pub fn letter(self, style: Style) -> Option<char> {
        let alias = ALIASES.iter().filter(|(_, name)| *name == self).find_map(|(alias, _)| alias.parse().ok());
        alias.or(style.pick(None, self.short))
    }

    /// Whether the option applies to every action of a command.
    pub fn is_common(self) -> bool {
        [BOOTSTRAP_SERVER, COMMAND_CONFIG, TIMEOUT, OUTPUT].contains(&self)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.long)
    }
}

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
    /// One date and time. Native commands also accept a date alone.
    DateTime,
    /// One of `text` and `json`.
    OutputFormat,
    /// One value per occurrence. The option may be repeated.
    Repeated(&'static str),
    /// A Kafka option that is rejected, with the reason in place of a placeholder.
    Unsupported(&'static str),
}

/// An option as one command has it.
#[derive(Clone, Copy, Debug)]
pub struct OptionSpec {
    pub name: Name,
    pub arity: Arity,
    pub help: &'static str,
    /// Replaces `help` in native commands.
    pub native_help: Option<&'static str>,
}

impl OptionSpec {
    pub(super) const fn help(self, help: &'static str) -> Self {
        Self { help, ..self }
    }

    pub(super) const fn natively(self, help: &'static str) -> Self {
        Self { native_help: Some(help), ..self }
    }
}

/// Declares lists of options. A row is the option's help as a doc comment, its [`Name`] and its [`Arity`]:
///
/// ```text
/// INPUT {
///     /// Use this key for every record.
///     KEY = "key" 'k': One("text");
///     /// The topic to write to.
///     TOPIC: One("topic").natively("The topic, instead of the TOPIC argument.");
/// }
/// ```
///
/// The first row also declares the constant `KEY`, by which rules and handlers refer to `--key` and `-k`. The second
/// row uses an existing constant, and ends with a method of [`OptionSpec`].
macro_rules! options {
    ($($visibility:vis $list:ident {$(
        $(#[doc = $help:literal])*
        $name:ident $(= $long:literal $($short:literal)?)?:
            $arity:ident $(($argument:literal))? $(.$method:ident($text:expr))?;
    )*})*) => {$(
        $($(pub(crate) const $name: $crate::spec::Name = $crate::spec::Name::new($long)$(.short($short))?;)?)*
        $visibility const $list: &[$crate::spec::OptionSpec] = &[$(
            $crate::spec::OptionSpec {
                name: $name,
                arity: $crate::spec::Arity::$arity $(($argument))?,
                help: concat!($($help),*).trim_ascii_start(),
                native_help: None,
            }$(.$method($text))?
        ),*];
    )*};
}
pub(super) use options;

/// A title in the help, and the lists of options below it.
pub type Section = (&'static str, &'static [&'static [OptionSpec]]);

/// Iterates over the options of a section that the help shows.
pub fn visible_options(lists: &'static [&'static [OptionSpec]]) -> impl Iterator<Item = &'static OptionSpec> {
    lists.iter().copied().flatten().filter(|option| !matches!(option.arity, Arity::Unsupported(_)))
}

/// Pairs of a description and the arguments after the command's name, without `--bootstrap-server`.
pub type Examples = &'static [(&'static str, &'static str)];

/// Runs a command whose options have passed its rules.
pub(super) type Handler = fn(Invocation<'_>) -> Result<Output, ToolError>;
type Parser = fn(&[String]) -> Result<Options, ToolError>;

/// A native command, or a replacement for one of Kafka's scripts. Start from [`tool`], [`script`] or [`page`].
#[derive(Clone, Copy)]
pub struct CommandSpec {
    /// The last word of a native command, or the name of the script.
    pub name: &'static str,
    /// The line in the parent's list of commands.
    pub summary: &'static str,
    pub about: &'static str,
    pub sections: &'static [Section],
    /// The conflicts and requirements between the options, in the order in which they are checked.
    pub(super) rules: &'static [Rule],
    pub examples: Examples,
    /// The positional arguments in the usage line.
    pub operands: &'static str,
    /// The options that `-h` shows besides the common ones. For an action, all options of its parent that apply.
    pub main_options: &'static [Name],
    /// A subcommand without a handler is an action, which this command's `read_operands` interprets.
    pub subcommands: &'static [CommandSpec],
    /// If one of these options is given, no operand names a subcommand, as in `topics --delete offsets`.
    pub(super) action_options: &'static [Name],
    pub(super) accepts_abbreviations: bool,
    /// Wraps [`CommandSpec::parse`] for a script whose syntax or syntax errors differ from those of the others.
    pub(super) parser: Option<Parser>,
    /// Interprets the positional arguments, mostly as the values of options.
    pub(super) read_operands: fn(&mut Options) -> Result<(), ToolError>,
    /// The default `client.id`.
    pub(super) client_id: &'static str,
    pub(super) handler: Option<Handler>,
}

/// Declares only the help of a command: an action of a tool, or a command that the CLI parses itself.
pub const fn page(name: &'static str, summary: &'static str) -> CommandSpec {
    CommandSpec {
        name,
        summary,
        about: summary,
        sections: &[],
        rules: &[],
        examples: &[],
        operands: "",
        main_options: &[],
        subcommands: &[],
        action_options: &[],
        accepts_abbreviations: false,
        parser: None,
        read_operands: no_operands,
        client_id: name,
        handler: None,
    }
}

/// Declares a native command.
pub(super) const fn tool(name: &'static str, summary: &'static str, handler: Handler) -> CommandSpec {
    CommandSpec { handler: Some(handler), ..page(name, summary) }
}

/// Declares a replacement for one of Kafka's scripts.
pub(super) const fn script(name: &'static str, handler: Handler) -> CommandSpec {
    CommandSpec { accepts_abbreviations: true, ..tool(name, "", handler) }
}

impl CommandSpec {
    pub(super) const fn takes(self, operands: &'static str, main_options: &'static [Name]) -> Self {
        Self { operands, main_options, ..self }
    }

    pub const fn examples(self, examples: Examples) -> Self {
        Self { examples, ..self }
    }

    /// Whether the command has its own options and handler, unlike a [`page`].
    pub fn is_tool(&self) -> bool {
        self.handler.is_some()
    }

    /// Iterates over the options of all sections.
    pub(super) fn options(&self) -> impl Iterator<Item = &'static OptionSpec> {
        self.sections.iter().flat_map(|(_, lists)| lists.iter().copied().flatten())
    }

    pub(super) fn has_option(&self, name: Name) -> bool {
        self.options().any(|option| option.name == name)
    }
}
