//! TLS certificate verification, key store formats, and certificate reloading without a restart.

use std::os::unix::process::CommandExt;

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::IncrementalAlterConfigsRequest;
use streamkeeper::protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

use super::{MTLS_CONFIG, assert_accepted, assert_rejected, list_topics, sasl_config, wait_until};
use crate::support::http;
use crate::support::kafka::connect;
use crate::support::secured::{PASSWORD, SecretsDir};
use crate::support::tools::require;

#[test]
fn broker_and_client_accept_only_trusted_certificates() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let list_with =
        |overrides: &str| list_topics(&secrets, server.listener("SSL"), &format!("{MTLS_CONFIG}{overrides}"));
    assert_accepted(list_with(""));
    assert_accepted(list_with("ssl.enabled.protocols=TLSv1.2"));
    assert_rejected(list_with("ssl.keystore.location="), "the peer requires a client certificate");
    assert_rejected(list_with("ssl.keystore.location=forged.pem"), "the peer rejected our certificate");
    assert_rejected(list_with("ssl.truststore.location=other-ca.crt"), "not signed by any CA in the trust store");
    assert_rejected(list_with("ssl.truststore.location="), "not signed by any CA in the trust store");
    assert_rejected(list_with("security.protocol=PLAINTEXT"), "set security.protocol to SSL");
    wait_until(|| {
        list_with("ssl.keystore.location=expired.pem").is_err_and(|error| error.contains("CertificateExpired"))
    });

    let by_name = server.listener("SSL").replace("127.0.0.1", "localhost");
    assert_rejected(list_topics(&secrets, &by_name, MTLS_CONFIG), "not valid for name");
    let any_name = format!("{MTLS_CONFIG}ssl.endpoint.identification.algorithm=\n");
    assert_accepted(list_topics(&secrets, &by_name, &any_name));
    assert_rejected(
        list_topics(&secrets, &by_name, &(any_name + "ssl.truststore.location=other-ca.crt")),
        "not signed by any CA",
    );
}

#[test]
fn self_signed_certificate_from_a_single_openssl_command_works() {
    let secrets = SecretsDir::new();
    secrets.shell(
        "openssl req -x509 -key server.key -subj /CN=localhost -out own.crt; cat own.crt server.key >server.pem",
    );
    let server =
        secrets.start("listeners=SSL://127.0.0.1:0\nadvertised.listeners=SSL://localhost:0\nssl.client.auth=requested");
    let settings = "security.protocol=SSL\nssl.truststore.location=own.crt";
    assert_accepted(list_topics(&secrets, server.bootstrap(), settings));
    assert_rejected(list_topics(&secrets, &format!("127.0.0.1:{}", server.port()), settings), "not valid for name");
}

#[test]
fn stores_written_by_openssl_keytool_and_windows_tools_load() {
    require(&["keytool"]);
    let secrets = SecretsDir::new();
    secrets.shell(
        "p12='openssl pkcs12 -export -name ann -in ann.pem -certfile ca.crt -passout pass:secret'
         $p12 -out new.p12; $p12 -keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1 -out old.p12
         openssl pkcs8 -topk8 -in ann.key -passout pass:secret | cat - ann.crt >sealed.pem
         openssl ec -in ann.key | cat ann.crt - >sec1.pem
         copy='keytool -importkeystore -srckeystore new.p12 -srcstorepass secret -srcalias ann -deststorepass secret'
         $copy -destkeystore java.p12; $copy -destkeystore ann.jks -deststoretype JKS -destkeypass schlüssel
         trust='keytool -importcert -noprompt -file ca.crt -storepass secret'
         $trust -keystore trust.p12; $trust -keystore trust.jks -storetype JKS; head -c 200 ann.jks >cut.jks",
    );
    secrets.write("windows.pem", &format!("\u{feff}{}", secrets.read("ann.pem").replace('\n', "\r\n")));
    let server = secrets.start("");
    let list_with =
        |overrides: &str| list_topics(&secrets, server.listener("SSL"), &format!("{MTLS_CONFIG}{overrides}"));
    let store = |file, password| list_with(&format!("ssl.keystore.location={file}\nssl.keystore.password={password}"));
    for file in ["new.p12", "old.p12", "java.p12", "sealed.pem", "sec1.pem", "windows.pem"] {
        assert_accepted(store(file, "secret"));
    }
    assert_accepted(store("ann.jks", "secret\nssl.key.password=schlüssel"));
    assert_accepted(list_with("ssl.truststore.location=trust.jks"));
    assert_accepted(list_with("ssl.truststore.location=trust.p12\nssl.truststore.password=secret"));
    let [key, chain] = ["ann.key", "ann.crt"].map(|name| secrets.read(name).trim().replace('\n', " \\\n"));
    assert_accepted(list_with(&format!(
        "ssl.keystore.location=\nssl.keystore.key={key}\nssl.keystore.certificate.chain={chain}"
    )));

    assert_rejected(store("new.p12", "wrong"), "line 4: ssl.keystore.location: new.p12: the password of the store is");
    assert_rejected(store("ann.jks", "wrong"), "the password of the store is wrong");
    assert_rejected(store("ann.jks", "secret"), "the password of the key is wrong");
    assert_rejected(store("sealed.pem", "wrong"), "the password of the key is wrong");
    assert_rejected(store("cut.jks", "secret"), "corrupt");
}

#[test]
fn changed_certificate_file_is_reloaded_unless_it_is_invalid() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    secrets.write("server.pem", &secrets.read("next.pem")[..300]);
    wait_until(|| secrets.read("log").contains("keeping the previous version"));
    assert_accepted(list_topics(&secrets, server.listener("SSL"), MTLS_CONFIG));
    secrets.write("server.pem", &secrets.read("next.pem"));
    wait_until(|| {
        list_topics(&secrets, server.listener("SSL"), &MTLS_CONFIG.replace("ca.crt", "other-ca.crt")).is_ok()
    });
}

/// Writes the key store `NAME.pem`, with a certificate that is valid between two dates in the syntax of `date -d`.
fn issue(secrets: &SecretsDir, name: &str, from: &str, to: &str) {
    secrets.write(
        "ca.cnf",
        "[ca]\ndefault_ca=c\n[c]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\npolicy=p\n\
         unique_subject=no\ncopy_extensions=copy\n[p]\ncommonName=supplied\n",
    );
    secrets.shell(&format!(
        "touch index; format=+%Y%m%d%H%M%SZ
         openssl req -new -key next.key -subj /CN=server -addext subjectAltName=IP:127.0.0.1 -out request
         openssl ca -batch -notext -config ca.cnf -cert ca.crt -keyfile ca.key -in request -out issued.crt \
           -startdate $(date -ud '{from}' $format) -enddate $(date -ud '{to}' $format)
         cat next.key issued.crt >issued.pem; mv issued.pem {name}.pem"
    ));
}

#[test]
fn expiry_metric_follows_the_certificate() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    issue(&secrets, "server", "-1 day", "@4000000000");
    let series = "streamkeeper_certificate_expiry_timestamp_seconds{listener=\"SSL\"} 4000000000\n";
    wait_until(|| crate::support::http::get(server.http(), "/metrics").is_ok_and(|(_, text)| text.contains(series)));
}

#[test]
fn certificate_outside_its_validity_does_not_replace_a_valid_one() {
    let secrets = SecretsDir::new();
    let server = secrets.start("http.ssl.enable=true");
    secrets.write("http", "ssl.truststore.location=ca.crt");
    let health = format!("health --http https://{} --command-config http", server.http());
    for (from, to, problem) in [("-2 days", "-1 day", "expired on"), ("1 day", "2 days", "is not valid before")] {
        issue(&secrets, "server", from, to);
        // The broker has two TLS listeners and the HTTP server.
        wait_until(|| secrets.read("log").matches(problem).count() == 3);
        assert_accepted(list_topics(&secrets, server.listener("SSL"), MTLS_CONFIG));
        secrets.run(&mut secrets.cli(&health)).unwrap();
    }
}

#[test]
fn certificate_is_loaded_when_it_becomes_valid() {
    let secrets = SecretsDir::new();
    let _server = secrets.start("");
    issue(&secrets, "server", "4 seconds", "1 day");
    wait_until(|| secrets.read("log").contains("reloaded TLS of listener SSL"));
}

#[test]
fn expired_certificate_stops_the_startup_unless_a_dynamic_key_store_replaces_it() {
    let secrets = SecretsDir::new();
    issue(&secrets, "old", "-2 days", "-1 day");
    let listeners = "listeners=SSL://127.0.0.1:0";
    let with_old = format!("{listeners}\nssl.keystore.location=old.pem");
    assert_rejected(secrets.run(&mut secrets.serve(&with_old)), "the certificate of CN=server expired on");

    let server = secrets.start(listeners);
    secrets.write("c", MTLS_CONFIG);
    let set = "configs set broker 1 listener.name.ssl.ssl.keystore.location=server.pem --command-config c";
    secrets.run(&mut secrets.cli(&format!("{set} -b {}", server.bootstrap()))).unwrap();
    server.kill();
    assert_accepted(list_topics(&secrets, secrets.start(&with_old).bootstrap(), MTLS_CONFIG));
}

#[test]
fn unusable_dynamic_setting_is_rejected_and_not_stored() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    issue(&secrets, "old", "-2 days", "-1 day");
    let configs =
        |action: &str| secrets.run(&mut secrets.cli(&format!("configs {action} -b {}", server.listener("PLAINTEXT"))));
    for (setting, expected) in [
        ("ssl.ssl.keystore.location=gone", "cannot read gone"),
        ("ssl.ssl.keystore.location=old.pem", "expired on"),
        ("ssl.ssl.client.auth=yes", "'yes' is not one of required"),
        ("sasl_ssl.sasl.enabled.mechanisms=PLAINN", "'PLAINN' is not one of PLAIN"),
    ] {
        assert_rejected(configs(&format!("set broker 1 listener.name.{setting}")), expected);
    }
    assert!(!configs("describe broker 1").unwrap().contains("listener.name."));
}

#[tokio::test]
async fn dynamically_configured_trust_store_survives_a_restart() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let name = "listener.name.ssl.ssl.truststore.location";
    let config = message!(AlterableConfig { name: name.into(), value: Some("other-ca.crt".into()) });
    let broker = message!(AlterConfigsResource { resource_type: 4, resource_name: "1".into(), configs: vec![config] });
    let request = message!(IncrementalAlterConfigsRequest { resources: vec![broker] });
    connect(server.listener("PLAINTEXT")).await.call(&request, 1).await.unwrap();
    wait_until(|| list_topics(&secrets, server.listener("SSL"), &MTLS_CONFIG.replace("ann", "forged")).is_ok());
    server.kill();
    assert_rejected(
        list_topics(&secrets, secrets.start("").listener("SSL"), MTLS_CONFIG),
        "the peer rejected our certificate",
    );
}

#[track_caller]
fn assert_blocked(secrets: &SecretsDir, address: &str, client: &str) {
    let client = format!("{client}request.timeout.ms=2000\ndefault.api.timeout.ms=2000\n");
    list_topics(secrets, address, &client).expect_err("the listener rejects all clients");
    wait_until(|| secrets.read("log").contains("dynamic TLS or SASL settings are unusable"));
}

#[test]
fn unusable_dynamic_setting_does_not_restore_a_replaced_trust_store_at_a_restart() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    secrets.shell("cp other-ca.crt new-ca.crt; cp server.pem gone");
    let prefix = "listener.name.ssl.ssl";
    let set = format!("configs set broker 1 {prefix}.keystore.location=gone {prefix}.truststore.location=new-ca.crt");
    secrets.run(&mut secrets.cli(&format!("{set} -b {}", server.listener("PLAINTEXT")))).unwrap();
    server.kill();
    secrets.shell("rm gone");
    let of_new_ca = MTLS_CONFIG.replace("ann", "forged");

    let server = secrets.start("");
    wait_until(|| secrets.read("log").contains("with the key store of the static settings"));
    assert_accepted(list_topics(&secrets, server.listener("SSL"), &of_new_ca));
    assert_rejected(list_topics(&secrets, server.listener("SSL"), MTLS_CONFIG), "the peer rejected our certificate");
    server.kill();

    std::fs::remove_file(secrets.path().join("new-ca.crt")).unwrap();
    let server = secrets.start("");
    assert_blocked(&secrets, server.listener("SSL"), MTLS_CONFIG);
    secrets.write("new-ca.crt", &secrets.read("other-ca.crt"));
    wait_until(|| list_topics(&secrets, server.listener("SSL"), &of_new_ca).is_ok());
}

#[test]
fn unusable_dynamic_sasl_setting_blocks_the_listener_after_a_restart_until_it_is_unset() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let name = "listener.name.sasl_ssl.sasl.enabled.mechanisms";
    let configs =
        |action: &str, bootstrap: &str| secrets.run(&mut secrets.cli(&format!("configs {action} -b {bootstrap}")));
    configs(&format!("set broker 1 {name}=PLAIN"), server.listener("PLAINTEXT")).unwrap();
    server.kill();

    let server = secrets.start("sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.jaas.config=");
    let readiness = || http::get(server.http(), "/readyz").unwrap();
    let (status, reason) = readiness();
    assert!(status == 503 && reason.starts_with("a listener rejects all clients"), "{status} {reason}");
    let client = sasl_config("SCRAM-SHA-256", "ann", PASSWORD);
    assert_blocked(&secrets, server.listener("SASL_SSL"), &client);
    assert!(http::get(server.http(), "/metrics").unwrap().1.contains("\nstreamkeeper_listeners_blocked 1\n"));
    configs(&format!("unset broker 1 {name}"), server.listener("PLAINTEXT")).unwrap();
    wait_until(|| readiness().0 == 200);
    wait_until(|| list_topics(&secrets, server.listener("SASL_SSL"), &client).is_ok());
}

#[test]
fn large_records_round_trip_over_tls() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    let lines: String = (0..20).map(|line| format!("{line}-").repeat(line * 9001 + 1) + "\n").collect();
    secrets.write("lines", &lines);
    secrets.write("c", MTLS_CONFIG);
    let tool = |args| secrets.cli(&format!("{args} --command-config c --bootstrap-server {}", server.listener("SSL")));
    secrets.run(tool("produce orders").stdin(std::fs::File::open(secrets.path().join("lines")).unwrap())).unwrap();
    assert!(secrets.run(&mut tool("consume orders")).unwrap() == lines);
}

#[test]
fn every_tool_connects_with_tls_and_sasl() {
    let secrets = SecretsDir::new();
    let server = secrets.start("http.ssl.enable=true");
    // Use librdkafka's property names.
    let properties = "security.protocol=sasl_ssl\nssl.ca.location=ca.crt\nsasl.mechanisms=PLAIN\nsasl.username=ann";
    secrets.write("client", &format!("{properties}\nsasl.password={PASSWORD}"));
    for (tool, options) in [
        ("kafka-broker-api-versions", "--timeout 20000"),
        ("kafka-topics", "--list"),
        ("kafka-groups", "--list"),
        ("kafka-console-producer", "--topic orders"),
        ("kafka-console-consumer", "--topic orders --group g --timeout-ms 1"),
    ] {
        let address = server.listener("SASL_SSL");
        let line = format!("{options} --bootstrap-server SASL_SSL://{address} --command-config client");
        let result = secrets.run(secrets.cli(&line).arg0(tool));
        assert!(result.is_ok(), "{tool}: {result:?}");
    }
    secrets.write("http", "ssl.truststore.location=ca.crt");
    let health =
        secrets.run(&mut secrets.cli(&format!("health --http https://{} --command-config http", server.http())));
    assert!(health.is_ok(), "{health:?}");
}
