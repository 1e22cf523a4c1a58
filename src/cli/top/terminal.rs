//! A terminal that is ours for a while: keys come at once, and afterwards it is as before.

use std::io::{self, Read};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::sync::mpsc;

use crate::cli::print;

/// The other screen, no cursor, no wrapping of lines; and back.
const ENTER: &str = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE: &str = "\x1b[?7h\x1b[?25h\x1b[?1049l";

/// What a key asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Key {
    Move(isize),
    Open,
    Back,
    Sort,
    Quit,
}

/// Given back when dropped.
pub(super) struct Terminal {
    before: Termios,
}

impl Terminal {
    pub(super) fn take() -> io::Result<Self> {
        let terminal = Self { before: tcgetattr(io::stdin())? };
        let mut modes = terminal.before.clone();
        modes.local_modes -= LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG;
        modes.special_codes[SpecialCodeIndex::VMIN] = 1;
        tcsetattr(io::stdin(), OptionalActions::Now, &modes)?;
        print(ENTER)?;
        Ok(terminal)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // If it is gone, there is nothing to give back.
        let _ = print(LEAVE);
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

/// Columns and lines.
pub(super) fn size() -> (usize, usize) {
    let size = tcgetwinsize(io::stdout()).ok().filter(|size| size.ws_col > 0 && size.ws_row > 0);
    size.map_or((80, 24), |size| (size.ws_col.into(), size.ws_row.into()))
}

/// Sends keys until there are no more. Blocks.
pub(super) fn read_keys(to: &mpsc::Sender<Key>) {
    let mut bytes = [0; 256];
    while let Ok(count @ 1..) = io::stdin().read(&mut bytes) {
        if keys(bytes.get(..count).unwrap_or_default()).into_iter().any(|key| to.blocking_send(key).is_err()) {
            return;
        }
    }
}

fn keys(mut bytes: &[u8]) -> Vec<Key> {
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
            // Also Ctrl-C and Ctrl-D.
            [b'q' | 3 | 4, rest @ ..] => (Some(Key::Quit), rest),
            [_, rest @ ..] => (None, rest),
        };
        keys.extend(key);
        bytes = rest;
    }
}
