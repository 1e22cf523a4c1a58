//! Encodes JSON keys and values with the schemas in a registry.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use bytes::Bytes;
use streamkeeper_client::records::Record;
use streamkeeper_protocol::schema::SchemaType;
use streamkeeper_protocol::schema::wire::{self, SchemaKey};

use crate::json_record::{InputForm, InputRecord, InputSchema};
use crate::registry::{Part, Parts};
use crate::schema_registry::{RegisteredSchema, RegistryClient, RegistryConfig, RegistryError, Version};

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
    /// The subjects of the schema ids that records have named.
    subjects: BTreeMap<i32, Vec<String>>,
}

impl Encoder {
    pub(super) fn new(EncodePlan { registry, parts }: EncodePlan) -> Self {
        Self { client: RegistryClient::new(registry), parts, by_topic: Parts::default(), subjects: BTreeMap::new() }
    }

    /// Replaces the JSON in a record's key and value with its encoded form.
    pub(super) async fn encode(&mut self, topic: &str, line: &mut InputRecord) -> Result<(), String> {
        for part in [Part::Key, Part::Value] {
            let failed = |reason| format!("cannot encode the {part}: {reason}");
            let form = line.forms.get(part);
            if let (Some(source), InputSchema::Named(SchemaKey::Id(id)), SchemaChoice::Default) =
                (&line.topic, &form.schema, &self.parts.get(part).schema)
            {
                self.check_id(*id, part, [source, topic]).await.map_err(failed)?;
            }
            self.encode_part(topic, part, form, &mut line.record).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Rejects the id of a copied record if only other topics than its source and target have that schema. The record
    /// may come from another registry, in which the id stands for another schema.
    async fn check_id(&mut self, id: i32, part: Part, topics: [&str; 2]) -> Result<(), String> {
        let subjects = match self.subjects.entry(id) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(self.client.subjects_of(id).await.map_err(|error| error.to_string())?),
        };
        let is_foreign = |subject: &String| {
            // A subject may start with `:.CONTEXT:`.
            let name = subject.rsplit(':').next().unwrap_or_default();
            let owner = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"));
            owner.is_some_and(|owner| !topics.contains(&owner))
        };
        match subjects.first() {
            Some(subject) if subjects.iter().all(is_foreign) => Err(format!(
                "in this registry, schema {id} belongs to another topic's subject, '{subject}'; choose the schema with \
                 --{part}-version latest or --{part}-subject, or copy within one registry without --schema-registry"
            )),
            _ => Ok(()),
        }
    }

    async fn encode_part(
        &mut self,
        topic: &str,
        part: Part,
        form: &InputForm,
        record: &mut Record,
    ) -> Result<(), String> {
        let data = if part == Part::Key { &mut record.key } else { &mut record.value };
        let choice = &self.parts.get(part).schema;
        let lookup = match (&form.schema, choice) {
            (InputSchema::Raw, _) | (_, SchemaChoice::Plain) | (InputSchema::None, SchemaChoice::Default) => None,
            (InputSchema::Named(schema_key), SchemaChoice::Default) => Some(self.client.schema(*schema_key).await),
            (InputSchema::Unspecified | InputSchema::None, _) if data.is_none() => None,
            _ => self.resolve(topic, part).await.transpose(),
        };
        // Without a schema, the data is written unchanged.
        let Some(lookup) = lookup else { return Ok(()) };
        let registered = lookup.map_err(|error| error.to_string())?;

        let json = match (data.as_deref().map(str::from_utf8), &form.schema) {
            (None, _) => Cow::Borrowed("null"),
            (Some(Err(_)), _) => return Err("it is not UTF-8".to_owned()),
            (Some(Ok(text)), _) if form.is_string => serde_json::Value::from(text).to_string().into(),
            // Write the text `null` as null data. Serializers do the same, and `consume` prints a tombstone as `null`.
            (Some(Ok(text)), InputSchema::Unspecified) if text.trim() == "null" => {
                *data = None;
                return Ok(());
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
        Ok(())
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
