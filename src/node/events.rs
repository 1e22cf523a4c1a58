//! Log lines for deleted records, and for changes to ACLs, users, quotas and subjects.

use streamkeeper_base::types::MetadataImage;
use streamkeeper_base::types::access::QuotaEntity;
use streamkeeper_cluster::access::{self, AccessControl};
use streamkeeper_cluster::partitions::{self, PartitionStates};
use streamkeeper_cluster::registry::{self, RegistryImage, SubjectConfigValue};
use streamkeeper_runtime::event;
use streamkeeper_runtime::events::{Events, truncated};
use tracing::field::debug;

/// Logs deleted records. `reason` names the cause of the new log start offset.
pub(crate) fn log_deleted_records(
    events: &mut Events,
    image: &MetadataImage,
    states: &PartitionStates,
    records: &[partitions::Record],
    reason: &str,
) {
    for record in records {
        let partitions::Record::LogStartOffset { partition, value: Some(value) } = record else { continue };
        let topic = image.topic_name(partition.topic_id).map_or("", |name| name.as_str());
        let from_offset = states.partition_state(*partition).log_start_offset.0;
        let to_offset = value.log_start.0;
        let partition = partition.partition;
        // Log at DEBUG level for repartition topics, because Kafka Streams purges them twice a minute.
        if topic.ends_with("-repartition") {
            tracing::debug!(topic, partition, from_offset, to_offset, reason, "records deleted");
        } else {
            event!(events, topic, partition, from_offset, to_offset, reason, "records deleted");
        }
    }
}

/// Logs what `record` is about to change in `image`.
pub(crate) fn log_registry(events: &mut Events, image: &RegistryImage, record: &registry::Record) {
    match record {
        registry::Record::SubjectVersion { subject, version, value } => {
            let change = match value {
                Some(value) if value.deleted => "soft-deleted",
                Some(_) => "registered",
                None => "deleted permanently",
            };
            event!(
                events,
                subject = truncated(subject),
                version = *version,
                id = value.map(|value| value.id),
                "schema {change}"
            );
        }
        registry::Record::SubjectConfig { subject, value } => {
            let SubjectConfigValue { settings, mode } = &value.clone().unwrap_or_default();
            let before = image.own_config(subject);
            if *settings == before.settings && *mode == before.mode {
                return;
            }
            let compatibility = settings.compatibility.map(debug);
            let normalize = settings.normalize;
            let mode = mode.map(debug);
            event!(
                events,
                subject = truncated(subject),
                compatibility,
                normalize,
                mode,
                "schema registry settings changed"
            );
        }
        _ => {}
    }
}

/// Logs what `record` is about to change in `state`.
pub(crate) fn log_access(events: &mut Events, state: &AccessControl, record: &access::Record) {
    match record {
        access::Record::Acl { id, value } => {
            let Some(acl) = value.as_ref().or_else(|| state.acl(*id)) else { return };
            let change = if value.is_some() { "created" } else { "deleted" };
            event!(
                events,
                principal = truncated(&acl.principal),
                host = truncated(&acl.host),
                permission = debug(acl.permission_type),
                operation = debug(acl.operation),
                resource = debug(acl.resource_type),
                pattern = debug(acl.pattern_type),
                name = truncated(&acl.resource_name),
                "ACL {change}"
            );
        }
        access::Record::ScramCredentials { user, value: Some(credentials) } if !credentials.is_empty() => {
            let mechanisms = credentials.keys().map(|mechanism| mechanism.name()).collect::<Vec<_>>().join(", ");
            event!(events, user = truncated(user), mechanisms, "SCRAM credentials changed");
        }
        access::Record::ScramCredentials { user, .. } => {
            event!(events, user = truncated(user), "SCRAM credentials deleted");
        }
        access::Record::ClientQuota { value: Some(value), .. } => {
            let quotas: Vec<String> =
                value.quotas.iter().map(|(quota, limit)| format!("{}={limit}", quota.key())).collect();
            event!(events, entity = entity_text(&value.entity), quotas = quotas.join(", "), "client quotas changed");
        }
        access::Record::ClientQuota { id, value: None } => {
            if let Some(entity) = state.quota_entity(*id) {
                event!(events, entity = entity_text(entity), "client quotas deleted");
            }
        }
    }
}

/// Formats an entity as `user ann, default client id`.
fn entity_text(QuotaEntity { user, client_id, ip }: &QuotaEntity) -> String {
    let parts =
        [("user", user), ("client id", client_id), ("IP address", ip)].into_iter().filter_map(|(kind, name)| {
            Some(
                name.as_ref()?
                    .text()
                    .map_or_else(|| format!("default {kind}"), |name| format!("{kind} {}", truncated(name))),
            )
        });
    parts.collect::<Vec<_>>().join(", ")
}
