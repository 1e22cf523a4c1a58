//! Warns about misspelled config names that brokers accept. A broker ignores the deletion of any name, and stores
//! unknown broker configs for plugins.

use super::output::Output;
use crate::client::admin::ConfigResourceType;
use crate::config::{
    BROKER_KEYS, GROUP_KEYS, GroupConfig, KNOWN_WITHOUT_EFFECT, SECURITY_KEYS, THROTTLES, TOPIC_KEYS, did_you_mean,
};

/// Warns if the name is in none of this binary's tables. Another broker may still know it.
pub(super) fn warn_if_unknown(output: &mut Output, resource_type: ConfigResourceType, name: &str) {
    let known: Vec<&str> = match resource_type {
        ConfigResourceType::Topic => TOPIC_KEYS.iter().map(|key| key.name).collect(),
        ConfigResourceType::Group => {
            let names = GROUP_KEYS.iter().map(|key| key.name);
            names.clone().chain(names.filter_map(GroupConfig::other_name)).collect()
        }
        ConfigResourceType::Broker => {
            let tables = [BROKER_KEYS, SECURITY_KEYS, KNOWN_WITHOUT_EFFECT, THROTTLES];
            tables.into_iter().flatten().map(|key| key.name).collect()
        }
        ConfigResourceType::ClientMetrics => vec!["interval.ms", "match", "metrics"],
        ConfigResourceType::BrokerLogger => return,
    };
    let is_known = match name.strip_prefix("listener.name.") {
        // The key follows the listener's name and, optionally, a SASL mechanism.
        Some(rest) => known.iter().filter_map(|key| rest.strip_suffix(key)).any(|prefix| prefix.ends_with('.')),
        None => known.contains(&name),
    };
    if !is_known {
        let suggestion = did_you_mean(name, known);
        output.warning(format_args!("WARN Unrecognized config '{name}'{suggestion}; changing it may have no effect"));
    }
}
