//! Merging, paging, jumping and tailing in `/api/browse`, and its bounds on work and memory.

use serde_json::{Value, json};
use streamkeeper::Clock;
use streamkeeper::protocol::batch::{BatchBuilder, Compression, NewRecord};

use super::harness::{Broker, base64, column, text};
use crate::support::kafka::{TxnProducer, call, connect, delete_prefix, produce_request};

fn at(partition: i64, timestamp_ms: i64) -> Value {
    json!({ "partition": partition, "timestamp_ms": timestamp_ms, "value": base64(format!("at {timestamp_ms}")) })
}

/// Appends one compressed batch to partition 0.
async fn append_batch(broker: &Broker, values: impl Iterator<Item = Vec<u8>>) {
    let mut batch = BatchBuilder::new().compression(Compression::Zstd);
    let timestamp = Clock::system().wall();
    for value in values {
        batch.push(&NewRecord { timestamp, value: Some(&value), ..NewRecord::default() }).expect("a valid record");
    }
    let mut request = produce_request("t", 0, 1);
    request.topic_data[0].partition_data[0].records = Some(batch.build().expect("a valid batch").freeze());
    let mut client = connect(broker.server.bootstrap()).await;
    assert_eq!(call!(client, Produce 9, request).responses[0].partition_responses[0].error_code, 0);
}

#[test]
fn partitions_are_merged_by_time_in_both_directions_and_from_any_start() {
    let broker = Broker::start(4);
    // Partition 3 stays empty.
    broker.append((0..200).map(|time| at(time * time % 7 % 3, time)));
    let times = |parameters, start| column(&broker.pages(parameters, start), "timestamp_ms");
    assert_eq!(times("direction=newer&limit=7", ""), (0..200).collect::<Vec<_>>());
    assert_eq!(times("limit=7", ""), (0..200).rev().collect::<Vec<_>>());
    assert_eq!(times("direction=newer", "time=190"), (190..200).collect::<Vec<_>>());
    assert_eq!(times("direction=older", "time=3"), [3, 2, 1, 0]);
    assert_eq!(times("direction=newer", "time=200"), [0; 0]);
    assert_eq!(times("partition=0", "offset=2"), [14, 7, 0]);
    assert_eq!(times("partition=0&direction=newer", "offset=27"), [189, 196]);

    let pages = broker.pages("limit=10", "");
    assert_eq!([&pages[1]["preceding"], &pages[1]["scanned"], &pages[1]["remaining"]], [10, 10, 180]);
    let previous = broker.get(&format!("browse?topic=t&direction=newer&cursor={}", text(&pages[1]["start"])));
    assert_eq!(column(&[previous], "timestamp_ms"), (190..200).collect::<Vec<_>>());
}

#[tokio::test]
async fn every_record_appears_once_despite_unordered_timestamps_and_deleted_records() {
    let broker = Broker::start(3);
    let padded = |index: i64| {
        let value = base64(format!("{} {}", ["even", "odd"][usize::from(index % 2 == 1)], "x".repeat(900)));
        json!({ "partition": index % 3, "timestamp_ms": index * 7919 % 101, "value": value })
    };
    broker.append((0..600).map(padded));
    delete_prefix(&mut connect(broker.server.bootstrap()).await, "t", 1, 25).await;
    for (parameters, step) in
        [("direction=older", 1), ("direction=newer", 1), ("q=even", 2), ("direction=newer&q=even", 2)]
    {
        let pages = broker.pages(parameters, "");
        let positions = column(&pages, "offset").into_iter().zip(column(&pages, "partition"));
        let mut indexes: Vec<_> = positions.map(|(offset, partition)| offset * 3 + partition).collect();
        indexes.sort_unstable();
        let expected: Vec<_> = (0..600).step_by(step).filter(|index| index % 3 != 1 || *index >= 75).collect();
        assert_eq!(indexes, expected, "{parameters}");
    }
    let error = "partition 1 of topic t has no record at offset 24: it has been deleted";
    assert_eq!(broker.try_get("record?topic=t&partition=1&offset=24"), (404, json!({ "error": error })));
}

#[tokio::test]
async fn tail_returns_new_records_and_those_whose_transaction_was_open() {
    let broker = Broker::start(2);
    broker.append([at(0, 1), at(1, 2)]);
    let mut producer = TxnProducer::new(broker.server.bootstrap(), "p").await;
    assert_eq!(producer.write("t", 0, 1).await, 0);
    let first = broker.get("browse?topic=t");
    assert_eq!(first["records"][0]["withheld"], "unstable");

    assert_eq!(producer.end(false).await, 0);
    broker.append([at(1, 3)]);
    let second = broker.get(&format!("browse?topic=t&since={}", text(&first["stable"])));
    let records = second["records"].as_array().expect("a list of records");
    let summaries: Vec<_> =
        records.iter().map(|row| json!([row["partition"], row["offset"], row["withheld"]])).collect();
    assert_eq!(summaries, [json!([0, 1, "aborted"]), json!([1, 1, null])]);
    assert_eq!(broker.get(&format!("browse?topic=t&since={}", text(&second["stable"])))["records"], json!([]));
    let (status, marker) = broker.try_get("record?topic=t&partition=0&offset=2");
    assert!(status == 404 && text(&marker["error"]).contains("transaction marker"), "{marker}");
}

#[tokio::test]
async fn search_in_one_large_batch_is_split_into_requests_that_miss_nothing() {
    let broker = Broker::start(1);
    // Each word counts as a pass over the whole value. Words at its start keep the test quick.
    let value = |index| [if index == 10 { &b"\xff"[..] } else { b"\xffa b c d e f g h" }, &vec![0; 75_000]].concat();
    append_batch(&broker, (0..32).map(value)).await;
    let matches: Vec<i64> = (0..32).filter(|offset| *offset != 10).collect();
    for (direction, expected) in [("newer", matches.clone()), ("older", matches.into_iter().rev().collect())] {
        let pages = broker.pages(&format!("direction={direction}&q={}", "a b c d e f g h".replace(' ', "%20")), "");
        assert!(pages.len() > 1, "{direction}");
        assert_eq!(column(&pages, "offset"), expected);
        assert_eq!(pages.iter().filter_map(|page| page["scanned"].as_i64()).sum::<i64>(), 32);
    }
}

#[tokio::test]
async fn huge_record_is_truncated_and_a_search_reports_that() {
    let broker = Broker::start(1);
    append_batch(&broker, std::iter::once(format!("a{}", "é".repeat(1_500_000)).into_bytes())).await;
    let page = broker.get("browse?topic=t&q=a");
    let listed = &page["records"][0]["value"];
    let full = &broker.get("record?topic=t&partition=0&offset=0")["value"];
    assert_eq!(page["has_skipped_bytes"], true);
    // Each limit falls inside a character.
    assert_eq!([listed, full].map(|field| text(&field["text"]).len()), [(16 << 10) - 1, (2 << 20) - 1]);
    assert_eq!(json!([full["is_cut"], full["bytes"], full["base64"]]), json!([true, 3_000_001, null]));
}

#[test]
fn search_finds_characters_that_json_has_escaped() {
    let broker = Broker::start(1);
    let values = [r#"["M\u00fcller \uD83D\uDE00"]"#, "Müller 😀", "Muller"];
    broker.append(values.map(|value| json!({ "value": base64(value) })));
    assert_eq!(broker.search("müller 😀", "in=value"), [0, 1]);
    assert_eq!(broker.search("MÜLLER", "in=value"), [0, 1]);
}

#[test]
fn invalid_parameters_are_rejected_with_a_reason() {
    let broker = Broker::start(2);
    for (parameters, status, error) in [
        ("", 400, "missing parameter 'topic'"),
        ("topic=x", 404, "topic x does not exist"),
        ("topic=t&partition=2", 404, "partition 2 of topic t does not exist"),
        ("topic=t&offset=-1", 400, "invalid offset \"-1\": expected a non-negative integer"),
        ("topic=t&offset=1&time=1", 400, "pass only one of the parameters 'offset', 'time' and 'cursor'"),
        ("topic=t&cursor=1.2.3", 400, "invalid cursor: it does not come from a response for these partitions"),
        ("topic=t&limit=51", 400, "invalid limit 51: must be between 1 and 50"),
        ("topic=t&direction=up", 400, "invalid direction \"up\": expected one of older, newer"),
        ("topic=t&value_layout=time", 400, "invalid value_layout \"time\": expected one of auto, plain, timestamped"),
        (
            &format!("topic=t&q={}", "a%20".repeat(17)),
            400,
            "the search text is too long: the limits are 1000 bytes and 16 words",
        ),
    ] {
        assert_eq!(broker.try_get(&format!("browse?{parameters}")), (status, json!({ "error": error })));
    }
    broker.append([at(0, 1), at(1, 2)]);
    let min = i64::MIN;
    let max = i64::MAX;
    for (direction, offsets) in [("older", 1), ("newer", 0)] {
        let page = broker.get(&format!("browse?topic=t&direction={direction}&cursor={min}_{max}.{max}_{min}"));
        assert_eq!(column(&[page], "partition"), [offsets]);
    }
}
