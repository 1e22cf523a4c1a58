//! Retention holds, which keep data for a while although it may have expired. They count running time.
//!
//! The clock holds the time that the broker has not seen pass, and `restore --topic` requests a hold with a topic config.
//! This module carries both from one run to the next.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use streamkeeper_base::config::RETENTION_HOLD;
use streamkeeper_base::types::{CollectMap, MetadataImage, TimestampMs, TopicId, TopicImage};
use streamkeeper_platform::clock::Clock;
use streamkeeper_storage::store::SideFile;
use streamkeeper_storage::store::retention_hold::{self, StoredHolds};

use crate::{Extension, Handle, Options, history};

/// After a crash, the time since the last save counts as downtime.
const SAVE_INTERVAL_MS: i64 = 60_000;

/// A topic, while its config `retention.hold.until` has this value.
type HeldTopic = (TopicId, i64);

pub struct Holds {
    /// When each topic's hold ends, by the monotonic clock.
    ends: BTreeMap<HeldTopic, TimestampMs>,
    /// The topics at startup, while the hold of a restore lasts.
    restored: Option<Arc<MetadataImage>>,
    clock: Clock,
    data_dir: PathBuf,
}

impl Holds {
    pub(crate) fn load(options: &Options, image: &Arc<MetadataImage>) -> Self {
        let (clock, data_dir) = (options.clock.clone(), options.data_dir.clone());
        let StoredHolds { seen, skips, topics } = retention_hold::read(&data_dir, clock.wall());
        let restore_minutes = skips.iter().find(|(skip, ms)| skip.is_restore() && *ms > 0).map(|(_, ms)| ms / 60_000);
        if let Some(minutes) = restore_minutes {
            tracing::warn!(
                "this data directory was restored, so its data does not expire for {} h {} min, unless the disk is \
                 nearly full; to end the hold now, stop the broker and delete {}",
                minutes / 60,
                minutes % 60,
                SideFile::RETENTION_HOLD.path(&data_dir).display()
            );
        }
        clock.resume(seen.or_else(|| history::last_start_or_stop(&data_dir)), &skips);
        let now = clock.now();
        Self {
            ends: topics.into_iter().map(|(topic, ms)| (topic, now.plus_ms(ms))).collect_map(),
            restored: restore_minutes.map(|_| Arc::clone(image)),
            clock,
            data_dir,
        }
    }

    /// Starts the holds that topic configs request, ends those whose time is up, and saves the remaining times.
    pub(crate) fn update<X: Extension>(&mut self, handle: &Handle<X>) {
        let now = handle.now();
        let image = handle.image();
        let holds = image.topics.values().filter_map(|topic| self.hold_of(topic));
        // An ended hold is remembered for as long as its config would start it again.
        self.ends = holds.filter(|((_, until), end)| *end > now || self.requested_ms(*until) > 0).collect_map();
        if self.restored.take_if(|_| !handle.expiry_time().is_restored()).is_some() {
            tracing::info!("the hold after the restore has ended; records and committed offsets expire again");
        }
        self.save(handle);
    }

    /// The hold that a topic's config requests, and its end. The config decides the length once, at the start.
    fn hold_of(&self, topic: &TopicImage) -> Option<(HeldTopic, TimestampMs)> {
        let until: i64 = topic.configs.get(RETENTION_HOLD.name)?.trim().parse().ok()?;
        let new_end = || self.clock.now().plus_ms(self.requested_ms(until));
        Some(((topic.id, until), self.ends.get(&(topic.id, until)).copied().unwrap_or_else(new_end)))
    }

    fn requested_ms(&self, until: i64) -> i64 {
        self.clock.expiry_time().without_restore().age_ms(TimestampMs(until)).saturating_neg()
    }

    pub(crate) fn to_stored(&self) -> StoredHolds {
        let (seen, skips) = self.clock.held_skips();
        let now = self.clock.now();
        let topics = self.ends.iter().map(|(topic, end)| (*topic, end.0.saturating_sub(now.0))).collect_map();
        StoredHolds { seen: Some(seen), skips, topics }
    }

    /// Has the checkpointer write the file, so that no write outlives the lock on the data directory.
    fn save<X: Extension>(&self, handle: &Handle<X>) {
        let (disk, data_dir, holds) = (handle.shared.durability.disk(), self.data_dir.clone(), self.to_stored());
        // After an error, or if the checkpointer is busy, a restart only extends the holds.
        handle.try_run_on_checkpointer(Box::new(move |_| drop(retention_hold::write(&disk, &data_dir, &holds))));
    }

    /// Whether the topic's config requests a hold that has not ended.
    pub fn is_held(&self, topic: &TopicImage) -> bool {
        self.hold_of(topic).is_some_and(|(_, end)| end > self.clock.now())
    }

    /// The topics at startup, while the hold of a restore lasts.
    pub fn restored(&self) -> Option<&MetadataImage> {
        self.restored.as_deref().filter(|_| self.clock.expiry_time().is_restored())
    }
}

/// Keeps the stored holds up to date while the runtime runs. Whether data is held never waits for an update.
pub(crate) async fn run<X: Extension>(handle: Handle<X>, holds: Arc<Mutex<Holds>>) {
    loop {
        handle.sleep_until(handle.now().plus_ms(SAVE_INTERVAL_MS)).await;
        holds.lock().update(&handle);
    }
}
