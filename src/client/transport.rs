//! Opens a TCP or TLS connection, for both the Kafka client and the HTTP client.

use std::io;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use streamkeeper_base::config::parse_address;
use streamkeeper_security::Stream;
use tokio_rustls::TlsConnector;

/// Connects to `host:port`, and performs the TLS handshake if `tls` is set.
pub(crate) async fn open(address: &str, tls: Option<&Arc<ClientConfig>>) -> io::Result<Box<dyn Stream>> {
    let stream = streamkeeper_platform::net::connect(address).await?;
    stream.set_nodelay(true)?;
    let Some(tls) = tls else { return Ok(Box::new(stream)) };
    let host = parse_address(address).map(|address| address.host).unwrap_or_default();
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    match TlsConnector::from(Arc::clone(tls)).connect(name, stream).await {
        Ok(stream) => Ok(Box::new(stream)),
        // rustls reports its own errors as `InvalidData`. They already name the cause.
        Err(error) if error.kind() == io::ErrorKind::InvalidData => Err(error),
        Err(error) => {
            let reason = "closed during the TLS handshake; check that the listener uses TLS, and see the broker's log";
            Err(io::Error::new(error.kind(), reason))
        }
    }
}
