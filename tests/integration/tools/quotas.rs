//! Tests that the tools wait and retry when a broker throttles them.

use streamkeeper::protocol::batch::{BatchBuilder, NewRecord};
use streamkeeper::protocol::messages::create_topics_response::CreatableTopicResult;
use streamkeeper::protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use streamkeeper::protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use streamkeeper::protocol::messages::{CreateTopicsResponse, FetchResponse, ListOffsetsResponse};
use streamkeeper::protocol::{ApiKey, Request, Response, message};
use streamkeeper::types::ErrorCode;

use super::call;
use crate::support::mock_brokers::MockSpec;

fn list_offsets_response(offset: i64) -> Response {
    let partitions = vec![message!(ListOffsetsPartitionResponse { offset: offset })];
    let topic = message!(ListOffsetsTopicResponse { name: "t".into(), partitions: partitions });
    message!(ListOffsetsResponse { topics: vec![topic] }).into()
}

fn one_record_fetch_response() -> Response {
    let mut batch = BatchBuilder::new();
    batch.push(&NewRecord { value: Some(b"one"), ..NewRecord::default() }).expect("the record fits in the batch");
    let partition = message!(PartitionData { records: Some(batch.build().expect("the batch is not empty").freeze()) });
    let topic = message!(FetchableTopicResponse { topic: "t".into(), partitions: vec![partition] });
    message!(FetchResponse { responses: vec![topic] }).into()
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_fetch_is_retried() {
    let spec = MockSpec::new(&[(ApiKey::ListOffsets, 7), (ApiKey::Fetch, 12)], |request, _, attempt| {
        match (request, attempt) {
            // The lookups alternate between the earliest and the latest offset.
            (Request::ListOffsets(_), _) => Some(list_offsets_response(i64::from(attempt % 2 == 1))),
            (_, 0 | 1) => Some(message!(FetchResponse { throttle_time_ms: 50 }).into()),
            _ => Some(one_record_fetch_response()),
        }
    });
    let broker = spec.start().await;
    assert_eq!(call(&format!("streamkeeper consume t -p 0 -b {}", broker.address)), "out| one\nexit code 0");
    assert_eq!(broker.versions(ApiKey::Fetch.code()).len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_topic_creation_is_retried() {
    let spec = MockSpec::new(&[(ApiKey::CreateTopics, 7)], |_, _, attempt| {
        let results = match attempt {
            0 => [("a", ErrorCode::None), ("b", ErrorCode::ThrottlingQuotaExceeded)],
            _ => [("a", ErrorCode::TopicAlreadyExists), ("b", ErrorCode::None)],
        };
        let topics =
            results.map(|(name, code)| message!(CreatableTopicResult { name: name.into(), error_code: code.code() }));
        Some(message!(CreateTopicsResponse { topics: topics.to_vec() }).into())
    });
    let broker = spec.start().await;
    let output = call(&format!("streamkeeper topics create a b -b {}", broker.address));
    assert_eq!(output, "out| Created topic a.\nout| Created topic b.\nexit code 0");
}
