//! The topics and the config from which the requests under test are served.

mod discovery;
mod replicas;

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::{MetadataImage, Rng, TimestampMs, TopicId, TopicName};
use streamkeeper_protocol::messages::CreateTopicsRequest;
use streamkeeper_protocol::messages::create_topics_request::CreatableTopic;
use streamkeeper_protocol::messages::create_topics_response::CreatableTopicResult;
use streamkeeper_protocol::{Response, message};
use streamkeeper_state::metadata::{ClusterMetadata, Input};
use streamkeeper_state::{Env, ReplyTo, RequestContext, StateMachine};

/// The metadata state machine of node 1, with its static config.
struct Fixture {
    metadata: ClusterMetadata,
    env: Env,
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
        let mut metadata = ClusterMetadata::default();
        metadata.set_identity("Th7OUTvPTheopy8dM_ffUA".into(), 1);
        Self { metadata, env: Env::new(Arc::new(config), Rng::from_seed(11), TimestampMs(1_000)) }
    }

    fn image(&self) -> &MetadataImage {
        self.metadata.image()
    }

    fn config(&self) -> &Config {
        &self.env.config
    }

    fn topic_id(&self, name: &str) -> TopicId {
        self.image().topic(name).expect("topic exists").id
    }

    /// Creates topics and asserts success.
    fn create_topics(&mut self, topics: &[(&str, i32)]) -> Vec<CreatableTopicResult> {
        let topics = topics.iter().map(|&(name, count)| {
            message!(CreatableTopic { name: name.into(), num_partitions: count, replication_factor: 1 })
        });
        let request = message!(CreateTopicsRequest { topics: topics.collect() });
        self.env.image = Arc::clone(self.metadata.image());
        let input = Input::CreateTopics(RequestContext::internal(ReplyTo(1), 7, request));
        let mut decision = self.metadata.decide(&mut (), &mut self.env, (), input);
        let lsn = self.image().lsn.next();
        for record in &decision.records {
            self.metadata.replay(lsn, record);
        }
        let Response::CreateTopics(response) = decision.replies.remove(0).1.into_inner() else { panic!() };
        assert!(response.topics.iter().all(|topic| topic.error_code == 0), "{response:?}");
        response.topics
    }
}
