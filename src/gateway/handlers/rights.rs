//! What a client may do. The cluster is asked, on the client's own connection: one that has not logged in gets no answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::{STRANGE, Session, checked};
use crate::protocol::messages::describe_groups_response::DescribedGroup;
use crate::protocol::messages::metadata_request::MetadataRequestTopic;
use crate::protocol::messages::{DescribeGroupsRequest, MetadataRequest, MetadataResponse};
use crate::protocol::{ApiKey, StrBytes, message};
use crate::types::access::Operation;
use crate::types::{ErrorCode, TopicName};

/// How long the right to read a group is remembered. To ask again also keeps the broker from closing the connection as idle.
const REMEMBERED_FOR: Duration = Duration::from_secs(30);
/// For how many groups. A real client has one.
const REMEMBERED_MAX: usize = 16;
/// Version 6 of `DescribeGroups` tells no rights on a group that does not exist.
const DESCRIBE_GROUPS_VERSION: i16 = 5;
/// The first version of `Metadata` that tells rights.
const METADATA_VERSION: i16 = 8;

/// Whether a field of authorized operations has this one (KIP-430).
pub(super) fn allows(operations: i32, operation: Operation) -> bool {
    operations & (1 << operation.code()) != 0
}

impl Session<'_> {
    /// Fails also if the broker does not coordinate the group: its commits have to go where it does.
    pub(super) async fn check_may_read(&mut self, group: &str) -> Result<(), ErrorCode> {
        if self.readable.get(group).is_some_and(|told| told.elapsed() < REMEMBERED_FOR) {
            return Ok(());
        }
        self.check_may(Operation::Read, group).await?;
        if self.readable.len() >= REMEMBERED_MAX {
            self.readable.clear();
        }
        self.readable.insert(group.into(), Instant::now());
        Ok(())
    }

    pub(super) async fn check_may(&mut self, operation: Operation, group: &str) -> Result<(), ErrorCode> {
        let seen = self.see_groups(vec![group.into()]).await?.remove(group).ok_or(STRANGE)?;
        checked(seen.error_code)?;
        if allows(seen.authorized_operations, operation) { Ok(()) } else { Err(ErrorCode::GroupAuthorizationFailed) }
    }

    /// Groups as the cluster shows them to this client, with its rights.
    pub(super) async fn see_groups(
        &mut self,
        groups: Vec<StrBytes>,
    ) -> Result<BTreeMap<String, DescribedGroup>, ErrorCode> {
        let request = message!(DescribeGroupsRequest { groups: groups, include_authorized_operations: true });
        let answer =
            self.ask(&request, self.term.versions.at_most(ApiKey::DescribeGroups, DESCRIBE_GROUPS_VERSION)).await?;
        Ok(answer.groups.into_iter().map(|group| (group.group_id.to_string(), group)).collect())
    }

    pub(super) async fn check_may_see(&mut self, topics: &BTreeSet<TopicName>) -> Result<(), ErrorCode> {
        let refused = ErrorCode::TopicAuthorizationFailed;
        let seen = self.see_topics(topics, false).await?;
        if seen.topics.iter().any(|topic| topic.error_code == refused.code()) { Err(refused) } else { Ok(()) }
    }

    /// Topics as the cluster shows them to this client.
    pub(super) async fn see_topics(
        &mut self,
        topics: &BTreeSet<TopicName>,
        with_rights: bool,
    ) -> Result<MetadataResponse, ErrorCode> {
        let version = self.term.versions.at_most(ApiKey::Metadata, METADATA_VERSION);
        let topic = |name: &TopicName| message!(MetadataRequestTopic { name: Some(name.as_str().into()) });
        let request = message!(MetadataRequest {
            topics: Some(topics.iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            include_cluster_authorized_operations: with_rights && version == METADATA_VERSION,
            include_topic_authorized_operations: with_rights && version == METADATA_VERSION,
        });
        self.ask(&request, version).await
    }
}
