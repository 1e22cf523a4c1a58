//! What the coordinator can read of the partition logs, which it does not hold.

use std::ops::Range;

use streamkeeper_base::types::TopicPartition;
use streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest;

use super::TopicOffsets;
use crate::Env;
use crate::coordinator::{Coordinator, Soft};

/// Returns the range of a partition's records, and its log end offset.
type OffsetsOf<'a> = &'a dyn Fn(&Env, TopicPartition) -> (Range<i64>, i64);

/// The coordinator's [view](crate::StateMachine::View) of the logs.
#[derive(Clone, Copy)]
pub enum Logs<'a> {
    Local(OffsetsOf<'a>),
    /// The logs are in another cluster, from which the sender of the input has read these offsets.
    Remote(&'a TopicOffsets),
}

impl Logs<'_> {
    /// Notes the ends of the member's changelogs, and returns the offsets by which the request's topology is judged.
    pub(super) fn read(
        self,
        coordinator: &Coordinator,
        soft: &mut Soft,
        env: &Env,
        request: &StreamsGroupHeartbeatRequest,
    ) -> TopicOffsets {
        match self {
            Self::Local(offsets_of) => {
                coordinator.read_changelog_ends(soft, env, request, |partition| offsets_of(env, partition));
                coordinator.read_topic_offsets(env, request, |partition| {
                    let (records, log_end) = offsets_of(env, partition);
                    records.start..log_end
                })
            }
            Self::Remote(offsets) => offsets.clone(),
        }
    }
}
