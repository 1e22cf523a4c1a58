//! Copies a whole registry into another, through their REST APIs.
//!
//! The target is in import mode meanwhile, so it assigns no ids of its own. Every step can be repeated, so a second copy
//! catches up with the source, or completes a copy that was interrupted.

use std::collections::{BTreeMap, BTreeSet};

use hyper::Method;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::transport::Transport;
use super::{Reference, RegistryConfig, RegistryError, segment, versions_path};

const PAGE_ITEMS: usize = 1000;
const MAX_ID_PATH: &str = "/import/max-id";
/// The fields of a version that an import takes.
const IMPORTED_FIELDS: [&str; 8] =
    ["id", "version", "guid", "schemaType", "schema", "references", "metadata", "ruleSet"];

type Result<T> = std::result::Result<T, RegistryError>;
/// A subject and the number of one of its versions.
pub(crate) type VersionName = (String, i32);
/// The versions of a registry. The value is `true` if the version is soft-deleted.
type Versions = BTreeMap<VersionName, bool>;

/// What a copy has done.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) subjects: usize,
    /// The number of versions that were imported.
    pub(crate) versions: usize,
    /// The number of imported versions that were new to the target, or whose soft-deleted state has changed.
    pub(crate) changed: usize,
    /// The versions that were deleted from the target.
    pub(crate) pruned: Vec<VersionName>,
    /// The names of the configs that the target had with other values.
    pub(crate) replaced_configs: Vec<String>,
    /// The versions that only the target has.
    pub(crate) extra: Vec<VersionName>,
    /// The global mode of both registries.
    pub(crate) mode: String,
    /// The reason for each item that was not copied.
    pub(crate) failures: Vec<String>,
}

/// Copies `source` into `target`. With `prunes`, versions that the source does not have are deleted permanently from
/// the target.
///
/// # Errors
/// Fails if a registry cannot be reached or listed. An item that is rejected is only added to the report.
pub(crate) async fn copy(source: RegistryConfig, target: RegistryConfig, prunes: bool) -> Result<Report> {
    let source = Api(Transport::new(source));
    let target = Api(Transport::new(target));
    let mut copier = Copier { source, target, copied: BTreeMap::new(), max_id: 0, report: Report::default() };
    // Only Streamkeeper has this route. Require it, so that swapped arguments cannot overwrite another registry.
    let max_id_response = copier.target.get::<IgnoredAny>("the highest id", MAX_ID_PATH).await?;
    if max_id_response.is_none() {
        let reason = "the target is not the registry of a current Streamkeeper; check the URLs and their order";
        return Err(RegistryError::Failed(reason.to_owned()));
    }
    let global_mode = copier.source.mode("").await?;
    let mut wanted = copier.source.versions().await?;
    if wanted.is_empty() && !copier.target.versions().await?.is_empty() {
        let reason = "the source has no schemas, but the target has; check the URLs and their order";
        return Err(RegistryError::Failed(reason.to_owned()));
    }

    let mut modes = Vec::new();
    let mut skipped = BTreeSet::new();
    for subject in wanted.keys().map(|(subject, _)| subject.clone()).collect::<BTreeSet<_>>() {
        if let Some(reason) = copier.source.obstacle(&subject).await? {
            copier.report.failures.push(format!("subject '{subject}' {reason}"));
            skipped.insert(subject);
        } else {
            let mode = copier.source.mode(&subject).await?;
            modes.push((subject, mode));
        }
    }
    wanted.retain(|(subject, _), _| !skipped.contains(subject));

    copier.target.set_mode("", Some("IMPORT")).await?;
    for (subject, _) in &modes {
        // Without a mode of its own, the subject follows the global import mode.
        let cleared = copier.target.set_mode(subject, None).await;
        copier.note(cleared)?;
    }
    let mut present = copier.target.versions().await?;
    present.retain(|(subject, _), _| !skipped.contains(subject));
    if prunes {
        copier.prune(&mut present).await?;
    }

    copier.report.extra = present.keys().filter(|name| !wanted.contains_key(*name)).cloned().collect();
    for name in wanted.keys() {
        copier.copy_with_references(name, &wanted, &present).await?;
    }
    let reserved = copier.reserve_ids().await;
    copier.note(reserved)?;

    let subjects = modes.len();
    // The empty subject stands for the whole registry. It comes last, because the global mode may forbid all changes.
    for (subject, mode) in modes.into_iter().chain([(String::new(), global_mode.clone())]) {
        let configured = copier.copy_config(&subject).await;
        copier.note(configured)?;
        if mode.is_some() || subject.is_empty() {
            let set = copier.target.set_mode(&subject, mode.as_deref()).await;
            copier.note(set)?;
        }
    }
    let mode = global_mode.unwrap_or_else(|| "READWRITE".to_owned());
    Ok(Report { subjects, mode, ..copier.report })
}

struct Copier {
    source: Api,
    target: Api,
    /// Whether each version that was visited has been copied.
    copied: BTreeMap<VersionName, bool>,
    /// The highest schema id among the versions that were fetched.
    max_id: i64,
    report: Report,
}

impl Copier {
    /// Adds a rejection to the report and returns `None`, so that the other items are still copied. Any other error is
    /// returned.
    fn note<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(RegistryError::Unusable(reason)) => {
                self.report.failures.push(reason);
                Ok(None)
            }
            other => other.map(Some),
        }
    }

    /// Copies a version after the versions that it refers to. Does not recurse, because chains of references can be long.
    async fn copy_with_references(&mut self, name: &VersionName, wanted: &Versions, present: &Versions) -> Result<()> {
        // Each version is popped twice. The first time, it is fetched and pushed back with its body, below its
        // references. The second time, it is imported.
        let mut stack = vec![(name.clone(), None)];
        while let Some((name, body)) = stack.pop() {
            if let Some(body) = body {
                self.import(name, body, wanted, present).await?;
            } else if !self.copied.contains_key(&name) {
                self.copied.insert(name.clone(), false);
                let fetched = self.source.version(&name).await;
                // A version that is missing now has been deleted permanently since it was listed.
                let Some(body) = self.note(fetched)?.flatten() else { continue };
                let id = body.get("id").and_then(Value::as_i64).unwrap_or(0);
                self.max_id = self.max_id.max(id);
                let references = referenced_versions(&body, wanted);
                stack.push((name, Some(body)));
                stack.extend(references.into_iter().map(|name| (name, None)));
            }
        }
        Ok(())
    }

    async fn import(&mut self, name: VersionName, body: Value, wanted: &Versions, present: &Versions) -> Result<()> {
        // Import the version only if all its references were copied. Otherwise a reference could resolve to a different
        // schema that the target has under the same name.
        let references = referenced_versions(&body, wanted);
        if let Some(missing) = references.iter().find(|reference| self.copied.get(*reference) != Some(&true)) {
            self.report.failures.push(format!("{} refers to {}", describe(&name), describe(missing)));
            return Ok(());
        }
        let deleted = wanted.get(&name) == Some(&true);
        let imported = self.target.import(&name, body, deleted).await;
        if self.note(imported)?.is_some() {
            self.report.versions += 1;
            if present.get(&name) != wanted.get(&name) {
                self.report.changed += 1;
            }
            self.copied.insert(name, true);
        }
        Ok(())
    }

    /// Keeps the target from assigning any id that the source has used. Records may still carry the id of a schema that
    /// was deleted or not copied.
    async fn reserve_ids(&mut self) -> Result<()> {
        let name = "the highest id";
        let response: Option<Value> =
            self.source.get(name, &format!("/schemas/ids/{}?fetchMaxId=true", self.max_id)).await?;
        let source_max_id = response.and_then(|body| body.get("maxId")?.as_i64()).unwrap_or(0);
        let max_id = source_max_id.max(self.max_id);
        self.target.change(name, &Method::PUT, MAX_ID_PATH, Some(&json!({"maxId": max_id}))).await?;
        Ok(())
    }

    /// Deletes the target's versions that the source does not have, or has with another schema. Each version is looked
    /// up in the source individually, because a list can miss an item that moves between pages.
    async fn prune(&mut self, present: &mut Versions) -> Result<()> {
        let mut pending = Vec::new();
        for name in present.keys() {
            let wanted = self.source.version(name).await?;
            let found = self.target.version(name).await?;
            let is_kept = matches!((wanted, found), (Some(wanted), Some(found)) if is_same_version(&wanted, &found));
            if !is_kept {
                pending.push(name.clone());
            }
        }

        // Clear the subjects' modes. A subject that the source no longer has may still be read-only from an earlier
        // copy.
        for subject in pending.iter().map(|(subject, _)| subject).collect::<BTreeSet<_>>() {
            let cleared = self.target.set_mode(subject, None).await;
            self.note(cleared)?;
        }

        // A version cannot be deleted while another refers to it. So repeat until a pass deletes nothing.
        loop {
            let count = pending.len();
            let mut rejections = Vec::new();
            for name in std::mem::take(&mut pending) {
                match self.target.delete(&name).await {
                    Ok(()) => {
                        present.remove(&name);
                        self.report.pruned.push(name);
                    }
                    Err(RegistryError::Unusable(reason)) => {
                        pending.push(name);
                        rejections.push(reason);
                    }
                    Err(error) => return Err(error),
                }
            }
            if pending.len() == count {
                self.report.failures.extend(rejections);
                return Ok(());
            }
        }
    }

    async fn copy_config(&mut self, subject: &str) -> Result<()> {
        let name = scope_name("config", subject);
        let path = scope_path("config", subject);
        let wanted: Option<Value> = self.source.get(&name, &path).await?;
        let previous: Option<Value> = self.target.get(&name, &path).await?;
        if wanted == previous {
            return Ok(());
        }
        // The first PUT only checks that the target accepts the new config. A PUT keeps the fields that it does not
        // mention, so the config is then deleted and written again.
        if let Some(config) = &wanted {
            self.target.change(&name, &Method::PUT, &path, Some(config)).await?;
        }
        self.target.change(&name, &Method::DELETE, &path, None).await?;
        if let Some(config) = &wanted {
            self.target.change(&name, &Method::PUT, &path, Some(config)).await?;
        }
        if previous.is_none() {
            return Ok(());
        }

        // Compare the target's config before and after, because the source may describe the same config differently.
        let current: Option<Value> = self.target.get(&name, &path).await?;
        if current != previous {
            self.report.replaced_configs.push(name);
        }
        Ok(())
    }
}

/// Compares the ids and the contents. The content is the GUID if the source has one, and otherwise the schema text.
fn is_same_version(wanted: &Value, found: &Value) -> bool {
    let content = if wanted.get("guid").is_some_and(Value::is_string) { "guid" } else { "schema" };
    wanted.get("id") == found.get("id") && wanted.get(content) == found.get(content)
}

/// The listed versions that a version refers to. A reference to version -1 means the latest.
fn referenced_versions(body: &Value, listed: &Versions) -> Vec<VersionName> {
    let references = body.get("references").cloned().and_then(|list| serde_json::from_value(list).ok());
    let references: Vec<Reference> = references.unwrap_or_default();

    let mut names = Vec::new();
    for Reference { subject, version, .. } in references {
        let (first, last) = if version < 0 { (0, i32::MAX) } else { (version, version) };
        if let Some((name, _)) = listed.range((subject.clone(), first)..=(subject, last)).next_back() {
            names.push(name.clone());
        }
    }
    names
}

/// Which items a list has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Listed {
    Live,
    LiveAndDeleted,
}

/// The requests of a copy. An empty subject stands for the whole registry.
struct Api(Transport);

impl Api {
    async fn get<T: DeserializeOwned>(&mut self, name: &str, path: &str) -> Result<Option<T>> {
        self.0.request(name, &Method::GET, path, None).await
    }

    /// Returns whether the resource exists.
    async fn change(&mut self, name: &str, method: &Method, path: &str, body: Option<&Value>) -> Result<bool> {
        Ok(self.0.request::<IgnoredAny>(name, method, path, body).await?.is_some())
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

    async fn versions(&mut self) -> Result<Versions> {
        // Fail here if the URL is wrong. `list` would mistake the status 404 for an empty registry.
        self.0.call::<IgnoredAny>("the subjects", "/subjects?limit=1", None).await?;
        let mut versions = Versions::new();
        for subject in self.list::<String>("the subjects", "/subjects", Listed::LiveAndDeleted).await? {
            let name = format!("the versions of subject '{subject}'");
            let path = versions_path(&subject);
            // List the live versions last. Otherwise a version registered between the calls would look soft-deleted.
            let all = self.list::<i32>(&name, &path, Listed::LiveAndDeleted).await?;
            let live = self.list::<i32>(&name, &path, Listed::Live).await?;
            versions.extend(all.into_iter().map(|number| ((subject.clone(), number), !live.contains(&number))));
        }
        Ok(versions)
    }

    async fn version(&mut self, name: &VersionName) -> Result<Option<Value>> {
        self.get(&describe(name), &format!("{}?deleted=true", version_path(name))).await
    }

    /// Why a subject cannot be copied, if there is a reason.
    async fn obstacle(&mut self, subject: &str) -> Result<Option<&'static str>> {
        if subject.starts_with(":.") {
            return Ok(Some("is in a context, and contexts are not supported"));
        }
        let config: Option<Value> = self.get(&scope_name("config", subject), &scope_path("config", subject)).await?;
        let alias = config.as_ref().and_then(|config| config.get("alias")?.as_str());
        if alias.is_some_and(|alias| !alias.is_empty()) {
            return Ok(Some("is an alias, which hides its own versions; remove the alias during the copy"));
        }
        Ok(None)
    }

    async fn import(&mut self, name: &VersionName, mut body: Value, deleted: bool) -> Result<()> {
        if let Some(fields) = body.as_object_mut() {
            fields.retain(|field, _| IMPORTED_FIELDS.contains(&field.as_str()));
            fields.insert("deleted".to_owned(), deleted.into());
        }
        let is_found = self.change(&describe(name), &Method::POST, &versions_path(&name.0), Some(&body)).await?;
        if is_found {
            return Ok(());
        }
        Err(RegistryError::Unusable(format!("the target responded with status 404 to {}", describe(name))))
    }

    async fn delete(&mut self, name: &VersionName) -> Result<()> {
        // A version must be soft-deleted before it can be deleted permanently.
        for query in ["", "?permanent=true"] {
            self.change(&describe(name), &Method::DELETE, &format!("{}{query}", version_path(name)), None).await?;
        }
        Ok(())
    }

    async fn mode(&mut self, subject: &str) -> Result<Option<String>> {
        let response: Option<Value> = self.get(&scope_name("mode", subject), &scope_path("mode", subject)).await?;
        let Some(body) = response else { return Ok(None) };
        Ok(body.get("mode").and_then(Value::as_str).map(str::to_owned))
    }

    /// Sets the mode, or deletes it if `mode` is `None`.
    async fn set_mode(&mut self, subject: &str, mode: Option<&str>) -> Result<()> {
        let name = scope_name("mode", subject);
        let path = scope_path("mode", subject);
        match mode {
            Some(mode) => {
                self.change(&name, &Method::PUT, &format!("{path}?force=true"), Some(&json!({"mode": mode}))).await?
            }
            None => self.change(&name, &Method::DELETE, &path, None).await?,
        };
        Ok(())
    }
}

pub(crate) fn describe((subject, number): &VersionName) -> String {
    format!("version {number} of subject '{subject}'")
}

fn version_path((subject, number): &VersionName) -> String {
    format!("{}/{number}", versions_path(subject))
}

fn scope_name(resource: &str, subject: &str) -> String {
    if subject.is_empty() { format!("the global {resource}") } else { format!("the {resource} of subject '{subject}'") }
}

fn scope_path(resource: &str, subject: &str) -> String {
    if subject.is_empty() { format!("/{resource}") } else { format!("/{resource}/{}", segment(subject)) }
}
