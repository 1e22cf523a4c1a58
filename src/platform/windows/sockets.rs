//! TCP sockets on Windows.
//!
//! `SO_REUSEADDR` stays off. Windows does not need it to reuse a closed port, and with it two brokers could share a
//! port.
//! `SO_EXCLUSIVEADDRUSE` stays off too, because the connections of a crashed broker would then block its port.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};

use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream, ToSocketAddrs, lookup_host};

pub async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    TcpStream::connect(&*resolve(address).await?).await
}

/// Puts `::1` last. Windows lists it first for `localhost`, and takes two seconds to report a refused connection.
pub async fn resolve(address: impl ToSocketAddrs) -> io::Result<Vec<SocketAddr>> {
    let mut addresses: Vec<_> = lookup_host(address).await?.collect();
    addresses.sort_by_key(|address| address.ip() == Ipv6Addr::LOCALHOST);
    Ok(addresses)
}

pub fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        // Accept IPv4 too. Unlike other systems, Windows turns `IPV6_V6ONLY` on by default.
        SockRef::from(&socket).set_only_v6(false)?;
    }
    socket.bind(address)?;
    Ok(socket)
}
