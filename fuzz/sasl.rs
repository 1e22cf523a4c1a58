//! Fuzzes a SASL listener before authentication. Checks that a client cannot authenticate without credentials.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use streamkeeper::Server;
use tempfile::NamedTempFile;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::server::{self, HANG_TIMEOUT, PARKED_TIMEOUT, SEPARATOR, contains, exchange};

/// The password of the PLAIN user. The SCRAM user's password never appears in an input.
pub const PASSWORD: &str = "plain-secret";
/// Placeholder for the nonce of the last SCRAM challenge.
pub const NONCE: &str = "$NONCE";
/// The header of a valid token.
pub const TOKEN_HEADER: &str = r#"{"alg":"EdDSA","kid":"1","typ":"JWT"}"#;
/// The claims of a valid token.
pub const TOKEN_CLAIMS: &str = r#"{"sub":"ann","iss":"issuer","aud":["other","kafka"],"nbf":1.5e9,"exp":99000000000}"#;

/// A `Metadata` v0 request for all topics. It gets a response only after authentication.
const PROBE: &[u8] = b"\0\x03\0\0open\0\0\0\0\0\0";

/// A server with every SASL mechanism enabled.
pub struct Sasl {
    server: Server,
    /// The part of the valid token that its signature covers.
    signed: String,
    _key_set: NamedTempFile,
    runtime: Runtime,
}

/// How far a connection has come.
struct Progress {
    is_authenticated: bool,
    /// Whether it has received a SCRAM challenge.
    is_challenged: bool,
}

fn key_pair() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a key")
}

fn signed_part(header: &[u8], claims: &[u8]) -> String {
    [header, claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part)).join(".")
}

/// Builds an OAUTHBEARER message with a token signed by the issuer that the server trusts.
pub fn bearer(header: &[u8], claims: &[u8]) -> String {
    let signed = signed_part(header, claims);
    let signature = BASE64_URL_SAFE_NO_PAD.encode(key_pair().sign(signed.as_bytes()));
    format!("n,,\x01auth=Bearer {signed}.{signature}\x01pool=7\x01\x01")
}

impl Default for Sasl {
    fn default() -> Self {
        let x = BASE64_URL_SAFE_NO_PAD.encode(key_pair().public_key());
        let keys = json!({"keys": [
            {"kid": "1", "kty": "OKP", "crv": "Ed25519", "x": x},
            {"kid": "2", "kty": "EC", "crv": "P-256", "x": x, "y": x},
            {"kid": "3", "kty": "RSA", "n": BASE64_URL_SAFE_NO_PAD.encode([0xc3; 256]), "e": "AQAB"},
        ]});
        let key_set = NamedTempFile::new().expect("a file");
        std::fs::write(&key_set, keys.to_string()).expect("a file");
        let builder = server::builder(&[
            ("listeners", "SASL_PLAINTEXT://127.0.0.1:0"),
            ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
            ("sasl.jaas.config", &format!("PlainLoginModule required user_bob=\"{PASSWORD}\";")),
            ("sasl.oauthbearer.jwks.endpoint.url", &format!("file:{}", key_set.path().display())),
            ("sasl.oauthbearer.expected.issuer", "issuer"),
            ("sasl.oauthbearer.expected.audience", "kafka"),
            ("connection.failed.authentication.delay.ms", "0"),
            ("connections.max.login.ms", "600000"),
            // Without ACLs, an input that does authenticate cannot change the server.
            ("authorizer.class.name", "StandardAuthorizer"),
        ]);
        let runtime = server::runtime();
        let server = runtime.block_on(builder.user("ann", "scram-secret").start()).expect("the server starts");
        let signed = signed_part(TOKEN_HEADER.as_bytes(), TOKEN_CLAIMS.as_bytes());
        Self { server, signed, _key_set: key_set, runtime }
    }
}

impl Sasl {
    /// Sends the frames of `input` on one connection. Returns whether the client authenticated or received a SCRAM
    /// challenge.
    pub fn frames(&mut self, input: &[u8]) -> bool {
        // Until a challenge arrives the nonce is empty, so its placeholder may be inside valid credentials.
        let sent = server::replace(input, NONCE.as_bytes(), b"");
        let has_credentials = contains(&sent, PASSWORD) || contains(&sent, &self.signed);
        let frames = server::split(input, SEPARATOR);
        // After authentication, some requests get no response, such as a Produce with `acks=0`.
        let max_wait = if has_credentials && frames.len() > 3 { PARKED_TIMEOUT } else { HANG_TIMEOUT };
        let outcome =
            server::without_panic(&self.runtime, async { timeout(max_wait, self.send_frames(&frames)).await });
        let Ok(Progress { is_authenticated, is_challenged }) = outcome else {
            assert!(max_wait != HANG_TIMEOUT, "no response");
            return true;
        };
        assert!(has_credentials || !is_authenticated, "authenticated without credentials");
        is_authenticated || is_challenged
    }

    /// Authenticates with a token whose header and claims are the two lines of `input`. The token is signed here
    /// because the server parses claims only after it has verified the signature.
    pub fn token(&mut self, input: &[u8]) -> bool {
        let (header, claims) = input.split_at(input.iter().position(|byte| *byte == b'\n').unwrap_or(0));
        let message = bearer(header, claims);
        let frames = [&b"\0\x11\0\0\0\0\0\x01\0\0\0\x0bOAUTHBEARER"[..], message.as_bytes()];
        let outcome =
            server::without_panic(&self.runtime, async { timeout(HANG_TIMEOUT, self.send_frames(&frames)).await });
        let is_authenticated = outcome.expect("a response").is_authenticated;
        if is_authenticated {
            let claims: Value = serde_json::from_slice(claims).expect("accepted claims are JSON");
            let is_current = claims["exp"].as_f64().is_some_and(|expiry| expiry > 1.7e9);
            assert!(claims["iss"] == "issuer" && claims["aud"].to_string().contains("\"kafka\"") && is_current);
        }
        is_authenticated
    }

    /// Sends the frames on a new connection.
    async fn send_frames(&self, frames: &[&[u8]]) -> Progress {
        let mut stream = server::connect(self.server.bootstrap()).await;
        let mut nonce = Vec::new();
        for frame in frames {
            let Some(response) = exchange(&mut stream, &server::replace(frame, NONCE.as_bytes(), &nonce)).await else {
                return Progress { is_authenticated: false, is_challenged: !nonce.is_empty() };
            };
            if let Some(challenge) = response.strip_prefix(b"r=") {
                nonce = server::split(challenge, b",")[0].to_vec();
            }
        }
        let is_authenticated = exchange(&mut stream, PROBE).await.is_some_and(|response| response.starts_with(b"open"));
        Progress { is_authenticated, is_challenged: !nonce.is_empty() }
    }
}
