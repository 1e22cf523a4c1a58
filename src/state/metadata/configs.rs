//! What creating, altering and describing configs have in common: limits and list values.

use std::collections::{BTreeMap, BTreeSet};

use streamkeeper_base::config::list_elements;
use streamkeeper_base::types::ErrorCode;
pub(super) use streamkeeper_protocol::config_ids::{APPEND, DELETE, SET, SUBTRACT, resource};
use streamkeeper_protocol::messages::incremental_alter_configs_request::AlterableConfig;

use super::{MetadataError, STRING_BYTES_MAX};

/// The configs of one resource.
pub(super) type Configs = BTreeMap<String, String>;

pub(super) fn unknown_resource_type(resource_type: i8) -> MetadataError {
    MetadataError::invalid_request(format!("Unknown resource type {resource_type}"))
}

/// Rejects names and values that are too long for some API versions to encode.
pub(super) fn check_lengths(configs: &Configs) -> Result<(), MetadataError> {
    for (name, value) in configs {
        if name.len() > STRING_BYTES_MAX || value.len() > STRING_BYTES_MAX {
            let message = format!("The value of configuration {name} is longer than {STRING_BYTES_MAX} bytes.");
            return Err(MetadataError::invalid_config(message));
        }
    }
    Ok(())
}

/// The cluster-wide configs, overridden by this broker's.
pub(super) fn merged_broker_configs(cluster_configs: &Configs, node_configs: &Configs) -> Configs {
    let mut merged = cluster_configs.clone();
    merged.extend(node_configs.iter().map(|(name, value)| (name.clone(), value.clone())));
    merged
}

/// Applies `changes` to `current`. Given the names of a key and of an operation, `current_list` returns the list that
/// the operation starts from.
pub(super) fn apply_changes(
    current: &Configs,
    changes: &[AlterableConfig],
    unknown_operation: ErrorCode,
    current_list: &dyn Fn(&str, &str) -> Result<String, MetadataError>,
) -> Result<Configs, MetadataError> {
    let mut altered = current.clone();
    for change in changes {
        let name = &*change.name;
        // Only a deletion has no value.
        let value = change.value.as_deref().unwrap_or_default();
        let new_value = match change.config_operation {
            SET => value.to_owned(),
            DELETE => {
                altered.remove(name);
                continue;
            }
            APPEND => appended(&current_list(name, "APPEND")?, value),
            SUBTRACT => subtracted(&current_list(name, "SUBTRACT")?, value),
            other => return Err(MetadataError::new(unknown_operation, format!("Unknown operations type {other}"))),
        };
        altered.insert(name.to_owned(), new_value);
    }
    Ok(altered)
}

/// Appends the elements of `additions` that `list` does not contain yet.
fn appended(list: &str, additions: &str) -> String {
    let mut elements: Vec<&str> = list_elements(list).collect();
    let mut seen: BTreeSet<&str> = elements.iter().copied().collect();
    for element in list_elements(additions) {
        if seen.insert(element) {
            elements.push(element);
        }
    }
    elements.join(",")
}

/// Removes the elements of `removals` from `list`.
fn subtracted(list: &str, removals: &str) -> String {
    let removed: BTreeSet<&str> = list_elements(removals).collect();
    let kept: Vec<&str> = list_elements(list).filter(|element| !removed.contains(element)).collect();
    kept.join(",")
}
