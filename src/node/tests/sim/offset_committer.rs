//! A model client of a group without members, like an admin tool. It commits offsets, fetches them, and occasionally
//! deletes the group.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use streamkeeper_protocol::messages::{DeleteGroupsRequest, OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{ReplyTo, coordinator};

use super::actor::{Actor, NEVER, RETRY_MS, SimContext, SimRequest, context, response};
use super::offset_oracle::OffsetOracle;
use crate::{Input, Reply};

/// The number of partitions in each commit.
const PARTITIONS: i32 = 2;

/// The request to send next, or in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    OffsetCommit(i64),
    OffsetFetch,
    DeleteGroup,
}

pub(super) struct OffsetCommitter {
    group: String,
    offsets: OffsetOracle,
    last_number: i64,
    step: Option<Step>,
    next_at: i64,
    pause_ms: i64,
    successes_after_faults: u32,
}

impl OffsetCommitter {
    pub(super) fn new(name: u64, ctx: &mut SimContext) -> Self {
        Self {
            group: format!("tool-{name}"),
            offsets: OffsetOracle::default(),
            last_number: 0,
            step: None,
            next_at: ctx.now,
            pause_ms: ctx.random_between(0, 300),
            successes_after_faults: 0,
        }
    }
}

impl Actor for OffsetCommitter {
    fn next_at(&self) -> i64 {
        self.next_at
    }

    fn act(&mut self, ctx: &mut SimContext) -> Option<SimRequest> {
        let retry_at = ctx.retry_at_if_topic_missing();
        self.next_at = retry_at.unwrap_or(NEVER);
        if retry_at.is_some() {
            return None;
        }
        let step = self.step.unwrap_or_else(|| match ctx.rng.below(12) {
            0 => Step::DeleteGroup,
            1..=4 => Step::OffsetFetch,
            _ => {
                self.last_number += 1;
                Step::OffsetCommit(self.last_number)
            }
        });
        self.step = Some(step);
        let group = self.group.clone();
        Some(match step {
            Step::OffsetCommit(number) => {
                self.offsets.on_commit_sent(number);
                SimRequest::new(move |to| commit(to, &group, number, 0..PARTITIONS)).idempotent()
            }
            Step::OffsetFetch => SimRequest::new(move |to| fetch(to, &group, PARTITIONS)),
            Step::DeleteGroup => {
                self.offsets.on_delete_sent();
                SimRequest::new(move |to| {
                    let request = message!(DeleteGroupsRequest { groups_names: vec![group.as_str().into()] });
                    Input::Coordinator(coordinator::Input::DeleteGroups(context(to, 2, request)))
                })
            }
        })
    }

    fn on_reply(&mut self, reply: Option<Reply>, ctx: &mut SimContext) {
        self.next_at = ctx.now + RETRY_MS;
        let Some(reply) = reply else { return };
        match (self.step.take(), response(reply)) {
            (Some(Step::OffsetCommit(number)), Response::OffsetCommit(response)) => {
                let errors = response.topics.iter().flat_map(|topic| &topic.partitions).map(|entry| entry.error_code);
                assert_eq!(errors.collect::<Vec<_>>(), [0, 0]);
                self.offsets.on_commit_ack(number);
            }
            (Some(Step::OffsetFetch), Response::OffsetFetch(response)) => {
                let partitions = response.groups[0].topics.iter().flat_map(|topic| &topic.partitions);
                let offsets: Vec<_> = partitions.map(|entry| entry.committed_offset).collect();
                assert!(offsets.iter().all(|entry| *entry == offsets[0]), "a commit was not atomic: {offsets:?}");
                self.offsets.check_fetched(offsets[0]);
                self.successes_after_faults += u32::from(ctx.faults_stopped);
            }
            (Some(Step::DeleteGroup), Response::DeleteGroups(response)) => {
                let expected = [ErrorCode::None.code(), ErrorCode::GroupIdNotFound.code()];
                assert!(expected.contains(&response.results[0].error_code), "{response:?}");
                self.offsets.on_delete_ack();
            }
            (step, response) => panic!("{step:?}: {response:?}"),
        }
        self.next_at = if self.is_finished() { NEVER } else { ctx.now + self.pause_ms };
    }

    fn is_finished(&self) -> bool {
        self.successes_after_faults >= 2
    }
}

/// Builds a commit of offset `number` for each of `partitions`.
pub(super) fn commit(to: ReplyTo, group: &str, number: i64, partitions: std::ops::Range<i32>) -> Input {
    let partitions = partitions.map(|partition| {
        message!(OffsetCommitRequestPartition { partition_index: partition, committed_offset: number })
    });
    let topic = message!(OffsetCommitRequestTopic { name: "events".into(), partitions: partitions.collect() });
    let request = message!(OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
    });
    Input::Coordinator(coordinator::Input::OffsetCommit(context(to, 9, request)))
}

/// Builds an `OffsetFetch` for partitions `0..partitions`.
pub(super) fn fetch(to: ReplyTo, group: &str, partitions: i32) -> Input {
    let topic =
        message!(OffsetFetchRequestTopics { name: "events".into(), partition_indexes: (0..partitions).collect() });
    let group =
        message!(OffsetFetchRequestGroup { group_id: group.into(), member_epoch: -1, topics: Some(vec![topic]) });
    let request = message!(OffsetFetchRequest { groups: vec![group] });
    Input::Coordinator(coordinator::Input::OffsetFetch(context(to, 9, request)))
}
