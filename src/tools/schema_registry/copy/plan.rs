//! The differences between two registries, and the order in which a copy removes them. No I/O.

use std::collections::BTreeSet;

use serde_json::Value;
use streamkeeper_base::types::CollectMap;

use super::api::scope_name;
use super::snapshot::{Scope, Snapshot};
use super::version::covers;
use super::{VersionName, describe};

#[derive(Default)]
pub struct Plan {
    /// The source's versions that the target lacks. Each comes after those that it refers to.
    pub imports: Vec<VersionName>,
    /// The target's versions that the source lacks or has with another schema, and those that refer to them. Each comes
    /// before those that it refers to.
    pub stale: Vec<VersionName>,
    /// A sentence about each part of the target that the copy would damage.
    pub conflicts: Vec<String>,
    /// The names of the configs and modes that the target has with other values.
    pub replaced: Vec<String>,
}

impl Plan {
    pub(super) fn new(source: &Snapshot, target: &Snapshot) -> Self {
        let mut plan = Self::default();
        let by_id = source.by_id();
        let mut stale = BTreeSet::new();
        for name in in_reference_order(target) {
            let Some(found) = target.versions.get(name) else { continue };
            let wanted = source.versions.get(name);
            let has_stale_reference = found.referenced().any(|reference| stale.contains(&reference));
            let id = found.id;
            if by_id.get(&id).is_some_and(|wanted| has_stale_reference || !found.has_schema_of(wanted)) {
                plan.conflicts.push(format!(
                    "The target's {} has id {id}, which names another schema at the source. Once it is replaced, \
                     records that were written with it are misread or cannot be decoded.",
                    describe(name)
                ));
            } else if let Some(wanted) = wanted.filter(|wanted| wanted.id != id) {
                plan.conflicts.push(format!(
                    "The target's {} has id {id}, but the source's has id {}.",
                    describe(name),
                    wanted.id
                ));
            } else if wanted.is_some() || source.incomplete.contains(&name.0) {
                continue;
            }
            stale.insert(name.clone());
            plan.stale.push(name.clone());
        }
        plan.stale.reverse();

        let is_copied = |name| {
            let pair = target.versions.get(name).zip(source.versions.get(name));
            !stale.contains(name) && pair.is_some_and(|(found, wanted)| found.is_copy_of(wanted))
        };
        plan.imports = in_reference_order(source).into_iter().filter(|name| !is_copied(*name)).cloned().collect();

        for (subject, wanted) in &source.scopes {
            let Some(found) = target.scopes.get(subject) else { continue };
            if found.config.is_some() && !(found.has_config_of(wanted) && wanted.has_config_of(found)) {
                plan.replaced.push(scope_name("config", subject));
            }
            if found.mode != wanted.mode && found.mode.as_deref().is_some_and(|mode| mode.starts_with("READONLY")) {
                plan.replaced.push(scope_name("read-only mode", subject));
            }
        }
        let is_own = |subject: &&String| !source.scopes.contains_key(*subject) && !source.incomplete.contains(*subject);
        if plan.replaced.contains(&scope_name("config", ""))
            && let Some(subject) = target.versions.keys().map(|(subject, _)| subject).find(is_own)
        {
            plan.conflicts.push(format!(
                "The source has another global config, which would also apply to the target's own subjects, such as \
                 '{subject}'. To accept that, first give the target the same config with PUT /config."
            ));
        }
        plan
    }
}

impl Scope {
    pub(super) fn has_config_of(&self, other: &Self) -> bool {
        other.config.as_ref().is_none_or(|config| covers(self.config.as_ref().unwrap_or(&Value::Null), config))
    }
}

/// Removes the versions that refer to one that could not be read. Such a reference could resolve to another schema in
/// the target.
pub(super) fn drop_dangling(source: &mut Snapshot) {
    let ordered: Vec<_> = in_reference_order(source).into_iter().cloned().collect();
    for name in ordered {
        let Some(version) = source.versions.get(&name) else { continue };
        let Some(missing) = version.referenced().find(|it| !source.versions.contains_key(it)) else { continue };
        source.failures.push(format!("{} refers to {}", describe(&name), describe(&missing)));
        source.versions.remove(&name);
        source.incomplete.insert(name.0);
    }
}

/// Orders the versions by id, but each after those that it refers to. Does not recurse, because chains can be long.
fn in_reference_order(snapshot: &Snapshot) -> Vec<&VersionName> {
    let mut unvisited = snapshot.versions.iter().collect_map();
    let by_id: BTreeSet<_> = unvisited.iter().map(|(name, version)| (version.id, *name)).collect();
    // The flag tells whether the version's references have been pushed.
    let mut stack: Vec<_> = by_id.into_iter().rev().map(|(_, name)| (name, false)).collect();
    let mut ordered = Vec::new();
    while let Some((name, is_expanded)) = stack.pop() {
        if is_expanded {
            ordered.push(name);
        } else if let Some(version) = unvisited.remove(name) {
            stack.push((name, true));
            let references = version.referenced().filter_map(|it| snapshot.versions.get_key_value(&it));
            stack.extend(references.map(|(name, _)| (name, false)));
        }
    }
    ordered
}
