//! Ports and tasks, behind a small interface so that a simulation can freeze and kill a gateway.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt, poll_fn};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;

use crate::config::{Address, Config, ConfigError};
use crate::security::tls::{ClientAuth, ServerTls};
use crate::security::{Fresh, Settings, Stream};

/// How often the files of TLS are looked at.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);

/// A client that has come in, and its connection once that is set up.
pub(crate) type Arrival = (IpAddr, BoxFuture<'static, io::Result<Box<dyn Stream>>>);
/// A port and who comes in there. It is closed when this is dropped.
pub(crate) type Port = (u16, BoxStream<'static, io::Result<Arrival>>);

/// Where a gateway runs.
pub(crate) trait Host: Send + Sync {
    fn listen(&self, address: Address) -> BoxFuture<'_, io::Result<Port>>;

    fn spawn(&self, task: BoxFuture<'static, ()>);
}

/// This machine. By default clients come without TLS.
#[derive(Default)]
pub(crate) struct System {
    tls: Option<Arc<Fresh<ServerTls>>>,
}

impl System {
    /// With TLS by the `ssl.` settings.
    pub(crate) fn with_tls(config: &Config) -> Result<Self, ConfigError> {
        let make = |settings: &Settings| ServerTls::new(settings, ClientAuth::of(settings, false)?);
        let tls = Fresh::new("TLS of the gateway".to_owned(), Settings::of_listener(config, "SSL"), make)?;
        Ok(Self { tls: Some(Arc::new(tls)) })
    }

    /// Takes new certificates as they come.
    pub(crate) async fn keep_fresh(&self) {
        while let Some(tls) = self.tls.clone() {
            tokio::time::sleep(REFRESH_INTERVAL).await;
            // One that panics has said so, and what was there stays.
            let _ = tokio::task::spawn_blocking(move || tls.refresh(&BTreeMap::new())).await;
        }
    }
}

impl Host for System {
    fn listen(&self, address: Address) -> BoxFuture<'_, io::Result<Port>> {
        let tls = self.tls.clone();
        Box::pin(async move {
            let host = if address.host.is_empty() { "0.0.0.0" } else { &address.host };
            let listener = TcpListener::bind((host, address.port)).await?;
            let port = listener.local_addr()?.port();
            let arrivals = poll_fn(move |context| listener.poll_accept(context).map(Some)).map(move |accepted| {
                let (stream, peer) = accepted?;
                let arrival: Arrival =
                    (peer.ip().to_canonical(), Box::pin(set_up(stream, tls.as_ref().map(|tls| tls.get()))));
                Ok(arrival)
            });
            Ok((port, arrivals.boxed()))
        })
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        tokio::spawn(task);
    }
}

async fn set_up(stream: TcpStream, tls: Option<Arc<ServerTls>>) -> io::Result<Box<dyn Stream>> {
    stream.set_nodelay(true)?;
    match tls {
        Some(tls) => Ok(Box::new(TlsAcceptor::from(Arc::clone(&tls.config)).accept(stream).await?)),
        None => Ok(Box::new(stream)),
    }
}
