//! Serializes and deserializes keys and values by the schemas of the broker's own registry, as Confluent's serializers
//! do. The web UI and the fixtures share it.

mod decoder;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
#[cfg(feature = "registry")]
use streamkeeper_http::body::RECORDS_BYTES_MAX;
#[cfg(feature = "registry")]
use streamkeeper_registry::{ParsedSchemas, Work, check_parsed_size, has_rules};

use super::HttpContext;
pub use decoder::SchemaDecoder;
use streamkeeper_batch::schema::SchemaType;
use streamkeeper_batch::schema::wire::{self, KEY_HEADER, SchemaKey, VALUE_HEADER};
use streamkeeper_cluster::registry::{Deleted, RegistryImage};
use streamkeeper_node::Handle;
#[cfg(feature = "registry")]
use streamkeeper_schema::memory;

pub const REGISTRY_IS_OFF: &str =
    "the schema registry is off; use the fixture's option for it, or start the server with --schema-registry";

/// The key or the value of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

impl Part {
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }

    /// The subject that serializers use by default.
    pub fn subject(self, topic: &str) -> String {
        format!("{topic}-{}", self.name())
    }

    /// The header in which a serializer can name the schema.
    pub fn header(self) -> &'static str {
        match self {
            Self::Key => KEY_HEADER,
            Self::Value => VALUE_HEADER,
        }
    }
}

/// A key or value as JSON, and the schema to serialize it with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SchemaInput {
    pub id: Option<i32>,
    /// Selects the latest version of a subject instead of an id.
    pub subject: Option<String>,
    /// A Protobuf message other than the first.
    pub message: Option<String>,
    /// JSON text, so that no client's JSON library rounds its numbers.
    pub json: String,
}

/// The registry, as one request sees it.
pub struct Schemas {
    image: Arc<RegistryImage>,
    #[cfg(feature = "registry")]
    cache: Arc<ParsedSchemas>,
}

impl Schemas {
    /// Returns `None` if the schema registry is off.
    pub fn of(context: &HttpContext, handle: &Handle) -> Option<Self> {
        handle.config().schema_registry_listen.as_ref()?;
        Some(Self {
            image: handle.registry(),
            #[cfg(feature = "registry")]
            cache: Arc::clone(context.registry.as_ref()?.parsed_schemas()),
        })
    }

    /// The schema id of the latest version of a subject, or of the subject that it is an alias of.
    fn latest_id(&self, subject: &str) -> Option<i32> {
        let (_, version) = self.image.versions(self.image.resolve_alias(subject), Deleted::Excluded).next_back()?;
        Some(version.id)
    }

    /// Whether a subject has a version that is not deleted.
    pub fn has_subject(&self, subject: &str) -> bool {
        self.latest_id(subject).is_some()
    }

    /// Whether records may have been written with a subject, which includes one that has been soft-deleted since.
    pub(super) fn had_subject(&self, subject: &str) -> bool {
        self.image.versions(self.image.resolve_alias(subject), Deleted::Included).next().is_some()
    }

    /// The id and the language of a schema.
    pub fn find(&self, key: SchemaKey) -> Result<(i32, SchemaType), String> {
        let (id, stored) = self.image.schema(key).map_err(|_| format!("schema {key} is not registered"))?;
        Ok((id, stored.schema_type))
    }

    /// Returns the payload, framed with the schema's id. `default_subject` applies if `input` selects no schema.
    pub fn serialize(&self, input: &SchemaInput, default_subject: Option<&str>) -> Result<Vec<u8>, String> {
        let id = match (input.id, input.subject.as_deref()) {
            (Some(_), Some(_)) => return Err("expected either a schema id or a subject, not both".to_owned()),
            (Some(id), None) => id,
            (None, subject) => {
                let subject = subject.or(default_subject).ok_or("expected either a schema id or a subject")?;
                self.latest_id(subject).ok_or_else(|| format!("subject {subject} does not exist"))?
            }
        };
        let payload = self.encode(id, input)?;
        Ok(wire::frame(id, &payload))
    }

    #[cfg(feature = "registry")]
    fn encode(&self, id: i32, input: &SchemaInput) -> Result<Vec<u8>, String> {
        if let Ok((_, stored)) = self.image.schema(SchemaKey::Id(id))
            && has_rules(&stored.contract)
        {
            return Err(format!("schema {id} has data contract rules, which the broker cannot apply"));
        }
        let parsed = self.cache.get(&self.image, SchemaKey::Id(id), &Work::default());
        let schema = parsed.map_err(|error| error.to_string())?.schema;
        check_parsed_size(memory::of_record(schema.schema_type(), &input.json))
            .and_then(|()| schema.encode_within(&input.json, input.message.as_deref(), RECORDS_BYTES_MAX))
            .map_err(|error| error.to_string())
    }

    #[cfg(not(feature = "registry"))]
    #[expect(clippy::unused_self, reason = "the signature is that of a build with the registry")]
    fn encode(&self, _: i32, _: &SchemaInput) -> Result<Vec<u8>, String> {
        Err(REGISTRY_IS_OFF.to_owned())
    }
}
