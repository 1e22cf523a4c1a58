//! Request handlers, one file per API or per group of similar APIs. Handlers never touch sockets.

pub(super) mod alter_configs;
pub(super) mod alter_credentials;
pub(super) mod api_versions;
pub(super) mod classic_heartbeat;
pub(super) mod cluster;
pub(super) mod delegation_tokens;
pub(super) mod delete_records;
mod duplicates;
pub(super) mod fetch;
pub(super) mod find_coordinator;
pub(super) mod list_offsets;
pub(super) mod list_transactions;
mod log_changes;
pub(super) mod log_dirs;
pub(super) mod metadata;
pub(super) mod offset_commit;
pub(super) mod offset_for_leader_epoch;
mod per_partition;
pub(super) mod produce;
pub(super) mod sasl;
pub(super) mod share;
pub(super) mod streams_heartbeat;
mod topics;
pub(super) mod transactions;
pub(super) mod unregister;
pub(super) mod update_features;
