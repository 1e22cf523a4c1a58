//! Terminal handling for `top`: unbuffered key input and the alternate screen.

use std::io;

use crossterm::event::{self, KeyCode, KeyEvent, KeyModifiers};
use crossterm::terminal::{self, DisableLineWrap, EnableLineWrap, EnterAlternateScreen, LeaveAlternateScreen};
use crossterm::{cursor, execute};
use tokio::sync::mpsc;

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
pub(super) struct Terminal(());

impl Terminal {
    /// Enters raw mode, in which Ctrl-C is a key and a line must end with `\r\n`.
    pub(super) fn enter() -> io::Result<Self> {
        terminal::enable_raw_mode()?;
        let guard = Self(());
        execute!(io::stdout(), EnterAlternateScreen, cursor::Hide, DisableLineWrap)?;
        Ok(guard)
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // Errors are ignored: a closed terminal needs no restoring.
        let _ = execute!(io::stdout(), EnableLineWrap, cursor::Show, LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

/// Returns the terminal's size as (columns, rows).
pub(super) fn size() -> (usize, usize) {
    let (columns, rows) = terminal::size().ok().filter(|(columns, rows)| *columns > 0 && *rows > 0).unwrap_or((80, 24));
    (columns.into(), rows.into())
}

/// Reads keys from the terminal and sends them to `sender`. Blocks until reading fails or the channel is closed.
pub(super) fn read_keys(sender: &mpsc::Sender<Key>) {
    while let Ok(event) = event::read() {
        if let Some(key) = event.as_key_press_event().and_then(binding)
            && sender.blocking_send(key).is_err()
        {
            return;
        }
    }
}

fn binding(event: KeyEvent) -> Option<Key> {
    let has_control = event.modifiers.contains(KeyModifiers::CONTROL);
    match (event.code, has_control) {
        (KeyCode::Up | KeyCode::Char('k'), false) => Some(Key::Move(-1)),
        (KeyCode::Down | KeyCode::Char('j'), false) => Some(Key::Move(1)),
        (KeyCode::PageUp, _) => Some(Key::Move(-20)),
        (KeyCode::PageDown, _) => Some(Key::Move(20)),
        // A line feed arrives as Ctrl-J.
        (KeyCode::Right | KeyCode::Enter, _) | (KeyCode::Char('j'), true) => Some(Key::Open),
        (KeyCode::Left | KeyCode::Backspace | KeyCode::Esc, _) => Some(Key::Back),
        (KeyCode::Char('s'), false) => Some(Key::Sort),
        (KeyCode::Char('q'), false) | (KeyCode::Char('c' | 'd'), true) => Some(Key::Quit),
        _ => None,
    }
}
