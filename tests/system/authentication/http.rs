//! HTTP authentication with a token and with client certificates.

use super::{assert_rejected, wait_until};
use crate::support::Process;
use crate::support::http::send;
use crate::support::secured::SecretsDir;

const TOKEN: &str = "0123456789abcdef";

#[test]
fn all_routes_except_health_probes_require_the_token() {
    let secrets = SecretsDir::new();
    secrets.write("token", &format!("\u{feff}{TOKEN}\r\n"));
    let server = Process::spawn(secrets.serve("http.token.file=token").arg("--test-control"));
    let status = |path, authorization: &str| {
        send(server.http(), "GET", path, &[("Host", "broker.example"), ("Authorization", authorization)], "").unwrap().0
    };
    let bearer = format!("Bearer {TOKEN}");
    for path in ["/", "/metrics", "/groups/g/explain", "/test/v1", "/healthz/../metrics"] {
        for authorization in ["", "Bearer ", TOKEN, &bearer[..bearer.len() - 1], "Basic eDp5"] {
            assert_eq!(status(path, authorization), 401, "{path} {authorization}");
        }
    }
    let basic = "Basic eDowMTIzNDU2Nzg5YWJjZGVm";
    for (path, authorization) in
        [("/healthz", ""), ("/readyz", ""), ("/metrics", basic), ("/metrics", &bearer), ("/test/v1", &bearer)]
    {
        assert_eq!(status(path, authorization), 200, "{path} {authorization}");
    }
    let cross_origin = [("Origin", "https://page.example"), ("Authorization", basic)];
    assert_eq!(send(server.http(), "POST", "/test/v1/reset", &cross_origin, "").unwrap().0, 403);

    let mut explain = secrets.cli(&format!("explain g --http {}", server.http()));
    assert_rejected(secrets.run(&mut explain), "the server requires a token");
    assert_rejected(secrets.run(explain.env("STREAMKEEPER_HTTP_TOKEN", TOKEN)), "group g does not exist");
    secrets.write("token", "another-token-altogether");
    wait_until(|| status("/metrics", &bearer) == 401);
    assert_rejected(secrets.run(&mut explain), "the token is invalid");
}

#[test]
fn all_routes_except_health_probes_require_a_client_certificate() {
    let secrets = SecretsDir::new();
    let server =
        secrets.start("http.ssl.enable=true\nhttp.ssl.client.auth=required\nhttp.ssl.truststore.location=ca.crt");
    let run_cli = |args: &str, keystore: &str| {
        secrets.write(
            "c",
            &format!("http.ssl.enable=true\nssl.truststore.location=ca.crt\nssl.keystore.location={keystore}"),
        );
        secrets.run(&mut secrets.cli(&format!("{args} --http {} --command-config c", server.http())))
    };
    assert_rejected(run_cli("explain g", "ann.pem"), "group g does not exist");
    assert_rejected(run_cli("explain g", ""), "a client certificate is required");
    assert_rejected(run_cli("explain g", "forged.pem"), "request to");
    assert_eq!(run_cli("health", "").unwrap(), "ready\n");
    let variables = [
        ("KAFKA_HTTP_LISTEN", server.http()),
        ("KAFKA_HTTP_SSL_ENABLE", "true"),
        ("KAFKA_SSL_KEYSTORE_LOCATION", "server.pem"),
    ];
    assert_eq!(secrets.run(secrets.cli("health --env").envs(variables)).unwrap(), "ready\n");
}

#[test]
fn expiry_of_the_http_certificate_is_a_metric() {
    let secrets = SecretsDir::new();
    let server = secrets.start("http.ssl.enable=true\nhttp.anonymous.enable=true");
    let url = format!("https://{}/metrics", server.http().trim_start_matches("https://"));
    let metrics = secrets.run(std::process::Command::new("curl").args(["-sS", "--cacert", "ca.crt", &url])).unwrap();
    let series = "streamkeeper_certificate_expiry_timestamp_seconds{listener=\"http\"} ";
    let expiry = metrics.lines().find_map(|line| line.strip_prefix(series)?.parse::<u64>().ok());
    assert!(expiry > Some(1_700_000_000), "{metrics}");
}

#[test]
fn file_access_permits_a_backup_over_tls_without_a_client_certificate() {
    let secrets = SecretsDir::new();
    let _server =
        secrets.start("http.ssl.enable=true\nhttp.ssl.client.auth=required\nhttp.ssl.truststore.location=ca.crt");
    assert_rejected(secrets.run(&mut secrets.cli("backup copies")), "pass the broker's settings with --config");
    let report = secrets.run(&mut secrets.cli("backup copies --config server.properties")).unwrap();
    assert!(report.starts_with("wrote backup 1 "), "{report}");
}

#[test]
fn one_listener_that_needs_credentials_closes_http_except_for_health_and_local_backups() {
    let secrets = SecretsDir::new();
    let beside_plaintext = "listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0\nssl.client.auth=none";
    let mutual_tls = "listeners=SSL://127.0.0.1:0";
    for (index, listeners) in [beside_plaintext, mutual_tls].into_iter().enumerate() {
        let server = secrets.start(&format!("{listeners}\nhttp.anonymous.enable=false"));
        let run_cli = |args: &str| secrets.run(&mut secrets.cli(&format!("{args} --http {}", server.http())));
        assert_rejected(run_cli("explain g"), "set http.token on the server");
        assert_eq!(run_cli("health").unwrap(), "ready\n");
        secrets.run(&mut secrets.cli(&format!("backup copies{index}"))).unwrap();
    }
}

#[test]
fn tls_closes_http_only_once_it_requires_a_client_certificate() {
    let secrets = SecretsDir::new();
    let listeners = "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0";
    let server = secrets.start(&format!("{listeners}\nssl.client.auth=none\nhttp.anonymous.enable=false"));
    let status = || send(server.http(), "GET", "/metrics", &[], "").unwrap().0;
    assert_eq!(status(), 200);
    let require = format!("configs set broker 1 listener.name.ssl.ssl.client.auth=required -b {}", server.bootstrap());
    secrets.run(&mut secrets.cli(&require)).unwrap();
    wait_until(|| status() == 403);
}
