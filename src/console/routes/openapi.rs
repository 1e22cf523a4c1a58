//! Builds the OpenAPI description from the route table and `schemas.json`.
//!
//! The web UI's routes are private to the UI and `streamkeeper top`, and are left out.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::route::{Access, Content, Response, Route, Verb, error, text};
use super::shared;

const INTRODUCTION: &str = "The API on the broker's HTTP address, which `--http` sets. A gateway serves the health \
    checks, the metrics, the explanations, the history, and the waits for a group except `consuming`. The schema \
    registry has its own listener and Confluent's API.\n\n\
    Path parameters are percent-encoded. In a query string, `+` is a space, and the last value of a repeated \
    parameter applies. Both must decode to UTF-8. Unknown query parameters are rejected, except by `/metrics` and \
    the health checks.\n\n\
    Request bodies are JSON, whatever their `Content-Type`. An empty body counts as `{}`, and unknown fields are \
    rejected. A body may have 64 KiB unless the operation says otherwise. Clients should ignore unknown fields in \
    responses.\n\n\
    Under `/test/v1`, an unknown path or a wrong method returns 404 with an `Error`.\n\n\
    If `http.token` is set, send it as a bearer token, or as the password of any user. If `http.ssl.client.auth` is \
    `required`, a client certificate is needed, in addition to any token. With neither, requests are served only if \
    Kafka clients need no credentials, and only under a private or allowed host name. A request that changes something \
    must have no `Origin` header.";

const HEALTH: Tag = Tag { name: "Health", description: "Probes for supervisors. They never need credentials." };
const MONITORING: Tag =
    Tag { name: "Monitoring", description: "Metrics, explanations and waits. They work without test control." };
const TEST_CONTROL: Tag = Tag {
    name: "Test control",
    description: "These operations need a broker that runs with `--test-control` or `test.control.enable=true`, and \
        are marked with `x-requires-test-control`. Faults, chaos, quotas and ACLs do not apply to them.",
};
const SHARED_BROKER: Tag = Tag {
    name: "Shared broker",
    description: "The test control operations that cannot disturb other tests, repeated under `/test/v1/shared`. A \
        fixture that attaches to a running broker uses this prefix, under which all other operations return 403. It \
        prevents accidents, and is not access control.",
};
const BACKUP: Tag = Tag {
    name: "Backup",
    description: "A session keeps one view of the broker's data readable, and every request extends it. It ends after \
        60 s without a request. A session that ends without being completed counts as a failed backup. With \
        `http.backup.enable=true`, the HTTP server's own credentials are accepted in place of the secret.",
};

const NO_TOKEN: Response = text(401, "The token is missing or wrong.");
const NO_CERTIFICATE: Response = text(403, "The client certificate is missing.");
const NOT_ADMITTED: Response = text(403, "The server serves no anonymous clients, or the `Host` is not allowed.");

/// A group of operations.
#[derive(Clone, Copy, serde::Serialize)]
struct Tag {
    name: &'static str,
    description: &'static str,
}

pub fn document(routes: impl Iterator<Item = &'static Route>) -> Value {
    let mut paths = BTreeMap::<String, BTreeMap<&str, Value>>::new();
    for route in routes {
        let tag = match route.access {
            Access::Open => HEALTH,
            Access::Authenticated => MONITORING,
            Access::TestControl(_) => TEST_CONTROL,
            Access::Backup => BACKUP,
            Access::WebUi(_) | Access::Action => continue,
        };
        let method = match route.verb {
            Verb::Get => "get",
            Verb::Post => "post",
            Verb::Delete => "delete",
        };
        paths.entry(route.path.to_owned()).or_default().insert(method, operation(route, route.operation_id, tag));

        if let Access::TestControl(rule) = route.access
            && !rule.is_exclusive()
        {
            let shared_operation = operation(route, &format!("{}Shared", route.operation_id), SHARED_BROKER);
            paths.entry(shared::with_prefix(route.path)).or_default().insert(method, shared_operation);
        }
    }

    let schemas: Value = serde_json::from_str(include_str!("schemas.json")).expect("a test parses the embedded file");
    json!({
        "openapi": "3.1.0",
        "info": { "title": "Streamkeeper HTTP API", "version": "1", "description": INTRODUCTION },
        "tags": [HEALTH, MONITORING, TEST_CONTROL, SHARED_BROKER, BACKUP],
        "security": [{}, { "token": [] }, { "tokenAsPassword": [] }, { "clientCertificate": [] }],
        "paths": paths,
        "components": { "schemas": schemas, "securitySchemes": security_schemes() },
    })
}

fn security_schemes() -> Value {
    json!({
        "token": { "type": "http", "scheme": "bearer", "description": "The value of `http.token`." },
        "tokenAsPassword": { "type": "http", "scheme": "basic", "description": "Any user name, and `http.token`." },
        "clientCertificate": {
            "type": "mutualTLS",
            "description": "A certificate that `http.ssl.truststore.location` trusts.",
        },
        "backupSecret": {
            "type": "http",
            "scheme": "bearer",
            "description": "The `secret` in the JSON file `BACKUP_ACCESS` in the data directory.",
        },
    })
}

fn operation(route: &Route, operation_id: &str, tag: Tag) -> Value {
    let mut fields = Map::new();
    let mut set = |name: &str, value: Value| fields.insert(name.to_owned(), value);
    set("operationId", operation_id.into());
    set("tags", json!([tag.name]));
    set("summary", route.summary.into());
    if !route.description.is_empty() {
        set("description", route.description.into());
    }
    if !route.parameters.is_empty() {
        set("parameters", parameters(route));
    }
    if let Some(schema) = route.body {
        let content = json!({ "application/json": { "schema": reference(schema) } });
        set("requestBody", json!({ "required": true, "content": content }));
    }
    set("responses", responses(route));

    if route.access == Access::Open {
        set("security", json!([]));
    }
    if route.access == Access::Backup {
        let schemes = ["backupSecret", "token", "tokenAsPassword", "clientCertificate"];
        set("security", schemes.iter().map(|scheme| json!({ *scheme: [] })).collect());
    }
    if matches!(route.access, Access::TestControl(_)) {
        set("x-requires-test-control", true.into());
    }
    fields.into()
}

fn parameters(route: &Route) -> Value {
    let mut described = Vec::new();
    for parameter in route.parameters {
        let location = if route.is_path_parameter(parameter.name()) { "path" } else { "query" };
        described.push(parameter.doc().into_openapi(location));
    }
    described.into()
}

/// The responses that every route with this access rule can send.
fn common_responses(access: Access) -> Vec<Response> {
    match access {
        Access::Open | Access::WebUi(_) | Access::Action => Vec::new(),
        Access::Authenticated => vec![NO_TOKEN, NO_CERTIFICATE, NOT_ADMITTED, error(400, "The query is invalid.")],
        Access::Backup => vec![
            NO_TOKEN,
            NO_CERTIFICATE,
            text(403, "The secret is missing or wrong, and `http.backup.enable` is not set."),
            error(400, "A parameter is invalid."),
            error(500, "The broker failed."),
        ],
        Access::TestControl(_) => vec![
            NO_TOKEN,
            NO_CERTIFICATE,
            error(400, "A parameter or the body is invalid."),
            NOT_ADMITTED,
            text(403, "The request changes something, and has an `Origin` header."),
            error(404, "Test control is disabled."),
            error(500, "The broker failed."),
            error(503, "The broker is starting or stopping, or its disk is nearly full."),
        ],
    }
}

fn responses(route: &Route) -> Value {
    let mut by_status = BTreeMap::<u16, Vec<Response>>::new();
    for response in route.responses.iter().copied().chain(common_responses(route.access)) {
        by_status.entry(response.status).or_default().push(response);
    }
    by_status.iter().map(|(status, causes)| (status.to_string(), merge(causes))).collect()
}

/// Describes the responses that share a status.
fn merge(causes: &[Response]) -> Value {
    let mut schemas_by_type = BTreeMap::<&str, Vec<Value>>::new();
    for cause in causes {
        let (media_type, schema) = match cause.content {
            Content::Json(schema) => ("application/json", reference(schema)),
            Content::Text => ("text/plain", json!({ "type": "string" })),
            Content::Bytes => ("application/octet-stream", json!({ "type": "string", "format": "binary" })),
        };
        let schemas = schemas_by_type.entry(media_type).or_default();
        if !schemas.contains(&schema) {
            schemas.push(schema);
        }
    }

    let mut content = Map::new();
    for (media_type, schemas) in schemas_by_type {
        let schema = match schemas.as_slice() {
            [only] => only.clone(),
            several => json!({ "oneOf": several }),
        };
        content.insert(media_type.to_owned(), json!({ "schema": schema }));
    }

    let description = match causes {
        [only] => only.description.to_owned(),
        several => {
            let items: Vec<_> = several.iter().map(|cause| format!("- {}", cause.description)).collect();
            format!("One of:\n{}", items.join("\n"))
        }
    };
    json!({ "description": description, "content": content })
}

fn reference(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}
