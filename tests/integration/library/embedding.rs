//! What a host can do with the embedded coordinator, besides the requests of `coordinator.rs`.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::ops::Range;
use std::time::Duration;

use streamkeeper::coordinator::{
    Caller, Change, Clock, Config, Coordinator, CoordinatorBuilder, CoordinatorError, ErrorCode, Member, MemberError,
    Task, TimestampMs, WatchError,
};
use streamkeeper::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper::protocol::messages::join_group_request::JoinGroupRequestProtocol;
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::streams_group_heartbeat_request::{TaskOffset, TopicInfo};
use streamkeeper::protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use streamkeeper::protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use streamkeeper::protocol::messages::{
    ConsumerGroupHeartbeatRequest, DescribeGroupsGenericRequest, DescribeGroupsRequest, EndTxnRequest, FetchRequest,
    IncrementalAlterConfigsRequest, InitProducerIdRequest, JoinGroupRequest, ListGroupsRequest, OffsetFetchRequest,
    SyncGroupRequest, TxnOffsetCommitRequest,
};
use streamkeeper::protocol::{Response, message};
use tempfile::TempDir;

use crate::support::kafka;

/// A coordinator with a manual clock, whose topic `jobs` has two partitions.
struct Host {
    coordinator: Coordinator,
    clock: Clock,
    _dir: TempDir,
}

impl Host {
    async fn new() -> Self {
        Self::with(|builder| builder).await
    }

    async fn with(configure: impl FnOnce(CoordinatorBuilder) -> CoordinatorBuilder) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let clock = Clock::manual(TimestampMs(1_700_000_000_000));
        let mut config = Config::default();
        for name in ["group.initial.rebalance.delay.ms", "group.streams.initial.rebalance.delay.ms"] {
            config.set(name, "0").expect("a setting").expect("a valid value");
        }
        let builder = configure(Coordinator::builder(dir.path()).config(config).clock(clock.clone()));
        let coordinator = builder.open().await.expect("the coordinator opens");
        coordinator.ensure_topic("jobs", 2).await.expect("the topic is created");
        Self { coordinator, clock, _dir: dir }
    }

    async fn join(&self, name: &str) -> Result<Member, MemberError> {
        self.coordinator.connect(name, "/10.0.0.7").join("workers", &["jobs"]).await
    }

    /// Polls every half second, and returns the changes.
    async fn poll_for(&self, seconds: u32, member: &mut Member) -> Vec<Change> {
        let mut changes = Vec::new();
        for _ in 0..2 * seconds {
            self.clock.advance(Duration::from_millis(500));
            changes.extend(member.poll().await.expect("the coordinator runs"));
        }
        changes
    }
}

fn task(partition: i32) -> Task {
    Task { topic: "jobs".to_owned(), partition }
}

#[tokio::test]
async fn task_moves_with_its_offset_only_after_its_release() {
    let host = Host::new().await;
    let mut first = host.join("first").await.expect("a member");
    assert_eq!(host.poll_for(1, &mut first).await, [0, 1].map(|partition| Change::Assigned(task(partition), None)));
    let mut second = host.join("second").await.expect("a member");
    let changes = host.poll_for(2, &mut first).await;
    let [Change::Revoked(moving)] = changes.as_slice() else { panic!("{changes:?}") };
    assert_eq!(host.poll_for(2, &mut second).await, []);
    assert!(matches!(second.commit(moving, 1).await, Err(MemberError::NotOwner(_))));

    first.commit(moving, 7).await.expect("the member still has the task");
    first.release(moving);
    assert_eq!(first.poll().await.expect("the coordinator runs"), []);
    assert_eq!(host.poll_for(1, &mut second).await, [Change::Assigned(moving.clone(), Some(7))]);

    first.leave().await.expect("the coordinator runs");
    assert_eq!(host.poll_for(1, &mut second).await, [Change::Assigned(task(1 - moving.partition), None)]);
    host.coordinator.ensure_topic("jobs", 3).await.expect("the topic grows");
    assert_eq!(host.poll_for(1, &mut second).await, [Change::Assigned(task(2), None)]);
}

#[tokio::test]
async fn dropped_member_leaves_and_a_watch_reports_it() {
    let host = Host::new().await;
    let mut watch = host.coordinator.watch("workers");
    let mut first = host.join("first").await.expect("a member");
    assert_eq!(host.poll_for(1, &mut first).await.len(), 2);
    let mut second = host.join("second").await.expect("a member");
    std::thread::Builder::new().spawn(move || drop(first)).expect("a thread").join().expect("no panic");
    assert_eq!(host.poll_for(1, &mut second).await.len(), 2);

    host.coordinator.close().await.expect("a clean shutdown");
    let mut about_first = Vec::new();
    while let Ok(event) = watch.next().await {
        if event.details.get("client_id").is_some_and(|id| id == "first") {
            assert_eq!(event.details["host"].trim_start_matches('/'), "10.0.0.7");
            about_first.push(event.message);
        }
    }
    assert_eq!(about_first, ["member joined", "member got active tasks", "member left"]);
    assert_eq!(watch.next().await.err(), Some(WatchError::Closed));
    assert!(matches!(second.commit(&task(0), 1).await, Err(MemberError::Coordinator(CoordinatorError::Ended(_)))));
}

#[tokio::test]
async fn member_of_a_caller_that_is_dropped_on_a_plain_thread_is_removed_within_seconds() {
    let host = Host::new().await;
    let connect = |name| std::thread::scope(|scope| scope.spawn(|| host.coordinator.connect(name, "/10.0.0.7")).join());
    let heartbeat = async |caller: &Caller, name: &str, epoch| {
        let request = message!(ConsumerGroupHeartbeatRequest {
            group_id: "readers".into(),
            member_id: name.into(),
            member_epoch: epoch,
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec!["jobs".into()]),
            topic_partitions: Some(Vec::new()),
        });
        caller.consumer_group_heartbeat(request).await.expect("a response")
    };
    let [first, second] = ["first", "second"].map(|name| connect(name).expect("no panic"));
    heartbeat(&first, "first", 0).await;
    let mut response = heartbeat(&second, "second", 0).await;
    std::thread::Builder::new().spawn(move || drop(first)).expect("a thread").join().expect("no panic");
    for _ in 0..12 {
        host.clock.advance(Duration::from_millis(500));
        response = heartbeat(&second, "second", response.member_epoch).await;
    }
    assert_eq!(response.assignment.expect("an assignment").topic_partitions[0].partitions, [0, 1]);
}

#[tokio::test]
async fn offsets_of_members_outlast_the_retention() {
    let host = Host::new().await;
    let mut member = host.join("first").await.expect("a member");
    host.poll_for(1, &mut member).await;
    member.commit(&task(0), 500).await.expect("the member has the task");
    member.leave().await.expect("the coordinator runs");
    for _ in 0..30 {
        host.clock.advance(Duration::from_hours(12));
        host.coordinator.list_groups(ListGroupsRequest::default()).await.expect("a response");
    }
    let mut member = host.join("second").await.expect("a member");
    assert_eq!(host.poll_for(1, &mut member).await[0], Change::Assigned(task(0), Some(500)));
}

#[tokio::test]
async fn session_timeout_beyond_the_default_bounds_applies_and_a_contradiction_is_named() {
    let config_with = |settings: &[(&str, &str)]| {
        let mut config = Config::default();
        for (name, value) in settings {
            config.set(&format!("group.streams.{name}"), value).expect("a setting").expect("a valid value");
        }
        config
    };
    for (timeout_ms, seconds) in [("10000", 10), ("90000", 90)] {
        let config = config_with(&[("session.timeout.ms", timeout_ms), ("initial.rebalance.delay.ms", "0")]);
        let host = Host::with(|builder| builder.config(config)).await;
        let _stalled = host.join("stalled").await.expect("a member");
        let mut other = host.join("other").await.expect("a member");
        assert_eq!(host.poll_for(seconds - 1, &mut other).await, []);
        assert_eq!(host.poll_for(3, &mut other).await.len(), 2);
    }

    let dir = tempfile::tempdir().expect("a temporary directory");
    let config = config_with(&[("session.timeout.ms", "90000"), ("max.session.timeout.ms", "80000")]);
    let error = Coordinator::open(dir.path(), config).await.err().expect("an error").to_string();
    assert!(error.contains("group.streams.max.session.timeout.ms"), "{error}");
}

#[tokio::test]
async fn stalled_member_cannot_commit_and_joins_again() {
    let host = Host::new().await;
    let mut stalled = host.join("stalled").await.expect("a member");
    assert_eq!(host.poll_for(1, &mut stalled).await.len(), 2);
    let mut other = host.join("other").await.expect("a member");
    assert_eq!(host.poll_for(40, &mut other).await, []);
    assert_eq!(host.poll_for(7, &mut other).await.len(), 2);

    assert!(matches!(stalled.commit(&task(0), 1).await, Err(MemberError::NotOwner(_))));
    assert_eq!(stalled.poll().await.expect("the coordinator runs"), [Change::Lost(task(0)), Change::Lost(task(1))]);
    assert!(matches!(host.poll_for(1, &mut other).await.as_slice(), [Change::Revoked(_)]));
}

#[tokio::test]
async fn mistakes_are_named() {
    let host = Host::new().await;
    let member = host.join("same").await.expect("a member");
    assert!(matches!(host.join("same").await, Err(MemberError::DuplicateMember(_))));
    drop(member);
    assert!(host.join("same").await.is_ok());
    let misspelled = host.coordinator.connect("c", "").join("workers", &["job"]).await;
    assert!(matches!(misspelled, Err(MemberError::UnknownTopic(topic)) if topic == "job"));

    assert!(matches!(host.coordinator.connect("c", "").join("workers", &[]).await, Err(MemberError::NoTopics)));
    host.coordinator.ensure_topic("more", 1).await.expect("the topic is created");
    let changed = host.coordinator.connect("c", "").join("workers", &["jobs", "more"]).await;
    assert!(matches!(changed, Err(MemberError::OtherTopics(topics)) if topics == ["jobs"]));
    let committed = host.join("c").await.expect("a member").commit(&task(0), -5).await;
    assert!(matches!(committed, Err(MemberError::NegativeOffset(-5))));

    for count in [2, 1] {
        host.coordinator.ensure_topic("jobs", count).await.expect("the topic has that many");
    }
    assert!(host.coordinator.topics().iter().any(|topic| topic.name == "jobs" && topic.partitions == 2));
    for (name, count) in [("jobs", 0), ("new", -1)] {
        let result = host.coordinator.ensure_topic(name, count).await;
        assert!(matches!(result, Err(CoordinatorError::Rejected { code: ErrorCode::InvalidPartitions, .. })));
    }
    let fetched = host.coordinator.handle(FetchRequest::default().into(), 12).await.expect("a response");
    assert!(matches!(fetched, Response::Fetch(it) if it.error_code == ErrorCode::UnsupportedVersion.code()));
}

#[tokio::test]
async fn classic_group_is_served_in_the_version_of_its_client() {
    let host = Host::new().await;
    let caller = host.coordinator.connect("legacy", "/10.0.0.8");
    let join = message!(JoinGroupRequest {
        group_id: "old".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "queue".into(),
        protocols: vec![message!(JoinGroupRequestProtocol { name: "range".into() })],
    });
    let newest = caller.join_group(message!(JoinGroupRequest { group_id: "new".into() })).await.expect("a response");
    assert_ne!(newest.error_code, 0, "the request has no protocol");
    // Before version 4, a new member needs no second request.
    let Ok(Response::JoinGroup(joined)) = caller.handle(join.into(), 3).await else { panic!("no response") };
    assert_eq!((joined.error_code, joined.generation_id), (0, 1));

    let own = message!(SyncGroupRequestAssignment { member_id: joined.member_id.clone(), assignment: "all".into() });
    let sync = message!(SyncGroupRequest {
        group_id: "old".into(),
        generation_id: 1,
        member_id: joined.member_id,
        protocol_type: Some("queue".into()),
        protocol_name: Some("range".into()),
        assignments: vec![own],
    });
    assert_eq!(caller.sync_group(sync).await.expect("a response").assignment, "all");
    let described = caller.describe_groups(message!(DescribeGroupsRequest { groups: vec!["old".into()] })).await;
    let member = &described.expect("a response").groups[0].members[0];
    assert_eq!((&*member.client_id, &*member.client_host), ("legacy", "/10.0.0.8"));
    let generic = message!(DescribeGroupsGenericRequest { group_ids: vec!["old".into()] });
    assert_eq!(&*caller.describe_groups_generic(generic).await.expect("a response").groups[0].group_state, "Stable");
}

#[tokio::test]
async fn offset_counts_only_if_its_transaction_commits() {
    let Host { coordinator, _dir, .. } = Host::new().await;
    for (offset, committed, expected) in [(5, true, 5), (9, false, 5)] {
        let init =
            message!(InitProducerIdRequest { transactional_id: Some("t".into()), transaction_timeout_ms: 9_000 });
        let producer = coordinator.init_producer_id(init).await.expect("a response");
        let partitions = vec![message!(TxnOffsetCommitRequestPartition { committed_offset: offset })];
        let commit = message!(TxnOffsetCommitRequest {
            transactional_id: "t".into(),
            group_id: "g".into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            topics: vec![message!(TxnOffsetCommitRequestTopic { name: "jobs".into(), partitions: partitions })],
        });
        assert_eq!(
            coordinator.txn_offset_commit(commit).await.expect("a response").topics[0].partitions[0].error_code,
            0
        );
        let end = message!(EndTxnRequest {
            transactional_id: "t".into(),
            producer_id: producer.producer_id,
            producer_epoch: producer.producer_epoch,
            committed: committed,
        });
        assert_eq!(coordinator.end_txn(end).await.expect("a response").error_code, 0);
        let groups = vec![message!(OffsetFetchRequestGroup { group_id: "g".into(), topics: None })];
        let fetched = coordinator.offset_fetch(message!(OffsetFetchRequest { groups: groups })).await;
        assert_eq!(fetched.expect("a response").groups[0].topics[0].partitions[0].committed_offset, expected);
    }
}

/// Runs an application with a store, and returns the error of a version in which the store has another name.
async fn error_after_renaming_a_store(changelog: Option<Range<i64>>) -> ErrorCode {
    let Host { coordinator, _dir, .. } = Host::with(|builder| match changelog {
        Some(held) => builder.offsets(move |topic, _| if topic == "app-old-changelog" { held.clone() } else { 0..0 }),
        None => builder,
    })
    .await;
    let configs =
        vec![message!(AlterableConfig { name: "streams.topology.updates".into(), value: Some("when-empty".into()) })];
    let resources =
        vec![message!(AlterConfigsResource { resource_type: 32, resource_name: "app".into(), configs: configs })];
    let altered =
        coordinator.incremental_alter_configs(message!(IncrementalAlterConfigsRequest { resources: resources }));
    assert_eq!(altered.await.expect("a response").responses[0].error_code, 0);

    let mut error = 0;
    for store in ["old", "new"] {
        let mut request = kafka::Member::join_request("app", store, "jobs");
        let changelog = message!(TopicInfo { name: format!("app-{store}-changelog").into() });
        request.topology.as_mut().expect("a join has one").subtopologies[0].state_changelog_topics = vec![changelog];
        error = coordinator.streams_group_heartbeat(request.clone()).await.expect("a response").error_code;
        (request.member_epoch, request.topology) = (-1, None);
        coordinator.streams_group_heartbeat(request).await.expect("a response");
    }
    assert!(coordinator.topics().iter().any(|topic| topic.name == "app-old-changelog" && topic.partitions == 2));
    ErrorCode::from_code(error).expect("a known error")
}

#[tokio::test]
async fn topology_change_is_judged_by_the_offsets_of_the_host() {
    assert_eq!(error_after_renaming_a_store(Some(3..3)).await, ErrorCode::None);
    for changelog in [Some(3..9), None] {
        assert_eq!(error_after_renaming_a_store(changelog).await, ErrorCode::StreamsInvalidTopology);
    }
}

#[tokio::test]
async fn local_state_is_judged_only_by_offsets_that_the_host_supplies() {
    for (has_offsets, expected) in [(true, ErrorCode::StreamsInvalidTopology), (false, ErrorCode::None)] {
        let host = Host::with(|builder| if has_offsets { builder.offsets(|_, _| 0..9) } else { builder }).await;
        let mut request = kafka::Member::join_request("app", "member", "jobs");
        let changelog = message!(TopicInfo { name: "app-store-changelog".into() });
        request.topology.as_mut().unwrap().subtopologies[0].state_changelog_topics = vec![changelog];
        assert_eq!(host.coordinator.streams_group_heartbeat(request.clone()).await.unwrap().error_code, 0);
        request.task_offsets = Some(vec![message!(TaskOffset { subtopology_id: "0".into(), offset: 500 })]);
        assert_eq!(host.coordinator.streams_group_heartbeat(request).await.unwrap().error_code, expected.code());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_coordinator_notices_that_the_disk_is_full_and_that_it_has_space_again() {
    const BROKER: i8 = 4;
    let host = Host::new().await;
    for (min_bytes, is_full) in [("1000000000000000000", true), ("1", false)] {
        let config = message!(AlterableConfig { name: "disk.free.min.bytes".into(), value: Some(min_bytes.into()) });
        let resource = message!(AlterConfigsResource { resource_type: BROKER, configs: vec![config] });
        let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
        let altered = host.coordinator.incremental_alter_configs(request).await.expect("a response");
        assert_eq!(altered.responses[0].error_code, 0, "{altered:?}");

        let is_rejected = async || {
            matches!(host.coordinator.ensure_topic("jobs", 2).await, Err(CoordinatorError::InsufficientSpace(_)))
        };
        let noticed = async {
            while is_rejected().await != is_full {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(1), noticed).await.expect("the disk is polled");
    }
}
