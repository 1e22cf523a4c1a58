//! Limits the error messages in a response, so that a small request cannot produce a huge response.

use super::StrBytes;

/// Maximum total size of the error messages in one response. Once it is reached, further items get only an error code.
const TOTAL_BYTES_MAX: usize = 64 * 1024;

/// Maximum length of one message. Longer ones are truncated, so that a rejected multi-megabyte value is not echoed in
/// full.
const MESSAGE_CHARS_MAX: usize = 1_000;

/// Tracks the size of the error messages in one response, which may have very many items.
#[derive(Debug)]
pub struct ErrorMessages {
    bytes_left: usize,
}

impl ErrorMessages {
    pub fn new() -> Self {
        Self { bytes_left: TOTAL_BYTES_MAX }
    }

    /// Builds and truncates a message, or returns `None` if the response's message budget is used up.
    pub fn add(&mut self, text: impl FnOnce() -> String) -> Option<StrBytes> {
        if self.bytes_left == 0 {
            return None;
        }
        let text = shortened(text());
        self.bytes_left = self.bytes_left.saturating_sub(text.len().max(1));
        Some(text.into())
    }
}

/// Truncates a long message and appends an ellipsis.
pub fn shortened(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(MESSAGE_CHARS_MAX) {
        text.truncate(end);
        text.push('…');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_message_is_truncated_at_a_char_boundary() {
        assert_eq!(shortened("é".repeat(5_000)).chars().count(), MESSAGE_CHARS_MAX + 1);
        assert_eq!(shortened("short".to_owned()), "short");
    }

    #[test]
    fn total_message_size_is_limited() {
        let mut messages = ErrorMessages::new();
        let added = (0..100_000).filter_map(|_| messages.add(|| "x".repeat(100_000)));
        let bytes: usize = added.map(|text| text.len()).sum();
        assert!((TOTAL_BYTES_MAX..TOTAL_BYTES_MAX + 2_000).contains(&bytes), "{bytes}");
    }
}
