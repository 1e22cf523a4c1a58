//! The condition of a wait, and the result of checking it.

use serde::Serialize;

use super::goals::GroupWait;

/// The condition to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WaitCondition {
    /// The group meets the condition `wait`. With a `topic`, it needs to catch up only on that.
    Group { group: String, wait: GroupWait, topic: Option<String> },
    /// The topic has at least `count` records that a `read_committed` consumer can read.
    Records { topic: String, count: u64 },
}

/// The state that satisfied a wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub(crate) enum WaitOutcome {
    /// The group's state, as in `ListGroups`, and its member count.
    Group {
        group: String,
        state: String,
        members: usize,
        /// If the group does not exist, the most similar group id.
        #[serde(skip_serializing_if = "Option::is_none")]
        nearest: Option<String>,
    },
    /// The number of records counted. For a large topic this may be less than the total.
    Records { topic: String, records: u64 },
}

/// The result of checking the condition once.
pub(super) enum CheckResult {
    Met(WaitOutcome),
    /// The condition is not met, for this reason.
    NotMet(String),
}
