//! SASL at the request level, including sequences that well-behaved clients never send.

use std::time::{Duration, Instant};

use streamkeeper::client::{Client, ClientError};
use streamkeeper::protocol::messages::{
    ApiVersionsRequest, MetadataRequest, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use streamkeeper::protocol::{ApiKey, message};
use streamkeeper::types::ErrorCode;

use crate::support::Process;
use crate::support::kafka::connect;
use crate::support::secured::{PASSWORD, SecretsDir};

const BOB_PLAIN: &str = "\0bob\0other";

async fn new_client(server: &Process) -> Client {
    connect(server.listener("SASL_PLAINTEXT")).await
}

async fn handshake(client: &mut Client, mechanism: &str, version: i16) -> i16 {
    let request = message!(SaslHandshakeRequest { mechanism: mechanism.into() });
    client.call(&request, version).await.expect("a response").error_code
}

async fn sasl_authenticate(client: &mut Client, text: &str) -> SaslAuthenticateResponse {
    client.call(&message!(SaslAuthenticateRequest { auth_bytes: text.to_owned().into() }), 2).await.expect("a response")
}

async fn authenticate_plain(client: &mut Client, text: &str) -> SaslAuthenticateResponse {
    assert_eq!(handshake(client, "PLAIN", 1).await, 0);
    sasl_authenticate(client, text).await
}

async fn is_served(client: &mut Client) -> bool {
    client.call(&MetadataRequest::default(), 12).await.is_ok()
}

async fn is_closed(client: &mut Client) -> bool {
    matches!(client.read_frame().await, Err(ClientError::Io(_)))
}

#[tokio::test]
async fn requests_are_not_served_until_authentication_completes() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    assert!(!is_served(&mut new_client(&server).await).await);

    let mut client = new_client(&server).await;
    handshake(&mut client, "SCRAM-SHA-256", 1).await;
    assert_eq!(sasl_authenticate(&mut client, "n,,n=ann,r=x").await.error_code, 0);
    assert!(!is_served(&mut client).await, "authentication is incomplete");

    let mut client = new_client(&server).await;
    assert_eq!(
        (sasl_authenticate(&mut client, BOB_PLAIN).await.error_code, is_closed(&mut client).await),
        (ErrorCode::IllegalSaslState.code(), true)
    );
    let mut client = new_client(&server).await;
    assert_eq!(
        (handshake(&mut client, "GSSAPI", 1).await, is_closed(&mut client).await),
        (ErrorCode::UnsupportedSaslMechanism.code(), true)
    );
    for text in ["\0bob\0wrong", "\0nobody\0", "ann\0bob\0other", ""] {
        let mut client = new_client(&server).await;
        assert_eq!(
            (authenticate_plain(&mut client, text).await.error_code, is_closed(&mut client).await),
            (ErrorCode::SaslAuthenticationFailed.code(), true)
        );
    }

    let mut client = new_client(&server).await;
    assert_eq!(authenticate_plain(&mut client, BOB_PLAIN).await.session_lifetime_ms, 0);
    assert_eq!(
        (handshake(&mut client, "PLAIN", 1).await, is_served(&mut client).await),
        (ErrorCode::IllegalSaslState.code(), true)
    );
}

#[tokio::test]
async fn handshake_v0_is_followed_by_raw_sasl_messages() {
    let secrets = SecretsDir::new();
    let server = secrets.start("");
    for (frame, is_valid) in [(b"\0\0\0\x0a\0bob\0other", true), (b"\0\0\0\x0a\0bob\0wrong", false)] {
        let mut client = new_client(&server).await;
        handshake(&mut client, "PLAIN", 0).await;
        client.send_raw(frame).await.unwrap();
        assert_eq!((client.read_frame().await.is_ok(), is_served(&mut client).await), (is_valid, is_valid));
    }
}

#[tokio::test]
async fn session_expires_and_only_the_same_user_can_reauthenticate() {
    let secrets = SecretsDir::new();
    let server = secrets.start("listener.name.sasl_plaintext.plain.connections.max.reauth.ms=200");
    let mut clients = [new_client(&server).await, new_client(&server).await, new_client(&server).await];
    for client in &mut clients {
        assert_eq!(authenticate_plain(client, BOB_PLAIN).await.session_lifetime_ms, 200);
    }
    tokio::time::sleep(Duration::from_millis(200)).await;
    let [expired, mid_handshake, renewed] = &mut clients;
    assert!(!is_served(expired).await);
    assert_eq!((handshake(mid_handshake, "PLAIN", 1).await, is_served(mid_handshake).await), (0, false));
    assert_eq!(authenticate_plain(renewed, BOB_PLAIN).await.error_code, 0);
    assert_eq!(
        (authenticate_plain(renewed, &format!("\0ann\0{PASSWORD}")).await.error_code, is_closed(renewed).await),
        (ErrorCode::SaslAuthenticationFailed.code(), true)
    );
}

#[tokio::test]
async fn idle_connection_closes_when_its_plain_user_is_removed() {
    let secrets = SecretsDir::new();
    let jaas = |users: &str| secrets.write("jaas", &format!("KafkaServer {{ PlainLoginModule required {users}; }};"));
    jaas("user_bob=other user_cy=c");
    let server = secrets.start("java.security.auth.login.config=jaas");
    let (mut bob, mut cy) = (new_client(&server).await, new_client(&server).await);
    assert_eq!(authenticate_plain(&mut bob, BOB_PLAIN).await.error_code, 0);
    assert_eq!(authenticate_plain(&mut cy, "\0cy\0c").await.error_code, 0);
    jaas("user_cy=c");
    assert!(tokio::time::timeout(Duration::from_mins(1), is_closed(&mut bob)).await.unwrap());
    assert!(is_served(&mut cy).await);
}

#[tokio::test]
async fn delay_doubles_with_each_failed_authentication() {
    let secrets = SecretsDir::new();
    let server = secrets.start("connection.failed.authentication.delay.ms=100");
    for min_delay_ms in [100, 200, 400] {
        let started = Instant::now();
        authenticate_plain(&mut new_client(&server).await, "\0bob\0wrong").await;
        assert!(started.elapsed().as_millis() >= min_delay_ms);
    }
}

#[tokio::test]
async fn connection_limit_evicts_only_unauthenticated_connections() {
    let secrets = SecretsDir::new();
    for limit in ["max.connections.before.login=2", "max.connections=4"] {
        let server = secrets.start(&format!("{limit}\nconnections.max.login.ms=600000"));
        let mut authenticated = new_client(&server).await;
        let mut idle = Vec::new();
        authenticate_plain(&mut authenticated, BOB_PLAIN).await;
        assert!(is_served(&mut authenticated).await);
        for _ in 0..8 {
            let mut client = new_client(&server).await;
            client.newest_version(ApiKey::Metadata).await.unwrap();
            idle.push(client);
        }
        assert_eq!(authenticate_plain(&mut new_client(&server).await, BOB_PLAIN).await.error_code, 0);
        assert!(is_closed(&mut idle[0]).await && is_served(&mut authenticated).await);
    }
}

#[tokio::test]
async fn unauthenticated_connections_are_limited_in_time_request_size_and_request_count() {
    let secrets = SecretsDir::new();
    let server = secrets.start("connections.max.login.ms=600000\nlistener.name.ssl.connections.max.login.ms=50");
    assert!(is_closed(&mut connect(server.listener("SSL")).await).await);
    let mut client = new_client(&server).await;
    client.send_raw(&524_289_u32.to_be_bytes()).await.unwrap();
    assert!(is_closed(&mut client).await);
    let mut client = new_client(&server).await;
    for _ in 0..16 {
        client.call(&ApiVersionsRequest::default(), 0).await.unwrap();
    }
    assert!(is_closed(&mut client).await);
}
