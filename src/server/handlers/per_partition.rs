//! A helper for requests that submit one input per partition to the partition state machine.

use crate::protocol::{Response, StrBytes};
use crate::runtime::{Call, Pending, Slot, Unavailable};
use crate::server::work::{Outcome, Work};
use crate::state::ReplyTo;
use crate::types::ErrorCode;

/// A value for each partition, grouped by topic.
type ByTopic<T> = Vec<(StrBytes, Vec<(i32, T)>)>;

/// The inputs to submit, and the errors of the partitions that were rejected before submission.
pub(super) struct PartitionInputs<F> {
    topics: ByTopic<Option<ErrorCode>>,
    inputs: Vec<F>,
}

/// The result of each partition.
pub(super) type PartitionResults<R> = ByTopic<Result<R, ErrorCode>>;

impl<R: Send + 'static, F: FnOnce(ReplyTo) -> Call<Result<R, ErrorCode>>> PartitionInputs<F> {
    pub(super) fn new() -> Self {
        Self { topics: Vec::new(), inputs: Vec::new() }
    }

    /// Adds a topic with its partitions.
    pub(super) fn add_topic(&mut self, name: StrBytes, partitions: impl Iterator<Item = (i32, Result<F, ErrorCode>)>) {
        let partitions = partitions.map(|(index, input)| match input {
            Ok(input) => {
                self.inputs.push(input);
                (index, None)
            }
            Err(error) => (index, Some(error)),
        });
        let partitions = partitions.collect();
        self.topics.push((name, partitions));
    }

    /// Submits all inputs in order, and builds the response once all have replies.
    pub(super) fn submit<T: Into<Response> + 'static>(
        self,
        slot: Slot,
        build_response: impl FnOnce(PartitionResults<R>) -> T + Send + 'static,
    ) -> Work<T> {
        let topics = self.topics;
        let pending = if self.inputs.is_empty() { Vec::new() } else { slot.call_all(self.inputs) };
        Work::running(async move {
            let mut outcomes = Pending::all(pending).await.into_iter();
            let by_topic = topics.into_iter().map(|(name, partitions)| {
                let partitions = partitions.into_iter().map(|(index, rejection)| match rejection {
                    Some(error) => (index, Err(error)),
                    None => (index, partition_result(outcomes.next())),
                });
                (name, partitions.collect())
            });
            let results = by_topic.collect();
            Outcome::Response(build_response(results))
        })
    }
}

fn partition_result<R>(outcome: Option<Result<Result<R, ErrorCode>, Unavailable>>) -> Result<R, ErrorCode> {
    let outcome = outcome.expect("every submitted partition has an outcome");
    outcome.map_err(|unavailable| unavailable.error_code(true))?
}
