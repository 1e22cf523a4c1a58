//! Access control and the JSON API of the web UI. The browser tests are in `web-ui/check`.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

mod actions;
mod admin;
mod decoding;
mod harness;
mod memory;
mod paging;

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use crate::support::kafka::{TxnProducer, commit_offsets, connect, create_topic, produce};
use crate::support::{Launcher, http};

const RECORDS_PATH: &str = "/api/browse?topic=orders&partition=0";

#[test]
fn web_ui_sends_security_headers_and_closes_the_connection() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).start();
    let mut stream = TcpStream::connect(server.http()).expect("the server listens");
    let mut response = String::new();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").expect("the request is sent");
    stream.read_to_string(&mut response).expect("a response");
    for part in ["default-src 'none'; script-src 'self';", "frame-ancestors 'none'", "nosniff", "connection: close"] {
        assert!(response.contains(part), "{part}: {response}");
    }
}

#[tokio::test]
async fn group_ids_appear_in_the_json_api_but_never_in_the_html() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).start();
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 1).await;
    commit_offsets(&mut client, "odd'><b>&lt;", "orders", &[0]).await;
    let groups = http::get_until(server.http(), "/api/groups", "odd").await;
    assert!(groups.contains(r#""id":"odd'><b>&lt;""#), "{groups}");
    let (_, document) = http::get(server.http(), "/").expect("a response");
    assert!(document.contains("dist/app.js") && !document.contains("odd"), "{document}");
}

#[test]
fn invalid_api_requests_are_rejected_with_a_reason() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).set("http.records.enable", "false").start();
    for (path, status, error) in [
        ("/api/groups?limit=0", 400, "invalid limit 0: must be between 1 and 100000"),
        ("/api/groups?skip=-1", 400, "invalid skip \"-1\": expected a non-negative integer"),
        ("/api/topics?sort=lag", 400, "invalid sort \"lag\": expected name, size or rate"),
        ("/api/group?id=%ff", 400, "the URL contains invalid UTF-8"),
        ("/api/group?id=a%20b", 404, "group a b does not exist"),
        ("/api/topic?name=a", 404, "topic a does not exist"),
        (RECORDS_PATH, 403, "records are not shown: http.records.enable is false"),
    ] {
        assert_eq!(http::json(server.http(), "GET", path, ""), (status, json!({ "error": error })));
    }
}

#[tokio::test]
async fn paging_returns_each_record_once_and_marks_aborted_and_unstable_ones() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::on(dir.path()).start();
    let mut client = connect(server.bootstrap()).await;
    create_topic(&mut client, "orders", 1).await;
    produce(&mut client, "orders", 0, 45).await;
    let mut producer = TxnProducer::new(server.bootstrap(), "t").await;
    for is_commit in [false, true] {
        assert_eq!((producer.write("orders", 0, 1).await, producer.end(is_commit).await), (0, 0));
    }
    assert_eq!(producer.write("orders", 0, 1).await, 0);
    // Restart, so that the records are read from the segment files.
    server.terminate();
    let server = Launcher::on(dir.path()).start();

    let mut offsets_and_marks = Vec::new();
    let mut cursor = i64::MAX.to_string();
    for (count, is_last) in [(20, false), (20, false), (8, true)] {
        let (_, page) = http::json(server.http(), "GET", &format!("{RECORDS_PATH}&limit=20&cursor={cursor}"), "");
        let records = page["records"].as_array().expect("there are records");
        assert_eq!(records.len(), count);
        offsets_and_marks.extend(records.iter().map(|record| json!([record["offset"], record["withheld"]])));
        assert_eq!(page["remaining"] == 0, is_last);
        page["next"].as_str().expect("a cursor").clone_into(&mut cursor);
    }
    let newest = [json!([49, "unstable"]), json!([47, null]), json!([45, "aborted"])];
    assert_eq!(
        offsets_and_marks,
        newest.into_iter().chain((0..45).rev().map(|offset| json!([offset, null]))).collect::<Vec<_>>()
    );
}

#[tokio::test]
async fn plus_is_a_space_in_a_query_but_not_in_a_path() {
    let broker = harness::Broker::start(1);
    let mut client = connect(broker.server.bootstrap()).await;
    commit_offsets(&mut client, "a b", "t", &[0]).await;
    commit_offsets(&mut client, "c+d", "t", &[0]).await;
    let status = |path: &str| http::get(broker.server.http(), path).expect("a response").0;
    let queries = ["id=a+b", "id=a%20b", "%69d=c%2Bd", "id=c+d", "id=%FF"];
    assert_eq!(queries.map(|query| status(&format!("/api/group?{query}"))), [200, 200, 200, 404, 400]);
    assert_eq!(["c+d", "a%20b", "a+b"].map(|group| status(&format!("/groups/{group}/explain"))), [200, 200, 404]);
    assert_eq!(["states=%62oth", "st%61tes=other"].map(|query| status(&format!("/metrics?{query}"))), [200, 400]);

    broker.register("a%20b", harness::ORDER_SCHEMA);
    broker.register("a+b", harness::ORDER_SCHEMA);
    let subjects = |query: &str| broker.registry("GET", &format!("/subjects?{query}"), &json!({}));
    assert_eq!(subjects("subjectPrefix=a+"), json!(["a b"]));
    assert_eq!(subjects("subject%50refix=a%2B"), json!(["a+b"]));

    let top = ["top", "c+d", "--json", "--http", broker.server.http()];
    let output = crate::support::command_named("streamkeeper").args(top).output().expect("the binary starts");
    assert!(output.status.success(), "{output:?}");
}
