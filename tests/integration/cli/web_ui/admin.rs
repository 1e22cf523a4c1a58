//! The broker's bootstrap address, settings, ACLs and users.

use serde_json::{Value, json};

use crate::support::{Launcher, http};

const PATHS: [&str; 3] = ["/api/settings", "/api/acls", "/api/users"];

#[test]
fn the_bootstrap_address_is_the_advertised_one() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path()).set("advertised.listeners", "PLAINTEXT://keeper.test:19092").start();
    assert_eq!(http::json(server.http(), "GET", "/api/features", "").1["bootstrap"], "keeper.test:19092");
}

#[test]
fn settings_acls_and_users_follow_the_access_rules_for_records() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (key, value, status) in [
        ("num.partitions", "2", 200),
        ("authorizer.class.name", "StandardAuthorizer", 403),
        ("http.records.enable", "false", 403),
        ("http.token", "0123456789abcdef", 401),
    ] {
        let server = Launcher::ephemeral(dir.path()).set(key, value).start();
        assert_eq!(PATHS.map(|path| http::get(server.http(), path).expect("a response").0), [status; 3], "{key}");
    }
}

#[test]
fn settings_and_users_are_bounded_and_have_no_secrets() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = Launcher::ephemeral(dir.path())
        .set("create.users", "ann:hunter2")
        .set("ssl.key.password", "hunter2")
        .set("sasl.oauthbearer.token.endpoint.url", "https://ann:hunter2@issuer.test/")
        .set("sasl.oauthbearer.scope", &"x".repeat(5_000))
        .start();
    let get = |path: &str| -> Value { http::json(server.http(), "GET", path, "").1 };

    let page = get("/api/settings");
    assert!(!page.to_string().contains("hunter2"), "{page}");
    let rows = page["settings"]["rows"].as_array().expect("a list");
    let row = |name: &str| rows.iter().find(|row| row["name"] == name).expect("explicit settings come first");
    for name in ["create.users", "ssl.key.password", "sasl.oauthbearer.token.endpoint.url"] {
        assert_eq!((&row(name)["is_hidden"], &row(name)["source"]), (&json!(true), &json!("static")), "{name}");
    }
    assert_eq!(row("sasl.oauthbearer.scope")["value"], format!("{}…", "x".repeat(1_000)));
    assert_eq!(rows.len(), 50);
    assert_eq!(get("/api/settings?q=num.io.threads")["settings"]["total"], 0, "a default without effect");
    assert_eq!(PATHS.map(|path| http::json(server.http(), "GET", &format!("{path}?limit=51"), "").0), [400; 3]);

    let mechanisms = ["SCRAM-SHA-256", "SCRAM-SHA-512"].map(|name| json!({ "name": name, "iterations": 4096 }));
    assert_eq!(get("/api/users")["users"]["rows"], json!([{ "name": "ann", "mechanisms": mechanisms }]));
}
