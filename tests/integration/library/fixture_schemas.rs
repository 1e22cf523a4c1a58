//! `Fixture` with schemas: what `produce` encodes and what it leaves alone, and what `records` decodes.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use serde_json::{Value, json};
use streamkeeper::{Config, Fixture, FixtureError, NewSchema, Record, Server};

use crate::support::http;

/// `{"id": 1}` with the schema of [`order`], if its id is 1.
const FRAMED_ORDER: &[u8] = b"\0\0\0\0\x01\x02";

async fn start() -> Result<Fixture, FixtureError> {
    Fixture::embedded(Server::builder().config(Config::dev()).schema_registry("127.0.0.1:0")).await
}

/// An Avro record with a `long` id and further fields.
fn order(fields: &[Value]) -> NewSchema {
    let fields = [&[json!({ "name": "id", "type": "long" })], fields].concat();
    NewSchema::avro(json!({ "type": "record", "name": "Order", "fields": fields }))
}

fn http_address(kafka: &Fixture) -> String {
    kafka.server().expect("an embedded broker").http_address().expect("an HTTP address").to_string()
}

#[track_caller]
fn assert_fails<T>(result: Result<T, FixtureError>, expected: &str) {
    let message = result.err().expect("an error").to_string();
    assert!(message.contains(expected), "{message}");
}

async fn values(kafka: &Fixture, topic: &str) -> Result<Vec<Value>, FixtureError> {
    kafka.records(topic).await?.iter().map(Record::data).collect()
}

#[tokio::test]
async fn avro_keeps_unions_logical_types_references_and_large_numbers() -> Result<(), FixtureError> {
    let kafka = start().await?;
    let status = json!({ "type": "enum", "name": "Status", "symbols": ["NEW", "PAID"] });
    kafka.register_schema("shop/status", NewSchema::avro(status)).await?;
    let schema = order(&[
        json!({ "name": "note", "type": ["null", "string"], "default": null }),
        json!({ "name": "price", "type": { "type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2 } }),
        json!({ "name": "day", "type": { "type": "int", "logicalType": "date" } }),
        json!({ "name": "status", "type": "Status", "default": "NEW" }),
    ]);
    let schema = schema.reference("Status", "shop/status", 1);
    assert_eq!(kafka.register_schema("orders-value", schema.clone()).await?, 2);
    assert_eq!(kafka.register_schema("orders-value", schema).await?, 2);

    let full = json!({ "id": i64::MAX, "note": "é", "price": 12.25, "day": "2025-01-31", "status": "PAID" });
    let short = r#"{"id": 1, "price": 0.5, "day": 1}"#;
    kafka.produce("orders", [Record::json(&full), Record::json(short), Record::json("null").key("ann")]).await?;
    let completed = json!({ "id": 1, "note": null, "price": 0.5, "day": "1970-01-02", "status": "NEW" });
    assert_eq!(values(&kafka, "orders").await?, [full, completed, Value::Null]);

    let records = kafka.records("orders").await?;
    assert_eq!(records[1].value.as_deref(), Some(&b"\0\0\0\0\x02\x02\0\x02\x32\x02\0"[..]));
    assert_eq!(records[2].value, None);
    Ok(())
}

#[tokio::test]
async fn a_record_selects_a_message_a_subject_or_an_older_schema() -> Result<(), FixtureError> {
    let kafka = start().await?;
    let first_id = kafka.register_schema("orders", order(&[])).await?;
    kafka.register_schema("orders", order(&[json!({ "name": "count", "type": "int", "default": 7 })])).await?;
    let file = "syntax = 'proto3'; message Order { int32 id = 1; } message Refund { string reason = 1; }";
    kafka.register_schema("events-value", NewSchema::protobuf(file)).await?;

    let id = json!({ "id": 1 });
    let reason = json!({ "reason": "late" });
    let records = [
        Record::json(&id),
        Record::json(&reason).message("Refund"),
        Record::json(&id).subject("orders"),
        // The header of another record's schema must not override the new framing.
        Record::json(&id).schema_id(first_id).header("__value_schema_id", *b"\0\0\0\0\x03"),
    ];
    kafka.produce("events", records).await?;
    assert_eq!(values(&kafka, "events").await?, [id.clone(), reason, json!({ "id": 1, "count": 7 }), id]);
    Ok(())
}

#[tokio::test]
async fn a_key_is_encoded_if_it_has_a_subject_and_then_selects_the_partition() -> Result<(), FixtureError> {
    let kafka = start().await?;
    kafka.create_topic("orders:50").await?;
    kafka.register_schema("orders-key", NewSchema::avro(r#""string""#)).await?;
    for subject in ["orders-value", "bills-value"] {
        kafka.register_schema(subject, NewSchema::json("{}")).await?;
    }

    let framed_key = b"\0\0\0\0\x01\x06ann";
    let records = [
        Record::tombstone(*framed_key),
        Record::json("{}").key("ann"),
        Record::json("{}").key(*framed_key),
        Record::default().json_key(r#""ann""#),
    ];
    kafka.produce("orders", records).await?;
    let records = kafka.records("orders").await?;
    assert_eq!(records.len(), 4);
    for record in &records {
        assert_eq!(record.key.as_deref(), Some(&framed_key[..]));
        assert_eq!(record.key_data::<String>()?, "ann");
        assert_eq!(record.partition, records[0].partition);
    }

    kafka.produce("bills", [Record::json("{}").key("ann")]).await?;
    let bill = &kafka.records("bills").await?[0];
    assert_eq!(bill.key.as_deref(), Some(&b"ann"[..]));
    assert_eq!(bill.key_data::<String>()?, "ann");
    Ok(())
}

#[tokio::test]
async fn bytes_and_text_stay_unchanged_and_undecodable_ones_fail_only_when_accessed() -> Result<(), FixtureError> {
    let kafka = start().await?;
    kafka.register_schema("orders-value", order(&[])).await?;
    let raw = [FRAMED_ORDER, br#"{"id": 1}"#, b"\0\0\0\0\x09\x02", b"\0\0\0\0\x01"];
    let mut sent = raw.map(|value| Record::new(value).partition(0).timestamp_ms(5));
    kafka.produce("orders", sent.clone()).await?;
    for (record, offset) in sent.iter_mut().zip(0..) {
        record.offset = Some(offset);
    }

    let attached = Fixture::attach(&http_address(&kafka), None).await?;
    let records = attached.records("orders").await?;
    assert_eq!(records, sent);
    assert_eq!(records[0].data::<Value>()?, json!({ "id": 1 }));
    assert_fails(records[0].data::<String>(), "cannot decode the value: invalid type: map");
    assert_fails(records[1].data::<Value>(), "it has no schema id, but subject orders-value exists");
    assert_fails(records[2].data::<Value>(), "schema 9 is not registered");
    assert_fails(records[3].data::<Value>(), "it does not match its schema");

    kafka.produce("copy", records).await?;
    assert_eq!(kafka.records("copy").await?, sent);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_routes_warn_about_a_missing_schema_id_and_decode_only_on_request() -> Result<(), FixtureError> {
    let kafka = start().await?;
    kafka.register_schema("orders-value", order(&[])).await?;
    let address = http_address(&kafka);
    let path = "/test/v1/topics/orders/records";
    let produce = |records: Value| http::post(&address, path, &json!({ "records": records }));

    let data = json!({ "json": r#"{"id":1}"# });
    let valid = json!([{ "key": "ann", "value_data": data }, { "value": "\0\0\0\0\u{1}\u{2}" }, {}]);
    assert_eq!(produce(valid), (200, json!({})));
    let warning = "the value of record 1 was written to orders unchanged, but deserializers of subject orders-value \
        expect a schema id; to have it encoded, pass structured data or mark the text as JSON";
    assert_eq!(produce(json!([{}, { "value": "{}" }])), (200, json!({ "warning": warning })));
    let error = "cannot produce to orders: record 0: expected either value or value_data, not both";
    assert_eq!(produce(json!([{ "value": "", "value_data": data }])), (400, json!({ "error": error })));

    let first = |query: &str| http::json(&address, "GET", &format!("{path}{query}"), "").1["records"][0].take();
    let mut decoded = first("?decode=true");
    let value_data = decoded.as_object_mut().expect("a record").remove("value_data");
    assert_eq!(value_data, Some(json!({ "json": r#"{"id":1}"#, "id": 1 })));
    assert_eq!(decoded, first(""));
    Ok(())
}

#[tokio::test]
async fn invalid_data_is_rejected_with_its_record_and_nothing_is_written() -> Result<(), FixtureError> {
    let kafka = start().await?;
    kafka.create_topic("orders").await?;
    let padding = json!({ "name": "padding", "type": "string", "default": "x".repeat(500_000) });
    kafka.register_schema("orders-value", order(&[])).await?;
    kafka.register_schema("padded", order(&[padding])).await?;
    kafka.register_schema("named", NewSchema::json(r#"{"required": ["name"]}"#)).await?;

    let valid = || Record::json(r#"{"id": 1}"#);
    for (invalid, expected) in [
        (Record::json(r#"{"id": "one"}"#), "invalid value: field 'id': expected a long"),
        (Record::json("a book"), "invalid value: invalid JSON"),
        (valid().subject("named"), "name"),
        (valid().subject("other"), "invalid value: subject other does not exist"),
        (valid().schema_id(9), "invalid value: schema 9 is not registered"),
        (valid().schema_id(1).subject("named"), "either a schema id or a subject"),
        (valid().message("Order"), "only a Protobuf schema has messages"),
        (valid().json_key(1), "invalid key: subject orders-key does not exist; register its schema first"),
    ] {
        let message = kafka.produce("orders", [valid(), invalid]).await.expect_err(expected).to_string();
        assert!(message.starts_with("cannot produce to orders: record 1: ") && message.contains(expected), "{message}");
    }
    assert_fails(kafka.produce("orders", vec![valid().subject("padded"); 9]).await, "the encoded records exceed");
    assert_eq!(kafka.records("orders").await?, []);

    assert_fails(kafka.produce("bills", [valid()]).await, "subject bills-value does not exist");
    assert_fails(kafka.records("bills").await, "topic bills does not exist");
    let incompatible = order(&[json!({ "name": "count", "type": "int" })]);
    assert_fails(kafka.register_schema("orders-value", incompatible).await, "is incompatible");
    assert_fails(kafka.register_schema("", order(&[])).await, "not a valid subject");
    Ok(())
}

#[tokio::test]
async fn a_record_that_decodes_to_too_much_json_does_not_hide_the_others() -> Result<(), FixtureError> {
    let mut config = Config::dev();
    config.set("memory.budget.bytes", "20000000").expect("a known key").expect("a valid value");
    let kafka = Fixture::embedded(Server::builder().config(config).schema_registry("127.0.0.1:0")).await?;
    kafka.register_schema("nulls-value", NewSchema::avro(r#"{"type": "array", "items": "null"}"#)).await?;
    // An array of 200,000 nulls.
    kafka.produce("nulls", [Record::new(*b"\0\0\0\0\x01\x80\xb5\x18\0"), Record::json("[null]")]).await?;

    let records = kafka.records("nulls").await?;
    assert_fails(records[0].data::<Value>(), "too much data to decode");
    assert_eq!(records[1].data::<Value>()?, json!([null]));
    Ok(())
}

#[tokio::test]
async fn without_a_registry_structured_data_is_plain_json() -> Result<(), FixtureError> {
    let kafka = Fixture::embedded(Server::builder().config(Config::dev())).await?;
    kafka.produce("orders", [Record::json(json!({ "id": 1 })).key("ann")]).await?;
    let record = &kafka.records("orders").await?[0];
    assert_eq!(record.text(), Some(r#"{"id":1}"#));
    assert_eq!(record.key.as_deref(), Some(&b"ann"[..]));
    assert_eq!(record.data::<Value>()?, json!({ "id": 1 }));

    assert_fails(kafka.produce("orders", [Record::json("a book")]).await, "invalid JSON");
    assert_fails(kafka.produce("orders", [Record::json("{}").subject("orders")]).await, "the schema registry is off");
    assert_fails(kafka.register_schema("orders-value", order(&[])).await, "the schema registry is off");
    Ok(())
}
