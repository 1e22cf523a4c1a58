//! Finds the version of a subject that already has a candidate's schema.
//!
//! An exact text is found by its GUID. Any other spelling is found by its fingerprint, and then compared.

use std::collections::BTreeSet;

use streamkeeper_batch::schema::SchemaType;
use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{
    Contract, Deleted, Mode, RegistryError, SchemaValue, Settings, SubjectVersionValue,
};
use streamkeeper_schema::{Schema, Spelling};

use super::Version;
use super::candidate::{Candidate, latest};
use super::contract::without_version;
use super::fingerprints::sorted;

type Found = Result<Option<Version>, RegistryError>;

impl Candidate<'_> {
    /// The version that makes registering this schema unnecessary.
    pub(super) fn existing(&self) -> Found {
        let latest = latest(self.image(), self.subject).map(|((version, _), _)| version);
        let required = if self.targets_latest() { latest } else { self.version };
        let accepts = |(version, value): Version| {
            let id_matches = self.id.is_none_or(|id| id == value.id);
            let number_matches = required.is_none_or(|required| required == version);
            !value.deleted && id_matches && number_matches
        };

        let mut contracts = self.contracts()?;
        // If the config has a contract, match only the inherited contract, which is the last one. Otherwise a
        // serializer could match a version that predates the config's contract, and so bypass the config's rules.
        let Settings { defaults, overrides, .. } = &self.settings;
        let config_has_contract = defaults.bytes() + overrides.bytes() > 0;
        if config_has_contract && self.image().mode(self.subject) != Mode::Import {
            contracts = contracts.split_off(contracts.len() - 1);
        }
        self.find(contracts, &self.spellings(), &accepts)
    }

    /// Finds the version for a lookup. A Protobuf file is also found after a client has compiled or reprinted it.
    pub(super) fn look_up(self, deleted: Deleted) -> Found {
        let found = self.look_up_text(deleted);
        if matches!(found, Ok(Some(_))) {
            return found;
        }
        let Some(repaired) = self.respelled() else { return found };
        match repaired.look_up_text(deleted) {
            Ok(Some(version)) => Ok(Some(version)),
            _ => found,
        }
    }

    fn look_up_text(&self, deleted: Deleted) -> Found {
        let mut spellings = self.spellings();
        if self.sent.schema_type == SchemaType::Protobuf {
            spellings.extend([Spelling::Normalized, Spelling::Reprinted]);
        }

        // Search the live versions first, even if the request includes deleted ones.
        let selections: &[Deleted] =
            if deleted == Deleted::Excluded { &[Deleted::Excluded] } else { &[Deleted::Excluded, deleted] };
        for selection in selections {
            let accepts = |(_, value): Version| selection.selects(value);
            let contracts = self.contracts()?;
            if let Some(version) = self.find(contracts, &spellings, &accepts)? {
                return Ok(Some(version));
            }
            // The schema may have been normalized only when it was registered.
            for contract in self.contracts()? {
                if let Ok(normalized) = self.printed(contract, true)
                    && let Some(version) = self.find_exact(&normalized, &accepts)
                {
                    return Ok(Some(version));
                }
            }
        }
        if deleted == Deleted::Excluded { Ok(None) } else { self.find_former(&spellings) }
    }

    /// The spellings in which a stored schema counts as this one, the strictest first.
    fn spellings(&self) -> Vec<Spelling> {
        let mut spellings = vec![Spelling::Stored];
        if self.schema().is_ok_and(Schema::is_compiled) {
            spellings.push(Spelling::Compiled);
        }
        if self.is_normalized {
            spellings.push(Spelling::Normalized);
        }
        spellings
    }

    /// The contracts to search for: first the one that was sent, then the one that a new version would inherit. The
    /// second is needed because serializers send no contract.
    fn contracts(&self) -> Result<Vec<Contract>, RegistryError> {
        let inherited = self.inherited_contract()?;
        let mut contracts = vec![self.sent.contract.clone(), without_version(&inherited)];
        contracts.dedup();
        Ok(contracts)
    }

    fn find(&self, contracts: Vec<Contract>, spellings: &[Spelling], accepts: &dyn Fn(Version) -> bool) -> Found {
        for contract in contracts {
            let sent = SchemaValue { contract: contract.clone(), ..self.sent.clone() };
            let printed = self.printed(contract, self.is_normalized);
            let exact = printed.iter().chain([&sent]).find_map(|value| self.find_exact(value, accepts));
            if exact.is_some() {
                return Ok(exact);
            }
            let Ok(schema) = self.schema() else { continue };
            let numbers = self.context.fingerprints.similar_versions(self.context, self.subject, schema, &sent)?;
            let similar = self.select(numbers.into_iter().rev(), accepts);
            if let Some(version) = self.first_equivalent(&sent, spellings, &similar)? {
                return Ok(Some(version));
            }
        }
        // Nothing matched, so report the parse error if there is one.
        self.schema()?;
        Ok(None)
    }

    /// The newest accepted version that has the content of `value`.
    fn find_exact(&self, value: &SchemaValue, accepts: &dyn Fn(Version) -> bool) -> Option<Version> {
        let ids = self.image().ids_of(value.content_guid()).filter(|id| self.image().has_value(*id, value));
        let numbers = ids.flat_map(|id| self.image().versions_with(self.subject, id));
        self.select(numbers, accepts).into_iter().max_by_key(|(version, _)| *version)
    }

    /// Finds a version that a test reset has removed. Consumers look up the schemas of producers that kept running.
    fn find_former(&self, spellings: &[Spelling]) -> Found {
        let former = self.image().former_versions(self.subject);
        let former: Vec<_> = former.map(|(version, id)| (version, SubjectVersionValue { id, deleted: true })).collect();
        self.first_equivalent(&self.sent, spellings, &former)
    }

    /// The subject's accepted versions among `numbers`, in the same order.
    pub(super) fn select(&self, numbers: impl Iterator<Item = i32>, accepts: &dyn Fn(Version) -> bool) -> Vec<Version> {
        let versions = numbers.filter_map(|number| Some((number, self.image().exact_version(self.subject, number)?)));
        versions.filter(|version| accepts(*version)).collect()
    }

    /// Returns the first of `versions` that is equivalent to `sent`. All versions are tried in one spelling before the
    /// next, more lenient spelling is used.
    fn first_equivalent(&self, sent: &SchemaValue, spellings: &[Spelling], versions: &[Version]) -> Found {
        if versions.is_empty() {
            return Ok(None);
        }
        for spelling in spellings {
            let identity = self.schema()?.identity(*spelling);
            let mut compared_ids = BTreeSet::new();
            for (version, value) in versions {
                if !compared_ids.insert(value.id) {
                    continue;
                }
                if self.context.work.is_exhausted() {
                    return Err(RegistryError::too_large(format!(
                        "Subject '{}' has too many similar versions to compare; delete some permanently",
                        self.subject
                    )));
                }
                if self.is_equivalent(sent, *spelling, &identity, value.id) {
                    return Ok(Some((*version, *value)));
                }
            }
        }
        Ok(None)
    }

    /// Whether the stored schema `id` is equivalent to `sent`. `identity` is the identity of `sent` in `spelling`.
    pub(super) fn is_equivalent(&self, sent: &SchemaValue, spelling: Spelling, identity: &str, id: i32) -> bool {
        let Ok((_, stored)) = self.image().schema(SchemaKey::Id(id)) else { return false };
        let same_contract = stored.contract == sent.contract || without_version(&stored.contract) == sent.contract;
        if stored.schema_type != sent.schema_type || !same_contract {
            return false;
        }

        let same_references = match spelling {
            Spelling::Stored => stored.references == sent.references,
            _ => sorted(&stored.references) == sorted(&sent.references),
        };
        // An Avro schema can be sent with its references written out.
        let may_be_resolved = spelling == Spelling::Stored && sent.references.is_empty();
        if !same_references && !may_be_resolved {
            return false;
        }

        let Ok(parsed) = self.context.parsed(id) else { return false };
        // Count the printing below as work, even if the parsed schema came from the cache.
        self.context.work.add_parsing(parsed.bytes);
        let schema = &parsed.schema;
        if same_references {
            schema.identity(spelling) == identity
        } else {
            schema.formatted("resolved").is_some_and(|text| text == identity)
        }
    }
}
