//! The buffered output of a command.
//!
//! In text format, notices go to stdout along with the data, as in Kafka's tools. In CSV and JSON format, stdout has
//! only the data and notices go to stderr. Native commands print all errors to stderr, after the name of the binary.
//!
//! A native command that does not do what was asked exits with 1. If it knows that before it changes anything, it stops
//! at [`Output::deviate`]. A stream of records continues, and reports to [`Omissions`].
//!
//! Messages and table cells are escaped here, because they contain names chosen by clients.

use std::cell::Cell;
use std::fmt::Display;
use std::io::{IsTerminal, Write as _};
use std::process::ExitCode;
use std::rc::Rc;

use serde_json::Value;
use streamkeeper_base::types::printable::{MESSAGE_BYTES_MAX, abbreviated, printable, printable_json, printable_lines};
use streamkeeper_platform::stdout;

use super::error::{Failure, ToolError};
use super::spec::Name;
use super::style::Style;
use super::table::Table;

const BUFFER_BYTES: usize = 64 * 1024;

/// Prints a message to stderr immediately, bypassing the buffer.
pub(super) fn eprint_now(text: impl Display) {
    // Ignore write errors: the reader may have closed the pipe.
    let _ = std::io::stderr().write_all(line(&abbreviated(&text.to_string(), MESSAGE_BYTES_MAX)).as_bytes());
}

/// Escapes a message into a single line. Leading newlines are kept, because they separate the message from earlier
/// output.
fn line(message: &str) -> String {
    let text = message.trim_start_matches('\n');
    format!("{}{}\n", "\n".repeat(message.len() - text.len()), printable(text))
}

/// Remembers whether a stream has omitted anything that was requested. Clones share that state.
#[derive(Clone, Debug, Default)]
pub(super) struct Omissions(Rc<Cell<bool>>);

impl Omissions {
    /// Prints an error immediately. The command continues.
    pub(super) fn report(&self, error: impl Display) {
        self.0.set(true);
        eprint_now(format_args!("streamkeeper: {error}"));
    }

    /// Sets the exit code to 1 if anything was omitted.
    pub(super) fn apply_to(&self, output: &mut Output) {
        output.has_failed |= self.0.get();
    }
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    /// Offsets as CSV.
    Csv,
    /// All rows of all tables in one array.
    Json,
}

/// Collects stdout, stderr and the exit status until the command finishes.
#[derive(Debug)]
pub(super) struct Output {
    format: Format,
    style: Style,
    out: String,
    /// Replaces `out` in JSON format.
    json: String,
    err: String,
    /// The changes that were made without a confirmation.
    changes: String,
    /// Whether the JSON array has begun.
    has_rows: bool,
    has_failed: bool,
    /// The exit code if a signal ended the command.
    signal_exit_code: Option<u8>,
}

impl Output {
    pub(super) fn new(format: Format, style: Style) -> Self {
        Self {
            format,
            style,
            out: String::new(),
            json: String::new(),
            err: String::new(),
            changes: String::new(),
            has_rows: false,
            has_failed: false,
            signal_exit_code: None,
        }
    }

    /// Prints a table.
    pub(super) fn table(&mut self, table: &Table) {
        match self.format {
            Format::Json => table.json().for_each(|row| self.object(row)),
            Format::Text | Format::Csv => self.out += &table.to_string(),
        }
    }

    /// Prints a table without its header row.
    pub(super) fn table_without_header(&mut self, table: &Table) {
        if self.format == Format::Json {
            self.table(table);
            return;
        }
        let text = table.to_string();
        self.out += text.split_once('\n').map_or("", |(_header, rows)| rows);
    }

    /// Appends an object to the JSON array. Other formats omit it.
    pub(super) fn object(&mut self, object: Value) {
        if self.format != Format::Json {
            return;
        }
        let array = printable_json(&format!("{:#}", Value::Array(vec![object])));
        let element = array.strip_prefix('[').and_then(|rest| rest.strip_suffix("\n]"));
        self.json.push(if std::mem::replace(&mut self.has_rows, true) { ',' } else { '[' });
        self.json += element.expect("an array is printed in brackets");
    }

    pub(super) fn format(&self) -> Format {
        self.format
    }

    pub(super) fn style(&self) -> Style {
        self.style
    }

    /// Prints a table after a blank line. A native command that has failed omits an empty table.
    pub(super) fn table_after_blank(&mut self, table: &Table) {
        if self.style == Style::Native && self.has_failed && table.is_empty() {
            return;
        }
        if self.format == Format::Text {
            self.out.push('\n');
        }
        self.table(table);
    }

    /// Prints preformatted text. CSV is escaped only on a terminal, because a file must contain the exact group IDs.
    pub(super) fn data(&mut self, text: &str) {
        if self.format == Format::Csv && !std::io::stdout().is_terminal() {
            self.out += text;
        } else {
            self.out += &printable_lines(text);
        }
    }

    /// Formats a failure for this command. Native commands omit the Java exception.
    pub(super) fn describe(&self, failure: impl Into<Failure>) -> String {
        failure.into().text(self.style)
    }

    /// Prints a message to stdout in text format, and to stderr otherwise.
    pub(super) fn notice(&mut self, text: impl Display) {
        let line = line(&text.to_string());
        let stream = if self.format == Format::Text { &mut self.out } else { &mut self.err };
        stream.push_str(&line);
    }

    /// Prints a message to stderr.
    pub(super) fn warning(&mut self, text: impl Display) {
        let line = line(&abbreviated(&text.to_string(), MESSAGE_BYTES_MAX));
        self.err += &line;
    }

    /// Reports that the command cannot do exactly what was asked. Kafka's tools print `kafka_warning`, if there is one,
    /// and continue. A native command fails with `error`.
    pub(super) fn deviate(&mut self, kafka_warning: Option<&str>, error: impl Display) -> Result<(), ToolError> {
        if self.style == Style::Native {
            return Err(ToolError::failed(error.to_string()));
        }
        if let Some(warning) = kafka_warning {
            self.warning(warning);
        }
        Ok(())
    }

    /// Reports an option that the command would ignore.
    pub(super) fn unused_option(&mut self, name: Name, condition: &str) -> Result<(), ToolError> {
        let text = format!("--{name} has no effect {condition}");
        self.deviate(Some(&format!("WARN {text}.")), text)
    }

    /// Prints a confirmation or a tip to stderr, if a native command runs on a terminal. Scripts do not get it.
    pub(super) fn note(&mut self, text: impl Display) {
        if self.style.shows_tips() {
            self.warning(text);
        }
    }

    /// Confirms a change on a terminal. A script gets the confirmation only if the command fails.
    pub(super) fn confirm(&mut self, change: impl Display) {
        if self.style.shows_tips() {
            self.warning(change);
        } else {
            self.record_change(change);
        }
    }

    /// Records a change. A native command that fails prints it to stderr, to show which part of its work is done.
    pub(super) fn record_change(&mut self, change: impl Display) {
        self.changes += &line(&abbreviated(&change.to_string(), MESSAGE_BYTES_MAX));
    }

    /// Like [`Output::error`], with the prefix of Kafka's group tools.
    pub(super) fn failure(&mut self, text: impl Display) {
        self.error("\nError: ", text);
    }

    /// Prints an error and sets the exit code to 1. Kafka's tools print it as a notice, after `kafka_prefix`.
    pub(super) fn error(&mut self, kafka_prefix: &str, text: impl Display) {
        self.has_failed = true;
        match self.style {
            Style::Kafka => self.notice(abbreviated(&format!("{kafka_prefix}{text}"), MESSAGE_BYTES_MAX)),
            Style::Native => self.stderr_error(kafka_prefix, text),
        }
    }

    /// Sets the exit code to 1 without a message, for when the data already shows the error.
    pub(super) fn fail(&mut self) {
        self.has_failed = true;
    }

    /// Prints an error to stderr and sets the exit code to 1.
    pub(super) fn stderr_error(&mut self, kafka_prefix: &str, text: impl Display) {
        self.has_failed = true;
        self.warning(format_args!("{}{text}", self.style.pick(kafka_prefix, "streamkeeper: ")));
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Sets the exit code for a command that was ended by a signal.
    pub(super) fn set_signal(&mut self, exit_code: u8) {
        self.signal_exit_code = Some(exit_code);
    }

    /// Writes the output so far if it is large, so that a long listing does not stay in memory.
    pub(super) fn flush_if_large(&mut self) -> Result<(), ToolError> {
        if self.out.len() + self.json.len() < BUFFER_BYTES {
            return Ok(());
        }
        self.flush().map_err(|error| ToolError::failed(error.to_string()))
    }

    fn flush(&mut self) -> std::io::Result<()> {
        stdout::print(std::mem::take(if self.has_rows { &mut self.json } else { &mut self.out }))
    }

    /// Writes the buffered output and returns the exit code.
    pub(super) fn finish(mut self) -> ExitCode {
        if self.has_rows {
            self.json += "\n]\n";
        } else if self.format == Format::Json && !self.has_failed {
            "[]\n".clone_into(&mut self.out);
        }
        if let Err(error) = self.flush() {
            self.stderr_error("Error: ", error);
            self.signal_exit_code = None;
        }
        if self.has_failed && self.style == Style::Native {
            self.err.insert_str(0, &self.changes);
        }
        // A failure to write to stderr cannot be reported.
        let _ = std::io::stderr().write_all(self.err.as_bytes());
        match self.signal_exit_code {
            Some(code) => ExitCode::from(code),
            None if self.has_failed => ExitCode::FAILURE,
            None => ExitCode::SUCCESS,
        }
    }
}
