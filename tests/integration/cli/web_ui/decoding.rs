//! How keys and values are decoded and searched, and the views of subjects and schemas.

use serde_json::{Value, json};

use super::harness::{Broker, ORDER_SCHEMA, base64, text};

const START_MS: i64 = 1_700_000_000_000;
/// Order 1884 with the status `paid`, in Avro.
const ORDER: &[u8] = b"\xb8\x1d\x08paid";
const ORDER_JSON: &str = r#"{"id":1884,"status":"paid"}"#;

fn framed(id: u8, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, 0, 0, id], payload].concat()
}

/// Appends a record with `bytes` as both key and value, and returns it as the browser shows it.
fn show(broker: &Broker, bytes: &[u8], formats: &str) -> Value {
    broker.append([json!({ "key": base64(bytes), "value": base64(bytes) })]);
    broker.get(&format!("browse?topic=t&limit=1&{formats}"))["records"][0].take()
}

fn format_and_text(field: &Value) -> [&str; 2] {
    [text(&field["format"]), text(&field["text"])]
}

#[test]
fn formats_are_detected_and_can_be_chosen() {
    let broker = Broker::start(1);
    assert_eq!([broker.register("t-value", ORDER_SCHEMA), broker.register("other", r#""long""#)], [1, 2]);
    for (bytes, formats, expected) in [
        (&b"1234"[..], "", ["text", "1234"]),
        (&7_i32.to_be_bytes(), "", ["int32", "7"]),
        (&1884_i64.to_be_bytes(), "", ["int64", "1884"]),
        (&i64::MIN.to_be_bytes(), "", ["int64", "-9223372036854775808"]),
        (&START_MS.to_be_bytes(), "", ["int64", "1700000000000"]),
        (&12.5_f64.to_be_bytes(), "", ["double", "12.5"]),
        (b"\xffab", "", ["hex", "ff6162"]),
        (&framed(1, ORDER), "", ["avro", ORDER_JSON]),
        // This long is also a valid record of schema 2, but the topic has no subject for keys.
        (&framed(2, b"\x80\x80\x01"), "", ["int64", "41975809"]),
        (&framed(2, b"\x80\x80\x01"), "key=schema", ["avro", "8192"]),
        (b"1234", "key=int32", ["int32", "825373492"]),
        (b"1234", "key=hex", ["hex", "31323334"]),
        (&1.5_f32.to_be_bytes(), "key=float", ["float", "1.5"]),
    ] {
        assert_eq!(format_and_text(&show(&broker, bytes, formats)["key"]), expected);
    }
    // The topic has a subject for values, but this long is not a valid order.
    assert_eq!(format_and_text(&show(&broker, &20_000_000_i64.to_be_bytes(), "")["value"]), ["int64", "20000000"]);
    for (bytes, formats, problem) in [
        (&framed(9, ORDER)[..], "", "schema 9 is not registered"),
        (&framed(1, b"\x02\x7e"), "", "it does not match its schema: "),
        (b"abc", "value=int64", "int64 needs 8 bytes, but there are 3"),
        (b"abc", "value_layout=timestamped", "too short for the chosen layout"),
    ] {
        let value = &show(&broker, bytes, formats)["value"];
        assert!(value["is_hex"] == true && text(&value["problem"]).starts_with(problem), "{value}");
    }

    let header = json!({ "key": "__value_schema_id", "value": base64(framed(1, b"")) });
    broker.append([json!({ "value": base64(ORDER), "headers": [header] })]);
    let value = &broker.get("browse?topic=t")["records"][0]["value"];
    assert_eq!(json!([value["text"], value["schema"]]), json!([ORDER_JSON, 1]));
    let plain = &broker.get("browse?topic=t&partition=0&cursor=2&key=text&key_layout=plain")["records"][0]["key"];
    assert_eq!(
        json!([plain["text"], plain["is_hex"], plain["is_cut"], plain["bytes"]]),
        json!(["00000007", true, false, 4])
    );
}

#[test]
fn windows_and_timestamps_of_kafka_streams_are_split_off() {
    let broker = Broker::start(1);
    broker.register("t-key", ORDER_SCHEMA);
    let start = &START_MS.to_be_bytes()[..];
    let end = &(START_MS + 5).to_be_bytes()[..];
    let summary = |field: &Value| {
        let window = &field["window"];
        json!([field["text"], window["layout"], window["start_ms"], window["end_ms"], window["sequence"]])
    };
    for (parts, formats, expected) in [
        (&[b"ann", start][..], "", json!(["ann", "time", START_MS, null, null])),
        (&[b"ann", end, start], "", json!(["ann", "session", START_MS, START_MS + 5, null])),
        (&[b"ann", start, &[0, 0, 0, 3]], "", json!(["ann", "store", START_MS, null, 3])),
        (&[&7_i64.to_be_bytes(), start], "", json!(["7", "time", START_MS, null, null])),
        (&[&framed(1, ORDER), start], "", json!([ORDER_JSON, "time", START_MS, null, null])),
        // The schema id and the payload of this key look like a timestamp.
        (&[&framed(1, b"\x8c\x01\x04ok")], "", json!([r#"{"id":70,"status":"ok"}"#, null, null, null, null])),
        (&[b"a", &[0; 8]], "", json!(["610000000000000000", null, null, null, null])),
        (&[b"a", &[0; 8]], "key_layout=time", json!(["a", "time", 0, null, null])),
        (&[b"a", start], "key_layout=plain", json!(["610000018bcfe56800", null, null, null, null])),
    ] {
        assert_eq!(summary(&show(&broker, &parts.concat(), formats)["key"]), expected);
    }
    let value = &show(&broker, &[start, &42_i64.to_be_bytes()].concat(), "")["value"];
    assert_eq!(summary(value), json!(["42", "timestamped", START_MS, null, null]));
}

#[test]
fn search_finds_words_and_whole_numbers_in_the_decoded_form() {
    let broker = Broker::start(1);
    broker.register("t-value", ORDER_SCHEMA);
    broker.append([
        json!({ "key": base64("order-7"), "value": base64(framed(1, ORDER)) }),
        json!({ "key": base64(1884_i64.to_be_bytes()) }),
        json!({ "value": base64(r#"{"id": 518840, "note": "Große Kiste (a+b)"}"#) }),
        json!({ "value": base64(b"\xff\x00kiste"), "headers": [{ "key": "trace", "value": base64("1884") }] }),
        json!({ "value": base64(r#"{"id":{"long":1884}}"#) }),
    ]);
    for (words, scope, expected) in [
        ("1884", "all", &[0, 1, 3, 4][..]),
        ("1884", "key", &[1]),
        ("1884", "value", &[0, 4]),
        ("1884", "headers", &[3]),
        ("*1884*", "value", &[0, 2, 4]),
        ("ORDER 1884", "all", &[0]),
        ("id:1884", "all", &[0, 4]),
        ("id:518840", "all", &[2]),
        (ORDER_JSON, "all", &[0]),
        ("status:paid", "all", &[0]),
        ("trace:1884", "all", &[3]),
        ("kiste", "all", &[2, 3]),
        ("\"große kiste\" (a+b)", "all", &[2]),
        ("\"kiste große\"", "all", &[]),
    ] {
        assert_eq!(broker.search(words, &format!("in={scope}")), expected, "{words} in {scope}");
    }
    assert_eq!(broker.search("ff00*", "value=hex"), [3]);
}

#[test]
fn search_finds_fields_by_their_path_and_in_arrays() {
    let broker = Broker::start(1);
    let deep = format!(r#"{}"labels":["fragile"]"#, "[".repeat(1000));
    let values = [
        r#"{"labels":["fragile","very heavy"],"sizes":[3,41,-5],"to":{"zip":5003,"town":"Bergen"},"note":"Oslo"}"#,
        r#"{ "from": {"town": "Bergen"}, "to": { "town": "Oslo" }, "labels": [], "note": "fragile \"to\": {" }"#,
        r#"{"items":[{"sku":"a","tags":[["red"]]},"loose",{"sku":"b"}],"to.town":"Tromsø"}"#,
        r#"{"labels":{"array":["new","fragile"]},"to":{"shop.Address":{"zip":1,"town":{"string":"Bergen"}}}}"#,
        r#"sent {"labels":["new","frag"#,
        deep.as_str(),
    ];
    broker.append(values.map(|value| json!({ "value": base64(value) })));
    broker.append([json!({ "headers": [{ "key": "route", "value": base64(r#"{"via":["Bodø","Oslo"]}"#) }] })]);
    for (words, expected) in [
        ("labels:fragile", &[0, 3][..]),
        ("labels:frag", &[0, 3, 4]),
        ("labels:\"VERY heavy\"", &[0]),
        ("labels:heavy", &[]),
        ("labels:*heavy", &[0]),
        ("sizes:3 sizes:41 sizes:-5", &[0]),
        ("sizes:4", &[]),
        ("sizes:5", &[]),
        ("town:Bergen", &[0, 1, 3]),
        ("to.town:Bergen", &[0, 3]),
        ("\"to\".\"town\":\"Oslo\"", &[1]),
        ("from.town:Oslo", &[]),
        ("to.note:Oslo", &[]),
        ("to.*:Bergen", &[0, 3]),
        ("to.town:tromsø", &[2]),
        ("items.sku:b items.tags:red items:loose", &[2]),
        ("tags:loose", &[]),
        ("via:Oslo", &[6]),
    ] {
        assert_eq!(broker.search(words, "in=all"), expected, "{words}");
    }
}

#[test]
fn subjects_show_versions_references_and_compatibility() {
    let broker = Broker::start(1);
    broker.register("order", ORDER_SCHEMA);
    broker.registry("PUT", "/config/t-value", &json!({ "compatibility": "NONE" }));
    let references = json!([{ "name": "Order", "subject": "order", "version": 1 }]);
    let schema = r#"{"type":"array","items":"Order"}"#;
    broker.registry("POST", "/subjects/t-value/versions", &json!({ "schema": schema, "references": references }));
    broker.register("t-value", r#""string""#);
    broker.registry("DELETE", "/subjects/t-value/versions/2", &json!({}));

    let summary = json!({ "name": "t-value", "type": "AVRO", "version": 1, "id": 2, "is_deleted": false, "compatibility": "NONE" });
    assert_eq!(broker.get("subjects?q=VALUE")["subjects"]["rows"], json!([summary]));
    let versions =
        json!([{ "version": 2, "id": 3, "is_deleted": true }, { "version": 1, "id": 2, "is_deleted": false }]);
    assert_eq!(
        broker.get("subject?name=t-value"),
        json!({ "summary": summary, "has_own_compatibility": true, "mode": "READWRITE", "topic": "t", "versions": versions })
    );
    let order = broker.get("schema?id=1");
    let list = broker.get("schema?id=2");
    assert_eq!([&order["referenced_by"], &list["used_by"]], [&json!([{ "subject": "t-value", "version": 1 }]); 2]);
    assert_eq!(json!([order["text"], list["references"][0]["subject"]]), json!([ORDER_SCHEMA, "order"]));
    assert_eq!(broker.try_get("schema?id=9"), (404, json!({ "error": "schema 9 does not exist" })));
    assert_eq!(broker.try_get("subject?name=x"), (404, json!({ "error": "subject x does not exist" })));
}
