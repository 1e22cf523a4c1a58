//! Admin APIs about the broker itself: log directories, the quorum, features and API versions.

use std::path::Path;

use streamkeeper::protocol::errors::{part_errors, top_level_error};
use streamkeeper::protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use streamkeeper::protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use streamkeeper::protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use streamkeeper::protocol::messages::update_features_request::FeatureUpdateKey;
use streamkeeper::protocol::messages::{
    AlterReplicaLogDirsRequest, ApiVersionsRequest, DescribeLogDirsRequest, DescribeQuorumRequest,
    UnregisterBrokerRequest, UpdateFeaturesRequest,
};
use streamkeeper::protocol::{ApiKey, message};
use streamkeeper::types::ErrorCode;

use super::broker::{Broker, versions};
use super::logs::produce_request;
use crate::samples;
use crate::support::kafka::call;

#[tokio::test(flavor = "multi_thread")]
async fn describe_log_dirs_reports_partition_sizes() {
    let broker = Broker::start().await;
    let name = broker.name("measured");
    let id = broker.topic(&name, 2).await;
    let mut client = broker.connect().await;
    call!(client, Produce 13, produce_request(13, &name, id, "a record", 0));
    for version in versions(ApiKey::DescribeLogDirs) {
        let requested = message!(DescribableLogDirTopic { topic: name.as_str().into(), partitions: vec![1, 0, 0, 9] });
        let request = message!(DescribeLogDirsRequest { topics: Some(vec![requested.clone(), requested]) });
        let dir = call!(client, DescribeLogDirs version, request).results.remove(0);
        assert!(dir.error_code == 0 && Path::new(&*dir.log_dir).has_root(), "{version}: {dir:?}");
        let [topic] = dir.topics.as_slice() else { panic!("{version}: {dir:?}") };
        let mut sizes: Vec<_> =
            topic.partitions.iter().map(|partition| (partition.partition_index, partition.partition_size)).collect();
        sizes.sort_unstable();
        let [(0, size), (1, 0)] = sizes[..] else { panic!("{version}: {sizes:?}") };
        assert!((60..200).contains(&size), "{version}: {size}");
        let has_disk_space = dir.total_bytes >= dir.usable_bytes && dir.usable_bytes > 0;
        assert_eq!(has_disk_space, version >= 4, "{version}: {dir:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn quorum_has_a_single_voter() {
    let broker = Broker::start().await;
    broker.topic(&broker.name("any"), 1).await;
    let mut client = broker.connect().await;
    for version in versions(ApiKey::DescribeQuorum) {
        let partition = PartitionData::default();
        let topic = message!(TopicData { topic_name: "__cluster_metadata".into(), partitions: vec![partition] });
        let response = call!(client, DescribeQuorum version, message!(DescribeQuorumRequest { topics: vec![topic] }));
        let partition = &response.topics[0].partitions[0];
        assert_eq!((response.error_code, partition.error_code, partition.leader_epoch), (0, 0, 1), "{version}");
        let [voter] = partition.current_voters.as_slice() else { panic!("{partition:?}") };
        assert!(voter.replica_id == partition.leader_id && partition.high_watermark > 0, "{partition:?}");
        assert_eq!(response.nodes.len(), usize::from(version >= 2));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn feature_can_only_be_set_to_a_supported_level() {
    let broker = Broker::start().await;
    let mut client = broker.connect().await;
    for version in versions(ApiKey::UpdateFeatures) {
        for (feature, level, code) in [
            ("transaction.version", 2, 0),
            ("transaction.version", 9, ErrorCode::InvalidUpdateVersion.code()),
            ("unheard.of", 1, ErrorCode::InvalidUpdateVersion.code()),
        ] {
            let update = message!(FeatureUpdateKey { feature: feature.into(), max_version_level: level });
            let request = message!(UpdateFeaturesRequest { feature_updates: vec![update] });
            let response = call!(client, UpdateFeatures version, request);
            assert_eq!(response.error_code, code, "{version}: {feature} {level}");
            assert_eq!(response.results.len(), usize::from(version < 2 && code == 0), "{version}: {feature} {level}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn api_versions_lists_every_key_of_kafka_4_4() {
    let broker = Broker::start().await;
    let mut client = broker.connect().await;
    let listed = call!(client, ApiVersions 2, ApiVersionsRequest::default()).api_keys;
    let expected = [0..=3, 8..=51, 55..=55, 57..=57, 60..=61, 64..=66, 68..=69, 74..=81, 83..=94];
    let keys: Vec<i16> = listed.iter().map(|api| api.api_key).collect();
    assert_eq!(keys, expected.into_iter().flatten().collect::<Vec<i16>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn partition_can_only_be_moved_to_its_current_directory() {
    let broker = Broker::start().await;
    let name = broker.name("moved");
    broker.topic(&name, 1).await;
    let mut client = broker.connect().await;
    let log_dir = call!(client, DescribeLogDirs 4, DescribeLogDirsRequest::default()).results.remove(0).log_dir;
    for (path, partition, code) in [
        (&*log_dir, 0, 0),
        (&*log_dir, 1, ErrorCode::UnknownTopicOrPartition.code()),
        ("/nowhere", 0, ErrorCode::LogDirNotFound.code()),
    ] {
        let topic = message!(AlterReplicaLogDirTopic { name: name.as_str().into(), partitions: vec![partition] });
        let dirs = vec![message!(AlterReplicaLogDir { path: path.into(), topics: vec![topic] })];
        let response = call!(client, AlterReplicaLogDirs 2, message!(AlterReplicaLogDirsRequest { dirs: dirs }));
        assert_eq!(response.results[0].partitions[0].error_code, code, "{path} {partition}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_about_other_nodes_are_rejected() {
    let broker = Broker::start().await;
    let mut client = broker.connect().await;
    let mut cases = vec![
        (ApiKey::UnregisterBroker, ErrorCode::BrokerIdNotRegistered.code()),
        (ApiKey::UnregisterController, ErrorCode::ControllerIdNotRegistered.code()),
    ];
    cases.extend([
        (ApiKey::AddRaftVoter, ErrorCode::UnsupportedVersion.code()),
        (ApiKey::RemoveRaftVoter, ErrorCode::UnsupportedVersion.code()),
    ]);
    // Kafka would serve these requests, so send them only to Streamkeeper.
    if broker.http().is_some() {
        cases.extend(
            (83..=87)
                .map(|key| (ApiKey::from_code(key).expect("a known API key"), ErrorCode::UnsupportedVersion.code())),
        );
        let unregister_self = message!(UnregisterBrokerRequest { broker_id: 1 });
        assert_eq!(call!(client, UnregisterBroker 0, unregister_self).error_code, ErrorCode::InvalidRequest.code());
    }
    for (api, code) in cases {
        for version in versions(api) {
            let response = client.send(samples::request(api, version), version).await.expect("a response");
            let error_code = part_errors(&response).first().copied().unwrap_or(top_level_error(&response));
            assert_eq!(error_code, code, "{api:?} v{version}");
        }
    }
}
