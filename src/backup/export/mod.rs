//! `streamkeeper export`: copies a running broker to a cluster, where the records get new offsets.
//!
//! It only reads the source. It lists the source before and after the copy, and the copy is complete if the two agree.
//! Only then does the target get the topics' own configs, the groups' offsets and the ACLs.
//!
//! # Invariants
//!
//! - The target's [`journal`] describes a batch before the batch is sent. So a partition that does not end with a batch
//!   of the journal has another writer.
//! - A batch is read back before the journal gets the partition's next batches.
//! - All runs use one producer id, and a record's sequence number is its offset on the target. So the target rejects a
//!   late request of a killed run.

mod access;
mod groups;
mod journal;
mod partition;
mod records;
mod topics;

use std::fmt::Display;

use serde::Serialize;
use streamkeeper_client::admin::Admin;
use streamkeeper_platform::clock::Clock;

use self::journal::Journal;
use self::topics::Topics;
use crate::catalog::Catalog;
use crate::{BackupError, Copied, rejected};

/// The result of a run.
#[derive(Debug, Default, Serialize)]
pub struct Exported {
    pub topics: usize,
    /// The groups and the ACLs that this run has written, which needs a complete copy.
    pub groups: usize,
    pub acls: usize,
    pub copied: Copied,
    /// The target's topic that has the progress.
    pub journal: String,
    /// What the source has, and the target lacks.
    pub omissions: Vec<String>,
    /// What the user must do or know before the clients start on the target.
    pub actions: Vec<String>,
    /// How the source has moved on. Empty if the copy is complete.
    pub differences: Vec<String>,
}

/// Copies the `selected` topics, or all if there are none.
pub async fn export(
    source: &mut Admin,
    target: &mut Admin,
    selected: &[String],
    replication_factor: Option<i16>,
) -> Result<Exported, BackupError> {
    let began_at = Clock::system().wall().0;
    let (mut catalog, left_out) = read_catalog(source, selected).await.map_err(on_source)?;
    catalog.check_selection(selected)?;
    let mut journal = Journal::new(&catalog.cluster_id);
    let mut report =
        Exported { topics: catalog.topics.len(), journal: journal.topic().to_owned(), ..Default::default() };

    let prepared = async {
        let mut topics = Topics::plan(target, &catalog, journal.topic(), replication_factor).await?;
        let mut partitions = partition::resume(target, &catalog, &topics, &mut journal, began_at).await?;
        groups::check(target, &catalog, &partitions).await?;
        // Nothing was changed up to here.
        topics.prepare(target, &catalog, &mut partitions).await?;
        let producer = journal.open(target).await?;
        Ok::<_, BackupError>((topics, partitions, producer))
    };
    let (topics, mut partitions, producer) = prepared.await.map_err(on_target)?;

    let mut writer = records::Writer { admin: target, journal: &mut journal, producer, copied: Copied::default() };
    let deleted = records::copy(source, &mut writer, &catalog, &mut partitions).await?;
    partitions.retain(|partition, _| !deleted.contains(&partition.topic));
    catalog.deleted.extend(deleted);
    writer.finish(&mut partitions, began_at).await.map_err(on_target)?;
    report.copied = writer.copied;

    report.differences = catalog.differences(&read_catalog(source, selected).await.map_err(on_source)?.0);
    report.omissions = [left_out, topics.omissions.clone()].concat();
    if report.differences.is_empty() {
        let completed = async {
            groups::copy(target, &catalog, &partitions, &mut report).await?;
            topics.complete(target).await?;
            // Last, because an ACL can take this client's own access away.
            access::copy(target, &catalog, &topics.others, selected.is_empty(), &mut report).await
        };
        completed.await.map_err(on_target)?;
    }
    report.omissions.extend(catalog.omissions(source).await);
    report.omissions.push("any schemas; use `streamkeeper copy-schemas`".to_owned());
    report.actions.extend(partition::expiry_warnings(&partitions));
    if selected.is_empty() {
        let stale = journal.topics.iter().filter(|name| topics.others.contains(*name));
        report
            .actions
            .extend(stale.map(|name| format!("delete topic {name} on the target, because the source has deleted it")));
    }
    Ok(report)
}

/// Also returns notes on the groups that are left out.
async fn read_catalog(source: &mut Admin, selected: &[String]) -> Result<(Catalog, Vec<String>), BackupError> {
    let mut catalog = Catalog::read(source, selected).await?;
    let notes =
        if selected.is_empty() { Vec::new() } else { groups::leave_out_unselected(source, &mut catalog).await? };
    Ok((catalog, notes))
}

pub fn on_source(error: impl Display) -> BackupError {
    rejected(&format!("source cluster: {error}"))
}

/// Names the target in an error, also in its advice.
pub fn on_target(error: impl Display) -> BackupError {
    rejected(&format!("target cluster: {error}").replace(" --command-config", " --target-command-config"))
}

/// The error for a topic whose copy cannot be continued.
fn start_over(topic: &str, reason: impl Display) -> BackupError {
    rejected(&format!(
        "{reason}; to copy topic {topic} from its start, delete it on the target, or leave it out by naming the others \
         with --topic"
    ))
}
