//! Command and option specifications, used both to parse a command line and to render `--help`.

use std::fmt;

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
/// instead.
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
pub(super) enum Arity {
    Flag,
    Optional(&'static str),
    One(&'static str),
    /// One value per occurrence. The option may be repeated.
    Repeated(&'static str),
    /// A Kafka option that is rejected. Its help text gives the reason.
    Unsupported,
}

/// The specification of one command-line option.
#[derive(Clone, Copy, Debug)]
pub(super) struct OptionSpec {
    /// The long name, without leading dashes.
    pub(super) name: &'static str,
    pub(super) arity: Arity,
    pub(super) help: &'static str,
}

impl OptionSpec {
    /// Defines an option without a value.
    pub(super) const fn flag(name: &'static str, help: &'static str) -> Self {
        Self { name, arity: Arity::Flag, help }
    }

    /// Defines an option that takes a value.
    pub(super) const fn value(name: &'static str, arity: Arity, help: &'static str) -> Self {
        Self { name, arity, help }
    }

    /// Defines a Kafka option that is rejected with the given reason.
    pub(super) const fn unsupported(name: &'static str, reason: &'static str) -> Self {
        Self { name, arity: Arity::Unsupported, help: reason }
    }

    fn is_visible(&self) -> bool {
        self.arity != Arity::Unsupported
    }
}

/// A titled group of options in `--help`.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) title: &'static str,
    pub(super) options: &'static [&'static [OptionSpec]],
}

/// The options, description and examples of a command.
#[derive(Debug)]
pub(super) struct CommandSpec {
    /// The command as the user types it.
    pub(super) command: &'static str,
    pub(super) about: &'static str,
    pub(super) sections: &'static [&'static Section],
    /// Pairs of a description and the arguments, without `--bootstrap-server`.
    pub(super) examples: &'static [(&'static str, &'static str)],
}

impl CommandSpec {
    /// Iterates over the options of all sections.
    pub(super) fn options(&self) -> impl Iterator<Item = &'static OptionSpec> {
        self.sections.iter().flat_map(|section| section.options).flat_map(|options| *options)
    }

    /// Whether this is a native `streamkeeper` command, as opposed to a Kafka tool.
    pub(super) fn is_native(&self) -> bool {
        !self.command.starts_with("kafka-")
    }

    /// Whether long options may be abbreviated. In `kafka-acls --remove`, taking `--user` for `--user-principal` would
    /// remove the ACLs of all users.
    pub(super) fn accepts_abbreviations(&self) -> bool {
        !self.is_native() && !["kafka-acls", "kafka-configs"].contains(&self.command)
    }

    /// Iterates over the pairs of an alias and the name of its option.
    pub(super) fn aliases(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        ALIASES.into_iter().chain(self.is_native().then_some(SHORT_OPTIONS).into_iter().flatten())
    }

    /// Finds an option by its short name or alias.
    pub(super) fn alias(&self, name: &str) -> Option<&'static OptionSpec> {
        self.options().find(|option| self.aliases().any(|alias| alias == (name, option.name)))
    }
}

impl fmt::Display for CommandSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.about)?;
        for section in self.sections {
            let mut options = section.options.iter().flat_map(|group| *group).filter(|option| option.is_visible());
            if let Some(first) = options.next() {
                writeln!(f, "\n{}:", section.title)?;
                for option in std::iter::once(first).chain(options) {
                    let short = self.aliases().find(|(alias, name)| alias.len() == 1 && *name == option.name);
                    option.write_help(f, short.map(|(alias, _)| alias))?;
                }
            }
        }
        writeln!(f, "\nExamples:")?;
        // Kafka's tools have no default address.
        let server = if self.is_native() { "" } else { " --bootstrap-server localhost:9092 \\\n   " };
        self.examples.iter().try_for_each(|(description, arguments)| {
            writeln!(f, "  # {description}\n  {}{server} {arguments}", self.command)
        })
    }
}

impl OptionSpec {
    fn write_help(&self, f: &mut fmt::Formatter<'_>, short: Option<&str>) -> fmt::Result {
        let value = match self.arity {
            Arity::Flag | Arity::Unsupported => String::new(),
            Arity::Optional(value) => format!(" [{value}]"),
            Arity::One(value) | Arity::Repeated(value) => format!(" <{value}>"),
        };
        let short = short.map_or_else(String::new, |letter| format!("-{letter}, "));
        let usage = format!("  {short}--{}{value}", self.name);
        write!(f, "{usage:width$}", width = HELP_COLUMN - 1)?;
        let mut len = usage.len().max(HELP_COLUMN - 1);
        for word in self.help.split(' ') {
            if len + 1 + word.len() > LINE_WIDTH {
                len = HELP_COLUMN - 1;
                write!(f, "\n{:len$}", "")?;
            }
            write!(f, " {word}")?;
            len += 1 + word.len();
        }
        writeln!(f)
    }
}
