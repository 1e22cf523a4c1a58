//! The terminal's input modes and size.

use std::io;

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcgetwinsize, tcsetattr};

/// Changes how stdin reads from the terminal, until it is dropped.
pub(crate) struct InputMode {
    original: Termios,
}

impl InputMode {
    /// Each key is read at once and without echo, including Ctrl-C. Special keys are escape sequences.
    pub(crate) fn keys() -> io::Result<Self> {
        Self::enter(OptionalActions::Now, |modes| {
            modes.local_modes -= LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG;
            modes.special_codes[SpecialCodeIndex::VMIN] = 1;
        })
    }

    /// Each read returns one line, without echo. Ctrl-C ends the line instead of the process, so that echo is always
    /// restored.
    pub(crate) fn hidden_lines() -> io::Result<Self> {
        Self::enter(OptionalActions::Flush, |modes| {
            modes.local_modes -= LocalModes::ECHO | LocalModes::ISIG;
            modes.local_modes |= LocalModes::ICANON;
            modes.special_codes[SpecialCodeIndex::VEOL] = modes.special_codes[SpecialCodeIndex::VINTR];
        })
    }

    fn enter(when: OptionalActions, change: impl FnOnce(&mut Termios)) -> io::Result<Self> {
        let original = tcgetattr(io::stdin())?;
        let mut modes = original.clone();
        change(&mut modes);
        tcsetattr(io::stdin(), when, &modes)?;
        Ok(Self { original })
    }

    /// Whether Ctrl-C ended this line.
    pub(crate) fn is_interrupted(&self, line: &[u8]) -> bool {
        line.last() == Some(&self.original.special_codes[SpecialCodeIndex::VINTR])
    }
}

impl Drop for InputMode {
    fn drop(&mut self) {
        // A closed terminal needs no restoring.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.original);
    }
}

/// Makes the terminal interpret escape sequences in stdout and stderr. Unix terminals always do.
pub(crate) fn enable_escape_sequences() {}

/// The columns and rows of the terminal on stdout.
pub(crate) fn size() -> Option<(usize, usize)> {
    tcgetwinsize(io::stdout()).ok().map(|size| (size.ws_col.into(), size.ws_row.into()))
}
