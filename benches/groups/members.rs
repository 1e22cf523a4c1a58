//! One consumer group with as many partitions as a tenth of its members, over eight connections.

use std::time::Instant;

use futures_util::future::join_all;
use streamkeeper::client::Client;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::ConsumerGroupHeartbeatRequest as Heartbeat;
use streamkeeper::protocol::messages::consumer_group_heartbeat_request::TopicPartitions;

use crate::kafka::{connect, create_topic};
use crate::{Figures, SPAN, shares_of};

const LEAVING: i32 = -1;

/// A connection, and the next heartbeat of each member that uses it.
pub struct Line(Client, Vec<Heartbeat>);

impl Line {
    async fn beat(&mut self) {
        for next in &mut self.1 {
            let answer = self.0.ask(next, 1).await.expect("an answer");
            assert_eq!(answer.error_code, 0);
            (next.member_epoch, next.subscribed_topic_names) = (answer.member_epoch, None);
            next.topic_partitions = answer.assignment.map(|assignment| {
                let topics = assignment.topic_partitions.into_iter();
                topics
                    .map(|of| message!(TopicPartitions { topic_id: of.topic_id, partitions: of.partitions }))
                    .collect()
            });
        }
    }
}

/// A heartbeat of every member. Returns the seconds that they took.
async fn beat(lines: &mut [Line]) -> f64 {
    let began = Instant::now();
    join_all(lines.iter_mut().map(Line::beat)).await;
    began.elapsed().as_secs_f64()
}

async fn beats_per_second(lines: &mut [Line], members: i32) -> f64 {
    let (mut beats, mut seconds) = (0, 0.0);
    while seconds < SPAN.as_secs_f64() {
        (beats, seconds) = (beats + members, seconds + beat(lines).await);
    }
    f64::from(beats) / seconds
}

/// The members, and the seconds that their joins took.
pub async fn join(broker: &str, name: &str, members: i32) -> (Vec<Line>, f64) {
    create_topic(&mut connect(broker).await, name, (members / 10).max(1)).await;
    let joining = |member| {
        message!(Heartbeat {
            group_id: name.into(),
            member_id: format!("member-{member}").as_str().into(),
            rebalance_timeout_ms: 300_000,
            subscribed_topic_names: Some(vec![name.into()]),
            topic_partitions: Some(Vec::new()),
        })
    };
    let mut lines = Vec::new();
    for members in shares_of(members) {
        lines.push(Line(connect(broker).await, members.map(joining).collect()));
    }
    let seconds = beat(&mut lines).await;
    (lines, seconds)
}

pub async fn join_beat_and_leave(broker: &str, name: &str, members: i32) -> Figures {
    let (mut lines, seconds) = join(broker, name, members).await;
    let joins = f64::from(members) / seconds;
    // The group settles during the first span.
    beats_per_second(&mut lines, members).await;
    let beats = beats_per_second(&mut lines, members).await;
    lines.iter_mut().flat_map(|line| &mut line.1).for_each(|next| next.member_epoch = LEAVING);
    let leaves = f64::from(members) / beat(&mut lines).await;
    vec![("joins per s", joins), ("heartbeats per s", beats), ("leaves per s", leaves)]
}
