//! Connections that pass through a gateway.

use std::fs::{self, File};

use streamkeeper::protocol::message;
use streamkeeper::protocol::messages::{MetadataRequest, SaslHandshakeRequest};
use streamkeeper::types::ErrorCode;

use crate::support::gateway::{active, cluster, command, eventually};
use crate::support::kafka::{call, connect};

/// kafka-python 2.0 authenticates this way.
#[tokio::test]
async fn sasl_messages_without_request_headers_pass_after_handshake_version_0() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let settings = "listeners=SASL_PLAINTEXT://127.0.0.1:0\nsasl.enabled.mechanisms=PLAIN\n\
        listener.name.sasl_plaintext.plain.sasl.jaas.config=PlainLoginModule required user_ann=secret;\n\
        connection.failed.authentication.delay.ms=1";
    let settings = settings.lines().filter_map(|line| line.split_once('='));
    let cluster = settings.fold(cluster(dir.path()), |launcher, (key, value)| launcher.set(key, value)).start();
    let upstream_config = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n\
        sasl.jaas.config=PlainLoginModule required username=ann password=secret;";
    let file = dir.path().join("upstream.properties");
    fs::write(&file, upstream_config).expect("the file can be written");
    let gateway = active(command("g", cluster.bootstrap(), 0).arg("--upstream-config").arg(file));
    let http_status = |path| crate::support::http::get(gateway.http(), path).expect("a response").0;
    assert_eq!(["/api/groups", "/metrics", "/readyz"].map(http_status), [403, 403, 200], "HTTP has no token");
    let handshake = |mechanism: &str| message!(SaslHandshakeRequest { mechanism: mechanism.into() });

    let mut client = connect(gateway.bootstrap()).await;
    assert_eq!(call!(client, SaslHandshake 0, handshake("PLAIN")).error_code, 0);
    client.send_raw(b"\0\0\0\x0b\0ann\0secret").await.expect("the request is sent");
    assert_eq!(client.read_frame().await.expect("authentication succeeds").len(), 0);
    let brokers = call!(client, Metadata 9, MetadataRequest::default()).brokers;
    assert!(matches!(&brokers[..], [broker] if broker.port != i32::from(cluster.port())), "addresses are rewritten");

    let mut client = connect(gateway.bootstrap()).await;
    assert_eq!(
        call!(client, SaslHandshake 0, handshake("SCRAM-SHA-256")).error_code,
        ErrorCode::UnsupportedSaslMechanism.code()
    );
    let mut client = connect(gateway.bootstrap()).await;
    assert_eq!(call!(client, SaslHandshake 0, handshake("PLAIN")).error_code, 0);
    client.send_raw(b"\0\0\0\x0a\0ann\0wrong").await.expect("the request is sent");
    assert!(client.read_frame().await.is_err());
}

#[tokio::test]
async fn connection_failures_are_logged_once() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let cluster = cluster(dir.path()).start();
    let file = dir.path().join("log");
    let gateway = active(command("g", cluster.bootstrap(), 0).stderr(File::create(&file).expect("a new file")));
    let count = |text: &str| fs::read_to_string(&file).expect("the log is text").matches(text).count();
    for _ in 0..3 {
        let mut client = connect(gateway.bootstrap()).await;
        client.send_raw(b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03").await.expect("a TLS hello is sent");
        assert!(client.read_frame().await.is_err());
    }
    eventually("the protocol error is logged", || (count("may speak TLS") > 0).then_some(())).await;
    let unreachable_message = format!("cannot reach a broker client=127.0.0.1 error=\"{}: ", cluster.bootstrap());
    cluster.kill();
    assert!(connect(gateway.bootstrap()).await.read_frame().await.is_err());
    assert_eq!([count("may speak TLS"), count(&unreachable_message)], [1, 1]);
}
