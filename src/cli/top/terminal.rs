//! Terminal handling for `top`: unbuffered key input and the alternate screen.

use std::io::{self, Read};

use tokio::sync::mpsc;

use crate::cli::print;
use crate::platform::terminal::{self, InputMode};

/// `ENTER` switches to the alternate screen, hides the cursor and disables line wrapping. `LEAVE` reverts that.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// The action bound to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Move(isize),
    Open,
    Back,
    Sort,
    Quit,
}

/// A guard that restores the terminal when dropped.
pub(super) struct Terminal {
    _input: InputMode,
}

impl Terminal {
    pub(super) fn enter() -> io::Result<Self> {
        let terminal = Self { _input: InputMode::keys()? };
        terminal::enable_escape_sequences();
        print(ENTER)?;
        Ok(terminal)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // Errors are ignored: a closed terminal needs no restoring.
        let _ = print(LEAVE);
    }
}

/// Returns the terminal's size as (columns, rows).
pub(super) fn size() -> (usize, usize) {
    terminal::size().filter(|(columns, rows)| *columns > 0 && *rows > 0).unwrap_or((80, 24))
}

/// Reads keys from stdin and sends them to `sender`. Blocks until stdin or the channel is closed.
pub(super) fn read_keys(sender: &mpsc::Sender<Key>) {
    let mut bytes = [0; 256];
    while let Ok(count @ 1..) = io::stdin().read(&mut bytes) {
        for key in parse_keys(bytes.get(..count).unwrap_or_default()) {
            if sender.blocking_send(key).is_err() {
                return;
            }
        }
    }
}

fn parse_keys(mut bytes: &[u8]) -> Vec<Key> {
    let mut keys = Vec::new();
    loop {
        let (key, rest) = match bytes {
            [] => return keys,
            [0x1b, b'[' | b'O', b'A', rest @ ..] | [b'k', rest @ ..] => (Some(Key::Move(-1)), rest),
            [0x1b, b'[' | b'O', b'B', rest @ ..] | [b'j', rest @ ..] => (Some(Key::Move(1)), rest),
            [0x1b, b'[', b'5', b'~', rest @ ..] => (Some(Key::Move(-20)), rest),
            [0x1b, b'[', b'6', b'~', rest @ ..] => (Some(Key::Move(20)), rest),
            [0x1b, b'[' | b'O', b'C', rest @ ..] | [b'\n' | b'\r', rest @ ..] => (Some(Key::Open), rest),
            [0x1b, b'[' | b'O', b'D', rest @ ..] | [0x7f, rest @ ..] => (Some(Key::Back), rest),
            [0x1b] => (Some(Key::Back), [].as_slice()),
            [b's', rest @ ..] => (Some(Key::Sort), rest),
            // Bytes 3 and 4 are Ctrl-C and Ctrl-D.
            [b'q' | 3 | 4, rest @ ..] => (Some(Key::Quit), rest),
            [_, rest @ ..] => (None, rest),
        };
        keys.extend(key);
        bytes = rest;
    }
}
