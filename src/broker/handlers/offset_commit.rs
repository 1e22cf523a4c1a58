//! Submits an offset commit, and tells an administrator's reset from a commit of a consumer that uses `assign()`.
//!
//! Both send the same request, without a member id. Only the rest of the client's traffic shows which it is.

use std::time::Duration;

use streamkeeper_base::types::{LEADER_EPOCH_MIN, Offset, TopicId, TopicPartition};
use streamkeeper_node::work::Work;
use streamkeeper_node::{Input, Slot};
use streamkeeper_protocol::messages::{
    OffsetCommitRequest, OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use streamkeeper_protocol::{ApiKey, topic_id};
use streamkeeper_state::{RequestContext, coordinator};
use tokio::time::Instant;

use crate::context::Context;

/// A longer series of commits comes from an application, and must not flood the history. A lookup ends it, and so
/// does a pause on a connection that carries lookups.
const SERIES_MAX: u8 = 100;
const SERIES_PAUSE: Duration = Duration::from_secs(1);

/// What a connection's requests say about its commits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CommitHabits {
    has_looked_up: bool,
    /// The tools describe all groups first, and then reset them in one series.
    has_described_group: bool,
    is_first_commit: bool,
    last_commit_at: Option<Instant>,
    series_length: u8,
}

impl CommitHabits {
    pub(crate) fn add(&mut self, api: ApiKey, now: Instant) {
        match api {
            ApiKey::OffsetCommit => {
                let previous = self.last_commit_at.replace(now);
                self.is_first_commit = previous.is_none();
                let continues = previous.is_some_and(|at| !self.has_looked_up || now < at + SERIES_PAUSE);
                self.series_length = if continues { self.series_length.saturating_add(1) } else { 1 };
            }
            ApiKey::Metadata | ApiKey::FindCoordinator => (self.has_looked_up, self.series_length) = (true, 0),
            ApiKey::DescribeGroups | ApiKey::ConsumerGroupDescribe | ApiKey::StreamsGroupDescribe => {
                self.has_described_group = true;
            }
            _ => {}
        }
    }
}

pub(crate) fn submit(context: &Context, mut request: OffsetCommitRequest, slot: Slot) -> Work<OffsetCommitResponse> {
    let CommitHabits { has_described_group, series_length, .. } = context.commit_habits;
    let may_reset_offsets = request.member_id.is_empty()
        && (has_described_group || series_length <= SERIES_MAX)
        && !is_from_consumer(context, &request);
    for topic in &mut request.topics {
        for partition in &mut topic.partitions {
            let position = (partition.partition_index, partition.committed_offset);
            check_epoch(
                context,
                (&topic.name, topic_id(topic.topic_id)),
                position,
                &mut partition.committed_leader_epoch,
            );
        }
    }
    let wrap = |to| RequestContext { may_reset_offsets, ..context.wrap(to, request) };
    Work::Submitted(slot.submit(|to| Input::Coordinator(coordinator::Input::OffsetCommit(wrap(to)))))
}

pub(crate) fn submit_transactional(
    context: &Context,
    mut request: TxnOffsetCommitRequest,
    slot: Slot,
) -> Work<TxnOffsetCommitResponse> {
    for topic in &mut request.topics {
        for partition in &mut topic.partitions {
            let position = (partition.partition_index, partition.committed_offset);
            check_epoch(
                context,
                (&topic.name, topic_id(topic.topic_id)),
                position,
                &mut partition.committed_leader_epoch,
            );
        }
    }
    Work::Submitted(slot.submit(|to| Input::TxnOffsetCommit(context.wrap(to, request))))
}

/// Makes a leader epoch unknown if the log contradicts it. The next consumer would take it for a truncation and go back.
/// Sarama, for example, commits each new offset with the epoch that it found in the group.
///
/// An offset beyond the log's end keeps its epoch, because it shows a real truncation.
fn check_epoch(context: &Context, (name, id): (&str, TopicId), (partition, offset): (i32, i64), epoch: &mut i32) {
    let logs = context.handle().logs();
    if *epoch < LEADER_EPOCH_MIN || *epoch == logs.leader_epoch() {
        return;
    }
    let topic_id = context.handle().image().topic(name).map_or(id, |topic| topic.id);
    let Some(log) = logs.get(TopicPartition { topic_id, partition }) else { return };
    let is_contradicted = |end: Offset| end.0 < offset && offset <= log.bounds().high_watermark.0;
    if *epoch > logs.leader_epoch() || log.end_of_leader_epoch(*epoch).is_some_and(is_contradicted) {
        *epoch = -1;
    }
}

/// Each of three signs can also fit an administrator, who may share a default client id and a host with a consumer, or
/// use a consumer to set offsets. A commit therefore needs two of them.
fn is_from_consumer(context: &Context, request: &OffsetCommitRequest) -> bool {
    let Some((topic, committed)) = request.topics.first().and_then(|topic| Some((topic, topic.partitions.first()?)))
    else {
        return false;
    };
    let habits = context.commit_habits;
    // A consumer commits on the connection of its fetches, or on one that carries no lookups.
    let has_consumers_connection = context.used_for.has_fetched || !habits.has_looked_up;
    // A consumer takes the epoch from the last record that it has read.
    let has_epoch = committed.committed_leader_epoch >= 0;
    let fetches_partition = || {
        let topic_id = context.handle().image().topic(&topic.name).map_or(topic_id(topic.topic_id), |topic| topic.id);
        let partition = TopicPartition { topic_id, partition: committed.partition_index };
        let fetches = context.shared.registry.fetches.of(partition);
        fetches.iter().any(|(client, _)| client.id == context.client_id && client.host == context.client_host)
    };
    match (has_consumers_connection, has_epoch) {
        (true, true) => true,
        // A script that assigns a partition to set its offset also fetches it, but commits only once.
        (true, false) => !habits.is_first_commit && fetches_partition(),
        (false, true) => fetches_partition(),
        (false, false) => false,
    }
}
