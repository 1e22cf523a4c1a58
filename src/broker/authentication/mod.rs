//! Client authentication: the TLS handshake, then SASL.
//!
//! Both complete before the first request is dispatched. An unauthenticated client therefore reaches no handler except
//! `ApiVersions`, and cannot use the memory and queues of authenticated clients.
//!
//! Re-authentication is the only authentication that runs on an established connection.

mod backoff;
mod key_endpoint;
mod listener_security;
mod read_ahead;
mod sasl_exchange;
mod sasl_mechanisms;
mod sasl_session;
mod unauthenticated;

use std::net::IpAddr;
use std::sync::Arc;

use rustls::ServerConfig;
use streamkeeper_base::memory::Share;
use streamkeeper_security::Stream;
use streamkeeper_security::tls::{self, ServerTls};
use tokio::io::{AsyncRead, AsyncWrite, Join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::close_reason::CloseReason;
use super::context::Context;
use super::offload::{Offload, off_worker};
use backoff::AuthBackoff;
pub use listener_security::{ListenerSecurity, REFRESH_INTERVAL, apply_stored, check_client_auth_applies};
pub(super) use listener_security::{refresh, secured};
use read_ahead::ReadAhead;
pub(super) use sasl_session::SaslSession;
use unauthenticated::UnauthenticatedConnections;

const TLS_BUFFER_BYTES_MIN: usize = 16 * 1024;

/// Authentication state shared by all listeners.
#[derive(Default)]
pub(super) struct AuthState {
    unauthenticated: UnauthenticatedConnections,
    backoff: AuthBackoff,
    /// The threads for TLS handshakes and token checks.
    pub(super) offload: Offload,
    /// The listeners that have TLS or SASL.
    pub(super) secured_listeners: Vec<Arc<ListenerSecurity>>,
}

/// An accepted connection that has not authenticated yet.
pub(super) struct NewClient {
    pub(super) stream: TcpStream,
    pub(super) ip: IpAddr,
    /// Whether this connection took the last slot under the connection limit.
    pub(super) took_last_slot: bool,
}

/// The byte stream of a client's connection.
pub(super) trait ClientStream: Stream {
    /// The socket below any TLS.
    fn socket(&self) -> Option<&TcpStream>;
}

impl ClientStream for TcpStream {
    fn socket(&self) -> Option<&TcpStream> {
        Some(self)
    }
}

impl ClientStream for TlsStream<Join<ReadAhead<OwnedReadHalf>, OwnedWriteHalf>> {
    fn socket(&self) -> Option<&TcpStream> {
        Some(self.get_ref().0.writer().as_ref())
    }
}

impl ClientStream for &mut dyn ClientStream {
    fn socket(&self) -> Option<&TcpStream> {
        (**self).socket()
    }
}

/// Runs the TLS handshake and SASL authentication if the listener requires them, and stores the principal in `context`.
pub(super) async fn authenticate(
    client: NewClient,
    security: &ListenerSecurity,
    context: &mut Context,
) -> Result<(Box<dyn ClientStream>, Option<SaslSession>), CloseReason> {
    let NewClient { stream, ip, took_last_slot } = client;
    if security.is_plaintext() {
        return Ok((Box::new(stream), None));
    }
    if security.is_blocked() {
        let reason = "the listener's dynamic TLS or SASL settings are unusable; see the earlier error in this log";
        return Err(CloseReason::Unauthenticated(reason.to_owned()));
    }
    let shared = Arc::clone(&context.shared);
    let stop = context.stop.clone();
    let mut slot = shared.auth.unauthenticated.add(ip, security.unauthenticated_max, took_last_slot);

    let is_principal_from_tls = security.sasl.is_none();
    let steps = async {
        let mut stream = match &security.tls {
            Some(tls) => accept_tls(stream, &tls.get(), is_principal_from_tls, context).await?,
            None => Box::new(stream),
        };
        let mut session = security.sasl.as_ref().map(|mechanisms| SaslSession::new(Arc::clone(mechanisms), ip));
        if let Some(session) = &mut session {
            context.principal = sasl_exchange::authenticate(&mut stream, session, context).await?;
        }
        Ok((stream, session))
    };
    let reason = tokio::select! {
        // Boxed, so that the handshake's large future does not stay in the connection's task for its whole lifetime.
        result = Box::pin(steps) => return result,
        () = stop.cancelled() => return Err(CloseReason::Stopping),
        () = tokio::time::sleep(security.auth_timeout) => "it did not authenticate within connections.max.login.ms",
        reason = slot.evicted() => reason,
    };
    shared.metrics.authentication.dropped.inc();
    Err(CloseReason::Unauthenticated(reason.to_owned()))
}

/// Performs the server's side of a TLS handshake off the worker. The caller must run under [`Offload::run`].
///
/// One handshake takes about a millisecond, but clients reconnect by the hundreds after a restart.
pub async fn tls_handshake<S: AsyncRead + AsyncWrite + Unpin>(
    config: Arc<ServerConfig>,
    stream: S,
) -> std::io::Result<TlsStream<S>> {
    off_worker(Box::pin(TlsAcceptor::from(config).accept(stream))).await
}

async fn accept_tls(
    stream: TcpStream,
    tls: &ServerTls,
    sets_principal: bool,
    context: &mut Context,
) -> Result<Box<dyn ClientStream>, CloseReason> {
    let metrics = &context.shared.metrics.authentication;
    let on_failure = |reason| {
        metrics.record("SSL", "failed");
        CloseReason::Unauthenticated(reason)
    };
    let (reader, writer) = stream.into_split();
    let buffer_bytes = Share::TLS_BUFFER.bytes().max(TLS_BUFFER_BYTES_MIN);
    let socket = tokio::io::join(ReadAhead::new(reader, buffer_bytes), writer);
    let accepted = tls_handshake(Arc::clone(&tls.config), socket).await;
    let mut stream = accepted.map_err(|error| match tls::describe_failure(&error) {
        Some(reason) => on_failure(reason),
        None => CloseReason::Io(error),
    })?;

    let (_, session) = stream.get_mut();
    session.set_buffer_limit(Some(buffer_bytes));
    if sets_principal && let Some([certificate, ..]) = session.peer_certificates() {
        context.principal = tls.principal(certificate).map_err(on_failure)?;
    }
    metrics.record("SSL", "ok");
    Ok(Box::new(stream))
}

#[cfg(test)]
mod tests {
    use rustls::server::ResolvesServerCertUsingSni;
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::testing::settle;

    #[tokio::test]
    async fn no_step_of_a_tls_handshake_runs_on_the_worker() {
        let builder = ServerConfig::builder_with_provider(streamkeeper_security::crypto::provider().into());
        let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = builder.with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()));
        let (mut client, server) = tokio::io::duplex(1024);
        client.write_all(b"not a ClientHello").await.unwrap();
        let offload = Offload::default();
        let threads = offload.occupy().await;
        let handshake = tokio::spawn(offload.run(tls_handshake(config.into(), server)));
        settle().await;
        assert!(!handshake.is_finished());
        drop(threads);
        assert_eq!(handshake.await.unwrap().unwrap_err().kind(), std::io::ErrorKind::InvalidData);
    }
}
