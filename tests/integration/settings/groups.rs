//! Group settings, their broker defaults and limits, and the settings of committed offsets.

use std::collections::BTreeMap;
use std::time::Duration;

use streamkeeper::config::GroupConfig;
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{TaskOffset, TopicInfo};
use streamkeeper::protocol::messages::streams_group_heartbeat_response::TaskIds;
use streamkeeper::protocol::messages::{
    ApiVersionsRequest, ConsumerGroupHeartbeatRequest, JoinGroupRequest, ListGroupsRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use streamkeeper::types::ErrorCode;
use streamkeeper::{Config, Server};

use super::harness::{Broker, GROUP, TOPIC, assert_effect, config};
use crate::support::kafka::{Member, commit_offsets, connect, create_topic, produce};

const NO_DELAY: &str = "group.streams.initial.rebalance.delay.ms=0";
const NO_INTERVAL: &str = "group.streams.assignment.interval.ms=0";

#[derive(Clone, Copy)]
pub enum GroupType {
    Consumer,
    Share,
    Streams,
}

/// The fields that the heartbeat responses of all group types have.
pub struct Heartbeat {
    pub error_code: i16,
    epoch: i32,
    interval_ms: i32,
}

fn classic_join() -> JoinGroupRequest {
    message!(JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "range".into() })],
    })
}

fn consumer_join(member: &str) -> ConsumerGroupHeartbeatRequest {
    message!(ConsumerGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
    })
}

/// Sends a heartbeat of a member that reads [`TOPIC`]. Epoch 0 joins.
pub async fn heartbeat(broker: &mut Broker, group_type: GroupType, member: &str, epoch: i32) -> Heartbeat {
    let (error_code, epoch, interval_ms) = match group_type {
        GroupType::Consumer => {
            let mut request = consumer_join(member);
            request.member_epoch = epoch;
            let response = broker.call(request, 1).await;
            (response.error_code, response.member_epoch, response.heartbeat_interval_ms)
        }
        GroupType::Share => {
            let request = message!(ShareGroupHeartbeatRequest {
                group_id: GROUP.into(),
                member_id: member.into(),
                member_epoch: epoch,
                subscribed_topic_names: Some(vec![TOPIC.into()]),
            });
            let response = broker.call(request, 1).await;
            (response.error_code, response.member_epoch, response.heartbeat_interval_ms)
        }
        GroupType::Streams => {
            let mut request = Member::join_request(GROUP, member, TOPIC);
            request.member_epoch = epoch;
            if epoch != 0 {
                request.topology = None;
            }
            let response = broker.call(request, 1).await;
            (response.error_code, response.member_epoch, response.heartbeat_interval_ms)
        }
    };
    Heartbeat { error_code, epoch, interval_ms }
}

async fn join_streams(broker: &mut Broker) -> StreamsGroupHeartbeatResponse {
    broker.call(Member::join_request(GROUP, "a", TOPIC), 1).await
}

/// The join request of a member whose topology has four stateful tasks.
fn stateful_join(member: &str) -> StreamsGroupHeartbeatRequest {
    let mut request = Member::join_request(GROUP, member, "input");
    let subtopology = &mut request.topology.as_mut().expect("a topology").subtopologies[0];
    subtopology.state_changelog_topics = vec![message!(TopicInfo { name: "changelog".into() })];
    request
}

/// A process that the group knows may report state that the empty logs lack.
async fn join_and_leave(broker: &mut Broker, member: &str) {
    for member_epoch in [0, -1] {
        let mut request = stateful_join(member);
        request.member_epoch = member_epoch;
        request.topology.take_if(|_| member_epoch != 0);
        assert_eq!(broker.call(request, 1).await.error_code, 0);
    }
}

/// Gives four stateful tasks to one member, and returns the response to a second, whose copies are 20,000 records
/// behind.
async fn join_second_stateful_member(broker: &mut Broker) -> StreamsGroupHeartbeatResponse {
    create_topic(&mut broker.client, "input", 4).await;
    create_topic(&mut broker.client, "changelog", 4).await;
    join_and_leave(broker, "b").await;
    assert_eq!(task_count(broker.call(stateful_join("a"), 1).await.active_tasks), 4);
    let offsets = |offset| {
        let task =
            |partition| message!(TaskOffset { subtopology_id: "0".into(), partition: partition, offset: offset });
        Some((0..4).map(task).collect())
    };
    let mut request = stateful_join("b");
    request.task_offsets = offsets(10_000);
    request.task_end_offsets = offsets(30_000);
    let response = broker.call(request, 1).await;
    assert_eq!(response.error_code, 0, "{response:?}");
    response
}

async fn warmup_count(broker: &mut Broker) -> usize {
    task_count(join_second_stateful_member(broker).await.warmup_tasks)
}

fn task_count(tasks: Option<Vec<TaskIds>>) -> usize {
    tasks.into_iter().flatten().map(|tasks| tasks.partitions.len()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn member_is_removed_after_the_session_timeout() {
    for (group_type, setting) in [
        (GroupType::Consumer, "consumer.session.timeout.ms=50000"),
        (GroupType::Share, "share.session.timeout.ms=50000"),
        (GroupType::Streams, "streams.session.timeout.ms=50000"),
    ] {
        let late_heartbeat = async |broker: &mut Broker| {
            let epoch = heartbeat(broker, group_type, "a", 0).await.epoch;
            broker.advance_ms(49_000);
            heartbeat(broker, group_type, "a", epoch).await.error_code
        };
        assert_effect(&[NO_DELAY], setting, late_heartbeat, [ErrorCode::UnknownMemberId.code(), 0]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn default_interval_covers_the_authentication_of_a_distant_member() {
    let config = config(&[
        "listeners=SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms=PLAIN",
        "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"a\";",
    ]);
    let builder = Server::builder().listeners(config.client_listeners().expect("valid listeners")).config(config);
    let server = Box::pin(builder.manual_clock().start()).await.expect("the server starts");
    for (round_trip_ms, expected) in [(1, 500), (500, 3_000), (2_000, 12_000)] {
        let travel = || server.clock().advance(Duration::from_millis(round_trip_ms));
        let mut client = connect(server.bootstrap()).await;
        client.call(&ApiVersionsRequest::default(), 0).await.expect("a response");
        travel();
        client.call(&message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }), 1).await.expect("a response");
        travel();
        let login = message!(SaslAuthenticateRequest { auth_bytes: "\0alice\0a".into() });
        client.call(&login, 2).await.expect("a response");
        travel();
        let response = client.call(&consumer_join("a"), 1).await.expect("a response");
        assert_eq!((response.error_code, response.heartbeat_interval_ms), (0, expected));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_sent_the_configured_intervals() {
    for (group_type, setting, default_ms) in [
        (GroupType::Consumer, "consumer.heartbeat.interval.ms=7000", 500),
        // The first member of a share group waits for its partitions to be initialized.
        (GroupType::Share, "share.heartbeat.interval.ms=7000", 100),
        (GroupType::Streams, "streams.heartbeat.interval.ms=7000", 500),
    ] {
        let interval_ms = async |broker: &mut Broker| heartbeat(broker, group_type, "a", 0).await.interval_ms;
        assert_effect(&[NO_DELAY], setting, interval_ms, [default_ms, 7000]).await;
    }
    let interval_ms = async |broker: &mut Broker| join_streams(broker).await.task_offset_interval_ms;
    assert_effect(&[NO_DELAY], "streams.task.offset.interval.ms=20000", interval_ms, [60_000, 20_000]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_assignment_waits_for_the_assignment_interval() {
    for (group_type, setting) in [
        (GroupType::Consumer, "consumer.assignment.interval.ms=3000"),
        (GroupType::Share, "share.assignment.interval.ms=3000"),
        (GroupType::Streams, "streams.assignment.interval.ms=3000"),
    ] {
        let is_reassigned = async |broker: &mut Broker| {
            let first_epoch = heartbeat(broker, group_type, "a", 0).await.epoch;
            broker.advance_ms(2000);
            heartbeat(broker, group_type, "b", 0).await.epoch > first_epoch
        };
        assert_effect(&[NO_DELAY], setting, is_reassigned, [true, false]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn first_assignment_waits_for_the_initial_delay() {
    let active_count = async |broker: &mut Broker| task_count(join_streams(broker).await.active_tasks);
    assert_effect(&[], "streams.initial.rebalance.delay.ms=0", active_count, [0, 1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stateful_tasks_get_standby_replicas() {
    let standby_count = async |broker: &mut Broker| task_count(join_second_stateful_member(broker).await.standby_tasks);
    assert_effect(&[NO_DELAY, NO_INTERVAL], "streams.num.standby.replicas=1", standby_count, [0, 4]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn selected_task_assignor_is_used() {
    for setting in ["streams.assignor.name=sticky", "group.streams.assignor=sticky", "group.streams.assignors=sticky"] {
        assert_effect(&[NO_DELAY, NO_INTERVAL], setting, warmup_count, [2, 0]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn warmups_are_limited_and_skipped_for_an_acceptable_lag() {
    let base = [NO_DELAY, NO_INTERVAL];
    assert_effect(&base, "streams.num.warmup.replicas=1", warmup_count, [2, 1]).await;
    assert_effect(&base, "streams.acceptable.recovery.lag=20000", warmup_count, [2, 0]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lag_is_measured_against_the_changelog() {
    // The member does not know the end offset, or knows only an outdated one.
    for end_offset in [i64::MAX, 10] {
        check_measured_lag(end_offset).await;
    }
}

/// Lets a warm-up report offset 10 of a changelog with 30 records.
async fn check_measured_lag(reported_end_offset: i64) {
    let has_moved = async |broker: &mut Broker| {
        let joined = join_second_stateful_member(broker).await;
        let partition = joined.warmup_tasks.iter().flatten().next().expect("a warm-up").partitions[0];
        assert_eq!(produce(&mut broker.client, "changelog", partition, 30).await, (0, 0));
        let list = |offset| {
            Some(vec![message!(TaskOffset { subtopology_id: "0".into(), partition: partition, offset: offset })])
        };
        let mut request = stateful_join("b");
        (request.member_epoch, request.topology) = (joined.member_epoch, None);
        (request.task_offsets, request.task_end_offsets) = (list(10), list(reported_end_offset));
        broker.call(request, 1).await.member_epoch > joined.member_epoch
    };
    let base = [
        NO_DELAY,
        NO_INTERVAL,
        "group.streams.acceptable.recovery.lag=19",
        "log.message.timestamp.after.max.ms=9223372036854775807",
    ];
    assert_effect(&base, "streams.acceptable.recovery.lag=20", has_moved, [false, true]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn member_without_a_required_tag_gets_a_status() {
    let reports_tag = async |broker: &mut Broker| {
        let statuses = join_streams(broker).await.status;
        statuses.iter().flatten().any(|status| status.status_detail.contains("[zone]"))
    };
    assert_effect(&[NO_DELAY], "streams.rack.aware.assignment.tags=zone", reports_tag, [false, true]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn empty_group_accepts_a_changed_topology() {
    let change_topology = async |broker: &mut Broker| {
        assert_eq!(broker.call(Member::join_request(GROUP, "a", "mistyped"), 1).await.error_code, 0);
        assert_eq!(heartbeat(broker, GroupType::Streams, "a", -1).await.error_code, 0);
        join_streams(broker).await.error_code
    };
    let codes = [ErrorCode::InvalidRequest.code(), 0];
    assert_effect(&[NO_DELAY], "streams.topology.updates=when-empty", change_topology, codes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_can_request_only_an_offered_assignor() {
    let join_with_uniform = async |broker: &mut Broker| {
        let mut request = consumer_join("a");
        request.server_assignor = Some("uniform".into());
        broker.call(request, 1).await.error_code
    };
    let codes = [0, ErrorCode::UnsupportedAssignor.code()];
    assert_effect(&[], "group.consumer.assignors=range", join_with_uniform, codes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn session_timeout_of_a_classic_member_is_limited() {
    let join = async |broker: &mut Broker| broker.call(classic_join(), 5).await.error_code;
    let codes = [ErrorCode::MemberIdRequired.code(), ErrorCode::InvalidSessionTimeout.code()];
    for setting in ["group.min.session.timeout.ms=10001", "group.max.session.timeout.ms=9999"] {
        assert_effect(&[], setting, join, codes).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn classic_group_without_an_initial_delay_completes_its_first_join_at_once() {
    // The clock stands still, so with any delay there would be no response.
    let mut broker = Broker::start(&["group.initial.rebalance.delay.ms=0"]).await;
    assert_eq!(broker.call(classic_join(), 3).await.generation_id, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn offsets_expire_at_a_check() {
    const RETENTION: &str = "offsets.retention.minutes=1";
    const INTERVAL: &str = "offsets.retention.check.interval.ms=1000";
    let group_count = async |broker: &mut Broker| {
        commit_offsets(&mut broker.client, GROUP, TOPIC, &[1]).await;
        broker.advance_ms(61_000);
        broker.call(ListGroupsRequest::default(), 4).await.groups.len()
    };
    assert_effect(&[INTERVAL], RETENTION, group_count, [1, 0]).await;
    assert_effect(&[RETENTION], INTERVAL, group_count, [1, 0]).await;
}

#[test]
fn group_cannot_configure_a_value_beyond_a_limit() {
    // The broker setting with a limit, the group setting that it bounds, and a value just beyond the limit.
    for (limit, name, beyond) in [
        ("group.consumer.min.session.timeout.ms=50000", "consumer.session.timeout.ms", 49_999),
        ("group.consumer.max.session.timeout.ms=50000", "consumer.session.timeout.ms", 50_001),
        ("group.consumer.min.heartbeat.interval.ms=7000", "consumer.heartbeat.interval.ms", 6999),
        ("group.consumer.max.heartbeat.interval.ms=7000", "consumer.heartbeat.interval.ms", 7001),
        ("group.consumer.min.assignment.interval.ms=1000", "consumer.assignment.interval.ms", 999),
        ("group.consumer.max.assignment.interval.ms=1000", "consumer.assignment.interval.ms", 1001),
        ("group.share.min.session.timeout.ms=50000", "share.session.timeout.ms", 49_999),
        ("group.share.max.session.timeout.ms=50000", "share.session.timeout.ms", 50_001),
        ("group.share.min.heartbeat.interval.ms=7000", "share.heartbeat.interval.ms", 6999),
        ("group.share.max.heartbeat.interval.ms=7000", "share.heartbeat.interval.ms", 7001),
        ("group.share.min.assignment.interval.ms=1000", "share.assignment.interval.ms", 999),
        ("group.share.max.assignment.interval.ms=1000", "share.assignment.interval.ms", 1001),
        ("group.share.min.delivery.count.limit=5", "share.delivery.count.limit", 4),
        ("group.share.max.delivery.count.limit=5", "share.delivery.count.limit", 6),
        ("group.share.min.partition.max.record.locks=2000", "share.partition.max.record.locks", 1999),
        ("group.share.max.partition.max.record.locks=2000", "share.partition.max.record.locks", 2001),
        ("group.share.min.record.lock.duration.ms=30000", "share.record.lock.duration.ms", 29_999),
        ("group.share.max.record.lock.duration.ms=30000", "share.record.lock.duration.ms", 30_001),
        ("group.streams.min.session.timeout.ms=50000", "streams.session.timeout.ms", 49_999),
        ("group.streams.max.session.timeout.ms=50000", "streams.session.timeout.ms", 50_001),
        ("group.streams.min.heartbeat.interval.ms=7000", "streams.heartbeat.interval.ms", 6999),
        ("group.streams.max.heartbeat.interval.ms=7000", "streams.heartbeat.interval.ms", 7001),
        ("group.streams.min.assignment.interval.ms=1000", "streams.assignment.interval.ms", 999),
        ("group.streams.max.assignment.interval.ms=1000", "streams.assignment.interval.ms", 1001),
        ("group.streams.max.standby.replicas=1", "streams.num.standby.replicas", 2),
        ("group.streams.max.warmup.replicas=2", "streams.num.warmup.replicas", 3),
        ("group.streams.min.task.offset.interval.ms=20000", "streams.task.offset.interval.ms", 19_999),
    ] {
        let validate =
            |broker: &Config, value: String| GroupConfig::validate(broker, &BTreeMap::from([(name.to_owned(), value)]));
        let (_, at_limit) = limit.split_once('=').expect("NAME=VALUE");
        assert_eq!(validate(&Config::default(), beyond.to_string()), Ok(()), "without {limit}");
        assert_eq!(validate(&config(&[limit]), at_limit.to_owned()), Ok(()), "at {limit}");
        assert!(validate(&config(&[limit]), beyond.to_string()).is_err(), "beyond {limit}");
    }
}
