//! The handlers that read schemas, subjects and versions, and the JSON form of a schema.

use std::sync::Arc;

use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;
use streamkeeper_batch::schema::SchemaType;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{
    Deleted, Reference, RegistryError, RegistryImage, SCHEMA_NOT_FOUND, Subject, SubjectVersionValue, VersionSelector,
};

use super::contract::{Metadata, raw};
use super::errors::BAD_REQUEST;
use super::limits::{BodyMemory, listed_bytes_max};
use super::request::Call;
use super::{Handled, Registry, Version, ok, to_json};

/// A generous estimate of a subject's length.
const SUBJECT_BYTES: usize = 256;

/// Whether a response is a JSON object or only the schema's text.
#[derive(Clone, Copy)]
pub(super) enum Form {
    Json,
    Text,
}

/// A schema in a response. Empty fields are omitted, as some clients require.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SchemaView<'a> {
    #[serde(flatten)]
    version: Option<VersionView<'a>>,
    /// Omitted for Avro, the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_type: Option<SchemaType>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    references: Vec<ReferenceView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RawValue>,
    schema: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    max_id: Option<i32>,
}

#[derive(Serialize)]
struct VersionView<'a> {
    subject: &'a str,
    version: i32,
    id: i32,
    guid: String,
    /// Present only if the request includes deleted versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    deleted: Option<bool>,
}

#[derive(Serialize)]
struct ReferenceView<'a> {
    name: &'a str,
    subject: &'a str,
    version: i32,
}

impl<'a> SchemaView<'a> {
    fn of_schema(image: &'a RegistryImage, key: SchemaKey) -> Result<Self, RegistryError> {
        let (_, value) = image.schema(key)?;
        let references = value.references.iter().map(|reference| ReferenceView {
            name: &reference.name,
            subject: &reference.subject,
            version: reference.version,
        });
        Ok(Self {
            version: None,
            schema_type: if value.schema_type == SchemaType::Avro { None } else { Some(value.schema_type) },
            references: references.collect(),
            metadata: raw(value.contract.metadata.as_ref()),
            rule_set: raw(value.contract.rule_set.as_ref()),
            schema: &value.text,
            max_id: None,
        })
    }

    fn of_version(
        image: &'a RegistryImage,
        call: &Call,
        subject: &'a str,
        (version, value): Version,
    ) -> Result<Self, RegistryError> {
        let guid = image.guid(value.id).unwrap_or_default().to_string();
        let deleted = if call.deleted() == Deleted::Excluded { None } else { Some(value.deleted) };
        let version = Some(VersionView { subject, version, id: value.id, guid, deleted });
        Ok(Self { version, ..Self::of_schema(image, SchemaKey::Id(value.id))? })
    }

    /// Builds the response. The `format` parameter applies only if the schema's type supports that format.
    async fn respond(
        self,
        registry: &Registry<'_>,
        call: &Call,
        image: &RegistryImage,
        key: SchemaKey,
        form: Form,
    ) -> Handled {
        let (id, value) = image.schema(key)?;
        let requested = call.parameter("format").map(str::to_ascii_lowercase);
        let format = match (value.schema_type, requested.as_deref()) {
            (SchemaType::Avro, Some("resolved")) => Some("resolved"),
            (SchemaType::Protobuf, Some("serialized")) => Some("serialized"),
            _ => None,
        };

        let mut bytes = value.bytes();
        if format == Some("resolved") {
            let dependencies = image.dependencies(&value.references).map_err(RegistryError::invalid_schema)?;
            bytes += dependencies.iter().map(|dependency| dependency.text.len()).sum::<usize>();
        }
        // Escapes, or base64, can double the size.
        let memory = BodyMemory::reserve(registry.memory(), 2 * bytes).await;

        let mut formatted = None;
        if let Some(format) = format {
            let work = registry.offload(move |context| {
                let parsed = context.parsed(id).map_err(RegistryError::invalid_schema)?;
                Ok(parsed.schema.formatted(format))
            });
            formatted = work.await?;
        }
        let schema = formatted.as_deref().unwrap_or(self.schema);
        let body = match form {
            Form::Json => to_json(&SchemaView { schema, ..self })?,
            Form::Text => schema.into(),
        };
        Ok(memory.respond(body))
    }
}

/// `GET /schemas/ids/ID` and `GET /schemas/guids/GUID`
pub(super) async fn schema(registry: &Registry<'_>, call: &Call, key: SchemaKey, form: Form) -> Handled {
    // The `subject` parameter only selects a context. This call rejects any context but the default one.
    call.subject_parameter("subject")?;
    let image = registry.image();
    let (_, value) = image.schema(key)?;
    // Hide a schema whose reference is outdated. Clients resolve references by subject and version, so they would
    // decode records with the wrong schema.
    if let Some(Reference { subject, version, .. }) = image.outdated_reference(value) {
        let reason = format!("it refers to version {version} of '{subject}', which is another schema since a reset");
        return Err(RegistryError::new(SCHEMA_NOT_FOUND, format!("Schema {key} not found: {reason}")));
    }

    let mut view = SchemaView::of_schema(&image, key)?;
    if call.flag("fetchMaxId") {
        view.max_id = Some(image.last_id);
    }
    view.respond(registry, call, &image, key, form).await
}

/// `GET /subjects/SUBJECT/versions/VERSION`
pub(super) async fn version(
    registry: &Registry<'_>,
    call: &Call,
    subject: &Subject,
    selector: VersionSelector,
    form: Form,
) -> Handled {
    let image = registry.image();
    let includes_deleted = call.deleted() != Deleted::Excluded;
    let inherited = if includes_deleted { image.inherited_version(subject, selector) } else { None };
    let version = match inherited {
        Some((version, id)) => (version, SubjectVersionValue { id, deleted: true }),
        None => image.version(subject, selector, call.deleted())?,
    };
    describe_version(registry, call, &image, subject, version, form).await
}

pub(super) async fn describe_version(
    registry: &Registry<'_>,
    call: &Call,
    image: &RegistryImage,
    subject: &str,
    version: Version,
    form: Form,
) -> Handled {
    let (_, value) = version;
    let view = SchemaView::of_version(image, call, subject, version)?;
    view.respond(registry, call, image, SchemaKey::Id(value.id), form).await
}

/// `GET /subjects/SUBJECT/metadata`: the newest version whose metadata has all the given properties.
pub(super) async fn latest_with_metadata(registry: &Registry<'_>, call: &Call, subject: Subject) -> Handled {
    let keys = call.parameters("key");
    let values = call.parameters("value");
    let deleted = call.deleted();
    if keys.len() != values.len() {
        return Err(RegistryError::new(BAD_REQUEST, "Each parameter 'key' needs one parameter 'value'"));
    }

    let name = Arc::clone(&subject);
    let search = registry.offload(move |context| {
        let image = &context.image;
        // This fails if the subject has no version.
        image.version(&name, VersionSelector::Latest, deleted)?;
        for (number, version) in image.versions(&name, deleted).rev() {
            let (_, stored) = image.schema(SchemaKey::Id(version.id))?;
            let metadata = Metadata::of(&stored.contract);
            if keys.iter().zip(&values).all(|(key, value)| metadata.property(key) == Some(value)) {
                return Ok((Arc::clone(image), (number, version)));
            }
        }
        Err(RegistryError::no_such_schema())
    });
    let (image, version) = search.await?;
    describe_version(registry, call, &image, &subject, version, Form::Json).await
}

/// Builds a list that can be as large as the registry, on a blocking thread.
async fn long_list(
    registry: &Registry<'_>,
    call: &Call,
    estimated_bytes: usize,
    build: fn(&RegistryImage, &Call) -> Result<Vec<u8>, RegistryError>,
) -> Handled {
    let memory = BodyMemory::reserve(registry.memory(), estimated_bytes.min(listed_bytes_max())).await;
    let call = call.clone();
    let work = registry.offload(move |context| {
        let json = build(&context.image, &call)?;
        Ok(memory.respond(json))
    });
    work.await
}

/// `GET /schemas`
pub(super) async fn schemas(registry: &Registry<'_>, call: &Call) -> Handled {
    long_list(registry, call, registry.image().bytes, list_schemas).await
}

fn list_schemas(image: &RegistryImage, call: &Call) -> Result<Vec<u8>, RegistryError> {
    let deleted = call.deleted();
    let versions_per_subject = if call.flag("latestOnly") { 1 } else { usize::MAX };
    let prefix = call.subject_parameter("subjectPrefix")?;
    let versions = image.subjects(prefix, deleted).flat_map(|subject| {
        let newest: Vec<_> = image.versions(subject, deleted).rev().take(versions_per_subject).collect();
        newest.into_iter().rev().map(move |version| (subject, version))
    });

    let bytes_max = listed_bytes_max();
    let mut bytes = 0;
    let mut views = Vec::new();
    for (subject, (number, value)) in call.page(versions)? {
        let (_, stored) = image.schema(SchemaKey::Id(value.id))?;
        bytes += subject.len() + stored.bytes();
        if bytes > bytes_max {
            let message = format!("The list exceeds {bytes_max} bytes; page through it with offset and limit");
            return Err(RegistryError::too_large(message));
        }
        views.push(SchemaView::of_version(image, call, subject, (number, value))?);
    }
    to_json(&views)
}

/// `GET /subjects`
pub(super) async fn subjects(registry: &Registry<'_>, call: &Call) -> Handled {
    let [count, ..] = registry.image().counts();
    long_list(registry, call, count * SUBJECT_BYTES, list_subjects).await
}

fn list_subjects(image: &RegistryImage, call: &Call) -> Result<Vec<u8>, RegistryError> {
    let subjects = image.subjects(call.subject_parameter("subjectPrefix")?, call.deleted());
    to_json(&call.page(subjects)?.collect::<Vec<_>>())
}

/// `GET /subjects/SUBJECT/versions`
pub(super) fn versions(image: &RegistryImage, call: &Call, subject: &str) -> Handled {
    let deleted = call.deleted();
    // Fail if the subject has no version. With `deletedOnly`, a subject with only live versions gives an empty list.
    let required = if deleted == Deleted::Only { Deleted::Included } else { deleted };
    image.version(subject, VersionSelector::Latest, required)?;

    let numbers = image.versions(subject, deleted).map(|(number, _)| number);
    ok(&call.page(numbers)?.collect::<Vec<_>>())
}

/// `GET /subjects/SUBJECT/versions/VERSION/referencedby`
pub(super) fn referrers(image: &RegistryImage, call: &Call, subject: &Subject, selector: VersionSelector) -> Handled {
    let deleted = if selector == VersionSelector::Latest { call.deleted() } else { Deleted::Included };
    let (version, _) = image.version(subject, selector, deleted)?;
    let referrers = image.referrers(subject, version, call.deleted());
    ok(&call.page(referrers)?.collect::<Vec<_>>())
}

/// `GET /schemas/ids/ID/versions`
pub(super) fn versions_of_schema(image: &RegistryImage, call: &Call, key: SchemaKey) -> Handled {
    let id = existing_id(image, key)?;
    let usages = call.page(image.usages(id, call.deleted()))?;
    ok(&usages.map(|(subject, version)| json!({"subject": subject, "version": version})).collect::<Vec<_>>())
}

/// `GET /schemas/ids/ID/subjects`
pub(super) fn subjects_of_schema(image: &RegistryImage, call: &Call, key: SchemaKey) -> Handled {
    let id = existing_id(image, key)?;
    let mut subjects: Vec<_> = image.usages(id, call.deleted()).map(|(subject, _)| subject).collect();
    subjects.dedup();
    ok(&call.page(subjects.into_iter())?.collect::<Vec<_>>())
}

/// `GET /schemas/guids/GUID/ids`
pub(super) fn ids_of_schema(image: &RegistryImage, key: SchemaKey) -> Handled {
    let (id, _) = image.schema(key)?;
    ok(&json!([{"context": ".", "id": id}]))
}

fn existing_id(image: &RegistryImage, key: SchemaKey) -> Result<i32, RegistryError> {
    image.schema(key).map(|(id, _)| id).map_err(|_| RegistryError::no_such_schema())
}
