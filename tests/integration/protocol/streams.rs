//! Streams groups (KIP-1071), in both versions of `StreamsGroupHeartbeat`.

use expect_test::expect;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{KeyValue, TopicInfo};
use streamkeeper::protocol::messages::streams_group_heartbeat_response::TaskIds;
use streamkeeper::protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use streamkeeper::protocol::{ApiKey, message};

use super::broker::{Broker, versions};
use super::topics::partition_count;
use crate::support::kafka::{Member, call};

/// The member epoch and the number of active tasks, which is `None` if the assignment is unchanged.
fn epoch_and_task_count(response: &StreamsGroupHeartbeatResponse) -> (i32, Option<usize>) {
    assert_eq!(response.error_code, 0, "{:?}", response.error_message);
    let count = |tasks: &Vec<_>| tasks.iter().map(|task: &TaskIds| task.partitions.len()).sum();
    (response.member_epoch, response.active_tasks.as_ref().map(count))
}

#[tokio::test(flavor = "multi_thread")]
async fn second_member_gets_tasks_after_the_first_revokes_them() {
    let broker = Broker::start().await;
    for version in versions(ApiKey::StreamsGroupHeartbeat) {
        let topic = broker.name(&format!("orders-{version}"));
        let group = broker.name(&format!("counting-{version}"));
        broker.topic(&topic, 4).await;
        broker.await_group(&group).await;
        let join = |member| Member::new(broker.bootstrap(), version, Member::join_request(&group, member, &topic));
        let mut first = join("first").await;
        let mut second = join("second").await;

        assert_eq!(epoch_and_task_count(&first.heartbeat().await), (2, Some(4)));
        assert_eq!(
            epoch_and_task_count(&second.heartbeat().await),
            (3, Some(0)),
            "the first member still owns all tasks"
        );
        assert_eq!(epoch_and_task_count(&first.heartbeat().await), (2, Some(2)), "the first member must revoke two");
        assert_eq!(
            epoch_and_task_count(&second.heartbeat().await),
            (3, None),
            "the revocation is not acknowledged yet"
        );
        assert_eq!(
            epoch_and_task_count(&first.heartbeat().await),
            (3, None),
            "the first member acknowledges the revocation"
        );
        assert_eq!(epoch_and_task_count(&second.heartbeat().await), (3, Some(2)));
        second.leave().await;
        assert_eq!(epoch_and_task_count(&first.heartbeat().await), (4, Some(4)));
        first.leave().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn internal_topics_are_created_as_the_topology_specifies() {
    let broker = Broker::start().await;
    let orders = broker.name("orders");
    let group = broker.name("joining");
    let repartition = format!("{group}-by-key-repartition");
    let changelog = format!("{group}-store-changelog");
    broker.topic(&orders, 3).await;
    broker.await_group(&group).await;
    let compact = message!(KeyValue { key: "cleanup.policy".into(), value: "compact".into() });
    let mut join = Member::join_request(&group, "m1", &orders);
    let topology = join.topology.as_mut().expect("a topology");
    let mut counting = topology.subtopologies[0].clone();
    topology.subtopologies[0].repartition_sink_topics = vec![repartition.as_str().into()];
    counting.subtopology_id = "1".into();
    counting.source_topics.clear();
    counting.repartition_source_topics = vec![message!(TopicInfo { name: repartition.as_str().into() })];
    counting.state_changelog_topics =
        vec![message!(TopicInfo { name: changelog.as_str().into(), topic_configs: vec![compact] })];
    topology.subtopologies.push(counting);

    let mut member = Member::new(broker.bootstrap(), 1, join).await;
    let mut response = member.heartbeat().await;
    while response.active_tasks.as_ref().is_none_or(Vec::is_empty) {
        assert_eq!(response.error_code, 0, "{:?}", response.error_message);
        broker.settle().await;
        response = member.heartbeat().await;
    }
    assert_eq!(epoch_and_task_count(&response).1, Some(6), "three tasks per subtopology");
    let mut client = broker.connect().await;
    assert_eq!(partition_count(&mut client, &repartition).await, 3);
    assert_eq!(partition_count(&mut client, &changelog).await, 3);
    assert_eq!(super::topics::config_of(&mut client, &changelog, "cleanup.policy").await, "compact");
    member.leave().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_heartbeat_has_an_error_message() {
    type Change = fn(&mut StreamsGroupHeartbeatRequest);
    let changes: [(&str, Change); 8] = [
        ("unknown member", |request| request.member_id = "m2".into()),
        ("future epoch", |request| request.member_epoch = 9),
        ("unknown group", |request| request.group_id = format!("no-{}", &*request.group_id).into()),
        ("no group", |request| request.group_id = "".into()),
        ("no member", |request| request.member_id = "".into()),
        ("a join without a topology", |request| request.member_epoch = 0),
        ("invalid epoch", |request| request.member_epoch = -3),
        ("only active tasks", |request| request.active_tasks = Some(Vec::new())),
    ];
    let broker = Broker::start().await;
    let orders = broker.name("orders");
    let group = broker.name("counting");
    broker.topic(&orders, 1).await;
    broker.await_group(&group).await;
    let member = Member::join(broker.bootstrap(), &group, "m1", &orders).await;
    let mut client = broker.connect().await;
    let mut report = String::new();
    for (name, change) in changes {
        let mut responses = Vec::new();
        for version in versions(ApiKey::StreamsGroupHeartbeat) {
            let mut request = message!(StreamsGroupHeartbeatRequest {
                group_id: group.as_str().into(),
                member_id: "m1".into(),
                member_epoch: 1,
            });
            change(&mut request);
            let response = call!(client, StreamsGroupHeartbeat version, request);
            responses.push(format!(
                "{}: {} {}\n",
                name,
                response.error_code,
                response.error_message.unwrap_or_default()
            ));
        }
        responses.dedup();
        report.extend(responses);
    }
    member.leave().await;
    expect![[r"
        unknown member: 25 Member m2 is not a member of group GROUP.
        future epoch: 110 The streams group member has a greater member epoch (9) than the one known by the group coordinator (2). The member must abandon all its partitions and rejoin.
        unknown group: 69 Streams group no-GROUP not found.
        no group: 42 GroupId can't be empty.
        no member: 42 MemberId can't be empty.
        a join without a topology: 42 RebalanceTimeoutMs must be provided in first request.
        invalid epoch: 42 MemberEpoch is -3, but must be greater than or equal to -2.
        only active tasks: 42 If one task-type is non-null, all must be non-null.
    "]].assert_eq(&report.replace(&group, "GROUP"));
}
