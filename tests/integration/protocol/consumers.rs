//! Consumer groups (KIP-848), in both versions of `ConsumerGroupHeartbeat`.

use streamkeeper::client::Client;
use streamkeeper::protocol::messages::ConsumerGroupHeartbeatRequest;
use streamkeeper::protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use streamkeeper::protocol::{ApiKey, message, wire_uuid};
use streamkeeper::types::TopicId;

use super::broker::{Broker, versions};

struct Member {
    client: Client,
    version: i16,
    topic: TopicId,
    request: ConsumerGroupHeartbeatRequest,
}

impl Member {
    async fn new(broker: &Broker, version: i16, (group, member): (&str, &str), (name, topic): (&str, TopicId)) -> Self {
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: member.into(),
            rebalance_timeout_ms: 30_000,
            subscribed_topic_names: Some(vec![name.into()]),
            topic_partitions: Some(Vec::new()),
        });
        Self { client: broker.connect().await, version, topic, request }
    }

    /// Returns the member epoch and, if the response has an assignment, its number of partitions.
    async fn heartbeat(&mut self) -> (i32, Option<usize>) {
        let response = self.client.call(&self.request, self.version).await.expect("the server responds");
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        // Later heartbeats carry only the field that changes: the owned partitions.
        self.request.member_epoch = response.member_epoch;
        self.request.rebalance_timeout_ms = -1;
        self.request.subscribed_topic_names = None;
        self.request.topic_partitions = None;
        let topics = response.assignment.map(|assignment| assignment.topic_partitions);
        let partitions = topics.map(|topics| topics.into_iter().flat_map(|topic| topic.partitions).collect::<Vec<_>>());
        let count = partitions.as_ref().map(Vec::len);
        self.request.topic_partitions = partitions.map(|partitions| {
            vec![message!(TopicPartitions { topic_id: wire_uuid(self.topic), partitions: partitions })]
        });
        (response.member_epoch, count)
    }

    async fn leave(mut self) {
        self.request.member_epoch = -1;
        assert_eq!(self.heartbeat().await, (-1, None));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn second_consumer_gets_partitions_after_the_first_revokes_them() {
    let broker = Broker::start().await;
    for version in versions(ApiKey::ConsumerGroupHeartbeat) {
        let topic = broker.name(&format!("invoices-{version}"));
        let group = broker.name(&format!("billing-{version}"));
        let id = broker.topic(&topic, 4).await;
        broker.await_group(&group).await;
        let mut first = Member::new(&broker, version, (&group, "first"), (&topic, id)).await;
        let mut second = Member::new(&broker, version, (&group, "second"), (&topic, id)).await;

        assert_eq!(first.heartbeat().await, (2, Some(4)));
        assert_eq!(second.heartbeat().await, (3, Some(0)), "the first member still owns all partitions");
        assert_eq!(first.heartbeat().await, (2, Some(2)), "the first member must revoke two");
        assert_eq!(second.heartbeat().await, (3, None), "the revocation is not acknowledged yet");
        assert_eq!(first.heartbeat().await, (3, None), "the first member acknowledges the revocation");
        assert_eq!(second.heartbeat().await, (3, Some(2)));
        second.leave().await;
        assert_eq!(first.heartbeat().await, (4, Some(4)));
        first.leave().await;
    }
}
