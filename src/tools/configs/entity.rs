//! The entity whose configs a command describes or alters. The error messages match Kafka's.

use std::net::IpAddr;

use streamkeeper_base::types::access::EntityName;
use streamkeeper_base::types::topic_names;
use streamkeeper_client::admin::ConfigResourceType;

use super::spec::{
    ADD_CONFIG, ADD_CONFIG_FILE, BROKER, BROKER_DEFAULTS, BROKER_LOGGER, CLIENT, CLIENT_DEFAULTS, CLIENT_METRICS,
    ENTITY_DEFAULT, ENTITY_NAME, ENTITY_TYPE, IP, IP_DEFAULTS, USER, USER_DEFAULTS,
};
use crate::ToolError;
use crate::common_options::{ALTER, GROUP, TOPIC};
use crate::options::Options;
use crate::rules::reject_if;
use crate::spec::Name;
use crate::style::Style;

/// The API that holds the configs of an entity type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Resource(ConfigResourceType),
    /// Client quotas, with the entity type's name in the protocol.
    Quota(&'static str),
}

/// A value of `--entity-type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct EntityType {
    pub(super) plural: &'static str,
    pub(super) kind: Kind,
    /// The option that names an entity of this type.
    option: Name,
    /// The option that selects the defaults, if this type has any.
    defaults_option: Option<Name>,
}

pub(super) const CLIENTS: EntityType =
    EntityType::new("clients", Kind::Quota("client-id"), CLIENT, Some(CLIENT_DEFAULTS));
pub(super) const USERS: EntityType = EntityType::new("users", Kind::Quota("user"), USER, Some(USER_DEFAULTS));
pub(super) const IPS: EntityType = EntityType::new("ips", Kind::Quota("ip"), IP, Some(IP_DEFAULTS));
/// All types, in the order that Kafka lists them.
const TYPES: [EntityType; 8] = [
    EntityType::new("broker-loggers", Kind::Resource(ConfigResourceType::BrokerLogger), BROKER_LOGGER, None),
    EntityType::new("topics", Kind::Resource(ConfigResourceType::Topic), TOPIC, None),
    CLIENTS,
    USERS,
    EntityType::new("brokers", Kind::Resource(ConfigResourceType::Broker), BROKER, Some(BROKER_DEFAULTS)),
    IPS,
    EntityType::new("client-metrics", Kind::Resource(ConfigResourceType::ClientMetrics), CLIENT_METRICS, None),
    EntityType::new("groups", Kind::Resource(ConfigResourceType::Group), GROUP, None),
];
const LONG_FORM: [Name; 3] = [ENTITY_TYPE, ENTITY_NAME, ENTITY_DEFAULT];

impl EntityType {
    const fn new(plural: &'static str, kind: Kind, option: Name, defaults_option: Option<Name>) -> Self {
        Self { plural, kind, option, defaults_option }
    }

    /// Finds a type by its singular or plural name.
    pub(super) fn from_word(word: &str) -> Option<Self> {
        TYPES.into_iter().find(|entity_type| [entity_type.plural, entity_type.option.long].contains(&word))
    }

    /// The name in Kafka's messages.
    pub(super) fn singular(self) -> &'static str {
        self.plural.trim_end_matches('s')
    }

    fn parse(plural: &str) -> Result<Self, ToolError> {
        TYPES.into_iter().find(|entity_type| entity_type.plural == plural).ok_or_else(|| {
            ToolError::Usage(format!(
                "Invalid entity type {plural}, the entity type must be one of {} with a --bootstrap-server or \
                 --bootstrap-controller argument",
                TYPES.map(|entity_type| entity_type.plural).join(", ")
            ))
        })
    }
}

/// One entity, or all entities of a type if there is no name.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) entity_type: EntityType,
    pub(super) name: Option<EntityName>,
    /// The other part of an entity that combines a user and a client.
    pub(super) second: Option<(EntityType, Option<EntityName>)>,
}

/// Whether any option selects an entity.
pub(super) fn is_selected(options: &Options) -> bool {
    options.has_any(&LONG_FORM) || !short_form(options).is_empty()
}

/// The types and names that options such as `--topic` and `--user-defaults` select. `None` stands for the defaults.
fn short_form(options: &Options) -> Vec<(EntityType, Option<&str>)> {
    let mut entities = Vec::new();
    for entity_type in TYPES {
        if let Some(name) = options.value(entity_type.option) {
            entities.push((entity_type, Some(name)));
        }
    }
    for entity_type in TYPES {
        if entity_type.defaults_option.is_some_and(|option| options.has(option)) {
            entities.push((entity_type, None));
        }
    }
    entities
}

/// The values of `--entity-name`, with `None` for each `--entity-default`, in command-line order.
fn long_form_names(options: &Options) -> Vec<Option<&str>> {
    let mut values = options.values(ENTITY_NAME).iter();
    let mut names = Vec::new();
    for option in &options.order {
        match *option {
            ENTITY_NAME => names.push(values.next().map(String::as_str)),
            ENTITY_DEFAULT => names.push(None),
            _ => {}
        }
    }
    names
}

fn entity_name(name: Option<&str>) -> EntityName {
    match name {
        None | Some("") => EntityName::Default,
        Some(name) => EntityName::Named(name.into()),
    }
}

impl Target {
    pub(super) fn parse(options: &Options) -> Result<Self, ToolError> {
        let short = short_form(options);
        let mut types = Vec::new();
        for plural in options.values(ENTITY_TYPE) {
            types.push(EntityType::parse(plural)?);
        }
        types.extend(short.iter().map(|(entity_type, _)| *entity_type));
        for known in TYPES {
            let count = types.iter().filter(|given| **given == known).count();
            reject_if(count > 1, &format!("Duplicate entity type(s) specified: {}", known.plural))?;
        }
        let Some(&entity_type) = types.first() else {
            return Err(ToolError::Usage("At least one entity type must be specified".to_owned()));
        };
        reject_if(
            types.len() > 1 && types != [USERS, CLIENTS] && types != [CLIENTS, USERS],
            "Only 'users' and 'clients' entity types may be specified together",
        )?;
        reject_if(
            !short.is_empty() && options.has_any(&LONG_FORM),
            "--entity-{type,name,default} should not be used in conjunction with specific entity flags",
        )?;

        let mut names = long_form_names(options);
        names.extend(short.iter().map(|(_, name)| *name));
        // An empty name may come from an unset shell variable. Kafka's tool takes it to mean the defaults, but native
        // commands reject it.
        reject_if(options.style == Style::Native && names.contains(&Some("")), "The entity name is empty")?;
        // A user with such a name can still be described, and its configs removed.
        let sets_configs = options.has_any(&[ADD_CONFIG, ADD_CONFIG_FILE]) || !options.positional.is_empty();
        let user = types.iter().zip(&names).find(|(given, _)| **given == USERS).and_then(|(_, name)| *name);
        if let Some(name) = user.and_then(|name| name.strip_prefix("User:"))
            && sets_configs
            && options.style == Style::Native
        {
            return Err(ToolError::Usage(format!("'User:{name}' is a principal, not a user name; write {name}")));
        }
        let name_at = |index: usize| names.get(index).copied().map(entity_name);
        let second = types.get(1).map(|second| (*second, name_at(1)));
        let entity = Self { entity_type, name: name_at(0), second };
        entity.check_name(options.has(ALTER))?;
        reject_if(
            options.has(ALTER) && names.len() != types.len(),
            "An entity name must be specified for every entity type",
        )?;
        reject_if(names.len() > types.len(), "More entity names specified than entity types")?;
        Ok(entity)
    }

    fn check_name(&self, is_alter: bool) -> Result<(), ToolError> {
        let EntityType { plural, kind, defaults_option, .. } = self.entity_type;
        let has_defaults = defaults_option.is_some();
        let invalid = |problem: String| Err(ToolError::Usage(problem));
        match (&self.name, kind) {
            (Some(EntityName::Named(name)), Kind::Resource(ConfigResourceType::Topic)) if !is_alter => {
                match topic_names::validation_error(name) {
                    Some(reason) => invalid(format!("Topic name is invalid: {reason}")),
                    None => Ok(()),
                }
            }
            (Some(EntityName::Named(name)), Kind::Resource(resource))
                if resource.is_per_broker() && name.parse::<i32>().is_err() =>
            {
                invalid(format!("The entity name for {plural} must be a valid integer broker id, but it is: {name}"))
            }
            (Some(EntityName::Named(name)), _) if self.entity_type == IPS && !is_host(name) => {
                invalid(format!("The entity name for ips must be a valid IP or resolvable host, but it is: {name}"))
            }
            (Some(EntityName::Named(_)), _) => Ok(()),
            (None, _) if is_alter && has_defaults => invalid(
                "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips"
                    .to_owned(),
            ),
            _ if has_defaults => Ok(()),
            _ if is_alter => invalid(format!("An entity name must be specified with --alter of {plural}")),
            (Some(EntityName::Default), _) => {
                invalid(format!("--entity-default must not be specified with --describe of {plural}"))
            }
            (None, Kind::Resource(ConfigResourceType::BrokerLogger)) => {
                invalid(format!("An entity name must be specified with --describe of {plural}"))
            }
            (None, _) => Ok(()),
        }
    }

    /// Whether the entity is a client ID, alone or together with a user.
    pub(super) fn has_client(&self) -> bool {
        self.entity_type == CLIENTS || self.second.is_some()
    }

    /// The entity's parts as the quota APIs name them.
    pub(super) fn quota_parts(&self) -> Vec<(&'static str, Option<&EntityName>)> {
        let mut parts = Vec::new();
        if let Kind::Quota(wire_name) = self.entity_type.kind {
            parts.push((wire_name, self.name.as_ref()));
        }
        if let Some((entity_type, name)) = &self.second
            && let Kind::Quota(wire_name) = entity_type.kind
        {
            parts.push((wire_name, name.as_ref()));
        }
        parts
    }
}

/// Whether `name` has the syntax of an IP address or a host name. Resolving it is left to the broker.
fn is_host(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok() || name.chars().all(|char| char.is_ascii_alphanumeric() || ".-_".contains(char))
}
