//! Shows the effect on the broker of the security settings that no other test covers.

use std::time::{Duration, Instant};

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::{MTLS_CONFIG, assert_accepted, assert_rejected, list_topics, sasl_config};
use crate::support::kafka::connect;
use crate::support::secured::SecretsDir;

#[test]
fn broker_loads_its_stores_from_each_source() {
    let secrets = SecretsDir::new();
    secrets.shell(
        "printf secret >password
         openssl pkcs12 -export -in server.pem -passout pass:secret -out server.p12
         openssl pkcs12 -export -nokeys -in ca.crt -passout pass:secret -out trust.p12
         openssl pkcs8 -topk8 -in server.key -passout pass:secret | cat - server.crt >sealed.pem",
    );
    let dir = secrets.path().display();
    let [key, chain, ca] = ["server.key", "server.crt", "ca.crt"].map(|name| secrets.read(name).replace('\n', " "));
    // The broker cannot start if it ignores any of these settings.
    for settings in [
        "ssl.keystore.location=server.p12\nssl.keystore.password=secret".to_owned(),
        "ssl.keystore.location=sealed.pem\nssl.key.password=secret".to_owned(),
        format!("ssl.keystore.location=\nssl.keystore.key={key}\nssl.keystore.certificate.chain={chain}"),
        format!(
            "ssl.keystore.location=\nssl.keystore.filename={dir}/server.p12\nssl.keystore.credentials={dir}/password"
        ),
        format!("ssl.keystore.location=sealed.pem\nssl.key.credentials={dir}/password"),
        "ssl.truststore.location=trust.p12\nssl.truststore.password=secret".to_owned(),
        format!("ssl.truststore.location=\nssl.truststore.certificates={ca}"),
        format!(
            "ssl.truststore.location=\nssl.truststore.filename={dir}/trust.p12\nssl.truststore.credentials={dir}/password"
        ),
    ] {
        let server = secrets.start(&settings);
        assert_accepted(list_topics(&secrets, server.listener("SSL"), MTLS_CONFIG));
    }
}

#[test]
fn handshake_must_meet_the_requirements_of_the_broker() {
    let secrets = SecretsDir::new();
    // The broker's setting, and a client setting that it rules out.
    for (setting, client_setting) in [
        ("ssl.client.auth=required", "ssl.keystore.location="),
        ("ssl.enabled.protocols=TLSv1.3", "ssl.enabled.protocols=TLSv1.2"),
        ("ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "ssl.cipher.suites=TLS_AES_128_GCM_SHA256"),
    ] {
        let is_accepted = |setting: &str| {
            let server = secrets.start(&format!("ssl.client.auth=none\n{setting}"));
            list_topics(&secrets, server.listener("SSL"), &format!("{MTLS_CONFIG}{client_setting}")).is_ok()
        };
        assert!(is_accepted(""), "without {setting}");
        assert!(!is_accepted(setting), "with {setting}");
    }
}

#[test]
fn token_must_have_the_configured_claims() {
    let secrets = SecretsDir::new();
    let list_with = |settings: &str, token: &str| {
        let server = secrets.start(settings);
        let client = sasl_config("OAUTHBEARER", "", "") + "sasl.oauthbearer.token.endpoint.url=file:" + token;
        list_topics(&secrets, server.bootstrap(), &client)
    };
    assert_rejected(list_with("sasl.oauthbearer.expected.issuer=other", "ann.jwt"), "issuer");
    assert_rejected(list_with("sasl.oauthbearer.expected.audience=other", "ann.jwt"), "audience");
    assert_rejected(list_with("sasl.oauthbearer.sub.claim.name=email", "ann.jwt"), "has no subject");
    assert_accepted(list_with("sasl.oauthbearer.clock.skew.seconds=7200", "expired.jwt"));
    for settings in [
        "sasl.oauthbearer.expected.issuer=\nsasl.oauthbearer.allow.unverified.issuer=true",
        "sasl.oauthbearer.expected.audience=\nsasl.oauthbearer.allow.unverified.audience=true",
    ] {
        assert_accepted(list_with(settings, "ann.jwt"));
    }
}

#[tokio::test]
async fn request_before_authentication_is_limited_in_size() {
    let secrets = SecretsDir::new();
    let server = secrets.start("sasl.server.max.receive.size=1000");
    for (client_id_bytes, is_served) in [(900, true), (1100, false)] {
        let mut client = connect(server.listener("SASL_PLAINTEXT")).await;
        client.set_client_id(Some(&"a".repeat(client_id_bytes)));
        assert_eq!(client.call(&ApiVersionsRequest::default(), 0).await.is_ok(), is_served);
    }
}

#[tokio::test]
async fn client_that_does_not_authenticate_in_time_is_disconnected() {
    let secrets = SecretsDir::new();
    let server = secrets.start("connections.max.login.ms=10");
    let mut stream = TcpStream::connect(server.listener("SASL_PLAINTEXT")).await.unwrap();
    let read = tokio::time::timeout(Duration::from_secs(25), stream.read_u8()).await;
    assert!(read.expect("the connection is closed before the default of 30 s").is_err());
}

#[tokio::test]
async fn failed_authentication_is_delayed_by_the_configured_time() {
    let secrets = SecretsDir::new();
    let server = secrets.start("connection.failed.authentication.delay.ms=700");
    let mut client = connect(server.listener("SASL_PLAINTEXT")).await;
    client.call(&message!(SaslHandshakeRequest { mechanism: "PLAIN".into() }), 1).await.unwrap();
    let started = Instant::now();
    let request = message!(SaslAuthenticateRequest { auth_bytes: "\0bob\0wrong".into() });
    assert_ne!(client.call(&request, 2).await.unwrap().error_code, 0);
    assert!(started.elapsed() >= Duration::from_millis(700));
}

#[test]
fn broker_accepts_the_users_mechanisms_and_keys_of_its_settings() {
    let secrets = SecretsDir::new();
    secrets.shell("mv jwks.json issuer.json");
    let server = secrets.start(
        "create.users=cy:first\nsasl.jaas.config=PlainLoginModule required user_di='second';\n\
         sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512,OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url=file:issuer.json",
    );
    let list_with = |settings: String| list_topics(&secrets, server.bootstrap(), &settings);
    assert_accepted(list_with(sasl_config("SCRAM-SHA-512", "cy", "first")));
    assert_accepted(list_with(sasl_config("PLAIN", "di", "second")));
    assert_accepted(list_with(sasl_config("OAUTHBEARER", "", "") + "sasl.oauthbearer.token.endpoint.url=file:ann.jwt"));
    assert_rejected(list_with(sasl_config("SCRAM-SHA-256", "cy", "first")), "but the broker supports");
}

#[test]
fn client_auth_that_does_not_apply_to_a_sasl_listener_is_logged() {
    let secrets = SecretsDir::new();
    for (setting, warns) in [("", true), ("listener.name.sasl_ssl.ssl.client.auth=none", false)] {
        let _server = secrets.start(setting);
        assert_eq!(secrets.read("log").contains("does not apply to a SASL_SSL listener"), warns, "{setting}");
    }
}
