//! Kafka requests that the broker sends to its own runtime, without a connection and without authorization.

use std::collections::BTreeMap;
use std::net::IpAddr;

use streamkeeper_base::config::NewTopic;
use streamkeeper_base::types::ErrorCode;
use streamkeeper_node::history::Requester;
use streamkeeper_node::{Handle, Input, Unavailable};
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest};
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::{RequestContext, metadata};

const CREATE_TOPICS_VERSION: i16 = 7;

tokio::task_local! {
    /// The address of the client whose HTTP connection the task serves.
    pub(super) static PEER: IpAddr;
}

/// The sender of the current task's requests. HTTP has no users.
pub fn requester() -> Requester {
    Requester::new(None, "streamkeeper", &PEER.try_with(IpAddr::to_string).unwrap_or_default())
}

/// A topic that could not be created.
pub struct Rejection {
    pub name: String,
    pub reason: String,
    pub already_exists: bool,
}

/// Submits a request as the runtime input that `input` builds, and waits for the response.
pub async fn submit<R>(
    handle: &Handle,
    version: i16,
    request: R,
    input: fn(RequestContext<R>) -> Input,
) -> Result<Response, Unavailable> {
    let client_host = requester().host.into();
    let context = |to| RequestContext { client_host, ..RequestContext::internal(to, version, request) };
    let slot = handle.reserve().await?;
    slot.submit(|to| input(context(to))).await
}

/// Creates topics. Returns the first topic that was rejected, if any.
pub async fn create_topics(
    handle: &Handle,
    topics: &[&NewTopic],
    validate_only: bool,
) -> Result<Option<Rejection>, Unavailable> {
    let topics = topics.iter().copied().map(creatable).collect();
    let request = message!(CreateTopicsRequest { topics: topics, validate_only: validate_only });
    let input = |context| Input::Metadata(metadata::Input::CreateTopics(context));
    let Response::CreateTopics(response) = submit(handle, CREATE_TOPICS_VERSION, request, input).await? else {
        return Err(Unavailable::unexpected_reply("Response::CreateTopics"));
    };
    let rejected = response.topics.iter().find(|topic| topic.error_code != ErrorCode::None.code());
    Ok(rejected.map(|topic| Rejection {
        name: topic.name.to_string(),
        reason: topic.error_message.as_ref().map(ToString::to_string).unwrap_or_default(),
        already_exists: topic.error_code == ErrorCode::TopicAlreadyExists.code(),
    }))
}

/// New values of configs by name. `None` resets a config to its default.
pub type ConfigChanges = BTreeMap<String, Option<String>>;

/// Changes a topic's configs. Returns the reason if that was rejected.
pub async fn alter_topic(
    handle: &Handle,
    topic: &str,
    changes: &ConfigChanges,
    validate_only: bool,
) -> Result<Option<String>, Unavailable> {
    let config = |(key, value): (&String, &Option<String>)| {
        message!(AlterableConfig {
            name: key.as_str().into(),
            // 0 sets a config, and 1 deletes it.
            config_operation: value.is_none().into(),
            value: value.as_deref().map(Into::into),
        })
    };
    let resources = vec![message!(AlterConfigsResource {
        resource_type: metadata::config_resource::TOPIC,
        resource_name: topic.into(),
        configs: changes.iter().map(config).collect(),
    })];
    let request = message!(IncrementalAlterConfigsRequest { resources: resources, validate_only: validate_only });
    let input = |context| Input::Metadata(metadata::Input::IncrementalAlterConfigs(context));
    let Response::IncrementalAlterConfigs(response) = submit(handle, 1, request, input).await? else {
        return Err(Unavailable::unexpected_reply("Response::IncrementalAlterConfigs"));
    };
    let rejected = response.responses.iter().find(|resource| resource.error_code != ErrorCode::None.code());
    Ok(rejected.map(|resource| resource.error_message.as_deref().unwrap_or_default().to_owned()))
}

fn creatable(topic: &NewTopic) -> CreatableTopic {
    let config = |(key, value): (&String, &String)| {
        message!(CreatableTopicConfig { name: key.as_str().into(), value: Some(value.as_str().into()) })
    };
    message!(CreatableTopic {
        name: topic.name.as_str().into(),
        num_partitions: topic.partition_count.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        configs: topic.configs.iter().map(config).collect(),
    })
}
