//! The configs of topics, groups, brokers, broker loggers and client metrics subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::types::ErrorCode;
use streamkeeper_client::admin::{AdminError, ConfigResourceType, ListGroupsOptions};
use streamkeeper_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

use super::Session;
use super::entity::{EntityType, Target};
use super::spec::ALL;
use crate::ToolError;
use crate::admin_command::{fitted_table, prints_table};
use crate::advice::Missing;
use crate::config_names::check_name;
use crate::error::Failure;
use crate::style::Style;
use crate::table::Cell;

/// A response has every config of each resource, which takes about 25 KB.
const NAMES_PER_REQUEST: usize = 200;

/// The names of the config sources, indexed by wire value.
const SOURCES: [&str; 9] = [
    "UNKNOWN",
    "DYNAMIC_TOPIC_CONFIG",
    "DYNAMIC_BROKER_CONFIG",
    "DYNAMIC_DEFAULT_BROKER_CONFIG",
    "STATIC_BROKER_CONFIG",
    "DEFAULT_CONFIG",
    "DYNAMIC_BROKER_LOGGER_CONFIG",
    "DYNAMIC_CLIENT_METRICS_CONFIG",
    "DYNAMIC_GROUP_CONFIG",
];

fn source_name(code: i8) -> &'static str {
    usize::try_from(code).ok().and_then(|index| SOURCES.get(index)).unwrap_or(&"UNKNOWN")
}

/// Whether the config is set on the resource itself, as opposed to inherited.
fn is_set_on(resource_type: ConfigResourceType, name: &str, config: &DescribeConfigsResourceResult) -> bool {
    let own_source = match resource_type {
        ConfigResourceType::Topic => "DYNAMIC_TOPIC_CONFIG",
        ConfigResourceType::Broker if name.is_empty() => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        ConfigResourceType::Broker => "DYNAMIC_BROKER_CONFIG",
        ConfigResourceType::BrokerLogger => return true,
        ConfigResourceType::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
        ConfigResourceType::Group => "DYNAMIC_GROUP_CONFIG",
    };
    source_name(config.config_source) == own_source
}

/// Prints the configs of the entity, or of all entities of its type.
pub(super) async fn describe(
    session: &mut Session,
    entity: &Target,
    resource_type: ConfigResourceType,
) -> Result<(), ToolError> {
    let shows_all = session.options.has(ALL);
    let singular = entity.entity_type.singular();
    let names = if let Some(entity_name) = &entity.name {
        let name = entity_name.text().unwrap_or_default();
        // A gateway does not list a group that has configs but does not exist yet, so a lookup would miss that group.
        let is_native_group = session.options.style == Style::Native && resource_type == ConfigResourceType::Group;
        let skips_lookup = shows_all || is_native_group || name.is_empty();
        let is_describable = if skips_lookup { true } else { may_exist(session, resource_type, name).await? };
        if !is_describable {
            return report_missing(session, singular, name);
        }
        check_broker(session, resource_type, name)?;
        vec![name.to_owned()]
    } else {
        list(session, resource_type).await?.names
    };

    let mut described = BTreeMap::new();
    let mut table = fitted_table(&["TYPE", "NAME", "CONFIG", "SOURCE", "VALUE"]);
    for (index, name) in names.iter().enumerate() {
        if index % NAMES_PER_REQUEST == 0 {
            let next: Vec<_> = names.iter().skip(index).take(NAMES_PER_REQUEST).cloned().collect();
            described = session.admin.describe_configs(resource_type, &next).await?;
        }
        let Some(configs) = described.remove(name) else { continue };
        if !prints_table(session) {
            session.output.notice(heading(entity.entity_type, name, shows_all));
        }
        let mut configs = configs?;
        configs.retain(|config| shows_all || is_set_on(resource_type, name, config));
        configs.sort_by_cached_key(|config| config.name.to_string());
        for config in &configs {
            if prints_table(session) {
                table.row(row(singular, name, config));
            } else {
                session.output.notice(line(config));
            }
        }
    }
    if prints_table(session) {
        session.output.table(&table);
    }
    Ok(())
}

/// Reports an entity that does not exist. A native command fails, whereas Kafka's tool only prints a notice.
fn report_missing(session: &mut Session, singular: &str, name: &str) -> Result<(), ToolError> {
    if session.options.style == Style::Native {
        let failure = Failure::new(format!("The {singular} '{name}' does not exist, or you may not describe it."));
        return Err(if singular == "topic" { failure.lacking(Missing::Topic(name.to_owned())) } else { failure }.into());
    }
    session.output.notice(format_args!("The {singular} '{name}' doesn't exist and doesn't have dynamic config."));
    Ok(())
}

fn heading(entity_type: EntityType, name: &str, shows_all: bool) -> String {
    if name.is_empty() {
        return format!("Default configs for {} in the cluster are:", entity_type.plural);
    }
    format!("{} configs for {} {name} are:", if shows_all { "All" } else { "Dynamic" }, entity_type.singular())
}

fn line(config: &DescribeConfigsResourceResult) -> String {
    let synonym = |synonym: &DescribeConfigsSynonym| {
        format!("{}:{}={}", source_name(synonym.source), synonym.name, synonym.value.as_deref().unwrap_or("null"))
    };
    let synonyms = config.synonyms.iter().map(synonym).collect::<Vec<_>>().join(", ");
    let value = config.value.as_deref().unwrap_or("null");
    format!("  {}={value} sensitive={} synonyms={{{synonyms}}}", config.name, config.is_sensitive)
}

fn row(entity_type: &str, name: &str, config: &DescribeConfigsResourceResult) -> [Cell; 5] {
    let name = if name.is_empty() { "<default>" } else { name };
    let value = if config.is_sensitive { Some("<hidden>") } else { config.value.as_deref() };
    [
        entity_type.into(),
        name.into(),
        config.name.to_string().into(),
        source_name(config.config_source).into(),
        value.into(),
    ]
}

/// The names of all resources of a type.
struct Listing {
    names: Vec<String>,
    /// Whether the list is known to be complete.
    is_complete: bool,
}

async fn list(session: &mut Session, resource_type: ConfigResourceType) -> Result<Listing, AdminError> {
    let admin = &mut session.admin;
    let mut is_complete = true;
    let names = match resource_type {
        ConfigResourceType::Topic => admin.list_topics().await?.into_keys().collect(),
        ConfigResourceType::Broker | ConfigResourceType::BrokerLogger => {
            // The empty name stands for the defaults of all brokers.
            admin.nodes().keys().map(ToString::to_string).chain([String::new()]).collect()
        }
        ConfigResourceType::ClientMetrics => admin.list_config_resources(resource_type).await?.into_iter().collect(),
        ConfigResourceType::Group => {
            let groups = admin.list_groups(&ListGroupsOptions::default()).await?;
            let mut names: BTreeSet<String> = groups.into_iter().map(|group| group.group_id).collect();
            // A group can have configs before it exists. Listing those needs Kafka 4.1 and a permission on the cluster.
            match admin.list_config_resources(resource_type).await {
                Ok(configured) => names.extend(configured),
                Err(AdminError::UnsupportedVersion { .. }) => is_complete = false,
                Err(error) if error.code() == Some(ErrorCode::ClusterAuthorizationFailed) => is_complete = false,
                Err(error) => return Err(error),
            }
            names.into_iter().collect()
        }
    };
    Ok(Listing { names, is_complete })
}

async fn may_exist(session: &mut Session, resource_type: ConfigResourceType, name: &str) -> Result<bool, AdminError> {
    let Listing { names, is_complete } = list(session, resource_type).await?;
    Ok(!is_complete || names.iter().any(|listed| listed == name))
}

/// Rejects a broker id that is not in the cluster, for which a request would wait until it times out.
fn check_broker(session: &Session, resource_type: ConfigResourceType, name: &str) -> Result<(), ToolError> {
    let brokers = session.admin.nodes();
    if resource_type.is_per_broker() && name.parse::<i32>().is_ok_and(|id| !brokers.contains_key(&id)) {
        let ids = brokers.keys().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        return Err(ToolError::failed(format!("Broker {name} is not in the cluster. The live brokers are: {ids}")));
    }
    Ok(())
}

/// Applies the changes, or returns the reason why they were not sent.
pub(super) async fn alter(
    session: &mut Session,
    resource_type: ConfigResourceType,
    name: &str,
    changes: &[(String, Option<String>)],
) -> Result<Option<String>, ToolError> {
    check_broker(session, resource_type, name)?;
    if resource_type == ConfigResourceType::BrokerLogger {
        let mut described = session.admin.describe_configs(resource_type, &[name.to_owned()]).await?;
        let loggers = described.remove(name).transpose()?.unwrap_or_default();
        let exists = |logger_name: &str| loggers.iter().any(|logger| *logger.name == *logger_name);
        let changed_loggers = changes.iter().map(|(logger, _)| logger.as_str());
        let unknown: Vec<&str> = changed_loggers.filter(|logger| !exists(logger)).collect();
        if !unknown.is_empty() {
            return Ok(Some(format!("Invalid broker logger(s): {}", unknown.join(","))));
        }
    }
    for (key, value) in changes {
        // Every broker validates the other names.
        if value.is_none() || resource_type == ConfigResourceType::Broker {
            check_name(session, resource_type, name, key).await?;
        }
    }
    session.admin.alter_configs(resource_type, name, changes).await?;
    Ok(None)
}
