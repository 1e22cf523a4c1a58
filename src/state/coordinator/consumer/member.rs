//! A member's request in protocol-independent form, and how it updates the member's metadata (Kafka's
//! `ConsumerGroupMember.Builder`).

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use streamkeeper_base::types::{Authorizer, GroupId, TopicName};
use streamkeeper_protocol::member_epoch::JOIN_EPOCH;
use streamkeeper_protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper_protocol::topic_id;

use super::Partitions;
use super::records::{ClassicMemberMetadata, ConsumerGroupMemberMetadataValue};
use crate::coordinator::members::lookup::Sender;
use crate::coordinator::members::validation::NO_REBALANCE_TIMEOUT;
use crate::{Connection, RequestContext};

/// The contents of a `ConsumerGroupHeartbeat` or a classic `JoinGroup` request. An optional field is `None` if the
/// request omits it, and the stored value then stays unchanged. The exceptions are `classic`, which always replaces the
/// stored value, and the `rack_id` of a join.
#[derive(Clone, Debug)]
pub(in crate::coordinator) struct MemberRequest {
    pub(in crate::coordinator) member_id: String,
    /// Whether the request had no member id, so that the coordinator generates one.
    pub(in crate::coordinator) is_id_generated: bool,
    /// 0 for a join.
    pub(in crate::coordinator) member_epoch: i32,
    pub(in crate::coordinator) instance_id: Option<String>,
    pub(in crate::coordinator) rack_id: Option<String>,
    pub(in crate::coordinator) client_id: Arc<str>,
    pub(in crate::coordinator) client_host: Arc<str>,
    pub(in crate::coordinator) authorizer: Authorizer,
    pub(in crate::coordinator) connection: Option<Connection>,
    pub(in crate::coordinator) rebalance_timeout_ms: Option<i32>,
    pub(in crate::coordinator) topic_names: Option<BTreeSet<TopicName>>,
    /// The subscription regex. An empty string removes it.
    pub(in crate::coordinator) regex: Option<String>,
    pub(in crate::coordinator) server_assignor: Option<String>,
    /// The partitions that the member reports as owned.
    pub(in crate::coordinator) owned: Option<Partitions>,
    /// Set only for a member that uses the classic protocol.
    pub(in crate::coordinator) classic: Option<ClassicMemberMetadata>,
}

impl MemberRequest {
    pub(super) fn from_heartbeat(context: &RequestContext<ConsumerGroupHeartbeatRequest>) -> Self {
        let request = &context.request;
        let names = request.subscribed_topic_names.as_ref();
        let owned = request.topic_partitions.as_ref().map(|topics| {
            let mut owned = Partitions::default();
            for topic in topics {
                owned.insert_all(&topic_id(topic.topic_id), topic.partitions.iter().copied());
            }
            owned
        });
        let rebalance_timeout_ms = match request.rebalance_timeout_ms {
            NO_REBALANCE_TIMEOUT => None,
            timeout_ms => Some(timeout_ms),
        };
        Self {
            member_id: request.member_id.to_string(),
            is_id_generated: request.member_id.is_empty(),
            member_epoch: request.member_epoch,
            instance_id: request.instance_id.as_deref().map(str::to_owned),
            rack_id: request.rack_id.as_deref().map(str::to_owned),
            client_id: Arc::clone(&context.client_id),
            client_host: Arc::clone(&context.client_host),
            authorizer: context.authorizer.clone(),
            connection: context.connection,
            rebalance_timeout_ms,
            topic_names: names.map(|names| names.iter().map(|name| TopicName::from(&**name)).collect()),
            regex: request.subscribed_topic_regex.as_deref().map(str::to_owned),
            server_assignor: request.server_assignor.as_deref().map(str::to_owned),
            owned,
            classic: None,
        }
    }

    pub(super) fn sender<'a>(&'a self, group_id: &'a GroupId) -> Sender<'a> {
        Sender {
            group_id,
            member_id: &self.member_id,
            instance_id: self.instance_id.as_deref(),
            epoch: self.member_epoch,
        }
    }

    /// Whether this is a full request, which has the rebalance timeout, the subscription and the owned partitions. A
    /// client sends one when it is unsure whether its earlier requests arrived.
    pub(super) fn is_full(&self) -> bool {
        let has_subscription = self.topic_names.is_some() || self.regex.is_some();
        self.rebalance_timeout_ms.is_some() && has_subscription && self.owned.is_some()
    }
}

impl Default for ConsumerGroupMemberMetadataValue {
    fn default() -> Self {
        Self {
            instance_id: None,
            rack_id: None,
            client_id: String::new(),
            client_host: String::new(),
            subscribed_topic_names: Arc::default(),
            subscribed_topic_regex: None,
            rebalance_timeout_ms: NO_REBALANCE_TIMEOUT,
            server_assignor: None,
            classic_member_metadata: None,
        }
    }
}

/// Applies a request to the member's metadata. Returns `None` if nothing changes.
pub(super) fn updated_metadata(
    stored: &ConsumerGroupMemberMetadataValue,
    request: &MemberRequest,
) -> Option<ConsumerGroupMemberMetadataValue> {
    let mut next = Cow::Borrowed(stored);
    if request.instance_id.is_some() && request.instance_id.as_deref() != stored.instance_id.as_deref() {
        next.to_mut().instance_id = request.instance_id.as_deref().map(Into::into);
    }
    if (request.member_epoch == JOIN_EPOCH || request.rack_id.is_some()) && request.rack_id != stored.rack_id {
        next.to_mut().rack_id.clone_from(&request.rack_id);
    }
    if *request.client_id != *stored.client_id {
        next.to_mut().client_id = request.client_id.to_string();
    }
    if *request.client_host != *stored.client_host {
        next.to_mut().client_host = request.client_host.to_string();
    }
    if let Some(timeout_ms) = request.rebalance_timeout_ms
        && timeout_ms != stored.rebalance_timeout_ms
    {
        next.to_mut().rebalance_timeout_ms = timeout_ms;
    }
    if let Some(names) = &request.topic_names
        && *names != *stored.subscribed_topic_names
    {
        next.to_mut().subscribed_topic_names = Arc::new(names.clone());
    }
    if let Some(pattern) = request.regex.as_ref() {
        let pattern = if pattern.is_empty() { None } else { Some(pattern) };
        if pattern != stored.subscribed_topic_regex.as_ref() {
            next.to_mut().subscribed_topic_regex = pattern.cloned();
        }
    }
    if request.server_assignor.is_some() && request.server_assignor != stored.server_assignor {
        next.to_mut().server_assignor.clone_from(&request.server_assignor);
    }
    if request.classic != stored.classic_member_metadata {
        next.to_mut().classic_member_metadata.clone_from(&request.classic);
    }
    match next {
        Cow::Borrowed(_) => None,
        Cow::Owned(next) => Some(next),
    }
}

/// Whether the member's subscribed topic names or subscription regex changed.
pub(super) fn changes_subscription(
    before: &ConsumerGroupMemberMetadataValue,
    after: &ConsumerGroupMemberMetadataValue,
) -> bool {
    before.subscribed_topic_names != after.subscribed_topic_names
        || before.subscribed_topic_regex != after.subscribed_topic_regex
}
