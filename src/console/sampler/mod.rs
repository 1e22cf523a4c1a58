//! Periodic samples of all groups and topics, with a few minutes of history. They feed the lag metrics, the web UI and
//! `top`.
//!
//! A single task takes the samples, however many readers there are. A scrape therefore never waits for the runtime,
//! even if the disk hangs.

mod ages;
mod exposition;
mod history;
mod sample;
mod starts;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

pub(super) use history::{LagRise, STEP, SampleHistory};
use parking_lot::{Mutex, MutexGuard};
pub(super) use sample::{GroupSample, Sample, TopicSample};
use streamkeeper_base::types::{GroupId, TopicName};
use streamkeeper_broker::{ConnectionRegistry, Running, ServerState};
use streamkeeper_node::Handle;
use streamkeeper_platform::budget::in_place;
use streamkeeper_state::coordinator::stats::GroupStats;
use tokio::sync::watch;
use tokio::time::Instant;

/// Minimum time between two samples.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause between two samples, per unit of the sample's weight. It is about 300 times the cost of sampling one unit,
/// so sampling uses the same share of CPU at any scale.
const PAUSE_PER_WEIGHT: Duration = Duration::from_micros(25);
/// Maximum number of recently viewed groups whose per-partition lag is kept even beyond `metrics.max.series`.
const RECENTLY_VIEWED_MAX: usize = 16;

/// Takes and holds the samples of the current runtime.
#[derive(Default)]
pub(super) struct Sampler {
    latest: watch::Sender<Option<Arc<Sample>>>,
    history: Mutex<SampleHistory>,
    /// Set in a gateway, which knows no records, and only the bounds of the groups' input topics.
    pub(super) is_without_logs: bool,
    recently_viewed: Mutex<VecDeque<GroupId>>,
}

impl Sampler {
    /// Creates the sampler of a gateway, which samples only groups and their lag.
    pub(super) fn for_gateway() -> Self {
        Self { is_without_logs: true, ..Self::default() }
    }

    /// Samples the current runtime until the server shuts down. The history is cleared whenever the runtime is
    /// replaced.
    pub(super) async fn run(&self, mut state: watch::Receiver<ServerState>, connections: &ConnectionRegistry) {
        loop {
            let running = state.borrow_and_update().running().cloned();
            tokio::select! {
                biased;
                changed = state.changed() => if changed.is_err() { return },
                () = self.sample_loop(running, connections) => {}
            }
            self.latest.send_replace(None);
            *self.history() = SampleHistory::default();
        }
    }

    /// Returns the newest sample, if any.
    pub(super) fn latest(&self) -> Option<Arc<Sample>> {
        self.latest.borrow().clone()
    }

    /// Returns the newest sample, waiting for the first one if necessary.
    pub(super) async fn sample(&self) -> Option<Arc<Sample>> {
        let mut receiver = self.latest.subscribe();
        let latest = receiver.wait_for(Option::is_some).await.ok()?;
        latest.clone()
    }

    /// Computes a group's current lag. Its age, and where the group starts without a commit, come from the newest sample.
    pub(super) fn current(
        &self,
        stats: GroupStats,
        topics: &BTreeMap<TopicName, TopicSample>,
        handle: &Handle,
    ) -> GroupSample {
        let sample = self.latest();
        let sampled = sample.as_ref().and_then(|sample| sample.group(&stats.id));
        let known_starts = sampled.map(|sampled| sampled.starts.clone()).unwrap_or_default();
        let mut group = GroupSample::of(stats, known_starts, topics, handle, handle.now());
        group.lag_ms = sampled.and_then(|sampled| if group.lag() == Some(0) { Some(0) } else { sampled.lag_ms });
        group
    }

    /// Locks and returns the recent history.
    pub(super) fn history(&self) -> MutexGuard<'_, SampleHistory> {
        self.history.lock()
    }

    /// Marks a group as recently viewed.
    pub(super) fn mark_viewed(&self, group: &GroupId) {
        let mut recently_viewed = self.recently_viewed.lock();
        recently_viewed.retain(|other| other != group);
        recently_viewed.push_front(group.clone());
        recently_viewed.truncate(RECENTLY_VIEWED_MAX);
    }

    /// Samples one runtime periodically. Never returns.
    async fn sample_loop(&self, running: Option<Running>, connections: &ConnectionRegistry) {
        let Some(running) = running else { return std::future::pending().await };
        let started = Instant::now();
        let mut ages = ages::Ages::default();
        let mut kept_starts = starts::KeptStarts::load(&running.handle).await;
        loop {
            let recently_viewed = Vec::from(self.recently_viewed.lock().clone());
            let mut pause = PAUSE_MIN;
            let image = running.handle.image();
            // If sampling fails, the previous sample remains and its reported age grows.
            let result = Sample::take(
                &running.handle,
                &image,
                self.latest().as_deref(),
                &recently_viewed,
                connections,
                (&mut ages, &kept_starts),
            )
            .await;
            if let Ok(sample) = result {
                // Before the sample is published, so that a restart cannot lose a lag that has been shown.
                kept_starts.update(&running.handle, &sample).await;
                let weight = u32::try_from(sample.weight).unwrap_or(u32::MAX);
                pause = pause.max(PAUSE_PER_WEIGHT.saturating_mul(weight));
                in_place(sample.is_large(), || {
                    self.history().record(started.elapsed(), &sample, &running.metrics);
                    self.latest.send_replace(Some(Arc::new(sample)));
                });
            }
            tokio::time::sleep(pause).await;
        }
    }
}
