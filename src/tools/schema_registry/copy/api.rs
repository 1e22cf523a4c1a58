//! The requests of a copy, which a restore of schemas uses too. An empty subject stands for the whole registry.

use std::collections::{BTreeMap, BTreeSet};

use hyper::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use streamkeeper_batch::schema::wire::SchemaKey;

use super::version::Version;
use super::{Result, VersionName, describe};
use crate::schema_registry::{RegistryClient, RegistryError, SchemaResponse, segment, versions_path};

const PAGE_ITEMS: usize = 1000;
const MAX_ID_PATH: &str = "/import/max-id";

/// Which items a list has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Listed {
    Live,
    LiveAndDeleted,
}

/// An item in a list of versions. Apicurio allows any name.
#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(untagged)]
pub(super) enum Label {
    Number(i32),
    Name(Option<String>),
}

pub struct Api(pub RegistryClient);

impl Api {
    pub(super) async fn get<T: DeserializeOwned>(&mut self, name: &str, path: &str) -> Result<Option<T>> {
        self.0.transport.request(name, &Method::GET, path, None).await
    }

    async fn change(&mut self, name: &str, method: &Method, path: &str, body: Option<&Value>) -> Result<()> {
        self.0.transport.request::<IgnoredAny>(name, method, path, body).await.map(drop)
    }

    /// Reads all pages of a list. Registries may shorten a page, or ignore `offset` and `limit`. So the list ends only
    /// with a page that adds no new item.
    async fn list<T: DeserializeOwned + Ord>(&mut self, name: &str, path: &str, listed: Listed) -> Result<BTreeSet<T>> {
        let deleted = listed == Listed::LiveAndDeleted;
        let mut items = BTreeSet::new();
        let mut offset = 0;
        loop {
            let page_path = format!("{path}?deleted={deleted}&offset={offset}&limit={PAGE_ITEMS}");
            let page: Vec<T> = self.get(name, &page_path).await?.unwrap_or_default();
            let count = items.len();
            offset += page.len();
            items.extend(page);
            if items.len() == count {
                return Ok(items);
            }
        }
    }

    /// Fails unless the URL is that of a working registry.
    pub(super) async fn ping(&mut self) -> Result<()> {
        self.0.transport.call::<Vec<String>>("the subjects", "/subjects?limit=1", None).await.map(drop)
    }

    pub(super) async fn subjects(&mut self, listed: Listed) -> Result<BTreeSet<String>> {
        // `list` would mistake the status 404 for an empty registry.
        self.ping().await?;
        self.list("the subjects", "/subjects", listed).await
    }

    pub(super) async fn versions(&mut self, subject: &str, listed: Listed) -> Result<BTreeSet<Label>> {
        self.list(&format!("the versions of subject '{subject}'"), &versions_path(subject), listed).await
    }

    pub(super) async fn version(&mut self, name: &VersionName) -> Result<Option<Version>> {
        self.get(&describe(name), &format!("{}?deleted=true", version_path(name))).await
    }

    /// The schema id of each version of a subject, including the soft-deleted versions.
    pub async fn ids_in(&mut self, subject: &str) -> Result<BTreeMap<i32, i32>> {
        let mut ids = BTreeMap::new();
        for label in self.versions(subject, Listed::LiveAndDeleted).await? {
            let Label::Number(number) = label else { continue };
            ids.extend(self.version(&(subject.to_owned(), number)).await?.map(|version| (number, version.id)));
        }
        Ok(ids)
    }

    /// The versions that have the schema with this id, including the soft-deleted versions.
    pub async fn versions_with(&mut self, id: i32) -> Result<Vec<VersionName>> {
        #[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
        struct Usage {
            subject: String,
            version: i32,
        }
        let path = format!("/schemas/ids/{id}/versions");
        let usages = self.list(&format!("the versions of schema {id}"), &path, Listed::LiveAndDeleted).await?;
        Ok(usages.into_iter().map(|Usage { subject, version }| (subject, version)).collect())
    }

    /// The schema as Streamkeeper would print it, if it can be parsed.
    pub(super) async fn printed(&mut self, version: &Version) -> Option<String> {
        let response: SchemaResponse = serde_json::from_value(json!(version)).ok()?;
        Some(self.0.parse(SchemaKey::Id(version.id), response).await.ok()?.schema.text())
    }

    pub async fn import(&mut self, name: &VersionName, version: &impl Serialize) -> Result<()> {
        self.change(&describe(name), &Method::POST, &versions_path(&name.0), Some(&json!(version))).await
    }

    pub(super) async fn delete(&mut self, name: &VersionName) -> Result<()> {
        // A version must be soft-deleted before it can be deleted permanently.
        for query in ["", "?permanent=true"] {
            self.change(&describe(name), &Method::DELETE, &format!("{}{query}", version_path(name)), None).await?;
        }
        Ok(())
    }

    /// The highest id that has been used. Only Streamkeeper has this route.
    pub(super) async fn max_id(&mut self) -> Result<Option<i64>> {
        Ok(self.get::<Value>("the highest id", MAX_ID_PATH).await?.and_then(|body| body.get("maxId")?.as_i64()))
    }

    pub(super) async fn reserve_ids(&mut self, max_id: i64) -> Result<()> {
        self.change("the highest id", &Method::PUT, MAX_ID_PATH, Some(&json!({"maxId": max_id}))).await
    }

    pub(super) async fn config(&mut self, subject: &str, query: &str) -> Result<Option<Value>> {
        self.get(&scope_name("config", subject), &(scope_path("config", subject) + query)).await
    }

    /// Replaces the config, or deletes it if `config` is `None`.
    pub(super) async fn set_config(&mut self, subject: &str, config: Option<&Value>) -> Result<()> {
        if self.config(subject, "").await?.as_ref() == config {
            return Ok(());
        }
        let name = scope_name("config", subject);
        let path = scope_path("config", subject);
        if config.is_none() {
            return self.change(&name, &Method::DELETE, &path, None).await;
        }
        // The first PUT only checks that the target accepts the new config. A PUT keeps the fields that it does not
        // mention, so the config is then deleted and written again.
        self.change(&name, &Method::PUT, &path, config).await?;
        self.change(&name, &Method::DELETE, &path, None).await?;
        self.change(&name, &Method::PUT, &path, config).await
    }

    /// The subject's own mode.
    pub async fn mode(&mut self, subject: &str) -> Result<Option<String>> {
        let response: Option<Value> = self.get(&scope_name("mode", subject), &scope_path("mode", subject)).await?;
        Ok(response.and_then(|body| Some(body.get("mode")?.as_str()?.to_owned())))
    }

    /// Sets the mode, or deletes it if `mode` is `None`.
    pub async fn set_mode(&mut self, subject: &str, mode: Option<&str>) -> Result<()> {
        let name = scope_name("mode", subject);
        let path = scope_path("mode", subject);
        match mode {
            Some(mode) => {
                self.change(&name, &Method::PUT, &format!("{path}?force=true"), Some(&json!({"mode": mode}))).await
            }
            None => self.change(&name, &Method::DELETE, &path, None).await,
        }
    }

    /// Adds the failure of one item to `failures`, so that the other items are still copied. Returns the error if the
    /// whole registry has failed.
    pub(super) async fn tolerate<T>(&mut self, result: Result<T>, failures: &mut Vec<String>) -> Result<Option<T>> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error @ RegistryError::Failed(_)) if self.ping().await.is_err() => Err(error),
            Err(error) => {
                failures.push(error.to_string());
                Ok(None)
            }
        }
    }
}

fn version_path((subject, number): &VersionName) -> String {
    format!("{}/{number}", versions_path(subject))
}

pub(super) fn scope_name(resource: &str, subject: &str) -> String {
    if subject.is_empty() { format!("the global {resource}") } else { format!("the {resource} of subject '{subject}'") }
}

fn scope_path(resource: &str, subject: &str) -> String {
    if subject.is_empty() { format!("/{resource}") } else { format!("/{resource}/{}", segment(subject)) }
}
