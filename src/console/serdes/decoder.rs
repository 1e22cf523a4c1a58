//! Decodes payloads by their schemas, and bounds the work that one request spends on that.

use std::collections::BTreeMap;
use std::sync::Arc;

use streamkeeper_batch::schema::SchemaError;
use streamkeeper_batch::schema::wire::SchemaKey;
#[cfg(feature = "registry")]
use streamkeeper_registry::Work;
#[cfg(feature = "registry")]
use streamkeeper_schema::Schema;

use super::Schemas;

/// Maximum number of schemas whose errors a request remembers.
const FAILURES_MAX: usize = 64;
/// The work of parsing a schema is its estimated memory divided by this number. The result is the number of bytes that
/// could be read in about the same time.
const PARSING_DIVISOR: u64 = 4;
/// The first attempt to decode limits the JSON to `FIRST_ATTEMPT_BYTES + FIRST_ATTEMPT_FACTOR * payload size`.
const FIRST_ATTEMPT_BYTES: usize = 64 * 1024;
const FIRST_ATTEMPT_FACTOR: usize = 16;
/// The work of a field that could not be decoded.
const FAILURE_WORK: usize = 4 * 1024;
/// After this much work a request decodes no more records by schema, because a few bytes can decode to many MiB.
const WORK_MAX: usize = 256 * 1024 * 1024;

/// A payload as JSON.
pub struct DecodedPayload {
    pub json: String,
    /// Whether decoding stopped at the limit. Then `json` is only the start, and may be empty.
    pub is_truncated: bool,
    /// The full name of the Protobuf message.
    pub message: Option<String>,
    /// Marks the numbers in `json` that are Avro decimals. Empty if there are none.
    pub decimal_mask: String,
}

/// Decodes the payloads of one request.
pub struct SchemaDecoder<'a> {
    pub schemas: &'a Schemas,
    /// The errors of the schemas that cannot be parsed. Parsed schemas are kept only in the shared cache, which bounds
    /// their memory.
    failures: BTreeMap<SchemaKey, SchemaError>,
    work: usize,
}

impl<'a> SchemaDecoder<'a> {
    pub fn new(schemas: &'a Schemas) -> Self {
        Self { schemas, failures: BTreeMap::new(), work: 0 }
    }

    /// The work done so far, as the number of bytes that could have been read in the same time.
    pub(crate) fn work(&self) -> usize {
        self.work
    }

    /// Whether the request must stop decoding.
    pub fn is_exhausted(&self) -> bool {
        self.work > WORK_MAX
    }

    /// Counts the work of a field that the caller has rejected without decoding it.
    pub(crate) fn count_failure(&mut self) {
        self.work += FAILURE_WORK;
    }

    /// Converts a payload, without its schema id, to at most `bytes_max` of JSON.
    pub fn decode(&mut self, key: SchemaKey, payload: &[u8], bytes_max: usize) -> Result<DecodedPayload, String> {
        let result = self.decode_payload(key, payload, bytes_max);
        match &result {
            Ok(decoded) if !decoded.json.is_empty() => self.work += decoded.json.len(),
            _ => self.count_failure(),
        }
        result
    }

    #[cfg(not(feature = "registry"))]
    #[expect(clippy::unused_self, reason = "the signature is that of a build with the registry")]
    fn decode_payload(&mut self, _: SchemaKey, _: &[u8], _: usize) -> Result<DecodedPayload, String> {
        Err(super::REGISTRY_IS_OFF.to_owned())
    }

    /// A few bytes can decode to many MiB and then turn out to be invalid, which leaves no JSON to measure the work by.
    /// So decode with a small limit first, and retry with the full limit only if the result is truncated. A retry that
    /// fails or is truncated again counts the full limit as work.
    #[cfg(feature = "registry")]
    fn decode_payload(&mut self, key: SchemaKey, payload: &[u8], bytes_max: usize) -> Result<DecodedPayload, String> {
        let schema = self.schema(key).map_err(|error| error.to_string())?;
        let first_limit = (FIRST_ATTEMPT_BYTES + FIRST_ATTEMPT_FACTOR * payload.len()).min(bytes_max);
        let mut record = schema.decode_within(payload, first_limit);
        if first_limit < bytes_max && record.as_ref().is_ok_and(|record| record.is_truncated) {
            record = schema.decode_within(payload, bytes_max);
            let is_complete = record.as_ref().is_ok_and(|record| !record.is_truncated);
            self.work += if is_complete { first_limit } else { bytes_max };
        }
        let record = record.map_err(|error| format!("it does not match its schema: {error}"))?;
        Ok(DecodedPayload {
            json: record.json,
            is_truncated: record.is_truncated,
            message: schema.message_name(payload),
            decimal_mask: record.decimal_mask,
        })
    }

    #[cfg(feature = "registry")]
    fn schema(&mut self, key: SchemaKey) -> Result<Arc<Schema>, SchemaError> {
        if let Some(error) = self.failures.get(&key) {
            return Err(error.clone());
        }
        let parsing = Work::default();
        let parsed = self.schemas.cache.get(&self.schemas.image, key, &parsing);
        self.work += usize::try_from(parsing.done() / PARSING_DIVISOR).unwrap_or(WORK_MAX);
        if let Err(error) = &parsed
            && self.failures.len() < FAILURES_MAX
        {
            self.failures.insert(key, error.clone());
        }
        parsed.map(|entry| entry.schema)
    }
}
