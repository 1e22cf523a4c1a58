//! Reads one file, without its imports, from `.proto` text or a base64 descriptor.

use base64::prelude::BASE64_STANDARD_NO_PAD;
use base64::{DecodeError, Engine};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use protox::file::File;

use super::{NAME_BYTES_MAX, Result, SchemaError, fail};

/// Maximum number of ranges in an `extensions` statement with options, which the parser copies for each range.
const RANGES_WITH_OPTIONS_MAX: usize = 16;
const NO_EDITIONS: &str =
    "editions are supported only in a base64 FileDescriptorProto; send that, or use syntax \"proto2\" or \"proto3\"";

/// A file whose imports are not loaded yet.
pub(super) struct Input {
    pub(super) file: FileDescriptorProto,
    /// The bytes of a descriptor. They have the custom options, which `file` lacks.
    pub(super) encoded: Option<Vec<u8>>,
}

pub(super) fn input(schema: &str) -> Result<Input> {
    let schema = schema.trim_end();
    if schema.is_empty() {
        return fail("the schema is empty");
    }
    let invalid = |error: &dyn std::fmt::Display| {
        SchemaError(format!("the schema is neither .proto text nor a base64 FileDescriptorProto: {error}"))
    };
    let Some(encoded) = base64(schema) else { return Ok(Input { file: text(schema)?, encoded: None }) };
    let encoded = encoded.map_err(|error| invalid(&error))?;
    let file = FileDescriptorProto::decode(encoded.as_slice()).map_err(|error| invalid(&error))?;
    Ok(Input { file: FileDescriptorProto { source_code_info: None, ..file }, encoded: Some(encoded) })
}

/// Decodes a schema that has only the characters of base64.
pub(super) fn base64(schema: &str) -> Option<std::result::Result<Vec<u8>, DecodeError>> {
    let is_base64 = schema.trim().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=\r\n".contains(&byte));
    if !is_base64 {
        return None;
    }
    let digits: String = schema.trim_end().trim_end_matches('=').split_whitespace().collect();
    Some(BASE64_STANDARD_NO_PAD.decode(digits))
}

/// Whether `text` consists of complete statements and blocks, the first of which starts with a keyword.
pub(crate) fn is_well_formed(text: &str) -> bool {
    const KEYWORDS: [&str; 9] =
        ["syntax", "edition", "package", "import", "option", "message", "enum", "extend", "service"];
    let is_blank = |token: &str| token.trim().is_empty() || token.starts_with("//") || token.starts_with("/*");
    let significant = || tokens(text).map(|(_, token)| token).filter(|token| !is_blank(token));
    let count = |wanted| significant().filter(|token| *token == wanted).count();
    let starts_with_keyword = significant().next().is_some_and(|first| KEYWORDS.contains(&first));
    let ends_with_statement = matches!(significant().last(), Some(";" | "}"));
    starts_with_keyword && ends_with_statement && count("{") == count("}")
}

/// Parses `.proto` text. The parser limits the nesting of messages to 31 levels, like `protoc`.
pub(super) fn text(text: &str) -> Result<FileDescriptorProto> {
    let text = blank_comments(text)?;
    check_tokens(&text)?;
    let text = spell_out_ranges(&text);
    File::from_source("", &text).map(Into::into).map_err(|error| {
        // Only the debug format, "FILE:LINE:COLUMN: MESSAGE", has the position.
        let debug = format!("{error:?}");
        let mut numbers = debug.split(':').skip(1).map(str::parse::<usize>);
        match (numbers.next(), numbers.next()) {
            (Some(Ok(line)), Some(Ok(column))) => at(line, column, &error.to_string()),
            _ => at_offset(&text, text.len(), &error.to_string()),
        }
    })
}

/// An error at a position that counts from 1.
pub(super) fn at(line: usize, column: usize, message: &str) -> SchemaError {
    SchemaError(format!("line {line}, column {column}: {message}"))
}

fn at_offset(text: &str, offset: usize, message: &str) -> SchemaError {
    let before = text.get(..offset).unwrap_or(text);
    let line = before.split('\n').count();
    let last_line = before.rsplit('\n').next().unwrap_or(before);
    at(line, last_line.len() + 1, message)
}

/// The length of the string literal, comment, word or single character at the start of `text`.
fn token_length(text: &str) -> usize {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let end = match text.chars().next() {
        Some(quote @ ('"' | '\'')) => string_literal_length(text, quote),
        _ if text.starts_with("//") || text.starts_with('#') => text.find('\n'),
        _ if text.starts_with("/*") => text.get(2..).and_then(|rest| rest.find("*/")).map(|index| index + 4),
        Some(first) if is_word(first) => text.find(|c| !is_word(c)),
        first => first.map(char::len_utf8),
    };
    end.unwrap_or(text.len())
}

/// A string literal ends with its closing quote or with its line. Returns `None` if it has neither.
fn string_literal_length(text: &str, quote: char) -> Option<usize> {
    let mut is_escaped = false;
    for (index, char) in text.char_indices().skip(1) {
        if char == '\n' || (char == quote && !is_escaped) {
            return Some(index + 1);
        }
        is_escaped = char == '\\' && !is_escaped;
    }
    None
}

/// The tokens of `text` with their offsets, including comments and whitespace.
pub(super) fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut offset = 0;
    std::iter::from_fn(move || {
        let rest = text.get(offset..).filter(|rest| !rest.is_empty())?;
        let start = offset;
        let token = rest.get(..token_length(rest))?;
        offset += token.len();
        Some((start, token))
    })
}

/// Replaces comments with spaces, which keeps all positions. The parser would reject `/*` inside a comment.
fn blank_comments(text: &str) -> Result<String> {
    let mut blanked = String::with_capacity(text.len());
    for (offset, token) in tokens(text) {
        if token.strip_prefix("/*").is_some_and(|rest| !rest.ends_with("*/")) {
            return Err(at_offset(text, offset, "the comment is not closed"));
        } else if token.starts_with("//") || token.starts_with("/*") {
            blanked.extend(token.chars().map(|c| if c == '\n' { c } else { ' ' }));
        } else {
            blanked.push_str(token);
        }
    }
    Ok(blanked)
}

/// Writes `extensions 5 [...]` as `extensions 5 to 5 [...]`, because the parser accepts options only after a range.
fn spell_out_ranges(text: &str) -> String {
    let mut spelled = String::with_capacity(text.len());
    let mut is_in_extensions = false;
    // The last two tokens that are not whitespace.
    let mut before_previous = "";
    let mut previous = "";
    for (_, token) in tokens(text) {
        let follows_single_number =
            matches!(before_previous, "extensions" | ",") && previous.starts_with(|first: char| first.is_ascii_digit());
        if token == "[" && is_in_extensions && follows_single_number {
            spelled.extend([" to ", previous]);
        }
        spelled.push_str(token);
        match token {
            "extensions" => is_in_extensions = true,
            "[" | ";" | ":" | "=" | "{" | "}" => is_in_extensions = false,
            _ => {}
        }
        if !token.trim().is_empty() {
            before_previous = previous;
            previous = token;
        }
    }
    spelled
}

/// Rejects editions, and text for which the parser would need memory quadratic in its size.
fn check_tokens(text: &str) -> Result<()> {
    let mut previous = "";
    let mut name_length = 0;
    // The number of ranges in the current `extensions` statement. `None` outside such a statement.
    let mut ranges = None;
    for (offset, token) in tokens(text).filter(|(_, token)| !token.trim().is_empty() && !token.starts_with('#')) {
        let error = |message: &str| Err(at_offset(text, offset, message));
        let continues_name = token == "." || previous == ".";
        name_length = if continues_name { name_length + token.len() } else { token.len() };
        match token {
            "edition" if previous.is_empty() => return error(NO_EDITIONS),
            _ if token.starts_with(['"', '\'']) => {}
            // Allow twice the limit, because `name_length` may include a leading dot and the keyword before that dot.
            _ if name_length > 2 * NAME_BYTES_MAX => {
                return error(&format!("the name is longer than {NAME_BYTES_MAX} bytes"));
            }
            "extensions" => ranges = Some(1),
            "," => ranges = ranges.map(|count| count + 1),
            "[" if ranges > Some(RANGES_WITH_OPTIONS_MAX) => {
                return error(&format!("more than {RANGES_WITH_OPTIONS_MAX} extension ranges share their options"));
            }
            "[" | ";" | ":" | "=" | "{" | "}" => ranges = None,
            _ => {}
        }
        previous = token;
    }
    Ok(())
}
