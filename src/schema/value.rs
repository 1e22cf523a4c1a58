//! A JSON value that keeps the order of keys and the text of numbers, because both are part of a schema's identity.
//!
//! `serde_json::Value` sorts keys, and its `preserve_order` feature would change all other JSON output of the binary.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{DEPTH_MAX, SchemaError};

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
        Self::from_raw(from_str(text)?, DEPTH_MAX)
    }

    fn from_raw(raw: &RawValue, depth_left: usize) -> Result<Self, SchemaError> {
        let text = raw.get();
        let child = |raw| match depth_left.checked_sub(1) {
            Some(depth_left) => Self::from_raw(raw, depth_left),
            None => Err(SchemaError(format!("the JSON is nested more than {DEPTH_MAX} levels deep"))),
        };
        Ok(match text.bytes().next() {
            Some(b'n') => Self::Null,
            Some(b't') => Self::Bool(true),
            Some(b'f') => Self::Bool(false),
            Some(b'"') => Self::String(from_str(text)?),
            Some(b'[') => Self::Array(from_str::<Vec<_>>(text)?.into_iter().map(child).collect::<Result<_, _>>()?),
            Some(b'{') => {
                let members = from_str::<Members>(text)?.0.into_iter().map(|(key, raw)| Ok((key, child(raw)?)));
                Self::Object(members.collect::<Result<_, _>>()?)
            }
            _ => Self::Number(text.to_owned()),
        })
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

fn from_str<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, SchemaError> {
    serde_json::from_str(text).map_err(|error| SchemaError(format!("invalid JSON: {error}")))
}

/// The members of an object, in order, with their values still unparsed.
struct Members<'a>(Vec<(String, &'a RawValue)>);

impl<'de> Deserialize<'de> for Members<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Members(Vec::new()))
    }
}

impl<'de> Visitor<'de> for Members<'de> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        let mut positions = BTreeMap::new();
        while let Some((key, raw)) = map.next_entry::<String, _>()? {
            match positions.entry(key.clone()) {
                Entry::Occupied(position) => self
                    .0
                    .get_mut(*position.get())
                    .into_iter()
                    .for_each(|member: &mut (String, &RawValue)| member.1 = raw),
                Entry::Vacant(position) => {
                    position.insert(self.0.len());
                    self.0.push((key, raw));
                }
            }
        }
        Ok(self)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let quoted = |text: &str| serde_json::to_string(text).map_err(|_| fmt::Error);
        let separator = |index| if index == 0 { "" } else { "," };
        match self {
            Self::Null => f.write_str("null"),
            Self::Bool(value) => value.fmt(f),
            Self::Number(text) => f.write_str(text),
            Self::String(text) => f.write_str(&quoted(text)?),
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
                    write!(f, "{}{}:{value}", separator(index), quoted(key)?)?;
                }
                f.write_str("}")
            }
        }
    }
}
