//! A schema that a client has sent: the request's body, its references and its parsed form. Parsing can take long and
//! runs on a blocking thread.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_batch::schema::{DEPENDENCIES_MAX, SCHEMA_BYTES_MAX, SchemaType};
use streamkeeper_cluster::registry::{
    Contract, Deleted, INVALID_SCHEMA, Mode, Reference, Registration, RegistryError, RegistryImage, SchemaValue,
    Settings, Subject,
};
use streamkeeper_schema::{Schema, Spelling, memory, repair_wire_literals};

use super::contract::{self, Metadata, RuleSet};
use super::fingerprints::sorted;
use super::limits::check_parsed_size;
use super::request::{Call, NAME_BYTES_MAX, parse_subject, parse_version, reject_unsupported};
use super::{Context, Version};

/// The `version` with which a request asks for the subject's next version.
const NEXT_VERSION: i32 = -1;
const UNSUPPORTED_FIELDS: [&str; 2] = ["schemaTagsToAdd", "schemaTagsToRemove"];
const NO_TYPE_HINT: &str = " (the request has no schemaType, so it was read as Avro)";

/// Tools post back what they have read, so other fields, such as `subject`, are ignored.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaBody {
    schema: Option<Value>,
    schema_type: Option<String>,
    references: Option<Vec<ReferenceBody>>,
    metadata: Option<Value>,
    rule_set: Option<Value>,
    id: Option<i32>,
    version: Option<i32>,
    guid: Option<String>,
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

/// What a registration turned out to be.
pub(super) enum Checked {
    Existing(Version),
    New(Registration),
}

pub(super) struct Candidate<'a> {
    pub(super) context: &'a Context,
    pub(super) subject: &'a Subject,
    pub(super) settings: Settings,
    /// The schema as it was sent.
    pub(super) sent: SchemaValue,
    /// The contract in the request. An absent part is inherited. An empty text clears the part.
    requested: Contract,
    /// Whether the request has no schema, and so changes the contract of the latest version.
    changes_only_contract: bool,
    /// A parse error is kept and not returned at once. An import can store a schema that cannot be parsed, and a lookup
    /// by the exact text still finds that schema.
    schema: Result<Schema, RegistryError>,
    pub(super) is_normalized: bool,
    /// The id that an import asks for.
    pub(super) id: Option<i32>,
    /// The version that the request asks for, or [`NEXT_VERSION`].
    pub(super) version: Option<i32>,
    /// Whether an import asks for a soft-deleted version.
    pub(super) deleted: bool,
}

impl<'a> Candidate<'a> {
    /// Parses the body of `call`.
    pub(super) fn parse(context: &'a Context, subject: &'a Subject, call: &Call) -> Result<Self, RegistryError> {
        let image = &*context.image;
        let mut body = call.body::<SchemaBody>()?;
        reject_unsupported(body.other.iter().filter(|(name, _)| UNSUPPORTED_FIELDS.contains(&name.as_str())))?;
        let requested = Contract {
            metadata: contract::read::<Metadata>("metadata", body.metadata.take())?,
            rule_set: contract::read::<RuleSet>("ruleSet", body.rule_set.take())?,
        };
        // Clients send 0 or -1 for "no id", and 0 for "no version".
        let id = body.id.filter(|id| *id > 0);
        let version = body.version.filter(|version| *version > 0 || *version == NEXT_VERSION);
        let is_import = image.mode(subject) == Mode::Import && id.is_some();

        let has_only_contract = requested != Contract::default() && body.lacks_schema();
        let base = if has_only_contract && !is_import { latest(image, subject) } else { None };
        let includes_deleted = is_import || call.includes_deleted_references();
        let referable = if includes_deleted { Deleted::Included } else { Deleted::Excluded };
        let mut sent = match base {
            Some((_, latest)) => latest.clone(),
            None => body.take_schema(image, referable)?,
        };
        // Merging with an empty contract turns each empty text into an absent part.
        sent.contract = requested.or(&Contract::default());
        sent.former_versions = Vec::new();
        sent.imported_guid = if is_import { body.guid.filter(|guid| !guid.is_empty()) } else { None };

        let hint = if body.schema_type.is_none() { no_type_hint(&sent) } else { "" };
        let schema = parse_schema(image, &sent, hint);
        let settings = image.settings(subject);
        let is_normalized_by_config = settings.normalize == Some(true) && !is_import;
        let is_normalized = call.flag("normalize") || is_normalized_by_config;
        let deleted = is_import && body.deleted == Some(true);
        let changes_only_contract = base.is_some();
        Ok(Self {
            context,
            subject,
            settings,
            sent,
            requested,
            changes_only_contract,
            schema,
            is_normalized,
            id,
            version,
            deleted,
        })
    }

    /// Parses a Protobuf file again, as another program may have stored it. A descriptor loses its custom options, as in
    /// Confluent's registry. A text is read as if the Wire library had printed it without escaping its literals. Returns
    /// `None` if the schema is not Protobuf or its text stays the same.
    pub(super) fn respelled(self) -> Option<Self> {
        if self.sent.schema_type != SchemaType::Protobuf {
            return None;
        }
        let repaired = match &self.schema {
            Ok(schema) if schema.is_compiled() => schema.identity(Spelling::Stripped),
            _ => repair_wire_literals(&self.sent.text),
        };
        if repaired == self.sent.text {
            return None;
        }
        let Self { mut sent, schema, .. } = self;
        drop(schema);
        sent.text = repaired;
        let schema = parse_schema(&self.context.image, &sent, "");
        Some(Self { sent, schema, ..self })
    }

    pub(super) fn image(&self) -> &'a RegistryImage {
        &self.context.image
    }

    pub(super) fn schema(&self) -> Result<&Schema, RegistryError> {
        self.schema.as_ref().map_err(Clone::clone)
    }

    /// The schema as the registry prints it.
    pub(super) fn printed(&self, contract: Contract, is_normalized: bool) -> Result<SchemaValue, RegistryError> {
        let schema = self.schema()?;
        let references = if is_normalized { sorted(&self.sent.references) } else { self.sent.references.clone() };
        let mut text = if is_normalized { schema.normalized_text() } else { schema.text() };
        check_size(&text)?;
        // Release spare capacity, because the registry's size limit counts only the length.
        text.shrink_to_fit();
        Ok(SchemaValue { schema_type: schema.schema_type(), text, references, contract, ..SchemaValue::default() })
    }

    /// The contract of a new version. Each part comes from the request, or else from the latest version. The result is
    /// merged over the config's defaults, and the config's overrides are applied last.
    pub(super) fn inherited_contract(&self) -> Result<Contract, RegistryError> {
        let own = match latest(self.image(), self.subject) {
            Some((_, latest)) => self.requested.or(&latest.contract),
            None => self.sent.contract.clone(),
        };
        contract::merge([&self.settings.defaults, &own, &self.settings.overrides])
    }

    /// Whether the request is meant to set the state of the latest version. If so, a match with an older version does
    /// not count.
    pub(super) fn targets_latest(&self) -> bool {
        self.version == Some(NEXT_VERSION) || self.changes_only_contract || self.clears_contract()
    }

    /// Whether the request has an empty part where the latest version has content.
    fn clears_contract(&self) -> bool {
        let Some((_, latest)) = latest(self.image(), self.subject) else { return false };
        let clears =
            |requested: &Option<String>, stored: &Option<String>| requested.as_deref() == Some("") && stored.is_some();
        let latest = contract::without_version(&latest.contract);
        clears(&self.requested.metadata, &latest.metadata) || clears(&self.requested.rule_set, &latest.rule_set)
    }
}

/// The newest version that is not deleted, and its schema.
pub(super) fn latest<'a>(image: &'a RegistryImage, subject: &str) -> Option<(Version, &'a SchemaValue)> {
    let (number, value) = image.versions(subject, Deleted::Excluded).next_back()?;
    let (_, schema) = image.schema(SchemaKey::Id(value.id)).ok()?;
    Some(((number, value), schema))
}

impl SchemaBody {
    fn lacks_schema(&self) -> bool {
        self.schema.as_ref().is_none_or(|schema| schema == "")
    }

    /// Takes the text and the references. `referable` selects the versions that they can name.
    fn take_schema(&mut self, image: &RegistryImage, referable: Deleted) -> Result<SchemaValue, RegistryError> {
        let schema_type = parse_type(self.schema_type.as_deref())?;
        let text = schema_text(self.schema.take(), self.other.contains_key("type"))?;
        let references = self.references.take().unwrap_or_default();
        if references.len() > DEPENDENCIES_MAX {
            return Err(RegistryError::invalid_schema(format!("it has more than {DEPENDENCIES_MAX} references")));
        }
        let references = references.into_iter().map(|reference| resolve(image, schema_type, referable, reference));
        Ok(SchemaValue {
            schema_type,
            text,
            references: references.collect::<Result<_, _>>()?,
            ..SchemaValue::default()
        })
    }
}

/// `hint` is appended to the error of the parser.
fn parse_schema(image: &RegistryImage, sent: &SchemaValue, hint: &str) -> Result<Schema, RegistryError> {
    let SchemaValue { schema_type, text, references, .. } = sent;
    let dependencies = image.dependencies(references).map_err(RegistryError::invalid_schema)?;
    check_parsed_size(memory::of_schema(*schema_type, text, &dependencies))
        .map_err(|error| RegistryError::too_large(format!("Schema is too large: {error}")))?;
    Schema::parse(*schema_type, text, &dependencies)
        .map_err(|error| RegistryError::invalid_schema(format!("{error}{hint}")))
}

/// The hint for a schema that was sent without a type, if it seems not to be Avro.
fn no_type_hint(sent: &SchemaValue) -> &'static str {
    let is_other_language = ["message ", "\"properties\""].iter().any(|keyword| sent.text.contains(keyword));
    if is_other_language && sent.schema_type == SchemaType::Avro { NO_TYPE_HINT } else { "" }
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
        Some(Value::String(text)) if !text.trim().is_empty() => {
            check_size(&text)?;
            Ok(text)
        }
        None | Some(Value::String(_)) if !is_bare => Err(RegistryError::new(INVALID_SCHEMA, "Empty schema")),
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
    let Some((number, id)) = find_referenced(image, &subject, &version, referable) else {
        let reason =
            format!("No schema reference found for subject \"{subject}\" and version {version}; register it first");
        return Err(invalid(reason));
    };

    let (_, found) = image.schema(SchemaKey::Id(id))?;
    if found.schema_type != schema_type {
        return Err(invalid(format!("its schemaType is {}, not {}", found.schema_type.name(), schema_type.name())));
    }
    Ok(Reference { name, subject, version: number, id })
}

/// The number and the schema id of the version that a reference names.
fn find_referenced(image: &RegistryImage, subject: &Subject, version: &str, referable: Deleted) -> Option<(i32, i32)> {
    let selector = parse_version(version).ok()?;
    match image.version(subject, selector, referable) {
        Ok((number, value)) => Some((number, value.id)),
        Err(_) => image.inherited_version(subject, selector),
    }
}
