//! Turns a [`Catalog`] into the requests that create its topics, offsets, topologies, configs and ACLs.

use streamkeeper_base::config::{Config, NewTopic, TopicConfig};
use streamkeeper_base::types::{CollectMap, ErrorCode};
use streamkeeper_client::admin::{
    AclEntry, CommittedOffset, ConfigResourceType, GroupType, ResourcePattern, TopicPartition, acl_creation,
    creatable_topic,
};
use streamkeeper_cluster::access;
use streamkeeper_node::{ClusterInput, Input, Unavailable};
use streamkeeper_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use streamkeeper_protocol::messages::{
    AlterShareGroupOffsetsRequest, CreateAclsRequest, CreateTopicsRequest, IncrementalAlterConfigsRequest,
    OffsetCommitRequest,
};
use streamkeeper_protocol::{Response, StrBytes, message};
use streamkeeper_state::{coordinator, metadata};

use crate::catalog::{Catalog, Configs, Topic, Unsupported};
use crate::offline::NewState;
use crate::{BackupError, rejected};

/// The new broker's state, and notes on the configs that it lacks.
pub(super) fn build(catalog: &Catalog, config: &Config) -> Result<(NewState, Vec<String>), BackupError> {
    let mut with_authorizer = config.clone();
    "StandardAuthorizer".clone_into(&mut with_authorizer.authorizer_class_name);
    let ids = catalog.topics.iter().map(|(name, topic)| (name.as_str().into(), topic.id)).collect_map();
    let mut state = NewState::new(with_authorizer, catalog.cluster_id.clone(), ids);
    let mut unsupported = Unsupported::default();

    for (name, topic) in &catalog.topics {
        let mut configs = topic.configs.clone();
        if TopicConfig::validate(config, &Configs::new(), &configs).is_err() {
            let is_rejected = |key: &String, value: &mut String| {
                TopicConfig::validate(config, &Configs::new(), &Configs::from([(key.clone(), value.clone())])).is_err()
            };
            for (key, value) in configs.extract_if(.., is_rejected) {
                unsupported.add(&key, &value, format!("topic {name}"));
            }
        }
        create_topic(&mut state, name, topic, configs).map_err(cannot_copy("topic", name))?;
    }
    for (id, configs) in &catalog.group_configs {
        for (key, value) in configs {
            if set_group_config(&mut state, id, key, value).is_err() {
                unsupported.add(key, value, format!("group {id}"));
            }
        }
    }
    for (id, group) in &catalog.groups {
        let offsets: Vec<_> = group.offsets.iter().collect();
        for of_topic in offsets.chunk_by(|(previous, _), (next, _)| previous.topic == next.topic) {
            let store = if group.kind == Some(GroupType::Share) { set_start_offsets } else { commit };
            store(&mut state, catalog, id, of_topic).map_err(cannot_copy("group", id))?;
        }
        if let Some(topology) = group.topology.as_ref().filter(|it| !it.subtopologies.is_empty() && !offsets.is_empty())
        {
            let is_reset = offsets.iter().all(|(partition, committed)| {
                committed.metadata.is_empty()
                    && catalog.logs.get(partition).is_some_and(|log| committed.offset == log.start)
            });
            state.import_topology(&id.as_str().into(), &topology.to_wire(), is_reset);
        }
    }
    for (resource, entry) in &catalog.acls {
        create_acl(&mut state, resource, entry).map_err(cannot_copy("an ACL on", &resource.name))?;
    }

    Ok((state, unsupported.notes("which this broker does not support").collect()))
}

/// Why a request has failed.
struct Refusal(String);

impl From<Unavailable> for Refusal {
    fn from(reason: Unavailable) -> Self {
        Self(reason.to_string())
    }
}

fn cannot_copy(noun: &str, name: &str) -> impl FnOnce(Refusal) -> BackupError {
    move |Refusal(reason)| rejected(&format!("cannot copy {noun} {name}: {reason}; to raise a limit, use --override"))
}

/// Fails with the first error of a response.
fn check(response: Response) -> Result<(), Refusal> {
    let results: Vec<(i16, Option<StrBytes>)> = match response {
        Response::CreateTopics(it) => it.topics.into_iter().map(|it| (it.error_code, it.error_message)).collect(),
        Response::CreateAcls(it) => it.results.into_iter().map(|it| (it.error_code, it.error_message)).collect(),
        Response::IncrementalAlterConfigs(it) => it.responses.into_iter().map(|it| (it.error_code, None)).collect(),
        Response::OffsetCommit(it) => {
            it.topics.into_iter().flat_map(|topic| topic.partitions).map(|it| (it.error_code, None)).collect()
        }
        Response::AlterShareGroupOffsets(it) => {
            let partitions = it.responses.into_iter().flat_map(|topic| topic.partitions);
            partitions.map(|it| (it.error_code, it.error_message)).chain([(it.error_code, it.error_message)]).collect()
        }
        _ => return Err(Unavailable::unexpected_reply("the request's response").into()),
    };
    let Some((code, message)) = results.into_iter().find(|(code, _)| *code != 0) else { return Ok(()) };
    let name = || ErrorCode::from_code(code).map_or_else(|| code.to_string(), |error| error.name().to_owned());
    Err(Refusal(message.map_or_else(name, |message| message.trim_end_matches('.').to_owned())))
}

fn create_topic(state: &mut NewState, name: &str, topic: &Topic, configs: Configs) -> Result<(), Refusal> {
    let mut new_topic = NewTopic::new(name);
    new_topic.partition_count = Some(topic.partition_count.try_into().unwrap_or(i32::MAX));
    new_topic.replication_factor = Some(1);
    new_topic.configs = configs;
    let topics = vec![creatable_topic(&new_topic, 7)];
    let input = |context| Input::Metadata(metadata::Input::CreateTopics(context));
    check(state.request(7, message!(CreateTopicsRequest { topics: topics }), input)?)
}

fn set_group_config(state: &mut NewState, id: &str, key: &str, value: &str) -> Result<(), Refusal> {
    let resources = vec![message!(AlterConfigsResource {
        resource_type: ConfigResourceType::Group as i8,
        resource_name: id.into(),
        configs: vec![message!(AlterableConfig { name: key.into(), value: Some(value.into()) })],
    })];
    let input = |context| Input::Metadata(metadata::Input::IncrementalAlterConfigs(context));
    check(state.request(1, message!(IncrementalAlterConfigsRequest { resources: resources }), input)?)
}

type OffsetsOfTopic<'a> = [(&'a TopicPartition, &'a CommittedOffset)];

fn topic_of(offsets: &OffsetsOfTopic<'_>) -> StrBytes {
    offsets.first().map(|(partition, _)| partition.topic.as_str().into()).unwrap_or_default()
}

/// A group that has read into an open transaction would be beyond the end of the copy.
fn within_copy(catalog: &Catalog, partition: &TopicPartition, offset: i64) -> i64 {
    let log = catalog.logs.get(partition).filter(|log| offset <= log.high_watermark);
    log.map_or(offset, |log| offset.min(log.end))
}

/// The offsets lose their leader epochs, which are those of the source.
fn commit(state: &mut NewState, catalog: &Catalog, id: &str, offsets: &OffsetsOfTopic<'_>) -> Result<(), Refusal> {
    let partitions = offsets.iter().map(|(partition, committed)| {
        message!(OffsetCommitRequestPartition {
            partition_index: partition.partition,
            committed_offset: within_copy(catalog, partition, committed.offset),
            committed_leader_epoch: -1,
            committed_metadata: Some(committed.metadata.as_str().into()),
        })
    });
    let topics = vec![message!(OffsetCommitRequestTopic { name: topic_of(offsets), partitions: partitions.collect() })];
    let request =
        message!(OffsetCommitRequest { group_id: id.into(), generation_id_or_member_epoch: -1, topics: topics });
    check(state.request(8, request, |context| Input::Coordinator(coordinator::Input::OffsetCommit(context)))?)
}

fn set_start_offsets(
    state: &mut NewState,
    catalog: &Catalog,
    id: &str,
    offsets: &OffsetsOfTopic<'_>,
) -> Result<(), Refusal> {
    let partitions = offsets.iter().map(|(partition, start)| {
        message!(AlterShareGroupOffsetsRequestPartition {
            partition_index: partition.partition,
            start_offset: within_copy(catalog, partition, start.offset),
        })
    });
    let topic = message!(AlterShareGroupOffsetsRequestTopic {
        topic_name: topic_of(offsets),
        partitions: partitions.collect()
    });
    let request = message!(AlterShareGroupOffsetsRequest { group_id: id.into(), topics: vec![topic] });
    check(state.request(0, request, |context| Input::Coordinator(coordinator::Input::AlterShareGroupOffsets(context)))?)
}

fn create_acl(state: &mut NewState, resource: &ResourcePattern, entry: &AclEntry) -> Result<(), Refusal> {
    let creations = vec![acl_creation(resource, entry)];
    let input = |context| Input::Extension(ClusterInput::Access(access::Input::CreateAcls(context)));
    check(state.request(3, message!(CreateAclsRequest { creations: creations }), input)?)
}
