//! Schemas that refer to other schemas, in all three languages.

use serde_json::{Value, json};

use super::Registry;

const MONEY: &str = r#"{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}"#;
const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}"#;

fn referring(schema_type: &str, schema: &str, name: &str, subject: &str) -> Value {
    let references = json!([{"name": name, "subject": subject, "version": 1}]);
    json!({"schemaType": schema_type, "schema": schema, "references": references})
}

#[test]
fn references_must_be_registered_and_are_returned_with_the_schema() {
    let registry = Registry::start();
    let proto = ("syntax = \"proto3\"; message Money { int64 cents = 1; }", "money.proto");
    let order_proto = "syntax = \"proto3\"; import \"money.proto\"; message Order { Money total = 1; }";
    let cases = [
        ("AVRO", (MONEY, "Money"), ORDER),
        ("PROTOBUF", proto, order_proto),
        ("JSON", (r#"{"type":"integer"}"#, "money.json"), r#"{"properties":{"total":{"$ref":"money.json"}}}"#),
    ];
    for (schema_type, (money, name), order) in cases {
        let request = format!("POST /subjects/{schema_type}/versions");
        let body = referring(schema_type, order, name, name);
        registry.fails(&request, &json!({"schemaType": schema_type, "schema": order}), 42201);
        assert!(registry.fails(&request, &body, 42201).contains("register it first"));

        registry.register(name, &json!({"schemaType": schema_type, "schema": money}));
        let (id, _) = registry.register(schema_type, &body);
        assert_eq!(registry.get(&format!("/schemas/ids/{id}"))["references"], body["references"]);
        assert_eq!(registry.get(&format!("/subjects/{name}/versions/1/referencedby")), json!([id]));
    }

    // Python and JavaScript serializers send and read Protobuf schemas as descriptors.
    let serialized = registry.get("/subjects/PROTOBUF/versions/1?format=serialized");
    assert!(!serialized["schema"].as_str().unwrap().contains(' '), "{serialized}");
    assert_eq!(registry.ok("POST /subjects/PROTOBUF", &serialized)["version"], 1);

    let written_out = json!({"schema": ORDER.replace("\"Money\"", MONEY)});
    assert_eq!(registry.ok("POST /subjects/AVRO", &written_out)["schema"], ORDER);
    assert_eq!(registry.get("/subjects/AVRO/versions/1?format=resolved")["schema"], written_out["schema"]);
}

#[test]
fn referenced_version_is_deleted_only_after_its_referrers() {
    let registry = Registry::start();
    registry.register("money", &json!({"schema": MONEY}));
    registry.register("order", &referring("AVRO", ORDER, "Money", "money"));
    registry.fails("DELETE /subjects/money/versions/1", &Value::Null, 42206);
    registry.delete("/subjects/order");
    registry.delete("/subjects/money");
    registry.fails("DELETE /subjects/money?permanent=true", &Value::Null, 42206);
    registry.delete("/subjects/order?permanent=true");
    assert_eq!(registry.delete("/subjects/money?permanent=true"), json!([1]));
}

#[test]
fn references_resolve_after_a_reset_until_they_would_name_another_schema() {
    let registry = Registry::start();
    registry.register("money", &json!({"schema": MONEY}));
    let order = referring("AVRO", ORDER, "Money", "money");
    registry.register("order", &order);
    registry.control("reset");

    // A new consumer reads the reference, and a running producer starts to write to another topic.
    assert_eq!(registry.get("/subjects/money/versions/1?deleted=true")["schema"], MONEY);
    assert_eq!(registry.register("refund", &order), (2, 1));

    assert_eq!(registry.register("money", &json!({"schema": MONEY.replace("long", "string")})), (3, 1));
    assert!(registry.fails("GET /schemas/ids/2", &Value::Null, 40403).contains("since a reset"));
}
