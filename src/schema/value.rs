//! A JSON value that keeps the order of keys and the text of numbers, because both are part of a schema's identity.
//!
//! `serde_json::Value` sorts keys, and its `preserve_order` feature would change all other JSON output of the binary.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::IgnoredAny;
use streamkeeper_batch::schema::SchemaError;

use super::DEPTH_MAX;
use super::json_string::{HexCase, push_string};

/// `Display` prints the value without whitespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    Number(String),
    String(String),
    Array(Vec<Value>),
    /// The keys are unique.
    Object(Vec<(String, Value)>),
}

impl Value {
    /// Parses JSON that is nested at most `DEPTH_MAX` deep. Of duplicate keys, the last value counts.
    pub(crate) fn parse(text: &str) -> Result<Self, SchemaError> {
        serde_json::from_str::<IgnoredAny>(text).map_err(|error| SchemaError(format!("invalid JSON: {error}")))?;
        Builder { rest: text }.value(0)
    }

    /// The member `key` of an object.
    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        members.iter().find(|(name, _)| name == key).map(|(_, value)| value)
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self { Some(text) } else { None }
    }

    /// A copy with the keys of all objects sorted.
    pub(crate) fn sorted(&self) -> Self {
        match self {
            Self::Array(items) => Self::Array(items.iter().map(Self::sorted).collect()),
            Self::Object(members) => {
                let mut members: Vec<_> = members.iter().map(|(key, value)| (key.clone(), value.sorted())).collect();
                members.sort_by(|(a, _), (b, _)| a.cmp(b));
                Self::Object(members)
            }
            other => other.clone(),
        }
    }
}

/// Builds a value in one pass over text whose syntax `serde_json` has checked.
struct Builder<'a> {
    rest: &'a str,
}

impl<'a> Builder<'a> {
    fn value(&mut self, depth: usize) -> Result<Value, SchemaError> {
        match self.token() {
            "[" | "{" if depth == DEPTH_MAX => {
                Err(SchemaError(format!("the JSON is nested more than {DEPTH_MAX} levels deep")))
            }
            "[" => self.array(depth + 1),
            "{" => self.object(depth + 1),
            "null" => Ok(Value::Null),
            "true" => Ok(Value::Bool(true)),
            "false" => Ok(Value::Bool(false)),
            token if token.starts_with('"') => unquote(token).map(Value::String),
            token => Ok(Value::Number(token.to_owned())),
        }
    }

    fn array(&mut self, depth: usize) -> Result<Value, SchemaError> {
        let mut items = Vec::new();
        while !self.closes() {
            items.push(self.value(depth)?);
        }
        items.shrink_to_fit();
        Ok(Value::Array(items))
    }

    fn object(&mut self, depth: usize) -> Result<Value, SchemaError> {
        let mut members: Vec<(String, Value)> = Vec::new();
        let mut positions = BTreeMap::new();
        while !self.closes() {
            let key = unquote(self.token())?;
            let value = self.value(depth)?;
            let position = *positions.entry(key.clone()).or_insert(members.len());
            match members.get_mut(position) {
                Some((_, earlier)) => *earlier = value,
                None => members.push((key, value)),
            }
        }
        members.shrink_to_fit();
        Ok(Value::Object(members))
    }

    /// Consumes the end of an array or object, if that comes next.
    fn closes(&mut self) -> bool {
        self.skip_separators();
        let Some(rest) = self.rest.strip_prefix([']', '}']) else { return false };
        self.rest = rest;
        true
    }

    fn skip_separators(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
    }

    fn token(&mut self) -> &'a str {
        self.skip_separators();
        let length = match self.rest.bytes().next() {
            Some(b'[' | b']' | b'{' | b'}') => 1,
            Some(b'"') => string_length(self.rest),
            _ => self.rest.find([' ', '\t', '\r', '\n', ',', ']', '}']).unwrap_or(self.rest.len()),
        };
        let (token, rest) = self.rest.split_at(length);
        self.rest = rest;
        token
    }
}

/// The length of the JSON string at the start of `text`, with its quotes. An unterminated string takes all of `text`.
pub(super) fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (index, byte) in text.bytes().enumerate().skip(1) {
        if byte == b'"' && !is_escaped {
            return index + 1;
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    text.len()
}

/// Fails only on unpaired surrogates, which the syntax check lets pass.
fn unquote(token: &str) -> Result<String, SchemaError> {
    serde_json::from_str(token)
        .map_err(|_| SchemaError(format!("invalid JSON: unpaired surrogate in the string {token:.60}")))
}

fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    push_string(&mut quoted, text, HexCase::Lower);
    quoted
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = |index| if index == 0 { "" } else { "," };
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => value.fmt(f),
            Self::Number(text) => f.write_str(text),
            Self::String(text) => f.write_str(&quoted(text)),
            Self::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", separator(index))?;
                }
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for (index, (key, value)) in members.iter().enumerate() {
                    write!(f, "{}{}:{value}", separator(index), quoted(key))?;
                }
                f.write_str("}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn keeps_the_order_of_keys_and_the_text_of_numbers() {
        let value = Value::parse(r#" { "b" : [1.50, -0, 1e999, {}], "a\\": "\u0041\"", "": null } "#).unwrap();
        assert_eq!(value.to_string(), r#"{"b":[1.50,-0,1e999,{}],"a\\":"A\"","":null}"#);
        assert_eq!(value.sorted().to_string(), r#"{"":null,"a\\":"A\"","b":[1.50,-0,1e999,{}]}"#);
    }

    #[test]
    fn a_duplicate_key_has_its_first_position_and_its_last_value() {
        assert_eq!(Value::parse(r#"{"a":1,"b":2,"\u0061":3}"#).unwrap().to_string(), r#"{"a":3,"b":2}"#);
    }

    #[test]
    fn rejects_invalid_json() {
        for text in ["", "[1,]", "{\"a\" 1}", "1 2", "01", "\"a\nb\"", r#"["\ud800"]"#, "[", "nul"] {
            assert!(Value::parse(text).unwrap_err().0.starts_with("invalid JSON"), "{text}");
        }
    }

    #[test]
    fn limits_the_depth() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert_eq!(Value::parse(&nested(DEPTH_MAX)).unwrap().to_string(), nested(DEPTH_MAX));
        for depth in [DEPTH_MAX + 1, 100_000] {
            assert!(Value::parse(&nested(depth)).unwrap_err().0.contains("nested more than"));
        }
    }

    fn any_json() -> impl Strategy<Value = serde_json::Value> {
        let text = "[a\"\\\\,:\\]} \n\u{1}é😀]{0,5}";
        let leaf = prop_oneof![
            any::<Option<bool>>().prop_map(serde_json::Value::from),
            any::<i64>().prop_map(serde_json::Value::from),
            text.prop_map(serde_json::Value::from),
        ];
        leaf.prop_recursive(4, 24, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(serde_json::Value::from),
                prop::collection::vec((text, inner), 0..4).prop_map(serde_json::Value::from_iter),
            ]
        })
    }

    proptest! {
        #![proptest_config(streamkeeper_base::seeded!(200))]

        #[test]
        fn agrees_with_serde_json(json in any_json()) {
            prop_assert_eq!(Value::parse(&format!("{json:#}")).unwrap().to_string(), json.to_string());
        }
    }
}
