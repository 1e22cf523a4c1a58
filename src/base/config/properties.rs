//! A parser for `.properties` files that behaves like `java.util.Properties`, and a lookup of the closest match for a
//! mistyped key.

use std::path::Path;

use super::ConfigError;
use super::text::{PROPERTIES_BYTES_MAX, check_decoded, properties_text, read_bounded, strip_bom};

/// A key-value pair and its source location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The key.
    pub key: String,
    /// The value as text.
    pub value: String,
    /// The source location, such as `server.properties, line 3`.
    pub place: String,
}

/// The setting of `key` that applies, which is the last one.
pub fn last_setting<'a>(settings: &'a [Setting], key: &str) -> Option<&'a Setting> {
    settings.iter().rfind(|setting| setting.key == key)
}

/// Reads and parses a properties file.
pub fn read_properties(path: impl AsRef<Path>) -> Result<Vec<Setting>, ConfigError> {
    let name = path.as_ref().display().to_string();
    let bytes = read_bounded(path, PROPERTIES_BYTES_MAX)
        .map_err(|error| ConfigError::new("", format!("cannot read {name}: {error}")))?;
    parse_properties(&name, &properties_text(&bytes))
}

/// Parses the contents of a properties file. `file` is the name to use in source locations.
///
/// A key ends at `=`, `:` or whitespace. A trailing `\` continues the line. `\t`, `\n`, `\r`, `\f` and `\uXXXX` are
/// escapes, and `\` before any other character yields that character. Lines that start with `#` or `!` are comments.
///
/// # Errors
/// [`ConfigError`] with the file and line number if `\u` is not followed by four hexadecimal digits, or if a line has
/// no key or could not be decoded.
pub fn parse_properties(file: &str, text: &str) -> Result<Vec<Setting>, ConfigError> {
    let mut settings = Vec::new();
    for (number, line) in logical_lines(strip_bom(text)) {
        let place = format!("{file}, line {number}");
        check_decoded(&line).map_err(|cause| ConfigError::new("", cause).at(&place))?;
        let (key, value) = split(&line);
        let (Some(key), Some(value)) = (unescape(key), unescape(value)) else {
            let message = "\\u must be followed by four hexadecimal digits, as in \\u00e9";
            return Err(ConfigError::new("", message).at(&place));
        };
        if key.is_empty() {
            return Err(ConfigError::new("", format!("a value without a key: '{}'", line.trim())).at(&place));
        }
        settings.push(Setting { key, value, place });
    }
    Ok(settings)
}

/// Reads text as the value of a property, but keeps the line breaks that no `\` precedes. Returns `None` for a
/// malformed `\u` escape.
pub fn parse_value(text: &str) -> Option<String> {
    let mut joined = String::new();
    let mut is_continuation = false;
    for line in text.split_inclusive('\n') {
        let line = if is_continuation { line.trim_start_matches(is_whitespace) } else { line };
        let continued = without_continuation(line.trim_end_matches(['\r', '\n']));
        joined.push_str(continued.unwrap_or(line));
        is_continuation = continued.is_some();
    }
    unescape(&joined)
}

/// The line without its last `\`, if that continues it on the next line.
fn without_continuation(line: &str) -> Option<&str> {
    let backslashes = line.bytes().rev().take_while(|byte| *byte == b'\\').count();
    line.strip_suffix('\\').filter(|_| backslashes % 2 == 1)
}

/// Joins continuation lines and drops comments and blank lines. Each result has the number of its first physical line.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let mut lines: Vec<(usize, String)> = Vec::new();
    let mut is_continuation = false;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    for (index, line) in text.split('\n').enumerate() {
        let line = line.trim_start_matches(is_whitespace);
        if !is_continuation && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        let continued = without_continuation(line);
        let kept = continued.unwrap_or(line);
        match lines.last_mut() {
            Some((_, previous)) if is_continuation => previous.push_str(kept),
            _ => lines.push((index + 1, kept.to_owned())),
        }
        is_continuation = continued.is_some();
    }
    lines.retain(|(_, line)| !line.is_empty());
    lines
}

fn is_whitespace(char: char) -> bool {
    matches!(char, ' ' | '\t' | '\x0c')
}

/// Splits a line at the first unescaped separator.
fn split(line: &str) -> (&str, &str) {
    let (key, rest) = line.split_at(key_length(line));
    let rest = rest.trim_start_matches(is_whitespace);
    let value = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (key, value.trim_start_matches(is_whitespace))
}

fn key_length(line: &str) -> usize {
    let mut is_escaped = false;
    for (at, char) in line.char_indices() {
        let is_separator = is_whitespace(char) || matches!(char, '=' | ':');
        if is_separator && !is_escaped {
            return at;
        }
        is_escaped = char == '\\' && !is_escaped;
    }
    line.len()
}

/// Resolves escapes. Returns `None` for a malformed `\u` escape.
fn unescape(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(mut char) = chars.next() {
        if char == '\\' {
            let Some(escaped) = chars.next() else { break };
            if escaped == 'u' {
                units.push(code_unit(&mut chars)?);
                continue;
            }
            char = match escaped {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                'f' => '\x0c',
                other => other,
            };
        }
        units.extend_from_slice(char.encode_utf16(&mut [0; 2]));
    }
    // Java keeps an unpaired surrogate, but a Rust string cannot.
    Some(String::from_utf16_lossy(&units))
}

/// Reads the four hexadecimal digits after `\u`.
fn code_unit(chars: &mut std::str::Chars<'_>) -> Option<u16> {
    let digits: String = chars.take(4).collect();
    if digits.len() != 4 || !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u16::from_str_radix(&digits, 16).ok()
}

/// The name in `candidates` with the smallest edit distance to `name`.
#[must_use]
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    // Truncate the name because the cost grows with its length. No known name is this long.
    let name = name.get(..name.floor_char_boundary(256))?;
    candidates.into_iter().min_by_key(|candidate| strsim::levenshtein(name, candidate))
}

/// The candidate that a user who wrote `name` may have meant: one that differs by a typing error, or else the shortest
/// one that contains `name`. Case is ignored. Returns `None` if no candidate is that close.
pub fn similar<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    most_similar(name, &mut candidates.into_iter())
}

/// Not generic, so that it is compiled once for all callers.
fn most_similar<'a>(name: &str, candidates: &mut dyn Iterator<Item = &'a str>) -> Option<&'a str> {
    const NAME_BYTES_MAX: usize = 256;
    const EDITS_MAX: usize = 4;
    const PART_CHARS_MIN: usize = 4;
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let name = name.to_lowercase();
    let char_count = name.chars().count();
    let edits_max = EDITS_MAX.min(char_count / 3);
    let close = candidates.filter_map(|candidate| {
        let lowercase = candidate.to_lowercase();
        let edits = strsim::osa_distance(&name, &lowercase);
        let is_part = char_count >= PART_CHARS_MIN && lowercase.contains(&name);
        (edits <= edits_max || is_part).then_some((edits, candidate))
    });
    close.min_by_key(|(edits, _)| *edits).map(|(_, candidate)| candidate)
}

/// The text to put after an unknown name in a message. It is empty if no candidate is [`similar`].
pub fn did_you_mean<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> String {
    let others = candidates.into_iter().filter(|candidate| *candidate != name);
    similar(name, others).map(|nearest| format!(" (did you mean {nearest}?)")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String)> {
        let settings = parse_properties("f", text).expect("valid properties");
        settings.into_iter().map(|setting| (setting.key, setting.value)).collect()
    }

    fn pair(key: &str, value: &str) -> Vec<(String, String)> {
        vec![(key.to_owned(), value.to_owned())]
    }

    #[test]
    fn a_key_ends_at_the_first_separator() {
        for line in ["a=b", "a = b", "a:b", "a : b", "a b", "  a\t b", "a\x0c=\tb"] {
            assert_eq!(pairs(line), pair("a", "b"), "{line}");
        }
        assert_eq!(pairs("listeners=PLAINTEXT://h:1"), pair("listeners", "PLAINTEXT://h:1"));
        assert_eq!(pairs("a==b"), pair("a", "=b"));
        assert_eq!(pairs("a"), pair("a", ""));
        assert_eq!(pairs("a="), pair("a", ""));
        assert_eq!(pairs(r"a\=b\ c=d"), pair("a=b c", "d"));
        assert_eq!(pairs("a=b  "), pair("a", "b  "), "Java keeps trailing whitespace");
    }

    #[test]
    fn byte_order_mark_is_stripped_from_the_first_key() {
        assert_eq!(pairs("\u{feff}num.partitions=3"), pair("num.partitions", "3"));
    }

    #[test]
    fn comments_and_blank_lines_are_skipped() {
        assert_eq!(pairs("# x=1\n! y=2\n\n   \n  # z=3\na=b # kept"), pair("a", "b # kept"));
    }

    #[test]
    fn trailing_backslash_continues_the_line() {
        assert_eq!(pairs("a=b,\\\n    c"), pair("a", "b,c"));
        assert_eq!(pairs("a=b\\\r\n# c"), pair("a", "b# c"), "a continuation line is never a comment");
        assert_eq!(pairs("a=b\\\\\nc=d").len(), 2, "an escaped backslash does not continue the line");
        assert_eq!(pairs("a=b\\"), pair("a", "b"));
        assert_eq!(pairs("a=b\\\n\nc=d").len(), 2, "a blank line ends the continuation");
    }

    #[test]
    fn escapes_are_resolved() {
        assert_eq!(pairs(r"a=\t\n\r\f\\\q\u00e9"), pair("a", "\t\n\r\x0c\\q\u{e9}"));
        assert_eq!(pairs(r"a=\ud83d\ude00"), pair("a", "\u{1f600}"), "a surrogate pair is one character");
    }

    #[test]
    fn parse_error_names_file_and_line() {
        let error = parse_properties("server.properties", "a=b\n\n# c\nd=\\u12g4").unwrap_err();
        assert!(error.to_string().starts_with("server.properties, line 4: "), "{error}");
        assert!(parse_properties("f", "a=\\u12").is_err());
        assert!(parse_properties("f", "a=\\u+123").is_err());
        assert_eq!(parse_properties("f", "\n= b").unwrap_err().to_string(), "f, line 2: a value without a key: '= b'");
    }

    #[test]
    fn continued_line_has_the_number_of_its_first_line() {
        let settings = parse_properties("f", "x=1\na=b\\\n c\nd=e").unwrap();
        let places: Vec<&str> = settings.iter().map(|setting| setting.place.as_str()).collect();
        assert_eq!(places, ["f, line 1", "f, line 2", "f, line 4"]);
    }

    proptest::proptest! {
        #![proptest_config(crate::seeded!(256))]

        /// Arbitrary input is either parsed or rejected, without a panic.
        #[test]
        fn arbitrary_text_does_not_panic(text in "[ \t\r\n\\\\u0a=:#!é\u{1f600}]{0,60}") {
            if let Ok(settings) = parse_properties("f", &text) {
                proptest::prop_assert!(settings.iter().all(|setting| !setting.key.is_empty()));
                let _ = crate::config::Config::from_sources(&settings, &[]);
            }
        }

        #[test]
        fn simple_pairs_round_trip(pairs in proptest::collection::vec(("[a-z.]{1,9}", "[a-z0-9,.]{0,9}"), 0..9)) {
            let lines: Vec<String> = pairs.iter().map(|(key, value)| format!("{key} = {value}\n")).collect();
            let text = lines.concat();
            proptest::prop_assert_eq!(super::tests::pairs(&text), pairs);
        }
    }

    #[test]
    fn similar_finds_only_close_names() {
        let known = ["Produce", "Fetch", "TxnOffsetCommit", "OffsetCommit", "b"];
        for (name, expected) in [
            ("Prodce", Some("Produce")),
            ("fecth", Some("Fetch")),
            ("B", Some("b")),
            ("Commit", Some("OffsetCommit")),
            ("Consume", None),
            ("set", None),
            ("a", None),
            ("", None),
        ] {
            assert_eq!(similar(name, known), expected, "{name}");
        }
    }

    #[test]
    fn nearest_finds_the_closest_key() {
        let known = ["num.partitions", "max.connections", "delete.topic.enable"];
        assert_eq!(nearest("num.partition", known), Some("num.partitions"));
    }
}
