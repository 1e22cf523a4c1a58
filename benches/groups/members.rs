//! Heartbeat workloads for one consumer group with ten members per partition, over eight connections.

use std::time::Instant;

use futures_util::future::join_all;
use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::ConsumerGroupHeartbeatRequest as Heartbeat;
use streamkeeper::protocol::messages::consumer_group_heartbeat_request::TopicPartitions;

use crate::kafka::{connect, create_topic};
use crate::{Measurements, RUN_TIME, per_connection};

const LEAVE_EPOCH: i32 = -1;

/// A connection, and the next heartbeat of each member that uses it.
pub struct Connection {
    client: Client,
    next_heartbeats: Vec<Heartbeat>,
}

impl Connection {
    async fn heartbeat(&mut self) {
        for next in &mut self.next_heartbeats {
            let response = self.client.call(next, 1).await.expect("a response");
            assert_eq!(response.error_code, 0);
            next.member_epoch = response.member_epoch;
            next.subscribed_topic_names = None;
            next.topic_partitions = response.assignment.map(|assignment| {
                let topics = assignment.topic_partitions.into_iter();
                topics
                    .map(|topic| message!(TopicPartitions { topic_id: topic.topic_id, partitions: topic.partitions }))
                    .collect()
            });
        }
    }
}

/// Sends one heartbeat for every member. Returns the elapsed time in seconds.
async fn heartbeat_all(connections: &mut [Connection]) -> f64 {
    let started = Instant::now();
    join_all(connections.iter_mut().map(Connection::heartbeat)).await;
    started.elapsed().as_secs_f64()
}

async fn heartbeat_rate(connections: &mut [Connection], members: i32) -> f64 {
    let mut heartbeats = 0;
    let mut seconds = 0.0;
    while seconds < RUN_TIME.as_secs_f64() {
        heartbeats += members;
        seconds += heartbeat_all(connections).await;
    }
    f64::from(heartbeats) / seconds
}

/// Joins `members` members to a new group. Returns their connections and the time the joins took, in seconds.
pub async fn join(broker: &str, name: &str, members: i32) -> (Vec<Connection>, f64) {
    create_topic(&mut connect(broker).await, name, (members / 10).max(1)).await;
    let join_request = |member| {
        message!(Heartbeat {
            group_id: name.into(),
            member_id: format!("member-{member}").as_str().into(),
            rebalance_timeout_ms: 300_000,
            subscribed_topic_names: Some(vec![name.into()]),
            topic_partitions: Some(Vec::new()),
        })
    };
    let mut connections = Vec::new();
    for members in per_connection(members) {
        let client = connect(broker).await;
        connections.push(Connection { client, next_heartbeats: members.map(join_request).collect() });
    }
    let seconds = heartbeat_all(&mut connections).await;
    (connections, seconds)
}

pub async fn join_heartbeat_and_leave(broker: &str, name: &str, members: i32) -> Measurements {
    let (mut connections, seconds) = join(broker, name, members).await;
    let joins = f64::from(members) / seconds;

    // Discard the first measurement, during which the group is still rebalancing.
    heartbeat_rate(&mut connections, members).await;
    let heartbeats = heartbeat_rate(&mut connections, members).await;

    for connection in &mut connections {
        for next in &mut connection.next_heartbeats {
            next.member_epoch = LEAVE_EPOCH;
        }
    }
    let leaves = f64::from(members) / heartbeat_all(&mut connections).await;
    vec![("joins per s", joins), ("heartbeats per s", heartbeats), ("leaves per s", leaves)]
}
