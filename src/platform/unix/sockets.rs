//! TCP sockets.

use std::io;
use std::net::SocketAddr;

use tokio::net::{TcpSocket, TcpStream, ToSocketAddrs, lookup_host};

use crate::Os;

/// Connects to the first of a host's addresses that accepts.
pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    TcpStream::connect(address).await
}

/// A host's addresses, in order of preference.
pub async fn resolve(address: impl ToSocketAddrs) -> io::Result<Vec<SocketAddr>> {
    Ok(lookup_host(address).await?.collect())
}

/// Binds a socket without listening. `::` includes IPv4. The connections of a closed listener do not block its port.
pub fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    // Accepted connections inherit `SO_REUSEADDR`, and would block their port without it. But with the option, macOS may
    // choose an ephemeral port that another program holds on an overlapping address.
    socket.set_reuseaddr(Os::CURRENT != Os::Mac || address.port() != 0)?;
    socket.bind(address)?;
    Ok(socket)
}
