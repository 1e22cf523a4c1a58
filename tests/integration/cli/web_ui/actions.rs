//! The actions of the web UI, and who may use them.

use serde_json::{Value, json};

use super::harness::{Broker, ORDER_SCHEMA, base64, text};
use crate::support::kafka::{Member, commit_offsets, connect};
use crate::support::{Launcher, http};

const CREATE_PATH: &str = "/api/actions/create-topic";
const JSON: (&str, &str) = ("Content-Type", "application/json");

#[test]
fn actions_accept_only_the_own_web_ui_and_test_control_accepts_no_page() {
    let broker = Broker::start(1);
    let own_host = ("Host", "localhost:1");
    let own_origin = ("Origin", "http://localhost:1");
    let other_origin = ("Origin", "http://localhost:2");
    let same_origin = ("Sec-Fetch-Site", "same-origin");
    for (path, headers, status) in [
        (CREATE_PATH, &[JSON, own_host, other_origin][..], 403),
        (CREATE_PATH, &[JSON, own_host, ("Origin", "null")], 403),
        (CREATE_PATH, &[JSON, own_host, own_origin, ("Sec-Fetch-Site", "same-site")], 403),
        (CREATE_PATH, &[JSON, ("Host", "rebound.test"), ("Origin", "http://rebound.test"), same_origin], 403),
        (CREATE_PATH, &[("Content-Type", "text/plain"), own_host], 415),
        ("/test/v1/topics", &[JSON, own_host, own_origin, same_origin], 403),
        // The topic can be created only once, so none of the requests above had an effect.
        (CREATE_PATH, &[JSON, own_host, own_origin], 200),
        (CREATE_PATH, &[JSON, own_host, own_origin, same_origin], 400),
    ] {
        let response =
            http::send(broker.server.http(), "POST", path, headers, r#"{"topic":"new:3"}"#).expect("a response");
        assert_eq!(response.0, status, "{headers:?}: {}", response.1);
    }
    assert_eq!(broker.get("topic?name=new")["summary"]["partitions"], 3);
    assert_eq!(["GET", "OPTIONS"].map(|method| http::json(broker.server.http(), method, CREATE_PATH, "").0), [405; 2]);
}

#[test]
fn actions_and_subjects_are_off_by_default_and_follow_the_access_rules_for_records() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let hidden = ["--test-control", "--schema-registry", "127.0.0.1:0", "--override", "http.records.enable=false"];
    for (arguments, status) in [(&[][..], 404), (&hidden, 403)] {
        let server = arguments.iter().fold(Launcher::ephemeral(dir.path()), Launcher::argument).start();
        let features = http::json(server.http(), "GET", "/api/features", "").1;
        assert_eq!(features["has_actions"], false);
        assert_eq!(features["has_registry"], !arguments.is_empty());
        assert_eq!(features["has_test_control"], !arguments.is_empty());
        let response =
            http::send(server.http(), "POST", CREATE_PATH, &[JSON, ("Host", "localhost")], r#"{"topic":"t"}"#);
        assert_eq!(response.expect("a response").0, status);
        for path in
            ["subjects", "subject?name=s", "schema?id=1", "browse?topic=t", "record?topic=t&partition=0&offset=0"]
        {
            assert_eq!(http::json(server.http(), "GET", &format!("/api/{path}"), "").0, status, "{path}");
        }
    }
}

#[test]
fn record_is_produced_in_each_format_and_an_invalid_one_is_not() {
    let broker = Broker::start(2);
    broker.register("t-value", ORDER_SCHEMA);
    let order = |json: &str| json!({ "schema": { "subject": "t-value", "json": json } });
    let produce = |value: &Value| broker.act("produce", &json!({ "topic": "t", "partition": 1, "value": value }));
    for (value, error) in [
        (json!({ "hex": "abc" }), "expected pairs of hex digits"),
        (json!({ "int32": "3000000000" }), "expected a 32-bit integer"),
        (json!({ "float": "1e99" }), "too large for a 32-bit float"),
        (json!({ "double": "-1e999" }), "too large for a 64-bit float"),
        (json!({ "schema": { "subject": "x", "json": "1" } }), "subject x does not exist"),
        (order(r#"{"id":1}"#), "status"),
    ] {
        let (status, response) = produce(&value);
        let message = text(&response["error"]);
        assert!(
            status == 400 && message.starts_with("cannot produce to t: invalid value: ") && message.contains(error),
            "{message}"
        );
    }
    let inputs: [(Value, &[u8]); 6] = [
        (json!({ "text": "é\r\n" }), "é\r\n".as_bytes()),
        (json!({ "hex": "00 Ff" }), b"\0\xff"),
        (json!({ "base64": "" }), b""),
        (json!({ "int64": "9223372036854775807" }), &i64::MAX.to_be_bytes()),
        (json!({ "double": "1.5" }), &1.5_f64.to_be_bytes()),
        (order(r#"{"id":1,"status":"a"}"#), b"\0\0\0\0\x01\x02\x02a"),
    ];
    for (offset, (value, bytes)) in inputs.iter().enumerate() {
        assert_eq!(produce(value), (200, json!({ "partition": 1, "offset": offset })));
        assert_eq!(
            broker.get(&format!("record?topic=t&partition=1&offset={offset}"))["value"]["base64"],
            base64(bytes)
        );
    }

    let headers = json!([["__value_schema_id", { "hex": "0000000009" }], ["trace", null]]);
    let body = json!({ "topic": "t", "partition": 0, "value": order(r#"{"id":1,"status":"a"}"#), "headers": headers });
    assert_eq!(broker.act("produce", &body).0, 200);
    let record = broker.get("record?topic=t&partition=0&offset=0");
    assert_eq!(
        json!([record["value"]["schema"], record["header_count"], record["headers"][0][1]]),
        json!([1, 1, null])
    );
    assert_eq!(broker.act("produce", &json!({ "topic": "__consumer_offsets" })).0, 400);
}

#[test]
fn producing_to_a_missing_topic_names_the_nearest_one_and_creates_nothing() {
    let broker = Broker::start(1);
    assert_eq!(broker.act("create-topic", &json!({ "topic": "orders" })).0, 200);
    let (status, response) = broker.act("produce", &json!({ "topic": "oders", "value": { "text": "a" } }));
    let message = text(&response["error"]);
    assert!(status == 404 && message.contains("oders does not exist") && message.contains("orders"), "{message}");
    assert_eq!(http::json(broker.server.http(), "GET", "/api/topic?name=oders", "").0, 404);
}

#[test]
fn subjects_of_a_topic_follow_aliases_and_exclude_deleted_ones() {
    let broker = Broker::start(1);
    broker.register("t-value", ORDER_SCHEMA);
    assert_eq!(broker.get("topic-subjects?topic=t"), json!({ "key": null, "value": "t-value" }));

    broker.register("ids", r#""long""#);
    broker.registry("PUT", "/config/t-key", &json!({ "alias": "ids" }));
    broker.registry("DELETE", "/subjects/t-value", &json!({}));
    assert_eq!(broker.get("topic-subjects?topic=t"), json!({ "key": "t-key", "value": null }));
}

#[tokio::test]
async fn offsets_are_reset_only_for_a_stopped_group() {
    let broker = Broker::start(2);
    broker.append((0..10).map(|index| json!({ "partition": index / 7, "timestamp_ms": index })));
    commit_offsets(&mut connect(broker.server.bootstrap()).await, "stopped", "t", &[1, 1]).await;
    let reset = |group, partition: Value, to: Value| {
        broker.act("reset-offsets", &json!({ "group": group, "topic": "t", "partition": partition, "to": to }))
    };
    for (partition, to, expected) in [
        (json!(null), json!("latest"), [7, 3]),
        (json!(1), json!("earliest"), [7, 0]),
        (json!(null), json!({ "offset": 3 }), [3, 3]),
        (json!(null), json!({ "time": 8 }), [7, 1]),
    ] {
        assert_eq!(reset("stopped", partition, to).0, 200);
        let (_, group) = http::json(broker.server.http(), "GET", "/test/v1/groups/stopped/offsets", "");
        assert_eq!([&group["offsets"][0]["committed"], &group["offsets"][1]["committed"]], expected);
    }
    let _member = Member::join(broker.server.bootstrap(), "running", "m", "t").await;
    let statuses = [("running", 0), ("unknown", 0), ("stopped", 2)]
        .map(|(group, partition)| reset(group, json!(partition), json!("latest")).0);
    assert_eq!(statuses, [409, 404, 400]);
}

#[tokio::test]
async fn a_preview_and_an_offset_outside_the_log_change_nothing() {
    let broker = Broker::start(2);
    broker.append((0..10).map(|index| json!({ "partition": index / 7 })));
    commit_offsets(&mut connect(broker.server.bootstrap()).await, "g", "t", &[1]).await;
    let reset = |offset, dry_run| {
        let body = json!({ "group": "g", "topic": "t", "to": { "offset": offset }, "dry_run": dry_run });
        broker.act("reset-offsets", &body)
    };
    let changes = json!([
        { "partition": 0, "old": 1, "new": 2, "end": 7 },
        { "partition": 1, "old": null, "new": 2, "end": 3 },
    ]);
    assert_eq!(reset(2, true), (200, json!({ "changes": changes })));
    let error = json!({ "error": "offset 4 is outside partition 1 of t, which starts at 0 and ends at 3" });
    assert_eq!([reset(4, true), reset(4, false)], [(400, error.clone()), (400, error)]);
    assert_eq!(reset(2, false), (200, json!({ "changes": changes })), "the old offsets are unchanged");
}
