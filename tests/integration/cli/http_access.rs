//! The access rule that all HTTP routes and the schema registry share.

use crate::support::{Launcher, Process, expect_failure, http};

const TOKEN: &str = "0123456789abcdef";
const SASL: &str = "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT sasl.enabled.mechanisms=SCRAM-SHA-512";
const ALLOWLIST: &str = "max.connections.per.ip=0 max.connections.per.ip.overrides=127.0.0.1:100";
const AUTHORIZER: &str = "authorizer.class.name=StandardAuthorizer";

/// A broker with a registry and the space-separated `settings`.
fn launcher(dir: &tempfile::TempDir, settings: &str) -> Launcher {
    let launcher = Launcher::ephemeral(dir.path()).quiet().set("schema.registry.listen", "127.0.0.1:0");
    let settings = settings.split(' ').filter_map(|setting| setting.split_once('='));
    settings.fold(launcher.set("create.topics", "t"), |launcher, (key, value)| launcher.set(key, value))
}

/// Asserts the response of one route of each kind, and that the health checks are open.
#[track_caller]
fn assert_responses(broker: &Process, headers: &[(&str, &str)], status: u16, text: &str) {
    let get = |address, path| http::send(address, "GET", path, headers, "").expect("a response");
    let paths = ["/", "/api/topics", "/openapi.json", "/topics/t/wait?records=0"];
    let responses = paths.map(|path| get(broker.http(), path));
    for (actual, body) in responses.into_iter().chain([get(broker.schema_registry(), "/subjects")]) {
        assert!(actual == status && body.contains(text), "{headers:?}: {actual} {body:.300}");
    }
    let scrape_status = if text.contains("http.allowed.hosts") { 200 } else { status };
    assert_eq!(get(broker.http(), "/metrics").0, scrape_status, "a scrape may use any host name");
    assert_eq!(["/healthz", "/readyz"].map(|path| get(broker.http(), path).0), [200; 2]);
}

#[test]
fn http_needs_credentials_if_kafka_clients_do() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let everyone = format!("{AUTHORIZER} allow.everyone.if.no.acl.found=true");
    for settings in [SASL, AUTHORIZER, &everyone, ALLOWLIST] {
        let broker = launcher(&dir, settings).start();
        assert_responses(&broker, &[], 403, "set http.token");
        assert_eq!(http::json(broker.schema_registry(), "DELETE", "/subjects/s", "").0, 403);
    }

    let broker = launcher(&dir, &format!("{SASL} http.token={TOKEN}")).start();
    assert_responses(&broker, &[], 401, "http.token");
    assert_responses(&broker, &[("Authorization", &format!("Bearer {TOKEN}")), ("Host", "any.example")], 200, "");
}

#[test]
fn a_setting_opens_http_on_purpose() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (settings, records_status) in [
        (format!("{SASL} http.anonymous.enable=true"), 403),
        (format!("{SASL} test.control.enable=true"), 200),
        (format!("{AUTHORIZER} super.users=User:ANONYMOUS"), 200),
    ] {
        let broker = launcher(&dir, &settings).start();
        assert_responses(&broker, &[], 200, "");
        assert_eq!(http::json(broker.http(), "GET", "/api/browse?topic=t", "").0, records_status, "{settings}");
    }
    let both = launcher(&dir, &format!("http.anonymous.enable=true http.token={TOKEN}"));
    assert!(expect_failure(&mut both.command()).contains("contradicts http.token"));
}

#[test]
fn token_shows_no_records_despite_acls_unless_a_setting_says_so() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let bearer = format!("Bearer {TOKEN}");
    let secured = format!("{AUTHORIZER} super.users=User:ANONYMOUS http.token={TOKEN} test.control.enable=true");
    for (setting, is_hidden) in [("", true), ("http.records.enable=true", false)] {
        let broker = launcher(&dir, &format!("{secured} {setting}")).start();
        for path in ["/api/browse?topic=t", "/api/record?topic=t&partition=0&offset=0", "/test/v1/topics/t/records"] {
            let (status, body) =
                http::send(broker.http(), "GET", path, &[("Authorization", &bearer)], "").expect("a response");
            assert_eq!(status == 403 && body.contains("ACLs do not apply"), is_hidden, "{path}: {status} {body}");
        }
        let mut add_acl = std::process::Command::new(env!("CARGO_BIN_EXE_streamkeeper"));
        add_acl.args("acls --add --allow-principal User:ann --operation Read --topic t -b".split(' '));
        assert!(add_acl.arg(broker.bootstrap()).output().expect("the binary runs").status.success());
        let (_, history) =
            http::send(broker.http(), "GET", "/history", &[("Authorization", &bearer)], "").expect("a response");
        assert!(history.contains("topic created") && history.contains("User:ann") != is_hidden, "{history}");
    }
}

#[test]
fn every_route_but_the_metrics_requires_a_private_or_allowed_host() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let settings = "http.allowed.hosts=Keeper.test advertised.listeners=PLAINTEXT://own.test:1";
    let broker = launcher(&dir, settings).start();
    for host in ["localhost:1", "[::1]:1", "kafka:9464", "kafka.ns.svc", "keeper.test.:80", "own.test"] {
        assert_responses(&broker, &[("Host", host)], 200, "");
    }
    for host in ["other.test", "a.keeper.test", "127.0.0.1.test"] {
        assert_responses(&broker, &[("Host", host)], 403, "http.allowed.hosts");
    }
    assert_responses(&broker, &[("Host", "other.test"), ("Sec-Streamkeeper-Tool", "1")], 200, "");
}

#[test]
fn no_web_page_changes_the_registry_even_with_the_token() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = launcher(&dir, &format!("http.token={TOKEN}")).start();
    let bearer = format!("Bearer {TOKEN}");
    for origin in ["https://page.example", "null", "http://kafka:8081"] {
        let headers = [("Host", "kafka:8081"), ("Origin", origin), ("Authorization", &bearer)];
        for (method, path) in [("POST", "/subjects/s/versions"), ("PUT", "/config"), ("DELETE", "/subjects/s")] {
            let (status, body) = http::send(broker.schema_registry(), method, path, &headers, "").expect("a response");
            assert!(status == 403 && body.contains("web pages"), "{origin} {method}: {status} {body}");
        }
    }
}

#[test]
fn an_unknown_query_parameter_is_rejected_before_anything_happens() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = launcher(&dir, "test.control.enable=true").start();
    for (method, path) in [
        ("GET", "/test/v1/shared"),
        ("GET", "/groups/g/explain"),
        ("POST", "/test/v1/shared/transactions/t/end"),
        ("POST", "/test/v1/reset"),
        ("DELETE", "/test/v1/topics/t"),
    ] {
        let (status, response) = http::json(broker.http(), method, &format!("{path}?dry_run=true"), "");
        assert!(status == 400 && response.to_string().contains("unknown parameter"), "{path}: {response}");
    }
    for path in ["/?from=mail", "/readyz?probe=1", "/metrics?format=text", "/api/topic?name=t"] {
        assert_eq!(http::get(broker.http(), path).expect("a response").0, 200, "{path}");
    }
}
