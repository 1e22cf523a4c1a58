//! Submits an offset commit, and tells an administrator's reset from a commit of a consumer that uses `assign()`.
//!
//! Both send the same request, without a member id. Only the rest of the client's traffic shows which it is.

use streamkeeper_base::types::TopicPartition;
use streamkeeper_protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use streamkeeper_protocol::{ApiKey, topic_id};
use streamkeeper_runtime::work::Work;
use streamkeeper_runtime::{Input, Slot};
use streamkeeper_state::{RequestContext, coordinator};

use crate::server::context::Context;

/// A longer series of commits without a lookup in between comes from an application. It must not flood the history.
const SERIES_MAX: u8 = 20;

/// What a connection's earlier requests say about its commits.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::server) struct CommitHabits {
    /// Most consumers commit on a connection of its own, which carries no Metadata or `FindCoordinator` request.
    has_looked_up: bool,
    has_fetched: bool,
    /// The tools describe all groups first, and then reset them in one series.
    has_described_group: bool,
    commits_since_lookup: u8,
}

impl CommitHabits {
    pub(in crate::server) const fn add(&mut self, api: ApiKey) {
        match api {
            ApiKey::OffsetCommit => self.commits_since_lookup = self.commits_since_lookup.saturating_add(1),
            ApiKey::Fetch => self.has_fetched = true,
            ApiKey::Metadata | ApiKey::FindCoordinator => (self.has_looked_up, self.commits_since_lookup) = (true, 0),
            ApiKey::DescribeGroups | ApiKey::ConsumerGroupDescribe | ApiKey::StreamsGroupDescribe => {
                self.has_described_group = true;
            }
            _ => {}
        }
    }
}

pub(in crate::server) fn submit(
    context: &Context,
    request: OffsetCommitRequest,
    slot: Slot,
) -> Work<OffsetCommitResponse> {
    let CommitHabits { has_described_group, commits_since_lookup, .. } = context.commit_habits;
    let may_reset_offsets = request.member_id.is_empty()
        && (has_described_group || commits_since_lookup <= SERIES_MAX)
        && !is_from_consumer(context, &request);
    let wrap = |to| RequestContext { may_reset_offsets, ..context.wrap(to, request) };
    Work::Submitted(slot.submit(|to| Input::Coordinator(coordinator::Input::OffsetCommit(wrap(to)))))
}

/// Whether the client fetches what it commits. That alone is no proof, because an administrator can share a default
/// client id and a host with a consumer. The commit must also have a consumer's connection or a record's leader epoch.
fn is_from_consumer(context: &Context, request: &OffsetCommitRequest) -> bool {
    let Some((topic, committed)) = request.topics.first().and_then(|topic| Some((topic, topic.partitions.first()?)))
    else {
        return false;
    };
    let CommitHabits { has_looked_up, has_fetched, .. } = context.commit_habits;
    if has_looked_up && !has_fetched && committed.committed_leader_epoch < 0 {
        return false;
    }
    let topic_id = context.handle().image().topic(&topic.name).map_or(topic_id(topic.topic_id), |topic| topic.id);
    let fetches = context.shared.registry.fetches.of(TopicPartition { topic_id, partition: committed.partition_index });
    fetches.iter().any(|(client, _)| client.id == context.client_id && client.host == context.client_host)
}
