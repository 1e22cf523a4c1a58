//! `streamkeeper import`: copies a running Kafka into a data directory, with every record at its original offset.
//!
//! It only reads the source. It lists the source before and after the copy, and the copy is complete if the two agree.

mod records;
mod state;

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;
use streamkeeper_base::config::{Config, TopicConfig};
use streamkeeper_base::types::{self, CollectMap, Offset, TimestampMs, TopicId};
use streamkeeper_client::admin::Admin;
use streamkeeper_platform::clock::Clock;
use streamkeeper_platform::progress;

use crate::catalog::{self, Catalog};
use crate::offline::{CopiedLog, Import, OfflineError};
use crate::{BackupError, Copied, rejected};

/// The result of a run. The directory is usable.
#[derive(Debug, Serialize)]
pub struct Imported {
    pub topics: usize,
    pub groups: usize,
    pub acls: usize,
    pub copied: Copied,
    /// The source's retention settings that keep more than the defaults.
    pub retention: BTreeMap<String, String>,
    /// What the source has, and the directory lacks.
    pub omissions: Vec<String>,
    /// How the source has moved on. Empty if the copy is complete.
    pub differences: Vec<String>,
}

/// Copies the `topics`, or all if there are none. `config` is that of the broker that will use the directory.
pub async fn import(
    admin: &mut Admin,
    dir: &Path,
    topics: &[String],
    config: &Config,
) -> Result<Imported, BackupError> {
    let began_at = Clock::system().wall();
    let mut catalog = Catalog::read(admin, topics).await?;
    catalog.check_selection(topics)?;
    let retention = catalog::read_retention(admin).await?;
    let (state, mut omissions) = state::build(&catalog, config)?;
    omissions.extend(catalog.omissions(admin).await);

    let oldest = oldest_continuable(&catalog, config, began_at);
    let keeps = |partition: types::TopicPartition, log: &CopiedLog| {
        oldest.get(&partition.topic_id).is_some_and(|oldest| log.caught_up_at >= *oldest)
    };
    let mut import = Import::open(dir, (catalog.cluster_id.clone(), began_at), state, keeps)?;
    let copied = records::copy(admin, &catalog, &mut import, progress::offsets("copying")).await;
    if copied.is_err() {
        // The error that ended the copy matters more, and the previous checkpoint remains.
        let _ = import.checkpoint();
    }
    let (copied, deleted) = copied?;
    catalog.deleted.extend(deleted);

    let starts = catalog.logs.iter().filter_map(|(source, log)| {
        let topic_id = catalog.topics.get(&source.topic)?.id;
        Some((types::TopicPartition { topic_id, partition: source.partition }, Offset(log.start)))
    });
    let starts: BTreeMap<_, _> = starts.collect_map();
    let bar = progress::bytes("comparing", Some(copied.bytes));
    import.finish(
        |partition| starts.get(&partition).copied().unwrap_or_default(),
        &retention,
        |bytes| bar.inc(bytes),
    )?;
    drop(bar);

    let differences = catalog.differences(&Catalog::read(admin, topics).await?);
    let groups = catalog.groups.values().filter(|group| !group.offsets.is_empty()).count();
    let (topics, acls) = (catalog.topics.len(), catalog.acls.len());
    Ok(Imported { topics, groups, acls, copied, retention, omissions, differences })
}

/// For each topic, the earliest time at which a copy must have caught up to be continued. Compaction may have removed a
/// tombstone that an older copy needs.
fn oldest_continuable(catalog: &Catalog, config: &Config, now: TimestampMs) -> BTreeMap<TopicId, TimestampMs> {
    let topics = catalog.topics.values().map(|topic| {
        let configs = topic.configs.iter().map(|(key, value)| (key.as_str(), value.as_str()));
        let config = TopicConfig::effective(config, &BTreeMap::new(), configs);
        (topic.id, if config.is_compact() { now.plus_ms(-config.delete_retention_ms) } else { TimestampMs(i64::MIN) })
    });
    topics.collect_map()
}

impl From<OfflineError> for BackupError {
    fn from(error: OfflineError) -> Self {
        rejected(&error)
    }
}
