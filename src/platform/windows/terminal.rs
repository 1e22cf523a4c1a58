//! Turns off the console's echo while a password is typed.

use std::io;

use winapi_util::HandleRef;
use winapi_util::console::{mode, set_mode};

const ENABLE_PROCESSED_INPUT: u32 = 0x1;
const ENABLE_LINE_INPUT: u32 = 0x2;
const ENABLE_ECHO_INPUT: u32 = 0x4;

pub struct InputMode {
    original: u32,
}

impl InputMode {
    /// Ctrl-C ends the process, and the shell then restores echo. Ctrl-C cannot be disabled, because
    /// `ENABLE_PROCESSED_INPUT` is also needed for Backspace.
    pub fn hidden_lines() -> io::Result<Self> {
        let original = mode(HandleRef::stdin())?;
        set_mode(HandleRef::stdin(), (original | ENABLE_PROCESSED_INPUT | ENABLE_LINE_INPUT) & !ENABLE_ECHO_INPUT)?;
        Ok(Self { original })
    }

    #[allow(clippy::unused_self, reason = "Unix uses it")]
    pub fn is_interrupted(&self, line: &[u8]) -> bool {
        line.is_empty()
    }
}

impl Drop for InputMode {
    fn drop(&mut self) {
        let _ = set_mode(HandleRef::stdin(), self.original);
    }
}
