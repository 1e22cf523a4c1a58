//! `streamkeeper man`: prints one man page for all commands, from the same texts as `--help`.

use std::fmt::Write;
use std::io;

use clap::{Arg, Command};
use roff::{Inline, Roff, bold, italic, roman};
use streamkeeper_platform::stdout::print;

const DESCRIPTION: &str = "The serve command runs a broker. The commands for topics, records and groups work with any \
Kafka cluster, and connect to 127.0.0.1:9092 by default.

When invoked under the name of one of Kafka's tools, such as kafka-topics or kafka-consumer-groups.sh, the binary \
behaves as that tool. Every command and tool describes its options with --help.";

/// Prints the page in roff format.
pub(crate) fn run() -> io::Result<()> {
    let mut root = super::tree().disable_help_subcommand(true);
    root.build();
    let mut page = Roff::new();
    let source = concat!("streamkeeper ", env!("CARGO_PKG_VERSION"));
    page.control("TH", ["STREAMKEEPER", "1", "\"\"", source]);
    // Do not hyphenate or justify, because the text is full of option names.
    page.control("nh", []).control("ad", ["l"]);
    // The fallback for an ellipsis on an ASCII terminal.
    page.control("fchar", ["\\[u2026]", "..."]);

    let about = root.get_about().map(ToString::to_string).unwrap_or_default();
    page.control("SH", ["NAME"]).text([roman(format!("streamkeeper - {about}"))]);
    page.control("SH", ["SYNOPSIS"]).text([bold("streamkeeper"), roman(" "), italic("COMMAND"), roman(" [OPTIONS]")]);
    page.control("SH", ["DESCRIPTION"]);
    paragraphs(&mut page, DESCRIPTION, "PP");
    for command in root.get_subcommands().filter(|command| !command.is_hide_set()) {
        page.control("TP", []).text([bold(command.get_name())]);
        page.text([roman(command.get_about().map(ToString::to_string).unwrap_or_default())]);
    }
    page.control("SH", ["COMMANDS"]);
    subcommands(&mut page, &root, "streamkeeper");
    print(ascii(&page.render()))
}

/// Adds a subsection for each command below `parent`.
fn subcommands(page: &mut Roff, parent: &Command, parent_path: &str) {
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let path = format!("{parent_path} {}", command.get_name());
        page.control("SS", []).text([roman(&path)]);
        page.text([roman(command.clone().render_usage().to_string())]).control("PP", []);
        if let Some(about) = command.get_long_about().or(command.get_about()) {
            paragraphs(page, &about.to_string(), "PP");
        }
        let mut heading = None;
        for argument in command.get_arguments().filter(|argument| !argument.is_hide_set()) {
            let Some(help) = argument.get_long_help().or(argument.get_help()) else { continue };
            if let Some(title) = argument.get_help_heading()
                && heading != Some(title)
            {
                page.control("PP", []).text([roman(format!("{title}:"))]);
                heading = Some(title);
            }
            page.control("TP", []).text(usage(argument));
            paragraphs(page, &format!("{help}{}", values(argument)), "IP");
        }
        if let Some(examples) = command.get_after_long_help().or(command.get_after_help()) {
            paragraphs(page.control("PP", []), &examples.to_string(), "PP");
        }
        subcommands(page, command, &path);
    }
}

/// Formats an argument as `-t, --topic topic`.
fn usage(argument: &Arg) -> Vec<Inline> {
    let mut usage = Vec::new();
    if let Some(short) = argument.get_short() {
        usage.extend([bold(format!("-{short}")), roman(", ")]);
    }
    if let Some(long) = argument.get_long() {
        usage.extend([bold(format!("--{long}")), roman(" ")]);
    }
    if let Some(count) = argument.get_num_args().filter(clap::builder::ValueRange::takes_values) {
        let name = argument.get_value_names().unwrap_or_default().join(" ");
        usage.push(italic(if count.min_values() == 0 { format!("[{name}]") } else { name }));
    }
    usage
}

/// Lists the possible values and the default of an argument, if it has any.
fn values(argument: &Arg) -> String {
    if !argument.get_action().takes_values() {
        return String::new();
    }

    let mut text = String::new();
    let possible: Vec<_> = argument.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
    if !possible.is_empty() {
        let _ = write!(text, " [possible values: {}]", possible.join(", "));
    }
    let defaults: Vec<_> = argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    if !defaults.is_empty() {
        let _ = write!(text, " [default: {}]", defaults.join(", "));
    }
    text
}

/// Adds help text, with the macro `separator` between paragraphs. Indented lines keep their layout.
fn paragraphs(page: &mut Roff, text: &str, separator: &str) {
    for line in text.lines() {
        if line.is_empty() {
            page.control(separator, []);
        } else if line.starts_with(' ') {
            page.control("nf", []).text([roman(line)]).control("fi", []);
        } else {
            page.text([roman(line)]);
        }
    }
}

/// Replaces characters outside ASCII with roff escapes, so that the page renders in any locale.
fn ascii(page: &str) -> String {
    let mut escaped = String::with_capacity(page.len());
    for char in page.chars() {
        if char.is_ascii() {
            escaped.push(char);
        } else {
            // Writing to a string cannot fail.
            let _ = write!(escaped, "\\[u{:04X}]", u32::from(char));
        }
    }
    escaped
}
