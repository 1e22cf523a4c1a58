//! An index of each subject's versions by a digest that ignores spelling. With it, finding a schema that a client has
//! written differently parses each version only once, however many requests follow.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{
    Deleted, Lineage, Reference, RegistryError, RegistryImage, SchemaValue, Subject, content_guid,
};
use streamkeeper_schema::{Schema, Spelling};
use uuid::Uuid;

use super::errors::OPERATION_TIMED_OUT;
use super::{Context, contract};

/// The index is cleared once it has this many more subjects or schemas than the registry.
const STALE_ENTRIES_MAX: usize = 1000;

type Fingerprint = Uuid;

#[derive(Default)]
pub(super) struct Fingerprints(Mutex<Index>);

#[derive(Default)]
struct Index {
    /// An entry is valid only for the stored value that it was computed from.
    by_id: BTreeMap<i32, (Weak<SchemaValue>, Vec<Fingerprint>)>,
    subjects: BTreeMap<Subject, SubjectIndex>,
}

#[derive(Default)]
struct SubjectIndex {
    lineage: Lineage,
    /// The versions up to this number are indexed.
    last_version: i32,
    versions: BTreeSet<(Fingerprint, i32)>,
}

/// Computes a fingerprint from `text`, which is one printed form of a schema. If some request treats two schemas as
/// equal, they have at least one fingerprint in common.
fn fingerprint(text: &str, references: &[Reference], value: &SchemaValue) -> Fingerprint {
    content_guid(text, &sorted(references), &contract::without_version(&value.contract))
}

pub(super) fn sorted(references: &[Reference]) -> Vec<Reference> {
    references.iter().collect::<BTreeSet<_>>().into_iter().cloned().collect()
}

impl Fingerprints {
    /// The numbers of the subject's versions that may be equivalent to `value`. `schema` is the parsed form of `value`.
    pub(super) fn similar_versions(
        &self,
        context: &Context,
        subject: &Subject,
        schema: &Schema,
        value: &SchemaValue,
    ) -> Result<BTreeSet<i32>, RegistryError> {
        let Some(lineage) = context.image.lineage(subject) else { return Ok(BTreeSet::new()) };
        let wanted = [schema.identity(Spelling::Reprinted), schema.text()];
        let wanted = wanted.map(|text| fingerprint(&text, &value.references, value));

        // Search, parse the schemas that the index lacks, and search again. Parsing is slow, so it runs unlocked.
        loop {
            let searched = self.0.lock().search(&context.image, subject, lineage, wanted);
            let unparsed = match searched {
                Ok(versions) => return Ok(versions),
                Err(unparsed) => unparsed,
            };
            for id in unparsed {
                if context.work.is_exhausted() {
                    let message =
                        format!("Subject '{subject}' has many large versions and is being indexed; try again");
                    return Err(RegistryError::new(OPERATION_TIMED_OUT, message));
                }
                let (_, stored) = context.image.schema(SchemaKey::Id(id))?;
                let fingerprints = of_stored(context, id, stored);
                self.0.lock().by_id.insert(id, (Arc::downgrade(stored), fingerprints));
            }
        }
    }
}

impl Index {
    /// Returns the versions that have one of the `wanted` fingerprints. If some versions are not indexed yet, returns
    /// `Err` with the schema ids that must be parsed first.
    fn search(
        &mut self,
        image: &RegistryImage,
        subject: &Subject,
        lineage: &Lineage,
        wanted: [Fingerprint; 2],
    ) -> Result<BTreeSet<i32>, BTreeSet<i32>> {
        let [subject_count, _, schema_count] = image.counts();
        if self.subjects.len() > subject_count + STALE_ENTRIES_MAX
            || self.by_id.len() > schema_count + STALE_ENTRIES_MAX
        {
            *self = Self::default();
        }

        let indexed = self.subjects.entry(Arc::clone(subject)).or_default();
        if indexed.lineage != *lineage {
            *indexed = SubjectIndex { lineage: lineage.clone(), ..SubjectIndex::default() };
        }

        let newest_first = image.versions(subject, Deleted::Included).rev();
        let mut unparsed = BTreeSet::new();
        let mut last_version = indexed.last_version;
        for (version, value) in newest_first.take_while(|(version, _)| *version > indexed.last_version) {
            let stored = image.schema(SchemaKey::Id(value.id)).map(|(_, stored)| Arc::as_ptr(stored));
            match self.by_id.get(&value.id) {
                Some((source, fingerprints)) if stored == Ok(source.as_ptr()) => {
                    indexed.versions.extend(fingerprints.iter().map(|fingerprint| (*fingerprint, version)));
                }
                _ => {
                    unparsed.insert(value.id);
                }
            }
            last_version = last_version.max(version);
        }
        if !unparsed.is_empty() {
            return Err(unparsed);
        }
        indexed.last_version = last_version;

        let matches = wanted.into_iter().flat_map(|wanted| indexed.versions.range((wanted, 0)..=(wanted, i32::MAX)));
        Ok(matches.map(|(_, version)| *version).collect())
    }
}

/// The fingerprints of a stored schema. An Avro schema with references has a second fingerprint, for its text with the
/// references written out. An imported schema that cannot be parsed has no fingerprint.
fn of_stored(context: &Context, id: i32, value: &SchemaValue) -> Vec<Fingerprint> {
    let Ok(parsed) = context.parsed(id) else { return Vec::new() };
    let mut fingerprints = vec![fingerprint(&parsed.schema.identity(Spelling::Reprinted), &value.references, value)];
    if !value.references.is_empty() {
        fingerprints.extend(parsed.schema.formatted("resolved").map(|text| fingerprint(&text, &[], value)));
    }
    fingerprints
}
