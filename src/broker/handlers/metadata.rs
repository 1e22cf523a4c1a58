//! Metadata and `DescribeTopicPartitions`, served from the metadata image. Requested topics that do not exist may be
//! auto-created.

use streamkeeper_base::types::{ErrorCode, TopicName};
use streamkeeper_node::Input;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::Response;
use streamkeeper_protocol::messages::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, MetadataRequest, MetadataResponse,
};
use streamkeeper_state::metadata;

use super::cluster::discovery;
use crate::authorization::RequestAuthorizer;
use crate::context::Context;
use crate::lookups::Lookup;

/// Handles a Metadata request. The response already includes any topic that the request auto-created, so the client's
/// first send to that topic succeeds. With Kafka the client needs a second Metadata request, and logs a warning in
/// between.
pub(crate) fn start(context: &Context, request: MetadataRequest) -> Work<MetadataResponse> {
    with_auto_create(context, move |context| build_response(context, &request))
}

/// Handles `DescribeTopicPartitions`, which auto-creates only internal topics.
pub(crate) fn describe_partitions(
    context: &Context,
    request: DescribeTopicPartitionsRequest,
) -> Work<DescribeTopicPartitionsResponse> {
    with_auto_create(context, move |context| {
        let handle = context.handle();
        let response =
            discovery::describe_topic_partitions(&handle.image(), handle.config(), &context.authorizer(), &request);
        let unknown_topic_code = ErrorCode::UnknownTopicOrPartition.code();
        let missing =
            response.topics.iter().filter(|topic| topic.is_internal && topic.error_code == unknown_topic_code);
        let to_create = missing.filter_map(|topic| topic.name.as_deref()).map(TopicName::from).collect();
        (response, to_create)
    })
}

/// Builds a response with `build`. If `build` also returns topics to auto-create, creates them and calls `build` again.
fn with_auto_create<R: Into<Response> + 'static>(
    context: &Context,
    build: impl Fn(&Context) -> (R, Vec<TopicName>) + Send + 'static,
) -> Work<R> {
    let (response, topics) = build(context);
    if topics.is_empty() {
        return Work::Done(Outcome::Response(response));
    }
    let context = context.clone();
    Work::running(async move {
        if let Ok(slot) = context.handle().reserve().await {
            // A topic that could not be created is reported as unknown, and the client retries.
            let create = |to| Box::new(Input::Metadata(metadata::Input::AutoCreateTopics { to, topics }));
            let created = slot.submit(|to| Input::Requested(context.requester(), create(to))).await;
            if let Ok(Response::CreateTopics(created)) = created
                && let Some(reason) = created.topics.first().and_then(|topic| topic.error_message.as_deref())
            {
                context.log_rejection(&format!("a topic that it uses cannot be auto-created: {reason}"));
            }
        }
        let (response, _) = build(&context);
        Outcome::Response(response)
    })
}

/// Builds the response from the current metadata, and lists the topics to auto-create.
pub(crate) fn build_response(context: &Context, request: &MetadataRequest) -> (MetadataResponse, Vec<TopicName>) {
    let handle = context.handle();
    let address = (&*context.endpoint.host, context.endpoint.port);
    let (mut response, mut to_create) =
        discovery::metadata(&handle.image(), handle.config(), address, request, context.version);
    if let Some(authorizer) = RequestAuthorizer::of(context) {
        authorizer.filter_metadata(request, &mut response, &mut to_create);
    }

    if let Some(lookup) = Lookup::of(&response, &context.client_id, &context.client_host) {
        context.shared.registry.lookups.record(lookup, &context.last_lookup);
    }
    (response, to_create)
}

#[cfg(test)]
mod tests {
    use streamkeeper_node::{Reply, Unavailable};
    use streamkeeper_protocol::message;
    use streamkeeper_protocol::messages::CreateTopicsResponse;
    use streamkeeper_protocol::messages::metadata_request::MetadataRequestTopic;

    use super::*;
    use crate::testing::{Fixture, response_of};

    /// Requests the topics `missing` and `orders`.
    fn send(fixture: &Fixture, may_create: bool) -> Work {
        let topics = ["missing", "orders"].map(|name| message!(MetadataRequestTopic { name: Some(name.into()) }));
        let request =
            message!(MetadataRequest { topics: Some(topics.to_vec()), allow_auto_topic_creation: may_create });
        start(&fixture.context(12), request).erase()
    }

    /// The error of each topic.
    async fn errors(work: Work) -> Vec<i16> {
        let response = response_of(work).await;
        response.encode(12, 1).expect("the response encodes in its version");
        let Response::Metadata(response) = response else { panic!() };
        let broker = &response.brokers[0];
        assert_eq!((broker.node_id, &*broker.host, broker.port), (1, "broker.example", 9092));
        response.topics.iter().map(|topic| topic.error_code).collect()
    }

    #[tokio::test]
    async fn missing_topic_is_auto_created_before_the_response_if_allowed() {
        let mut fixture = Fixture::new();
        fixture.topic("orders", 1, &[]);
        assert_eq!(errors(send(&fixture, false)).await, [3, 0]);
        assert!(fixture.inbox.drain().is_empty());
        let created = || Ok(Reply::Response(CreateTopicsResponse::default().into()));
        for (outcome, expected) in [(Err(Unavailable::Stopping), [3, 0]), (created(), [3, 0]), (created(), [0, 0])] {
            let task = tokio::spawn(errors(send(&fixture, true)));
            let submission = fixture.inbox.next().await.remove(0);
            let Input::Metadata(metadata::Input::AutoCreateTopics { topics, .. }) = submission.input() else {
                panic!()
            };
            assert_eq!(topics.iter().map(streamkeeper_base::types::TopicName::as_str).collect::<Vec<_>>(), ["missing"]);
            if expected == [0, 0] {
                fixture.topic("missing", 1, &[]);
            }
            submission.reply(outcome);
            assert_eq!(task.await.unwrap(), expected);
        }
    }
}
