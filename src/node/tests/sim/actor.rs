//! The interface and helpers shared by all model clients.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use streamkeeper_base::types::{MetadataImage, Rng, TimestampMs, TopicPartition};
use streamkeeper_batch::{BatchBuilder, BatchHeader, BatchMeta, NewRecord};
use streamkeeper_cluster::partitions;
use streamkeeper_protocol::Response;
use streamkeeper_state::ReplyTo;

use super::application::Application;
use super::coverage::Coverage;
use super::oracle::{Oracle, RecordTag};
use super::traffic::Process;
pub(super) use crate::testing::context;
use crate::{ClusterReply, Input, Reply};

/// The clients' retry back-off.
pub(super) const RETRY_MS: i64 = 100;
/// The wake-up time of a client that has nothing scheduled.
pub(super) const NEVER: i64 = i64::MAX;

/// A client's request. `make_input` is called once per delivery, because the network may duplicate the request.
#[derive(Clone)]
pub(super) struct SimRequest {
    pub(super) make_input: Rc<dyn Fn(ReplyTo) -> Input>,
    pub(super) duplication: Duplication,
    /// The member whose session this request renews.
    pub(super) member_id: Option<Rc<str>>,
    /// How long the broker may park the request while it waits for other members.
    pub(super) parked_ms_max: i64,
}

/// Whether the network delivers a request twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duplication {
    Never,
    /// The request is idempotent, so the network may duplicate it.
    Maybe,
    Always,
}

impl SimRequest {
    pub(super) fn new(make: impl Fn(ReplyTo) -> Input + 'static) -> Self {
        Self { make_input: Rc::new(make), duplication: Duplication::Never, member_id: None, parked_ms_max: 0 }
    }

    pub(super) fn keeps_alive(self, member_id: &Rc<str>) -> Self {
        Self { member_id: Some(Rc::clone(member_id)), ..self }
    }

    pub(super) fn idempotent(self) -> Self {
        Self { duplication: Duplication::Maybe, ..self }
    }
}

/// The simulation state that clients can access.
pub(super) struct SimContext {
    pub(super) now: i64,
    pub(super) rng: Rng,
    /// The broker's most recently published metadata.
    pub(super) image: Arc<MetadataImage>,
    /// The number of requests that wait for the broker's sequencer.
    pub(super) queued_count: usize,
    pub(super) oracle: Oracle,
    pub(super) coverage: Coverage,
    /// The session timeout of classic members. It is also that of the others, unless they have the default.
    pub(super) session_timeout_ms: i64,
    /// The members' configured time limit for a revocation.
    pub(super) rebalance_timeout_ms: i32,
    /// The percentage of revocations that are slow.
    pub(super) slow_revocation_percent: u64,
    /// Groups whose internal topics no longer match their source topics' partition counts. The admin client must delete
    /// those internal topics.
    pub(super) groups_to_reset: BTreeSet<String>,
    /// The Streams applications, by group id.
    pub(super) applications: BTreeMap<String, Application>,
    /// Whether fault injection has ended. Clients then complete a few more operations and finish.
    pub(super) faults_stopped: bool,
    /// Whether the clients have finished since then, which ends the bad neighbor too.
    pub(super) have_clients_finished: bool,
}

impl SimContext {
    pub(super) fn random_between(&mut self, min: i64, max: i64) -> i64 {
        min + i64::try_from(self.rng.below(u64::try_from(max - min + 1).unwrap())).unwrap()
    }

    pub(super) fn is_one_in(&mut self, times: u64) -> bool {
        self.rng.below(times) == 0
    }

    pub(super) fn chance_percent(&mut self, percent: u64) -> bool {
        self.rng.below(100) < percent
    }

    /// Returns the time to retry at if the topic `events` does not exist yet, and otherwise `None`.
    pub(super) fn retry_at_if_topic_missing(&self) -> Option<i64> {
        if self.image.topic("events").is_some() {
            return None;
        }
        Some(self.now + RETRY_MS)
    }

    /// Picks a random partition of `topic`, if it exists.
    pub(super) fn partition(&mut self, topic: &str) -> Option<TopicPartition> {
        let image = Arc::clone(&self.image);
        let topic = image.topic(topic)?;
        let partition = i32::try_from(self.rng.below(u64::from(topic.partition_count.unsigned_abs()))).unwrap();
        Some(TopicPartition { topic_id: topic.id, partition })
    }
}

/// A model client. It has at most one request in flight.
pub(super) trait Actor {
    /// The time of the client's next action. While the client waits for a reply, only actions that send no request are
    /// scheduled.
    fn next_at(&self) -> i64;

    /// Performs the action that is due, and returns the request to send, if any.
    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest>;

    /// Handles the reply to the client's request. `None` means a timeout or an unavailable broker.
    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext);

    /// Replaces the client with a new process on a new connection. The old process's requests may still arrive. Returns
    /// `false` if the client cannot be replaced now.
    fn restart(&mut self, _ctx: &mut SimContext) -> bool {
        false
    }

    /// The running process, if the client is a member of a group.
    fn process(&self) -> Option<Process> {
        None
    }

    /// Kills that process. Its successor starts at `restart_at`, or else when the faults stop.
    fn kill(&mut self, _restart_at: Option<i64>) {}

    /// Called when fault injection ends. A client that is down must come back soon.
    fn on_faults_stopped(&mut self, _ctx: &mut SimContext) {}

    /// Whether the client has finished its work since the faults stopped.
    fn is_finished(&self) -> bool;
}

pub(super) fn response(reply: Reply) -> Response {
    let Reply::Response(response) = reply else { panic!("{reply:?}") };
    response
}

/// Builds a batch with one record per tag.
pub(super) fn batch(now: i64, builder: BatchBuilder, tags: &[RecordTag]) -> (BatchMeta, BytesMut) {
    let mut builder = builder;
    for tag in tags {
        let value = tag.to_bytes();
        let record = NewRecord { timestamp: TimestampMs(now), value: Some(&value), ..NewRecord::default() };
        builder.push(&record).unwrap();
    }
    let batch = builder.build().unwrap();
    (BatchMeta::from(&BatchHeader::parse(&batch).unwrap()), batch)
}

/// The base offset of an appended batch, or the error.
pub(super) fn appended(reply: Reply) -> Result<streamkeeper_base::types::Offset, streamkeeper_base::types::ErrorCode> {
    match reply {
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Appended { base_offset, .. })) => Ok(base_offset),
        Reply::Extension(ClusterReply::Partitions(partitions::Reply::Rejected { error, .. })) => Err(error),
        reply => panic!("{reply:?}"),
    }
}
