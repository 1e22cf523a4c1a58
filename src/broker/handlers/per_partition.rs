//! A helper for requests that submit one input per partition to the partition state machine.

use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_node::{Call, Pending, Slot, Unavailable};
use streamkeeper_protocol::{Response, StrBytes};
use streamkeeper_state::ReplyTo;

/// A value for each partition, grouped by topic.
type ByTopic<T> = Vec<(StrBytes, Vec<(i32, T)>)>;

/// The inputs to submit, and the errors of the partitions that were rejected before submission.
pub(super) struct PartitionInputs<I> {
    /// A partition without an error has an entry in `inputs`, in the same order.
    topics: ByTopic<Option<ErrorCode>>,
    inputs: Vec<I>,
}

/// The result of each partition.
pub(super) type PartitionResults<R> = ByTopic<Result<R, ErrorCode>>;

impl<I> PartitionInputs<I> {
    pub(super) fn new() -> Self {
        Self { topics: Vec::new(), inputs: Vec::new() }
    }

    /// Adds a topic with its partitions.
    pub(super) fn add_topic(&mut self, name: StrBytes, partitions: impl Iterator<Item = (i32, Result<I, ErrorCode>)>) {
        let mut rejections = Vec::with_capacity(partitions.size_hint().0);
        for (index, input) in partitions {
            match input {
                Ok(input) => {
                    self.inputs.push(input);
                    rejections.push((index, None));
                }
                Err(error) => rejections.push((index, Some(error))),
            }
        }
        self.topics.push((name, rejections));
    }

    /// Submits a `call` for each input, in order, and builds the response once all have replies.
    pub(super) fn submit<R: Send + 'static, T: Into<Response> + 'static>(
        self,
        slot: Slot,
        call: impl Fn(ReplyTo, I) -> Call<Result<R, ErrorCode>> + Copy,
        build_response: impl FnOnce(PartitionResults<R>) -> T + Send + 'static,
    ) -> Work<T> {
        let topics = self.topics;
        let calls = self.inputs.into_iter().map(|input| move |to| call(to, input));
        let pending = if calls.len() == 0 { Vec::new() } else { slot.call_all(calls) };
        Work::running(async move {
            let mut outcomes = Pending::all(pending).await.into_iter();
            let mut by_topic = Vec::with_capacity(topics.len());
            for (name, partitions) in topics {
                let mut results = Vec::with_capacity(partitions.len());
                for (index, rejection) in partitions {
                    match rejection {
                        Some(error) => results.push((index, Err(error))),
                        None => results.push((index, partition_result(outcomes.next()))),
                    }
                }
                by_topic.push((name, results));
            }
            Outcome::Response(build_response(by_topic))
        })
    }
}

fn partition_result<R>(outcome: Option<Result<Result<R, ErrorCode>, Unavailable>>) -> Result<R, ErrorCode> {
    match outcome.expect("every submitted partition has an outcome") {
        Ok(reply) => reply,
        Err(unavailable) => Err(unavailable.partition_error_code()),
    }
}
