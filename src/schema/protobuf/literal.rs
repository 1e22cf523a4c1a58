//! Prints the values of options and defaults: strings, numbers, and messages in Protobuf's text format.

use std::fmt::Write;
use std::iter::Peekable;
use std::str::Bytes;

use prost_reflect::prost_types::UninterpretedOption;

use super::{Result, fail, parse};

/// Maximum nesting depth of an option's value. It also bounds the recursion of the text format parser.
pub(super) const OPTION_DEPTH_MAX: usize = 32;

/// The inside of a string literal for `bytes`. Uses octal escapes, because `protoc` reads hex digits without limit.
pub(super) fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    let octal = |text: &mut String, byte: u32| write!(text, "\\{byte:03o}").expect("writing to a string cannot fail");
    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' | '\\' | '\n' | '\r' | '\t' => text.extend(c.escape_default()),
                _ if c.is_ascii_control() => octal(&mut text, c.into()),
                _ => text.push(c),
            }
        }
        chunk.invalid().iter().for_each(|&byte| octal(&mut text, byte.into()));
    }
    text
}

pub(super) fn quote(bytes: &[u8]) -> String {
    format!("\"{}\"", escape(bytes))
}

/// The bytes that text with C escapes stands for.
pub(super) fn unescape(text: &str) -> Vec<u8> {
    let mut input = text.bytes().peekable();
    let mut bytes = Vec::new();
    while let Some(byte) = input.next() {
        if byte != b'\\' {
            bytes.push(byte);
            continue;
        }
        // A backslash at the end stands for itself.
        let kind = input.next().unwrap_or(byte);
        bytes.push(match kind {
            b'0'..=b'7' => escaped_number(&mut input, 8, u32::from(kind - b'0')),
            b'x' | b'X' => escaped_number(&mut input, 16, 0),
            b'a' => 7,
            b'b' => 8,
            b't' => b'\t',
            b'n' => b'\n',
            b'v' => 11,
            b'f' => 12,
            b'r' => b'\r',
            other => other,
        });
    }
    bytes
}

/// Appends up to two digits from `input` to `value`.
fn escaped_number(input: &mut Peekable<Bytes<'_>>, radix: u32, mut value: u32) -> u8 {
    for _ in 0..2 {
        let Some(digit) = input.peek().and_then(|byte| char::from(*byte).to_digit(radix)) else { break };
        input.next();
        value = value * radix + digit;
    }
    u8::try_from(value).unwrap_or(u8::MAX)
}

pub(super) fn float(value: f64) -> String {
    // The parser accepts `-inf` only as a field's default, so write a number that overflows to it.
    if value == f64::NEG_INFINITY { "-1e999".to_owned() } else { format!("{value:?}").to_lowercase() }
}

pub(super) fn option_name(option: &UninterpretedOption) -> String {
    let parts = option.name.iter();
    let parts =
        parts.map(|part| if part.is_extension { format!("({})", part.name_part) } else { part.name_part.clone() });
    parts.collect::<Vec<_>>().join(".")
}

/// The value of an option. A message takes several lines.
pub(super) fn option_value(option: &UninterpretedOption) -> Result<String> {
    if let Some(aggregate) = &option.aggregate_value {
        // The parser separates the tokens of an aggregate with spaces.
        let braced = format!("{{ {aggregate} }}");
        let mut formatter = Formatter { tokens: words(&braced).into_iter().peekable(), text: String::new() };
        return match formatter.value(0) {
            Some(()) if formatter.tokens.peek().is_none() => Ok(formatter.text),
            _ => fail(format!(
                "the value of option {} is malformed or nested more than {OPTION_DEPTH_MAX} levels deep",
                option_name(option)
            )),
        };
    }
    let value = (option.identifier_value.clone())
        .or_else(|| option.string_value.as_deref().map(quote))
        .or_else(|| option.positive_int_value.map(|value| value.to_string()))
        .or_else(|| option.negative_int_value.map(|value| value.to_string()))
        .or_else(|| option.double_value.map(float));
    match value {
        Some(text) => Ok(text),
        None => fail(format!("option {} has no value", option_name(option))),
    }
}

/// Splits text at the spaces that are outside string literals.
fn words(text: &str) -> Vec<&str> {
    let spaces = parse::tokens(text).filter(|&(_, token)| token == " ").map(|(offset, _)| offset);
    let mut words = Vec::new();
    let mut start = 0;
    for end in spaces.chain([text.len()]) {
        if start < end {
            words.extend(text.get(start..end));
        }
        start = end + 1;
    }
    words
}

/// Lays out a value in the text format with one field or item per line. Its methods return `None` for malformed input.
struct Formatter<'a> {
    tokens: Peekable<std::vec::IntoIter<&'a str>>,
    text: String,
}

impl Formatter<'_> {
    fn value(&mut self, depth: usize) -> Option<()> {
        match self.tokens.next()? {
            "{" => self.block("}", depth)?,
            "<" => self.block(">", depth)?,
            "[" => self.block("]", depth)?,
            "-" => {
                self.text.push('-');
                self.word()?;
            }
            first if first.starts_with('"') => {
                let rest = std::iter::from_fn(|| self.tokens.next_if(|token| token.starts_with('"')));
                let parts =
                    [first].into_iter().chain(rest).filter_map(|part| part.strip_prefix('"')?.strip_suffix('"'));
                self.text.push_str(&quote(&parts.flat_map(unescape).collect::<Vec<_>>()));
            }
            word if is_word(word) => self.text.push_str(word),
            _ => return None,
        }
        Some(())
    }

    fn word(&mut self) -> Option<()> {
        let word = self.tokens.next_if(|word| is_word(word))?;
        self.text.push_str(word);
        Some(())
    }

    fn block(&mut self, closing: &str, depth: usize) -> Option<()> {
        if depth == OPTION_DEPTH_MAX {
            return None;
        }
        let is_list = closing == "]";
        self.text.push(if is_list { '[' } else { '{' });
        let mut is_empty = true;
        while self.tokens.next_if_eq(&closing).is_none() {
            self.text.push_str(if is_empty { "\n" } else { ",\n" });
            self.text.push_str(&"  ".repeat(depth + 1));
            is_empty = false;
            if !is_list {
                self.field_name()?;
            }
            self.value(depth + 1)?;
            self.tokens.next_if(|&token| token == "," || token == ";");
        }
        if !is_empty {
            self.text.push('\n');
            self.text.push_str(&"  ".repeat(depth));
        }
        self.text.push(if is_list { ']' } else { '}' });
        Some(())
    }

    fn field_name(&mut self) -> Option<()> {
        if self.tokens.next_if_eq(&"[").is_some() {
            self.text.push('[');
            self.word()?;
            while let Some(separator) = self.tokens.next_if(|&token| token == "." || token == "/") {
                self.text.push_str(separator);
                self.word()?;
            }
            self.tokens.next_if_eq(&"]")?;
            self.text.push(']');
        } else {
            self.word()?;
        }
        self.tokens.next_if_eq(&":");
        self.text.push_str(": ");
        Some(())
    }
}

fn is_word(token: &str) -> bool {
    token.trim_start_matches('-').starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_')
}
