//! Brings back the schemas of the restored records, under their ids and with the schemas that they refer to.
//!
//! A schema returns to its subject, unless that subject has been used for other schemas since. It then gets a subject of
//! its own, because records name only the id.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_client::admin::{Admin, Node};
use streamkeeper_tools::schema_registry::copy::{Api, IMPORT, READWRITE, VersionName, describe};
use streamkeeper_tools::schema_registry::{RegistryClient, RegistryConfig, RegistryError};

use super::capacity::BrokerSettings;
use super::{Backup, Options, print_line};
use crate::contents::StoredSchema;
use crate::{BackupError, rejected};

const REGISTRY_ADVICE: &str = "--schema-registry URL selects the registry, and bearer.auth.token in the file of \
    --command-config is its token";

/// The changes to the registry.
pub(super) struct SchemaPlan<'a> {
    backup: &'a Backup,
    /// `None` if there is nothing to look up, or the user has given up the schemas.
    api: Option<Api>,
    /// The versions to import, each after those that it refers to.
    imports: Vec<(&'a StoredSchema, VersionName, Value)>,
    /// The subjects that are or will be in import mode, with the modes that they end in.
    modes: BTreeMap<String, Option<String>>,
}

/// What the registry has under the key of a schema.
#[derive(PartialEq, Eq)]
enum Found {
    Same,
    Other,
    Nothing,
}

impl<'a> SchemaPlan<'a> {
    /// `used` are the schemas that the records of `topics` refer to.
    pub(super) async fn new(
        admin: &Admin,
        broker: &BrokerSettings,
        backup: &'a Backup,
        (topics, used): (&[&str], &BTreeSet<SchemaKey>),
        options: &Options<'_>,
    ) -> Result<Self, BackupError> {
        let nothing = || Self { backup, api: None, imports: Vec::new(), modes: BTreeMap::new() };
        let Some(first) = used.first() else { return Ok(nothing()) };
        let mut plan = nothing();
        let result = match options.schema_registry.map(str::to_owned).or_else(|| own_registry(admin, broker)) {
            Some(url) => {
                let config = RegistryConfig::read(&url, options.command_config).map_err(|error| rejected(&error))?;
                let mut api = Api(RegistryClient::new(config));
                let problems = plan.add(&mut api, topics, used).await;
                plan.api = Some(api);
                problems
            }
            None => Err(RegistryError::Failed("the broker configs that this user may read name no registry".into())),
        };
        match result {
            Ok(problems) => problems.iter().try_for_each(|problem| backup.tolerate(problem)).map(|()| plan),
            Err(error) => {
                let problem =
                    format!("records use schema {first}, which cannot be restored: {error}. {REGISTRY_ADVICE}");
                backup.tolerate(&problem).map(|()| nothing())
            }
        }
    }

    /// Plans the imports. Returns a sentence for each schema that cannot come back.
    async fn add(
        &mut self,
        api: &mut Api,
        topics: &[&str],
        used: &BTreeSet<SchemaKey>,
    ) -> Result<Vec<String>, RegistryError> {
        let contents = &self.backup.contents;
        let mut problems = Vec::new();
        let mut missing = BTreeMap::new();
        // The versions that have each schema once the planned imports are done.
        let mut places: BTreeMap<i32, Vec<VersionName>> = BTreeMap::new();
        let mut referenced = BTreeSet::new();
        let mut visited = BTreeSet::new();
        let mut pending: Vec<_> = used.iter().copied().collect();
        while let Some(key) = pending.pop() {
            let Some(schema) = contents.schema(key).filter(|_| visited.insert(key)) else { continue };
            let (id, id_key) = (schema.id, SchemaKey::Id(schema.id));
            match self.look_up(api, key, schema).await? {
                Found::Same => {
                    let versions = api.versions_with(id).await?;
                    self.end_interrupted_import(api, schema, &versions).await?;
                    places.insert(id, versions);
                }
                Found::Nothing if key == id_key || self.look_up(api, id_key, schema).await? == Found::Nothing => {
                    for reference in &schema.value.references {
                        referenced.insert((reference.subject.to_string(), reference.version));
                        pending.push(SchemaKey::Id(reference.id));
                    }
                    missing.insert(id, schema);
                }
                Found::Other | Found::Nothing => problems.push(format!(
                    "records need schema {key}{}, but the registry has another schema under that id or in its \
                     references, so consumers could misread them",
                    schema.versions.keys().next().map(|name| format!(" ({})", describe(name))).unwrap_or_default()
                )),
            }
        }

        let is_wanted =
            |name: &VersionName| referenced.contains(name) || topics.iter().any(|topic| name.0.starts_with(topic));
        while let Some((schema, body)) = missing.values().find_map(|it| Some((*it, import_body(it, &places)?))) {
            missing.remove(&schema.id);
            let names = self.choose_versions(api, schema, is_wanted).await?;
            for name in &names {
                self.plan_import_mode(api, &name.0).await?;
                self.imports.push((schema, name.clone(), body.clone()));
            }
            places.insert(schema.id, names);
        }
        problems.extend(missing.keys().map(|id| format!("schema {id} refers to a schema that cannot be restored")));
        Ok(problems)
    }

    async fn look_up(&self, api: &mut Api, key: SchemaKey, schema: &StoredSchema) -> Result<Found, RegistryError> {
        match api.0.texts(key).await {
            Ok((text, others)) if self.backup.contents.is_same_schema(schema, &text, &others) => Ok(Found::Same),
            Ok(_) => Ok(Found::Other),
            Err(RegistryError::NotFound(_)) => Ok(Found::Nothing),
            Err(error) => Err(error),
        }
    }

    /// The versions to import a schema as. Subjects that have nothing to do with the restore stay unchanged.
    async fn choose_versions(
        &self,
        api: &mut Api,
        schema: &StoredSchema,
        is_wanted: impl Fn(&VersionName) -> bool,
    ) -> Result<Vec<VersionName>, RegistryError> {
        let mut wanted: Vec<_> = schema.versions.keys().filter(|name| is_wanted(name)).collect();
        if wanted.is_empty() {
            wanted.extend(schema.versions.keys().next());
        }
        let mut names = Vec::new();
        for name @ (subject, _) in wanted {
            let is_as_in_backup = |(number, id)| {
                let stored = self.backup.contents.schema(SchemaKey::Id(id));
                stored.is_some_and(|stored| stored.versions.contains_key(&(subject.clone(), number)))
            };
            if api.ids_in(subject).await?.into_iter().all(is_as_in_backup) {
                names.push(name.clone());
            }
        }
        if names.is_empty() {
            let subject = own_subject(schema);
            let last = api.ids_in(&subject).await?.into_keys().next_back().unwrap_or(0);
            names.push((subject, last.saturating_add(1)));
        }
        Ok(names)
    }

    async fn plan_import_mode(&mut self, api: &mut Api, subject: &str) -> Result<(), RegistryError> {
        let (own, global) = (api.mode(subject).await?, api.mode("").await?);
        let effective = if global.as_deref() == Some("READONLY_OVERRIDE") { &global } else { &own };
        if let Some(mode) = effective.as_deref().or(global.as_deref()).filter(|it| ![READWRITE, IMPORT].contains(it)) {
            return Err(RegistryError::Failed(format!("subject '{subject}' is in {mode} mode; make it {READWRITE}")));
        }
        self.modes.insert(subject.to_owned(), own.filter(|mode| mode != IMPORT));
        Ok(())
    }

    /// An interrupted restore can leave a subject in import mode, which rejects the schemas of producers.
    async fn end_interrupted_import(
        &mut self,
        api: &mut Api,
        schema: &StoredSchema,
        versions: &[VersionName],
    ) -> Result<(), RegistryError> {
        for name @ (subject, _) in versions {
            let may_be_imported = schema.versions.contains_key(name) || *subject == own_subject(schema);
            if may_be_imported && api.mode(subject).await?.as_deref() == Some(IMPORT) {
                self.modes.insert(subject.clone(), None);
            }
        }
        Ok(())
    }

    /// Imports the schemas, and reads them back.
    pub(super) async fn write(&mut self) -> Result<(), BackupError> {
        let Some(mut api) = self.api.take() else { return Ok(()) };
        for (schema, name, body) in &self.imports {
            let mut body = body.clone();
            if let Some(fields) = body.as_object_mut() {
                fields.insert("version".to_owned(), json!(name.1));
                fields.insert("deleted".to_owned(), json!(schema.versions.get(name) == Some(&true)));
            }
            api.set_mode(&name.0, Some(IMPORT)).await?;
            api.import(name, &body).await?;
            if self.look_up(&mut api, SchemaKey::Id(schema.id), schema).await? != Found::Same {
                return Err(rejected(&format!("the registry has not stored schema {} as it was sent", schema.id)));
            }
        }
        for (subject, mode) in &self.modes {
            api.set_mode(subject, mode.as_deref()).await?;
        }
        Ok(())
    }

    pub(super) fn print(&self, is_dry_run: bool) -> Result<(), BackupError> {
        let restored = if is_dry_run { "would restore" } else { "restored" };
        for (schema, name, _) in &self.imports {
            print_line(&format!("{restored} schema {} as {}", schema.id, describe(name)))?;
        }
        Ok(())
    }
}

fn own_subject(schema: &StoredSchema) -> String {
    format!("restored-schema-{}", schema.id)
}

/// The request that imports a schema, without its version. `None` unless each schema that it refers to has a place.
fn import_body(schema: &StoredSchema, places: &BTreeMap<i32, Vec<VersionName>>) -> Option<Value> {
    let value = &*schema.value;
    let mut guid = value.imported_guid.clone();
    let mut references = Vec::new();
    for reference in &value.references {
        let places = places.get(&reference.id)?;
        let mut place = &(reference.subject.to_string(), reference.version);
        if !places.contains(place) {
            place = places.first()?;
            // Records may name the GUID, which depends on the references.
            guid.get_or_insert_with(|| value.content_guid().to_string());
        }
        references.push(json!({"name": reference.name, "subject": place.0, "version": place.1}));
    }
    let [metadata, rule_set] = [&value.contract.metadata, &value.contract.rule_set]
        .map(|text| serde_json::from_str::<Value>(text.as_ref()?).ok());
    Some(json!({
        "id": schema.id,
        "guid": guid,
        "schemaType": value.schema_type,
        "schema": value.text,
        "references": references,
        "metadata": metadata,
        "ruleSet": rule_set,
    }))
}

impl From<RegistryError> for BackupError {
    fn from(error: RegistryError) -> Self {
        rejected(&error)
    }
}

/// The URL of the broker's own registry, on the broker's advertised host.
fn own_registry(admin: &Admin, broker: &BrokerSettings) -> Option<String> {
    let (_, port) = broker.0.get("schema.registry.listen")?.rsplit_once(':')?;
    let port = port.parse().ok().filter(|port| *port != 0)?;
    let address = Node { port, ..admin.nodes().values().next()?.clone() }.address();
    Some(format!("{}://{address}", url_scheme(broker)))
}

/// The registry uses TLS if the HTTP server does.
fn url_scheme(broker: &BrokerSettings) -> &'static str {
    let has_tls = broker.0.get("http.ssl.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
    if has_tls { "https" } else { "http" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_registry_uses_tls_if_the_http_server_does() {
        for (value, expected) in [("true", "https"), ("TRUE", "https"), ("false", "http")] {
            let broker = BrokerSettings([("http.ssl.enable".to_owned(), value.to_owned())].into());
            assert_eq!(url_scheme(&broker), expected);
        }
    }
}
