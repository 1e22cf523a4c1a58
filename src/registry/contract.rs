//! The `metadata` and `ruleSet` of a data contract: their canonical JSON, and how they are merged. Clients run the rules.

use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};
use streamkeeper_base::types::CollectMap;
use streamkeeper_cluster::registry::{Contract, RegistryError};

use super::errors::{INVALID_RULE_SET, invalid_field};
use super::request::is_empty;

/// Maximum size of the metadata, and of the rule set, as JSON.
const PART_BYTES_MAX: usize = 256 << 10;
/// The property in which the registry repeats the number of a version.
const VERSION_PROPERTY: &str = "confluent:version";
/// The property that lists the names which no field may have, separated by commas.
const RESERVED_PROPERTY: &str = "confluent:reserved";
const MIGRATION_MODES: [&str; 3] = ["UPGRADE", "DOWNGRADE", "UPDOWN"];
const RECORD_MODES: [&str; 3] = ["WRITE", "READ", "WRITEREAD"];

/// One of the two parts of a contract. Empty values are left out of its JSON, so that equal parts have equal texts.
pub(super) trait Part: Default + PartialEq + Serialize + DeserializeOwned {
    /// Adds the entries of `other`, which replace those of the same name.
    fn merge(&mut self, other: Self);

    /// Removes the differences between the ways in which clients write the same content.
    fn canonicalize(&mut self) {}

    fn of_stored(json: Option<&str>) -> Self {
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    fn to_stored(&self) -> Option<String> {
        if *self == Self::default() {
            return None;
        }
        let mut json = serde_json::to_string(self).expect("all keys are strings");
        json.shrink_to_fit();
        Some(json)
    }
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Metadata {
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "null_as_empty")]
    tags: BTreeMap<String, BTreeSet<String>>,
    /// Each value is a string, once the metadata is canonical.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "null_as_empty")]
    properties: BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty", deserialize_with = "null_as_empty")]
    sensitive: BTreeSet<String>,
}

/// Rules keep the fields that this registry does not know, because only clients interpret them.
#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RuleSet {
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_as_empty")]
    migration_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_as_empty")]
    domain_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_as_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

type Rule = Map<String, Value>;

fn null_as_empty<'de, T: Default + Deserialize<'de>, D: serde::Deserializer<'de>>(input: D) -> Result<T, D::Error> {
    Option::deserialize(input).map(Option::unwrap_or_default)
}

impl Part for Metadata {
    fn merge(&mut self, other: Self) {
        self.tags.extend(other.tags);
        self.properties.extend(other.properties);
        self.sensitive.extend(other.sensitive);
    }

    fn canonicalize(&mut self) {
        self.properties.retain(|_, value| !value.is_null());
        for value in self.properties.values_mut().filter(|value| !value.is_string()) {
            *value = value.to_string().into();
        }
    }
}

impl Metadata {
    pub(super) fn of(contract: &Contract) -> Self {
        Self::of_stored(contract.metadata.as_deref())
    }

    pub(super) fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name)?.as_str()
    }

    pub(super) fn has_version(&self) -> bool {
        self.properties.contains_key(VERSION_PROPERTY)
    }

    pub(super) fn reserved_fields(&self) -> BTreeSet<&str> {
        let names = self.property(RESERVED_PROPERTY).unwrap_or_default().split(',');
        names.map(str::trim).filter(|name| !name.is_empty()).collect()
    }
}

impl Part for RuleSet {
    /// A rule that replaces another takes over its position, because rules run in order.
    fn merge(&mut self, other: Self) {
        let lists = [other.migration_rules, other.domain_rules, other.encoding_rules];
        for (rules, others) in self.lists().into_iter().zip(lists) {
            let names = rules.iter().map(|rule| text(rule, "name").to_owned());
            let positions: BTreeMap<String, usize> = names.zip(0..).collect_map();
            for rule in others {
                let position = positions.get(text(&rule, "name"));
                match position.and_then(|position| rules.get_mut(*position)) {
                    Some(replaced) => *replaced = rule,
                    None => rules.push(rule),
                }
            }
        }
        self.other.extend(other.other);
    }

    fn canonicalize(&mut self) {
        self.other.retain(|_, value| !is_empty(value));
        for rule in self.lists().into_iter().flatten() {
            rule.retain(|name, value| {
                // Keep `params` if it has any entry. `is_empty` alone would drop an object whose values are all empty.
                let has_params = name == "params" && value.as_object().is_some_and(|params| !params.is_empty());
                has_params || !is_empty(value)
            });
            if let Some(Value::Array(tags)) = rule.get_mut("tags") {
                tags.sort_by_cached_key(Value::to_string);
            }
            rule.entry("kind").or_insert("TRANSFORM".into());
            rule.entry("mode").or_insert("WRITEREAD".into());
            rule.entry("disabled").or_insert(Value::Bool(false));
        }
    }
}

impl RuleSet {
    fn lists(&mut self) -> [&mut Vec<Rule>; 3] {
        [&mut self.migration_rules, &mut self.domain_rules, &mut self.encoding_rules]
    }

    /// Checks what every client relies on: unique names, a type, and a kind and mode that suit the list.
    pub(super) fn validate(&self) -> Result<(), RegistryError> {
        validate_list("migrationRules", &self.migration_rules, MIGRATION_MODES)?;
        validate_list("domainRules", &self.domain_rules, RECORD_MODES)?;
        validate_list("encodingRules", &self.encoding_rules, RECORD_MODES)
    }
}

fn validate_list(list: &str, rules: &[Rule], modes: [&str; 3]) -> Result<(), RegistryError> {
    let mut names = BTreeSet::new();
    for (index, rule) in rules.iter().enumerate() {
        let name = text(rule, "name");
        let is_unique = names.insert(name);
        let problem = if name.is_empty() || !is_unique {
            "needs a unique name".to_owned()
        } else if text(rule, "type").is_empty() {
            "needs a type, such as CEL".to_owned()
        } else if !["TRANSFORM", "CONDITION"].contains(&text(rule, "kind")) {
            "needs the kind TRANSFORM or CONDITION".to_owned()
        } else if !modes.contains(&text(rule, "mode")) {
            format!("needs one of the modes {}", modes.join(", "))
        } else {
            continue;
        };
        return Err(RegistryError::new(INVALID_RULE_SET, format!("Invalid rule set: {list}[{index}] {problem}")));
    }
    Ok(())
}

fn text<'a>(rule: &'a Rule, field: &str) -> &'a str {
    rule.get(field).and_then(Value::as_str).unwrap_or_default()
}

/// Whether a serializer must apply rules to each record, such as field encryption.
pub fn has_rules(contract: &Contract) -> bool {
    let rules = RuleSet::of_stored(contract.rule_set.as_deref());
    !rules.domain_rules.is_empty() || !rules.encoding_rules.is_empty()
}

/// Reads the field `name` of a request as canonical JSON. Returns `None` if the field is absent, and an empty text if
/// the field has no content.
pub(super) fn read<T: Part>(name: &str, field: Option<Value>) -> Result<Option<String>, RegistryError> {
    let Some(value) = field else { return Ok(None) };
    let mut part: T = serde_json::from_value(value).map_err(|error| invalid_field(name, error))?;
    part.canonicalize();
    let json = checked(name, part.to_stored())?;
    Ok(Some(json.unwrap_or_default()))
}

fn checked(name: &str, json: Option<String>) -> Result<Option<String>, RegistryError> {
    let bytes = json.as_ref().map_or(0, String::len);
    if bytes > PART_BYTES_MAX {
        return Err(RegistryError::too_large(format!("'{name}' has {bytes} bytes, and the limit is {PART_BYTES_MAX}")));
    }
    Ok(json)
}

/// Merges contracts. A later one takes precedence.
pub(super) fn merge(contracts: [&Contract; 3]) -> Result<Contract, RegistryError> {
    fn merged<T: Part>(parts: [Option<&str>; 3]) -> Option<String> {
        let mut all = T::default();
        for part in parts {
            all.merge(T::of_stored(part));
        }
        all.to_stored()
    }
    let metadata = merged::<Metadata>(contracts.map(|contract| contract.metadata.as_deref()));
    let metadata = checked("metadata", metadata)?;
    let rule_set = merged::<RuleSet>(contracts.map(|contract| contract.rule_set.as_deref()));
    let rule_set = checked("ruleSet", rule_set)?;
    Ok(Contract { metadata, rule_set })
}

pub(super) fn with_version(contract: &Contract, version: i32) -> Contract {
    let mut metadata = Metadata::of(contract);
    metadata.properties.insert(VERSION_PROPERTY.to_owned(), version.to_string().into());
    Contract { metadata: metadata.to_stored(), rule_set: contract.rule_set.clone() }
}

pub(super) fn without_version(contract: &Contract) -> Contract {
    let mut metadata = Metadata::of(contract);
    metadata.properties.remove(VERSION_PROPERTY);
    Contract { metadata: metadata.to_stored(), rule_set: contract.rule_set.clone() }
}

/// A stored part, for a response.
pub(super) fn raw(json: Option<&String>) -> Option<&RawValue> {
    serde_json::from_str(json?).ok()
}
