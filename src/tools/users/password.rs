//! Reads a password from a file, a pipe or a terminal. No error quotes the input.

use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};

use streamkeeper_base::config::unicode_text;
use streamkeeper_base::types::printable::printable;
use streamkeeper_platform::terminal::InputMode;

use crate::ToolError;

/// The maximum size of the input.
const INPUT_BYTES_MAX: u16 = 4096;

/// Reads the password from `file`, or else from stdin.
pub(super) fn read(file: Option<&str>, user: &str) -> Result<String, ToolError> {
    let password = match file {
        Some(path) => File::open(path).and_then(read_line),
        None if io::stdin().is_terminal() => prompt_twice(user),
        None => read_line(io::stdin()),
    };
    let source = file.unwrap_or("stdin");
    password.map_err(|error| ToolError::failed(format!("Cannot read the password from {source}: {error}")))
}

/// Reads input that consists of one line. Spaces are part of the password, but line endings are not.
fn read_line(input: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.take(u64::from(INPUT_BYTES_MAX) + 1).read_to_end(&mut bytes)?;
    if bytes.len() > usize::from(INPUT_BYTES_MAX) {
        return Err(io::Error::other(format!("it is longer than {INPUT_BYTES_MAX} bytes")));
    }
    let text =
        unicode_text(&bytes).map_err(|_| io::Error::other("it is not UTF-8, or UTF-16 with a byte order mark"))?;
    match text.trim_end_matches(['\r', '\n']) {
        "" => Err(io::Error::other("it is empty")),
        line if line.contains(char::is_control) => Err(io::Error::other("it has several lines or a control character")),
        line => Ok(line.to_owned()),
    }
}

/// Asks for the password and its confirmation, with echo turned off.
fn prompt_twice(user: &str) -> io::Result<String> {
    let mode = InputMode::hidden_lines()?;
    let first = prompt(&format!("Password for {}: ", printable(user)), &mode)?;
    let second = prompt("Repeat the password: ", &mode)?;
    if first == second { Ok(first) } else { Err(io::Error::other("the two entries differ")) }
}

fn prompt(text: &str, mode: &InputMode) -> io::Result<String> {
    write!(io::stderr(), "{text}")?;
    let mut line = vec![0; usize::from(INPUT_BYTES_MAX)];
    let count = io::stdin().read(&mut line)?;
    line.truncate(count);
    writeln!(io::stderr())?;
    if mode.is_interrupted(&line) {
        return Err(io::Error::other("interrupted"));
    }
    read_line(line.as_slice())
}
