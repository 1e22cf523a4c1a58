//! Decodes keys and values to JSON with the schemas in a registry.
//!
//! Records are formatted in a callback that cannot wait. A record whose schema is not cached is therefore deferred, and
//! read again after [`Decoder::load_missing`].

use std::collections::BTreeMap;

use streamkeeper_batch::schema::wire::{self, SchemaKey};
use streamkeeper_client::records::FetchedRecord;

use crate::json_record::Decoded;
use crate::registry::{Part, Parts};
use crate::schema_registry::{RegistryClient, RegistryConfig, RegistryError};

/// Which keys or values are decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decoding {
    Never,
    /// Data is decoded only if it names a schema.
    IfFramed,
    /// All data is decoded. Data that does not name a schema is an error.
    Always,
}

#[derive(Clone, Debug)]
pub(super) struct DecodePlan {
    pub(super) registry: RegistryConfig,
    pub(super) parts: Parts<Decoding>,
}

#[derive(Debug)]
pub(super) enum FormatError {
    /// The record can be formatted after [`Decoder::load_missing`].
    Deferred,
    Invalid(String),
}

/// A lookup that a deferred record needs.
enum Missing {
    Schema(SchemaKey),
    KeySubject { topic: String },
}

pub(super) struct Decoder {
    client: RegistryClient,
    parts: Parts<Decoding>,
    /// Whether the subject `TOPIC-key` exists, by topic.
    has_key_subject: BTreeMap<String, bool>,
    /// The next lookup, and the location of the record that needs it.
    missing: Option<(Missing, String)>,
    suggests_options: bool,
    /// Whether a record has had fields that its schema lacks.
    pub(super) has_dropped_fields: bool,
}

impl Decoder {
    /// With `suggests_options`, errors name the option of `streamkeeper consume` that turns decoding off.
    pub(super) fn new(plan: DecodePlan, suggests_options: bool) -> Self {
        let DecodePlan { registry, parts } = plan;
        let client = RegistryClient::new(registry);
        Self {
            client,
            parts,
            has_key_subject: BTreeMap::new(),
            missing: None,
            suggests_options,
            has_dropped_fields: false,
        }
    }

    /// Decodes the key and the value. A part is `None` if it is null, has no schema or is not to be decoded.
    pub(super) fn decode(&mut self, fetched: &FetchedRecord<'_>) -> Result<Parts<Option<Decoded>>, FormatError> {
        Parts::try_from_fn(|part| self.decode_part(fetched, part))
    }

    fn decode_part(&mut self, fetched: &FetchedRecord<'_>, part: Part) -> Result<Option<Decoded>, FormatError> {
        let decoding = *self.parts.get(part);
        let data = if part == Part::Key { fetched.record.key } else { fetched.record.value };
        let Some(data) = data else { return Ok(None) };
        if decoding == Decoding::Never {
            return Ok(None);
        }
        let location = || format!("{part} of {}, offset {}", fetched.partition, fetched.offset);
        let schema_header = fetched.record.headers.clone().filter(|(name, _)| *name == part.header()).last();
        let header = schema_header.and_then(|(_, value)| value);
        let Some((schema_key, payload)) = wire::split(data, header) else {
            if decoding == Decoding::Always {
                return Err(FormatError::Invalid(format!("{}: it does not start with a schema id", location())));
            }
            return Ok(None);
        };
        // Ids start at 1, so a lower one indicates other data, such as a small long.
        if decoding == Decoding::IfFramed && matches!(schema_key, SchemaKey::Id(..=0)) {
            return Ok(None);
        }

        // A large long, such as a timestamp, looks like a schema id followed by three bytes. A key of that size is
        // therefore decoded only if the topic has a key subject.
        let may_be_long = wire::may_be_long(data.len(), header);
        if may_be_long && part == Part::Key && decoding == Decoding::IfFramed {
            let topic = &fetched.partition.topic;
            match self.has_key_subject.get(topic) {
                None => return Err(self.defer(Missing::KeySubject { topic: topic.clone() }, location())),
                Some(false) => return Ok(None),
                Some(true) => {}
            }
        }

        let reason = match self.client.cached(schema_key) {
            None => return Err(self.defer(Missing::Schema(schema_key), location())),
            Some(Err(error)) => error.to_string(),
            Some(Ok(registered)) => match registered.schema.decode_whole(&payload) {
                Ok(record) => {
                    self.has_dropped_fields |= record.has_unknown_fields;
                    let message = registered.schema.message_name(&payload);
                    let fingerprint = registered.fingerprint.clone();
                    return Ok(Some(Decoded { json: record.json, key: schema_key, fingerprint, message }));
                }
                Err(error) => format!("cannot decode it with schema {schema_key}: {error}"),
            },
        };
        let advice = if self.suggests_options && decoding == Decoding::IfFramed {
            format!(" (if the {part}s have no schema, use --{part}-as long or --{part}-as bytes)")
        } else {
            String::new()
        };
        Err(FormatError::Invalid(format!("{}: {reason}{advice}", location())))
    }

    fn defer(&mut self, missing: Missing, location: String) -> FormatError {
        self.missing = Some((missing, location));
        FormatError::Deferred
    }

    /// Does the lookup that the last deferred record needs. Returns whether a lookup was pending.
    pub(super) async fn load_missing(&mut self) -> Result<bool, String> {
        let Some((missing, location)) = self.missing.take() else { return Ok(false) };
        let error = match missing {
            Missing::Schema(schema_key) => self.client.schema(schema_key).await.err(),
            Missing::KeySubject { topic } => {
                let lookup = self.client.versions(&Part::Key.subject(&topic)).await;
                if let Ok(versions) = &lookup {
                    self.has_key_subject.insert(topic, !versions.is_empty());
                }
                lookup.err()
            }
        };
        match error {
            Some(RegistryError::Failed(reason)) => Err(format!("{location}: {reason}")),
            // Other errors are cached, and reported when the record is read again.
            _ => Ok(true),
        }
    }
}
