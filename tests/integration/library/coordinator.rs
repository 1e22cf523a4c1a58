//! The embedded `Coordinator`, which is called directly instead of over the network.

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use streamkeeper::protocol::messages::{
    CreateTopicsRequest, ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest, StreamsGroupDescribeRequest,
};
use streamkeeper::{Config, Coordinator, Server};

use crate::support::kafka::{Member, connect, produce};

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_state_survives_reopening() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let coordinator = Coordinator::open(dir.path(), Config::default()).await.expect("the coordinator opens");
    let topic = message!(CreatableTopic { name: "orders".into(), num_partitions: 2, replication_factor: 1 });
    let created =
        coordinator.create_topics(message!(CreateTopicsRequest { topics: vec![topic] })).await.expect("a response");
    assert_eq!(created.topics[0].error_code, 0);

    let joined = coordinator
        .streams_group_heartbeat(Member::join_request("counting", "m1", "orders"))
        .await
        .expect("a response");
    assert_eq!((joined.error_code, joined.member_epoch), (0, 1));
    let partition = message!(OffsetCommitRequestPartition { partition_index: 1, committed_offset: 42 });
    let commit = message!(OffsetCommitRequest {
        group_id: "counting".into(),
        member_id: "m1".into(),
        generation_id_or_member_epoch: 1,
        topics: vec![message!(OffsetCommitRequestTopic { name: "orders".into(), partitions: vec![partition] })],
    });
    let committed = coordinator.offset_commit(commit).await.expect("a response");
    assert_eq!(committed.topics[0].partitions[0].error_code, 0);
    // Drop the coordinator without closing it, as a panic would. The directory is unlocked once its threads have
    // exited.
    drop(coordinator);

    let coordinator = loop {
        match Coordinator::open(dir.path(), Config::default()).await {
            Ok(coordinator) => break coordinator,
            Err(error) => assert!(error.to_string().contains("is in use by"), "{error}"),
        }
    };
    let group = message!(OffsetFetchRequestGroup { group_id: "counting".into(), topics: None });
    let fetched =
        coordinator.offset_fetch(message!(OffsetFetchRequest { groups: vec![group; 2] })).await.expect("a response");
    assert_eq!(fetched.groups.len(), 1, "a repeated group has one result");
    assert_eq!(fetched.groups[0].topics[0].partitions[0].committed_offset, 42);
    let request = message!(StreamsGroupDescribeRequest { group_ids: vec!["counting".into()] });
    let described = coordinator.streams_group_describe(request).await.expect("a response");
    assert_eq!(&*described.groups[0].members[0].member_id, "m1");
    let listed = coordinator.list_groups(ListGroupsRequest::default()).await.expect("a response");
    assert_eq!(listed.groups.len(), 1);
    coordinator.close().await.expect("a clean shutdown");
}

#[tokio::test(flavor = "multi_thread")]
async fn broker_takes_over_a_directory_and_its_records_are_then_out_of_the_coordinators_reach() {
    for durability in ["synced", "relaxed"] {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let open = || Coordinator::open(dir.path(), Config::default());
        let start = async || {
            let mut config = Config::default();
            config.set("durability", durability).expect("a known setting").expect("a valid value");
            Server::builder().data_dir(dir.path()).config(config).start().await.expect("the server starts")
        };
        start().await.stop().await.expect("a clean shutdown");
        let coordinator = open().await.expect("a broker's directory without records opens");
        coordinator.ensure_topic("orders", 2).await.expect("the topic is created");
        coordinator.close().await.expect("a clean shutdown");

        for offset in [0, 1] {
            let server = start().await;
            assert_eq!(produce(&mut connect(server.bootstrap()).await, "orders", 1, 1).await, (0, offset));
            server.stop().await.expect("a clean shutdown");
            let error = open().await.err().expect("a checkpoint would drop the records").to_string();
            assert!(error.contains("has the records of a broker"), "{error}");
        }
    }
}
