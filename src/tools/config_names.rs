//! Finds misspelled config names that brokers accept. A broker ignores the deletion of any name, and Kafka stores
//! unknown broker configs for plugins.

use streamkeeper_base::config::{
    BROKER_KEYS, GROUP_KEYS, GroupConfig, KNOWN_WITHOUT_EFFECT, SECURITY_KEYS, TOPIC_KEYS, did_you_mean,
    is_broker_setting,
};
use streamkeeper_client::admin::ConfigResourceType;

use super::ToolError;
use super::command::Session;
use super::style::Style;

/// Checks that this binary knows the config `name`, or that the cluster describes it for the resource. Otherwise a
/// native command fails. Kafka's tools accept any name, so they only warn.
pub(super) async fn check_name<T>(
    session: &mut Session<T>,
    resource_type: ConfigResourceType,
    resource: &str,
    name: &str,
) -> Result<(), ToolError> {
    let known: Vec<&str> = match resource_type {
        ConfigResourceType::Topic => TOPIC_KEYS.iter().map(|key| key.name).collect(),
        ConfigResourceType::Group => {
            let names = GROUP_KEYS.iter().map(|key| key.name);
            names.clone().chain(names.filter_map(GroupConfig::other_name)).collect()
        }
        ConfigResourceType::Broker if is_broker_setting(name) => return Ok(()),
        ConfigResourceType::Broker => {
            [BROKER_KEYS, SECURITY_KEYS, KNOWN_WITHOUT_EFFECT].into_iter().flatten().map(|key| key.name).collect()
        }
        ConfigResourceType::ClientMetrics => vec!["interval.ms", "match", "metrics"],
        ConfigResourceType::BrokerLogger => return Ok(()),
    };
    if known.contains(&name) {
        return Ok(());
    }

    let unknown = format!("Unrecognized config '{name}'{}", did_you_mean(name, known));
    if session.options.style == Style::Kafka {
        session.output.warning(format_args!("WARN {unknown}; changing it may have no effect"));
        return Ok(());
    }
    let mut described = session.admin.describe_configs(resource_type, &[resource.to_owned()]).await?;
    let configs = described.remove(resource).transpose()?.unwrap_or_default();
    if configs.iter().any(|config| *config.name == *name) {
        return Ok(());
    }
    Err(ToolError::failed(format!("{unknown}; nothing was changed")))
}
