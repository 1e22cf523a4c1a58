//! Decodes keys and values by their schemas in the registry, with a bounded amount of work.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::decoded::Decoded;
use super::reader::RawField;
use crate::http::HttpContext;
#[cfg(feature = "registry")]
use crate::http::registry::{ParsedSchemas, Work};
use crate::runtime::Handle;
#[cfg(feature = "registry")]
use crate::schema::Schema;
use crate::schema::wire::{self, SchemaKey};
use crate::schema::{SchemaError, SchemaType};
use crate::state::registry::{Deleted, RegistryImage};

/// Maximum number of schemas whose errors a request remembers.
const FAILURES_MAX: usize = 64;
/// The work of parsing a schema is its estimated memory divided by this number. The result is the number of bytes that
/// could be read in about the same time.
const PARSING_DIVISOR: u64 = 4;
/// The first attempt to decode limits the JSON to `FIRST_ATTEMPT_BYTES + FIRST_ATTEMPT_FACTOR * payload size`.
const FIRST_ATTEMPT_BYTES: usize = 64 * 1024;
const FIRST_ATTEMPT_FACTOR: usize = 16;
/// The work of a failed attempt to decode by schema.
const FAILURE_WORK: usize = 4 * 1024;
/// After this much work a request decodes no more records by schema, because a few bytes can decode to many MiB.
const WORK_MAX: usize = 256 * 1024 * 1024;

/// The registry, as a request for one topic sees it.
pub(super) struct TopicSchemas {
    image: Arc<RegistryImage>,
    #[cfg(feature = "registry")]
    cache: Arc<ParsedSchemas>,
    /// Whether the subjects `TOPIC-key` and `TOPIC-value` exist.
    pub(super) has_key_subject: bool,
    pub(super) has_value_subject: bool,
}

impl TopicSchemas {
    /// Returns `None` if the schema registry is off.
    pub(super) fn of(context: &HttpContext, handle: &Handle, topic: &str) -> Option<Self> {
        handle.config().schema_registry_listen.as_ref()?;
        let image = handle.registry();
        let exists = |subject: &str| image.versions(subject, Deleted::Included).next().is_some();
        let has_key_subject = exists(&format!("{topic}-key"));
        let has_value_subject = exists(&format!("{topic}-value"));
        Some(Self {
            image,
            #[cfg(feature = "registry")]
            cache: Arc::clone(&context.schemas),
            has_key_subject,
            has_value_subject,
        })
    }
}

/// Decodes the fields of one request that are framed with a schema id.
pub(super) struct SchemaDecoder<'a> {
    /// `None` if the schema registry is off.
    registry: Option<&'a TopicSchemas>,
    /// The memory for the readable form of one field.
    bytes_max: usize,
    /// The errors of the schemas that cannot be parsed. Parsed schemas are kept only in the shared cache, which bounds
    /// their memory.
    failures: BTreeMap<SchemaKey, SchemaError>,
    /// The work done so far, in the unit of [`Reader::work`](super::reader::Reader::work).
    pub(super) work: usize,
}

impl<'a> SchemaDecoder<'a> {
    pub(super) fn new(registry: Option<&'a TopicSchemas>, bytes_max: usize) -> Self {
        Self { registry, bytes_max, failures: BTreeMap::new(), work: 0 }
    }

    /// Returns `None` if neither the field nor the record's schema `header` has a schema id.
    #[cfg_attr(not(feature = "registry"), expect(clippy::unused_self, reason = "only the registry needs it"))]
    pub(super) fn decode<'c>(&mut self, raw: RawField<'c>, header: Option<&[u8]>) -> Option<Decoded<'c>> {
        let (schema_key, payload) = wire::split(raw.bytes, header)?;
        if schema_key == SchemaKey::Id(0) {
            return None;
        }
        #[cfg(feature = "registry")]
        if let Some(registry) = self.registry {
            return Some(self.decode_by_schema(registry, raw, schema_key, &payload));
        }
        Some(Decoded::failed(raw, "it may have a schema, but the schema registry is off"))
    }
}

#[cfg(feature = "registry")]
impl SchemaDecoder<'_> {
    fn decode_by_schema<'c>(
        &mut self,
        registry: &TopicSchemas,
        raw: RawField<'c>,
        schema_key: SchemaKey,
        payload: &[u8],
    ) -> Decoded<'c> {
        let TopicSchemas { image, cache, .. } = registry;
        let Ok((id, stored)) = image.schema(schema_key) else {
            return Decoded::failed(raw, format!("schema {schema_key} is not registered"));
        };

        let format = match stored.schema_type {
            SchemaType::Avro => "avro",
            SchemaType::Protobuf => "protobuf",
            SchemaType::Json => "json",
        };
        let decoded = if raw.is_truncated() {
            Decoded::too_large(raw)
        } else if self.work > WORK_MAX {
            Decoded::failed(raw, "this page has too much data to decode; open the record")
        } else {
            match self.schema(image, cache, schema_key) {
                Ok(schema) => self.decode_payload(raw, format, &schema, payload),
                Err(error) => Decoded::failed(raw, error.to_string()),
            }
        };
        self.work += decoded.text.as_ref().map_or(FAILURE_WORK, |json| json.len());
        Decoded { schema: Some(id), ..decoded }
    }

    fn schema(
        &mut self,
        image: &RegistryImage,
        cache: &ParsedSchemas,
        schema_key: SchemaKey,
    ) -> Result<Arc<Schema>, SchemaError> {
        if let Some(error) = self.failures.get(&schema_key) {
            return Err(error.clone());
        }
        let parsing = Work::default();
        let parsed = cache.get(image, schema_key, &parsing);
        self.work += usize::try_from(parsing.done() / PARSING_DIVISOR).unwrap_or(WORK_MAX);
        if let Err(error) = &parsed
            && self.failures.len() < FAILURES_MAX
        {
            self.failures.insert(schema_key, error.clone());
        }
        parsed.map(|entry| entry.schema)
    }

    /// A few bytes can decode to many MiB and then turn out to be invalid, which leaves no JSON to measure the work by.
    /// So decode with a small limit first, and retry with the full limit only if the result is truncated. A retry that
    /// fails or is truncated again counts the full limit as work.
    fn decode_payload<'c>(
        &mut self,
        raw: RawField<'c>,
        format: &'static str,
        schema: &Schema,
        payload: &[u8],
    ) -> Decoded<'c> {
        let first_limit = (FIRST_ATTEMPT_BYTES + FIRST_ATTEMPT_FACTOR * payload.len()).min(self.bytes_max);
        let mut record = schema.decode_within(payload, first_limit);
        if first_limit < self.bytes_max && record.as_ref().is_ok_and(|record| record.is_truncated) {
            record = schema.decode_within(payload, self.bytes_max);
            let is_complete = record.as_ref().is_ok_and(|record| !record.is_truncated);
            self.work += if is_complete { first_limit } else { self.bytes_max };
        }
        match record {
            Ok(record) if record.json.is_empty() => Decoded::too_large(raw),
            Ok(record) => Decoded { is_truncated: record.is_truncated, ..Decoded::readable(raw, format, record.json) },
            Err(error) => Decoded::failed(raw, format!("it does not match its schema: {error}")),
        }
    }
}
