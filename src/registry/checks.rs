//! The checks that a schema must pass to become a new version.

use streamkeeper_batch::schema::wire::SchemaKey;
use streamkeeper_cluster::registry::{CompatibilityLevel, CompatibilityPolicy, Contract, Deleted, RegistryError};
use streamkeeper_schema::{Comparison, Schema};

use super::Version;
use super::candidate::{Candidate, latest};
use super::contract::{Metadata, Part, RuleSet};
use super::limits::{Work, comparison_bytes_max};

const TOO_MUCH_WORK: &str = "TOO_COMPLEX: the subject has too many large versions to compare with all of them; delete \
    old versions, or use a level that is not transitive";

impl Candidate<'_> {
    pub(super) fn level(&self) -> CompatibilityLevel {
        self.settings.compatibility.unwrap_or(self.context.default_level)
    }

    /// Checks the schema and the rules by themselves.
    pub(super) fn validate(&self, contract: &Contract) -> Result<(), RegistryError> {
        let schema = self.schema()?;
        if self.settings.validate_new_schemas != Some(false) {
            schema.validate().map_err(|error| {
                RegistryError::invalid_schema(format!(
                    "{error} (validateNewSchemas=false in the config skips this check)"
                ))
            })?;
        }
        if self.settings.validate_rules != Some(false) {
            RuleSet::of_stored(contract.rule_set.as_deref()).validate()?;
        }
        Ok(())
    }

    /// The reasons why the subject's config forbids this schema as its next version.
    pub(super) fn incompatibilities(&self, contract: &Contract) -> Result<Vec<String>, RegistryError> {
        let metadata = Metadata::of(contract);
        let reasons = self.reserved_field_conflicts(&metadata)?;
        if !reasons.is_empty() || self.level() == CompatibilityLevel::None {
            return Ok(reasons);
        }

        let versions_max = if self.level().is_transitive() { usize::MAX } else { 1 };
        let newest_first = self.image().versions(self.subject, Deleted::Excluded).rev();
        for version in newest_first.filter(|version| self.is_in_group(&metadata, *version)).take(versions_max) {
            if self.context.work.is_exhausted() {
                return Ok(vec![TOO_MUCH_WORK.to_owned()]);
            }
            let reasons = self.compare_with(version)?;
            if !reasons.is_empty() {
                return Ok(reasons);
            }
        }
        Ok(Vec::new())
    }

    /// The reasons why this schema is incompatible with one given version, plus any conflicts with reserved fields.
    pub(super) fn incompatibilities_with(
        &self,
        contract: &Contract,
        version: Version,
    ) -> Result<Vec<String>, RegistryError> {
        let metadata = Metadata::of(contract);
        let mut reasons = self.reserved_field_conflicts(&metadata)?;
        if self.level() != CompatibilityLevel::None && self.is_in_group(&metadata, version) {
            reasons.extend(self.compare_with(version)?);
        }
        Ok(reasons)
    }

    /// With a `compatibilityGroup`, only versions with the same value of that property are compared.
    fn is_in_group(&self, metadata: &Metadata, (_, value): Version) -> bool {
        let Some(property) = &self.settings.compatibility_group else { return true };
        let Some(group) = metadata.property(property) else { return true };
        let Ok((_, stored)) = self.image().schema(SchemaKey::Id(value.id)) else { return false };
        Metadata::of(&stored.contract).property(property) == Some(group)
    }

    fn reserved_field_conflicts(&self, metadata: &Metadata) -> Result<Vec<String>, RegistryError> {
        if self.settings.validate_fields != Some(true) {
            return Ok(Vec::new());
        }
        let schema = self.schema()?;
        let reserved = metadata.reserved_fields();
        let previous = match latest(self.image(), self.subject) {
            Some((_, stored)) => Metadata::of(&stored.contract),
            None => Metadata::default(),
        };

        let mut conflicts = Vec::new();
        if let Some(name) = previous.reserved_fields().difference(&reserved).next() {
            conflicts.push(format!("RESERVED_FIELD_REMOVED: confluent:reserved no longer lists {name}"));
        }
        if let Some(name) = reserved.iter().find(|name| schema.has_field(name)) {
            conflicts.push(format!("FIELD_CONFLICTS_WITH_RESERVED_FIELD: confluent:reserved lists {name}"));
        }
        Ok(conflicts)
    }

    fn compare_with(&self, (version, value): Version) -> Result<Vec<String>, RegistryError> {
        let schema = self.schema()?;
        let level = self.level();
        let work = &self.context.work;
        // The verdict must not depend on the cache. So ignore the work that `get` counts on a cache miss, and always
        // count the parsing below.
        let earlier = self.context.schemas.get(self.image(), SchemaKey::Id(value.id), &Work::default());
        let earlier = earlier.map_err(|error| {
            RegistryError::invalid_schema(format!(
                "it cannot be compared with version {version}, so delete that or use the level NONE: {error}"
            ))
        })?;
        work.add_parsing(earlier.bytes);

        let is_lenient = self.settings.compatibility_policy == Some(CompatibilityPolicy::Lenient);
        let mut comparison = Comparison { is_lenient, memory_bytes: comparison_bytes_max(), steps: 0 };
        let mut reasons = Vec::new();
        let mut check = |reader: &Schema, writer: &Schema, direction: String| {
            let found = reader.compare(writer, &mut comparison);
            reasons.extend(found.iter().map(|reason| format!("{reason} ({direction})")));
        };
        if level.is_backward() {
            check(schema, &earlier.schema, format!("the new schema reads data written with version {version}"));
        }
        if level.is_forward() {
            check(&earlier.schema, schema, format!("version {version} reads data written with the new schema"));
        }
        work.add_steps(comparison.steps);
        Ok(reasons)
    }
}
