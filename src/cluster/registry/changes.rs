//! The rules for changing the registry: ids and versions, deletion, configs and modes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use streamkeeper_base::types::{CollectMap, Lsn};
use streamkeeper_batch::schema::wire::SchemaKey;

use super::error::{
    REFERENCE_EXISTS, SUBJECT_NOT_SOFT_DELETED, SUBJECT_SOFT_DELETED, VERSION_NOT_SOFT_DELETED, VERSION_SOFT_DELETED,
};
use super::records::entry_bytes;
use super::{
    Change, Deleted, Mode, Outcome, Record, RegistryError, RegistryImage, SchemaIdsValue, SchemaValue, Settings,
    Subject, SubjectConfigValue, SubjectVersionValue, VersionSelector,
};

/// Maximum number of versions of a subject, so that deleting the subject fits in one journal entry.
pub(super) const VERSIONS_MAX: usize = 10_000;
/// Maximum total size of the schemas that survive a test reset. The newest ones are kept.
pub(super) const INHERITED_BYTES_MAX: usize = 8 << 20;
/// Maximum number of subjects under which a schema can still be looked up after a test reset.
const FORMER_VERSIONS_MAX: usize = 1000;
/// The highest id that can be imported, which leaves ids for later schemas.
const IMPORTED_ID_MAX: i32 = 2_000_000_000;

/// A schema that has passed all checks that require parsing.
#[derive(Clone, Debug)]
pub struct Registration {
    pub subject: Subject,
    pub schema: Arc<SchemaValue>,
    /// The id to import the schema under.
    pub id: Option<i32>,
    /// The version to import the schema as. Outside import mode, it must be the next version.
    pub version: Option<i32>,
    /// Whether to import the version as soft-deleted.
    pub deleted: bool,
    /// The LSN of the image that the checks used.
    pub checked_at: Lsn,
}

type Decided = Result<(Outcome, Vec<Record>), RegistryError>;

impl RegistryImage {
    /// Returns the outcome of a change and the records that apply it.
    pub(super) fn decide(&self, change: Change, bytes_max: usize) -> Decided {
        // Deleting versions and reserving ids never grow the registry, so they return without the size check below.
        let (outcome, records) = match change {
            Change::DeleteVersion { subject, version, is_permanent } => {
                return self.delete_version(&subject, version, is_permanent);
            }
            Change::DeleteSubject { subject, is_permanent } => return self.delete_subject(&subject, is_permanent),
            Change::ReserveIds { max_id } => return self.reserve_ids(max_id),
            Change::Register(registration) => self.register(registration)?,
            Change::SetConfig { subject, settings } => {
                self.check_writable(&subject)?;
                self.configure(subject, |config| config.settings = settings.or(&config.settings))
            }
            Change::DeleteConfig { subject } => {
                self.check_writable(&subject)?;
                let has_settings = !self.own_config(&subject).settings.is_empty();
                check_is_set(&subject, has_settings)?;
                self.configure(subject, |config| config.settings = Settings::default())
            }
            Change::SetMode { subject, mode, force } => {
                let starts_import = mode == Mode::Import && self.mode(&subject) != Mode::Import;
                if starts_import && !force && self.has_schemas(&subject) {
                    let message =
                        "Cannot import since found existing subjects; delete them permanently or add ?force=true";
                    return Err(RegistryError::not_permitted(message));
                }
                self.configure(subject, |config| config.mode = Some(mode))
            }
            Change::DeleteMode { subject } => {
                check_is_set(&subject, self.own_config(&subject).mode.is_some())?;
                self.configure(subject, |config| config.mode = None)
            }
        };

        let growth: usize = records.iter().map(|record| self.growth(record)).sum();
        if growth > 0 && self.bytes + growth > bytes_max {
            return Err(RegistryError::too_large(format!(
                "The registry has reached its limit of {bytes_max} bytes; delete subjects permanently or raise \
                 schema.registry.max.bytes"
            )));
        }
        Ok((outcome, records))
    }

    /// The number of bytes that `record` adds to the size of the registry.
    fn growth(&self, record: &Record) -> usize {
        match record {
            Record::Schema { value: Some(value), .. } => value.bytes(),
            Record::SubjectVersion { subject, version, .. } if self.exact_version(subject, *version).is_none() => {
                entry_bytes(subject)
            }
            Record::SubjectConfig { subject, value: Some(value) } => {
                let before = self.own_config(subject);
                // The global entry never counts as new. A full registry can therefore always be made writable, which
                // deletions require.
                let is_new = !subject.is_empty() && *before == SubjectConfigValue::default();
                let settings_growth = value.settings.bytes().saturating_sub(before.settings.bytes());
                if is_new { settings_growth + entry_bytes(subject) } else { settings_growth }
            }
            _ => 0,
        }
    }

    /// Whether the subject has a version that is not deleted. The empty name stands for any subject.
    fn has_schemas(&self, subject: &str) -> bool {
        if subject.is_empty() {
            self.subjects("", Deleted::Excluded).next().is_some()
        } else {
            self.versions(subject, Deleted::Excluded).next().is_some()
        }
    }

    /// Fails if the subject's mode forbids changes.
    pub fn check_writable(&self, subject: &str) -> Result<(), RegistryError> {
        match self.mode(subject) {
            Mode::Readwrite | Mode::Import => Ok(()),
            _ if subject.is_empty() => Err(RegistryError::not_permitted("The registry is in read-only mode")),
            _ => Err(RegistryError::not_permitted(format!("Subject {subject} is in read-only mode"))),
        }
    }

    fn reserve_ids(&self, max_id: i32) -> Decided {
        if self.mode("") != Mode::Import || max_id > IMPORTED_ID_MAX {
            let message = format!("Reserving ids requires import mode, and a maxId of at most {IMPORTED_ID_MAX}");
            return Err(RegistryError::not_permitted(message));
        }
        let mut records = Vec::new();
        if max_id > self.last_id {
            records.push(Record::SchemaIds { value: SchemaIdsValue { last_id: max_id } });
        }
        Ok((Outcome::Reserved, records))
    }

    fn register(&self, registration: Registration) -> Decided {
        let Registration { subject, schema, id, version, deleted, checked_at } = registration;
        if checked_at != self.lsn {
            return Ok((Outcome::Stale, Vec::new()));
        }
        self.check_writable(&subject)?;
        let id = self.choose_id(&subject, &schema, id)?;
        let version = self.choose_version(&subject, id, version)?;

        let mut records = Vec::new();
        if id > self.last_id {
            records.push(Record::SchemaIds { value: SchemaIdsValue { last_id: id } });
        }
        if let Some(value) = self.changed_schema(id, schema)? {
            records.push(Record::Schema { id, value: Some(value) });
        }
        let value = Some(SubjectVersionValue { id, deleted });
        records.push(Record::SubjectVersion { subject, version, value });
        Ok((Outcome::Registered { id, version }, records))
    }

    /// Returns the value to store under `id`, or `None` if the stored value needs no change. An import can add a GUID
    /// to a stored schema, but cannot reassign a GUID that is in use to different content.
    fn changed_schema(&self, id: i32, schema: Arc<SchemaValue>) -> Result<Option<Arc<SchemaValue>>, RegistryError> {
        let same_content = self.schemas.get(&id).filter(|(_, stored)| stored.has_content_of(&schema));
        let Some(guid) = schema.parsed_imported_guid() else {
            return Ok(if same_content.is_some() { None } else { Some(schema) });
        };
        if let Ok((other_id, other)) = self.schema(SchemaKey::Guid(guid)) {
            let has_same_meaning =
                other.text == schema.text && other.references == schema.references && other.contract == schema.contract;
            if !has_same_meaning && self.is_in_use(other_id) {
                return Err(RegistryError::not_permitted(format!("The GUID {guid} belongs to schema {other_id}")));
            }
        }

        match same_content {
            None => Ok(Some(schema)),
            Some((stored_guid, _)) if *stored_guid == guid => Ok(None),
            Some((stored_guid, stored)) if stored.imported_guid.is_some() => {
                Err(RegistryError::not_permitted(format!("Schema {id} was imported with the GUID {stored_guid}")))
            }
            Some((_, stored)) => {
                let value = SchemaValue { imported_guid: Some(guid.to_string()), ..(**stored).clone() };
                Ok(Some(Arc::new(value)))
            }
        }
    }

    fn choose_id(&self, subject: &str, schema: &SchemaValue, requested: Option<i32>) -> Result<i32, RegistryError> {
        let rejected = |message: String| Err(RegistryError::not_permitted(message));
        if self.mode(subject) != Mode::Import {
            if requested.is_some() {
                return rejected(format!("Subject {subject} is not in import mode, so it cannot be given an id"));
            }
            let id = self.id_of(schema).or(self.last_id.checked_add(1));
            return id.ok_or_else(|| RegistryError::not_permitted("All schema ids have been used"));
        }

        let Some(id) = requested else {
            return rejected(format!("Subject {subject} is in import mode, so the request must have an id"));
        };
        if self.is_in_use(id) && !self.has_value(id, schema) {
            return rejected(format!("Overwrite new schema with id {id} is not permitted."));
        }
        if id > IMPORTED_ID_MAX {
            return rejected(format!("An imported id must be at most {IMPORTED_ID_MAX}"));
        }
        Ok(id)
    }

    fn choose_version(&self, subject: &str, id: i32, requested: Option<i32>) -> Result<i32, RegistryError> {
        let last = self.versions(subject, Deleted::Included).next_back().map_or(0, |(version, _)| version);
        let next = last.checked_add(1);
        let has_capacity = self.version_count(subject) < VERSIONS_MAX;
        // Replacing an existing version needs no capacity.
        let fits = |version: &i32| has_capacity || self.exact_version(subject, *version).is_some();
        let Some(version) = requested.or(next).filter(fits) else {
            return Err(RegistryError::too_large(format!(
                "Subject {subject} has reached the limit of {VERSIONS_MAX} versions or the highest version number; \
                 delete versions permanently"
            )));
        };

        if Some(version) != next && self.mode(subject) != Mode::Import {
            let reason = format!("version {version} is not one more than the previous version, {last}");
            return Err(RegistryError::invalid_schema(reason));
        }
        match self.exact_version(subject, version) {
            Some(existing) if existing.id != id => Err(RegistryError::not_permitted(format!(
                "Version {version} of subject {subject} exists with the id {}; delete it permanently first",
                existing.id
            ))),
            _ => Ok(version),
        }
    }

    fn delete_version(&self, subject: &Subject, selector: VersionSelector, is_permanent: bool) -> Decided {
        let is_latest_live = selector == VersionSelector::Latest && !is_permanent;
        let deleted = if is_latest_live { Deleted::Excluded } else { Deleted::Included };
        let (version, value) = self.version(subject, selector, deleted)?;
        if value.deleted && !is_permanent {
            let message = format!(
                "Subject '{subject}' Version {version} was soft deleted. Set permanent=true to delete permanently"
            );
            return Err(RegistryError::new(VERSION_SOFT_DELETED, message));
        }
        if is_permanent && !value.deleted {
            let message =
                format!("Subject '{subject}' Version {version} was not deleted first before being permanently deleted");
            return Err(RegistryError::new(VERSION_NOT_SOFT_DELETED, message));
        }
        self.delete(subject, &[(version, value)], is_permanent)
    }

    fn delete_subject(&self, subject: &Subject, is_permanent: bool) -> Decided {
        if self.version_count(subject) == 0 {
            return Err(RegistryError::subject_not_found(subject));
        }
        let is_soft_deleted = !self.has_schemas(subject);
        if is_soft_deleted && !is_permanent {
            let message = format!("Subject '{subject}' was soft deleted.Set permanent=true to delete permanently");
            return Err(RegistryError::new(SUBJECT_SOFT_DELETED, message));
        }
        if is_permanent && !is_soft_deleted {
            let message = format!("Subject '{subject}' was not deleted first before being permanently deleted");
            return Err(RegistryError::new(SUBJECT_NOT_SOFT_DELETED, message));
        }

        let deleted = if is_permanent { Deleted::Only } else { Deleted::Excluded };
        let versions: Vec<_> = self.versions(subject, deleted).collect();
        self.delete(subject, &versions, is_permanent)
    }

    fn delete(&self, subject: &Subject, versions: &[(i32, SubjectVersionValue)], is_permanent: bool) -> Decided {
        self.check_writable(subject)?;
        let numbers: BTreeSet<i32> = versions.iter().map(|(version, _)| *version).collect();
        // Soft-deleted versions count as users of a schema only if this deletion is permanent.
        let counted = if is_permanent { Deleted::Included } else { Deleted::Excluded };

        // `stays_in_use` tells whether a schema id is still in use after the deletion. Many versions can share one id,
        // so the result is cached per id.
        let mut cache = BTreeMap::new();
        let mut stays_in_use = |id| {
            let is_kept = |(other, version): (&Subject, i32)| other != subject || !numbers.contains(&version);
            *cache.entry(id).or_insert_with(|| self.usages(id, counted).any(is_kept))
        };

        let mut records = Vec::new();
        for (version, value) in versions.iter().copied() {
            let is_referenced = self.referrers(subject, version, counted).any(&mut stays_in_use);
            if is_referenced {
                let message = format!(
                    "One or more references exist to the schema {{magic=1,keytype=SCHEMA,subject={subject},\
                     version={version}}}."
                );
                return Err(RegistryError::new(REFERENCE_EXISTS, message));
            }
            if is_permanent && !stays_in_use(value.id) {
                records.push(Record::Schema { id: value.id, value: None });
            }
            let value = if is_permanent { None } else { Some(SubjectVersionValue { deleted: true, ..value }) };
            records.push(Record::SubjectVersion { subject: Arc::clone(subject), version, value });
        }

        if is_permanent && versions.len() == self.version_count(subject) {
            records.push(Record::SubjectConfig { subject: Arc::clone(subject), value: None });
        }
        Ok((Outcome::Deleted { versions: numbers.into_iter().collect() }, records))
    }

    fn configure(&self, subject: Subject, change: impl FnOnce(&mut SubjectConfigValue)) -> (Outcome, Vec<Record>) {
        let outcome = Outcome::Configured { compatibility: self.compatibility(&subject), mode: self.mode(&subject) };
        let before = self.own_config(&subject);
        let mut config = before.clone();
        change(&mut config);
        if config == *before {
            return (outcome, Vec::new());
        }
        let value = if config == SubjectConfigValue::default() { None } else { Some(config) };
        (outcome, vec![Record::SubjectConfig { subject, value }])
    }

    /// Returns the records that keep a predecessor's schema ids valid. Clients have cached those ids and keep producing
    /// with them.
    ///
    /// The inherited schemas take at most half of `bytes_max`, because no deletion can remove them.
    pub(super) fn inherit(&self, predecessor: &Self, bytes_max: usize) -> Vec<Record> {
        let mut records = Vec::new();
        if predecessor.last_id > self.last_id {
            records.push(Record::SchemaIds { value: SchemaIdsValue { last_id: predecessor.last_id } });
        }

        let mut bytes = 0;
        for (id, (_, value)) in predecessor.schemas.iter().rev() {
            let former_versions = self.missing_versions(predecessor, *id, value);
            let base = match self.schemas.get(id) {
                // This image has given the id to another schema.
                Some((_, own)) if !own.has_content_of(value) => continue,
                // The stored schema is up to date.
                Some((_, own)) if own.former_versions == former_versions => continue,
                Some((_, own)) => own,
                None => value,
            };
            let inherited = SchemaValue { former_versions, ..(**base).clone() };
            bytes += inherited.bytes();
            if bytes > INHERITED_BYTES_MAX.min(bytes_max / 2) {
                break;
            }
            records.push(Record::Schema { id: *id, value: Some(Arc::new(inherited)) });
        }
        records
    }

    /// Returns the subjects that have lost schema `id`: they had it in the predecessor or in an earlier image, and lack
    /// it in this image. Each subject is paired with its newest version of that schema.
    fn missing_versions(&self, predecessor: &Self, id: i32, value: &SchemaValue) -> Vec<(Subject, i32)> {
        let in_predecessor = predecessor.usages(id, Deleted::Included).collect_map();
        let earlier = value.former_versions.iter().map(|(subject, version)| (subject, *version));
        let only_earlier = earlier.filter(|(subject, _)| !in_predecessor.contains_key(subject));
        let all = in_predecessor.iter().map(|(subject, version)| (*subject, *version)).chain(only_earlier);
        let missing = all.filter(|(subject, _)| self.versions_with(subject, id).next().is_none());
        missing.take(FORMER_VERSIONS_MAX).map(|(subject, version)| (Arc::clone(subject), version)).collect()
    }
}

/// A setting of a subject can be deleted only if it is set. Deleting a global setting restores its default.
fn check_is_set(subject: &str, is_set: bool) -> Result<(), RegistryError> {
    if is_set || subject.is_empty() { Ok(()) } else { Err(RegistryError::subject_not_found(subject)) }
}
