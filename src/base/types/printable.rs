//! Escapes text from clients before it is printed, so that it cannot control a terminal or forge a line.

use std::borrow::Cow;
use std::fmt::Write;
use std::ops::Range;

use super::Offset;

/// Maximum length of an error message or log line that the CLI prints. A longer one, such as an error that quotes a
/// large input, is abbreviated.
pub const MESSAGE_BYTES_MAX: usize = 4096;
/// Maximum length of the input that an error quotes.
pub const EXCERPT_BYTES_MAX: usize = 200;

/// Omits the middle of a text that is longer than `bytes_max`.
pub fn abbreviated(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    let bytes_per_end = bytes_max.min(MESSAGE_BYTES_MAX / 4) / 3;
    let (head, rest) = text.split_at(text.floor_char_boundary(bytes_per_end));
    let (omitted, tail) = rest.split_at(rest.floor_char_boundary(rest.len() - bytes_per_end));
    format!("{head}[{} bytes omitted]{tail}", omitted.len()).into()
}

/// Abbreviates a name from a client, and puts it in quotes with its special characters escaped.
pub fn quoted(name: &str) -> String {
    format!("{:?}", abbreviated(name, EXCERPT_BYTES_MAX))
}

/// Control characters, Unicode line separators and bidirectional overrides.
fn needs_escape(char: char) -> bool {
    char.is_control() || matches!(char, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape_except(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for char in text.chars() {
        if needs_escape(char) && !kept.contains(&char) {
            escaped.extend(char.escape_default());
        } else {
            escaped.push(char);
        }
    }
    escaped
}

/// Escapes text for use within one line.
pub fn printable(text: &str) -> String {
    escape_except(text, &[])
}

/// Escapes multi-line text, keeping newlines and tabs.
pub fn printable_lines(text: &str) -> String {
    escape_except(text, &['\n', '\t'])
}

/// Escapes the unsafe characters that JSON allows unescaped in strings. The document's value does not change.
pub fn printable_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for char in json.chars() {
        if char > '~' && needs_escape(char) {
            // Writing to a string cannot fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(char));
        } else {
            escaped.push(char);
        }
    }
    escaped
}

/// Formats ranges of offsets as in "3, 7 to 9".
pub fn format_offsets(ranges: &[Range<Offset>]) -> String {
    let texts = ranges.iter().map(|range| {
        let last = range.end.0 - 1;
        if last == range.start.0 { last.to_string() } else { format!("{} to {last}", range.start) }
    });
    texts.collect::<Vec<_>>().join(", ")
}

/// Formats a count with its noun: `1 task`, `2 tasks`.
pub fn pluralize(count: impl std::fmt::Display, noun: &str) -> String {
    let text = format!("{count} {noun}");
    if text.starts_with("1 ") { text } else { text + "s" }
}

/// Quotes a word for a POSIX shell, if necessary.
pub fn shell_quoted(word: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "._-:/=".contains(char);
    // In zsh, a leading `=` expands to the path of a command.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "é\x1b[2J\u{9b}\x7f\u{202e}\r\n\t";

    #[test]
    fn abbreviation_keeps_both_ends() {
        assert_eq!(abbreviated("'ééé'", 8), "'ééé'");
        assert_eq!(abbreviated("'éééééé' is bad", 12), "'é[14 bytes omitted] bad");
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(printable(HOSTILE), r"é\u{1b}[2J\u{9b}\u{7f}\u{202e}\r\n\t");
        assert_eq!(printable_lines(HOSTILE), "é\\u{1b}[2J\\u{9b}\\u{7f}\\u{202e}\\r\n\t");
    }

    #[test]
    fn escaped_json_keeps_its_value() {
        let json = printable_json(&serde_json::to_string(HOSTILE).unwrap());
        assert!(!json.chars().any(needs_escape), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), HOSTILE);
    }
}
