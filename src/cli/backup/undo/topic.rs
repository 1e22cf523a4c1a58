//! Creates a topic of a backup in a running broker, and produces its records.

use std::collections::BTreeMap;

use super::survey::{Survey, end_offsets};
use super::{Backup, describe_topic, offsets};
use crate::backup::{BackupError, Progress};
use crate::cli::backup::progress::ProgressBar;
use crate::cli::backup::restore::print_loss;
use crate::cli::backup::{describe, print_text, rejected};
use crate::client::admin::{Admin, TopicDescription, all};
use crate::client::records::Producer;
use crate::config::NewTopic;
use crate::runtime::{Clock, StoredTopic};
use crate::storage::store::retention_hold;
use crate::types::topic_names::OFFSETS_TOPIC;

const CLEANUP_POLICY: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
/// The configs while the records are produced. With them, the broker accepts every record, changes none and deletes none.
const CONFIGS_WHILE_COPYING: [(&str, &str); 5] = [
    (CLEANUP_POLICY, ""),
    ("max.message.bytes", "2147483647"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.type", "CreateTime"),
];
const FLUSH_BYTES: usize = 4 << 20;

/// Restores `topic`, under `new_name` if there is one.
pub(super) async fn restore(
    admin: &mut Admin,
    backup: &Backup,
    topic: &StoredTopic,
    new_name: Option<&str>,
) -> Result<(), BackupError> {
    let name = new_name.unwrap_or(&topic.name);
    if name == OFFSETS_TOPIC {
        return Err(rejected(&format!("{name} is written by the broker; restore offsets with --group")));
    }
    let target = describe_topic(admin, name).await?;
    let conflict = |reason: &str| {
        let advice = "To replace the topic, delete it first. To restore it under another name, pass --as";
        Err(rejected(&format!("topic {name} {reason}. {advice}")))
    };
    match &target {
        Some(target) if target.topic_id == topic.id => {
            return conflict("has not been deleted since this backup; select an older backup with --number");
        }
        // Partitions are numbered from 0, so this index is the first that the backup lacks.
        Some(target) if target.partitions.contains_key(&topic.partition_count) => {
            return conflict("exists and has more partitions than in the backup");
        }
        _ => {}
    }

    let survey = Survey::take(admin, backup, topic, target.as_ref()).await?;
    if survey.differs {
        return conflict("exists and has, or had, other records than the backup");
    }
    let is_empty = survey.partitions.values().all(|partition| partition.written == 0);
    let count: i64 = survey.partitions.values().map(|partition| partition.count).sum();
    let records = if count == 1 { "1 record".to_owned() } else { format!("{count} records") };
    let source = format!("backup {} ({})", backup.manifest.number, describe(&backup.manifest));
    survey.losses.iter().try_for_each(print_loss)?;

    let mut needs_restore = is_empty || !survey.is_complete();
    if !needs_restore {
        // An attempt that was interrupted after its last record has left the cleanup policy empty.
        let cleanup_policy = config(admin, name, CLEANUP_POLICY).await?;
        needs_restore = cleanup_policy.is_empty();
    }
    if needs_restore {
        prepare(admin, topic, name, target.as_ref()).await?;
        let partly_restored = |error: BackupError| {
            rejected(&format!(
                "topic {name} is partly restored, and has no retention until you run the command again or delete it: {error}"
            ))
        };
        copy_records(admin, backup, topic, name, &survey).await.map_err(partly_restored)?;
        finish_configs(admin, topic, name, &survey).await.map_err(partly_restored)?;
        let numbering = if survey.is_renumbered { "numbered from offset 0" } else { "at their original offsets" };
        print_text(format_args!("restored topic {name} from {source} with {records}, {numbering}\n"))?;
    } else {
        print_text(format_args!("topic {name} already has the {records} of {source}\n"))?;
    }
    // Under a new name, the groups stay unchanged.
    if name == &*topic.name { offsets::restore_in_topic(admin, backup, &survey).await } else { Ok(()) }
}

/// Creates the topic, or adapts one that a client has created automatically or that an earlier attempt has left.
async fn prepare(
    admin: &mut Admin,
    topic: &StoredTopic,
    name: &str,
    target: Option<&TopicDescription>,
) -> Result<(), BackupError> {
    let mut configs = topic.configs.clone();
    configs.extend(CONFIGS_WHILE_COPYING.map(|(key, value)| (key.to_owned(), value.to_owned())));
    let Some(target) = target else {
        let new_topic = NewTopic { partition_count: Some(topic.partition_count), configs, ..NewTopic::new(name) };
        all(admin.create_topics(&[new_topic]).await?)?;
        return Ok(());
    };
    // Remove the topic's other configs. One of them, such as a low `retention.bytes`, could delete restored records.
    let present = all(admin.topic_configs(&[name]).await?)?;
    let overridden = present.values().flatten().filter(|entry| !entry.is_default);
    let mut changes: BTreeMap<_, _> = overridden.map(|entry| (entry.name.as_str(), None)).collect();
    changes.extend(configs.iter().map(|(key, value)| (key.as_str(), Some(value.as_str()))));
    admin.alter_topic_configs(name, &changes).await?;
    if !target.partitions.contains_key(&(topic.partition_count - 1)) {
        all(admin.create_partitions(&BTreeMap::from([(name, topic.partition_count)])).await?)?;
    }
    Ok(())
}

/// Produces the records that the broker's topic does not have yet.
async fn copy_records(
    admin: &mut Admin,
    backup: &Backup,
    topic: &StoredTopic,
    name: &str,
    survey: &Survey,
) -> Result<(), BackupError> {
    if survey.is_complete() {
        return Ok(());
    }
    let mut producer = Producer::new(survey.codec, 0, false);
    let mut progress = ProgressBar::unlimited();
    progress.begin("restoring", None);
    for (index, partition) in &survey.partitions {
        let mut records = backup.records(topic, *index);
        let mut new_offset = 0;
        while let Some(batch) = records.next_batch()? {
            for (_, record) in batch {
                if new_offset >= partition.written {
                    producer.add(admin, name, Some(*index), record).await?;
                }
                new_offset += 1;
            }
            if producer.buffered_bytes() >= FLUSH_BYTES {
                progress.advance(producer.buffered_bytes() as u64);
                producer.flush(admin).await?;
            }
        }
    }
    producer.flush(admin).await?;
    let ends = end_offsets(admin, name, survey.partitions.keys().copied()).await?;
    if survey.partitions.iter().all(|(index, partition)| ends.get(index) == Some(&partition.count)) {
        return Ok(());
    }
    Err(rejected(&format!(
        "another client wrote to {name} during the restore, so its records are out of order; stop the producers, delete \
         the topic and restore it again"
    )))
}

/// Applies the topic's own configs. Raises `retention.ms` if it would delete restored records at once.
async fn finish_configs(
    admin: &mut Admin,
    topic: &StoredTopic,
    name: &str,
    survey: &Survey,
) -> Result<(), BackupError> {
    let original = |key: &str| topic.configs.get(key).map(String::as_str);
    let mut configs = BTreeMap::from(CONFIGS_WHILE_COPYING.map(|(key, _)| (key, original(key))));
    // A negative retention is unlimited.
    let retention_ms: i64 = config(admin, name, RETENTION_MS).await?.parse().unwrap_or(-1);
    let age_ms = survey.oldest_timestamp.map_or(0, |oldest| Clock::system().wall().0.saturating_sub(oldest.0));
    let deletes = original(CLEANUP_POLICY).is_none_or(|policy| policy.contains("delete"));
    let expires_at_once = deletes && (0..age_ms).contains(&retention_ms);
    if !expires_at_once {
        return Ok(admin.alter_topic_configs(name, &configs).await?);
    }

    let extended = age_ms.saturating_add(retention_hold::HOURS * 3_600_000).to_string();
    configs.insert(RETENTION_MS, Some(&extended));
    admin.alter_topic_configs(name, &configs).await?;
    print_text(format_args!(
        "raised {RETENTION_MS} of {name} to {extended}, which keeps its expired records for {} hours; to undo this, run \
         `streamkeeper configs set topic {name} {RETENTION_MS}={retention_ms}`\n",
        retention_hold::HOURS
    ))
}

/// The effective value of a topic's config.
async fn config(admin: &mut Admin, topic: &str, key: &str) -> Result<String, BackupError> {
    let by_topic = all(admin.topic_configs(&[topic]).await?)?;
    let entry = by_topic.into_values().flatten().find(|entry| entry.name == key);
    Ok(entry.and_then(|entry| entry.value).unwrap_or_default())
}
