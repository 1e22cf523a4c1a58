//! Registration, lookups, compatibility, deletion, configs, modes and invalid requests.

use serde_json::{Value, json};

use super::{NONE, Registry, order, with};
use crate::support::http;

#[test]
fn equal_schemas_share_one_id_and_are_found_by_id_guid_and_content() {
    let registry = Registry::start();
    let body = json!({"schema": " {\"type\": \"string\"} "});
    // The GUID is the MD5 of the stored text.
    let guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d";
    let version = json!({"subject": "a/b c", "version": 1, "id": 1, "guid": guid, "schema": "\"string\""});
    assert_eq!(registry.ok("POST /subjects/a%2Fb%20c/versions", &body), version);
    assert_eq!(registry.register("a%2Fb%20c", &json!({"schema": "\"string\""})), (1, 1));
    assert_eq!(registry.register("other", &body), (1, 1));
    assert_eq!(registry.register("orders", &order(&["id"])), (2, 1));

    assert_eq!(registry.ok("POST /subjects/a%2Fb%20c", &body), version);
    for selector in ["1", "latest", "-1"] {
        assert_eq!(registry.get(&format!("/subjects/:.:a%2Fb%20c/versions/{selector}")), version);
    }
    assert_eq!(registry.get(&format!("/schemas/guids/{guid}")), json!({"schema": "\"string\""}));
    assert_eq!(registry.get("/schemas/ids/1?fetchMaxId=true&subject=x"), json!({"schema": "\"string\"", "maxId": 2}));
    assert_eq!(registry.get("/schemas/ids/1/schema"), "string");
    assert_eq!(registry.get("/schemas/ids/1/subjects"), json!(["a/b c", "other"]));
    assert_eq!(registry.get("/schemas/ids/2/versions"), json!([{"subject": "orders", "version": 1}]));
    assert_eq!(registry.get("/contexts/./subjects/?subjectPrefix=:*:"), json!(["a/b c", "orders", "other"]));
    assert_eq!(registry.get("/subjects?subjectPrefix=o&offset=1&limit=-1"), json!(["other"]));
    assert_eq!(registry.get("/subjects?offset=0&limit=0"), json!(["a/b c", "orders", "other"]));
    assert_eq!(registry.get("/schemas?subjectPrefix=a/b+c"), json!([version]));
    assert_eq!(registry.get("/associations/resources/-/orders?resourceType=topic"), json!([]));

    assert_eq!(registry.fails("GET /subjects/x/versions/1", NONE, 40401), "Subject 'x' not found.");
    assert_eq!(registry.fails("GET /subjects/other/versions/2", NONE, 40402), "Version 2 not found.");
    assert_eq!(registry.fails("GET /schemas/ids/3", NONE, 40403), "Schema 3 not found");
    registry.fails("POST /subjects/other", &order(&["id"]), 40403);
}

#[test]
fn each_compatibility_level_checks_its_directions_and_versions() {
    let registry = Registry::start();
    // Against the versions [a] and [a?, b?].
    let candidates = [&["a?", "b?", "c"][..], &["b?"], &["a?", "b"], &["a?"]];
    let levels = [
        ("NONE", [true, true, true, true]),
        ("BACKWARD", [false, true, true, true]),
        ("BACKWARD_TRANSITIVE", [false, true, false, true]),
        ("FORWARD", [true, true, true, true]),
        ("FORWARD_TRANSITIVE", [true, false, true, true]),
        ("FULL", [false, true, true, true]),
        ("FULL_TRANSITIVE", [false, false, false, true]),
    ];
    for (level, verdicts) in levels {
        registry.register(level, &order(&["a"]));
        registry.register(level, &order(&["a?", "b?"]));
        registry.ok(&format!("PUT /config/{level}"), &json!({"compatibility": level.to_lowercase()}));
        for (fields, verdict) in candidates.iter().zip(verdicts) {
            let response = registry.ok(&format!("POST /compatibility/subjects/{level}/versions"), &order(fields));
            assert_eq!(response, json!({"is_compatible": verdict}), "{level} {fields:?}");
        }
    }

    let message = registry.fails("POST /subjects/FULL/versions", &order(&["a?", "b?", "total"]), 409);
    assert!(message.contains("total") && message.contains("data written with version 2"), "{message}");
    let response = registry.ok("POST /compatibility/subjects/BACKWARD/versions/1?verbose=true", &order(&["total"]));
    assert!(response["messages"][0].as_str().unwrap().contains("total"), "{response}");
    registry.fails("POST /subjects/FULL/versions", &json!({"schema": "{}", "schemaType": "JSON"}), 409);
    assert_eq!(registry.ok("POST /compatibility/subjects/new/versions/latest", &order(&[]))["is_compatible"], true);
    registry.fails("POST /compatibility/subjects/FULL/versions/3", &order(&[]), 40402);
    assert_eq!(registry.get("/subjects/FULL/versions"), json!([1, 2]));
}

#[test]
fn normalization_ignores_the_order_of_keys() {
    let registry = Registry::start();
    let schema = |text: &str| json!({"schemaType": "JSON", "schema": text});
    let first = schema(r#"{"type":"string","title":"t"}"#);
    let second = schema(r#"{"title":"t","type":"string"}"#);
    assert_eq!(registry.register("s", &first), (1, 1));
    registry.fails("POST /subjects/s", &second, 40403);
    assert_eq!(registry.ok("POST /subjects/s?normalize=true", &second)["id"], 1);

    assert_eq!(registry.ok("PUT /config", &json!({"normalize": true})), json!({"normalize": true}));
    assert_eq!(registry.register("t", &first), (2, 1));
    assert_eq!(registry.get("/schemas/ids/2"), second);
    registry.delete("/config");
    assert_eq!(registry.ok("POST /subjects/t", &first)["id"], 2);
}

#[test]
fn versions_are_deleted_softly_and_then_permanently() {
    let registry = Registry::start();
    registry.register("s", &order(&["a"]));
    registry.register("s", &order(&["a", "b?"]));
    registry.ok("PUT /config/s", &json!({"compatibility": "FULL"}));
    registry.fails("DELETE /subjects/s/versions/2?permanent=true", NONE, 40407);
    assert_eq!(registry.delete("/subjects/s/versions/latest"), 2);
    registry.fails("DELETE /subjects/s/versions/2", NONE, 40406);
    registry.fails("GET /subjects/s/versions/2", NONE, 40402);
    assert_eq!(registry.get("/subjects/s/versions/2?deleted=true")["deleted"], true);
    assert_eq!(registry.get("/subjects/s/versions?deletedOnly=true"), json!([2]));
    registry.get("/schemas/ids/2");
    assert_eq!(registry.register("s", &order(&["a", "b?"])), (2, 3));

    registry.fails("DELETE /subjects/s?permanent=true", NONE, 40405);
    assert_eq!(registry.delete("/subjects/s"), json!([1, 3]));
    registry.fails("DELETE /subjects/s", NONE, 40404);
    assert_eq!((registry.get("/subjects"), registry.get("/subjects?deleted=true")), (json!([]), json!(["s"])));
    assert_eq!(registry.delete("/subjects/s?permanent=true"), json!([1, 2, 3]));
    registry.fails("GET /schemas/ids/2", NONE, 40403);
    registry.fails("GET /config/s", NONE, 40408);
    assert_eq!(registry.register("s", &order(&["a"])), (3, 1));
}

#[test]
fn subjects_inherit_the_global_config_and_mode() {
    let registry = Registry::start();
    assert_eq!(registry.get("/config"), json!({"compatibilityLevel": "BACKWARD"}));
    assert_eq!(registry.ok("PUT /config", &json!({"compatibility": "full"})), json!({"compatibility": "FULL"}));
    assert_eq!(registry.get("/config/s?defaultToGlobal=true"), json!({"compatibilityLevel": "FULL"}));
    registry.fails("DELETE /config/s", NONE, 40401);
    assert_eq!(registry.delete("/config"), json!({"compatibilityLevel": "FULL"}));
    assert_eq!(registry.get("/config"), json!({"compatibilityLevel": "BACKWARD"}));

    registry.register("s", &order(&["a"]));
    registry.ok("PUT /mode", &json!({"mode": "READONLY"}));
    registry.fails("GET /mode/s", NONE, 40409);
    assert_eq!(registry.register("s", &order(&["a"])), (1, 1));
    registry.fails("POST /subjects/s/versions", &order(&[]), 42205);
    registry.fails("DELETE /subjects/s", NONE, 42205);
    registry.fails("PUT /config/s", &json!({"compatibility": "NONE"}), 42205);
    registry.ok("PUT /mode/s", &json!({"mode": "READWRITE"}));
    assert_eq!(registry.register("s", &order(&[])), (2, 2));
    assert_eq!(registry.delete("/mode/s"), json!({"mode": "READWRITE"}));
    assert_eq!(registry.get("/mode/s?defaultToGlobal=true"), json!({"mode": "READONLY"}));
}

#[test]
fn import_mode_takes_ids_and_versions_from_the_request() {
    let registry = Registry::start();
    let imported = |fields, id: i32, version: i32| with(order(fields), &json!({"id": id, "version": version}));
    registry.register("old", &order(&[]));
    registry.fails("POST /subjects/s/versions", &imported(&["a"], 100, 1), 42205);
    registry.fails("PUT /mode", &json!({"mode": "IMPORT"}), 42205);
    registry.ok("PUT /mode?force=true", &json!({"mode": "IMPORT"}));
    assert_eq!(registry.register("s", &imported(&["a"], 100, 7)), (100, 7));
    assert_eq!(registry.register("s", &imported(&["incompatible"], 50, 3)), (50, 3));
    assert_eq!(registry.register("s", &imported(&["a"], 100, 7)), (100, 7));
    for conflict in [imported(&["b"], 100, 8), imported(&["b"], 101, 7), imported(&["b"], i32::MAX, 8), order(&["b"])] {
        registry.fails("POST /subjects/s/versions", &conflict, 42205);
    }
    registry.register("s", &with(imported(&["gone"], 110, 8), &json!({"deleted": true})));
    registry.ok("PUT /mode", &json!({"mode": "READWRITE"}));
    assert_eq!(registry.register("s", &order(&["a", "b?"])), (111, 9));
    assert_eq!(registry.get("/subjects/s/versions"), json!([3, 7, 9]));
}

#[test]
fn invalid_and_unsupported_requests_get_an_error_body_and_change_nothing() {
    let registry = Registry::start();
    let register = "POST /subjects/s/versions";
    let rule_set = json!({"ruleSet": {"domainRules": [{"name": "r"}]}});
    let huge = json!({"schemaType": "JSON", "schema": json!({"title": "x".repeat(1 << 20)}).to_string()});
    let cases = [
        (register, json!({"schema": "{"}), 42201, "Invalid schema"),
        (register, json!({}), 42201, "Empty schema"),
        (register, json!({"type": "record"}), 42201, "jq -Rs"),
        (register, json!({"schema": "message M {}"}), 42201, "no schemaType"),
        (register, json!({"schema": {"type": "int"}}), 42201, "must be a string"),
        (register, json!({"schema": "{}", "schemaType": "XML"}), 42201, "XML"),
        (register, Value::Null, 422, "empty"),
        (register, with(order(&[]), &rule_set), 42210, "domainRules[0] needs a type"),
        (register, with(order(&[]), &json!({"metadata": {"owner": "x"}})), 422, "unknown field `owner`"),
        (register, with(order(&[]), &json!({"schemaTagsToAdd": [{}]})), 422, "'schemaTagsToAdd' is not supported"),
        (register, huge, 42209, "too large"),
        ("POST /subjects/:.staging:s/versions", order(&[]), 42208, "contexts are not supported"),
        ("POST /subjects/a%0Ab/versions", order(&[]), 42208, "control character"),
        ("GET /contexts/.staging/subjects", Value::Null, 42208, "contexts are not supported"),
        ("GET /subjects/s/versions/0", Value::Null, 42202, "The specified version '0' is not a valid version id"),
        ("GET /subjects?limit=many", Value::Null, 400, "limit"),
        ("PUT /config", json!({"compatibility": "SIDEWAYS"}), 42203, "Invalid compatibility level"),
        ("PUT /config/s", json!({"normalise": true}), 422, "'normalise' is not supported"),
        ("PUT /mode", json!({"mode": "OFF"}), 42204, "Invalid mode"),
        ("PUT /subjects/s", Value::Null, 405, "Not Allowed"),
        ("GET /metrics", Value::Null, 404, "Not Found"),
    ];
    for (request, body, code, expected) in cases {
        let message = registry.fails(request, &body, code);
        assert!(message.contains(expected), "{request}: {message}");
    }
    for (header, status) in [(("Origin", "https://example.com"), 403), (("Content-Type", "text/plain"), 415)] {
        let response =
            http::send(registry.address(), "POST", "/subjects/s/versions", &[header], &order(&[]).to_string());
        assert_eq!(response.unwrap().0, status);
    }
    assert_eq!(registry.get("/subjects?deleted=true"), json!([]));

    let empty_fields = json!({"metadata": null, "ruleSet": {"domainRules": []}, "references": null, "id": -1});
    assert_eq!(registry.register("s", &with(order(&[]), &empty_fields)), (1, 1));
}

#[test]
fn concurrent_registrations_are_checked_against_each_other() {
    let registry = Registry::start();
    let statuses = std::thread::scope(|scope| {
        let registry = &registry;
        let register = |field| scope.spawn(move || registry.send("POST /subjects/s/versions", &order(&[field])).0);
        ["a", "b", "c", "d", "e", "f"].map(register).map(|thread| thread.join().unwrap())
    });
    assert_eq!(statuses.iter().filter(|status| **status == 409).count(), 5, "{statuses:?}");
    assert_eq!(registry.get("/subjects/s/versions"), json!([1]));
}
