//! One version of a subject, and its comparison between two registries.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::VersionName;
use crate::schema_registry::Reference;

/// A version as an import takes it. Registries differ in whether they omit an empty field or send `null`.
#[derive(Clone, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Version {
    pub(super) id: i32,
    #[serde(rename = "version", skip_deserializing)]
    pub(super) number: i32,
    #[serde(skip_deserializing)]
    pub(super) deleted: bool,
    guid: Option<String>,
    schema_type: Option<String>,
    pub(super) schema: String,
    pub(super) references: Option<Vec<Reference>>,
    #[serde(default)]
    metadata: Value,
    #[serde(default)]
    rule_set: Value,
}

impl Version {
    pub(super) fn referenced(&self) -> impl Iterator<Item = VersionName> {
        self.references.iter().flatten().map(|reference| (reference.subject.clone(), reference.version))
    }

    /// Whether both have the same id and content.
    pub(super) fn has_schema_of(&self, other: &Self) -> bool {
        self.id == other.id
            && self.schema == other.schema
            && self.schema_type.as_deref().unwrap_or("AVRO") == other.schema_type.as_deref().unwrap_or("AVRO")
            && self.references.iter().flatten().eq(other.references.iter().flatten())
            && [(self, other), (other, self)].iter().all(|(one, another)| {
                covers(&one.metadata, &another.metadata) && covers(&one.rule_set, &another.rule_set)
            })
    }

    pub(super) fn is_copy_of(&self, source: &Self) -> bool {
        self.has_schema_of(source)
            && self.deleted == source.deleted
            && (source.guid.is_none() || self.guid == source.guid)
    }
}

/// Whether `found` has everything that `wanted` sets. Registries omit empty and false values, and reorder sets.
pub(super) fn covers(found: &Value, wanted: &Value) -> bool {
    match wanted {
        Value::Null => true,
        Value::Object(fields) => fields.iter().all(|(key, it)| covers(found.get(key).unwrap_or(&Value::Null), it)),
        Value::Array(items) => {
            items.iter().all(|item| found.as_array().is_some_and(|found| found.iter().any(|it| covers(it, item))))
        }
        _ => found == wanted || (found.is_null() && (wanted == false || wanted == "")),
    }
}
