//! An immutable view of the registry, from which all reads are served. Its maps are persistent, so a change copies only
//! a logarithmic part of it.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::{Arc, LazyLock};

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use streamkeeper_base::types::Lsn;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_batch::schema::{DEPENDENCIES_MAX, DEPENDENCY_BYTES_MAX, Dependency, SchemaError, VersionSelector};
use uuid::Uuid;

use super::records::entry_bytes;
use super::{
    CompatibilityLevel, Mode, Record, Reference, RegistryError, SchemaValue, Settings, Subject, SubjectConfigValue,
    SubjectVersionValue, without_default_context,
};

#[derive(Clone, Debug, Default)]
pub struct RegistryImage {
    /// The LSN of the last change.
    pub lsn: Lsn,
    /// The highest id that has been used.
    pub last_id: i32,
    /// The size that counts toward `schema.registry.max.bytes`.
    pub bytes: usize,
    /// After a test reset, this includes schemas that no version uses.
    pub(super) schemas: RedBlackTreeMapSync<i32, (Uuid, Arc<SchemaValue>)>,
    subjects: RedBlackTreeMapSync<Subject, Versions>,
    configs: RedBlackTreeMapSync<Subject, SubjectConfigValue>,
    /// The GUID and id of each schema. An imported schema can have two GUIDs.
    guids: RedBlackTreeSetSync<(Uuid, i32)>,
    /// One entry per version: its schema id, its subject and its version number.
    usages: RedBlackTreeSetSync<(i32, Subject, i32)>,
    /// One entry per reference: the referenced subject, the referenced version, and the id of the referring schema.
    referrers: RedBlackTreeSetSync<(Subject, i32, i32)>,
    /// One entry per version that a test reset has removed: its subject, its schema id and its version number.
    former_versions: RedBlackTreeSetSync<(Subject, i32, i32)>,
}

#[derive(Clone, Debug, Default)]
struct Versions {
    by_number: RedBlackTreeMapSync<i32, SubjectVersionValue>,
    lineage: Lineage,
}

/// A token that stays the same as long as a subject's versions are only appended to. If a subject has the same lineage
/// in two images, the later image has all versions of the earlier image, with the same schemas.
#[derive(Clone, Debug, Default)]
pub struct Lineage(Arc<()>);

impl PartialEq for Lineage {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

/// Selects versions by whether they are soft-deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleted {
    Excluded,
    Included,
    Only,
}

impl Deleted {
    pub fn selects(self, version: SubjectVersionValue) -> bool {
        match self {
            Self::Excluded => !version.deleted,
            Self::Included => true,
            Self::Only => version.deleted,
        }
    }
}

impl RegistryImage {
    pub(super) fn replay(&mut self, lsn: Lsn, record: &Record) {
        self.lsn = self.lsn.max(lsn);
        match record {
            Record::SchemaIds { value } => self.last_id = self.last_id.max(value.last_id),
            Record::Schema { id, value } => self.set_schema(*id, value.as_ref()),
            Record::SubjectVersion { subject, version, value } => self.set_version(subject, *version, *value),
            Record::SubjectConfig { subject, value } => {
                if let Some(before) = self.configs.get(subject) {
                    self.bytes -= entry_bytes(subject) + before.settings.bytes();
                    self.configs.remove_mut(subject);
                }
                if let Some(value) = value {
                    self.bytes += entry_bytes(subject) + value.settings.bytes();
                    self.configs.insert_mut(Arc::clone(subject), value.clone());
                }
            }
        }
    }

    fn set_schema(&mut self, id: i32, value: Option<&Arc<SchemaValue>>) {
        let referrer = |reference: &Reference| (Arc::clone(&reference.subject), reference.version, id);
        let former = |(subject, version): &(Subject, i32)| (Arc::clone(subject), id, *version);
        if let Some((guid, before)) = self.schemas.get(&id).cloned() {
            self.bytes -= before.bytes();
            self.guids.remove_mut(&(guid, id));
            self.guids.remove_mut(&(before.content_guid(), id));
            for reference in &before.references {
                self.referrers.remove_mut(&referrer(reference));
            }
            for version in &before.former_versions {
                self.former_versions.remove_mut(&former(version));
            }
            self.schemas.remove_mut(&id);
        }

        if let Some(value) = value {
            let content_guid = value.content_guid();
            let guid = value.parsed_imported_guid().unwrap_or(content_guid);
            self.bytes += value.bytes();
            self.last_id = self.last_id.max(id);
            self.guids.insert_mut((content_guid, id));
            self.guids.insert_mut((guid, id));
            for reference in &value.references {
                self.referrers.insert_mut(referrer(reference));
            }
            for version in &value.former_versions {
                self.former_versions.insert_mut(former(version));
            }
            self.schemas.insert_mut(id, (guid, Arc::clone(value)));
        }
    }

    fn set_version(&mut self, subject: &Subject, version: i32, value: Option<SubjectVersionValue>) {
        let Versions { mut by_number, mut lineage } = self.subjects.get(subject).cloned().unwrap_or_default();
        let before = by_number.get(&version).copied();
        let is_appended = by_number.last().is_none_or(|(last, _)| *last < version);
        let keeps_schema = before.map(|before| before.id) == value.map(|value| value.id);
        if !is_appended && !keeps_schema {
            lineage = Lineage::default();
        }

        if let Some(before) = before {
            self.bytes -= entry_bytes(subject);
            self.usages.remove_mut(&(before.id, Arc::clone(subject), version));
            by_number.remove_mut(&version);
        }
        if let Some(value) = value {
            self.bytes += entry_bytes(subject);
            self.usages.insert_mut((value.id, Arc::clone(subject), version));
            by_number.insert_mut(version, value);
        }

        if by_number.is_empty() {
            self.subjects.remove_mut(subject);
        } else {
            self.subjects.insert_mut(Arc::clone(subject), Versions { by_number, lineage });
        }
    }

    /// Counts the subjects, the versions and the schemas, including the soft-deleted ones.
    pub fn counts(&self) -> [usize; 3] {
        [self.subjects.size(), self.usages.size(), self.schemas.size()]
    }

    pub fn lineage(&self, subject: &str) -> Option<&Lineage> {
        self.subjects.get(subject).map(|versions| &versions.lineage)
    }

    /// Whether the registry has no records, as in a broker that has never enabled the registry.
    pub(super) fn is_unused(&self) -> bool {
        self.lsn == Lsn(0)
    }

    /// Looks up a schema. Returns its id and value.
    pub fn schema(&self, key: SchemaKey) -> Result<(i32, &Arc<SchemaValue>), RegistryError> {
        let id = match key {
            SchemaKey::Id(id) => Some(id),
            SchemaKey::Guid(guid) => self.preferred_id(guid, |_| true),
        };
        if let Some(id) = id
            && let Some((_, value)) = self.schemas.get(&id)
        {
            return Ok((id, value));
        }
        Err(RegistryError::schema_not_found(key))
    }

    pub fn guid(&self, id: i32) -> Option<Uuid> {
        self.schemas.get(&id).map(|(guid, _)| *guid)
    }

    /// Whether the schema with this id has the content of `value`.
    pub fn has_value(&self, id: i32, value: &SchemaValue) -> bool {
        self.schemas.get(&id).is_some_and(|(_, stored)| stored.has_content_of(value))
    }

    /// The id that a schema with this content already has.
    pub(super) fn id_of(&self, value: &SchemaValue) -> Option<i32> {
        self.preferred_id(value.content_guid(), |id| self.has_value(id, value))
    }

    /// The ids of the schemas with this GUID. Imports and test resets can leave more than one.
    pub fn ids_of(&self, guid: Uuid) -> impl Iterator<Item = i32> {
        self.guids.range((guid, i32::MIN)..=(guid, i32::MAX)).map(|(_, id)| *id)
    }

    /// Chooses among the GUID's ids that pass `filter`. Returns the highest id in use, or else the highest id.
    fn preferred_id(&self, guid: Uuid, filter: impl Fn(i32) -> bool) -> Option<i32> {
        self.ids_of(guid).filter(|id| filter(*id)).max_by_key(|id| self.is_in_use(*id))
    }

    /// The numbers of the subject's versions that have this schema id, including the soft-deleted ones.
    pub fn versions_with(&self, subject: &Subject, id: i32) -> impl Iterator<Item = i32> + use<'_> {
        let bound = |version| (id, Arc::clone(subject), version);
        self.usages.range(bound(i32::MIN)..=bound(i32::MAX)).map(|(_, _, version)| *version)
    }

    /// The number and id of each version that the subject had before a test reset, the highest id first.
    pub fn former_versions(&self, subject: &Subject) -> impl Iterator<Item = (i32, i32)> + use<'_> {
        let bound = |extreme| (Arc::clone(subject), extreme, extreme);
        self.former_versions.range(bound(i32::MIN)..=bound(i32::MAX)).rev().map(|(_, id, version)| (*version, *id))
    }

    /// Whether a version has this schema id.
    pub fn is_in_use(&self, id: i32) -> bool {
        self.usages(id, Deleted::Included).next().is_some()
    }

    /// The subjects and versions that have this schema id.
    pub fn usages(&self, id: i32, deleted: Deleted) -> impl Iterator<Item = (&Subject, i32)> {
        let from_id = self.usages.range((id, Subject::from(""), i32::MIN)..);
        let of_id = from_id.take_while(move |(usage_id, _, _)| *usage_id == id);
        let usages = of_id.map(|(_, subject, version)| (subject, *version));
        usages.filter(move |(subject, version)| self.selected_version(subject, *version, deleted).is_some())
    }

    /// The ids of the schemas that refer to this version. A schema counts only if `deleted` selects one of the versions
    /// that use it.
    pub fn referrers(&self, subject: &Subject, version: i32, deleted: Deleted) -> impl Iterator<Item = i32> {
        let bound = |id| (Arc::clone(subject), version, id);
        let ids = self.referrers.range(bound(i32::MIN)..=bound(i32::MAX)).map(|(_, _, id)| *id);
        ids.filter(move |id| self.usages(*id, deleted).next().is_some())
    }

    /// The subjects that start with `prefix`, in order. A subject is soft-deleted if all its versions are.
    pub fn subjects<'a>(&'a self, prefix: &'a str, deleted: Deleted) -> impl Iterator<Item = &'a Subject> {
        let subjects = self.subjects.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let subjects = subjects.map(|(subject, _)| subject).take_while(move |subject| subject.starts_with(prefix));
        let is_live = |subject: &str| self.versions(subject, Deleted::Excluded).next_back().is_some();
        subjects.filter(move |subject| match deleted {
            Deleted::Excluded => is_live(subject),
            Deleted::Included => true,
            Deleted::Only => !is_live(subject),
        })
    }

    /// The versions of a subject, in order.
    pub fn versions<'a>(
        &'a self,
        subject: &str,
        deleted: Deleted,
    ) -> impl DoubleEndedIterator<Item = (i32, SubjectVersionValue)> + use<'a> {
        let versions = self.subjects.get(subject).into_iter().flat_map(|versions| &versions.by_number);
        versions.map(|(version, value)| (*version, *value)).filter(move |(_, value)| deleted.selects(*value))
    }

    /// The number of versions of a subject, including the soft-deleted ones.
    pub(super) fn version_count(&self, subject: &str) -> usize {
        self.subjects.get(subject).map_or(0, |versions| versions.by_number.size())
    }

    pub fn exact_version(&self, subject: &str, version: i32) -> Option<SubjectVersionValue> {
        self.subjects.get(subject)?.by_number.get(&version).copied()
    }

    fn selected_version(&self, subject: &str, version: i32, deleted: Deleted) -> Option<SubjectVersionValue> {
        self.exact_version(subject, version).filter(|value| deleted.selects(*value))
    }

    /// Looks up one version of a subject. Returns its number and value.
    pub fn version(
        &self,
        subject: &str,
        selector: VersionSelector,
        deleted: Deleted,
    ) -> Result<(i32, SubjectVersionValue), RegistryError> {
        let latest = self.versions(subject, deleted).next_back();
        let latest = latest.ok_or_else(|| RegistryError::subject_not_found(subject))?;
        let VersionSelector::Number(number) = selector else { return Ok(latest) };
        match self.selected_version(subject, number, deleted) {
            Some(value) => Ok((number, value)),
            None => Err(RegistryError::version_not_found(number)),
        }
    }

    /// Looks up a version that a test reset has removed, and returns its number and schema id. The version is found
    /// only if a schema that outlived the reset refers to it. Running clients still request such versions.
    pub fn inherited_version(&self, subject: &Subject, selector: VersionSelector) -> Option<(i32, i32)> {
        let VersionSelector::Number(version) = selector else { return None };
        if self.exact_version(subject, version).is_some() {
            return None;
        }

        let bound = |id| (Arc::clone(subject), version, id);
        let (_, _, referrer) = self.referrers.range(bound(i32::MIN)..=bound(i32::MAX)).next_back()?;
        let (_, schema) = self.schemas.get(referrer)?;
        let mut references = schema.references.iter();
        let reference = references.find(|reference| reference.subject == *subject && reference.version == version)?;
        Some((version, reference.id))
    }

    /// A reference whose subject and version have been given to another schema since a test reset.
    pub fn outdated_reference<'a>(&self, schema: &'a SchemaValue) -> Option<&'a Reference> {
        schema.references.iter().find(|reference| {
            self.exact_version(&reference.subject, reference.version).is_some_and(|value| value.id != reference.id)
        })
    }

    /// An image that has only this schema.
    #[cfg(any(test, feature = "test-support"))]
    pub fn with_schema(id: i32, value: SchemaValue) -> Self {
        let mut image = Self::default();
        image.replay(Lsn(1), &Record::Schema { id, value: Some(Arc::new(value)) });
        image
    }

    /// The settings that a subject has itself.
    pub fn own_config(&self, subject: &str) -> &SubjectConfigValue {
        static EMPTY: LazyLock<SubjectConfigValue> = LazyLock::new(SubjectConfigValue::default);
        self.configs.get(subject).unwrap_or(&EMPTY)
    }

    /// Returns the subject that `name` is an alias of, or else the subject `name`. Import mode ignores aliases, because
    /// the source registry may have versions under a name that became an alias later.
    pub fn resolve_alias<'a>(&'a self, name: &'a str) -> &'a str {
        let subject = without_default_context(name);
        match &self.own_config(subject).settings.alias {
            Some(alias) if self.mode(subject) != Mode::Import => without_default_context(alias),
            _ => subject,
        }
    }

    /// The settings that apply to a subject, including those that it inherits.
    pub fn settings(&self, subject: &str) -> Settings {
        self.own_config(subject).settings.or(&self.own_config("").settings)
    }

    /// The level of the subject, or else the global one.
    pub fn compatibility(&self, subject: &str) -> Option<CompatibilityLevel> {
        self.own_config(subject).settings.compatibility.or(self.own_config("").settings.compatibility)
    }

    pub fn mode(&self, subject: &str) -> Mode {
        match self.own_config("").mode {
            Some(Mode::ReadonlyOverride) => Mode::ReadonlyOverride,
            global => self.own_config(subject).mode.or(global).unwrap_or_default(),
        }
    }

    /// The schemas that `references` lead to, directly or indirectly. Each schema comes after its own dependencies.
    pub fn dependencies<'a>(&'a self, references: &'a [Reference]) -> Result<Vec<Dependency<'a>>, SchemaError> {
        let mut dependencies = Vec::new();
        let mut seen = BTreeSet::new();
        let mut bytes = 0;
        // Each entry is `(reference, is_expanded)`. An expanded schema has had its own references pushed.
        let mut stack: Vec<_> = references.iter().rev().map(|reference| (reference, false)).collect();
        while let Some((reference, is_expanded)) = stack.pop() {
            let Some((_, schema)) = self.schemas.get(&reference.id) else {
                return Err(SchemaError(format!("the referenced schema {} no longer exists", reference.id)));
            };
            if is_expanded {
                dependencies.push(Dependency { name: &reference.name, text: &schema.text });
            } else if seen.insert((reference.id, &reference.name)) {
                bytes += schema.text.len();
                if seen.len() > DEPENDENCIES_MAX || bytes > DEPENDENCY_BYTES_MAX {
                    return Err(SchemaError(format!(
                        "the references lead to more than {DEPENDENCIES_MAX} schemas or {DEPENDENCY_BYTES_MAX} bytes"
                    )));
                }
                stack.push((reference, true));
                stack.extend(schema.references.iter().rev().map(|reference| (reference, false)));
            }
        }
        Ok(dependencies)
    }
}
