//! The `--help` of Kafka's tools. The help of native commands is made by the CLI.

use std::fmt;

use super::spec::{Arity, CommandSpec, OptionSpec, visible_options};
use super::style::Style;

/// Maximum line width of the option descriptions in `--help`.
const LINE_WIDTH: usize = 100;
/// The column where option descriptions start.
const HELP_COLUMN: usize = 38;

impl fmt::Display for CommandSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.about)?;
        for (title, lists) in self.sections {
            writeln!(f, "\n{title}:")?;
            for option in visible_options(lists) {
                option.write_help(f)?;
            }
        }

        writeln!(f, "\nExamples:")?;
        // Kafka's tools have no default address.
        let server = " --bootstrap-server localhost:9092 \\\n   ";
        for (description, arguments) in self.examples {
            writeln!(f, "  # {description}\n  {}{server} {arguments}", self.name)?;
        }
        Ok(())
    }
}

impl OptionSpec {
    fn write_help(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let value = match self.arity {
            Arity::Flag | Arity::Unsupported(_) => String::new(),
            Arity::Optional(value) => format!(" [{value}]"),
            Arity::One(value) | Arity::Repeated(value) => format!(" <{value}>"),
            Arity::Millis => " <ms>".to_owned(),
            Arity::IsoDuration => " <duration>".to_owned(),
            Arity::DateTime => " <time>".to_owned(),
            Arity::OutputFormat => " <format>".to_owned(),
        };
        let short = self.name.letter(Style::Kafka).map_or_else(String::new, |letter| format!("-{letter}, "));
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
