//! The entity whose configs a command describes or alters. The error messages match Kafka's.

use std::net::IpAddr;

use crate::client::admin::ConfigResourceType;
use crate::tools::ToolError;
use crate::tools::admin_command::reject_if;
use crate::tools::options::Options;
use crate::tools::topics::Style;
use crate::types::access::EntityName;
use crate::types::topic_names;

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
    option: &'static str,
    /// The option that selects the defaults, if this type has any.
    defaults_option: Option<&'static str>,
}

pub(super) const CLIENTS: EntityType =
    EntityType::new("clients", Kind::Quota("client-id"), "client", Some("client-defaults"));
pub(super) const USERS: EntityType = EntityType::new("users", Kind::Quota("user"), "user", Some("user-defaults"));
pub(super) const IPS: EntityType = EntityType::new("ips", Kind::Quota("ip"), "ip", Some("ip-defaults"));
/// All types, in the order that Kafka lists them.
const TYPES: [EntityType; 8] = [
    EntityType::new("broker-loggers", Kind::Resource(ConfigResourceType::BrokerLogger), "broker-logger", None),
    EntityType::new("topics", Kind::Resource(ConfigResourceType::Topic), "topic", None),
    CLIENTS,
    USERS,
    EntityType::new("brokers", Kind::Resource(ConfigResourceType::Broker), "broker", Some("broker-defaults")),
    IPS,
    EntityType::new("client-metrics", Kind::Resource(ConfigResourceType::ClientMetrics), "client-metrics", None),
    EntityType::new("groups", Kind::Resource(ConfigResourceType::Group), "group", None),
];
const LONG_FORM: [&str; 3] = ["entity-type", "entity-name", "entity-default"];

impl EntityType {
    const fn new(
        plural: &'static str,
        kind: Kind,
        option: &'static str,
        defaults_option: Option<&'static str>,
    ) -> Self {
        Self { plural, kind, option, defaults_option }
    }

    /// Finds a type by its singular or plural name.
    pub(super) fn from_word(word: &str) -> Option<Self> {
        TYPES.into_iter().find(|entity_type| [entity_type.plural, entity_type.option].contains(&word))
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
    LONG_FORM.iter().any(|option| options.has(option)) || !short_form(options).is_empty()
}

/// The types and names that options such as `--topic` and `--user-defaults` select. `None` stands for the defaults.
fn short_form(options: &Options) -> Vec<(EntityType, Option<&str>)> {
    let named = TYPES.into_iter().filter_map(|found| Some((found, Some(options.value(found.option)?))));
    let defaults = TYPES.into_iter().filter(|found| found.defaults_option.is_some_and(|option| options.has(option)));
    named.chain(defaults.map(|found| (found, None))).collect()
}

/// The values of `--entity-name`, with `None` for each `--entity-default`, in command-line order.
fn long_form_names(options: &Options) -> impl Iterator<Item = Option<&str>> {
    let mut names = options.values("entity-name").iter();
    options.order.iter().filter_map(move |option| match *option {
        "entity-name" => Some(names.next().map(String::as_str)),
        "entity-default" => Some(None),
        _ => None,
    })
}

impl Target {
    pub(super) fn parse(style: Style, options: &Options) -> Result<Self, ToolError> {
        let short = short_form(options);
        let long = options.values("entity-type").iter().map(|plural| EntityType::parse(plural));
        let types: Vec<_> = long.chain(short.iter().map(|(found, _)| Ok(*found))).collect::<Result<_, _>>()?;
        if let Some(twice) = TYPES.iter().find(|known| types.iter().filter(|found| found == known).count() > 1) {
            return Err(ToolError::Usage(format!("Duplicate entity type(s) specified: {}", twice.plural)));
        }
        let Some(&entity_type) = types.first() else {
            return Err(ToolError::Usage("At least one entity type must be specified".to_owned()));
        };
        reject_if(
            types.len() > 1 && types != [USERS, CLIENTS] && types != [CLIENTS, USERS],
            "Only 'users' and 'clients' entity types may be specified together",
        )?;
        reject_if(
            !short.is_empty() && LONG_FORM.iter().any(|option| options.has(option)),
            "--entity-{type,name,default} should not be used in conjunction with specific entity flags",
        )?;
        let names: Vec<_> = long_form_names(options).chain(short.iter().map(|(_, name)| *name)).collect();
        // Kafka's tool takes an empty name, such as an unset shell variable, to mean the defaults.
        reject_if(style == Style::Native && names.contains(&Some("")), "The entity name is empty")?;
        let name = |index: usize| {
            let text = names.get(index)?.filter(|name| !name.is_empty());
            Some(text.map_or(EntityName::Default, |name| EntityName::Named(name.into())))
        };
        let entity = Self { entity_type, name: name(0), second: types.get(1).map(|second| (*second, name(1))) };
        entity.check_name(options.has("alter"))?;
        reject_if(
            options.has("alter") && names.len() != types.len(),
            "An entity name must be specified for every entity type",
        )?;
        reject_if(names.len() > types.len(), "More entity names specified than entity types")?;
        Ok(entity)
    }

    fn check_name(&self, is_alter: bool) -> Result<(), ToolError> {
        let EntityType { plural, kind, defaults_option, .. } = self.entity_type;
        let problem = match (&self.name, kind) {
            (Some(EntityName::Named(name)), Kind::Resource(ConfigResourceType::Topic)) if !is_alter => {
                topic_names::validation_error(name).map(|reason| format!("Topic name is invalid: {reason}"))
            }
            (Some(EntityName::Named(name)), Kind::Resource(resource)) if resource.is_per_broker() => name
                .parse::<i32>()
                .is_err()
                .then(|| format!("The entity name for {plural} must be a valid integer broker id, but it is: {name}")),
            (Some(EntityName::Named(name)), _) => (self.entity_type == IPS && !is_host(name))
                .then(|| format!("The entity name for ips must be a valid IP or resolvable host, but it is: {name}")),
            (None, _) if is_alter && defaults_option.is_some() => Some(
                "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips"
                    .to_owned(),
            ),
            _ if defaults_option.is_some() => None,
            _ if is_alter => Some(format!("An entity name must be specified with --alter of {plural}")),
            (Some(EntityName::Default), _) => {
                Some(format!("--entity-default must not be specified with --describe of {plural}"))
            }
            (None, _) => (kind == Kind::Resource(ConfigResourceType::BrokerLogger))
                .then(|| format!("An entity name must be specified with --describe of {plural}")),
        };
        problem.map_or(Ok(()), |text| Err(ToolError::Usage(text)))
    }

    /// Whether the entity is a client ID, alone or together with a user.
    pub(super) fn has_client(&self) -> bool {
        self.entity_type == CLIENTS || self.second.is_some()
    }

    /// The entity's parts as the quota APIs name them.
    pub(super) fn quota_parts(&self) -> Vec<(&'static str, Option<&EntityName>)> {
        let second = self.second.as_ref().map(|(entity_type, name)| (*entity_type, name));
        let parts = [(self.entity_type, &self.name)].into_iter().chain(second);
        parts
            .filter_map(|(entity_type, name)| match entity_type.kind {
                Kind::Quota(wire_name) => Some((wire_name, name.as_ref())),
                Kind::Resource(_) => None,
            })
            .collect()
    }
}

/// Whether `name` has the syntax of an IP address or a host name. Resolving it is left to the broker.
fn is_host(name: &str) -> bool {
    name.parse::<IpAddr>().is_ok() || name.chars().all(|char| char.is_ascii_alphanumeric() || ".-_".contains(char))
}
