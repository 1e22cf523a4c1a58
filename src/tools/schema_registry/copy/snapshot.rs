//! Everything that a registry lists, read into memory.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use streamkeeper_base::types::CollectMap;

use super::api::{Api, Label, Listed};
use super::version::Version;
use super::{Result, VersionName, describe};
use crate::schema_registry::RegistryError;

/// Four times the default of `schema.registry.max.bytes`.
const SNAPSHOT_BYTES_MAX: usize = 1 << 30;

/// The settings of a subject, or of the whole registry.
#[derive(Clone)]
pub(super) struct Scope {
    pub(super) config: Option<Value>,
    pub(super) mode: Option<String>,
}

#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) versions: BTreeMap<VersionName, Version>,
    /// By subject. The empty subject stands for the whole registry.
    pub(super) scopes: BTreeMap<String, Scope>,
    /// The subjects of which something could not be read.
    pub(super) incomplete: BTreeSet<String>,
    pub(super) failures: Vec<String>,
    bytes: usize,
}

impl Snapshot {
    pub(super) async fn read(api: &mut Api) -> Result<Self> {
        let mut snapshot = Self::default();
        let live = api.subjects(Listed::Live).await?;
        snapshot.read_scope(api, "").await?;
        for subject in api.subjects(Listed::LiveAndDeleted).await?.union(&live) {
            let failure_count = snapshot.failures.len();
            let result = snapshot.read_subject(api, subject, live.contains(subject)).await;
            if snapshot.bytes > SNAPSHOT_BYTES_MAX {
                return Err(RegistryError::Failed(
                    "a registry with more than 1 GiB of schemas cannot be copied".into(),
                ));
            }
            api.tolerate(result, &mut snapshot.failures).await?;
            if snapshot.failures.len() > failure_count {
                snapshot.incomplete.insert(subject.clone());
            }
        }
        snapshot.resolve_latest_references();
        Ok(snapshot)
    }

    /// Adds the settings of a subject, unless they have been read.
    pub(super) async fn read_scope(&mut self, api: &mut Api, subject: &str) -> Result<()> {
        if !self.scopes.contains_key(subject) {
            let scope = Scope { config: api.config(subject, "").await?, mode: api.mode(subject).await? };
            self.scopes.insert(subject.to_owned(), scope);
        }
        Ok(())
    }

    async fn read_subject(&mut self, api: &mut Api, subject: &str, is_live: bool) -> Result<()> {
        let obstacle = |reason: &str| Err(RegistryError::Unusable(format!("subject '{subject}' {reason}")));
        if subject.starts_with(":.") {
            return obstacle("is in a context, and contexts are not supported");
        }
        let config = api.config(subject, "").await?;
        if config.as_ref().and_then(|config| config.get("alias")?.as_str()).is_some_and(|alias| !alias.is_empty()) {
            return obstacle("is an alias, which hides its own versions; remove the alias during the copy");
        }
        // List the live versions last. Otherwise a version registered between the calls would look soft-deleted.
        let all = api.versions(subject, Listed::LiveAndDeleted).await?;
        let live = api.versions(subject, Listed::Live).await?;
        if live.is_empty() && (is_live || all.is_empty()) {
            return obstacle("is listed, but its versions were not found");
        }
        self.scopes.insert(subject.to_owned(), Scope { config, mode: api.mode(subject).await? });

        for label in all.union(&live) {
            let number = match label {
                Label::Number(number) => *number,
                Label::Name(name) => {
                    self.failures.push(format!("version {} of subject '{subject}' has no number", json!(name)));
                    continue;
                }
            };
            let name = (subject.to_owned(), number);
            let missing = || RegistryError::Unusable(format!("{} is listed, but was not found", describe(&name)));
            let fetched = api.version(&name).await.and_then(|version| version.ok_or_else(missing));
            let Some(mut version) = api.tolerate(fetched, &mut self.failures).await? else { continue };
            self.bytes += json!(version).to_string().len();
            version.number = number;
            version.deleted = !live.contains(label);
            self.versions.insert(name, version);
            if self.bytes > SNAPSHOT_BYTES_MAX {
                break;
            }
        }
        Ok(())
    }

    /// A reference to version -1 means the latest.
    fn resolve_latest_references(&mut self) {
        let live = self.versions.iter().filter(|(_, version)| !version.deleted);
        let latest: BTreeMap<String, i32> = live.map(|(name, _)| name.clone()).collect_map();
        let references = self.versions.values_mut().flat_map(|version| version.references.iter_mut().flatten());
        for reference in references.filter(|reference| reference.version < 0) {
            reference.version = latest.get(&reference.subject).copied().unwrap_or(-1);
        }
    }

    /// The global mode.
    pub(super) fn mode(&self) -> Option<&str> {
        self.scopes.get("")?.mode.as_deref()
    }

    pub(super) fn by_id(&self) -> BTreeMap<i32, &Version> {
        self.versions.values().map(|version| (version.id, version)).collect_map()
    }

    /// Takes the source's text for each schema that differs only in spelling, so that texts can be compared.
    pub(super) async fn respell(&mut self, api: &mut Api, source: &Self, source_api: &mut Api) {
        let by_id = source.by_id();
        for version in self.versions.values_mut() {
            if let Some(wanted) = by_id.get(&version.id).filter(|wanted| wanted.schema != version.schema)
                && let Some(text) = api.printed(version).await
                && source_api.printed(wanted).await == Some(text)
            {
                version.schema.clone_from(&wanted.schema);
            }
        }
    }
}
