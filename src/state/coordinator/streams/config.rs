//! The effective config of a streams group, and the subset that affects assignment.

use std::collections::BTreeMap;

use streamkeeper_base::config::{GroupConfig, HIGHLY_AVAILABLE};

use super::StreamsGroup;
use super::assignor::{AssignmentSettings, BuiltIn};
use crate::Env;
pub(super) use crate::coordinator::members::config::group_config;

/// Key of the standby replica count in `last_assignment_configs`.
const NUM_STANDBY_REPLICAS: &str = "num.standby.replicas";
/// Key of the rack-aware assignment tags in `last_assignment_configs`.
const RACK_AWARE_ASSIGNMENT_TAGS: &str = "rack.aware.assignment.tags";
/// The broker setting for the number of warm-up replicas in the draft dialect. In the released protocol, the same
/// setting is only the upper bound for the group config.
const DRAFT_WARMUP_REPLICAS: &str = "group.streams.max.warmup.replicas";

/// What the coordinator knows about a group's assignor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AssignorKind {
    /// `sticky` as in Kafka. It runs only when the group changes.
    Immediate,
    /// A built-in assignor that moves tasks as replicas catch up, and tells which moves are pending.
    Stepwise,
    /// A custom assignor, which may or may not wait for replicas.
    Custom,
}

impl AssignorKind {
    pub(super) fn of(config: &GroupConfig) -> Self {
        let standby_count = usize::try_from(config.streams_num_standby_replicas).unwrap_or(0);
        let tags = &config.streams_rack_aware_assignment_tags;
        match BuiltIn::named(assignor_name(config)) {
            Some(assignor) if assignor.works_in_steps(standby_count, tags) => Self::Stepwise,
            Some(_) => Self::Immediate,
            None => Self::Custom,
        }
    }
}

/// Returns the effective config of an existing group.
pub(super) fn effective(env: &Env, group_id: &str, group: &StreamsGroup) -> GroupConfig {
    if group.uses_draft() { effective_in_draft(env, group_id) } else { group_config(env, group_id) }
}

/// Returns the effective config of a group that uses the KIP-1071 draft dialect. Such a group also reads the broker
/// settings under their draft names. Group-level overrides take precedence.
pub(super) fn effective_in_draft(env: &Env, group_id: &str) -> GroupConfig {
    let mut config = group_config(env, group_id);
    let overrides = env.image.group_configs.get(group_id);
    let mut names = overrides.into_iter().flat_map(|overrides| overrides.keys());
    let is_overridden = names.any(|name| GroupConfig::released_name(name) == "streams.num.warmup.replicas");
    if env.config.explicit_text(DRAFT_WARMUP_REPLICAS).is_some() && !is_overridden {
        config.streams_num_warmup_replicas = env.config.group_streams_max_warmup_replicas;
    }
    config
}

/// Returns the settings whose change triggers a new assignment, in the form stored in the group metadata record.
pub(super) fn assignment_configs(config: &GroupConfig) -> BTreeMap<String, String> {
    let standbys = config.streams_num_standby_replicas.to_string();
    let mut configs = BTreeMap::from([(NUM_STANDBY_REPLICAS.to_owned(), standbys)]);
    let tags = &config.streams_rack_aware_assignment_tags;
    if !tags.is_empty() {
        configs.insert(RACK_AWARE_ASSIGNMENT_TAGS.to_owned(), tags.join(","));
    }
    configs
}

/// Returns the standby replica count from stored assignment configs, or 0 if it is missing.
fn num_standby_replicas(assignment_configs: &BTreeMap<String, String>) -> usize {
    assignment_configs.get(NUM_STANDBY_REPLICAS).and_then(|count| count.parse().ok()).unwrap_or(0)
}

/// Returns the name of the assignor to use: the group's choice, otherwise the broker's default.
pub(super) fn assignor_name(config: &GroupConfig) -> &str {
    config.streams_assignor_name.as_deref().unwrap_or(HIGHLY_AVAILABLE)
}

/// Builds the settings passed to the assignor. The standby replica count is the one stored with the group epoch.
pub(super) fn assignment_settings(
    assignment_configs: &BTreeMap<String, String>,
    config: &GroupConfig,
) -> AssignmentSettings {
    AssignmentSettings {
        num_standby_replicas: num_standby_replicas(assignment_configs),
        rack_aware_assignment_tags: config.streams_rack_aware_assignment_tags.clone(),
        num_warmup_replicas: usize::try_from(config.streams_num_warmup_replicas).unwrap_or(0),
        acceptable_recovery_lag: config.streams_acceptable_recovery_lag,
    }
}
