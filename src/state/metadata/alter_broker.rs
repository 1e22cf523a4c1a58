//! Dynamic broker config changes, either per broker or as cluster-wide defaults.
//!
//! Kafka's counterpart is `DynamicBrokerConfig`. Only dynamically updatable configs are accepted. An invalid value
//! returns `INVALID_REQUEST`, whereas for topics it returns `INVALID_CONFIG`. Kafka stores unknown keys for its plugins.
//! This broker has none, so it rejects them, but a stored one can still be deleted.

use streamkeeper_base::config::{Config, Kind, broker_key, is_broker_setting, unknown_setting};
use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::configs::{APPEND, Configs, DELETE, SET, SUBTRACT, apply_changes, check_lengths, merged_broker_configs};
use super::{ClusterMetadata, ConfigValue, MetadataError, Record, describe};

/// Listener-prefixed configs that may also be set cluster-wide.
const CLUSTER_LISTENER_KEYS: [&str; 3] = ["max.connections", "max.connection.creation.rate", "num.network.threads"];

impl ClusterMetadata {
    pub(super) fn alter_broker(
        &self,
        resource: &AlterConfigsResource,
        config: &Config,
    ) -> Result<Option<Record>, MetadataError> {
        let is_default = resource.resource_name.is_empty();
        if !is_default {
            let id = parse_node_id(&resource.resource_name)?;
            if id != self.image.node_id {
                let message = format!("Unexpected broker id, expected {}, but received {id}", self.image.node_id);
                return Err(MetadataError::invalid_request(message));
            }
        }

        let current = if is_default { &self.image.cluster_configs } else { &self.image.node_configs };
        let current_list = |name: &str, operation: &str| self.current_broker_list(current, name, operation, config);
        let altered = apply_changes(current, &resource.configs, ErrorCode::InvalidRequest, &current_list)?;
        check_lengths(&altered)?;
        check_updates(&resource.configs, is_default)?;
        check_names(&resource.configs, config)?;
        self.check_values(&resource.configs, &altered, is_default, config)?;
        check_min_isr(&resource.configs, is_default)?;

        if altered == **current {
            return Ok(None);
        }
        let value = if altered.is_empty() { None } else { Some(ConfigValue { configs: altered }) };
        Ok(Some(Record::BrokerConfig { default: is_default, value }))
    }

    /// The list that `operation` starts from: the stored value, or else the effective one.
    fn current_broker_list(
        &self,
        current: &Configs,
        name: &str,
        operation: &str,
        config: &Config,
    ) -> Result<String, MetadataError> {
        let Some(key) = broker_key(name) else {
            return Err(MetadataError::invalid_config(format!("Unknown config name: {name}")));
        };
        if key.kind != Kind::List {
            let message = format!("Config value {} is not allowed for config key: {name}", operation.to_lowercase());
            return Err(MetadataError::invalid_config(message));
        }

        match current.get(name) {
            Some(stored) => Ok(stored.clone()),
            None => Ok(describe::broker_value(&self.image, config, name).unwrap_or_default()),
        }
    }

    /// Validates each new value, then the resulting config as a whole.
    fn check_values(
        &self,
        changes: &[AlterableConfig],
        altered: &Configs,
        is_default: bool,
        config: &Config,
    ) -> Result<(), MetadataError> {
        for name in changes.iter().map(|change| &*change.name) {
            if let (Some(key), Some(value)) = (describe::key_definition(name), altered.get(name)) {
                key.check(value).map_err(|error| MetadataError::invalid_request(error.message))?;
            }
        }

        let merged_configs = if is_default {
            merged_broker_configs(altered, &self.image.node_configs)
        } else {
            merged_broker_configs(&self.image.cluster_configs, altered)
        };
        config.unclamped(&merged_configs).check_fitted().map_err(|error| MetadataError::invalid_request(error.message))
    }

    /// Rejects all log level changes, because Kafka's Java loggers do not exist here.
    pub(super) fn alter_broker_logger(&self, resource: &AlterConfigsResource) -> Result<(), MetadataError> {
        let id = parse_node_id(&resource.resource_name)?;
        if id != self.image.node_id {
            let message = format!("Unexpected node id. Expected {}, but received {id}", self.image.node_id);
            return Err(MetadataError::invalid_request(message));
        }

        let Some(first) = resource.configs.first() else { return Ok(()) };
        let error = match first.config_operation {
            SET | DELETE => MetadataError::invalid_config(format!("Logger {} does not exist!", &*first.name)),
            APPEND => MetadataError::invalid_request("APPEND operation is not allowed for the BROKER_LOGGER resource"),
            SUBTRACT => {
                MetadataError::invalid_request("SUBTRACT operation is not allowed for the BROKER_LOGGER resource")
            }
            other => MetadataError::invalid_request(format!("Unknown operations type {other}")),
        };
        Err(error)
    }
}

fn parse_node_id(name: &str) -> Result<i32, MetadataError> {
    name.parse().map_err(|_| MetadataError::invalid_request(format!("Node id must be an integer, but it is: {name}")))
}

/// Rejects a config that would be stored but never read.
fn check_names(changes: &[AlterableConfig], config: &Config) -> Result<(), MetadataError> {
    for change in changes.iter().filter(|change| change.config_operation != DELETE) {
        let name = &*change.name;
        if !is_broker_setting(name) {
            return Err(MetadataError::invalid_config(unknown_setting(name).message));
        }
        config.check_listener_prefix(name).map_err(|error| MetadataError::invalid_config(error.message))?;
    }
    Ok(())
}

/// Whether a config has a listener prefix and can only be set per broker, which is true of most such configs.
fn is_per_broker_listener_config(name: &str) -> bool {
    let Some(listener_and_key) = name.strip_prefix("listener.name.") else { return false };
    let Some((_, key)) = listener_and_key.split_once('.') else { return false };
    !CLUSTER_LISTENER_KEYS.contains(&key)
}

/// Rejects read-only configs, per-broker configs set cluster-wide, and security configs without a listener prefix.
fn check_updates(changes: &[AlterableConfig], is_default: bool) -> Result<(), MetadataError> {
    let (mut read_only, mut per_broker, mut security) = (Vec::new(), Vec::new(), Vec::new());
    for change in changes.iter().filter(|change| change.config_operation != DELETE) {
        let name = &*change.name;
        let key = broker_key(name);
        // A known name without a definition is an old Kafka setting or a TLS setting of the HTTP server.
        if describe::key_definition(name).map_or_else(|| is_broker_setting(name), |key| !key.is_dynamic) {
            read_only.push(name);
        }
        if key.is_some_and(|key| key.is_per_broker) || is_per_broker_listener_config(name) {
            per_broker.push(name);
        }
        if key.is_some() && (name.starts_with("ssl.") || name.starts_with("sasl.")) {
            security.push(name);
        }
    }

    if !read_only.is_empty() {
        let names = read_only.join(", ");
        return Err(MetadataError::invalid_request(format!("Cannot update these configs dynamically: [{names}]")));
    }

    if is_default && !per_broker.is_empty() {
        let names = per_broker.join(", ");
        let message =
            format!("Cannot update these configs at default cluster level, broker id must be specified: [{names}]");
        return Err(MetadataError::invalid_request(message));
    }

    if !security.is_empty() {
        let names = security.join(", ");
        let message = format!(
            "These security configs can be dynamically updated only per-listener using the listener prefix: [{names}]"
        );
        return Err(MetadataError::invalid_request(message));
    }
    Ok(())
}

/// `min.insync.replicas` cannot be set per broker, and its cluster-wide value cannot be removed (see
/// [`describe::MIN_INSYNC_REPLICAS`]).
fn check_min_isr(changes: &[AlterableConfig], is_default: bool) -> Result<(), MetadataError> {
    let Some(change) = changes.iter().find(|change| &*change.name == describe::MIN_INSYNC_REPLICAS) else {
        return Ok(());
    };
    if !is_default {
        let message = "Broker-level min.insync.replicas cannot be altered while ELR is enabled.";
        return Err(MetadataError::invalid_config(message));
    }
    if change.config_operation == DELETE {
        let message = "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.";
        return Err(MetadataError::invalid_config(message));
    }
    Ok(())
}
