//! Retention holds, which keep restored data for a while although it may have expired. They count running time.
//!
//! A restore of the whole broker requests a hold with a file, and `restore --topic` with a topic config.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use streamkeeper_base::config::{RETENTION_HOLD, TopicConfig};
use streamkeeper_base::types::{CollectMap, MetadataImage, TimestampMs, TopicImage};
use streamkeeper_storage::log::Retention;
use streamkeeper_storage::store::retention_hold::{self, Scope};

use super::retention::limits_of;
use crate::checkpoint::Work;
use crate::{Handle, Options};

/// A restart extends a hold by the time since it was last saved.
const SAVE_INTERVAL_MS: i64 = 60_000;

pub(crate) struct Holds {
    /// When each hold ends, by the monotonic clock.
    ends: BTreeMap<Scope, TimestampMs>,
    /// The topics at startup, while the whole broker is held.
    restored: Option<Arc<MetadataImage>>,
    /// When to write the file. `None` while there is no file and no hold.
    next_save: Option<TimestampMs>,
    data_dir: PathBuf,
}

impl Holds {
    pub(crate) fn load(options: &Options, image: &Arc<MetadataImage>) -> Self {
        let now = options.clock.now();
        let remaining = retention_hold::read(&options.data_dir, options.clock.wall());
        let broker_minutes = remaining.get(&Scope::Broker).filter(|ms| **ms > 0).map(|ms| ms / 60_000);
        if let Some(minutes) = broker_minutes {
            tracing::warn!(
                "this data directory was restored, so no records or committed offsets expire for {} h {} min, unless \
                 the disk is nearly full; to end the hold now, stop the broker and delete {}",
                minutes / 60,
                minutes % 60,
                options.data_dir.join(retention_hold::FILE_NAME).display()
            );
        }
        Self {
            next_save: (!remaining.is_empty()).then(|| now.plus_ms(SAVE_INTERVAL_MS)),
            ends: remaining.into_iter().map(|(scope, ms)| (scope, now.plus_ms(ms))).collect_map(),
            restored: broker_minutes.map(|_| Arc::clone(image)),
            data_dir: options.data_dir.clone(),
        }
    }

    /// The time until which no committed offsets expire.
    pub(crate) fn broker_end(&self) -> Option<TimestampMs> {
        self.ends.get(&Scope::Broker).copied()
    }

    /// Starts the holds that topic configs request, ends those whose time is up, and saves the remaining times.
    pub(super) fn update(&mut self, handle: &Handle) {
        let now = handle.now();
        let image = handle.image();
        let topics = image.topics.values().filter_map(|topic| self.hold_of(handle, topic));
        let broker = self.broker_end().map(|end| (Scope::Broker, end));
        // An ended hold is remembered for as long as its config would start it again.
        let is_requested = |scope: &Scope| matches!(scope, Scope::Topic(_, until) if *until > handle.expiry_time().0);
        let ends = topics.chain(broker).filter(|(scope, end)| *end > now || is_requested(scope)).collect_map();
        if self.restored.take_if(|_| !ends.contains_key(&Scope::Broker)).is_some() {
            tracing::info!("the hold after the restore has ended; records and committed offsets expire again");
        }
        if !ends.keys().eq(self.ends.keys()) {
            self.next_save = Some(now);
        }
        self.ends = ends;
        if self.next_save.is_some_and(|due| due <= now) && self.save(handle, now) {
            self.next_save = (!self.ends.is_empty()).then(|| now.plus_ms(SAVE_INTERVAL_MS));
        }
    }

    /// The hold that a topic's config requests, and its end. The config decides the length once, at the start.
    fn hold_of(&self, handle: &Handle, topic: &TopicImage) -> Option<(Scope, TimestampMs)> {
        let until: i64 = topic.configs.get(RETENTION_HOLD.name)?.trim().parse().ok()?;
        let scope = Scope::Topic(topic.id, until);
        let new_end = || handle.now().plus_ms(until.saturating_sub(handle.expiry_time().0));
        Some((scope, self.ends.get(&scope).copied().unwrap_or_else(new_end)))
    }

    /// Has the checkpointer write the file, so that no write outlives the lock on the data directory. Returns `false` if
    /// the checkpointer is busy.
    fn save(&self, handle: &Handle, now: TimestampMs) -> bool {
        let remaining = self.ends.iter().map(|(scope, end)| (*scope, end.0.saturating_sub(now.0))).collect_map();
        let (disk, data_dir) = (handle.shared.durability.disk(), self.data_dir.clone());
        // After an error, a restart only extends the holds.
        let write = Work::Task(Box::new(move |_| drop(retention_hold::write(&disk, &data_dir, &remaining))));
        let checkpointer = handle.shared.backups.as_ref().and_then(|backups| backups.checkpointer.upgrade());
        checkpointer.is_some_and(|checkpointer| checkpointer.try_send(write).is_ok())
    }

    /// The topic's `limits`, without those that a hold suspends. A hold of the whole broker does not suspend the limits
    /// that have been lowered since the startup, or those of new topics.
    pub(super) fn apply(&self, handle: &Handle, topic: &TopicImage, mut limits: Retention) -> Retention {
        if self.hold_of(handle, topic).is_some_and(|(_, end)| end > handle.now()) {
            return Retention::default();
        }
        if let Some(image) = &self.restored
            && let Some(restored) = image.topic_by_id(topic.id)
        {
            let held = limits_of(&TopicConfig::from_metadata(handle.config(), image, restored));
            limits.ms.take_if(|ms| held.ms.is_some_and(|held| *ms >= held));
            limits.bytes.take_if(|bytes| held.bytes.is_some_and(|held| *bytes >= held));
        }
        limits
    }
}
