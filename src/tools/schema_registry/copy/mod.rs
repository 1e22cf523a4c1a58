//! Copies a whole registry into another, through their REST APIs.
//!
//! A copy reads both registries, plans, writes, and reads the target back. The target is in import mode meanwhile, so it
//! assigns no ids of its own. A second copy catches up with the source, or completes a copy that was interrupted.

mod api;
mod plan;
mod snapshot;
mod source;
mod version;

use std::collections::{BTreeMap, BTreeSet};

pub use self::api::Api;
use self::api::scope_name;
use self::plan::Plan;
use self::snapshot::{Scope, Snapshot};
use super::{RegistryClient, RegistryConfig, RegistryError};

pub const IMPORT: &str = "IMPORT";
pub const READWRITE: &str = "READWRITE";
/// The most items that a note names.
const EXCERPT_ITEMS: usize = 20;

type Result<T> = std::result::Result<T, RegistryError>;
/// A subject and the number of one of its versions.
pub type VersionName = (String, i32);

pub struct Copier {
    source_api: Api,
    target_api: Api,
    source: Snapshot,
    /// The configs and modes as the source has reported them.
    reported_scopes: BTreeMap<String, Scope>,
    /// The target before the copy.
    target: Snapshot,
    max_id: i64,
    pub plan: Plan,
    /// Sentences about differences that a copy cannot remove or rule out.
    pub notes: Vec<String>,
    /// Sentences about schemas that no copy can reach. They do not keep the target in import mode.
    pub omissions: Vec<String>,
    /// The reason for each item that is not copied.
    pub failures: Vec<String>,
    /// The versions that have been deleted from the target.
    pub pruned: Vec<VersionName>,
    pub imported_count: usize,
}

impl Copier {
    /// Reads both registries and plans the copy. Changes nothing.
    pub async fn prepare(source: RegistryConfig, target: RegistryConfig) -> Result<Self> {
        let failed = |reason: &str| Err(RegistryError::Failed(reason.to_owned()));
        let mut notes = Vec::new();
        let is_apicurio = source.servers.iter().any(|server| server.url.path.contains("/ccompat"));
        if is_apicurio {
            notes.push("Only the schemas in Apicurio's default group are copied.".to_owned());
        }
        let [mut source_api, mut target_api] = [source, target].map(|config| Api(RegistryClient::new(config)));
        // This check keeps swapped arguments from overwriting another registry.
        let Some(target_max_id) = target_api.max_id().await? else {
            return failed("the target is not the registry of a current Streamkeeper; check the URLs and their order");
        };
        let mut source = Snapshot::read(&mut source_api).await?;
        let mut target = Snapshot::read(&mut target_api).await?;
        if source.versions.is_empty() && source.failures.is_empty() && !target.versions.is_empty() {
            return failed("the source has no schemas, but the target has; check the URLs and their order");
        }
        if target.incomplete.iter().any(|subject| source.scopes.contains_key(subject)) {
            return failed(&format!("at the target, {}", target.failures.join("; ")));
        }
        notes.extend(target.failures.iter().map(|reason| format!("Not compared: at the target, {reason}.")));
        // A subject without versions is not listed, but can have settings.
        for subject in source.scopes.keys() {
            let result = target.read_scope(&mut target_api, subject).await;
            target_api.tolerate(result, &mut source.failures).await?;
        }

        let mut omissions = Vec::new();
        let max_id = source::max_id(&mut source_api, &source, &target, &mut notes, &mut omissions).await?;
        let reported_scopes = source.scopes.clone();
        source::drop_false_levels(&mut source_api, &mut source, is_apicurio, &mut notes).await?;
        source::replace_hidden_settings(&mut source, &target, &mut notes);
        plan::drop_dangling(&mut source);
        target.respell(&mut target_api, &source, &mut source_api).await;
        let plan = Plan::new(&source, &target);
        notes.extend(reused_ids_note(&source, &target, target_max_id));
        let is_deleted_in = |snapshot: &Snapshot, name| snapshot.versions.get(name).is_some_and(|it| it.deleted);
        for name in plan.imports.iter().filter(|name| is_deleted_in(&target, *name) && !is_deleted_in(&source, *name)) {
            notes.push(format!("The copy undoes the target's deletion of {}.", describe(name)));
        }
        let mut failures = std::mem::take(&mut source.failures);
        // A list can miss an item that moves between pages.
        for name in plan.stale.iter().filter(|name| !source.versions.contains_key(name)) {
            if source_api.version(name).await?.is_some() {
                failures.push(format!("{} exists at the source, but was not listed", describe(name)));
            }
        }
        Ok(Self {
            source_api,
            target_api,
            source,
            target,
            reported_scopes,
            max_id,
            plan,
            notes,
            omissions,
            failures,
            pruned: Vec::new(),
            imported_count: 0,
        })
    }

    /// The numbers of the source's readable subjects and versions.
    pub fn counts(&self) -> (usize, usize) {
        (self.source.scopes.len() - 1, self.source.versions.len())
    }

    /// The source's global mode.
    pub fn mode(&self) -> &str {
        self.source.mode().unwrap_or(READWRITE)
    }

    /// The first write.
    pub async fn begin_import(&mut self) -> Result<()> {
        self.target_api.set_mode("", Some(IMPORT)).await
    }

    /// Carries out the plan and verifies the result. Ends the import mode only if nothing has failed.
    pub async fn write(&mut self, prunes: bool) -> Result<()> {
        let stale = if prunes { self.plan.stale.clone() } else { Vec::new() };
        let is_open = |subject: &&String| {
            self.target.scopes.get(*subject).is_some_and(|scope| scope.mode.as_deref() == Some(READWRITE))
        };
        let unread = self.source.incomplete.iter().filter(is_open);
        let changed = self.source.scopes.keys().chain(unread).chain(stale.iter().map(|(subject, _)| subject));
        for subject in changed.filter(|subject| !subject.is_empty()).collect::<BTreeSet<_>>() {
            // Without a mode of its own, the subject follows the global import mode.
            if self.target.scopes.get(subject).is_some_and(|scope| scope.mode.is_some()) {
                self.target_api.set_mode(subject, None).await?;
            }
        }
        for name in stale {
            self.target_api.delete(&name).await?;
            self.pruned.push(name);
        }

        let known_failure_count = self.failures.len();
        self.import().await?;
        if self.failures.len() == known_failure_count {
            self.verify().await?;
        }
        self.set_modes().await
    }

    async fn import(&mut self) -> Result<()> {
        let Self { target_api: api, source, failures, .. } = self;
        for (name, version) in self.plan.imports.iter().filter_map(|name| source.versions.get_key_value(name)) {
            let result = api.import(name, version).await;
            self.imported_count += usize::from(api.tolerate(result, failures).await?.is_some());
        }
        let result = api.reserve_ids(self.max_id).await;
        api.tolerate(result, failures).await?;
        // The global config comes first, because a subject's config shows values that it inherits.
        for (subject, scope) in &source.scopes {
            let result = api.set_config(subject, scope.config.as_ref()).await;
            api.tolerate(result, failures).await?;
        }
        Ok(())
    }

    async fn verify(&mut self) -> Result<()> {
        let mut target = Snapshot::read(&mut self.target_api).await?;
        target.respell(&mut self.target_api, &self.source, &mut self.source_api).await;
        let versions = Plan::new(&self.source, &target).imports;
        let configs =
            self.source.scopes.iter().filter(|(subject, wanted)| {
                target.scopes.get(*subject).is_some_and(|found| !found.has_config_of(wanted))
            });
        let configs = configs.map(|(subject, _)| scope_name("config", subject));
        let items = versions.iter().map(describe).chain(configs);
        self.failures.extend(items.map(|item| format!("{item} was written, but reads back differently")));
        if !self.failures.is_empty() {
            return Ok(());
        }

        // Once the target is open, it could assign an id that the source has assigned since it was read.
        let now = Snapshot::read(&mut self.source_api).await?;
        let newer = Plan::new(&now, &self.source);
        // Modes are not compared, because the source may be the target itself.
        let configs = self
            .reported_scopes
            .iter()
            .filter(|(subject, before)| now.scopes.get(*subject).is_some_and(|scope| scope.config != before.config));
        let configs = configs.map(|(subject, _)| scope_name("config", subject));
        let items = newer.imports.iter().chain(&newer.stale).map(describe).chain(configs);
        self.failures.extend(items.map(|item| format!("{item} has changed at the source during the copy")));
        Ok(())
    }

    async fn set_modes(&mut self) -> Result<()> {
        // The global mode comes last, because it may forbid all changes.
        for (subject, scope) in self.source.scopes.iter().rev() {
            let mode = scope.mode.as_deref();
            let is_complete = self.failures.is_empty();
            let applies =
                if subject.is_empty() { is_complete } else { mode.is_some_and(|it| is_complete || it != READWRITE) };
            if applies {
                let result = self.target_api.set_mode(subject, mode).await;
                self.target_api.tolerate(result, &mut self.failures).await?;
            }
        }
        Ok(())
    }
}

/// The target does not record which of its unused ids once had a schema.
fn reused_ids_note(source: &Snapshot, target: &Snapshot, target_max_id: i64) -> Option<String> {
    let present = target.by_id();
    let is_reused = |id: &i32| i64::from(*id) <= target_max_id && !present.contains_key(id);
    let ids: Vec<_> = source.by_id().into_keys().filter(is_reused).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "The target has skipped or deleted these ids before: {}. If they named other schemas, records that were \
             written with those are misread after the copy.",
            excerpt(&ids)
        )
    })
}

pub fn describe((subject, number): &VersionName) -> String {
    format!("version {number} of subject '{subject}'")
}

fn excerpt(items: &[impl ToString]) -> String {
    let first = items.iter().take(EXCERPT_ITEMS).map(ToString::to_string).collect::<Vec<_>>().join(", ");
    if items.len() > EXCERPT_ITEMS { format!("{first} and {} more", items.len() - EXCERPT_ITEMS) } else { first }
}
