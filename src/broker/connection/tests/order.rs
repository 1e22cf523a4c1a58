//! Requests reach the runtime in arrival order, and responses keep that order regardless of which request finishes
//! first.

use streamkeeper_base::types::{Offset, TimestampMs};
use streamkeeper_cluster::partitions;
use streamkeeper_node::{ClusterInput, ClusterReply};
use streamkeeper_protocol::messages::{ProduceRequest, produce_request};

use super::*;
use crate::testing::batch;

#[tokio::test]
async fn responses_are_sent_in_request_order() {
    let mut fixture = Fixture::new();
    let (mut client, _) = fixture.connect();
    for epoch in 1..=3 {
        client.submit(heartbeat(epoch), 1).await.unwrap();
    }
    let mut submissions = Vec::new();
    for _ in 0..3 {
        submissions.extend(fixture.inbox.next().await);
    }
    let first = submissions.remove(0);
    let second = submissions.remove(0);
    let third = submissions.remove(0);
    reply_to_heartbeat(third);
    reply_to_heartbeat(second);
    settle().await;
    client.set_timeout(Duration::ZERO);
    assert!(client.read_frame().await.is_err(), "no response is sent before the first request completes");
    client.set_timeout(Duration::from_secs(30));
    reply_to_heartbeat(first);
    for epoch in 1..=3 {
        assert_eq!(epoch_of(&client.receive().await.unwrap()), epoch);
    }
}

fn produce(value: &str) -> ProduceRequest {
    use produce_request::{PartitionProduceData, TopicProduceData};
    let partition = message!(PartitionProduceData { records: Some(batch(&[value])) });
    let topic = message!(TopicProduceData { name: "orders".into(), partition_data: vec![partition] });
    message!(ProduceRequest { acks: -1, topic_data: vec![topic] })
}

/// A short description of an input.
fn describe(submission: &PendingInput) -> String {
    match submission.input() {
        Input::Coordinator(coordinator::Input::StreamsGroupHeartbeat(context)) => {
            format!("heartbeat {}", context.request.member_epoch)
        }
        Input::Extension(ClusterInput::Partitions(partitions::Input::Append(partitions::Append { batch, .. }))) => {
            format!("append of {} bytes", batch.len())
        }
        Input::Extension(ClusterInput::Trim { partition, .. }) => {
            format!("advance log start of {}", partition.partition)
        }
        Input::Metadata(metadata::Input::CreateTopics(_)) => "create".to_owned(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn pipelined_requests_reach_the_runtime_in_order_before_any_reply() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 2, &[]);
    let (mut client, _) = fixture.connect();
    let pipelined = [
        frame(produce("a"), 9),
        frame(heartbeat(1), 1),
        frame(produce("bb"), 9),
        frame(samples::request(ApiKey::DeleteRecords, 2), 2),
        frame(samples::request(ApiKey::CreateTopics, 7), 7),
        frame(produce("ccc"), 9),
    ];
    client.send_raw(&pipelined.concat()).await.unwrap();
    let mut inputs = Vec::new();
    while inputs.len() < 7 {
        inputs.extend(fixture.inbox.next().await.iter().map(describe));
    }
    let append = |value: &str| format!("append of {} bytes", batch(&[value]).len());
    let expected = [
        append("a"),
        "heartbeat 1".to_owned(),
        append("bb"),
        "advance log start of 0".to_owned(),
        "advance log start of 1".to_owned(),
        "create".to_owned(),
        append("ccc"),
    ];
    assert_eq!(inputs, expected);
}

/// Its list elements alone fill all turns.
fn expensive_heartbeat(epoch: i32) -> streamkeeper_protocol::messages::StreamsGroupHeartbeatRequest {
    let mut request = heartbeat(epoch);
    request.active_tasks.get_or_insert_default().resize_with(1, Default::default);
    request.active_tasks.as_mut().unwrap()[0].partitions = vec![0; 1_100];
    request
}

#[tokio::test]
async fn expensive_requests_are_queued_one_at_a_time_and_connections_take_turns() {
    let mut fixture = Fixture::new();
    let expensive = |epoch| frame(expensive_heartbeat(epoch), 1);
    let bursts = [
        [expensive(1), expensive(2), expensive(3), frame(heartbeat(4), 1)].concat(),
        expensive(10),
        frame(heartbeat(20), 1),
    ];
    let mut clients = Vec::new();
    for burst in bursts {
        let (mut client, _) = fixture.connect();
        client.send_raw(&burst).await.unwrap();
        clients.push(client);
        settle().await;
    }
    for expected in ["heartbeat 1, heartbeat 20", "heartbeat 2", "heartbeat 10", "heartbeat 3, heartbeat 4"] {
        let queued = fixture.inbox.drain();
        assert_eq!(queued.iter().map(describe).collect::<Vec<_>>().join(", "), expected);
        queued.into_iter().for_each(reply_to_heartbeat);
        settle().await;
    }
}

#[tokio::test]
async fn expensive_request_overtakes_the_many_connections_of_another_client() {
    let mut fixture = Fixture::new();
    let mut clients: Vec<_> = (0..6).map(|_| fixture.connect().0).collect();
    for (client, epoch) in clients.iter_mut().zip(1..) {
        let request = expensive_heartbeat(epoch);
        client.set_client_id(Some(if epoch == 6 { "healthy" } else { "busy" }));
        client.submit(request, 1).await.unwrap();
        settle().await;
    }
    for epoch in [1, 2, 6, 3, 4, 5] {
        assert_eq!(describe(&fixture.inbox.next().await[0]), format!("heartbeat {epoch}"));
    }
}

#[tokio::test]
async fn connections_with_slow_requests_take_turns_and_others_overtake_them() {
    let mut fixture = Fixture::new();
    let mut clients: Vec<_> = (0..13).map(|_| fixture.connect().0).collect();
    let mut counts = Vec::new();
    for _ in 0..3 {
        for (client, epoch) in clients.iter_mut().zip(1..) {
            client.send_raw(&frame(heartbeat(epoch), 1)).await.unwrap();
            settle().await;
        }
        let queued = fixture.inbox.drain();
        counts.push(queued.len());
        let (fast, slow) = queued.split_last().unwrap();
        assert_eq!(describe(fast), "heartbeat 13");
        for input in slow {
            input.record_time(Duration::from_millis(1));
        }
        fast.record_time(Duration::from_micros(10));
        queued.into_iter().for_each(reply_to_heartbeat);
        settle().await;
    }
    assert_eq!((counts, fixture.inbox.drain().len()), (vec![13, 13, 3], 2));
}

#[tokio::test]
async fn order_is_kept_while_the_runtime_queue_is_full() {
    let mut fixture = Fixture::with(Setup { queued_max: 1, ..Setup::default() });
    let (mut client, _) = fixture.connect();
    let frames: Vec<_> = (1..=20).map(|epoch| frame(heartbeat(epoch), 1)).collect();
    client.send_raw(&frames.concat()).await.unwrap();
    settle().await;
    for epoch in 1..=20 {
        let submission = fixture.inbox.next().await.remove(0);
        assert_eq!(describe(&submission), format!("heartbeat {epoch}"));
        reply_to_heartbeat(submission);
        settle().await;
    }
    for _ in 1..=20 {
        client.read_frame().await.unwrap();
    }
}

#[tokio::test]
async fn produce_with_acks_0_gets_no_response_and_keeps_its_order() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let (mut client, _) = fixture.connect();
    let mut request = produce("a");
    request.acks = 0;
    client.send_without_response(request, 9).await.unwrap();
    client.submit(heartbeat(5), 1).await.unwrap();
    let append = fixture.inbox.next().await.remove(0);
    reply_to_heartbeat(fixture.inbox.next().await.remove(0));
    let appended = partitions::Reply::Appended {
        base_offset: Offset(0),
        log_append_time: TimestampMs(-1),
        log_start_offset: Offset(0),
    };
    append.reply(Ok(Reply::Extension(ClusterReply::Partitions(appended))));
    assert_eq!(epoch_of(&client.receive().await.unwrap()), 5);
}

#[tokio::test]
async fn rejected_produce_with_acks_0_closes_the_connection() {
    let fixture = Fixture::new();
    let (mut client, task) = fixture.connect();
    let mut request = produce("a");
    request.acks = 0;
    client.send_without_response(request, 9).await.unwrap();
    assert!(is_closed(&mut client).await, "there is no such topic");
    assert!(matches!(task.await.unwrap(), CloseReason::Rejected(_)));
}

#[tokio::test]
async fn produce_with_acks_0_closes_the_connection_if_the_runtime_is_unavailable() {
    let mut fixture = Fixture::new();
    fixture.topic("orders", 1, &[]);
    let Fixture { shared, inbox, stop, .. } = fixture;
    drop(inbox);
    let (client_end, server_end) = tokio::io::duplex(4096);
    let task =
        tokio::spawn(Connection::new(server_end, shared, crate::testing::endpoint(), "/127.0.0.1".into(), stop).run());
    let mut client = Client::over(client_end);
    let mut request = produce("a");
    request.acks = 0;
    client.send_without_response(request, 9).await.unwrap();
    assert!(is_closed(&mut client).await);
    assert!(matches!(task.await.unwrap(), CloseReason::Rejected(_)));
}

#[tokio::test]
async fn requests_before_a_malformed_one_get_their_responses() {
    let mut fixture = Fixture::new();
    let (mut client, task) = fixture.connect();
    let malformed = [0, 0, 0, 10, 0x7f, 0xff, 0, 0, 0, 0, 0, 9, 0xff, 0xff];
    client.send_raw(&[frame(heartbeat(1), 1), malformed.to_vec(), frame(heartbeat(2), 1)].concat()).await.unwrap();
    let submission = fixture.inbox.next().await.remove(0);
    settle().await;
    assert!(!task.is_finished());
    reply_to_heartbeat(submission);
    client.read_frame().await.unwrap();
    assert!(is_closed(&mut client).await);
    assert!(fixture.inbox.drain().is_empty(), "requests after a malformed one are not processed");
}
