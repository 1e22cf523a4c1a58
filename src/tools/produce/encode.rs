//! Encodes JSON keys and values with the schemas in a registry.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde_json::Value;
use streamkeeper_batch::schema::SchemaType;
use streamkeeper_batch::schema::wire::{self, SchemaKey};

use crate::json_record::{InputRecord, InputSchema};
use crate::registry::{Part, Parts};
use crate::schema_registry::{Lookup, RegisteredSchema, RegistryClient, RegistryConfig, RegistryError, Version};

/// The schema that the command line selects. The *default subject* is `TOPIC-key` or `TOPIC-value`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SchemaChoice {
    /// The schema that a JSON record names, or else the latest version of the default subject. Keys are not encoded if
    /// that subject does not exist.
    Default,
    /// The data is written unchanged.
    Plain,
    Id(i32),
    Version {
        /// `None` means the default subject.
        subject: Option<String>,
        version: Version,
    },
    /// The schema is registered under the default subject.
    New {
        schema_type: SchemaType,
        text: String,
        /// Otherwise the subject must have the schema already.
        may_register: bool,
    },
}

#[derive(Debug)]
pub(super) struct PartPlan {
    pub(super) schema: SchemaChoice,
    /// The Protobuf message, if it is not the first.
    pub(super) message: Option<String>,
}

#[derive(Debug)]
pub(super) struct EncodePlan {
    pub(super) registry: RegistryConfig,
    pub(super) parts: Parts<PartPlan>,
}

pub(super) struct Encoder {
    client: RegistryClient,
    parts: Parts<PartPlan>,
    /// The schemas by topic. Each is looked up once, so `latest` does not change during a run.
    by_topic: Parts<BTreeMap<String, Option<Arc<RegisteredSchema>>>>,
    /// The schemas of copied records whose ids mean something else in this registry, by fingerprint.
    by_fingerprint: BTreeMap<String, Arc<RegisteredSchema>>,
}

impl Encoder {
    pub(super) fn new(EncodePlan { registry, parts }: EncodePlan) -> Self {
        let client = RegistryClient::new(registry);
        Self { client, parts, by_topic: Parts::default(), by_fingerprint: BTreeMap::new() }
    }

    /// Replaces the JSON in a record's key and value with its encoded form. Returns whether the key has the schema id
    /// that its line names. Otherwise the key's bytes differ from those in the source.
    pub(super) async fn encode(&mut self, topic: &str, line: &mut InputRecord) -> Result<bool, String> {
        let failed = |part: Part| move |reason| format!("cannot encode the {part}: {reason}");
        let used = self.encode_part(topic, Part::Key, line).await.map_err(failed(Part::Key))?;
        self.encode_part(topic, Part::Value, line).await.map_err(failed(Part::Value))?;
        Ok(match line.forms.key.schema {
            InputSchema::Named(named) => used == Some(named),
            _ => used.is_none(),
        })
    }

    /// Finds the schema with a fingerprint: under the id that it had in the source's registry, or in one of `subjects`.
    async fn find(&mut self, key: SchemaKey, fingerprint: &str, subjects: impl Iterator<Item = String>) -> Lookup {
        let ends_search = |lookup: &Lookup| match lookup {
            Ok(schema) => schema.fingerprint == fingerprint,
            Err(error) => matches!(error, RegistryError::Failed(_)),
        };
        let by_id = self.client.schema(key).await;
        if ends_search(&by_id) {
            return by_id;
        }
        if let Some(schema) = self.by_fingerprint.get(fingerprint) {
            return Ok(Arc::clone(schema));
        }

        let mut subjects: Vec<String> = subjects.collect();
        subjects.dedup();
        for subject in &subjects {
            for number in self.client.versions(subject).await?.into_iter().rev() {
                let lookup = self.client.version(subject, Version::Number(number)).await;
                if ends_search(&lookup) {
                    return Ok(Arc::clone(self.by_fingerprint.entry(fingerprint.to_owned()).or_insert(lookup?)));
                }
            }
        }
        Err(RegistryError::NotFound(format!(
            "this registry has the record's schema neither as schema {key} nor in subject '{}'; register it there, or \
             convert the records with --key-version or --value-version",
            subjects.join("' or '")
        )))
    }

    /// Returns the schema that was used.
    async fn encode_part(
        &mut self,
        topic: &str,
        part: Part,
        line: &mut InputRecord,
    ) -> Result<Option<SchemaKey>, String> {
        let InputRecord { topic: source_topic, record, forms, source, .. } = line;
        let form = forms.get(part);
        let data = if part == Part::Key { &mut record.key } else { &mut record.value };
        let choice = &self.parts.get(part).schema;
        let mut may_be_foreign = false;
        let lookup = match (&form.schema, choice) {
            (InputSchema::Raw, _) | (_, SchemaChoice::Plain) | (InputSchema::None, SchemaChoice::Default) => None,
            (InputSchema::Named(schema_key), SchemaChoice::Default) => {
                if let Some(fingerprint) = &form.fingerprint {
                    let subjects = [topic].into_iter().chain(source_topic.as_deref()).map(|it| part.subject(it));
                    Some(self.find(*schema_key, fingerprint, subjects).await)
                } else {
                    may_be_foreign = source.is_some();
                    Some(self.client.schema(*schema_key).await)
                }
            }
            (InputSchema::Unspecified | InputSchema::None, _) if data.is_none() => None,
            _ => self.resolve(topic, part).await.transpose(),
        };
        // Without a schema, the data is written unchanged.
        let Some(lookup) = lookup else { return Ok(None) };
        let registered = lookup.map_err(|error| error.to_string())?;

        let json = match (data.as_deref().map(str::from_utf8), &form.schema) {
            (None, _) => Cow::Borrowed("null"),
            (Some(Err(_)), _) => return Err("it is not UTF-8".to_owned()),
            (Some(Ok(text)), _) if form.is_string => Value::from(text).to_string().into(),
            // Write the text `null` as null data. Serializers do the same, and `consume` prints a tombstone as `null`.
            (Some(Ok(text)), InputSchema::Unspecified) if text.trim() == "null" => {
                *data = None;
                return Ok(None);
            }
            (Some(Ok(text)), _) => text.into(),
        };

        let RegisteredSchema { key: schema_key, schema, has_rules, .. } = &*registered;
        if *has_rules {
            return Err(format!("schema {schema_key} has data contract rules, which this tool cannot apply"));
        }
        let own_message = if schema.schema_type() == SchemaType::Protobuf { form.message.as_deref() } else { None };
        let message = self.parts.get(part).message.as_deref().or(own_message);
        let payload = schema.encode(&json, message).map_err(|error| format!("schema {schema_key}: {error}"))?;
        if may_be_foreign && !schema.decode(&payload).is_ok_and(|decoded| is_same_json(&decoded, &json)) {
            return Err(format!(
                "schema {schema_key} would change it, so the record was edited or comes from another registry; choose \
                 the schema with --{part}-schema-id or --{part}-version"
            ));
        }
        // Remove any schema header that the input record has, because it would name another schema.
        record.headers.retain(|(name, _)| name != part.header());
        *data = Some(match *schema_key {
            SchemaKey::Id(id) => wire::frame(id, &payload).into(),
            SchemaKey::Guid(guid) => {
                let (header, rest) = wire::header(guid, schema.schema_type(), &payload);
                record.headers.push((Bytes::from_static(part.header()), Some(header.into())));
                Bytes::copy_from_slice(rest)
            }
        });
        Ok(Some(*schema_key))
    }

    /// The schema that the command line selects for a topic, or `None` if the data is written unchanged.
    async fn resolve(&mut self, topic: &str, part: Part) -> Result<Option<Arc<RegisteredSchema>>, RegistryError> {
        let by_topic = if part == Part::Key { &mut self.by_topic.key } else { &mut self.by_topic.value };
        if let Some(schema) = by_topic.get(topic) {
            return Ok(schema.clone());
        }

        let PartPlan { schema: choice, message } = self.parts.get(part);
        let default = part.subject(topic);
        let schema = match choice {
            SchemaChoice::Plain => None,
            SchemaChoice::Default => match self.client.version(&default, Version::Latest).await {
                Err(RegistryError::NotFound(_)) if part == Part::Key && message.is_none() => None,
                lookup => Some(lookup?),
            },
            SchemaChoice::Id(id) => Some(self.client.schema(SchemaKey::Id(*id)).await?),
            SchemaChoice::Version { subject, version } => {
                Some(self.client.version(subject.as_ref().unwrap_or(&default), *version).await?)
            }
            SchemaChoice::New { schema_type, text, may_register } => {
                Some(self.client.register(&default, *schema_type, text, *may_register).await?)
            }
        };
        by_topic.insert(topic.to_owned(), schema.clone());
        Ok(schema)
    }
}

fn is_same_json(left: &str, right: &str) -> bool {
    let parse = |text| serde_json::from_str::<Value>(text).ok();
    left == right || parse(left).is_some_and(|left| Some(left) == parse(right))
}
