//! Tests of `streamkeeper transactions`.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::time::Duration;

use serde_json::{Value, json};
use streamkeeper::protocol::errors::error_response;
use streamkeeper::protocol::messages::DescribeTransactionsResponse;
use streamkeeper::protocol::messages::describe_transactions_response::TransactionState;
use streamkeeper::protocol::{ApiKey, Request, message};
use streamkeeper::types::ErrorCode;

use super::records::{pipe, printed};
use super::{Broker, call};
use crate::support::kafka::TxnProducer;
use crate::support::mock_brokers::MockSpec;

fn json_of(broker: &Broker, line: &str) -> Value {
    let output = broker.call(&format!("streamkeeper transactions {line} --output json"));
    let text: String = output.lines().filter_map(|line| line.strip_prefix("out| ")).collect();
    serde_json::from_str(&text).expect(&output)
}

/// The words of each line of a table.
fn table_of(broker: &Broker, line: &str) -> Vec<Vec<String>> {
    let output = broker.call(&format!("streamkeeper transactions {line}"));
    let rows = output.lines().filter_map(|line| line.strip_prefix("out| "));
    rows.map(|row| row.split_whitespace().map(str::to_owned).collect()).collect()
}

#[tokio::test]
async fn open_transactions_are_listed_oldest_first_with_their_age() {
    let broker = Broker::start().await;
    let mut done = TxnProducer::new(broker.server.bootstrap(), "done").await;
    assert_eq!((done.write("tour-in", 0, 1).await, done.end(true).await), (0, 0));
    assert_eq!(json_of(&broker, ""), json!([]));
    let mut old = TxnProducer::new(broker.server.bootstrap(), "old").await;
    assert_eq!((old.write("tour-in", 1, 1).await, old.write("tour-in", 0, 1).await), (0, 0));
    tokio::time::sleep(Duration::from_millis(1100)).await;
    let mut new = TxnProducer::new(broker.server.bootstrap(), "new").await;
    assert_eq!(new.commit_offset("g", "tour-in", 1).await, 0);

    let table = table_of(&broker, "list --all");
    assert_eq!(table.len(), 4);
    assert_eq!(table[0], ["TRANSACTIONAL-ID", "STATE", "AGE", "TIMEOUT", "TOPICS"]);
    assert_eq!(table[1], ["old", "Ongoing", &table[1][2], "1m", "tour-in"]);
    assert!(matches!(table[1][2].strip_suffix('s').map(str::parse), Some(Ok(1..60))), "{table:?}");
    assert_eq!(table[2], ["new", "Ongoing", &table[2][2], "1m", "__consumer_offsets"]);
    assert_eq!(table[3], ["done", "CompleteCommit", "-", "1m", "-"]);
    assert_eq!(table_of(&broker, "list").len(), 3);

    let listed = &json_of(&broker, "list")[0];
    assert!(matches!(listed["age_ms"].as_i64(), Some(1000..60_000)), "{listed}");
    let described = json_of(&broker, "describe old");
    let expected = json!([{
        "transactional_id": "old",
        "state": "Ongoing",
        "age_ms": described[0]["age_ms"],
        "timeout_ms": 60_000,
        "start_time_ms": listed["start_time_ms"],
        "producer_id": old.producer_id,
        "producer_epoch": old.producer_epoch,
        "partitions": [{ "topic": "tour-in", "partition": 0 }, { "topic": "tour-in", "partition": 1 }],
    }]);
    assert_eq!(described, expected);
}

#[tokio::test]
async fn abort_fences_the_producer_and_lets_a_committed_reader_advance() {
    let broker = Broker::start().await;
    let mut stuck = TxnProducer::new(broker.server.bootstrap(), "stuck").await;
    let mut other = TxnProducer::new(broker.server.bootstrap(), "other").await;
    assert_eq!((stuck.write("tour-in", 1, 3).await, other.write("tour-in", 0, 1).await), (0, 0));
    assert_eq!(pipe(&broker.server, "streamkeeper produce tour-in -p 1", "after\n").0, 0);
    let consume = || pipe(&broker.server, "streamkeeper consume tour-in -p 1 --isolation-level read_committed", "");
    let (exit_code, blocked) = consume();
    assert!(exit_code == 1 && blocked.contains("an open transaction stops reading tour-in-1 at offset 0"), "{blocked}");

    let fenced =
        "Fenced the producer of 'stuck'. Its transaction is aborted, unless it committed while this command ran.";
    broker.check(&[("streamkeeper transactions abort stuck", &format!("out| {fenced}\nexit code 0"))]);
    assert_eq!(consume(), printed("after\n"));
    assert_eq!(stuck.end(true).await, ErrorCode::ProducerFenced.code());
    let expected = json!([{ "transactional_id": "other", "fenced_producer_id": other.producer_id }]);
    assert_eq!(json_of(&broker, "abort other"), expected);
}

#[tokio::test]
async fn abort_changes_nothing_without_an_open_transaction() {
    let broker = Broker::start().await;
    let mut idle = TxnProducer::new(broker.server.bootstrap(), "payments").await;
    assert_eq!((idle.write("tour-in", 1, 1).await, idle.end(true).await), (0, 0));
    let before = json_of(&broker, "list --all");
    let unknown = "transactional id 'paymnts' was not found (did you mean payments?); \
                   `streamkeeper transactions list --all -b SERVER` shows those you may see";
    for (arguments, error) in [
        (
            "abort payments",
            "transactional id 'payments' has no open transaction (state CompleteCommit); nothing was changed",
        ),
        ("abort paymnts", unknown),
        ("describe paymnts", unknown),
        ("abort", "'abort' takes one transactional id"),
        ("abort payments other", "'abort' takes one transactional id"),
        ("abort payments --all", "--all can be used only with list"),
        ("list payments", "Unexpected argument 'payments'"),
        ("abrot payments", "'abrot' is not a valid action (did you mean abort?); use one of list, describe, abort"),
    ] {
        broker.check(&[(&format!("streamkeeper transactions {arguments}"), &format!("err| {error}\nexit code 1"))]);
    }
    assert_eq!(json_of(&broker, "list --all"), before);
    assert_eq!((idle.write("tour-in", 1, 1).await, idle.end(true).await), (0, 0));
}

/// Only Kafka has prepare states, and only Kafka returns `CONCURRENT_TRANSACTIONS` while it aborts.
#[tokio::test(flavor = "multi_thread")]
async fn abort_reports_a_transaction_that_is_still_ending() {
    let apis = &[(ApiKey::FindCoordinator, 3), (ApiKey::DescribeTransactions, 0), (ApiKey::InitProducerId, 4)];
    let spec = MockSpec::new(apis, |request, version, _| {
        let Request::DescribeTransactions(request) = request else {
            return Some(error_response(request, version, ErrorCode::ConcurrentTransactions));
        };
        // Each id is the name of its state.
        let id = &request.transactional_ids[0];
        let state = message!(TransactionState {
            transactional_id: id.clone(),
            transaction_state: id.clone(),
            transaction_start_time_ms: 1_600_000_000_500,
            transaction_timeout_ms: 90_000,
            producer_id: 7,
            producer_epoch: 2,
        });
        Some(message!(DescribeTransactionsResponse { transaction_states: vec![state] }).into())
    });
    let brokers = spec.start().await;
    for (arguments, expected) in [
        ("describe Ongoing", " 1m30s   2020-09-13T12:26:40Z 7           2     -\nexit code 0"),
        ("abort PrepareCommit", "is already ending (state PrepareCommit); nothing was changed\nexit code 1"),
        ("abort Ongoing", "so it may have taken effect. Check before you repeat it.\nexit code 1"),
    ] {
        let output = call(&format!("streamkeeper transactions {arguments} --timeout 2s -b {}", brokers.address));
        assert!(output.ends_with(expected), "{output}");
    }
}
