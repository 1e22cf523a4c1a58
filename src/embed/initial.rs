//! Applies the initial topics and users at startup, before clients are served.
//!
//! Both an option and a client can change a topic or a password, and the later change wins. To tell which is later, the
//! data directory remembers the options that earlier startups had. A backup has them too. Where they are unknown, as
//! after an import, an option that contradicts the data stops the startup.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use streamkeeper_base::config::{Config, NewTopic};
use streamkeeper_base::types::{AccessImage, MetadataImage};
use streamkeeper_broker::KafkaListener;
use streamkeeper_coordinator::StartError;
use streamkeeper_node::Handle;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_storage::disk::RealDisk;
use streamkeeper_storage::store::SideFile;

use super::location::DataLocation;
use super::topics::{TopicChanges, TopicOption};
use super::users::{PasswordHashes, Users};

/// The last option of each topic and user. An entry outlives its option, which may be left out for one run.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Options {
    topics: BTreeMap<String, TopicOption>,
    users: PasswordHashes,
}

/// A server's initial topics and users.
pub(super) struct Initial {
    topics: BTreeMap<String, NewTopic>,
    users: Users,
    /// Set by the first runtime. Its successors have the same options, but a snapshot lacks the file.
    applied: OnceLock<Options>,
}

/// What a startup must change.
pub(super) struct InitialChanges<'a> {
    topics: TopicChanges<'a>,
    users: Users,
    options: Options,
    is_recorded: bool,
}

impl Initial {
    pub(super) fn new(topics: BTreeMap<String, NewTopic>, users: Users) -> Self {
        Self { topics, users, applied: OnceLock::new() }
    }

    /// Compares the options with the data, and changes nothing. Fails if an option cannot take effect.
    pub(super) fn changes(
        &self,
        dir: &DataLocation,
        config: &Config,
        image: &MetadataImage,
        access: &AccessImage,
        listeners: &[KafkaListener],
    ) -> Result<InitialChanges<'_>, StartError> {
        let recorded: Option<Options> =
            SideFile::INITIAL_OPTIONS.text(dir.path()).and_then(|json| serde_json::from_str(&json).ok());
        let earlier = self.applied.get().or(recorded.as_ref());
        let topics = TopicChanges::new(config, image, &self.topics, earlier.map(|earlier| &earlier.topics))?;
        let (users, hashes) = self.users.changed(access, listeners, earlier.map(|earlier| &earlier.users))?;

        let mut options = earlier.cloned().unwrap_or_default();
        options.topics.extend(self.topics.iter().map(|(name, topic)| (name.clone(), topic.into())));
        options.users.extend(hashes);
        Ok(InitialChanges { topics, users, is_recorded: recorded.as_ref() == Some(&options), options })
    }

    pub(super) async fn apply(
        &self,
        changes: InitialChanges<'_>,
        handle: &Handle,
        dir: &DataLocation,
    ) -> Result<(), StartError> {
        let InitialChanges { topics, users, options, is_recorded } = changes;
        topics.apply(handle, &self.topics).await?;
        users.set_passwords(handle).await?;
        self.applied.get_or_init(|| options.clone());
        if is_recorded {
            return Ok(());
        }
        let path = dir.path().to_owned();
        let disk = if dir.is_temporary() { RealDisk::without_sync() } else { RealDisk::new() };
        let json = serde_json::to_vec(&options).expect("the options have only strings as keys");
        let written = run_blocking(move || SideFile::INITIAL_OPTIONS.write(&disk, &path, &json)).await;
        // A broker must start on a full disk, so that data can be deleted.
        if let Ok(Err(error)) = written {
            tracing::warn!(%error, "cannot record the initial topics and users, so the next startup applies them again");
        }
        Ok(())
    }
}
