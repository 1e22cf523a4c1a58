//! Sample requests for tests: one for every API and version, with their lists populated.

#![allow(clippy::wildcard_imports, reason = "only tests use this module")]

// The integration tests include this module too, so it uses only the public API, through `super`.
mod cluster;
mod shares;

use bytes::Bytes;
use kafka_wire_core::Uuid;

use super::apis::{ApiKey, Request};
use super::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterClientQuotasRequest, AlterConfigsRequest,
    AlterPartitionReassignmentsRequest, ApiVersionsRequest, ConsumerGroupDescribeRequest,
    ConsumerGroupHeartbeatRequest, CreateAclsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest,
    DeleteGroupsRequest, DeleteRecordsRequest, DeleteTopicsRequest, DescribeAclsRequest, DescribeClientQuotasRequest,
    DescribeClusterRequest, DescribeConfigsRequest, DescribeDelegationTokenRequest, DescribeGroupsGenericRequest,
    DescribeGroupsRequest, DescribeLogDirsRequest, DescribeProducersRequest, DescribeQuorumRequest,
    DescribeTopicPartitionsRequest, DescribeTransactionsRequest, DescribeUserScramCredentialsRequest,
    DraftStreamsGroupDescribeRequest, DraftStreamsGroupHeartbeatRequest, ElectLeadersRequest, EndTxnRequest,
    FetchRequest, FindCoordinatorRequest, HeartbeatRequest, IncrementalAlterConfigsRequest, InitProducerIdRequest,
    JoinGroupRequest, LeaveGroupRequest, ListConfigResourcesRequest, ListGroupsRequest, ListOffsetsRequest,
    ListPartitionReassignmentsRequest, ListTransactionsRequest, MetadataRequest, OffsetCommitRequest,
    OffsetDeleteRequest, OffsetFetchRequest, OffsetForLeaderEpochRequest, ProduceRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest, StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, StreamsGroupInitializeRequest,
    StreamsGroupTopologyDescriptionUpdateRequest, SyncGroupRequest, TxnOffsetCommitRequest, UpdateFeaturesRequest,
    WriteTxnMarkersRequest, add_partitions_to_txn_request, alter_client_quotas_request, alter_configs_request,
    alter_partition_reassignments_request, consumer_group_heartbeat_request, create_acls_request,
    create_partitions_request, create_topics_request, delete_acls_request, delete_records_request,
    delete_topics_request, describe_configs_request, describe_log_dirs_request, describe_producers_request,
    describe_quorum_request, describe_topic_partitions_request, describe_user_scram_credentials_request, draft,
    elect_leaders_request, fetch_request, incremental_alter_configs_request, join_group_request, leave_group_request,
    list_offsets_request, metadata_request, offset_commit_request, offset_delete_request, offset_fetch_request,
    offset_for_leader_epoch_request, produce_request, streams_group_heartbeat_request,
    streams_group_topology_description_update_request, sync_group_request, txn_offset_commit_request,
    update_features_request, write_txn_markers_request,
};
use super::{StrBytes, message};

/// Every supported API and version.
pub fn all_versions() -> impl Iterator<Item = (ApiKey, i16)> {
    ApiKey::ALL.iter().flat_map(|api| (api.served().0..=api.served().1).map(move |version| (*api, version)))
}

/// The sample topic's name, or "" for versions that identify topics by id.
fn name(by_name: bool) -> StrBytes {
    if by_name { "orders".into() } else { StrBytes::default() }
}

/// The sample topic's id, or the zero id for versions that identify topics by name.
fn id(by_id: bool) -> Uuid {
    Uuid::from_bytes([if by_id { 7 } else { 0 }; 16])
}

/// Builds a sample request, usually with two items such as partitions or groups.
#[allow(clippy::too_many_lines, reason = "a line for each API")]
pub fn request(api: ApiKey, version: i16) -> Request {
    match api {
        ApiKey::Produce => produce(version).into(),
        ApiKey::Fetch => fetch(version).into(),
        ApiKey::ListOffsets => list_offsets().into(),
        ApiKey::Metadata => metadata(version).into(),
        ApiKey::OffsetCommit => offset_commit(version).into(),
        ApiKey::OffsetFetch => offset_fetch(version).into(),
        ApiKey::FindCoordinator => find_coordinator(version).into(),
        ApiKey::JoinGroup => join_group(version).into(),
        ApiKey::SyncGroup => sync_group(version).into(),
        ApiKey::Heartbeat => message!(HeartbeatRequest { group_id: "g1".into(), member_id: "m1".into() }).into(),
        ApiKey::LeaveGroup => leave_group(version).into(),
        ApiKey::DescribeGroups => message!(DescribeGroupsRequest { groups: vec!["g1".into(), "g2".into()] }).into(),
        ApiKey::ListGroups => ListGroupsRequest::default().into(),
        ApiKey::SaslHandshake => message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }).into(),
        ApiKey::SaslAuthenticate => message!(SaslAuthenticateRequest { auth_bytes: Bytes::from_static(b"x") }).into(),
        ApiKey::ApiVersions => api_versions(version).into(),
        ApiKey::CreateTopics => create_topics().into(),
        ApiKey::DeleteTopics => delete_topics(version).into(),
        ApiKey::DeleteRecords => delete_records().into(),
        ApiKey::InitProducerId => InitProducerIdRequest::default().into(),
        ApiKey::OffsetForLeaderEpoch => offset_for_leader_epoch().into(),
        ApiKey::AddPartitionsToTxn => add_partitions_to_txn(version).into(),
        ApiKey::AddOffsetsToTxn => {
            message!(AddOffsetsToTxnRequest { transactional_id: "t1".into(), group_id: "g1".into() }).into()
        }
        ApiKey::EndTxn => message!(EndTxnRequest { transactional_id: "t1".into(), committed: true }).into(),
        ApiKey::WriteTxnMarkers => write_txn_markers().into(),
        ApiKey::TxnOffsetCommit => txn_offset_commit(version).into(),
        ApiKey::DescribeProducers => describe_producers().into(),
        ApiKey::DescribeTransactions => {
            message!(DescribeTransactionsRequest { transactional_ids: vec!["t1".into(), "t2".into()] }).into()
        }
        ApiKey::ListTransactions => ListTransactionsRequest::default().into(),
        ApiKey::DescribeConfigs => describe_configs().into(),
        ApiKey::CreatePartitions => create_partitions().into(),
        ApiKey::DeleteGroups => message!(DeleteGroupsRequest { groups_names: vec!["g1".into(), "g2".into()] }).into(),
        ApiKey::IncrementalAlterConfigs => incremental_alter_configs().into(),
        ApiKey::AlterConfigs => alter_configs().into(),
        ApiKey::DescribeAcls => {
            message!(DescribeAclsRequest { resource_type_filter: 1, operation: 1, permission_type: 1 }).into()
        }
        ApiKey::CreateAcls => create_acls().into(),
        ApiKey::DeleteAcls => delete_acls().into(),
        ApiKey::DescribeLogDirs => describe_log_dirs().into(),
        ApiKey::DescribeDelegationToken => DescribeDelegationTokenRequest::default().into(),
        ApiKey::AlterReplicaLogDirs => cluster::alter_log_dirs().into(),
        ApiKey::CreateDelegationToken => cluster::create_token().into(),
        ApiKey::RenewDelegationToken => cluster::renew_token().into(),
        ApiKey::ExpireDelegationToken => cluster::expire_token().into(),
        ApiKey::UnregisterBroker => cluster::unregister_broker().into(),
        ApiKey::UnregisterController => cluster::unregister_controller().into(),
        ApiKey::AddRaftVoter => cluster::add_voter().into(),
        ApiKey::RemoveRaftVoter => cluster::remove_voter().into(),
        ApiKey::InitializeShareGroupState => cluster::initialize_state().into(),
        ApiKey::ReadShareGroupState => cluster::read_state().into(),
        ApiKey::WriteShareGroupState => cluster::write_state().into(),
        ApiKey::DeleteShareGroupState => cluster::delete_state().into(),
        ApiKey::ReadShareGroupStateSummary => cluster::read_summary_state().into(),
        ApiKey::ElectLeaders => elect_leaders().into(),
        ApiKey::AlterPartitionReassignments => alter_partition_reassignments().into(),
        ApiKey::ListPartitionReassignments => ListPartitionReassignmentsRequest::default().into(),
        ApiKey::DescribeClientQuotas => DescribeClientQuotasRequest::default().into(),
        ApiKey::AlterClientQuotas => alter_client_quotas().into(),
        ApiKey::DescribeUserScramCredentials => describe_user_scram_credentials().into(),
        ApiKey::AlterUserScramCredentials => alter_user_scram_credentials().into(),
        ApiKey::DescribeQuorum => describe_quorum().into(),
        ApiKey::UpdateFeatures => update_features().into(),
        ApiKey::OffsetDelete => offset_delete().into(),
        ApiKey::DescribeCluster => DescribeClusterRequest::default().into(),
        ApiKey::ListConfigResources => ListConfigResourcesRequest::default().into(),
        ApiKey::DescribeTopicPartitions => describe_topic_partitions().into(),
        ApiKey::ConsumerGroupHeartbeat => consumer_group_heartbeat(version).into(),
        ApiKey::ConsumerGroupDescribe => {
            message!(ConsumerGroupDescribeRequest { group_ids: vec!["g1".into(), "g2".into()] }).into()
        }
        ApiKey::ShareGroupHeartbeat => shares::heartbeat().into(),
        ApiKey::ShareFetch => shares::fetch().into(),
        ApiKey::ShareAcknowledge => shares::acknowledge().into(),
        ApiKey::AlterShareGroupOffsets => shares::alter_offsets().into(),
        ApiKey::DeleteShareGroupOffsets => shares::delete_offsets().into(),
        ApiKey::ShareGroupDescribe => shares::describe().into(),
        ApiKey::DescribeShareGroupOffsets => shares::describe_offsets().into(),
        ApiKey::StreamsGroupHeartbeat => streams_group_heartbeat().into(),
        ApiKey::StreamsGroupTopologyDescriptionUpdate => streams_group_topology_description_update().into(),
        ApiKey::StreamsGroupDescribe => {
            message!(StreamsGroupDescribeRequest { group_ids: vec!["g1".into(), "g2".into()] }).into()
        }
        ApiKey::DraftStreamsGroupHeartbeat => draft_streams_group_heartbeat().into(),
        ApiKey::DraftStreamsGroupDescribe => {
            message!(DraftStreamsGroupDescribeRequest { group_ids: vec!["g1".into(), "g2".into()] }).into()
        }
        ApiKey::DescribeGroupsGeneric => {
            message!(DescribeGroupsGenericRequest { group_ids: vec!["g1".into(), "g2".into()] }).into()
        }
        ApiKey::StreamsGroupInitialize => streams_group_initialize().into(),
    }
}

fn join_group(version: i16) -> JoinGroupRequest {
    let protocol = |name: &str| {
        message!(join_group_request::JoinGroupRequestProtocol {
            name: name.into(),
            metadata: Bytes::from_static(b"topics"),
        })
    };
    message!(JoinGroupRequest {
        group_id: "g1".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 20_000,
        group_instance_id: (version >= 5).then(|| "i1".into()),
        protocol_type: "consumer".into(),
        protocols: vec![protocol("range"), protocol("roundrobin")],
    })
}

fn sync_group(version: i16) -> SyncGroupRequest {
    let assignment = message!(sync_group_request::SyncGroupRequestAssignment {
        member_id: "m1".into(),
        assignment: Bytes::from_static(b"partitions"),
    });
    message!(SyncGroupRequest {
        group_id: "g1".into(),
        generation_id: 1,
        member_id: "m1".into(),
        protocol_type: (version >= 5).then(|| "consumer".into()),
        protocol_name: (version >= 5).then(|| "range".into()),
        assignments: vec![assignment],
    })
}

fn leave_group(version: i16) -> LeaveGroupRequest {
    let member = |name: &str| message!(leave_group_request::MemberIdentity { member_id: name.into() });
    if version < 3 {
        return message!(LeaveGroupRequest { group_id: "g1".into(), member_id: "m1".into() });
    }
    message!(LeaveGroupRequest { group_id: "g1".into(), members: vec![member("m1"), member("m2")] })
}

fn produce(version: i16) -> ProduceRequest {
    use produce_request::{PartitionProduceData, TopicProduceData};
    let partition = |index| message!(PartitionProduceData { index: index, records: Some(Bytes::from_static(b"?")) });
    let topic = message!(TopicProduceData {
        name: name(version < 13),
        topic_id: id(version >= 13),
        partition_data: vec![partition(0), partition(1)],
    });
    message!(ProduceRequest { acks: -1, timeout_ms: 1000, topic_data: vec![topic] })
}

fn fetch(version: i16) -> FetchRequest {
    use fetch_request::{FetchPartition, FetchTopic};
    let partition = |index| message!(FetchPartition { partition: index, partition_max_bytes: 1000 });
    let topic = message!(FetchTopic {
        topic: name(version < 13),
        topic_id: id(version >= 13),
        partitions: vec![partition(0), partition(1)],
    });
    message!(FetchRequest { min_bytes: 1, topics: vec![topic] })
}

fn list_offsets() -> ListOffsetsRequest {
    use list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
    let partition = |index| message!(ListOffsetsPartition { partition_index: index, timestamp: -1 });
    let topic = message!(ListOffsetsTopic { name: name(true), partitions: vec![partition(0), partition(1)] });
    message!(ListOffsetsRequest { replica_id: -1, topics: vec![topic] })
}

fn metadata(version: i16) -> MetadataRequest {
    use metadata_request::MetadataRequestTopic;
    let mut topics = vec![message!(MetadataRequestTopic { name: Some(name(true)) })];
    if version >= 12 {
        topics.push(message!(MetadataRequestTopic { name: None, topic_id: id(true) }));
    }
    message!(MetadataRequest { topics: Some(topics) })
}

fn offset_commit(version: i16) -> OffsetCommitRequest {
    use offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
    let partition = |index| {
        message!(OffsetCommitRequestPartition {
            partition_index: index,
            committed_offset: 5,
            committed_metadata: Some("note".into()),
        })
    };
    let topic = message!(OffsetCommitRequestTopic {
        name: name(version < 10),
        topic_id: id(version >= 10),
        partitions: vec![partition(0), partition(1)],
    });
    message!(OffsetCommitRequest { group_id: "g1".into(), topics: vec![topic] })
}

fn offset_fetch(version: i16) -> OffsetFetchRequest {
    use offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics};
    if version < 8 {
        let topic = message!(OffsetFetchRequestTopic { name: name(true), partition_indexes: vec![0, 1] });
        return message!(OffsetFetchRequest { group_id: "g1".into(), topics: Some(vec![topic]) });
    }
    let topic = message!(OffsetFetchRequestTopics {
        name: name(version < 10),
        topic_id: id(version >= 10),
        partition_indexes: vec![0, 1],
    });
    let group = message!(OffsetFetchRequestGroup { group_id: "g1".into(), topics: Some(vec![topic]) });
    message!(OffsetFetchRequest { groups: vec![group] })
}

fn find_coordinator(version: i16) -> FindCoordinatorRequest {
    if version < 4 {
        return message!(FindCoordinatorRequest { key: "g1".into() });
    }
    message!(FindCoordinatorRequest { coordinator_keys: vec!["g1".into(), "g2".into()] })
}

fn api_versions(version: i16) -> ApiVersionsRequest {
    if version < 3 {
        return ApiVersionsRequest::default();
    }
    message!(ApiVersionsRequest { client_software_name: "test".into(), client_software_version: "1".into() })
}

fn create_topics() -> CreateTopicsRequest {
    use create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
    let config = message!(CreatableTopicConfig { name: "retention.ms".into(), value: Some("1".into()) });
    let assignment = message!(CreatableReplicaAssignment { broker_ids: vec![1] });
    let topic = message!(CreatableTopic {
        name: name(true),
        num_partitions: 2,
        replication_factor: 1,
        assignments: vec![assignment],
        configs: vec![config],
    });
    message!(CreateTopicsRequest { topics: vec![topic], timeout_ms: 1000 })
}

fn delete_topics(version: i16) -> DeleteTopicsRequest {
    use delete_topics_request::DeleteTopicState;
    if version < 6 {
        return message!(DeleteTopicsRequest { topic_names: vec![name(true), "other".into()] });
    }
    let by_name = message!(DeleteTopicState { name: Some(name(true)) });
    let by_id = message!(DeleteTopicState { name: None, topic_id: id(true) });
    message!(DeleteTopicsRequest { topics: vec![by_name, by_id] })
}

fn delete_records() -> DeleteRecordsRequest {
    use delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
    let partition = |index| message!(DeleteRecordsPartition { partition_index: index, offset: 1 });
    let topic = message!(DeleteRecordsTopic { name: name(true), partitions: vec![partition(0), partition(1)] });
    message!(DeleteRecordsRequest { topics: vec![topic] })
}

fn offset_for_leader_epoch() -> OffsetForLeaderEpochRequest {
    use offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
    let partition = |index| message!(OffsetForLeaderPartition { partition: index });
    let topic = message!(OffsetForLeaderTopic { topic: name(true), partitions: vec![partition(0), partition(1)] });
    message!(OffsetForLeaderEpochRequest { topics: vec![topic] })
}

fn add_partitions_to_txn(version: i16) -> AddPartitionsToTxnRequest {
    use add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
    let topics = vec![message!(AddPartitionsToTxnTopic { name: name(true), partitions: vec![0, 1] })];
    if version < 4 {
        return message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: "t1".into(),
            v3_and_below_topics: topics,
        });
    }
    let transaction = message!(AddPartitionsToTxnTransaction { transactional_id: "t1".into(), topics: topics });
    message!(AddPartitionsToTxnRequest { transactions: vec![transaction] })
}

fn write_txn_markers() -> WriteTxnMarkersRequest {
    use write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
    let topic = message!(WritableTxnMarkerTopic { name: name(true), partition_indexes: vec![0, 1] });
    message!(WriteTxnMarkersRequest { markers: vec![message!(WritableTxnMarker { topics: vec![topic] })] })
}

fn txn_offset_commit(version: i16) -> TxnOffsetCommitRequest {
    use txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
    let partition = |index| message!(TxnOffsetCommitRequestPartition { partition_index: index, committed_offset: 5 });
    let topic = message!(TxnOffsetCommitRequestTopic {
        name: name(version < 6),
        topic_id: id(version >= 6),
        partitions: vec![partition(0), partition(1)],
    });
    message!(TxnOffsetCommitRequest { transactional_id: "t1".into(), group_id: "g1".into(), topics: vec![topic] })
}

fn describe_producers() -> DescribeProducersRequest {
    use describe_producers_request::TopicRequest;
    let topic = message!(TopicRequest { name: name(true), partition_indexes: vec![0, 1] });
    message!(DescribeProducersRequest { topics: vec![topic] })
}

fn describe_configs() -> DescribeConfigsRequest {
    use describe_configs_request::DescribeConfigsResource;
    let resource = message!(DescribeConfigsResource {
        resource_type: 2,
        resource_name: name(true),
        configuration_keys: Some(vec!["retention.ms".into()]),
    });
    message!(DescribeConfigsRequest { resources: vec![resource] })
}

fn create_partitions() -> CreatePartitionsRequest {
    use create_partitions_request::{CreatePartitionsAssignment, CreatePartitionsTopic};
    let assignment = message!(CreatePartitionsAssignment { broker_ids: vec![1] });
    let topic = message!(CreatePartitionsTopic { name: name(true), count: 3, assignments: Some(vec![assignment]) });
    message!(CreatePartitionsRequest { topics: vec![topic] })
}

fn incremental_alter_configs() -> IncrementalAlterConfigsRequest {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = message!(AlterableConfig { name: "retention.ms".into(), value: Some("1".into()) });
    let resource =
        message!(AlterConfigsResource { resource_type: 2, resource_name: name(true), configs: vec![config] });
    message!(IncrementalAlterConfigsRequest { resources: vec![resource] })
}

fn alter_configs() -> AlterConfigsRequest {
    use alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let config = message!(AlterableConfig { name: "retention.ms".into(), value: Some("1".into()) });
    let resource =
        message!(AlterConfigsResource { resource_type: 2, resource_name: name(true), configs: vec![config] });
    message!(AlterConfigsRequest { resources: vec![resource] })
}

fn create_acls() -> CreateAclsRequest {
    use create_acls_request::AclCreation;
    let acl = |principal: &str| {
        message!(AclCreation {
            resource_type: 2,
            resource_name: name(true),
            resource_pattern_type: 3,
            principal: principal.into(),
            host: "*".into(),
            operation: 3,
            permission_type: 3,
        })
    };
    message!(CreateAclsRequest { creations: vec![acl("User:a"), acl("User:b")] })
}

fn delete_acls() -> DeleteAclsRequest {
    use delete_acls_request::DeleteAclsFilter;
    let filter = |kind: i8| message!(DeleteAclsFilter { resource_type_filter: kind, operation: 1, permission_type: 1 });
    message!(DeleteAclsRequest { filters: vec![filter(1), filter(2)] })
}

fn describe_log_dirs() -> DescribeLogDirsRequest {
    use describe_log_dirs_request::DescribableLogDirTopic;
    let topic = message!(DescribableLogDirTopic { topic: name(true), partitions: vec![0, 1] });
    message!(DescribeLogDirsRequest { topics: Some(vec![topic]) })
}

fn elect_leaders() -> ElectLeadersRequest {
    use elect_leaders_request::TopicPartitions;
    let topic = message!(TopicPartitions { topic: name(true), partitions: vec![0, 1] });
    message!(ElectLeadersRequest { topic_partitions: Some(vec![topic]) })
}

fn alter_partition_reassignments() -> AlterPartitionReassignmentsRequest {
    use alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
    let partition = |index| message!(ReassignablePartition { partition_index: index, replicas: Some(vec![1]) });
    let topic = message!(ReassignableTopic { name: name(true), partitions: vec![partition(0), partition(1)] });
    message!(AlterPartitionReassignmentsRequest { topics: vec![topic] })
}

fn alter_client_quotas() -> AlterClientQuotasRequest {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    let entry = |user: &str| {
        let entity = message!(EntityData { entity_type: "user".into(), entity_name: Some(user.into()) });
        let op = message!(OpData { key: "consumer_byte_rate".into(), remove: true });
        message!(EntryData { entity: vec![entity], ops: vec![op] })
    };
    message!(AlterClientQuotasRequest { entries: vec![entry("a"), entry("b")] })
}

fn describe_user_scram_credentials() -> DescribeUserScramCredentialsRequest {
    use describe_user_scram_credentials_request::UserName;
    message!(DescribeUserScramCredentialsRequest { users: Some(vec![message!(UserName { name: "a".into() })]) })
}

fn alter_user_scram_credentials() -> super::messages::AlterUserScramCredentialsRequest {
    use super::messages::AlterUserScramCredentialsRequest;
    use super::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
    let upsertion = message!(ScramCredentialUpsertion {
        name: "b".into(),
        mechanism: 1,
        iterations: 4096,
        salt: Bytes::from_static(b"salt"),
        salted_password: Bytes::from_static(&[7; 32]),
    });
    message!(AlterUserScramCredentialsRequest { upsertions: vec![upsertion] })
}

fn describe_quorum() -> DescribeQuorumRequest {
    use describe_quorum_request::{PartitionData, TopicData};
    let partition = |index| message!(PartitionData { partition_index: index });
    let topic = message!(TopicData { topic_name: name(true), partitions: vec![partition(0), partition(1)] });
    message!(DescribeQuorumRequest { topics: vec![topic] })
}

fn update_features() -> UpdateFeaturesRequest {
    use update_features_request::FeatureUpdateKey;
    let update = message!(FeatureUpdateKey { feature: "unheard.of".into(), max_version_level: 1 });
    message!(UpdateFeaturesRequest { feature_updates: vec![update] })
}

fn offset_delete() -> OffsetDeleteRequest {
    use offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
    let partition = |index| message!(OffsetDeleteRequestPartition { partition_index: index });
    let topic = message!(OffsetDeleteRequestTopic { name: name(true), partitions: vec![partition(0), partition(1)] });
    message!(OffsetDeleteRequest { group_id: "g1".into(), topics: vec![topic] })
}

fn describe_topic_partitions() -> DescribeTopicPartitionsRequest {
    use describe_topic_partitions_request::TopicRequest;
    let topic = |name: &str| message!(TopicRequest { name: name.into() });
    message!(DescribeTopicPartitionsRequest { topics: vec![topic("orders"), topic("other")] })
}

fn consumer_group_heartbeat(version: i16) -> ConsumerGroupHeartbeatRequest {
    use consumer_group_heartbeat_request::TopicPartitions;
    message!(ConsumerGroupHeartbeatRequest {
        group_id: "g1".into(),
        member_id: "m1".into(),
        subscribed_topic_names: Some(vec![name(true)]),
        subscribed_topic_regex: (version >= 1).then(|| "orders-.*".into()),
        topic_partitions: Some(vec![message!(TopicPartitions { partitions: vec![0, 1] })]),
    })
}

fn streams_group_heartbeat() -> StreamsGroupHeartbeatRequest {
    use streams_group_heartbeat_request::{KeyValue, Subtopology, TaskIds, TopicInfo, Topology};
    let config = message!(KeyValue { key: "cleanup.policy".into(), value: "compact".into() });
    let changelog = message!(TopicInfo { name: "g1-store-changelog".into(), topic_configs: vec![config] });
    let subtopology = message!(Subtopology {
        subtopology_id: "0".into(),
        source_topics: vec![name(true)],
        state_changelog_topics: vec![changelog],
    });
    let tasks = message!(TaskIds { subtopology_id: "0".into(), partitions: vec![0, 1] });
    message!(StreamsGroupHeartbeatRequest {
        group_id: "g1".into(),
        member_id: "m1".into(),
        topology: Some(message!(Topology { subtopologies: vec![subtopology] })),
        active_tasks: Some(vec![tasks]),
        process_id: Some("p1".into()),
    })
}

fn streams_group_topology_description_update() -> StreamsGroupTopologyDescriptionUpdateRequest {
    use streams_group_topology_description_update_request::{
        TopologyDescription, TopologyDescriptionNode, TopologyDescriptionSubtopology,
    };
    let node =
        message!(TopologyDescriptionNode { name: "source".into(), node_type: 1, source_topics: vec![name(true)] });
    let subtopology = message!(TopologyDescriptionSubtopology { subtopology_id: "0".into(), nodes: vec![node] });
    message!(StreamsGroupTopologyDescriptionUpdateRequest {
        group_id: "g1".into(),
        member_id: "m1".into(),
        topology_description: message!(TopologyDescription { subtopologies: vec![subtopology] }),
    })
}

fn draft_streams_group_heartbeat() -> DraftStreamsGroupHeartbeatRequest {
    let tasks = message!(draft::TaskIds { subtopology: "0".into(), partitions: vec![0, 1] });
    message!(DraftStreamsGroupHeartbeatRequest {
        group_id: "g1".into(),
        topology_id: Some("t1".into()),
        active_tasks: Some(vec![tasks]),
        process_id: [7; 16],
    })
}

fn streams_group_initialize() -> StreamsGroupInitializeRequest {
    let changelog = message!(draft::TopicInfo { name: "g1-store-changelog".into() });
    let subtopology = message!(draft::Subtopology {
        subtopology: "0".into(),
        source_topics: vec![name(true)],
        state_changelog_topics: vec![changelog],
    });
    message!(StreamsGroupInitializeRequest { group_id: "g1".into(), topology: vec![subtopology] })
}
