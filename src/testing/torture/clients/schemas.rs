//! A schema registry client that registers, evolves and deletes schemas, and changes compatibility levels.

use std::collections::BTreeMap;

use hyper::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use streamkeeper_client::Client;

use super::acknowledged::Acknowledged;
use super::registry::Registry;
use super::{Worker, WorkerError};
use crate::torture::{Violation, ViolationKind, WorkloadRng};

const SUBJECTS: [&str; 3] = ["orders-value", "orders-key", "payments-value"];
/// The subject that has a compatibility level of its own. Its first version is never deleted, because registries differ
/// in when a deletion also removes the subject's config.
const CONFIGURED: &str = SUBJECTS[0];
const VERSIONS_MAX: usize = 4;
const LEVELS: [&str; 5] = ["NONE", "BACKWARD", "FORWARD", "FULL", "FULL_TRANSITIVE"];

/// A version of a subject. The number and the id are `None` until the registry has reported them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Version {
    number: Option<i32>,
    id: Option<i32>,
    /// Identifies the schema's content. See [`schema_request`].
    serial: u64,
    is_soft_deleted: bool,
}

impl Version {
    /// Whether `actual` is this version. An unknown number or id matches any.
    fn matches(&self, actual: &Self) -> bool {
        *actual == Self { number: self.number.or(actual.number), id: self.id.or(actual.id), ..*self }
    }
}

/// A request that changes the registry, and whose response is of no interest.
struct ChangeRequest {
    method: Method,
    path: String,
    body: Option<Value>,
}

#[derive(Clone, Debug, Default)]
struct State {
    /// The versions of each of the `SUBJECTS`, in ascending order. If the registry reused a version number, the
    /// entries read from it would be replaced or reordered, and the check would fail.
    subjects: [Vec<Version>; 3],
    /// `None` stands for the registry's default, which may be any level.
    global_level: Option<String>,
    subject_level: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaResponse {
    id: Option<i32>,
    version: Option<i32>,
    #[serde(default)]
    schema: String,
    #[serde(default)]
    metadata: Value,
    #[serde(default)]
    rule_set: Value,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigResponse {
    compatibility_level: String,
}

pub(super) struct Schemas {
    address: String,
    registry: Registry,
    expected: Acknowledged<State>,
    ids: Ids,
    last_serial: u64,
    has_contracts: bool,
    rng: WorkloadRng,
}

/// The serial of the schema that each id has named, including permanently deleted ones.
#[derive(Default)]
struct Ids(BTreeMap<i32, u64>);

impl Ids {
    fn observe(&mut self, id: i32, serial: u64) -> Result<(), Violation> {
        let first = *self.0.entry(id).or_insert(serial);
        if first == serial {
            return Ok(());
        }
        let detail = format!("it named the schema with field f{first}, and now names the one with field f{serial}");
        Err(Violation::new(ViolationKind::UnexpectedData, format!("schema id {id}"), detail))
    }
}

/// A record with one optional field. Any two such schemas are compatible at every level.
fn schema_request(serial: u64, has_contract: bool) -> Value {
    let field = json!({ "name": format!("f{serial}"), "type": "int", "default": 0 });
    let schema = json!({ "type": "record", "name": "Item", "fields": [field] }).to_string();
    if has_contract {
        json!({ "schema": schema, "metadata": metadata(serial), "ruleSet": rule_set(serial) })
    } else {
        json!({ "schema": schema })
    }
}

fn metadata(serial: u64) -> Value {
    json!({ "properties": { "serial": serial.to_string() } })
}

fn rule_set(serial: u64) -> Value {
    json!({ "domainRules": [{
        "name": "positive",
        "kind": "CONDITION",
        "mode": "WRITE",
        "type": "CEL",
        "expr": format!("message.f{serial} > 0"),
        "disabled": false,
    }] })
}

/// Identifies the schema in a response, and checks that it still has its contract.
fn serial_of(path: &str, response: &SchemaResponse, has_contract: bool) -> Result<u64, Violation> {
    let schema: Value = serde_json::from_str(&response.schema).unwrap_or_default();
    let field_name = schema.pointer("/fields/0/name").and_then(Value::as_str).unwrap_or_default();
    let serial = field_name.strip_prefix('f').and_then(|digits| digits.parse().ok());
    let Some(serial) = serial else {
        return Err(Violation::new(
            ViolationKind::UnexpectedData,
            path,
            format!("nobody registered {}", response.schema),
        ));
    };
    if has_contract && (response.metadata != metadata(serial) || response.rule_set != rule_set(serial)) {
        let detail = format!("field f{serial} has the metadata {} and rules {}", response.metadata, response.rule_set);
        return Err(Violation::new(ViolationKind::Lost, path, detail));
    }
    Ok(serial)
}

/// Whether `actual` matches `expected`, in which an unknown number or id matches any.
fn is_same(expected: &State, actual: &State) -> bool {
    let is_same_subject = |(expected, actual): (&Vec<Version>, &Vec<Version>)| {
        expected.len() == actual.len() && expected.iter().zip(actual).all(|(expected, actual)| expected.matches(actual))
    };
    let has_same_subjects = expected.subjects.iter().zip(&actual.subjects).all(is_same_subject);
    let has_same_global_level = expected.global_level.is_none() || expected.global_level == actual.global_level;
    has_same_subjects && has_same_global_level && expected.subject_level == actual.subject_level
}

/// Reads the registry's state, and checks that the id of each version resolves to that version's schema.
async fn read_state(registry: &mut Registry, has_contracts: bool) -> Result<State, WorkerError> {
    let mut state = State::default();
    for (subject, versions) in SUBJECTS.into_iter().zip(&mut state.subjects) {
        let list = format!("/subjects/{subject}/versions");
        let live: Vec<i32> = registry.get(&list).await?.unwrap_or_default();
        let mut all: Vec<i32> = registry.get(&format!("{list}?deleted=true")).await?.unwrap_or_default();
        all.sort_unstable();
        for number in all {
            let path = format!("{list}/{number}?deleted=true");
            let response: SchemaResponse = registry.send(&Method::GET, &path, None).await?;
            let id = response.id;
            let serial = serial_of(&path, &response, has_contracts)?;
            let by_id = format!("/schemas/ids/{}", id.unwrap_or(-1));
            let response_by_id = registry.send(&Method::GET, &by_id, None).await?;
            if serial_of(&by_id, &response_by_id, has_contracts)? != serial {
                return Err(Violation::new(
                    ViolationKind::UnexpectedData,
                    by_id,
                    format!("the schema differs from {path}"),
                )
                .into());
            }
            versions.push(Version { number: Some(number), id, serial, is_soft_deleted: !live.contains(&number) });
        }
    }
    let global_config: Option<ConfigResponse> = registry.get("/config").await?;
    state.global_level = global_config.map(|config| config.compatibility_level);
    let subject_config: Option<ConfigResponse> = registry.get(&format!("/config/{CONFIGURED}")).await?;
    state.subject_level = subject_config.map(|config| config.compatibility_level);
    Ok(state)
}

impl Schemas {
    pub(super) fn new(has_contracts: bool, rng: WorkloadRng) -> Self {
        let expected = Acknowledged::default();
        let ids = Ids::default();
        Self { address: String::new(), registry: Registry::new(""), expected, ids, last_serial: 0, has_contracts, rng }
    }

    /// Changes a level in `state`, and returns the request that does the same.
    fn change_level(&mut self, state: &mut State, subject: &str) -> ChangeRequest {
        let (path, level) = if subject == CONFIGURED {
            (format!("/config/{subject}"), &mut state.subject_level)
        } else {
            ("/config".to_owned(), &mut state.global_level)
        };
        if subject == CONFIGURED && self.rng.one_in(3) && level.is_some() {
            *level = None;
            return ChangeRequest { method: Method::DELETE, path, body: None };
        }
        *level = Some(self.rng.pick(LEVELS).to_owned());
        ChangeRequest { method: Method::PUT, path, body: Some(json!({ "compatibility": level })) }
    }

    /// Deletes one or all of `versions`, but never the first `kept`. Returns the path of the matching request. The
    /// deletion is permanent if every chosen version is already soft-deleted.
    fn delete(&mut self, subject: &str, versions: &mut Vec<Version>, kept: usize) -> String {
        let index = kept + self.rng.len_below(versions.len() - kept);
        let mut chosen = versions.get(index).and_then(|version| version.number);
        if chosen.is_some() && kept == 0 && self.rng.one_in(3) {
            // Delete the whole subject.
            chosen = None;
        }

        let is_chosen = |version: &Version| chosen.is_none() || version.number == chosen;
        let path = match chosen {
            Some(number) => format!("/subjects/{subject}/versions/{number}"),
            None => format!("/subjects/{subject}"),
        };
        let is_permanent = versions.iter().filter(|version| is_chosen(version)).all(|version| version.is_soft_deleted);
        if is_permanent {
            versions.retain(|version| !is_chosen(version));
            return format!("{path}?permanent=true");
        }
        for version in versions {
            version.is_soft_deleted |= is_chosen(version);
        }
        path
    }

    /// Registers a new schema or reuses a recent one. A reused schema may already have an id from another subject.
    async fn register(&mut self, subject: &str, index: usize) -> Result<(), WorkerError> {
        let before = self.expected.acked().clone();
        let recent = self.last_serial.saturating_sub(self.rng.below(4));
        let subject_versions = before.subjects.get(index);
        let is_absent = subject_versions.is_some_and(|versions| versions.iter().all(|known| known.serial != recent));
        self.last_serial += 1;
        let serial = if is_absent && self.rng.one_in(3) { recent } else { self.last_serial };

        let with_version = |number, id| {
            let mut after = before.clone();
            if let Some(versions) = after.subjects.get_mut(index) {
                versions.push(Version { number, id, serial, is_soft_deleted: false });
            }
            after
        };
        let request = schema_request(serial, self.has_contracts);
        let path = format!("/subjects/{subject}");
        self.expected.begin_write(with_version(None, None));
        let SchemaResponse { id, version, .. } =
            self.registry.send(&Method::POST, &format!("{path}/versions"), Some(&request)).await?;
        // Add the number and the id from the response to the write before acknowledging it.
        self.expected.begin_write(with_version(version, id));
        self.expected.acknowledge();
        if let Some(id) = id {
            self.ids.observe(id, serial)?;
        }
        if version.is_none() {
            // Older registries respond with only the id.
            let found: SchemaResponse = self.registry.send(&Method::POST, &path, Some(&request)).await?;
            self.expected.begin_write(with_version(found.version, id));
            self.expected.acknowledge();
        }
        Ok(())
    }
}

impl Worker for Schemas {
    async fn step(&mut self, _: &mut Client) -> Result<(), WorkerError> {
        let mut after = self.expected.acked().clone();
        let index = self.rng.len_below(SUBJECTS.len());
        let Some((subject, versions)) = SUBJECTS.into_iter().zip(&mut after.subjects).nth(index) else { return Ok(()) };
        // The number of leading versions that must not be deleted.
        let kept = usize::from(subject == CONFIGURED);
        let ChangeRequest { method, path, body } = if !versions.is_empty() && self.rng.one_in(5) {
            self.change_level(&mut after, subject)
        } else if versions.len() <= kept || (versions.len() < VERSIONS_MAX && self.rng.percent(60)) {
            return self.register(subject, index).await;
        } else {
            ChangeRequest { method: Method::DELETE, path: self.delete(subject, versions, kept), body: None }
        };
        self.expected.begin_write(after);
        self.registry.send::<IgnoredAny>(&method, &path, body.as_ref()).await?;
        self.expected.acknowledge();
        Ok(())
    }

    async fn check(&mut self, _: &mut Client) -> Result<(), WorkerError> {
        let actual = read_state(&mut self.registry, self.has_contracts).await?;
        for version in actual.subjects.iter().flatten() {
            if let Some(id) = version.id {
                self.ids.observe(id, version.serial)?;
            }
        }
        self.expected.verify(actual, is_same).map_err(|actual| {
            let acked = self.expected.acked();
            let mut subjects = SUBJECTS.into_iter().zip(actual.subjects.iter().zip(&acked.subjects));
            let levels = |state: &State| format!("{:?} and {:?}", state.global_level, state.subject_level);
            let detail = match subjects.find(|(_, (found, acked))| found != acked) {
                Some((subject, (found, acked))) => format!("{subject} has {found:?}; acknowledged {acked:?}"),
                None => format!("the compatibility levels are {}; acknowledged {}", levels(&actual), levels(acked)),
            };
            Violation::new(ViolationKind::Lost, "schemas", detail).into()
        })
    }

    fn mark(&mut self) {
        self.expected.mark();
    }

    async fn check_backup(&self, _: &mut Client) -> Result<(), WorkerError> {
        let actual = read_state(&mut Registry::new(&self.address), self.has_contracts).await?;
        Ok(self.expected.verify_since_mark("schemas", &actual, is_same)?)
    }

    async fn roll_back(&mut self, broker: &mut Client) -> Result<(), WorkerError> {
        // Changes to the registry are synced even with relaxed durability, so none may be lost.
        self.check(broker).await
    }

    fn is_served(&self) -> bool {
        !self.address.is_empty()
    }

    fn set_registry(&mut self, address: &str) {
        address.clone_into(&mut self.address);
        self.registry = Registry::new(address);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn id_must_not_name_a_second_schema() {
        let mut ids = Ids::default();
        assert_eq!(
            [(1, 7), (2, 7), (1, 7), (1, 8)].map(|(id, serial)| ids.observe(id, serial).is_ok()),
            [true, true, true, false]
        );
    }

    #[test]
    fn lost_or_exchanged_contract_is_detected() {
        let read = |body: Value| serial_of("", &serde_json::from_value(body).unwrap(), true).ok();
        assert_eq!(read(schema_request(7, true)), Some(7));
        assert_eq!(read(schema_request(7, false)), None);
        for (field, other) in [("metadata", metadata(8)), ("ruleSet", rule_set(8))] {
            let mut body = schema_request(7, true);
            body[field] = other;
            assert_eq!(read(body), None, "{field}");
        }
    }

    #[test]
    fn lost_or_changed_versions_and_reused_numbers_are_detected() {
        let old = Version { number: Some(1), id: Some(5), serial: 1, is_soft_deleted: true };
        let new = Version { number: Some(2), id: Some(6), serial: 2, is_soft_deleted: false };
        let state = |versions: &[Version]| State { subjects: [versions.to_vec(), vec![], vec![]], ..State::default() };
        let expected = state(&[old, Version { number: None, id: None, ..new }]);
        assert!(is_same(&expected, &state(&[old, new])));
        for actual in [
            state(&[old]),
            state(&[Version { number: Some(1), ..new }]),
            state(&[Version { id: Some(4), ..old }, new]),
            state(&[Version { is_soft_deleted: false, ..old }, new]),
            State { subject_level: Some("NONE".to_owned()), ..state(&[old, new]) },
        ] {
            assert!(!is_same(&expected, &actual), "{actual:?}");
        }
    }
}
