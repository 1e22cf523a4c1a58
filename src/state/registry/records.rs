//! The records of the schema registry. The values are stored on disk, so a released format must never change.

use std::sync::Arc;

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Subject;
use crate::schema::SchemaType;

/// An estimate of the memory that a record and its index entries use in addition to its text.
const RECORD_OVERHEAD_BYTES: usize = 256;

/// A change to one key. A value of `None` is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    SchemaIds { value: SchemaIdsValue },
    Schema { id: i32, value: Option<Arc<SchemaValue>> },
    SubjectVersion { subject: Subject, version: i32, value: Option<SubjectVersionValue> },
    SubjectConfig { subject: Subject, value: Option<SubjectConfigValue> },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaIdsValue {
    /// The highest id that has been used. It never decreases, so a deleted schema's id is not assigned again.
    pub(crate) last_id: i32,
}

/// A schema. Equal values share one id under all subjects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaValue {
    pub(crate) schema_type: SchemaType,
    pub(crate) text: String,
    pub(crate) references: Vec<Reference>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Reference {
    /// The name under which the schema's text refers to the other schema.
    pub(crate) name: String,
    pub(crate) subject: Subject,
    pub(crate) version: i32,
    /// The id of that version. After a test reset, the same subject and version may name another schema.
    pub(crate) id: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SubjectVersionValue {
    pub(crate) id: i32,
    /// Whether the version is soft-deleted.
    pub(crate) deleted: bool,
}

/// The settings of a subject, or the global ones. A subject inherits those that it does not set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SubjectConfigValue {
    pub(crate) compatibility: Option<CompatibilityLevel>,
    pub(crate) normalize: Option<bool>,
    pub(crate) mode: Option<Mode>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum CompatibilityLevel {
    None,
    #[default]
    Backward,
    BackwardTransitive,
    Forward,
    ForwardTransitive,
    Full,
    FullTransitive,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(crate) enum Mode {
    #[default]
    Readwrite,
    Readonly,
    /// Like `Readonly`. As the global mode, it also overrides the modes of subjects.
    ReadonlyOverride,
    /// Clients choose ids and versions, and compatibility is not checked.
    Import,
}

impl CompatibilityLevel {
    /// Whether a new schema must be able to read data that earlier versions wrote.
    pub(crate) fn is_backward(self) -> bool {
        matches!(self, Self::Backward | Self::BackwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether earlier versions must be able to read data that a new schema writes.
    pub(crate) fn is_forward(self) -> bool {
        matches!(self, Self::Forward | Self::ForwardTransitive | Self::Full | Self::FullTransitive)
    }

    /// Whether the check covers all versions instead of only the latest.
    pub(crate) fn is_transitive(self) -> bool {
        matches!(self, Self::BackwardTransitive | Self::ForwardTransitive | Self::FullTransitive)
    }
}

impl SchemaValue {
    /// The GUID, computed as Confluent's registry does.
    pub(crate) fn guid(&self) -> Uuid {
        let mut digest = Md5::new_with_prefix(&self.text);
        for reference in &self.references {
            digest.update(&reference.name);
            digest.update(&*reference.subject);
            digest.update(reference.version.to_be_bytes());
        }
        Uuid::from_bytes(digest.finalize().into())
    }

    /// The size that counts toward `schema.registry.max.bytes`.
    pub(crate) fn bytes(&self) -> usize {
        let references = self.references.iter().map(|reference| reference.name.len() + entry_bytes(&reference.subject));
        RECORD_OVERHEAD_BYTES + self.text.len() + references.sum::<usize>()
    }
}

/// The size of a version or a config that counts toward `schema.registry.max.bytes`.
pub(super) fn entry_bytes(subject: &str) -> usize {
    RECORD_OVERHEAD_BYTES + subject.len()
}
