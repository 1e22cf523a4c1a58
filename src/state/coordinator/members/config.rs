//! Resolves the effective configuration of a group.

use streamkeeper_base::config::GroupConfig;

use crate::Env;

/// The group's current configuration, including dynamic broker and group overrides.
pub(in crate::coordinator) fn group_config(env: &Env, group_id: &str) -> GroupConfig {
    if env.image.broker_configs.is_empty() {
        return GroupConfig::from_metadata(&env.config, &env.image, group_id);
    }
    GroupConfig::from_metadata(&env.config.with_dynamic(&env.image.broker_configs), &env.image, group_id)
}
