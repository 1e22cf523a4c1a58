//! A schema that a client has sent: parsing it, finding it among a subject's versions, and checking its compatibility.
//! Everything here can take long and runs on a blocking thread.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;

use super::request::{Call, NAME_BYTES_MAX, parse_subject, parse_version, reject_unsupported};
use super::{ParsedSchemas, Version};
use crate::schema::wire::SchemaKey;
use crate::schema::{DEPENDENCIES_MAX, SCHEMA_BYTES_MAX, Schema, SchemaType};
use crate::state::registry::{Deleted, Mode, Reference, RegistryError, RegistryImage, SchemaValue};

const CONTRACT_FIELDS: [&str; 4] = ["metadata", "ruleSet", "schemaTagsToAdd", "schemaTagsToRemove"];
const NO_TYPE_HINT: &str = " (the request has no schemaType, so it was read as Avro)";

/// Tools post back what they have read, so other fields, such as `subject` and `guid`, are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaBody {
    schema: Option<Value>,
    schema_type: Option<String>,
    references: Option<Vec<ReferenceBody>>,
    id: Option<i32>,
    version: Option<i32>,
    deleted: Option<bool>,
    #[serde(flatten)]
    other: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
struct ReferenceBody {
    name: String,
    subject: String,
    version: Value,
}

pub(super) struct Candidate<'a> {
    pub(super) image: &'a RegistryImage,
    schemas: &'a ParsedSchemas,
    pub(super) subject: &'a str,
    schema: Schema,
    is_normalized: bool,
    pub(super) value: Arc<SchemaValue>,
    /// The id and version that an import asks for.
    pub(super) id: Option<i32>,
    pub(super) version: Option<i32>,
    /// Whether an import asks for a soft-deleted version.
    pub(super) deleted: bool,
}

impl<'a> Candidate<'a> {
    /// Parses the body of `call`.
    pub(super) fn parse(
        image: &'a RegistryImage,
        schemas: &'a ParsedSchemas,
        subject: &'a str,
        call: &Call,
    ) -> Result<Self, RegistryError> {
        let body: SchemaBody = call.body()?;
        reject_unsupported(body.other.iter().filter(|(name, _)| CONTRACT_FIELDS.contains(&name.as_str())))?;
        let schema_type = parse_type(body.schema_type.as_deref())?;
        let text = schema_text(body.schema, body.other.contains_key("type"))?;
        let deleted = body.deleted == Some(true) && image.mode(subject) == Mode::Import;
        let referable =
            if deleted || call.includes_deleted_references() { Deleted::Included } else { Deleted::Excluded };
        let references = body.references.unwrap_or_default();
        if references.len() > DEPENDENCIES_MAX {
            return Err(RegistryError::invalid_schema(format!("it has more than {DEPENDENCIES_MAX} references")));
        }
        let references = references.into_iter().map(|reference| resolve(image, schema_type, referable, reference));
        let references = references.collect::<Result<Vec<_>, _>>()?;
        let dependencies = image.dependencies(&references).map_err(RegistryError::invalid_schema)?;
        let schema = Schema::parse(schema_type, &text, &dependencies).map_err(|error| {
            let is_other_language = ["message ", "\"properties\""].iter().any(|keyword| text.contains(keyword));
            let hint = if is_other_language && body.schema_type.is_none() { NO_TYPE_HINT } else { "" };
            RegistryError::invalid_schema(format!("{error}{hint}"))
        })?;
        let is_normalized = call.flag("normalize") || image.normalize(subject) == Some(true);
        let value = stored_form(&schema, references, is_normalized);
        check_size(&value.text)?;
        // Clients send 0 or -1 for "none".
        let [id, version] = [body.id, body.version].map(|number| number.filter(|number| *number > 0));
        Ok(Self { image, schemas, subject, schema, is_normalized, value, id, version, deleted })
    }

    /// Finds the version for a lookup. A schema is also found if it was normalized only when it was registered. A
    /// Protobuf file and its descriptor are usually equal only after both are normalized.
    pub(super) fn look_up(mut self, deleted: Deleted) -> Option<Version> {
        (self.id, self.version) = (None, None);
        let find = |candidate: &Self| candidate.find(Deleted::Excluded).or_else(|| candidate.find(deleted));
        find(&self).or_else(|| {
            self.value = stored_form(&self.schema, self.value.references.clone(), true);
            self.is_normalized = self.value.schema_type == SchemaType::Protobuf;
            find(&self)
        })
    }

    /// The checks that a schema must pass to become a new version.
    pub(super) fn validate(&self) -> Result<(), RegistryError> {
        self.schema.validate().map_err(RegistryError::invalid_schema)
    }

    /// The version that makes registering this schema unnecessary.
    pub(super) fn existing(&self) -> Option<Version> {
        self.find(Deleted::Excluded)
    }

    /// The newest version of the subject that has this schema, and the requested id and version if there are any.
    fn find(&self, deleted: Deleted) -> Option<Version> {
        let versions = || {
            self.image.versions(self.subject, deleted).rev().filter(|(version, value)| {
                self.id.is_none_or(|id| id == value.id) && self.version.is_none_or(|wanted| wanted == *version)
            })
        };
        let exact = versions().find(|(_, value)| self.image.has_value(value.id, &self.value));
        exact.or_else(|| versions().find(|(_, value)| self.is_equivalent(value.id)))
    }

    /// Whether a stored schema is this one before normalization, or with references where this one has their content.
    fn is_equivalent(&self, id: i32) -> bool {
        let Ok((_, stored)) = self.image.schema(SchemaKey::Id(id)) else { return false };
        let parsed = || self.schemas.get(self.image, SchemaKey::Id(id)).ok();
        if stored.schema_type != self.value.schema_type {
            false
        } else if self.value.references.is_empty() && !stored.references.is_empty() {
            parsed().and_then(|stored| stored.formatted("resolved")).is_some_and(|text| text == self.schema.text())
        } else {
            let mut references = if self.is_normalized { stored.references.clone() } else { return false };
            references.sort();
            references == self.value.references
                && parsed().is_some_and(|stored| stored.normalized_text() == self.value.text)
        }
    }

    /// The reasons why the subject's compatibility level forbids this schema as its next version.
    pub(super) fn incompatibilities(&self) -> Result<Vec<String>, RegistryError> {
        let count = if self.image.compatibility(self.subject).is_transitive() { usize::MAX } else { 1 };
        for version in self.image.versions(self.subject, Deleted::Excluded).rev().take(count) {
            let reasons = self.incompatibilities_with(version)?;
            if !reasons.is_empty() {
                return Ok(reasons);
            }
        }
        Ok(Vec::new())
    }

    /// Like `incompatibilities`, for one version.
    pub(super) fn incompatibilities_with(&self, (version, value): Version) -> Result<Vec<String>, RegistryError> {
        let level = self.image.compatibility(self.subject);
        if !level.is_backward() && !level.is_forward() {
            return Ok(Vec::new());
        }
        let earlier = self.schemas.get(self.image, SchemaKey::Id(value.id));
        let earlier = earlier.map_err(|error| RegistryError::invalid_schema(format!("version {version}: {error}")))?;
        let mut reasons = Vec::new();
        let mut check = |reader: &Schema, writer: &Schema, direction: String| {
            reasons.extend(reader.incompatibilities(writer).iter().map(|reason| format!("{reason} ({direction})")));
        };
        if level.is_backward() {
            check(&self.schema, &earlier, format!("the new schema reads data written with version {version}"));
        }
        if level.is_forward() {
            check(&earlier, &self.schema, format!("version {version} reads data written with the new schema"));
        }
        Ok(reasons)
    }
}

fn stored_form(schema: &Schema, mut references: Vec<Reference>, is_normalized: bool) -> Arc<SchemaValue> {
    if is_normalized {
        references.sort();
        references.dedup();
    }
    let text = if is_normalized { schema.normalized_text() } else { schema.text() };
    Arc::new(SchemaValue { schema_type: schema.schema_type(), text, references })
}

fn parse_type(name: Option<&str>) -> Result<SchemaType, RegistryError> {
    let Some(name) = name.filter(|name| !name.is_empty()) else { return Ok(SchemaType::Avro) };
    SchemaType::ALL.into_iter().find(|schema_type| schema_type.name() == name).ok_or_else(|| {
        RegistryError::invalid_schema(format!("unknown schemaType '{name}'; expected AVRO, PROTOBUF or JSON"))
    })
}

/// `is_bare` is set if the body itself looks like a schema.
fn schema_text(field: Option<Value>, is_bare: bool) -> Result<String, RegistryError> {
    match field {
        Some(Value::String(text)) if !text.trim().is_empty() => check_size(&text).map(|()| text),
        None | Some(Value::String(_)) if !is_bare => Err(RegistryError::new(42201, "Empty schema")),
        _ => Err(RegistryError::invalid_schema(
            "the field 'schema' must be a string; build the body with: jq -Rs '{schema: .}' FILE",
        )),
    }
}

fn check_size(text: &str) -> Result<(), RegistryError> {
    if text.len() > SCHEMA_BYTES_MAX {
        let message = format!("Schema is too large: it has {} bytes, and the limit is {SCHEMA_BYTES_MAX}", text.len());
        return Err(RegistryError::too_large(message));
    }
    Ok(())
}

/// Finds the version that a reference names. `latest` and -1 are resolved now and stored as a number.
fn resolve(
    image: &RegistryImage,
    schema_type: SchemaType,
    referable: Deleted,
    body: ReferenceBody,
) -> Result<Reference, RegistryError> {
    let ReferenceBody { name, subject, version } = body;
    if name.is_empty() || name.len() > NAME_BYTES_MAX {
        return Err(RegistryError::invalid_schema(format!("a reference's name must have 1 to {NAME_BYTES_MAX} bytes")));
    }
    let invalid =
        |reason: String| RegistryError::invalid_schema(format!("the reference '{name}' is invalid: {reason}"));
    let subject = parse_subject(&subject).map_err(|error| invalid(error.message))?;
    let version = version.as_str().map_or_else(|| version.to_string(), str::to_owned);
    let found = parse_version(&version).ok().and_then(|selector| {
        let registered = image.version(&subject, selector, referable).map(|(version, value)| (version, value.id));
        registered.ok().or_else(|| image.inherited_version(&subject, selector))
    });
    let (version, id) = found.ok_or_else(|| {
        invalid(format!("No schema reference found for subject \"{subject}\" and version {version}; register it first"))
    })?;
    let found_type = image.schema(SchemaKey::Id(id))?.1.schema_type;
    if found_type != schema_type {
        return Err(invalid(format!("its schemaType is {}, not {}", found_type.name(), schema_type.name())));
    }
    Ok(Reference { name, subject, version, id })
}
