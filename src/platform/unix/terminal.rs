//! Turns off the terminal's echo while a password is typed.

use std::io;

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};

/// Changes how stdin reads from the terminal, until it is dropped.
pub struct InputMode {
    original: Termios,
}

impl InputMode {
    /// Each read returns one line, without echo. Ctrl-C ends the line instead of the process, so that echo is always
    /// restored.
    pub fn hidden_lines() -> io::Result<Self> {
        let original = tcgetattr(io::stdin())?;
        let mut modes = original.clone();
        modes.local_modes -= LocalModes::ECHO | LocalModes::ISIG;
        modes.local_modes |= LocalModes::ICANON;
        modes.special_codes[SpecialCodeIndex::VEOL] = modes.special_codes[SpecialCodeIndex::VINTR];
        tcsetattr(io::stdin(), OptionalActions::Flush, &modes)?;
        Ok(Self { original })
    }

    /// Whether Ctrl-C ended this line.
    pub fn is_interrupted(&self, line: &[u8]) -> bool {
        line.last() == Some(&self.original.special_codes[SpecialCodeIndex::VINTR])
    }
}

impl Drop for InputMode {
    fn drop(&mut self) {
        // A closed terminal needs no restoring.
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.original);
    }
}
