//! The records of the schema registry. The values are stored on disk, so a released format must never change.

use std::sync::Arc;

use md5::{Digest, Md5};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use streamkeeper_base::config::CompatibilityLevel;
use streamkeeper_base::memory::overflow_bytes;
use streamkeeper_batch::schema::SchemaType;
use uuid::Uuid;

use super::Subject;

/// An estimate of the memory that a record and its index entries use in addition to its text.
const RECORD_OVERHEAD_BYTES: usize = 256;

/// A change to one key. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    SchemaIds { value: SchemaIdsValue },
    Schema { id: i32, value: Option<Arc<SchemaValue>> },
    SubjectVersion { subject: Subject, version: i32, value: Option<SubjectVersionValue> },
    SubjectConfig { subject: Subject, value: Option<SubjectConfigValue> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaIdsValue {
    /// The highest id that has been used. It never decreases, so a deleted schema's id is not assigned again.
    pub last_id: i32,
}

/// A schema. Values with the same content share one id under all subjects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaValue {
    pub schema_type: SchemaType,
    pub text: String,
    pub references: Vec<Reference>,
    pub contract: Contract,
    /// The GUID in the registry that the schema was imported from. It is not part of the content.
    pub imported_guid: Option<String>,
    /// The subjects and versions that had the schema before a test reset. They are not part of the content.
    pub former_versions: Vec<(Subject, i32)>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SchemaValueV1 {
    pub schema_type: SchemaType,
    pub text: String,
    pub references: Vec<Reference>,
}

impl From<SchemaValueV1> for SchemaValue {
    fn from(SchemaValueV1 { schema_type, text, references }: SchemaValueV1) -> Self {
        Self { schema_type, text, references, ..Self::default() }
    }
}

/// The parts of a data contract beside its schema. Each is a JSON object in a canonical form, which is opaque here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contract {
    pub metadata: Option<String>,
    pub rule_set: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    /// The name under which the schema's text refers to the other schema.
    pub name: String,
    pub subject: Subject,
    pub version: i32,
    /// The id of that version. After a test reset, the same subject and version may name another schema.
    pub id: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubjectVersionValue {
    pub id: i32,
    /// Whether the version is soft-deleted.
    pub deleted: bool,
}

/// The config and mode of a subject, or the global ones. A subject inherits what it does not set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubjectConfigValue {
    pub settings: Settings,
    pub mode: Option<Mode>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubjectConfigValueV1 {
    pub compatibility: Option<CompatibilityLevel>,
    pub normalize: Option<bool>,
    pub mode: Option<Mode>,
}

impl From<SubjectConfigValueV1> for SubjectConfigValue {
    fn from(SubjectConfigValueV1 { compatibility, normalize, mode }: SubjectConfigValueV1) -> Self {
        Self { settings: Settings { compatibility, normalize, ..Settings::default() }, mode }
    }
}

/// The fields of `/config`. `src/schema/README.md` describes them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    pub compatibility: Option<CompatibilityLevel>,
    pub compatibility_policy: Option<CompatibilityPolicy>,
    pub compatibility_group: Option<String>,
    pub normalize: Option<bool>,
    pub validate_fields: Option<bool>,
    pub validate_new_schemas: Option<bool>,
    pub validate_rules: Option<bool>,
    pub alias: Option<String>,
    pub defaults: Contract,
    pub overrides: Contract,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum CompatibilityPolicy {
    Strict,
    Lenient,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// Forbids changes, as `Readonly` does. As the global mode, it also overrides the modes of subjects.
    ReadonlyOverride,
    /// Clients choose ids and versions, and compatibility is not checked.
    Import,
}

/// Parses the name of an enum variant, in any case.
pub fn parse_name<T: DeserializeOwned>(name: &str) -> Option<T> {
    serde_json::from_value(name.to_ascii_uppercase().into()).ok()
}

impl SchemaValue {
    /// The GUID of the content. For a schema without a contract, Confluent's registry computes the same GUID.
    pub fn content_guid(&self) -> Uuid {
        content_guid(&self.text, &self.references, &self.contract)
    }

    pub fn parsed_imported_guid(&self) -> Option<Uuid> {
        self.imported_guid.as_ref()?.parse().ok()
    }

    pub fn has_content_of(&self, other: &Self) -> bool {
        self.schema_type == other.schema_type
            && self.text == other.text
            && self.references == other.references
            && self.contract == other.contract
    }

    /// The size that counts toward `schema.registry.max.bytes`.
    pub fn bytes(&self) -> usize {
        let references = self.references.iter().map(|reference| reference.name.len() + entry_bytes(&reference.subject));
        let former_versions = self.former_versions.iter().map(|(subject, _)| entry_bytes(subject));
        RECORD_OVERHEAD_BYTES
            + self.text.len()
            + self.contract.bytes()
            + references.chain(former_versions).sum::<usize>()
    }
}

pub fn content_guid(text: &str, references: &[Reference], contract: &Contract) -> Uuid {
    let mut digest = Md5::new_with_prefix(text);
    for reference in references {
        digest.update(&reference.name);
        digest.update(&*reference.subject);
        digest.update(reference.version.to_be_bytes());
    }
    for part in contract.parts() {
        digest.update(part);
    }
    Uuid::from_bytes(digest.finalize().into())
}

impl Contract {
    fn parts(&self) -> impl Iterator<Item = &String> {
        self.metadata.iter().chain(&self.rule_set)
    }

    pub fn bytes(&self) -> usize {
        self.parts().map(String::len).sum()
    }

    /// Takes the absent parts from `fallback`. An empty text removes the fallback's part.
    pub fn or(&self, fallback: &Self) -> Self {
        Self {
            metadata: text_or(self.metadata.as_ref(), fallback.metadata.as_ref()),
            rule_set: text_or(self.rule_set.as_ref(), fallback.rule_set.as_ref()),
        }
    }
}

impl Settings {
    /// Takes the values that are not set from `fallback`. An empty text removes the fallback's value.
    pub fn or(&self, fallback: &Self) -> Self {
        Self {
            compatibility: self.compatibility.or(fallback.compatibility),
            compatibility_policy: self.compatibility_policy.or(fallback.compatibility_policy),
            compatibility_group: text_or(self.compatibility_group.as_ref(), fallback.compatibility_group.as_ref()),
            normalize: self.normalize.or(fallback.normalize),
            validate_fields: self.validate_fields.or(fallback.validate_fields),
            validate_new_schemas: self.validate_new_schemas.or(fallback.validate_new_schemas),
            validate_rules: self.validate_rules.or(fallback.validate_rules),
            alias: text_or(self.alias.as_ref(), fallback.alias.as_ref()),
            defaults: self.defaults.or(&fallback.defaults),
            overrides: self.overrides.or(&fallback.overrides),
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The size of the texts.
    pub fn bytes(&self) -> usize {
        let names = self.compatibility_group.iter().chain(&self.alias).map(String::len);
        names.sum::<usize>() + self.defaults.bytes() + self.overrides.bytes()
    }
}

fn text_or(text: Option<&String>, fallback: Option<&String>) -> Option<String> {
    text.or(fallback).filter(|text| !text.is_empty()).cloned()
}

/// The bytes that one version or one config of `subject` counts toward `schema.registry.max.bytes`.
pub(super) fn entry_bytes(subject: &str) -> usize {
    RECORD_OVERHEAD_BYTES + subject.len() + overflow_bytes(subject, 0, 0)
}
