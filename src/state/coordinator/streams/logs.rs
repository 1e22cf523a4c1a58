//! What the coordinator can read of the partition logs, which it does not hold.

use std::ops::Range;

use streamkeeper_base::types::TopicPartition;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::TopicOffsets;
use crate::Env;
use crate::coordinator::{Coordinator, Soft};

/// The logs of this node.
pub trait LocalLogs {
    /// The range of a partition's records, and its log end offset.
    fn offsets(&self, env: &Env, partition: TopicPartition) -> (Range<i64>, i64);

    /// The highest offset that a copy of the partition can have. One from the leader epoch `since` ends at any later rollback.
    fn end_of_copies(&self, env: &Env, partition: TopicPartition, since: Option<i32>) -> i64;
}

/// The coordinator's [view](crate::StateMachine::View) of the logs.
#[derive(Clone, Copy)]
pub enum Logs<'a> {
    Local(&'a dyn LocalLogs),
    /// The logs are in another cluster, from which the sender of the input has read these offsets.
    Remote(&'a TopicOffsets),
}

impl<'a> Logs<'a> {
    /// Notes the ends of the member's changelogs, and returns the offsets by which the request's topology is judged.
    pub(super) fn read(
        self,
        coordinator: &Coordinator,
        soft: &mut Soft,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
    ) -> TopicOffsets {
        match self {
            Self::Local(logs) => {
                coordinator.read_changelog_ends(soft, env, request, |partition| logs.offsets(env, partition));
                coordinator.read_topic_offsets(env, request, |partition| {
                    let (records, log_end) = logs.offsets(env, partition);
                    records.start..log_end
                })
            }
            Self::Remote(offsets) => offsets.clone(),
        }
    }

    pub(super) fn local(self) -> Option<&'a dyn LocalLogs> {
        if let Self::Local(logs) = self { Some(logs) } else { None }
    }
}
