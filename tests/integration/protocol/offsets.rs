//! `OffsetCommit` and `OffsetFetch` in every version.

use streamkeeper::client::Client;
use streamkeeper::protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper::protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use streamkeeper::protocol::messages::{OffsetCommitRequest, OffsetFetchRequest};
use streamkeeper::protocol::{ApiKey, message, wire_uuid};
use streamkeeper::types::{ErrorCode, TopicId};

use super::broker::{Broker, versions};
use crate::support::kafka::{Member, call};

/// A topic's name and id. Newer versions identify topics by id.
struct Topic {
    name: String,
    id: TopicId,
}

/// Commits an offset for partition 0 and returns the error code. `member` is a member id and epoch, or `("", -1)` for a
/// non-member.
async fn commit(
    client: &mut Client,
    version: i16,
    group: &str,
    member: (&str, i32),
    topic: &Topic,
    offset: i64,
) -> i16 {
    let partition =
        message!(OffsetCommitRequestPartition { committed_offset: offset, committed_metadata: Some("note".into()) });
    let mut request_topic = message!(OffsetCommitRequestTopic { partitions: vec![partition] });
    if version < 10 {
        request_topic.name = topic.name.as_str().into();
    } else {
        request_topic.topic_id = wire_uuid(topic.id);
    }
    let request = message!(OffsetCommitRequest {
        group_id: group.into(),
        member_id: member.0.into(),
        generation_id_or_member_epoch: member.1,
        topics: vec![request_topic],
    });
    call!(client, OffsetCommit version, request).topics[0].partitions[0].error_code
}

/// Returns the committed offset, metadata and error code of partition 0.
async fn fetch_offset(client: &mut Client, version: i16, group: &str, topic: &Topic) -> (i64, String, i16) {
    if version < 8 {
        let requested =
            message!(OffsetFetchRequestTopic { name: topic.name.as_str().into(), partition_indexes: vec![0] });
        let request = message!(OffsetFetchRequest { group_id: group.into(), topics: Some(vec![requested]) });
        let partition = call!(client, OffsetFetch version, request).topics.remove(0).partitions.remove(0);
        return (partition.committed_offset, partition.metadata.unwrap_or_default().to_string(), partition.error_code);
    }
    let mut requested = message!(OffsetFetchRequestTopics { partition_indexes: vec![0] });
    if version < 10 {
        requested.name = topic.name.as_str().into();
    } else {
        requested.topic_id = wire_uuid(topic.id);
    }
    let request_group = message!(OffsetFetchRequestGroup { group_id: group.into(), topics: Some(vec![requested]) });
    let response = call!(client, OffsetFetch version, message!(OffsetFetchRequest { groups: vec![request_group] }));
    let partition = response.groups[0].topics[0].partitions[0].clone();
    (partition.committed_offset, partition.metadata.unwrap_or_default().to_string(), partition.error_code)
}

#[tokio::test(flavor = "multi_thread")]
async fn offset_committed_in_any_version_can_be_fetched_in_every_version() {
    let broker = Broker::start().await;
    let name = broker.name("orders");
    let group = broker.name("counting");
    let topic = Topic { id: broker.topic(&name, 1).await, name };
    broker.await_group(&group).await;
    let mut client = broker.connect().await;
    for commit_version in versions(ApiKey::OffsetCommit) {
        let offset = 100 + i64::from(commit_version);
        assert_eq!(commit(&mut client, commit_version, &group, ("", -1), &topic, offset).await, 0, "{commit_version}");
        for fetch_version in versions(ApiKey::OffsetFetch) {
            let fetched = fetch_offset(&mut client, fetch_version, &group, &topic).await;
            assert_eq!(fetched, (offset, "note".to_owned(), 0), "{commit_version}, {fetch_version}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_member_needs_its_current_epoch_and_version_9_to_commit() {
    let broker = Broker::start().await;
    let name = broker.name("orders");
    let group = broker.name("counting");
    let topic = Topic { id: broker.topic(&name, 1).await, name };
    broker.await_group(&group).await;
    let member = Member::join(broker.bootstrap(), &group, "m1", &topic.name).await;
    let mut client = broker.connect().await;
    for version in versions(ApiKey::OffsetCommit) {
        let mut codes = Vec::new();
        for member in [("m1", 2), ("m1", 1), ("m1", 3), ("m2", 2), ("", -1)] {
            codes.push(commit(&mut client, version, &group, member, &topic, 7).await);
        }
        // `STALE_MEMBER_EPOCH` was added in version 9. With older versions, members of a streams group cannot commit at
        // all.
        let expected = if version < 9 {
            [
                ErrorCode::UnsupportedVersion.code(),
                ErrorCode::UnsupportedVersion.code(),
                ErrorCode::UnsupportedVersion.code(),
                ErrorCode::UnknownMemberId.code(),
                ErrorCode::UnknownMemberId.code(),
            ]
        } else {
            [
                0,
                ErrorCode::StaleMemberEpoch.code(),
                ErrorCode::StaleMemberEpoch.code(),
                ErrorCode::UnknownMemberId.code(),
                ErrorCode::UnknownMemberId.code(),
            ]
        };
        assert_eq!(codes, expected, "{version}");
    }
    member.leave().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recreated_topic_has_no_committed_offsets() {
    let broker = Broker::start().await;
    let name = broker.name("orders");
    let group = broker.name("counting");
    let old_topic = Topic { id: broker.topic(&name, 1).await, name: name.clone() };
    broker.await_group(&group).await;
    let mut client = broker.connect().await;
    assert_eq!(commit(&mut client, 10, &group, ("", -1), &old_topic, 7).await, 0);
    super::topics::delete(&mut client, &name).await;
    broker.settle().await;
    let new_topic = Topic { id: broker.topic(&name, 1).await, name };
    for version in versions(ApiKey::OffsetFetch) {
        assert_eq!(fetch_offset(&mut client, version, &group, &new_topic).await, (-1, String::new(), 0), "{version}");
    }
    assert_eq!(
        fetch_offset(&mut client, 10, &group, &old_topic).await,
        (-1, String::new(), ErrorCode::UnknownTopicId.code())
    );
}
