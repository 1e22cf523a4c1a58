//! JSON Schema, drafts 4, 6, 7, 2019-09 and 2020-12.
//!
//! [`parse`] turns a schema and its dependencies into a graph of [`node`]s, with [`resolve`] finding the target of
//! each `$ref`. [`compatibility`] compares two such graphs, and [`validate`] checks a record against one.

mod budget;
mod compatibility;
mod decimal;
mod node;
mod parse;
mod pattern;
mod resolve;
#[cfg(test)]
mod tests;
mod uri;
mod validate;

use std::fmt::Display;

use serde_json::value::RawValue;
use streamkeeper_batch::schema::{Dependency, SchemaError};

use super::message::{excerpt, first_few};
use super::{Comparison, DEPTH_MAX, DecodedRecord, Language, Value};
use node::{Graph, Node};
use pattern::Patterns;

#[derive(Debug)]
pub(crate) struct JsonSchema {
    text: Box<str>,
    graph: Graph,
    /// Empty until `encode` needs a pattern.
    patterns: Patterns,
}

impl Language for JsonSchema {
    fn parse(text: &str, dependencies: &[Dependency<'_>]) -> Result<Self, SchemaError> {
        let root = Value::parse(text)?;
        let mut documents = Vec::new();
        for &Dependency { name, text } in dependencies {
            let in_reference = |error| SchemaError(format!("reference {}: {error}", excerpt(name)));
            documents.push((name, Value::parse(text).map_err(in_reference)?));
        }
        let graph = parse::parse(&root, &documents)?;
        Ok(Self { text: root.to_string().into(), graph, patterns: Patterns::default() })
    }

    fn text(&self) -> String {
        self.text.to_string()
    }

    fn normalized_text(&self) -> String {
        Value::parse(&self.text).map_or_else(|_| self.text(), |value| value.sorted().to_string())
    }

    fn has_field(&self, name: &str) -> bool {
        let declares = |id| matches!(self.graph.node(id), Node::Object(rules) if rules.properties.contains_key(name));
        match self.graph.node(self.graph.root) {
            Node::AllOf(parts) | Node::AnyOf(parts) | Node::OneOf(parts) => parts.iter().copied().any(declares),
            _ => declares(self.graph.root),
        }
    }

    fn compare(&self, writer: &Self, comparison: &mut Comparison) -> Vec<String> {
        compatibility::check(&self.graph, &writer.graph, comparison)
    }

    /// Does not validate the record, because a record that violates its schema should still be readable.
    fn decode_within(&self, payload: &[u8], bytes_max: usize) -> Result<DecodedRecord, SchemaError> {
        let json: &RawValue =
            serde_json::from_slice(payload).map_err(|error| SchemaError(format!("invalid JSON: {error}")))?;
        let (start, rest) = json.get().split_at(json.get().floor_char_boundary(bytes_max));
        Ok(DecodedRecord { is_truncated: !rest.is_empty(), ..DecodedRecord::whole(compact(start)?) })
    }

    fn encode(&self, json: &str, _message: Option<&str>) -> Result<Vec<u8>, SchemaError> {
        let record = Value::parse(json)?;
        validate::check(&self.graph, &self.patterns, &record, json.len())?;
        Ok(record.to_string().into_bytes())
    }
}

/// Removes the whitespace between tokens, and checks the nesting depth. `json` is valid JSON, or a prefix of it.
fn compact(json: &str) -> Result<String, SchemaError> {
    let mut compact = String::with_capacity(json.len());
    let mut copied = 0;
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut bytes = json.bytes().enumerate();
    while let Some((position, byte)) = bytes.next() {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => _ = bytes.next(),
            _ if in_string => {}
            b'[' | b'{' if depth == DEPTH_MAX => {
                return Err(SchemaError(format!("the JSON is nested more than {DEPTH_MAX} levels deep")));
            }
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b' ' | b'\t' | b'\n' | b'\r' => {
                compact.push_str(json.get(copied..position).unwrap_or_default());
                copied = position + 1;
            }
            _ => {}
        }
    }
    compact.push_str(json.get(copied..).unwrap_or_default());
    Ok(compact)
}

/// The first few of `items`, for a message.
fn list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    first_few(items.into_iter().map(|item| excerpt(item.as_ref())))
}

/// The part of a JSON pointer that selects the member `name` of `keyword`.
fn member_path(keyword: impl Display, name: &str) -> String {
    format!("{keyword}/{}", excerpt(name).replace('~', "~0").replace('/', "~1"))
}
