//! Answers to what is not authorized.

use crate::protocol::errors::error_response;
use crate::protocol::{Request, Response, StrBytes};
use crate::types::ErrorCode;

/// The error for all of a request. It has words where tools print them in place of their own.
pub(super) fn of(request: &Request, version: i16, error: ErrorCode) -> Response {
    let mut response = error_response(request, version, error);
    let text = text(error);
    macro_rules! say {
        ($($whole:ident),+; $($api:ident.$parts:ident),+) => {
            match &mut response {
                $(Response::$whole(response) => response.error_message = text,)+
                $(Response::$api(response) => {
                    response.$parts.iter_mut().for_each(|part| part.error_message.clone_from(&text));
                })+
                _ => {}
            }
        };
    }
    say!(
        DescribeAcls, DescribeClientQuotas, DescribeUserScramCredentials, UpdateFeatures, AlterPartitionReassignments,
        ListPartitionReassignments;
        CreateTopics.topics, CreatePartitions.results, DescribeConfigs.results, AlterConfigs.responses,
        IncrementalAlterConfigs.responses, CreateAcls.results, DeleteAcls.filter_results, AlterClientQuotas.entries,
        AlterUserScramCredentials.results
    );
    response
}

pub(super) fn text(error: ErrorCode) -> Option<StrBytes> {
    match error {
        ErrorCode::TopicAuthorizationFailed => Some("Topic authorization failed.".into()),
        ErrorCode::GroupAuthorizationFailed => Some("Group authorization failed.".into()),
        ErrorCode::ClusterAuthorizationFailed => Some("Cluster authorization failed.".into()),
        _ => None,
    }
}
