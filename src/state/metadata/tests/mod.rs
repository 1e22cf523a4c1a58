//! Shared fixture and request builders for the metadata tests.

mod alter;
mod create;
mod delete;
mod describe;
mod legacy_alter;
mod replay;

use std::collections::BTreeMap;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{Authorizer, CollectMap, Rng, TimestampMs};
use streamkeeper_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use streamkeeper_protocol::messages::create_topics_response::CreatableTopicResult;
use streamkeeper_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use streamkeeper_protocol::{Response, message};

use super::*;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

/// The metadata state machine of node 1, with its static config.
struct Fixture {
    metadata: ClusterMetadata,
    env: Env,
    lsn: Lsn,
    /// All records replayed so far.
    history: Vec<Record>,
}

impl Fixture {
    fn new() -> Self {
        Self::with_config(&[])
    }

    fn with_config(settings: &[(&str, &str)]) -> Self {
        let mut config = Config::default();
        for (name, value) in settings {
            config.set(name, value).expect("known key").expect("valid value");
        }
        let env = Env::new(Arc::new(config), Rng::from_seed(11), TimestampMs(1_000));
        let mut fixture = Self { metadata: ClusterMetadata::default(), env, lsn: Lsn(0), history: Vec::new() };
        fixture.metadata.set_identity("Th7OUTvPTheopy8dM_ffUA".into(), 1);
        fixture.env.image = Arc::clone(fixture.metadata.image());
        fixture
    }

    fn replay(&mut self, records: Vec<Record>) {
        self.lsn = self.lsn.next();
        for record in records {
            self.metadata.replay(self.lsn, &record);
            self.history.push(record);
        }
        self.env.image = Arc::clone(self.metadata.image());
    }

    /// Decides and replays an input. Asserts that the reply depends on the latest metadata change.
    fn decide(&mut self, input: Input) -> (Option<Response>, Vec<Effect>) {
        let mut decision = self.metadata.decide(&mut (), &mut self.env, (), input);
        assert_eq!(decision.required_lsn, self.metadata.image().lsn);
        self.replay(std::mem::take(&mut decision.records));
        assert!(decision.replies.len() <= 1);
        (decision.replies.pop().map(|(_, reply)| reply.into_inner()), decision.effects)
    }

    /// Sends a request and asserts that the response can be encoded in the same version.
    fn call(&mut self, version: i16, input: impl Fn(i16) -> Input) -> Response {
        let response = self.decide(input(version)).0.expect("a response");
        response.encode(version, 1).expect("response encodes in its version");
        response
    }

    fn image(&self) -> &MetadataImage {
        self.metadata.image()
    }

    fn config(&self) -> &Config {
        &self.env.config
    }

    /// Creates topics and asserts success.
    fn create_topics(&mut self, topics: &[(&str, i32)]) {
        for (name, partition_count) in topics {
            let created = self.create(vec![new_topic(name, *partition_count, &[])]);
            assert_eq!(created[0].error_code, 0, "{name}: {:?}", created[0].error_message);
        }
    }

    fn topic_id(&self, name: &str) -> TopicId {
        self.image().topic(name).expect("topic exists").id
    }

    fn create(&mut self, topics: Vec<CreatableTopic>) -> Vec<CreatableTopicResult> {
        self.create_with(7, false, topics)
    }

    fn create_with(
        &mut self,
        version: i16,
        validate_only: bool,
        topics: Vec<CreatableTopic>,
    ) -> Vec<CreatableTopicResult> {
        let request = message!(CreateTopicsRequest { topics: topics, validate_only: validate_only });
        match self.call(version, |version| Input::CreateTopics(request_context(version, request.clone()))) {
            Response::CreateTopics(response) => response.topics,
            other => panic!("{other:?}"),
        }
    }

    /// Alters configs and returns each resource's error code and message.
    fn alter(&mut self, resources: Vec<AlterConfigsResource>) -> Vec<(i16, Option<String>)> {
        self.alter_with(1, false, resources)
    }

    fn alter_with(
        &mut self,
        version: i16,
        validate_only: bool,
        resources: Vec<AlterConfigsResource>,
    ) -> Vec<(i16, Option<String>)> {
        let request = message!(IncrementalAlterConfigsRequest { resources: resources, validate_only: validate_only });
        let response =
            self.call(version, |version| Input::IncrementalAlterConfigs(request_context(version, request.clone())));
        let Response::IncrementalAlterConfigs(response) = response else { panic!("{response:?}") };
        let outcomes = response.responses.into_iter();
        outcomes.map(|outcome| (outcome.error_code, outcome.error_message.map(|text| text.to_string()))).collect()
    }

    /// Sets one config and asserts success.
    fn set(&mut self, resource_type: i8, name: &str, key: &str, value: &str) {
        let outcome = self.alter(vec![resource(resource_type, name, &[set(key, value)])]);
        assert_eq!(outcome, [(0, None)], "{key}={value}");
    }

    /// Stores this broker's configs without validation, as an earlier version may have done.
    fn store_broker_configs(&mut self, pairs: &[(&str, &str)]) {
        let value = Some(ConfigValue { configs: configs(pairs) });
        self.replay(vec![Record::BrokerConfig { default: false, value }]);
    }
}

fn request_context<R>(version: i16, request: R) -> RequestContext<R> {
    RequestContext {
        to: ReplyTo(1),
        version,
        client_id: "test".into(),
        client_host: "/127.0.0.1".into(),
        authorizer: Authorizer::default(),
        connection: None,
        principal: None,
        may_reset_offsets: false,
        request,
    }
}

fn new_topic(name: &str, partition_count: i32, configs: &[(&str, &str)]) -> CreatableTopic {
    let configs = configs
        .iter()
        .map(|(name, value)| message!(CreatableTopicConfig { name: (*name).into(), value: Some((*value).into()) }));
    message!(CreatableTopic {
        name: name.into(),
        num_partitions: partition_count,
        replication_factor: 1,
        configs: configs.collect(),
    })
}

fn change(name: &str, operation: i8, value: Option<&str>) -> AlterableConfig {
    message!(AlterableConfig { name: name.into(), config_operation: operation, value: value.map(Into::into) })
}

fn set(name: &str, value: &str) -> AlterableConfig {
    change(name, 0, Some(value))
}

fn unset(name: &str) -> AlterableConfig {
    change(name, 1, None)
}

fn resource(resource_type: i8, name: &str, configs: &[AlterableConfig]) -> AlterConfigsResource {
    message!(AlterConfigsResource {
        resource_type: resource_type,
        resource_name: name.into(),
        configs: configs.to_vec()
    })
}

fn configs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect_map()
}
