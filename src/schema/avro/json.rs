//! JSON as Java's Avro library reads and writes it: with comments, and with Java's spelling of numbers.

use std::borrow::Cow;

use crate::Value;
use crate::value::string_length;

/// The bits of the NaNs that the string `"NaN"` stands for.
pub(super) const FLOAT_NAN: u32 = 0x7fc0_0000;
pub(super) const DOUBLE_NAN: u64 = 0x7ff8_0000_0000_0000;

/// Replaces `//` and `/* */` comments with spaces, so that error positions stay valid. As in Java, no comment may
/// follow the schema.
pub(super) fn without_comments(text: &str) -> Cow<'_, str> {
    if !text.contains('/') {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    let mut depth = 0_usize;
    while let Some(first) = rest.chars().next() {
        let comment_length = if rest.starts_with("//") {
            Some(rest.find(['\n', '\r']).unwrap_or(rest.len()))
        } else if let Some(comment) = rest.strip_prefix("/*") {
            let Some(length) = comment.find("*/") else { break };
            Some(length + "/**/".len())
        } else {
            None
        };
        let length = if first == '"' { string_length(rest) } else { comment_length.unwrap_or(first.len_utf8()) };
        let (token, after) = rest.split_at(length);
        rest = after;
        if comment_length.is_some() {
            out.extend(token.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
            continue;
        }
        out.push_str(token);
        match first {
            '[' | '{' => depth += 1,
            ']' | '}' if depth > 1 => depth -= 1,
            // The schema ends here.
            ']' | '}' => break,
            '"' if depth == 0 => break,
            _ => {}
        }
    }
    Cow::Owned(out + rest)
}

/// A copy in which all numbers have Java's spelling.
pub(super) fn with_java_numbers(value: &Value) -> Value {
    match value {
        Value::Number(text) if text == "-0" => Value::Number("0".to_owned()),
        Value::Number(text) if text.contains(['.', 'e', 'E']) => {
            text.parse().map_or_else(|_| value.clone(), java_double)
        }
        Value::Array(items) => Value::Array(items.iter().map(with_java_numbers).collect()),
        Value::Object(members) => {
            Value::Object(members.iter().map(|(key, value)| (key.clone(), with_java_numbers(value))).collect())
        }
        _ => value.clone(),
    }
}

/// Parses a decimal number like Java's `Double.parseDouble`.
pub(super) fn parse_java_double(text: &str) -> Option<Value> {
    let text = text.trim_matches(|c| c <= ' ');
    let unsigned = text.trim_start_matches(['+', '-']);
    // Rust also parses words such as `inf`, which Java rejects.
    if unsigned.starts_with(char::is_alphabetic) && !matches!(unsigned, "NaN" | "Infinity") {
        return None;
    }
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    number.parse().ok().map(java_double)
}

/// Prints like `Double.toString` of Java 19 and later. Values that are not finite become strings.
fn java_double(number: f64) -> Value {
    if let Some(name) = non_finite_name(number) {
        return Value::String(name.to_owned());
    }
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) {
        return Value::Number(format!("{number:?}"));
    }
    let shortest = format!("{number:E}");
    Value::Number(if shortest.contains('.') { shortest } else { format!("{number:.1E}") })
}

pub(super) fn non_finite_name(number: f64) -> Option<&'static str> {
    if number.is_finite() {
        None
    } else if number.is_nan() {
        Some("NaN")
    } else {
        Some(if number > 0.0 { "Infinity" } else { "-Infinity" })
    }
}
