//! `restore --topic` and `restore --group`: bring one topic or one group's offsets back into a running broker.
//!
//! The command is an ordinary client. A producer cannot choose offsets, so a restored topic's records are numbered from 0
//! without gaps, and committed offsets are translated. Everything is read and checked before the first write, and an
//! interrupted command continues when it is run again.

mod offsets;
mod survey;
mod topic;

use std::path::Path;

use clap::{ArgGroup, Args};

use super::progress::ProgressBar;
use super::rejected;
use crate::backup::{BackupDir, BackupError, CommittedRecords, Manifest, RestoreOptions};
use crate::client::admin::{Admin, AdminError, TopicDescription};
use crate::runtime::{BackupContents, StoredTopic};
use crate::tools;
use crate::types::ErrorCode;

/// The arguments of `restore` for a running broker.
#[derive(Args, Debug)]
#[command(next_help_heading = "Restoring into a running broker")]
#[command(group = ArgGroup::new("part").multiple(true))]
pub(crate) struct UndoArguments {
    /// Bring back this topic with its configs, its records and the offsets that groups had committed in it.
    #[arg(long, group = "part")]
    topic: Option<String>,
    /// Give the topic this name, and leave the groups unchanged.
    #[arg(long = "as", value_name = "NAME", requires = "topic", conflicts_with_all = ["group", "dir"])]
    new_name: Option<String>,
    /// Set this group's offsets to those in the backup. With --topic, set only those in that topic, and restore no
    /// records.
    #[arg(long, group = "part")]
    group: Option<String>,
    /// The running broker [default: 127.0.0.1:9092].
    #[arg(long, value_name = "HOST:PORT", requires = "part", conflicts_with = "dir")]
    bootstrap_server: Option<String>,
    /// Read client properties from this file.
    #[arg(long, value_name = "FILE", requires = "part", conflicts_with = "dir")]
    command_config: Option<String>,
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
        let connected =
            tools::connect(arguments.bootstrap_server.as_deref(), arguments.command_config.as_deref()).await;
        let mut admin = connected.map_err(|error| rejected(&error))?;
        match (group, topic.and_then(|name| backup.contents.topics.get(name))) {
            (Some(group), _) => offsets::restore_group(&mut admin, &backup, group).await,
            (None, Some(topic)) => topic::restore(&mut admin, &backup, topic, arguments.new_name.as_deref()).await,
            (None, None) => unreachable!("clap requires a topic or a group, and the backup has the topic"),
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
            (Some(name), _) if !contents.topics.contains_key(name) => format!("topic {name}"),
            (Some(name), Some(id)) if !has_offsets(id) => format!("offsets of group {id} in topic {name}"),
            (None, Some(id)) if !has_offsets(id) => format!("offsets of group {id}"),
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

impl From<AdminError> for BackupError {
    fn from(error: AdminError) -> Self {
        rejected(&error)
    }
}
