//! Client-side SASL authentication. Kafka's counterpart is `SaslClientAuthenticator`.

use std::time::Duration;

use streamkeeper_base::config::ConfigError;
use streamkeeper_base::types::{ErrorCode, ScramMechanism};
use streamkeeper_protocol::message;
use streamkeeper_protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest};
use streamkeeper_security::sasl::{Mechanism, write_plain};
use streamkeeper_security::{Settings, Stream, is_same_secret, jaas, scram};

use super::tokens::TokenProvider;
use crate::{Client, ClientError};

/// The version of both `SaslHandshake` and `SaslAuthenticate`. It is the first that wraps SASL messages in Kafka
/// requests and reports the session lifetime, and is supported since Kafka 2.2.
const VERSION: i16 = 1;

pub(crate) enum Credentials {
    /// SASL/SCRAM, or SASL/PLAIN if `scram` is `None`.
    Password { scram: Option<ScramMechanism>, user: String, password: String },
    /// SASL/OAUTHBEARER.
    Tokens(TokenProvider),
}

impl Credentials {
    pub(super) fn new(settings: &Settings) -> Result<Self, ConfigError> {
        let key = "sasl.mechanism";
        let mechanism =
            Mechanism::parse(settings.text(key).unwrap_or_default()).map_err(|reason| settings.error(key, reason))?;
        let mut options = jaas::client_options(settings)?;
        let scram = match mechanism {
            Mechanism::Bearer => return TokenProvider::new(settings, &options).map(Self::Tokens),
            Mechanism::Scram(scram) => Some(scram),
            Mechanism::Plain => None,
        };
        // Fall back to librdkafka's `sasl.username` and `sasl.password`.
        let mut find = |name: &str| {
            let value = options.remove(name).or_else(|| settings.text(&format!("sasl.{name}")).map(str::to_owned));
            value.ok_or_else(|| {
                settings.error(
                    jaas::INLINE_CONFIG,
                    format!("the option {name}=\"...\" is missing, and sasl.{name} is not set"),
                )
            })
        };
        Ok(Self::Password { scram, user: find("username")?, password: find("password")? })
    }

    /// Authenticates or re-authenticates. Returns the session lifetime, or `None` if the session does not expire.
    pub(crate) async fn authenticate(&self, client: &mut Client<impl Stream>) -> Result<Option<Duration>, ClientError> {
        let final_response = match self {
            Self::Password { scram: None, user, password } => {
                start_exchange(client, Mechanism::Plain, write_plain(user, password)).await?
            }
            Self::Password { scram: Some(mechanism), user, password } => {
                exchange_scram(client, *mechanism, user, password).await?
            }
            Self::Tokens(tokens) => {
                let token = tokens.get().await?;
                let outcome = present_token(client, tokens.message(&token)).await;
                if matches!(outcome, Err(ClientError::Login(_))) {
                    tokens.invalidate(&token).await;
                }
                outcome?
            }
        };
        match u64::try_from(final_response.session_lifetime_ms) {
            Ok(0) | Err(_) => Ok(None),
            Ok(ms) => Ok(Some(Duration::from_millis(ms))),
        }
    }
}

/// Returns the broker's final response, after verifying its proof that the broker knows the password.
async fn exchange_scram(
    client: &mut Client<impl Stream>,
    mechanism: ScramMechanism,
    user: &str,
    password: &str,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let unverified = || ClientError::Login("the broker failed to prove that it knows the password".to_owned());
    let client_first = scram::client_first(user, &scram::random_text());
    let server_first = start_exchange(client, Mechanism::Scram(mechanism), client_first.clone()).await?;

    let challenge = String::from_utf8_lossy(&server_first.auth_bytes);
    let (proof, expected) =
        scram::client_final(mechanism, password, &client_first, &challenge).ok_or_else(unverified)?;
    let server_final = send_message(client, proof).await?;
    if !is_same_secret(&server_final.auth_bytes, expected.as_bytes()) {
        return Err(unverified());
    }
    Ok(server_final)
}

async fn present_token(
    client: &mut Client<impl Stream>,
    message: String,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let response = start_exchange(client, Mechanism::Bearer, message).await?;
    if !response.auth_bytes.is_empty() {
        let reason = String::from_utf8_lossy(&response.auth_bytes);
        return Err(ClientError::Login(format!("the token was rejected: {reason}")));
    }
    Ok(response)
}

async fn start_exchange(
    client: &mut Client<impl Stream>,
    mechanism: Mechanism,
    message: String,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let response = client.call(&message!(SaslHandshakeRequest { mechanism: mechanism.name().into() }), VERSION).await?;
    match ErrorCode::from_code(response.error_code) {
        Some(ErrorCode::None) => send_message(client, message).await,
        Some(ErrorCode::UnsupportedSaslMechanism) => {
            let offered: Vec<&str> = response.mechanisms.iter().map(|name| &**name).collect();
            Err(ClientError::Login(format!(
                "sasl.mechanism is {}, but the broker supports {}",
                mechanism.name(),
                offered.join(", ")
            )))
        }
        _ => Err(ClientError::Login("the listener does not use SASL; check security.protocol".to_owned())),
    }
}

async fn send_message(
    client: &mut Client<impl Stream>,
    message: String,
) -> Result<SaslAuthenticateResponse, ClientError> {
    let response = client.call(&message!(SaslAuthenticateRequest { auth_bytes: message.into() }), VERSION).await?;
    if response.error_code == ErrorCode::None.code() {
        return Ok(response);
    }
    let reason = response.error_message.as_deref().filter(|text| !text.is_empty());
    Err(ClientError::Login(reason.unwrap_or("authentication failed").to_owned()))
}
