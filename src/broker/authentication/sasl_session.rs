//! The SASL state of one connection: initial authentication and re-authentication (KIP-368).
//!
//! Kafka's counterpart is `SaslServerAuthenticator`.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use streamkeeper_base::types::{ErrorCode, Principal};
use streamkeeper_node::Handle;
use streamkeeper_node::work::{Outcome, Work};
use streamkeeper_protocol::messages::{SaslAuthenticateResponse, SaslHandshakeResponse};
use streamkeeper_protocol::{ApiKey, Request, Response, WireError, message};
use streamkeeper_security::Reloadable;
use streamkeeper_security::sasl::Mechanism;
use streamkeeper_security::scram::Challenge;
use tokio::time::Instant;

use super::backoff::Failure;
use super::sasl_mechanisms::{Evaluation, SaslMechanisms};
use crate::context::Context;

/// The maximum session lifetime. A longer lifetime would overflow the 32-bit millisecond timers of clients.
const SESSION_LIFETIME_MAX: Duration = Duration::from_hours(24 * 24);
/// The cost of parsing and hashing a byte of a SASL message.
const HASHED_BYTE_COST: usize = 64;

pub(crate) struct SaslSession {
    pub(super) mechanisms: Arc<Reloadable<SaslMechanisms>>,
    ip: IpAddr,
    step: Step,
    identity: Option<Identity>,
}

enum Step {
    Handshake,
    Authenticate(Mechanism, Option<Box<Challenge>>),
    Failed,
}

struct Identity {
    principal: Principal,
    mechanism: Mechanism,
    expires_at: Option<Instant>,
}

impl SaslSession {
    pub(super) fn new(mechanisms: Arc<Reloadable<SaslMechanisms>>, ip: IpAddr) -> Self {
        Self { mechanisms, ip, step: Step::Handshake, identity: None }
    }

    pub(super) fn principal(&self) -> Option<&Principal> {
        self.identity.as_ref().map(|identity| &identity.principal)
    }

    /// Completes with `true` when the authenticated user is deleted: from the SCRAM users, or from the JAAS
    /// configuration of PLAIN. Returns `None` for a token, which expires instead.
    pub(crate) fn user_deleted(&self, handle: &Handle) -> Option<BoxFuture<'static, bool>> {
        let Identity { principal, mechanism, .. } = self.identity.as_ref()?;
        let user = principal.clone();
        match mechanism {
            Mechanism::Scram(_) => {
                let mut access = handle.access_changes();
                Some(Box::pin(async move {
                    access.wait_for(|access| !access.users.contains_key(user.name())).await.is_ok()
                }))
            }
            Mechanism::Plain => {
                let mut mechanisms = self.mechanisms.subscribe();
                Some(Box::pin(async move {
                    mechanisms.wait_for(|loaded| loaded.plain_password(user.name()).is_none()).await.is_ok()
                }))
            }
            Mechanism::Bearer => None,
        }
    }

    /// Whether the connection must close after the last response.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.step, Step::Failed)
    }

    /// Whether the session handles this request instead of the usual handler.
    ///
    /// - Before authentication, it intercepts everything but `ApiVersions`.
    /// - A session that never expires intercepts nothing.
    /// - Any other session intercepts SASL requests until it expires, and all requests after that.
    pub(crate) fn intercepts(&self, api: ApiKey) -> bool {
        let Some(identity) = &self.identity else { return api != ApiKey::ApiVersions };
        identity.expires_at.is_some_and(|expires_at| is_sasl(api) || Instant::now() >= expires_at)
    }

    /// The cost of handling the client's next message of `bytes` bytes. An OAUTHBEARER token is always long work,
    /// because its signature must be checked. SCRAM is cheap, because the client does the key derivation.
    pub(crate) fn cost_of_next(&self, bytes: usize) -> usize {
        match self.step {
            Step::Authenticate(Mechanism::Bearer, _) => usize::MAX,
            Step::Handshake | Step::Authenticate(..) | Step::Failed => bytes.saturating_mul(HASHED_BYTE_COST),
        }
    }

    /// Handles a request that the session intercepts. Only SASL requests are decoded.
    pub(crate) fn start(&mut self, context: &Context, api: ApiKey, body: Bytes) -> Result<Work, WireError> {
        let request = if is_sasl(api) { Some(Request::decode(api, context.version, body)?) } else { None };
        Ok(self.handle(context, request))
    }

    /// Advances the SASL exchange. `request` is `None` for a request that is not a SASL request. Any request that does
    /// not advance the exchange fails the session.
    pub(super) fn handle(&mut self, context: &Context, request: Option<Request>) -> Work {
        let illegal_state = ErrorCode::IllegalSaslState;
        // The step stays `Failed` unless a successful handler sets the next one.
        let step = std::mem::replace(&mut self.step, Step::Failed);
        match (request, step) {
            (Some(Request::SaslHandshake(request)), Step::Handshake) => self.handshake(context, &request.mechanism),
            (Some(Request::SaslHandshake(_)), _) => {
                Work::respond(message!(SaslHandshakeResponse { error_code: illegal_state.code() }))
            }
            (Some(Request::SaslAuthenticate(request)), Step::Authenticate(mechanism, challenge)) => {
                self.authenticate(context, mechanism, challenge, &request.auth_bytes)
            }
            (Some(Request::SaslAuthenticate(_)), _) => {
                Work::respond(failure_response(illegal_state, "SaslAuthenticate was sent before SaslHandshake"))
            }
            _ if self.identity.is_some() => close(
                context,
                "it did not re-authenticate before its session expired (token lifetime or \
                 connections.max.reauth.ms)",
            ),
            _ => close(context, "it did not authenticate; set security.protocol and sasl.mechanism in the client"),
        }
    }

    fn handshake(&mut self, context: &Context, name: &str) -> Work {
        let mechanisms = self.mechanisms.get();
        let mut offered: Vec<Mechanism> = mechanisms.enabled.iter().map(|enabled| enabled.mechanism).collect();
        if let Some(identity) = &self.identity {
            // Re-authentication cannot change the mechanism.
            offered.retain(|mechanism| *mechanism == identity.mechanism);
        }

        let error = if let Some(mechanism) = offered.iter().find(|offered| offered.name() == name) {
            self.step = Step::Authenticate(*mechanism, None);
            ErrorCode::None
        } else {
            context.log_rejection("its sasl.mechanism is not in sasl.enabled.mechanisms");
            ErrorCode::UnsupportedSaslMechanism
        };
        let names = offered.iter().map(|offered| offered.name().into()).collect();
        Work::respond(message!(SaslHandshakeResponse { error_code: error.code(), mechanisms: names }))
    }

    fn authenticate(
        &mut self,
        context: &Context,
        mechanism: Mechanism,
        challenge: Option<Box<Challenge>>,
        message: &[u8],
    ) -> Work {
        let mechanisms = self.mechanisms.get();
        let Some(enabled) = mechanisms.find(mechanism.name()) else {
            return close(context, "its SASL mechanism is no longer enabled");
        };
        let (user, result) = match enabled.evaluate(message, challenge, &context.handle().access()) {
            Some(Evaluation::Challenge(challenge)) => {
                let response = success_response(challenge.message.clone(), None);
                self.step = Step::Authenticate(mechanism, Some(challenge));
                return Work::respond(response);
            }
            Some(Evaluation::Success { user, .. })
                if self.principal().is_some_and(|current| current.name() != user) =>
            {
                (user, Err("the user cannot change during re-authentication"))
            }
            Some(Evaluation::Success { user, message, valid_for }) => (user, Ok((message, valid_for))),
            Some(Evaluation::Failure { user, reason }) => (user, Err(reason)),
            None => (String::new(), Err("the message is malformed for this SASL mechanism")),
        };

        let failure = match result {
            Ok(_) => None,
            Err(reason) => Some(Failure { reason, message }),
        };
        let due = context.shared.auth.backoff.record(self.ip, &user, failure, mechanisms.failure_delay);
        let metrics = &context.shared.metrics.authentication;
        let Some(respond_at) = due else {
            metrics.dropped.inc();
            return close(context, "there were too many recent authentication failures for its user and address");
        };
        let success_label = if self.identity.is_some() { "renewed" } else { "ok" };
        metrics.record(mechanism.name(), if result.is_ok() { success_label } else { "failed" });

        let response = match result {
            Ok((final_message, valid_for)) => {
                let lifetime = session_lifetime(valid_for, enabled.session_lifetime);
                let expires_at = lifetime.map(|duration| respond_at + duration);
                self.identity = Some(Identity { principal: Principal::user(&user), mechanism, expires_at });
                self.step = Step::Handshake;
                success_response(final_message, lifetime)
            }
            Err(reason) => failure_response(ErrorCode::SaslAuthenticationFailed, reason),
        };
        Work::running(async move {
            if respond_at > Instant::now() {
                tokio::time::sleep_until(respond_at).await;
            }
            Outcome::Response(response)
        })
    }
}

/// The shorter of the token's remaining lifetime and the configured one, or `None` if neither limits the session.
fn session_lifetime(token: Option<Duration>, configured: Option<Duration>) -> Option<Duration> {
    let shortest = [token, configured].into_iter().flatten().min()?;
    Some(shortest.min(SESSION_LIFETIME_MAX))
}

fn is_sasl(api: ApiKey) -> bool {
    matches!(api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
}

fn success_response(message: String, lifetime: Option<Duration>) -> Response {
    // On the wire, 0 means that the session does not expire.
    let session_ms = match lifetime {
        Some(time) => i64::try_from(time.as_millis()).unwrap_or(i64::MAX).max(1),
        None => 0,
    };
    message!(SaslAuthenticateResponse { auth_bytes: message.into(), session_lifetime_ms: session_ms }).into()
}

fn failure_response(error: ErrorCode, reason: &str) -> Response {
    let text = format!("Authentication failed: {reason}");
    message!(SaslAuthenticateResponse { error_code: error.code(), error_message: Some(text.into()) }).into()
}

fn close(context: &Context, reason: &'static str) -> Work {
    context.log_rejection(reason);
    Work::Done(Outcome::Close(reason))
}
