//! The schemas that `restore --topic` brings back.

use serde_json::{Value, json};

use super::{Host, TOKEN, with_address};
use crate::support::{Launcher, Process, http};

/// A broker whose topic `orders` has a record with schema 2, which refers to schema 1. It has been backed up.
fn backed_up(host: &Host) -> Process {
    let broker = launcher(host, "data").start();
    let state = json!({"schema": r#"{"type":"enum","name":"State","symbols":["PAID"]}"#});
    let references = json!([{"name": "State", "subject": "state", "version": 1}]);
    let metadata = json!({"properties": {"owner": "sales"}});
    let list = json!({"schema": r#"{"type":"array","items":"State"}"#, "references": references, "metadata": metadata});
    register(&broker, "state", &state);
    register(&broker, "orders-value", &list);
    let registry = broker.schema_registry();
    host.run_at(&broker, &format!(r#"echo '["PAID"]' | at produce orders --schema-registry {registry}"#));
    host.run("sk backup copies");
    broker
}

fn launcher(host: &Host, dir: &str) -> Launcher {
    host.launcher(dir).set("schema.registry.listen", "127.0.0.1:0")
}

fn register(broker: &Process, subject: &str, body: &Value) {
    assert_eq!(http::post(broker.schema_registry(), &format!("/subjects/{subject}/versions"), body).0, 200);
}

fn change(broker: &Process, method: &str, path: &str, body: &str) {
    let headers = [("Host", "localhost"), ("Content-Type", "application/json")];
    assert_eq!(
        http::send(broker.schema_registry(), method, path, &headers, body).expect("a response").0,
        200,
        "{path}"
    );
}

fn delete_everything(host: &Host, broker: &Process) {
    host.run_at(broker, "at topics delete orders");
    for path in ["orders-value", "orders-value?permanent=true", "state", "state?permanent=true"] {
        change(broker, "DELETE", &format!("/subjects/{path}"), "");
    }
}

fn decode(host: &Host, broker: &Process, registry: &str) -> String {
    host.run_at(broker, &format!("at consume orders --schema-registry {registry}"))
}

#[test]
fn deleted_schemas_come_back_under_their_ids_and_subjects() {
    let host = Host::new();
    let broker = backed_up(&host);
    let registry = broker.schema_registry();
    let describe = || {
        let (_, text) = http::get(registry, "/subjects/orders-value/versions/1").expect("a response");
        let version: Value = serde_json::from_str(&text).unwrap();
        ["id", "guid", "schema", "references", "metadata"].map(|field| version[field].clone())
    };
    let before = describe();
    delete_everything(&host, &broker);

    let restore = with_address(&broker, "at restore copies --topic orders");
    change(&broker, "PUT", "/mode", r#"{"mode": "READONLY"}"#);
    host.assert_fails(&restore, "subject 'state' is in READONLY mode");
    change(&broker, "DELETE", "/mode", "");
    assert!(host.run(&format!("{restore} --dry-run")).starts_with("would restore schema 1 as version 1 of subject"));
    assert_eq!(
        (http::get(registry, "/subjects").expect("a response").1, host.run_at(&broker, "at topics list")),
        ("[]".into(), String::new())
    );

    host.run(&restore);
    assert_eq!((describe(), decode(&host, &broker, registry)), (before, "[\"PAID\"]\n".to_owned()));
    assert_eq!(http::get(registry, "/mode/state").expect("a response").0, 404);
    // A kill after the import leaves this mode behind.
    change(&broker, "PUT", "/mode/orders-value?force=true", r#"{"mode": "IMPORT"}"#);
    host.run(&restore);
    assert_eq!(http::get(registry, "/mode/orders-value").expect("a response").0, 404);
}

#[test]
fn subject_that_is_in_use_again_stays_unchanged() {
    let host = Host::new();
    let broker = backed_up(&host);
    delete_everything(&host, &broker);
    register(&broker, "state", &json!({"schema": r#""int""#}));
    let report = host.run_at(&broker, "at restore copies --topic orders");
    assert!(report.starts_with("restored schema 1 as version 1 of subject 'restored-schema-1'\n"), "{report}");
    assert_eq!(decode(&host, &broker, broker.schema_registry()), "[\"PAID\"]\n");
    assert_eq!(http::get(broker.schema_registry(), "/subjects/state/versions").expect("a response").1, "[1]");
}

#[test]
fn registry_that_is_missing_or_needs_a_token_is_never_skipped_silently() {
    let host = Host::new();
    backed_up(&host).terminate();
    let plain = host.launcher("plain").start();
    host.assert_fails(&with_address(&plain, "at restore copies --topic orders"), "name no registry");
    host.run_at(&plain, "at restore copies --topic orders --give-up");

    let secured = launcher(&host, "secured").set("http.token", TOKEN).start();
    host.assert_fails(&with_address(&secured, "at restore copies --topic orders"), "bearer.auth.token");
    assert_eq!(host.read(&secured), "");
    host.run_at(
        &secured,
        &format!("echo bearer.auth.token={TOKEN} >client; at restore copies -t orders --command-config client"),
    );
    assert_eq!(decode(&host, &secured, &format!("any:{TOKEN}@{}", secured.schema_registry())), "[\"PAID\"]\n");
}
