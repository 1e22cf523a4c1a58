//! Properties of the schema registry's state machine, and its limits. `tests/integration/registry` has the scenarios.

use std::collections::BTreeMap;

use proptest::prelude::*;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_batch::schema::{DEPENDENCIES_MAX, SchemaType};

use super::changes::{INHERITED_BYTES_MAX, VERSIONS_MAX};
use super::*;

/// An image, and the last record of each key, as the KV store would have it.
#[derive(Default)]
struct Registry {
    image: RegistryImage,
    store: BTreeMap<(u8, Subject, i32), Record>,
}

impl Registry {
    fn replay(&mut self, records: Vec<Record>) {
        let lsn = self.image.lsn.next();
        for record in records {
            self.image.replay(lsn, &record);
            let key = match &record {
                Record::SchemaIds { .. } => (0, "".into(), 0),
                Record::Schema { id, .. } => (1, "".into(), *id),
                Record::SubjectVersion { subject, version, .. } => (2, Arc::clone(subject), *version),
                Record::SubjectConfig { subject, .. } => (3, Arc::clone(subject), 0),
            };
            self.store.insert(key, record);
        }
    }

    fn apply(&mut self, change: Change, bytes_max: usize) -> Reply {
        let (outcome, records) = self.image.decide(change, bytes_max)?;
        self.replay(records);
        Ok(outcome)
    }

    /// A registration that refers to the latest version of `referenced`, if there is one.
    fn registration(&self, subject: &str, text: &str, referenced: &str) -> Change {
        let latest = self.image.version(referenced, VersionSelector::Latest, Deleted::Excluded);
        let reference = latest.map(|(version, value)| Reference {
            name: referenced.to_owned(),
            subject: referenced.into(),
            version,
            id: value.id,
        });
        let schema = Arc::new(SchemaValue {
            schema_type: SchemaType::Avro,
            text: text.to_owned(),
            references: reference.into_iter().collect(),
            ..SchemaValue::default()
        });
        let subject = subject.into();
        let checked_at = self.image.lsn;
        Change::Register(Registration { subject, schema, id: None, version: None, deleted: false, checked_at })
    }

    fn register(&mut self, subject: &str, text: &str, referenced: &str) -> Reply {
        self.apply(self.registration(subject, text, referenced), usize::MAX)
    }

    fn reset(&mut self) {
        let predecessor = std::mem::take(self).image;
        self.replay(self.image.inherit(&predecessor, usize::MAX));
    }
}

/// Everything that readers can observe.
fn observe(image: &RegistryImage) -> String {
    let versions = image.subjects("", Deleted::Included).flat_map(|subject| {
        image.versions(subject, Deleted::Included).map(move |(version, value)| {
            let referrers: Vec<_> = image.referrers(subject, version, Deleted::Included).collect();
            let usages: Vec<_> = image.usages(value.id, Deleted::Included).collect();
            (
                subject,
                version,
                value,
                referrers,
                usages,
                image.own_config(subject),
                image.former_versions(subject).collect::<Vec<_>>(),
            )
        })
    });
    let schemas: Vec<_> =
        image.schemas.iter().map(|(id, (guid, _))| (id, image.schema(SchemaKey::Guid(*guid)))).collect();
    format!("{:?}", (image.last_id, image.bytes, schemas, versions.collect::<Vec<_>>()))
}

proptest! {
    #![proptest_config(streamkeeper_base::seeded!(100))]

    #[test]
    fn an_id_names_one_schema_and_references_never_dangle(
        steps in prop::collection::vec((0..20_u8, "[abc]", "[xyz]", "[abcde]", 1..4_i32, any::<bool>()), 0..60),
    ) {
        let mut registry = Registry::default();
        let mut assigned = BTreeMap::new();
        for (kind, subject, text, referenced, version, is_permanent) in steps {
            let subject = Subject::from(subject);
            let version = VersionSelector::Number(version);
            let change = match kind {
                0 => { registry.reset(); continue }
                1 => Change::SetConfig { subject, settings: Box::new(Settings { alias: Some(text), ..Settings::default() }) },
                2..7 => Change::DeleteSubject { subject, is_permanent },
                7..12 => Change::DeleteVersion { subject, version, is_permanent },
                _ => registry.registration(&subject, &text, &referenced),
            };
            let _ = registry.apply(change, usize::MAX);

            let image = &registry.image;
            for (id, (_, value)) in &image.schemas {
                prop_assert!(assigned.entry(*id).or_insert_with(|| Arc::clone(value)).has_content_of(value));
            }
            for subject in image.subjects("", Deleted::Included) {
                for (_, value) in image.versions(subject, Deleted::Included) {
                    for reference in &image.schema(SchemaKey::Id(value.id)).unwrap().1.references {
                        let target = image.exact_version(&reference.subject, reference.version).unwrap();
                        prop_assert!(target.id == reference.id && (value.deleted || !target.deleted));
                    }
                }
            }
        }

        let mut loaded = RegistryImage::default();
        registry.store.values().rev().for_each(|record| loaded.replay(Lsn(1), record));
        prop_assert_eq!(observe(&loaded), observe(&registry.image));
    }
}

#[test]
fn registration_is_stale_after_any_other_change() {
    let mut registry = Registry::default();
    let checked = registry.registration("s", "x", "");
    registry.register("s", "y", "").unwrap();
    assert_eq!(registry.apply(checked, usize::MAX), Ok(Outcome::Stale));
}

#[test]
fn full_registry_accepts_only_changes_that_do_not_grow_it() {
    let mut registry = Registry::default();
    registry.register("s", "x", "").unwrap();
    let limit = registry.image.bytes;
    let error = registry.apply(registry.registration("t", "x", ""), limit).unwrap_err();
    assert!(error.message.ends_with("raise schema.registry.max.bytes"), "{error}");
    for is_permanent in [false, true] {
        registry.apply(Change::DeleteSubject { subject: "s".into(), is_permanent }, limit).unwrap();
    }
    assert_eq!(registry.image.bytes, 0);
}

#[test]
fn versions_of_a_subject_are_limited() {
    let mut registry = Registry::default();
    registry.register("s", "x", "").unwrap();
    let value = Some(SubjectVersionValue { id: 1, deleted: true });
    let versions = (2..).take(VERSIONS_MAX - 1);
    registry.replay(versions.map(|version| Record::SubjectVersion { subject: "s".into(), version, value }).collect());
    assert_eq!(registry.register("s", "y", "").unwrap_err().error_code, 42209);
}

#[test]
fn dependencies_are_ordered_and_limited() {
    let mut registry = Registry::default();
    for index in 1..=DEPENDENCIES_MAX + 2 {
        registry.register(&index.to_string(), "x", &(index - 1).to_string()).unwrap();
    }
    let dependencies = |id: usize| {
        let (_, schema) = registry.image.schema(SchemaKey::Id(id.try_into().unwrap())).unwrap();
        registry.image.dependencies(&schema.references)
    };
    assert_eq!(dependencies(4).unwrap().iter().map(|dependency| dependency.name).collect::<Vec<_>>(), ["1", "2", "3"]);
    assert!(dependencies(DEPENDENCIES_MAX + 1).is_ok());
    assert!(dependencies(DEPENDENCIES_MAX + 2).is_err());
}

#[test]
fn reset_keeps_only_the_newest_schemas_but_never_reuses_an_id() {
    let mut registry = Registry::default();
    for text in ["x", "y"] {
        registry.register("s", &text.repeat(INHERITED_BYTES_MAX / 2), "").unwrap();
    }
    registry.reset();
    assert_eq!(registry.image.schemas.keys().collect::<Vec<_>>(), [&2]);
    assert_eq!(registry.register("s", "z", ""), Ok(Outcome::Registered { id: 3, version: 1 }));
}

#[test]
fn restores_of_one_backup_start_at_different_ids_and_leave_enough() {
    let at = |seconds: i64| TimestampMs(1_800_000_000_000 + seconds * 1000);
    for seconds in [1, 60, 86_400, 6 * 86_400] {
        let distance = restore_offset(7, at(seconds)).abs_diff(restore_offset(7, at(0)));
        assert!(distance >= 100, "{seconds} s later, the ids are {distance} apart");
    }
    let mut last_id = 0;
    for day in 0..1000 {
        last_id += IDS_SKIPPED + restore_offset(last_id, at(day * 86_400));
    }
    assert!(last_id < i32::MAX - 10_000_000, "{last_id}");
}

#[test]
fn lineage_changes_unless_a_version_is_appended_or_soft_deleted() {
    let mut registry = Registry::default();
    registry.register("s", "x", "").unwrap();
    let first = registry.image.lineage("s").unwrap().clone();
    registry.register("s", "y", "").unwrap();
    for is_permanent in [false, true] {
        let version = VersionSelector::Number(2);
        registry.apply(Change::DeleteVersion { subject: "s".into(), version, is_permanent }, usize::MAX).unwrap();
        assert_eq!(registry.image.lineage("s") != Some(&first), is_permanent);
    }
}

#[test]
fn reset_leaves_space_in_a_full_registry() {
    let mut full = Registry::default();
    for subject in ["a", "b", "c", "d"] {
        full.register(subject, subject, "").unwrap();
    }
    let mut registry = Registry::default();
    let limit = full.image.bytes;
    registry.replay(registry.image.inherit(&full.image, limit));
    assert_eq!(registry.image.schemas.keys().collect::<Vec<_>>(), [&3, &4]);
    assert_eq!(
        registry.apply(registry.registration("e", "e", ""), limit),
        Ok(Outcome::Registered { id: 5, version: 1 })
    );
}

#[test]
fn an_alias_may_name_the_default_context_and_is_ignored_in_import_mode() {
    let mut registry = Registry::default();
    let settings = Box::new(Settings { alias: Some(":.:orders".to_owned()), ..Settings::default() });
    registry.apply(Change::SetConfig { subject: "sales".into(), settings }, usize::MAX).unwrap();
    assert_eq!(registry.image.resolve_alias("sales"), "orders");
    assert_eq!(registry.image.resolve_alias(":.:sales"), "orders");
    assert_eq!(registry.image.resolve_alias(":.:refunds"), "refunds");

    let import = Change::SetMode { subject: "sales".into(), mode: Mode::Import, force: false };
    registry.apply(import, usize::MAX).unwrap();
    assert_eq!(registry.image.resolve_alias("sales"), "sales");
}
