//! `restore --topic` and `restore --group`: bring one topic, or groups with their applications' state, back into a running broker.
//!
//! The command is an ordinary client. A producer cannot choose offsets, so a restored topic's records are numbered from 0
//! without gaps, and committed offsets are translated. The command plans and checks before its first write, and reads
//! the result back. An interrupted command continues when it is run again.

mod application;
mod batches;
mod capacity;
mod compare;
mod configs;
mod groups;
mod offsets;
mod records;
mod schemas;
mod survey;
mod topic;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use streamkeeper_base::config::did_you_mean;
use streamkeeper_base::types::CollectMap;
use streamkeeper_base::types::printable::printable;
use streamkeeper_client::admin::{AclOperation, Admin, AdminError, Isolation, TopicDescription, TopicPartition};
use streamkeeper_client::records::earliest_and_latest_offsets;
use streamkeeper_storage::disk::shell_path;
use streamkeeper_tools::advice::admin_error;
use streamkeeper_tools::internal_topics::is_named_internal;
use streamkeeper_tools::stop_signals::until_signal;

use crate::console::{ProgressBar, print_text};
use crate::contents::{BackupContents, StoredTopic};
use crate::{BackupDir, BackupError, CommittedRecords, Manifest, Progress, RestoreOptions, rejected};

/// The log start offset and the log end offset of each partition of a topic.
type Logs = BTreeMap<i32, Range<i64>>;

/// The options of `restore` with the same names. `new_name` is `--as`.
pub struct Options<'a> {
    pub topic: Option<&'a str>,
    pub groups: &'a [String],
    pub new_name: Option<&'a str>,
    pub schema_registry: Option<&'a str>,
    pub bootstrap_server: Option<&'a str>,
    pub command_config: Option<&'a str>,
    pub dry_run: bool,
}

/// The backup to read from.
pub struct Backup {
    dir: BackupDir,
    manifest: Manifest,
    contents: BackupContents,
    gives_up: bool,
}

impl Backup {
    /// Opens a backup that has this topic, and offsets of these groups.
    pub fn open(
        path: &Path,
        options: RestoreOptions,
        topic: Option<&str>,
        groups: &[String],
    ) -> Result<Self, BackupError> {
        let dir = BackupDir::open(path)?;
        let manifest = dir.select(options.number, &mut ProgressBar::unlimited())?;
        let is_selected = |group_id: &str| groups.iter().any(|id| id == group_id);
        let filter = |group_id: &str, name: &str| {
            (groups.is_empty() || is_selected(group_id)) && topic.is_none_or(|topic| topic == name)
        };
        let mut contents = dir.contents(&manifest, &filter, &mut ProgressBar::unlimited())?;
        let is_internal = |name: &str| groups.iter().any(|id| is_named_internal(name, id));
        if topic.is_none() {
            // The topics of an application come back with the offsets of other groups.
            let selected = contents.groups.into_iter().filter(|(id, _)| is_selected(id));
            let inputs: BTreeSet<_> = selected.flat_map(|(_, group)| group.partition_counts.into_keys()).collect();
            let filter = |_: &str, name: &str| is_internal(name) || inputs.contains(name);
            contents = dir.contents(&manifest, &filter, &mut ProgressBar::unlimited())?;
        }

        let lacks_offsets =
            |id: &&String| contents.groups.get(id.as_str()).is_none_or(|group| group.offsets.is_empty());
        let missing = match (topic, groups.iter().find(lacks_offsets)) {
            (Some(name), _) if !contents.topics.contains_key(name) => {
                format!("topic {name}{}", did_you_mean(name, contents.topics.keys().map(|name| &**name)))
            }
            (Some(name), Some(id)) => format!("offsets of group {id} in topic {name}"),
            (None, Some(id)) => {
                format!("offsets of group {id}{}", did_you_mean(id, contents.groups.keys().map(|id| &**id)))
            }
            (_, None) => return Ok(Self { dir, manifest, contents, gives_up: options.gives_up }),
        };
        Err(rejected(&format!(
            "backup {} has no {missing}; look for an older backup with `streamkeeper backup --list {} --number N`, and \
             select it with --number",
            manifest.number,
            shell_path(path)
        )))
    }

    pub async fn restore(&self, admin: &mut Admin, options: &Options<'_>) -> Result<(), BackupError> {
        match (options.groups, options.topic.and_then(|name| self.contents.topics.get(name))) {
            ([_, ..], _) => Box::pin(groups::restore(admin, self, options)).await,
            ([], Some(topic)) => Box::pin(topic::restore(admin, self, topic, options)).await,
            ([], None) => Err(rejected(&"restoring into a running broker needs --topic or --group")),
        }
    }

    /// Fails with a problem that would make the result inexact. With `--give-up`, only warns.
    fn tolerate(&self, problem: &str) -> Result<(), BackupError> {
        if !self.gives_up {
            return Err(rejected(&format!("{problem}. To accept that result, pass --give-up")));
        }
        warn(problem);
        Ok(())
    }

    fn records<'a>(&'a self, topic: &'a StoredTopic, partition: i32) -> CommittedRecords<'a> {
        CommittedRecords::new(&self.dir, &self.manifest, topic, partition)
    }
}

/// Describes a topic of the running broker, if it exists.
async fn describe_topic(admin: &mut Admin, name: &str) -> Result<Option<TopicDescription>, BackupError> {
    let mut described = admin.describe_topics(&[name]).await?;
    match described.remove(name) {
        Some(Ok(topic)) => Ok(Some(topic)),
        Some(Err(error)) if !error.is_unknown_topic() => Err(error.into()),
        Some(Err(_)) | None => Ok(None),
    }
}

/// The logs of the broker's topic, or none if it does not exist.
async fn logs_of(admin: &mut Admin, topic: Option<&TopicDescription>) -> Result<Logs, BackupError> {
    let Some(topic) = topic else { return Ok(Logs::new()) };
    let partitions: Vec<_> = topic.partitions.keys().map(|index| TopicPartition::new(&topic.name, *index)).collect();
    let [starts, ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadUncommitted).await?;
    Ok(starts.into_iter().zip(ends.into_values()).map(|((it, start), end)| (it.partition, start..end)).collect_map())
}

/// Fails unless the client has these permissions. The broker reports them only for a topic that exists.
async fn check_permissions(admin: &mut Admin, name: &str, needed: &[AclOperation]) -> Result<(), BackupError> {
    for operation in needed {
        if !admin.forbidden_topics(&BTreeSet::from([name]), *operation).await.is_empty() {
            return Err(rejected(&format!("the client lacks the permission {operation:?} on topic {name}")));
        }
    }
    Ok(())
}

/// Marks an error that came before the first write.
#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn unchanged(error: BackupError) -> BackupError {
    rejected(&format!("{error}. Nothing was changed"))
}

/// Runs the writes of a plan. If they fail or are interrupted, the error ends with `state`.
async fn writing<T>(state: &str, writes: impl Future<Output = Result<T, BackupError>>) -> Result<T, BackupError> {
    until_signal(writes).await.map_err(|reason| rejected(&format!("{reason}. {state}")))
}

fn print_line(line: &str) -> Result<(), BackupError> {
    print_text(format_args!("{}\n", printable(line)))
}

fn warn(message: &str) {
    ProgressBar::unlimited().warn(message);
}

impl From<AdminError> for BackupError {
    fn from(error: AdminError) -> Self {
        // Another sentence follows, with its own separator.
        rejected(&admin_error(&error).trim_end_matches('.'))
    }
}
