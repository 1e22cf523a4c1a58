//! The consumer group protocol (KIP-848) for the test's group members.

use streamkeeper_base::types::TopicId;
use streamkeeper_client::records::Subscription;
use streamkeeper_protocol::messages::consumer_group_describe_response::DescribedGroup;
use streamkeeper_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
};
use streamkeeper_protocol::{message, topic_id};

use super::ORDERS;
use super::members::{GroupProtocol, HeartbeatResult, Member};

/// Consumers of one topic.
#[derive(Default)]
pub(super) struct Consumers {
    /// Learned from the first non-empty assignment.
    topic_id: Option<TopicId>,
}

impl GroupProtocol for Consumers {
    type Heartbeat = ConsumerGroupHeartbeatRequest;
    type Describe = ConsumerGroupDescribeRequest;
    type Described = DescribedGroup;
    const GROUP_TYPE: &'static str = "consumer group";
    const HEARTBEAT_VERSION: i16 = 1;

    fn heartbeat(&self, group: &str, id: &str, member: &Member) -> ConsumerGroupHeartbeatRequest {
        let topic_id = self.topic_id.filter(|_| !member.partitions.is_empty());
        let owned = topic_id.map(|topic_id| (topic_id, member.partitions.clone()));
        let subscription = Subscription::Topics(vec![ORDERS.to_owned()]);
        let mut request = subscription.heartbeat(group, id, member.epoch, owned.into_iter());
        request.instance_id = member.instance_id.as_deref().map(Into::into);
        request
    }

    fn read_heartbeat(&mut self, response: ConsumerGroupHeartbeatResponse) -> HeartbeatResult {
        let assigned = response.assignment.map(|assignment| assignment.topic_partitions);
        if let Some(topic) = assigned.as_ref().and_then(|assigned| assigned.first()) {
            self.topic_id = Some(topic_id(topic.topic_id));
        }
        HeartbeatResult {
            error_code: response.error_code,
            epoch: response.member_epoch,
            partitions: assigned.map(|topics| topics.into_iter().flat_map(|topic| topic.partitions).collect()),
        }
    }

    fn describe(&self, group: &str) -> ConsumerGroupDescribeRequest {
        message!(ConsumerGroupDescribeRequest { group_ids: vec![group.into()] })
    }

    fn described(response: ConsumerGroupDescribeResponse) -> Vec<DescribedGroup> {
        response.groups
    }

    fn state(described: &DescribedGroup) -> (i16, &str) {
        (described.error_code, &described.group_state)
    }
}
