//! Looks up the client's own permissions (KIP-430), so that a command can fail before it changes anything.
//!
//! A broker that does not report permissions is assumed to allow everything. The operation itself then decides.

use std::collections::BTreeSet;

use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper_protocol::messages::{DescribeClusterRequest, MetadataRequest};

use super::{AclOperation, Admin};

impl Admin {
    /// Returns the topics on which the client lacks the permission for an operation.
    #[doc(hidden)]
    pub async fn forbidden_topics(&mut self, names: &BTreeSet<&str>, operation: AclOperation) -> Vec<String> {
        let topic = |name: &&str| message!(MetadataRequestTopic { name: Some((*name).into()) });
        let request = message!(MetadataRequest {
            topics: Some(names.iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
        });
        let Ok(response) = self.send_to_any(&request).await else { return Vec::new() };
        let topics = response.topics;
        let forbidden = topics.into_iter().filter(|topic| lacks(topic.topic_authorized_operations, operation));
        forbidden.filter_map(|topic| topic.name.as_ref().map(ToString::to_string)).collect()
    }

    /// Whether the client lacks the permission for an operation on the cluster.
    #[doc(hidden)]
    pub async fn is_forbidden_on_cluster(&mut self, operation: AclOperation) -> bool {
        let request = message!(DescribeClusterRequest { include_cluster_authorized_operations: true });
        let Ok(response) = self.send_to_any(&request).await else { return false };
        lacks(response.cluster_authorized_operations, operation)
    }
}

fn lacks(authorized_operations: i32, operation: AclOperation) -> bool {
    AclOperation::read(authorized_operations).is_some_and(|allowed| !allowed.contains(&operation))
}
