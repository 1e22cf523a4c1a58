//! Creating, describing and deleting topics in every version.

use streamkeeper::client::Client;
use streamkeeper::protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper::protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use streamkeeper::protocol::messages::delete_topics_request::DeleteTopicState;
use streamkeeper::protocol::messages::describe_configs_request::DescribeConfigsResource;
use streamkeeper::protocol::messages::describe_topic_partitions_request::TopicRequest;
use streamkeeper::protocol::messages::metadata_request::MetadataRequestTopic;
use streamkeeper::protocol::messages::metadata_response::MetadataResponseTopic;
use streamkeeper::protocol::messages::{
    CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest, DescribeConfigsRequest,
    DescribeTopicPartitionsRequest, MetadataRequest,
};
use streamkeeper::protocol::{ApiKey, message, topic_id, wire_uuid};
use streamkeeper::types::{ErrorCode, TopicId};

use super::broker::{Broker, versions};
use crate::support::kafka::{call, commit_offsets, create_topic, produce};

/// A topic's entry in a `Metadata` response.
async fn metadata_of(client: &mut Client, version: i16, name: &str) -> MetadataResponseTopic {
    let topic = message!(MetadataRequestTopic { name: Some(name.into()) });
    let request = message!(MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: version < 4 });
    call!(client, Metadata version, request).topics.remove(0)
}

/// The id of a topic.
pub async fn id_of(client: &mut Client, name: &str) -> TopicId {
    topic_id(metadata_of(client, 12, name).await.topic_id)
}

/// How many partitions a topic has.
pub async fn partition_count(client: &mut Client, name: &str) -> usize {
    metadata_of(client, 12, name).await.partitions.len()
}

/// The value of a topic's config.
pub async fn config_of(client: &mut Client, name: &str, key: &str) -> String {
    let resource = message!(DescribeConfigsResource {
        resource_type: 2,
        resource_name: name.into(),
        configuration_keys: Some(vec![key.into()]),
    });
    let response = call!(client, DescribeConfigs 4, message!(DescribeConfigsRequest { resources: vec![resource] }));
    response.results[0].configs[0].value.clone().unwrap_or_default().to_string()
}

/// Deletes a topic.
pub async fn delete(client: &mut Client, name: &str) {
    let topic = message!(DeleteTopicState { name: Some(name.into()) });
    let response =
        call!(client, DeleteTopics 6, message!(DeleteTopicsRequest { topics: vec![topic], timeout_ms: 10_000 }));
    assert_eq!(response.responses[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_created_in_any_version_is_visible_in_every_metadata_version() {
    let broker = Broker::start().await;
    let mut client = broker.connect().await;
    for version in versions(ApiKey::CreateTopics) {
        let name = broker.name(&format!("made-in-{version}"));
        let topic = message!(CreatableTopic { name: name.as_str().into(), num_partitions: 2, replication_factor: 1 });
        let request = message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000 });
        let created = call!(client, CreateTopics version, request).topics.remove(0);
        assert_eq!(created.error_code, 0, "{version}: {:?}", created.error_message);
        if version >= 5 {
            assert_eq!((created.num_partitions, created.replication_factor), (2, 1), "{version}");
        }
        broker.settle().await;
        for metadata_version in versions(ApiKey::Metadata) {
            let described = metadata_of(&mut client, metadata_version, &name).await;
            assert_eq!((described.error_code, described.partitions.len()), (0, 2), "{version}, {metadata_version}");
            let has_id = !topic_id(described.topic_id).is_zero();
            assert_eq!(has_id, metadata_version >= 10, "{metadata_version}");
            assert!(version < 7 || metadata_version < 10 || described.topic_id == created.topic_id);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn topic_is_deleted_by_name_or_id_and_recreated_with_a_new_id() {
    let broker = Broker::start().await;
    let mut client = broker.connect().await;
    let name = broker.name("orders");
    let mut ids = Vec::new();
    for version in versions(ApiKey::DeleteTopics) {
        let id = broker.topic(&name, 1).await;
        assert!(!ids.contains(&id), "{version}");
        ids.push(id);
        let mut request = message!(DeleteTopicsRequest { timeout_ms: 10_000 });
        if version < 6 {
            request.topic_names = vec![name.as_str().into()];
        } else {
            request.topics = vec![message!(DeleteTopicState { topic_id: wire_uuid(id) })];
        }
        let deleted = call!(client, DeleteTopics version, request).responses.remove(0);
        assert_eq!((deleted.error_code, deleted.name.as_deref()), (0, Some(&*name)), "{version}");
        broker.settle().await;
        assert_eq!(
            metadata_of(&mut client, 12, &name).await.error_code,
            ErrorCode::UnknownTopicOrPartition.code(),
            "{version}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn internal_topics_are_created_on_request_and_are_read_only_for_clients() {
    const OFFSETS_TOPIC: &str = "__consumer_offsets";
    let broker = Broker::start().await;
    let mut client = broker.connect().await;
    let name = broker.name("read");
    create_topic(&mut client, &name, 1).await;
    commit_offsets(&mut client, &name, &name, &[0]).await;

    let described = metadata_of(&mut client, 12, OFFSETS_TOPIC).await;
    assert_eq!((described.error_code, described.is_internal, described.partitions.len()), (0, true, 50));
    assert_eq!(config_of(&mut client, OFFSETS_TOPIC, "cleanup.policy").await, "compact");
    let topics = ["__transaction_state", "never-made"].map(|name| message!(TopicRequest { name: name.into() }));
    let request = message!(DescribeTopicPartitionsRequest { topics: topics.to_vec(), response_partition_limit: 100 });
    let described = call!(client, DescribeTopicPartitions 0, request).topics;
    let summary: Vec<_> =
        described.iter().map(|topic| (topic.error_code, topic.is_internal, topic.partitions.len())).collect();
    assert_eq!(summary, [(0, true, 50), (ErrorCode::UnknownTopicOrPartition.code(), false, 0)]);

    assert_eq!(produce(&mut client, OFFSETS_TOPIC, 0, 1).await, (ErrorCode::InvalidTopicException.code(), -1));
    let topic = message!(DeleteRecordsTopic {
        name: OFFSETS_TOPIC.into(),
        partitions: vec![DeleteRecordsPartition::default()]
    });
    let response = call!(client, DeleteRecords 2, message!(DeleteRecordsRequest { topics: vec![topic] }));
    assert_eq!(response.topics[0].partitions[0].error_code, ErrorCode::InvalidTopicException.code());
    client.set_client_id(Some("__admin_client"));
    assert_eq!(
        produce(&mut client, "__transaction_state", 0, 1).await.0,
        ErrorCode::InvalidRecord.code(),
        "allowed to write, but the record has no key"
    );
}
