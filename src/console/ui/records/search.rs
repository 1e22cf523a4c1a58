//! Matches records against search text, in the form in which the web UI shows them. `docs/web-ui.md` has the syntax.

use regex::bytes::{Regex, RegexBuilder};
use streamkeeper_batch::FieldKind;
use streamkeeper_http::responses::HttpError;

use super::decode::Decoder;
use super::decoded::Decoded;
use super::json_fields;
use super::reader::Content;

/// Maximum length of the search text.
const TEXT_BYTES_MAX: usize = 1000;
const TERMS_MAX: usize = 16;
/// The work of matching a record, in addition to that of its bytes.
const RECORD_WORK: usize = 256;
/// Matches the colon after a name, also in JSON, where the value may be quoted or wrapped in an Avro union.
const COLON: &str = r#""?(?-u:\s)*:(?-u:\s)*(?:\{"(?-u:[\w.])+":)?"?"#;
/// Matches the part of a path that only names the branch of an Avro union, if there is one.
const UNION_BRANCH: &str = r"(?-ui:\.(?:boolean|int|long|float|double|bytes|string|array|map|(?:\w+\.)*[A-Z]\w*))?";
/// The work of finding the fields in a byte of JSON, relative to that of searching the byte.
const JSON_WORK: usize = 8;

/// The parts of a record that are searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    All,
    Key,
    Value,
    Headers,
}

impl Scope {
    fn includes(self, part: Self) -> bool {
        self == Self::All || self == part
    }
}

/// A record matches if it contains every term.
pub(super) struct Search {
    terms: Vec<Term>,
    scope: Scope,
}

impl Search {
    pub(super) fn new(text: &str, scope: Scope) -> Result<Self, HttpError> {
        let words = split_words(text);
        if text.len() > TEXT_BYTES_MAX || words.len() > TERMS_MAX {
            let message =
                format!("the search text is too long: the limits are {TEXT_BYTES_MAX} bytes and {TERMS_MAX} words");
            return Err(HttpError::bad_request(message));
        }
        let terms = words.into_iter().map(Term::new).collect::<Result<_, _>>();
        let terms = terms.map_err(|error| HttpError::bad_request(format!("invalid search text: {error}")))?;
        Ok(Self { terms, scope })
    }
}

/// One word of a search.
struct Term {
    text: Regex,
    field: Option<FieldTerm>,
}

/// A word of the form `PATH:VALUE`, which also matches nested fields and the elements of arrays.
struct FieldTerm {
    path: Regex,
    value: Regex,
    /// Finds the value anywhere, which rules out most records far more quickly than finding their fields.
    value_anywhere: Regex,
}

impl Term {
    fn new(word: &str) -> Result<Self, regex::Error> {
        let text = compile(&pattern(word))?;
        let Some((path, value)) = word.split_once(':') else { return Ok(Self { text, field: None }) };
        let names: Vec<_> = path.split('.').map(|name| characters(name.trim_matches('"'))).collect();
        let path = names.join(&format!(r"{UNION_BRANCH}\."));
        let value = with_number_end(value.trim_matches('"'));
        let field = FieldTerm {
            path: compile(&format!("{path}{UNION_BRANCH}$"))?,
            value: compile(&format!("^{value}"))?,
            value_anywhere: compile(&value)?,
        };
        Ok(Self { text, field: Some(field) })
    }

    /// Adds the work that the search takes to `work`.
    fn is_in(&self, text: &[u8], work: &mut usize) -> bool {
        *work += text.len();
        if self.text.is_match(text) {
            return true;
        }
        let Some(field) = &self.field else { return false };
        *work += text.len();
        if !field.value_anywhere.is_match(text) {
            return false;
        }
        *work += JSON_WORK * text.len();
        json_fields::contains(text, &field.path, &field.value)
    }
}

fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern).case_insensitive(true).build()
}

/// Splits at whitespace outside of quotes, and removes the quotes around each word.
fn split_words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    let mut word_start = 0;
    let mut is_quoted = false;
    for (index, char) in text.char_indices() {
        if char == '"' {
            is_quoted = !is_quoted;
        } else if char.is_whitespace() && !is_quoted {
            words.push(&text[word_start..index]);
            word_start = index + char.len_utf8();
        }
    }
    words.push(&text[word_start..]);
    words.into_iter().map(|word| word.trim_matches('"')).filter(|word| !word.is_empty()).collect()
}

/// Translates a word to a regex. A number does not match inside a longer number, so `1884` does not find `518840`.
fn pattern(word: &str) -> String {
    let start = if word.starts_with(|char: char| char.is_ascii_digit()) { "(?:^|(?-u:[^0-9]))" } else { "" };
    format!("{start}{}", with_number_end(word))
}

/// Like [`pattern`], but a digit may come before the match.
fn with_number_end(word: &str) -> String {
    let end = if word.ends_with(|char: char| char.is_ascii_digit()) { "(?:$|(?-u:[^0-9]))" } else { "" };
    format!("{}{end}", characters(word))
}

fn characters(word: &str) -> String {
    let mut pattern = String::new();
    for char in word.chars() {
        match char {
            ':' => pattern.push_str(COLON),
            '"' => pattern.push_str("\"?"),
            '*' => pattern.push_str(r#"(?-u:[^"])*"#),
            _ if !char.is_ascii() => pattern.push_str(&literal_or_escaped(char)),
            _ => pattern.push_str(&regex::escape(char.encode_utf8(&mut [0; 4]))),
        }
    }
    pattern
}

/// Matches a non-ASCII character or its JSON escape, which serializers such as Python's write by default.
fn literal_or_escaped(char: char) -> String {
    // The regex ignores the case of a literal, but each case has its own escape.
    let cases = [char.to_string(), char.to_lowercase().to_string(), char.to_uppercase().to_string()];
    let mut alternatives = vec![char.to_string()];
    for case in cases {
        let escape = case.encode_utf16().map(|unit| format!(r"\\u{unit:04x}")).collect::<Vec<_>>().concat();
        if !alternatives.contains(&escape) {
            alternatives.push(escape);
        }
    }
    format!("(?:{})", alternatives.join("|"))
}

/// Runs a search over the records of one request.
pub(super) struct Matcher<'a> {
    search: &'a Search,
    pub(super) decoder: Decoder<'a>,
    /// Whether a record was too large to be searched in full.
    pub(super) has_skipped_bytes: bool,
    work: usize,
    /// A header as `NAME:VALUE`.
    header: Vec<u8>,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(search: &'a Search, decoder: Decoder<'a>) -> Self {
        Self { search, decoder, has_skipped_bytes: false, work: 0, header: Vec::new() }
    }

    /// The work done so far, in the unit of [`Reader::work`](super::reader::Reader::work).
    pub(super) fn work(&self) -> usize {
        self.work + self.decoder.work()
    }

    pub(super) fn matches(&mut self, content: &Content) -> bool {
        let Search { terms, scope } = self.search;
        if terms.is_empty() {
            return true;
        }
        self.work += RECORD_WORK;
        self.has_skipped_bytes |= content.is_truncated;
        let mut missing = MissingTerms::all(terms);

        for (part, kind) in [(Scope::Key, FieldKind::Key), (Scope::Value, FieldKind::Value)] {
            if !scope.includes(part) {
                continue;
            }
            let Some(field) = self.decoder.key_or_value(content, kind) else { continue };
            self.has_skipped_bytes |= field.is_truncated;
            self.work += missing.search(field.searchable());
            if missing.is_empty() {
                return true;
            }
        }

        if !scope.includes(Scope::Headers) {
            return false;
        }
        for (name, value) in content.headers() {
            self.header.clear();
            self.header.extend_from_slice(name.bytes);
            self.header.push(b':');
            if let Some(value) = value {
                self.header.extend_from_slice(Decoded::text_or_number(value).searchable());
            }
            self.work += missing.search(&self.header);
            if missing.is_empty() {
                return true;
            }
        }
        false
    }
}

/// The terms that have not been found in a record yet.
struct MissingTerms<'a> {
    terms: &'a [Term],
    /// One bit for each of the at most [`TERMS_MAX`] terms.
    bits: u32,
}

impl<'a> MissingTerms<'a> {
    fn all(terms: &'a [Term]) -> Self {
        Self { terms, bits: (1 << terms.len()) - 1 }
    }

    fn is_empty(&self) -> bool {
        self.bits == 0
    }

    /// Removes the terms that `text` contains. Returns the work done.
    fn search(&mut self, text: &[u8]) -> usize {
        let mut work = 0;
        for (index, term) in self.terms.iter().enumerate() {
            let bit = 1 << index;
            if self.bits & bit == 0 {
                continue;
            }
            if term.is_in(text, &mut work) {
                self.bits &= !bit;
            }
        }
        work
    }
}
