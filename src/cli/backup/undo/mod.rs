//! `restore --topic` and `restore --group`: bring one topic or one group's offsets back into a running broker.
//!
//! The command is an ordinary client. A producer cannot choose offsets, so a restored topic's records are numbered from 0
//! without gaps, and committed offsets are translated. The command plans and checks before its first write, and reads
//! the result back. An interrupted command continues when it is run again.

mod capacity;
mod compare;
mod configs;
mod offsets;
mod records;
mod schemas;
mod survey;
mod topic;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use clap::{ArgGroup, Args};

use super::progress::ProgressBar;
use super::{print_text, rejected};
use crate::backup::{BackupDir, BackupError, CommittedRecords, Manifest, Progress, RestoreOptions};
use crate::cli::values::parse_timeout;
use crate::client::admin::{Admin, AdminError, Isolation, TopicDescription, TopicPartition};
use crate::client::records::earliest_and_latest_offsets;
use crate::config::did_you_mean;
use crate::runtime::{BackupContents, StoredTopic};
use crate::tools;
use crate::types::ErrorCode;
use crate::types::printable::printable;

/// The log start offset and the log end offset of each partition of a topic.
type Logs = BTreeMap<i32, Range<i64>>;

/// The arguments of `restore` for a running broker.
#[derive(Args, Debug)]
#[command(next_help_heading = "Restoring into a running broker")]
#[command(group = ArgGroup::new("part").multiple(true))]
pub(crate) struct UndoArguments {
    /// Bring back this topic with its configs, its records and the offsets that groups had committed in it.
    // `--t` is a released abbreviation, which `--timeout` would make ambiguous.
    #[arg(short, long, alias = "t", group = "part")]
    topic: Option<String>,
    /// Give the topic this name, and leave the groups unchanged.
    #[arg(long = "as", value_name = "NAME", requires = "topic", conflicts_with_all = ["group", "dir"])]
    new_name: Option<String>,
    /// Set this group's offsets to those in the backup. With --topic, set only those in that topic, and restore no
    /// records.
    #[arg(short, long, group = "part")]
    group: Option<String>,
    /// The running broker [default: 127.0.0.1:9092].
    #[arg(short, long, value_name = "HOST:PORT", requires = "part", conflicts_with = "dir")]
    bootstrap_server: Option<String>,
    /// Read client properties from this file.
    #[arg(long, value_name = "FILE", requires = "part", conflicts_with = "dir")]
    command_config: Option<String>,
    /// Timeout for each operation, such as 500ms or 2m. A number without a unit is in milliseconds [default: 30s].
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout, requires = "part", conflicts_with = "dir")]
    timeout: Option<Duration>,
    /// Look for the records' schemas in this registry [default: the broker's own].
    #[arg(long, value_name = "URL", requires = "topic", conflicts_with_all = ["group", "dir"])]
    schema_registry: Option<String>,
    /// Run the checks and print the plan, but change nothing.
    #[arg(long, requires = "part", conflicts_with = "dir")]
    dry_run: bool,
}

/// The backup to read from.
struct Backup {
    dir: BackupDir,
    manifest: Manifest,
    contents: BackupContents,
    gives_up: bool,
}

pub(in crate::cli) fn undo(path: &Path, options: RestoreOptions, arguments: &UndoArguments) -> Result<(), BackupError> {
    if path == Path::new("-") || path.is_file() {
        return Err(rejected(&"--topic and --group need a backup directory; extract an archive with `tar -xf` first"));
    }
    let topic = arguments.topic.as_deref();
    let group = arguments.group.as_deref();
    let backup = Backup::open(path, options, topic, group)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| rejected(&error))?;
    runtime.block_on(async {
        let connected = tools::connect(
            arguments.bootstrap_server.as_deref(),
            arguments.command_config.as_deref(),
            arguments.timeout,
        )
        .await;
        let mut admin = connected.map_err(|error| rejected(&error))?;
        match (group, topic.and_then(|name| backup.contents.topics.get(name))) {
            (Some(group), _) => offsets::restore_group(&mut admin, &backup, group, arguments).await,
            (None, Some(topic)) => topic::restore(&mut admin, &backup, topic, arguments).await,
            (None, None) => Err(rejected(&"restoring into a running broker needs --topic or --group")),
        }
    })
}

impl Backup {
    /// Opens a backup that has this topic, or offsets of this group.
    fn open(
        path: &Path,
        options: RestoreOptions,
        topic: Option<&str>,
        group: Option<&str>,
    ) -> Result<Self, BackupError> {
        let dir = BackupDir::open(path)?;
        let manifest = dir.select(options.number, &mut ProgressBar::unlimited())?;
        let filter = |group_id: &str, name: &str| {
            group.is_none_or(|group| group == group_id) && topic.is_none_or(|topic| topic == name)
        };
        let contents = dir.contents(&manifest, &filter, &mut ProgressBar::unlimited())?;
        let has_offsets = |id: &str| contents.groups.get(id).is_some_and(|group| !group.offsets.is_empty());
        let missing = match (topic, group) {
            (Some(name), _) if !contents.topics.contains_key(name) => {
                format!("topic {name}{}", did_you_mean(name, contents.topics.keys().map(|name| &**name)))
            }
            (Some(name), Some(id)) if !has_offsets(id) => format!("offsets of group {id} in topic {name}"),
            (None, Some(id)) if !has_offsets(id) => {
                format!("offsets of group {id}{}", did_you_mean(id, contents.groups.keys().map(|id| &**id)))
            }
            _ => return Ok(Self { dir, manifest, contents, gives_up: options.gives_up }),
        };
        Err(rejected(&format!(
            "backup {} has no {missing}; look for an older backup with `streamkeeper backup --list {} --number N`, and \
             select it with --number",
            manifest.number,
            path.display()
        )))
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
        Some(Err(error)) if error.code() != Some(ErrorCode::UnknownTopicOrPartition) => Err(error.into()),
        Some(Err(_)) | None => Ok(None),
    }
}

/// The logs of the broker's topic, or none if it does not exist.
async fn logs_of(admin: &mut Admin, topic: Option<&TopicDescription>) -> Result<Logs, BackupError> {
    let Some(topic) = topic else { return Ok(Logs::new()) };
    let partitions: Vec<_> = topic.partitions.keys().map(|index| TopicPartition::new(&topic.name, *index)).collect();
    let [starts, ends] = earliest_and_latest_offsets(admin, &partitions, Isolation::ReadUncommitted).await?;
    Ok(starts.into_iter().zip(ends.into_values()).map(|((it, start), end)| (it.partition, start..end)).collect())
}

/// Marks an error that came before the first write.
#[allow(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn unchanged(error: BackupError) -> BackupError {
    rejected(&format!("{error}. Nothing was changed"))
}

/// Runs the writes of a plan. If they fail or are interrupted, the error ends with `state`.
async fn writing<T>(state: &str, writes: impl Future<Output = Result<T, impl ToString>>) -> Result<T, BackupError> {
    tools::until_signal(writes).await.map_err(|reason| rejected(&format!("{reason}. {state}")))
}

fn print_line(line: &str) -> Result<(), BackupError> {
    print_text(format_args!("{}\n", printable(line)))
}

fn warn(message: &str) {
    ProgressBar::unlimited().warn(message);
}

impl From<AdminError> for BackupError {
    fn from(error: AdminError) -> Self {
        rejected(&error)
    }
}
