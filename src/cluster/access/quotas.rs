//! `AlterClientQuotas` and `DescribeClientQuotas` (KIP-546, KIP-612).

use std::collections::BTreeSet;

use core::net::IpAddr;
use streamkeeper_base::config::Config;
use streamkeeper_base::types::access::{EntityName, Quota, QuotaEntity, QuotaValues};
use streamkeeper_base::types::{AccessImage, ErrorCode};
use streamkeeper_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use streamkeeper_protocol::messages::describe_client_quotas_request::ComponentData;
use streamkeeper_protocol::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest, DescribeClientQuotasResponse,
    alter_client_quotas_response as altered, describe_client_quotas_response as described,
};
use streamkeeper_protocol::{ErrorMessages, ResponseMeter, TooLarge, message};
use streamkeeper_state::Env;

use super::{AccessControl, ClientQuotaValue, ItemError, Record, bounded_name, check_change_count, error_fields};

const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
const IP: &str = "ip";
/// The entity types that can have quotas.
const ENTITY_TYPES: [&str; 3] = [USER, CLIENT_ID, IP];

// The match types of a filter component.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const SPECIFIED: i8 = 2;

/// The progress of one `AlterClientQuotas` request.
struct Alteration {
    /// The entities that earlier entries have changed.
    changed: BTreeSet<QuotaEntity>,
    next_id: i64,
    /// The number of entities that get their first quota.
    added_count: usize,
}

impl AccessControl {
    /// Handles `AlterClientQuotas`. The changes to each entity are applied atomically.
    pub(super) fn alter_quotas(
        &self,
        env: &Env,
        request: &AlterClientQuotasRequest,
        records: &mut Vec<Record>,
    ) -> AlterClientQuotasResponse {
        let mut alteration = Alteration { changed: BTreeSet::new(), next_id: self.quotas.next_id(), added_count: 0 };
        let mut texts = ErrorMessages::new();
        let mut entries = Vec::with_capacity(request.entries.len());
        for entry in &request.entries {
            let outcome = self.alter_entity(env, request, entry, &mut alteration);
            let (code, text) = error_fields(outcome.as_ref().err(), &mut texts);
            let entity = entry.entity.iter().cloned().map(|part| {
                message!(altered::EntityData { entity_type: part.entity_type, entity_name: part.entity_name })
            });
            entries.push(message!(altered::EntryData {
                error_code: code,
                error_message: text,
                entity: entity.collect(),
            }));
            if !request.validate_only
                && let Ok(Some(record)) = outcome
            {
                records.push(record);
            }
        }
        message!(AlterClientQuotasResponse { entries: entries })
    }

    /// Returns the record with an entity's new quotas, or `None` if nothing changes.
    fn alter_entity(
        &self,
        env: &Env,
        request: &AlterClientQuotasRequest,
        entry: &EntryData,
        alteration: &mut Alteration,
    ) -> Result<Option<Record>, ItemError> {
        let entity = parse_entity(&entry.entity)?;
        let stored = self.image.quotas.get(&entity).cloned().unwrap_or_default();
        let quotas = apply_ops(&entity, stored.clone(), &entry.ops)?;
        if alteration.changed.contains(&entity) {
            return Err(ItemError::invalid("An earlier entry of this request changes the same entity."));
        }
        if quotas == stored {
            return Ok(None);
        }
        check_change_count(request.entries.len())?;

        let stored_id = self.quotas.id_of(&entity);
        let id = stored_id.unwrap_or(alteration.next_id);
        if stored_id.is_none() {
            self.check_capacity(env, "entities with quotas", self.quotas.len(), alteration.added_count)?;
            alteration.next_id += 1;
            alteration.added_count += 1;
        }
        alteration.changed.insert(entity.clone());

        let value = if quotas.is_empty() { None } else { Some(ClientQuotaValue { entity, quotas }) };
        Ok(Some(Record::ClientQuota { id, value }))
    }
}

fn parse_entity(parts: &[EntityData]) -> Result<QuotaEntity, ItemError> {
    if parts.is_empty() {
        return Err(ItemError::invalid("Invalid empty client quota entity"));
    }

    let mut entity = QuotaEntity::default();
    for part in parts {
        let slot = match &*part.entity_type {
            USER => &mut entity.user,
            CLIENT_ID => &mut entity.client_id,
            IP => &mut entity.ip,
            other => return Err(ItemError::invalid(format!("Unhandled client quota entity type: {other}"))),
        };
        *slot = Some(parse_entity_name(part)?);
    }

    if entity.ip.is_some() && entity_components(&entity).count() > 1 {
        let text = "Invalid quota entity combination, IP entity should not be combined with User or ClientId";
        return Err(ItemError::invalid(text));
    }
    Ok(entity)
}

fn parse_entity_name(part: &EntityData) -> Result<EntityName, ItemError> {
    let Some(name) = &part.entity_name else { return Ok(EntityName::Default) };
    if name.is_empty() {
        return Err(ItemError::invalid(format!("The name of a {} cannot be empty.", part.entity_type)));
    }
    let name = canonical_name(&part.entity_type, name);
    Ok(EntityName::Named(bounded_name("entity name", &name)?))
}

/// Normalizes an IP address, which can be written in many ways. Other names are unchanged.
fn canonical_name(entity_type: &str, name: &str) -> String {
    if entity_type == IP
        && let Ok(address) = name.parse::<IpAddr>()
    {
        return address.to_canonical().to_string();
    }
    name.to_owned()
}

/// The type and name of each part that the entity has. A default has no name.
fn entity_components(entity: &QuotaEntity) -> impl Iterator<Item = (&'static str, Option<&str>)> {
    let parts = ENTITY_TYPES.into_iter().zip([&entity.user, &entity.client_id, &entity.ip]);
    parts.filter_map(|(entity_type, name)| Some((entity_type, name.as_ref()?.text())))
}

fn apply_ops(entity: &QuotaEntity, mut quotas: QuotaValues, ops: &[OpData]) -> Result<QuotaValues, ItemError> {
    let mut seen = BTreeSet::new();
    for op in ops {
        if !seen.insert(&*op.key) {
            return Err(ItemError::invalid(format!("Duplicate quota key {}", op.key)));
        }
        if op.remove {
            quotas.retain(|quota, _| *quota.key() != *op.key);
        } else {
            let quota = validate_quota(entity, &op.key, op.value).map_err(ItemError::invalid)?;
            quotas.insert(quota, op.value);
        }
    }
    Ok(quotas)
}

fn validate_quota(entity: &QuotaEntity, key: &str, value: f64) -> Result<Quota, String> {
    if let Some(name) = entity.ip.as_ref().and_then(EntityName::text)
        && name.parse::<IpAddr>().is_err()
    {
        return Err(format!("{name} is not a valid IP address; host names are not resolved."));
    }

    // The connection creation rate is the only quota for IP addresses. It does not apply to users or client ids.
    let fits_entity = |quota: &Quota| (*quota == Quota::ConnectionCreationRate) == entity.ip.is_some();
    let Some(quota) = Quota::from_key(key).filter(fits_entity) else {
        // Kafka supports `controller_mutation_rate`. Accepting it here would suggest that it is enforced.
        if key == "controller_mutation_rate" {
            return Err(format!("{key} is not supported; use max.partitions to limit topic creation."));
        }
        return Err(format!("Invalid configuration key {key}"));
    };

    if !value.is_finite() {
        return Err(format!("Quota {key} must be a finite number"));
    }
    if value <= 0.0 {
        return Err(format!("Quota {key} must be greater than 0"));
    }
    if quota != Quota::RequestPercentage && value.fract() != 0.0 {
        return Err(format!("{key} cannot be a fractional value."));
    }
    Ok(quota)
}

/// Returns the entities that match the request's filter, with their quotas.
pub fn describe_quotas(
    image: &AccessImage,
    config: &Config,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let reject = |error: ItemError| {
        let (code, text) = error_fields(Some(&error), &mut ErrorMessages::new());
        message!(DescribeClientQuotasResponse { error_code: code, error_message: text, entries: None })
    };
    if let Err(error) = check_filter(&request.components) {
        return reject(error);
    }

    let filters: Vec<ComponentFilter<'_>> = request.components.iter().map(ComponentFilter::new).collect();
    let is_selected = |entity: &QuotaEntity| {
        let has_other_parts = entity_components(entity).count() != filters.len();
        if request.strict && has_other_parts {
            return false;
        }
        filters.iter().all(|filter| filter.matches(entity))
    };
    let selected = image.quotas.iter().filter(|(entity, _)| is_selected(entity));
    let entries = selected.map(|(entity, quotas)| described_entry(entity, quotas));

    let mut meter = ResponseMeter::new(config.listing_bytes_max());
    match meter.collect(entries) {
        Ok(entries) => message!(DescribeClientQuotasResponse { entries: Some(entries) }),
        Err(TooLarge) => reject(ItemError::too_large(&mut meter)),
    }
}

/// One component of a filter.
struct ComponentFilter<'a> {
    component: &'a ComponentData,
    /// The canonical form of the name to match.
    name: Option<String>,
}

impl<'a> ComponentFilter<'a> {
    fn new(component: &'a ComponentData) -> Self {
        let name = component.match_.as_ref().map(|name| canonical_name(&component.entity_type, name));
        Self { component, name }
    }

    fn matches(&self, entity: &QuotaEntity) -> bool {
        let part = entity_components(entity).find(|(entity_type, _)| **entity_type == *self.component.entity_type);
        let Some((_, name)) = part else { return false };
        // For the match type `DEFAULT`, `self.name` is `None`, and so is the name of a default entity.
        self.component.match_type == SPECIFIED || name == self.name.as_deref()
    }
}

fn described_entry(entity: &QuotaEntity, quotas: &QuotaValues) -> described::EntryData {
    let entity = entity_components(entity).map(|(entity_type, name)| {
        message!(described::EntityData { entity_type: entity_type.into(), entity_name: name.map(Into::into) })
    });
    let values =
        quotas.iter().map(|(quota, value)| message!(described::ValueData { key: quota.key().into(), value: *value }));
    message!(described::EntryData { entity: entity.collect(), values: values.collect() })
}

/// Checks that a component has a match string if and only if its match type is `EXACT`.
fn check_match_type(component: &ComponentData) -> Result<(), ItemError> {
    let invalid = |text: &str| Err(ItemError::invalid(text));
    let has_match_string = component.match_.is_some();
    match (component.match_type, has_match_string) {
        (EXACT, true) | (DEFAULT | SPECIFIED, false) => Ok(()),
        (EXACT, false) => invalid("Request specified MATCH_TYPE_EXACT, but set match string to null."),
        (DEFAULT, true) => invalid("Request specified MATCH_TYPE_DEFAULT, but also specified a match string."),
        (SPECIFIED, true) => invalid("Request specified MATCH_TYPE_SPECIFIED, but also specified a match string."),
        (other, _) => Err(ItemError::invalid(format!("Unknown match type {other}"))),
    }
}

fn check_filter(components: &[ComponentData]) -> Result<(), ItemError> {
    let invalid = |text: String| Err(ItemError::invalid(text));
    let mut seen = BTreeSet::new();
    for component in components {
        let entity_type = &*component.entity_type;
        if entity_type.is_empty() {
            return invalid("Invalid empty entity type.".to_owned());
        }
        if !seen.insert(entity_type) {
            return invalid(format!("Entity type {entity_type} cannot appear more than once in the filter."));
        }
        if !ENTITY_TYPES.contains(&entity_type) {
            return Err(ItemError(ErrorCode::UnsupportedVersion, format!("Unsupported entity type {entity_type}")));
        }
        check_match_type(component)?;
    }

    if seen.contains(IP) && seen.len() > 1 {
        let text = "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.";
        return invalid(text.to_owned());
    }
    Ok(())
}
