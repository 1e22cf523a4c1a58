//! An interface for listening and spawning tasks, so that the simulation can freeze and kill a gateway.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt, poll_fn};
use streamkeeper_base::config::{Address, Config, ConfigError};
use streamkeeper_broker::authentication::tls_handshake;
use streamkeeper_broker::offload::{Offload, off_worker};
use streamkeeper_client::Security;
use streamkeeper_node::blocking::run_blocking;
use streamkeeper_security::tls::{ClientAuth, ServerTls};
use streamkeeper_security::{Reloadable, Settings, Stream};
use tokio::net::TcpStream;

/// How often the TLS files are checked for changes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A connection that is being opened.
pub(crate) type Opening = BoxFuture<'static, io::Result<Box<dyn Stream>>>;
/// An accepted client's address, and a future that completes the TLS handshake, if any.
pub(crate) type Incoming = (IpAddr, Opening);
/// A bound port and its stream of incoming connections. Dropping the stream closes the port.
pub(crate) type Listener = (u16, BoxStream<'static, io::Result<Incoming>>);

/// The environment that a gateway runs in.
pub trait Host: Send + Sync {
    fn listen(&self, address: Address, backlog: u32) -> BoxFuture<'_, io::Result<Listener>>;

    fn spawn(&self, task: BoxFuture<'static, ()>);

    /// Opens a plain connection to another gateway.
    fn connect_to_peer(&self, address: String) -> Opening {
        Box::pin(async move { Security::default().open(&address).await })
    }

    /// Wraps the future that opens a broker connection, so that its TLS handshake does not delay other connections.
    fn connect(&self, opening: Opening) -> Opening {
        opening
    }
}

/// The real host: TCP listeners and tokio tasks. Listeners are plaintext by default.
#[derive(Default)]
pub struct SystemHost {
    tls: Option<Arc<Reloadable<ServerTls>>>,
    handshakes: Offload,
}

impl SystemHost {
    /// Returns a host whose listeners use TLS, configured by the `ssl.*` settings.
    pub fn with_tls(config: &Config) -> Result<Self, ConfigError> {
        let requires_prefix = false;
        let load =
            move |settings: &Settings| ServerTls::new(settings, ClientAuth::from_settings(settings, requires_prefix)?);
        let tls = Reloadable::new("TLS of the gateway".to_owned(), Settings::for_listener(config, "SSL"), load)?;
        Ok(Self { tls: Some(Arc::new(tls)), handshakes: Offload::default() })
    }

    /// Whether clients must present a certificate.
    pub fn requires_certificate(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.get().client_auth == ClientAuth::Required)
    }

    /// Periodically reloads certificates that have changed.
    pub async fn reload_certificates(&self) {
        let Some(tls) = &self.tls else { return };
        loop {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            let tls = Arc::clone(tls);
            // A panic has already been printed, and the previous certificates stay in use.
            let _ = run_blocking(move || tls.refresh(&BTreeMap::new())).await;
        }
    }
}

impl Host for SystemHost {
    fn listen(&self, address: Address, backlog: u32) -> BoxFuture<'_, io::Result<Listener>> {
        let tls = self.tls.clone();
        let handshakes = self.handshakes.clone();
        Box::pin(async move {
            let host = if address.host.is_empty() { "0.0.0.0" } else { &address.host };
            let listener = streamkeeper_broker::listen::listen_with_backlog(host, address.port, backlog).await?;
            let port = listener.local_addr()?.port();
            let accepts = poll_fn(move |context| listener.poll_accept(context).map(Some));
            let incoming = accepts.map(move |accepted| {
                let (stream, peer) = accepted?;
                let current_tls = tls.as_ref().map(|tls| tls.get());
                let handshake = handshakes.run(handshake(stream, current_tls));
                let connection: Incoming = (peer.ip().to_canonical(), Box::pin(handshake));
                Ok(connection)
            });
            Ok((port, incoming.boxed()))
        })
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }

    fn connect(&self, opening: Opening) -> Opening {
        Box::pin(self.handshakes.run(off_worker(opening)))
    }
}

async fn handshake(stream: TcpStream, tls: Option<Arc<ServerTls>>) -> io::Result<Box<dyn Stream>> {
    stream.set_nodelay(true)?;
    match tls {
        Some(tls) => Ok(Box::new(tls_handshake(Arc::clone(&tls.config), stream).await?)),
        None => Ok(Box::new(stream)),
    }
}
