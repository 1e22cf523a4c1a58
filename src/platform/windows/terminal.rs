//! The console's input modes and size.

use std::io;

use winapi_util::HandleRef;
use winapi_util::console::{mode, screen_buffer_info, set_mode};

const ENABLE_PROCESSED_INPUT: u32 = 0x1;
const ENABLE_LINE_INPUT: u32 = 0x2;
const ENABLE_ECHO_INPUT: u32 = 0x4;
const ENABLE_VIRTUAL_TERMINAL_INPUT: u32 = 0x200;
const ENABLE_PROCESSED_OUTPUT: u32 = 0x1;
const ENABLE_VIRTUAL_TERMINAL_PROCESSING: u32 = 0x4;

pub(crate) struct InputMode {
    original: u32,
}

impl InputMode {
    pub(crate) fn keys() -> io::Result<Self> {
        Self::enter(ENABLE_VIRTUAL_TERMINAL_INPUT, ENABLE_PROCESSED_INPUT | ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT)
    }

    /// Ctrl-C ends the process, and the shell then restores echo. Ctrl-C cannot be disabled, because
    /// `ENABLE_PROCESSED_INPUT` is also needed for Backspace.
    pub(crate) fn hidden_lines() -> io::Result<Self> {
        Self::enter(ENABLE_PROCESSED_INPUT | ENABLE_LINE_INPUT, ENABLE_ECHO_INPUT)
    }

    fn enter(enabled: u32, disabled: u32) -> io::Result<Self> {
        let original = mode(HandleRef::stdin())?;
        set_mode(HandleRef::stdin(), (original | enabled) & !disabled)?;
        Ok(Self { original })
    }

    #[allow(clippy::unused_self, reason = "Unix uses it")]
    pub(crate) fn is_interrupted(&self, line: &[u8]) -> bool {
        line.is_empty()
    }
}

impl Drop for InputMode {
    fn drop(&mut self) {
        let _ = set_mode(HandleRef::stdin(), self.original);
    }
}

pub(crate) fn enable_escape_sequences() {
    for stream in [HandleRef::stdout(), HandleRef::stderr()] {
        // This fails for a stream that is not a console.
        let _ = mode(&stream).and_then(|original| {
            set_mode(&stream, original | ENABLE_PROCESSED_OUTPUT | ENABLE_VIRTUAL_TERMINAL_PROCESSING)
        });
    }
}

pub(crate) fn size() -> Option<(usize, usize)> {
    let window = screen_buffer_info(HandleRef::stdout()).ok()?.window_rect();
    let len = |first: i16, last: i16| usize::from(last.abs_diff(first)) + 1;
    Some((len(window.left, window.right), len(window.top, window.bottom)))
}
