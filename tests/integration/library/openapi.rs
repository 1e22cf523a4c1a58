//! `/openapi.json` against a running broker: every operation is called, and each request and response must fit its
//! description.

#![allow(clippy::indexing_slicing, reason = "a panic is a failed test")]

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::{ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest};
use streamkeeper::{Config, Server};

use crate::support::http;
use crate::support::kafka::{Member, TxnProducer, call, connect, produce};

const TOKEN: &str = "0123456789abcdef";

/// Follows a `$ref`, if the schema is one.
fn resolve<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    let Some(reference) = schema["$ref"].as_str() else { return schema };
    document.pointer(&reference[1..]).unwrap_or_else(|| panic!("{reference} does not resolve"))
}

fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn entries(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// Checks types, enumerations and fields. Unlike in JSON Schema, a field is invalid unless the schema describes it.
fn validate(document: &Value, schema: &Value, value: &Value) -> Result<(), String> {
    let schema = resolve(document, schema);
    if schema == true {
        return Ok(());
    }
    if let Some(choices) = schema["oneOf"].as_array() {
        let match_count = choices.iter().filter(|choice| validate(document, choice, value).is_ok()).count();
        return if match_count == 1 { Ok(()) } else { Err(format!("{value} fits {match_count} choices")) };
    }

    let actual_type = json!(type_name(value));
    if schema["type"] != actual_type && !elements(&schema["type"]).contains(&actual_type) {
        return Err(format!("{value} does not have the type {}", schema["type"]));
    }
    if schema["enum"].as_array().is_some_and(|allowed| !allowed.contains(value)) {
        return Err(format!("{value} is not one of {}", schema["enum"]));
    }

    for (index, item) in elements(value).iter().enumerate() {
        validate(document, schema["prefixItems"].get(index).unwrap_or(&schema["items"]), item)?;
    }
    for name in elements(&schema["required"]).iter().filter_map(Value::as_str) {
        value.get(name).ok_or_else(|| format!("{name} is missing"))?;
    }
    for (name, field) in entries(value) {
        if let Some(names) = schema.get("propertyNames") {
            validate(document, names, &json!(name))?;
        }
        let field_schema = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        validate(document, field_schema, field).map_err(|error| format!("{name}: {error}"))?;
    }
    Ok(())
}

fn collect_references<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
    found.extend(value["$ref"].as_str());
    for child in elements(value).iter().chain(entries(value).map(|(_, child)| child)) {
        collect_references(child, found);
    }
}

fn matches_pattern(pattern: &str, path: &str) -> bool {
    let mut pairs = pattern.split('/').zip(path.split('/'));
    let has_same_length = pattern.split('/').count() == path.split('/').count();
    has_same_length && pairs.all(|(expected, segment)| expected == segment || expected.starts_with('{'))
}

struct Response {
    status: u16,
    media_type: String,
    body: Vec<u8>,
}

/// A broker, and a client that checks each exchange against the broker's description.
struct Api {
    server: Server,
    document: Value,
    token: &'static str,
    /// The operations that have returned 200.
    succeeded: BTreeSet<String>,
}

impl Api {
    async fn start(settings: &[(&str, &str)]) -> Self {
        let mut config = Config::dev();
        for (key, value) in [("http.token", TOKEN), ("auto.create.topics.enable", "false")].iter().chain(settings) {
            config.set(key, value).expect("a known key").expect("a valid value");
        }
        let server = Server::builder().config(config).http("127.0.0.1:0").start().await.expect("the server starts");
        let mut api = Self { server, document: Value::Null, token: TOKEN, succeeded: BTreeSet::new() };
        api.document = serde_json::from_slice(&api.send("GET /openapi.json", "").body).expect("JSON");
        api
    }

    fn send(&self, request: &str, body: &str) -> Response {
        let address = self.server.http_address().expect("an HTTP address");
        let mut stream = TcpStream::connect(address).expect("the server listens");
        let headers = format!("Authorization: Bearer {}\r\nContent-Length: {}", self.token, body.len());
        let message = format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}");
        stream.write_all(message.as_bytes()).expect("the request is sent");
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).expect("a response");

        let head_len = bytes.windows(4).position(|window| window == b"\r\n\r\n").expect("a complete head") + 4;
        let body = bytes.split_off(head_len);
        let head = String::from_utf8(bytes).expect("text");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status");
        let content_type = head.lines().find_map(|line| line.strip_prefix("content-type: ")).expect("a content type");
        Response { status, media_type: content_type.split(';').take(1).collect(), body }
    }

    /// Sends a request such as `GET /healthz`, with a body unless that is null. Returns the response's JSON, if any.
    #[track_caller]
    fn expect(&mut self, status: u16, request: &str, body: &Value) -> Value {
        let (method, target) = request.split_once(' ').expect("a method and a path");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let described = entries(&self.document["paths"]).find(|(pattern, _)| matches_pattern(pattern, path));
        let operation = &described.expect("a described path").1[method.to_lowercase()];

        let response = self.send(request, &if body.is_null() { String::new() } else { body.to_string() });
        assert_eq!(response.status, status, "{request}: {}", String::from_utf8_lossy(&response.body));
        let schema = &operation["responses"][status.to_string()]["content"][&response.media_type]["schema"];
        assert!(schema.is_object(), "{request}: {status} with {} is not described", response.media_type);
        let mut json = Value::Null;
        if response.media_type == "application/json" {
            json = serde_json::from_slice(&response.body).expect("JSON");
            assert_eq!(validate(&self.document, schema, &json), Ok(()), "the response to {request}");
        }

        if status == 200 {
            self.check_request(operation, query, body);
            self.succeeded.insert(operation["operationId"].to_string());
        }
        json
    }

    #[track_caller]
    fn check_request(&self, operation: &Value, query: &str, body: &Value) {
        let id = &operation["operationId"];
        match operation.pointer("/requestBody/content/application~1json/schema") {
            Some(schema) => assert_eq!(validate(&self.document, schema, body), Ok(()), "the body of {id}"),
            None => assert!(body.is_null(), "{id} takes no body"),
        }
        for (name, text) in query.split('&').filter_map(|pair| pair.split_once('=')) {
            let parameter = elements(&operation["parameters"]).iter().find(|parameter| parameter["name"] == name);
            let schema = &parameter.expect("a described parameter")["schema"];
            let value = text.parse::<Value>().unwrap_or_else(|_| json!(text));
            assert_eq!(validate(&self.document, schema, &value), Ok(()), "the parameter {name} of {id}");
        }
    }

    #[track_caller]
    fn get(&mut self, path: &str) -> Value {
        self.expect(200, &format!("GET {path}"), &Value::Null)
    }

    #[track_caller]
    fn post(&mut self, path: &str, body: &Value) -> Value {
        self.expect(200, &format!("POST {path}"), body)
    }

    #[track_caller]
    fn delete(&mut self, path: &str) {
        self.expect(200, &format!("DELETE {path}"), &Value::Null);
    }

    /// Each operation as a request with `1` for all path parameters, and its description.
    fn operations(&self) -> Vec<(String, Value)> {
        let mut operations = Vec::new();
        for (pattern, methods) in entries(&self.document["paths"]) {
            let segments: Vec<_> =
                pattern.split('/').map(|part| if part.starts_with('{') { "1" } else { part }).collect();
            for (method, operation) in entries(methods) {
                operations.push((format!("{} {}", method.to_uppercase(), segments.join("/")), operation.clone()));
            }
        }
        operations
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_in_the_docs_is_current_and_its_references_resolve() {
    let server = Server::builder().http("127.0.0.1:0").start().await.expect("the server starts");
    let address = server.http_address().expect("an HTTP address").to_string();
    let (_, document) = http::json(&address, "GET", "/openapi.json", "");
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/docs/openapi.json")]
        .assert_eq(&format!("{document:#}\n"));

    let mut references = BTreeSet::new();
    collect_references(&document, &mut references);
    let schemas: Vec<_> =
        entries(&document["components"]["schemas"]).map(|(name, _)| format!("#/components/schemas/{name}")).collect();
    assert_eq!(references, schemas.iter().map(String::as_str).collect::<BTreeSet<_>>());

    let error = json!({ "$ref": "#/components/schemas/Error" });
    for invalid in [json!({}), json!({ "error": 1 }), json!({ "error": "", "undocumented": "" })] {
        assert!(validate(&document, &error, &invalid).is_err(), "{invalid}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_and_test_control_are_needed_as_described() {
    let mut api = Api::start(&[("http.backup.enable", "true")]).await;
    for (request, operation) in api.operations() {
        api.token = "wrong";
        let is_open = operation["security"] == json!([]);
        api.expect(if is_open { 200 } else { 401 }, &request, &Value::Null);

        api.token = TOKEN;
        let response = api.send(&request, "");
        let is_disabled = String::from_utf8_lossy(&response.body).starts_with(r#"{"error":"test control is disabled"#);
        assert_eq!(is_disabled, operation["x-requires-test-control"] == true, "{request}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_responds_as_described() {
    let registry = ("schema.registry.listen", "127.0.0.1:0");
    let mut api = Api::start(&[("test.control.enable", "true"), ("http.backup.enable", "true"), registry]).await;
    for path in ["/healthz", "/readyz", "/metrics?states=both", "/openapi.json"] {
        api.get(path);
    }
    api.expect(400, "GET /metrics?states=other", &Value::Null);
    for (prefix, name) in [("/test/v1", "own"), ("/test/v1/shared", "attached")] {
        use_topics(&mut api, prefix, name).await;
        use_groups(&mut api, prefix, name).await;
        use_schemas(&mut api, prefix, &format!("{name}-notes"));
    }
    explain_other_group_types(&mut api).await;
    back_up(&mut api);
    inject_faults(&mut api).await;
    run_chaos(&mut api).await;
    supervise(&mut api);
    control_the_broker(&mut api);

    let described: BTreeSet<_> =
        api.operations().iter().map(|(_, operation)| operation["operationId"].to_string()).collect();
    assert_eq!(api.succeeded, described, "this test must call every operation");
}

async fn use_topics(api: &mut Api, prefix: &str, name: &str) {
    api.get(prefix);
    let topics = format!("{prefix}/topics");
    let compacted = json!({ "topic": "prices:1:cleanup.policy=compact", "unique": true, "if_missing": false });
    let created = api.post(&topics, &compacted);
    let topic = format!("{topics}/{}", created["name"].as_str().expect("a name"));
    let headers = json!([{ "key": "source", "value": "web" }, { "key": "empty" }]);
    let records = json!([{ "key": "tea", "value": "1", "headers": headers, "partition": 0 }, { "key": "jam" }]);
    api.post(&format!("{topic}/records?encoding=text"), &json!({ "records": records }));
    api.get(&format!("{topic}/records?encoding=base64"));
    api.post(&format!("{topic}/compact"), &json!({}));
    api.delete(&topic);
    api.expect(404, &format!("GET {topic}/records"), &Value::Null);

    api.post(&topics, &json!({ "topic": name }));
    api.expect(400, &format!("POST {topics}"), &json!({ "topic": name }));
    let mut producer = TxnProducer::new(api.server.bootstrap(), name).await;
    assert_eq!(producer.write(name, 0, 1).await, 0);
    api.expect(408, &format!("GET /topics/{name}/wait?records=1&timeout_ms=0"), &Value::Null);
    api.post(&format!("{prefix}/transactions/{name}/end"), &json!({ "commit": true }));
    api.expect(404, &format!("POST {prefix}/transactions/other/end"), &json!({}));
    api.get(&format!("/topics/{name}/wait?records=1&timeout_ms=60000"));
}

fn use_schemas(api: &mut Api, prefix: &str, topic: &str) {
    let versions = format!("{prefix}/subjects/{topic}-value/versions");
    api.expect(400, &format!("POST {versions}"), &json!({ "schema": "{" }));
    api.post(&versions, &json!({ "schema": "message Note { optional int32 id = 1; }", "type": "protobuf" }));

    api.post(&format!("{prefix}/topics"), &json!({ "topic": topic }));
    let records = format!("{prefix}/topics/{topic}/records");
    let note = json!({ "key_data": { "json": "\"ann\"" }, "value_data": { "json": "{}", "message": "Note" } });
    assert!(api.post(&records, &json!({ "records": [note, { "value": "text" }] }))["warning"].is_string());
    let read = api.get(&format!("{records}?decode=true"))["records"].take();
    assert_eq!(read[0]["value_data"]["message"], "Note");
    assert!(read[1]["value_data"]["error"].is_string(), "{read}");
}

/// The group reads the topic of the same name.
async fn use_groups(api: &mut Api, prefix: &str, name: &str) {
    let group = format!("{prefix}/groups/{name}");
    api.expect(404, &format!("GET /groups/{name}/explain"), &Value::Null);
    api.expect(404, &format!("GET {group}/members"), &Value::Null);
    let _member = Member::join(api.server.bootstrap(), name, "first", name).await;
    api.get(&format!("/groups/{name}/wait?for=stable&members=1"));
    api.get(&format!("/groups/{name}/ready?instance=first"));
    api.expect(400, &format!("GET /groups/{name}/wait?for=ready"), &Value::Null);
    let mut changed = Member::new(api.server.bootstrap(), 1, Member::join_request(name, "second", "other")).await;
    assert_ne!(changed.heartbeat().await.error_code, 0);
    assert_eq!(api.get(&format!("/groups/{name}/explain"))["diagnoses"][0]["kind"], "topology_rejected");
    api.get(&format!("{group}/members"));
    api.get(&format!("{group}/offsets"));

    let commit = json!({ "topic": name, "partition": 0, "offset": 1 });
    api.expect(409, &format!("POST {group}/offsets"), &commit);
    api.post(&format!("{group}/members/first/fence"), &json!({}));
    api.get(&format!("/groups/{name}/wait?for=empty"));
    assert_eq!(api.get(&format!("/groups/{name}x/wait?for=empty"))["nearest"], name);
    api.post(&format!("{group}/offsets"), &commit);
    api.get(&format!("{group}/offsets"));
    api.post(&format!("{prefix}/report"), &json!({ "groups": [name], "topics": [name] }));
}

async fn explain_other_group_types(api: &mut Api) {
    let mut client = connect(api.server.bootstrap()).await;
    let topics = Some(vec!["own".into(), "missing".into()]);
    let consumer = message!(ConsumerGroupHeartbeatRequest {
        group_id: "consumer".into(),
        member_id: "first".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: topics.clone(),
        topic_partitions: Some(Vec::new()),
    });
    assert_eq!(call!(client, ConsumerGroupHeartbeat 1, consumer).error_code, 0);
    let explanation = api.get("/groups/consumer/explain");
    assert!(explanation["partitions"].is_array() && explanation["warnings"].is_array(), "{explanation}");

    let share = message!(ShareGroupHeartbeatRequest {
        group_id: "share".into(),
        member_id: "first".into(),
        subscribed_topic_names: topics,
    });
    assert_eq!(call!(client, ShareGroupHeartbeat 1, share).error_code, 0);
    api.get("/groups/share/explain");
    api.expect(503, "GET /groups/share/ready?instance=a", &Value::Null);
    assert!(api.get("/history?group=share")["events"].is_array());
    api.expect(400, "GET /history?limit=0", &Value::Null);
}

fn back_up(api: &mut Api) {
    let listing = api.post("/backup/v1/sessions", &Value::Null);
    let session = format!("/backup/v1/sessions/{}", listing["session"].as_str().expect("an id"));
    api.get(&format!("{session}/files/0?start=0&end=1"));
    api.get(&format!("{session}/checksums/1?start=0&end=1"));
    api.expect(400, &format!("GET {session}/files/0?start=1&end=0"), &Value::Null);
    api.post(&format!("{session}/renew"), &Value::Null);
    api.post(&format!("{session}/complete?corruptFiles=0"), &Value::Null);
    api.expect(410, &format!("POST {session}/renew"), &Value::Null);
    api.delete(&session);
}

async fn inject_faults(api: &mut Api) {
    let failure = json!({
        "api": "Produce", "topic": "own", "partition": 0, "error": "NOT_ENOUGH_REPLICAS", "processed": true, "times": 2
    });
    let fault = format!("/test/v1/faults/{}", api.post("/test/v1/faults", &failure)["id"]);
    for other in [
        json!({ "coordinator": "moved", "group": "other" }),
        json!({ "api": "EndTxn", "transactional_id": "other", "lost_response": true }),
        json!({ "api": "Fetch", "client_id": "other", "disconnect": true, "delay_ms": 1 }),
    ] {
        api.post("/test/v1/faults", &other);
    }
    api.get("/test/v1/faults");

    api.expect(408, &format!("GET {fault}/wait?timeout_ms=0"), &Value::Null);
    api.expect(400, &format!("GET {fault}/wait?hits=3"), &Value::Null);
    produce(&mut connect(api.server.bootstrap()).await, "own", 0, 1).await;
    api.get(&format!("{fault}/wait?hits=1"));
    api.delete(&fault);
    api.expect(404, &format!("DELETE {fault}"), &Value::Null);
    api.delete("/test/v1/faults");
}

async fn run_chaos(api: &mut Api) {
    api.get("/test/v1/chaos");
    api.expect(400, "POST /test/v1/chaos/resume", &json!({}));
    let mut client = connect(api.server.bootstrap()).await;
    api.post("/test/v1/chaos", &json!({ "seed": 7, "intensity": "high", "kinds": ["error"] }));
    while api.get("/test/v1/chaos")["events"] == json!([]) {
        produce(&mut client, "own", 0, 1).await;
    }
    api.post("/test/v1/chaos/resume", &json!({}));

    let all_kinds = api.post("/test/v1/chaos", &json!({ "seed": u64::MAX }))["kinds"].take();
    assert_eq!(all_kinds, api.document["components"]["schemas"]["ChaosKind"]["enum"]);
    let described = api.document["components"]["schemas"]["ChaosReportedKind"]["enum"].clone();
    for unseeded in elements(&described).strip_prefix(elements(&all_kinds)).expect("the seeded kinds come first") {
        api.expect(400, "POST /test/v1/chaos", &json!({ "seed": 1, "kinds": [unseeded] }));
    }
    api.post("/test/v1/chaos/pause", &json!({}));

    let id = api.post("/test/v1/tests", &json!({ "name": "bills", "language": "rust" }))["id"].take();
    api.post("/test/v1/chaos/replay", &json!({ "faults": "Produce#2:lost_response" }));
    api.expect(400, "POST /test/v1/chaos/replay", &json!({ "faults": "Produce" }));
    api.expect(409, &format!("POST /test/v1/tests/{id}/end"), &json!({ "outcome": "passed" }));
    api.post("/test/v1/tests/0/end", &json!({ "outcome": "passed" }));
    api.expect(404, "POST /test/v1/tests/999/end", &json!({ "outcome": "passed" }));
}

fn supervise(api: &mut Api) {
    let id = api.post("/test/v1/applications", &json!({ "name": "billing" }))["id"].take();
    let path = format!("/test/v1/applications/{id}");
    api.expect(408, &format!("GET {path}/wait?timeout_ms=0"), &Value::Null);
    api.expect(409, &format!("POST {path}/start"), &json!({}));
    api.post(&format!("{path}/events"), &json!({ "output": ["done"], "exit_code": 0 }));
    api.get(&format!("{path}/wait"));
    // This acknowledges the second start in advance.
    api.post(&format!("{path}/orders"), &json!({ "process": 2 }));
    for operation in ["stop", "kill", "start"] {
        api.post(&format!("{path}/{operation}"), &json!({}));
    }
    api.delete(&path);
    api.expect(404, &format!("POST {path}/stop"), &json!({}));
}

fn control_the_broker(api: &mut Api) {
    api.post("/test/v1/disconnect", &json!({ "client_id": "other" }));
    api.post("/test/v1/clock", &json!({ "advance_ms": 1 }));
    api.post("/test/v1/snapshots/first", &json!({}));
    api.post("/test/v1/restart", &json!({ "crash": true, "down_ms": 1 }));
    api.post("/test/v1/snapshots/first/restore", &json!({}));
    api.delete("/test/v1/snapshots/first");
    api.expect(404, "DELETE /test/v1/snapshots/first", &Value::Null);
    api.post("/test/v1/reset", &json!({}));
}
