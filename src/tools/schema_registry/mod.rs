//! A client for Confluent-compatible schema registries. It returns schemas parsed, together with their references.

mod cache;
mod config;
pub mod copy;
mod transport;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use ring::digest::{SHA256, digest};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::cache::Cache;
pub use self::config::RegistryConfig;
use self::transport::Transport;
pub(crate) use streamkeeper_batch::schema::VersionSelector as Version;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_batch::schema::{DEPENDENCIES_MAX, DEPENDENCY_BYTES_MAX, Dependency, SCHEMA_BYTES_MAX, SchemaType};
use streamkeeper_schema::{Schema, Spelling};

/// The characters that are escaped in a path segment.
const SEGMENT_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// A failed lookup or registration. The message never contains credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegistryError {
    /// The subject, version or schema does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The schema exists, but cannot be parsed, exceeds a limit or cannot be copied.
    #[error("{0}")]
    Unusable(String),
    /// The registry cannot be reached or has rejected the request.
    #[error("{0}")]
    Failed(String),
}

/// A parsed schema from a registry.
#[derive(Debug)]
pub(crate) struct RegisteredSchema {
    pub(crate) key: SchemaKey,
    pub(crate) schema: Schema,
    /// A digest of the schema and its dependencies. Unlike an id, it means the same in every registry.
    pub(crate) fingerprint: String,
    /// Whether serializers must apply data contract rules, such as field encryption.
    pub(crate) has_rules: bool,
    /// The size of the schema's text, including its dependencies.
    text_bytes: usize,
}

pub(crate) type Lookup = Result<Arc<RegisteredSchema>, RegistryError>;

/// A schema in a response. Registries differ in whether they omit an empty field or send `null`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaResponse {
    id: Option<i32>,
    schema: String,
    schema_type: Option<SchemaType>,
    references: Option<Vec<Reference>>,
    rule_set: Option<RuleSet>,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
struct Reference {
    name: String,
    subject: String,
    version: i32,
}

impl Reference {
    fn bytes(&self) -> usize {
        size_of::<Self>() + self.name.len() + self.subject.len()
    }
}

/// A schema that another one refers to, under the name of the reference.
struct FetchedDependency {
    name: String,
    text: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RuleSet {
    domain_rules: Option<Vec<IgnoredAny>>,
    encoding_rules: Option<Vec<IgnoredAny>>,
}

impl RuleSet {
    /// Whether a serializer must apply rules to each record.
    fn applies_to_records(&self) -> bool {
        [&self.domain_rules, &self.encoding_rules].into_iter().flatten().any(|rules| !rules.is_empty())
    }
}

pub struct RegistryClient {
    transport: Transport,
    cache: Cache,
}

impl RegistryClient {
    /// Does not connect yet.
    pub fn new(config: RegistryConfig) -> Self {
        Self { transport: Transport::new(config), cache: Cache::default() }
    }

    /// The result of an earlier call of [`RegistryClient::schema`], if it is still cached.
    pub(crate) fn cached(&self, key: SchemaKey) -> Option<&Lookup> {
        self.cache.get(key)
    }

    /// Looks up a schema by its id or GUID. Every result except [`RegistryError::Failed`] is cached.
    pub(crate) async fn schema(&mut self, key: SchemaKey) -> Lookup {
        if let Some(lookup) = self.cache.get(key) {
            return lookup.clone();
        }
        let lookup = match self.fetch(key).await {
            Ok(response) => self.parse(key, response).await,
            Err(error) => Err(error),
        };
        if !matches!(lookup, Err(RegistryError::Failed(_))) {
            self.cache.insert(key, lookup.clone());
        }
        lookup
    }

    /// The stored text of a schema, and the texts of its direct and indirect references.
    pub async fn texts(&mut self, key: SchemaKey) -> Result<(String, Vec<String>), RegistryError> {
        let SchemaResponse { schema, references, .. } = self.fetch(key).await?;
        let dependencies = self.dependencies(key, references.unwrap_or_default()).await?;
        Ok((schema, dependencies.into_iter().map(|dependency| dependency.text).collect()))
    }

    async fn fetch(&mut self, key: SchemaKey) -> Result<SchemaResponse, RegistryError> {
        let path = match key {
            SchemaKey::Id(id) => format!("/schemas/ids/{id}"),
            SchemaKey::Guid(guid) => format!("/schemas/guids/{guid}"),
        };
        self.transport.call(&format!("schema {key}"), &path, None).await
    }

    /// Looks up a version of a subject.
    pub(crate) async fn version(&mut self, subject: &str, version: Version) -> Lookup {
        let name = match version {
            Version::Latest => format!("subject '{subject}'"),
            Version::Number(number) => format!("version {number} of subject '{subject}'"),
        };
        let path = format!("{}/{version}", versions_path(subject));
        let response: SchemaResponse = self.transport.call(&name, &path, None).await?;
        let id = response.id.ok_or_else(|| RegistryError::Failed(format!("the registry sent no id for {name}")))?;
        self.parse(SchemaKey::Id(id), response).await
    }

    /// The version numbers of a subject, in ascending order. Empty if the subject does not exist.
    pub(crate) async fn versions(&mut self, subject: &str) -> Result<Vec<i32>, RegistryError> {
        match self.transport.call(&format!("subject '{subject}'"), &versions_path(subject), None).await {
            Err(RegistryError::NotFound(_)) => Ok(Vec::new()),
            result => result,
        }
    }

    /// Registers a schema that has no references, unless the subject already has it. If the subject's latest version has
    /// rules, returns that version instead, so that the caller does not bypass the rules. Without `may_add`, it only looks
    /// the schema up.
    pub(crate) async fn register(
        &mut self,
        subject: &str,
        schema_type: SchemaType,
        text: &str,
        may_add: bool,
    ) -> Lookup {
        #[derive(Deserialize)]
        struct Registered {
            id: i32,
        }
        let body = json!({ "schema": text, "schemaType": schema_type });
        let name = format!("the {} schema of subject '{subject}'", if may_add { "new" } else { "given" });
        let path = if may_add { versions_path(subject) } else { format!("/subjects/{}", segment(subject)) };
        let Registered { id } = self.transport.call(&name, &path, Some(&body)).await?;
        // Look for rules in the latest version, because `id` may belong to an older version that has none.
        match self.version(subject, Version::Latest).await {
            Ok(latest) if latest.has_rules => Ok(latest),
            Err(error @ RegistryError::Failed(_)) => Err(error),
            _ => self.schema(SchemaKey::Id(id)).await,
        }
    }

    async fn parse(&mut self, key: SchemaKey, response: SchemaResponse) -> Lookup {
        let SchemaResponse { schema: text, schema_type, references, rule_set, .. } = response;
        if text.len() > SCHEMA_BYTES_MAX {
            return Err(unusable(key, &format_args!("it is larger than {SCHEMA_BYTES_MAX} bytes")));
        }

        let fetched = self.dependencies(key, references.unwrap_or_default()).await?;
        let dependencies: Vec<_> =
            fetched.iter().map(|FetchedDependency { name, text }| Dependency { name, text }).collect();
        let dependency_bytes: usize = fetched.iter().map(|dependency| dependency.text.len()).sum();
        let schema = Schema::parse(schema_type.unwrap_or_default(), &text, &dependencies);
        let schema = schema.map_err(|error| unusable(key, &error))?;
        Ok(Arc::new(RegisteredSchema {
            key,
            fingerprint: fingerprint(&schema, &fetched),
            schema,
            has_rules: rule_set.is_some_and(|rule_set| rule_set.applies_to_records()),
            text_bytes: text.len() + dependency_bytes,
        }))
    }

    /// Fetches the names and texts of the direct and indirect references. Each schema comes after its own references.
    async fn dependencies(
        &mut self,
        key: SchemaKey,
        references: Vec<Reference>,
    ) -> Result<Vec<FetchedDependency>, RegistryError> {
        let mut resolved = Vec::new();
        let mut names = BTreeSet::new();
        let mut bytes = 0;
        // The path of a depth-first search. Each entry is a dependency and its unvisited references. The first entry
        // has `None`, because the root schema is not a dependency.
        let mut stack = vec![(None, references.into_iter())];
        while let Some((_, unvisited)) = stack.last_mut() {
            let Some(Reference { name, subject, version }) = unvisited.next() else {
                if let Some((Some(dependency), _)) = stack.pop() {
                    resolved.push(dependency);
                }
                continue;
            };
            let is_new = names.insert(name.clone());
            if !is_new {
                continue;
            }
            if names.len() > DEPENDENCIES_MAX {
                return Err(unusable(key, &format_args!("it refers to more than {DEPENDENCIES_MAX} schemas")));
            }

            let description = format!("version {version} of subject '{subject}'");
            let path = format!("{}/{version}?deleted=true", versions_path(&subject));
            let response: SchemaResponse = match self.transport.call(&description, &path, None).await {
                Err(RegistryError::NotFound(reason)) => return Err(unusable(key, &reason)),
                response => response?,
            };
            let references = response.references.unwrap_or_default();
            bytes += response.schema.len() + references.iter().map(Reference::bytes).sum::<usize>();
            if bytes > DEPENDENCY_BYTES_MAX {
                return Err(unusable(key, &format_args!("its references exceed {DEPENDENCY_BYTES_MAX} bytes")));
            }
            stack.push((Some(FetchedDependency { name, text: response.schema }), references.into_iter()));
        }
        Ok(resolved)
    }
}

fn fingerprint(schema: &Schema, dependencies: &[FetchedDependency]) -> String {
    let texts: BTreeSet<_> = dependencies.iter().map(|dependency| (&dependency.name, &dependency.text)).collect();
    let content = json!([schema.schema_type(), schema.identity(Spelling::Normalized), texts]).to_string();
    let hash = digest(&SHA256, content.as_bytes());
    let prefix = hash.as_ref().first_chunk().expect("a SHA-256 digest has 32 bytes");
    format!("{:016x}", u64::from_be_bytes(*prefix))
}

fn versions_path(subject: &str) -> String {
    format!("/subjects/{}/versions", segment(subject))
}

fn segment(subject: &str) -> impl fmt::Display {
    utf8_percent_encode(subject, SEGMENT_ESCAPES)
}

fn unusable(key: SchemaKey, reason: &dyn fmt::Display) -> RegistryError {
    RegistryError::Unusable(format!("schema {key} cannot be used: {reason}"))
}
