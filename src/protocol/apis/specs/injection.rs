//! The ways to apply an injected error, and the classes of errors that several APIs report below the top level.
//!
//! An API's error response is what Kafka sends when a whole request fails. Kafka never reports partition, topic or
//! member errors that way, and clients that receive them at the wrong level stall or fail.

use streamkeeper_base::types::ErrorCode::{
    self, InvalidTopicException, LeaderNotAvailable, ListenerNotFound, ReplicaNotAvailable, TopicAuthorizationFailed,
    UnknownTopicId, UnknownTopicOrPartition,
};

use crate::Response;

/// How to apply an injected error to a request.
#[derive(Debug)]
#[doc(hidden)]
pub enum Injection {
    /// Send this response instead of handling the request.
    Respond(Response),
    /// Handle the request, then call this function to put the error into its response. Used for read-only requests,
    /// which can cover all items without listing them.
    Amend(fn(&mut Response, ErrorCode)),
    /// The error applies to nothing in the request. Handle the request normally and keep the error for a later one.
    Skip,
    /// The request's partitions are implied by its fetch or share session. Send this response, which makes the client
    /// open a new session and list the partitions, and keep the error for that request.
    RestartSession(Response),
}

impl Injection {
    pub(super) fn respond(response: impl Into<Response>) -> Self {
        Self::Respond(response.into())
    }
}

pub(super) fn is_topic_error(error: ErrorCode) -> bool {
    matches!(error, UnknownTopicOrPartition | UnknownTopicId | TopicAuthorizationFailed | InvalidTopicException)
}

pub(super) fn is_replica_error(error: ErrorCode) -> bool {
    matches!(error, LeaderNotAvailable | ReplicaNotAvailable | ListenerNotFound)
}
