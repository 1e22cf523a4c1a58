//! The rules for changing the registry: ids and versions, deletion, configs and modes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::records::entry_bytes;
use super::{
    Change, Deleted, Mode, Outcome, Record, RegistryError, RegistryImage, SchemaIdsValue, SchemaValue, Subject,
    SubjectConfigValue, SubjectVersionValue, VersionSelector,
};
use crate::types::Lsn;

/// Maximum number of versions of a subject, so that deleting the subject fits in one journal entry.
pub(super) const VERSIONS_MAX: usize = 10_000;
/// Maximum total size of the schemas that survive a test reset. The newest ones are kept.
pub(super) const INHERITED_BYTES_MAX: usize = 8 << 20;
/// The highest id that can be imported, which leaves ids for later schemas.
const IMPORTED_ID_MAX: i32 = 2_000_000_000;

/// A schema that has passed all checks that require parsing.
#[derive(Clone, Debug)]
pub(crate) struct Registration {
    pub(crate) subject: Subject,
    pub(crate) schema: Arc<SchemaValue>,
    /// The id to import the schema under.
    pub(crate) id: Option<i32>,
    /// The version to import the schema as. Outside import mode, it must be the next version.
    pub(crate) version: Option<i32>,
    /// Whether to import the version as soft-deleted.
    pub(crate) deleted: bool,
    /// The LSN of the image that the checks used.
    pub(crate) checked_at: Lsn,
}

type Decided = Result<(Outcome, Vec<Record>), RegistryError>;

impl RegistryImage {
    /// Returns the outcome of a change and the records that apply it.
    pub(super) fn decide(&self, change: Change, bytes_max: usize) -> Decided {
        let (outcome, records) = match change {
            Change::Register(registration) => self.register(registration)?,
            Change::DeleteVersion { subject, version, is_permanent } => {
                return self.delete_version(&subject, version, is_permanent);
            }
            Change::DeleteSubject { subject, is_permanent } => return self.delete_subject(&subject, is_permanent),
            Change::SetConfig { subject, compatibility, normalize } => {
                self.check_writable(&subject)?;
                self.configure(subject, |config| {
                    config.compatibility = compatibility.or(config.compatibility);
                    config.normalize = normalize.or(config.normalize);
                })
            }
            Change::DeleteConfig { subject } => {
                self.check_writable(&subject)?;
                let config = self.own_config(&subject);
                check_is_set(&subject, config.compatibility.is_some() || config.normalize.is_some())?;
                self.configure(subject, |config| (config.compatibility, config.normalize) = (None, None))
            }
            Change::SetMode { subject, mode, force } => {
                if mode == Mode::Import && !force && self.mode(&subject) != Mode::Import && self.has_schemas(&subject) {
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

    fn growth(&self, record: &Record) -> usize {
        match record {
            Record::Schema { value: Some(value), .. } => value.bytes(),
            Record::SubjectVersion { subject, .. } => entry_bytes(subject),
            // The global settings are exempt, so that a full registry can always be made writable for deletions.
            Record::SubjectConfig { subject, value: Some(_) }
                if !subject.is_empty() && self.own_config(subject) == SubjectConfigValue::default() =>
            {
                entry_bytes(subject)
            }
            _ => 0,
        }
    }

    /// Whether the subject, or for the empty name any subject, has a version that is not deleted.
    fn has_schemas(&self, subject: &str) -> bool {
        if subject.is_empty() {
            self.subjects("", Deleted::Excluded).next().is_some()
        } else {
            self.versions(subject, Deleted::Excluded).next().is_some()
        }
    }

    /// Fails if the subject's mode forbids changes.
    pub(crate) fn check_writable(&self, subject: &str) -> Result<(), RegistryError> {
        match self.mode(subject) {
            Mode::Readwrite | Mode::Import => Ok(()),
            _ if subject.is_empty() => Err(RegistryError::not_permitted("The registry is in read-only mode")),
            _ => Err(RegistryError::not_permitted(format!("Subject {subject} is in read-only mode"))),
        }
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
        if !self.has_value(id, &schema) {
            records.push(Record::Schema { id, value: Some(schema) });
        }
        let value = Some(SubjectVersionValue { id, deleted });
        records.push(Record::SubjectVersion { subject, version, value });
        Ok((Outcome::Registered { id, version }, records))
    }

    fn choose_id(&self, subject: &str, schema: &SchemaValue, requested: Option<i32>) -> Result<i32, RegistryError> {
        let rejected = |message: String| Err(RegistryError::not_permitted(message));
        match (self.mode(subject) == Mode::Import, requested) {
            (true, Some(id)) if self.is_in_use(id) && !self.has_value(id, schema) => {
                rejected(format!("Overwrite new schema with id {id} is not permitted."))
            }
            (true, Some(id @ ..=IMPORTED_ID_MAX)) => Ok(id),
            (true, Some(_)) => rejected(format!("An imported id must be at most {IMPORTED_ID_MAX}")),
            (true, None) => rejected(format!("Subject {subject} is in import mode, so the request must have an id")),
            (false, Some(_)) => {
                rejected(format!("Subject {subject} is not in import mode, so it cannot be given an id"))
            }
            (false, None) => match self.id_of(schema).or(self.last_id.checked_add(1)) {
                Some(id) => Ok(id),
                None => rejected("All schema ids have been used".to_owned()),
            },
        }
    }

    fn choose_version(&self, subject: &str, id: i32, requested: Option<i32>) -> Result<i32, RegistryError> {
        let last = self.versions(subject, Deleted::Included).next_back().map_or(0, |(version, _)| version);
        let next = last.checked_add(1);
        let Some(version) = requested.or(next).filter(|_| self.version_count(subject) < VERSIONS_MAX) else {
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
        match (value.deleted, is_permanent) {
            (true, false) => Err(RegistryError::new(
                40406,
                format!(
                    "Subject '{subject}' Version {version} was soft deleted. Set permanent=true to delete permanently"
                ),
            )),
            (false, true) => Err(RegistryError::new(
                40407,
                format!("Subject '{subject}' Version {version} was not deleted first before being permanently deleted"),
            )),
            _ => self.delete(subject, &[(version, value)], is_permanent),
        }
    }

    fn delete_subject(&self, subject: &Subject, is_permanent: bool) -> Decided {
        self.version(subject, VersionSelector::Latest, Deleted::Included)?;
        let deleted = match (self.has_schemas(subject), is_permanent) {
            (true, false) => Deleted::Excluded,
            (false, true) => Deleted::Only,
            (false, false) => {
                let message = format!("Subject '{subject}' was soft deleted.Set permanent=true to delete permanently");
                return Err(RegistryError::new(40404, message));
            }
            (true, true) => {
                let message = format!("Subject '{subject}' was not deleted first before being permanently deleted");
                return Err(RegistryError::new(40405, message));
            }
        };
        self.delete(subject, &self.versions(subject, deleted).collect::<Vec<_>>(), is_permanent)
    }

    fn delete(&self, subject: &Subject, versions: &[(i32, SubjectVersionValue)], is_permanent: bool) -> Decided {
        self.check_writable(subject)?;
        let numbers: BTreeSet<i32> = versions.iter().map(|(version, _)| *version).collect();
        let deleted = if is_permanent { Deleted::Included } else { Deleted::Excluded };
        // Many versions can have one id, so look at each id's versions only once.
        let mut remaining = BTreeMap::new();
        let mut remains = |id| {
            let is_kept = |(other, version): (&Subject, i32)| other != subject || !numbers.contains(&version);
            *remaining.entry(id).or_insert_with(|| self.usages(id, deleted).any(is_kept))
        };
        let mut records = Vec::new();
        for (version, value) in versions.iter().copied() {
            if self.referrers(subject, version, deleted).any(&mut remains) {
                let message = format!(
                    "One or more references exist to the schema {{magic=1,keytype=SCHEMA,subject={subject},\
                     version={version}}}."
                );
                return Err(RegistryError::new(42206, message));
            }
            if is_permanent && !remains(value.id) {
                records.push(Record::Schema { id: value.id, value: None });
            }
            let value = (!is_permanent).then_some(SubjectVersionValue { deleted: true, ..value });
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
        let mut config = before;
        change(&mut config);
        let value = (config != SubjectConfigValue::default()).then_some(config);
        (outcome, if config == before { Vec::new() } else { vec![Record::SubjectConfig { subject, value }] })
    }

    /// The records that keep a predecessor's ids valid. Its clients have cached them and keep writing them to records.
    pub(super) fn inherit(&self, predecessor: &Self) -> Vec<Record> {
        let mut records = Vec::new();
        if predecessor.last_id > self.last_id {
            records.push(Record::SchemaIds { value: SchemaIdsValue { last_id: predecessor.last_id } });
        }
        let mut bytes = 0;
        for (id, (_, value)) in predecessor.schemas.iter().rev().filter(|(id, _)| !self.schemas.contains_key(*id)) {
            bytes += value.bytes();
            if bytes > INHERITED_BYTES_MAX {
                break;
            }
            records.push(Record::Schema { id: *id, value: Some(Arc::clone(value)) });
        }
        records
    }
}

/// A setting of a subject can be deleted only if it is set. Deleting a global setting restores its default.
fn check_is_set(subject: &str, is_set: bool) -> Result<(), RegistryError> {
    if is_set || subject.is_empty() { Ok(()) } else { Err(RegistryError::subject_not_found(subject)) }
}
