//! The regular expressions of `pattern` and `patternProperties`.
//!
//! Schemas use the dialects of ECMAScript and Java. The `regex` crate matches in linear time and therefore has no
//! lookaround or backreferences. A pattern that it cannot compile is valid in a schema, but is not evaluated.

use std::collections::HashMap;

use parking_lot::Mutex;
use regex::{Regex, RegexBuilder};
use regex_syntax::ast::ErrorKind;
use regex_syntax::ast::parse::Parser;

use super::budget::Budget;

/// Longer patterns are not evaluated.
const PATTERN_BYTES_MAX: usize = 8 << 10;
/// The size limits with which a pattern is compiled, in turn. Most patterns fit the first limit, which is the cheapest.
const COMPILED_BYTES: [usize; 3] = [64 << 10, 512 << 10, 4 << 20];
/// The cache is emptied when the size limits of its patterns add up to more than this.
const CACHE_BYTES_MAX: usize = 8 << 20;

/// A cache of compiled patterns.
#[derive(Debug, Default)]
pub(super) struct Patterns(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    /// Each pattern's regex and the size limit that it fits in. `None` if the pattern cannot be compiled.
    compiled: HashMap<Box<str>, Option<(Regex, usize)>>,
    bytes: usize,
}

impl Patterns {
    /// Whether `pattern` matches somewhere in `text`, or `None` if it cannot be evaluated.
    pub(super) fn is_match(&self, pattern: &str, text: &str, budget: &mut Budget) -> Option<bool> {
        if !budget.spend_on(pattern) || pattern.len() > PATTERN_BYTES_MAX {
            return None;
        }
        let mut cache = self.0.lock();
        if !cache.compiled.contains_key(pattern) {
            if cache.bytes > CACHE_BYTES_MAX {
                *cache = Cache::default();
            }
            let compiled = compile(pattern, budget);
            // A pattern that this budget could not pay for must not be cached as unsupported.
            if budget.is_exceeded() {
                return None;
            }
            cache.bytes += compiled.as_ref().map_or(PATTERN_BYTES_MAX, |(_, bytes)| *bytes);
            cache.compiled.insert(pattern.into(), compiled);
        }
        let Some(Some((regex, bytes))) = cache.compiled.get(pattern) else { return None };
        // Each byte of text costs one step per 64 KiB of the compiled pattern.
        let steps = text.len().saturating_mul(bytes >> 16);
        if !budget.spend(steps) {
            return None;
        }
        Some(regex.is_match(text))
    }
}

fn compile(pattern: &str, budget: &mut Budget) -> Option<(Regex, usize)> {
    let pattern = translate(pattern);
    // Case folding of large Unicode classes is the slowest part of compiling.
    let ignores_case = |group: &str| group.chars().take_while(char::is_ascii_alphabetic).any(|flag| flag == 'i');
    let steps_per_byte = if pattern.split("(?").skip(1).any(ignores_case) { 200 } else { 10 };
    let steps = pattern.len() * steps_per_byte;
    for bytes in COMPILED_BYTES {
        if !budget.spend(steps + bytes / 64) {
            break;
        }
        match RegexBuilder::new(&pattern).size_limit(bytes).dfa_size_limit(bytes).nest_limit(30).build() {
            Ok(regex) => return Some((regex, bytes)),
            Err(regex::Error::CompiledTooBig(_)) => {}
            Err(_) => break,
        }
    }
    None
}

/// The syntax error in `pattern`, if it is an error in every dialect.
pub(super) fn syntax_error(pattern: &str) -> Option<String> {
    // In ECMAScript, `[]` and `[^]` are complete classes. The parser below would report them as unclosed.
    if pattern.len() > PATTERN_BYTES_MAX || pattern.contains("[]") || pattern.contains("[^]") {
        return None;
    }
    let error = Parser::new().parse(&translate(pattern)).err()?;
    match error.kind() {
        kind @ (ErrorKind::GroupUnclosed | ErrorKind::GroupUnopened | ErrorKind::ClassUnclosed) => {
            Some(kind.to_string())
        }
        _ => None,
    }
}

/// Rewrites the constructs that have another meaning in the `regex` crate.
fn translate(pattern: &str) -> String {
    let mut chars = pattern.chars();
    let mut out = String::new();
    let mut in_class = false;
    while let Some(char) = chars.next() {
        match char {
            '\\' => match chars.next() {
                Some('d') => out.push_str("[0-9]"),
                Some('D') => out.push_str("[^0-9]"),
                Some('w') => out.push_str("[0-9A-Za-z_]"),
                Some('W') => out.push_str("[^0-9A-Za-z_]"),
                Some('b') if !in_class => out.push_str(r"(?-u:\b)"),
                Some(char) if !char.is_ascii_alphanumeric() => out.push_str(&regex::escape(&char.to_string())),
                next => out.extend(std::iter::once('\\').chain(next)),
            },
            // A class such as `\d` cannot end a range.
            '-' if in_class && matches!(chars.as_str().as_bytes(), [b'\\', b'd' | b'D' | b'w' | b'W', ..]) => {
                out.push_str(r"\-");
            }
            '[' | '&' | '~' if in_class => out.extend(['\\', char]),
            '[' | ']' => {
                in_class = char == '[';
                out.push(char);
            }
            _ => out.push(char),
        }
    }
    out
}
