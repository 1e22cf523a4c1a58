//! TCP sockets on Windows.
//!
//! `SO_REUSEADDR` stays off. Windows does not need it to reuse a closed port, and it would allow two brokers on one.

use std::io;
use std::net::{Ipv6Addr, SocketAddr};

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket, TcpStream, ToSocketAddrs, lookup_host};

const BACKLOG: u32 = 1024;

pub(crate) async fn listen(host: &str, port: u16) -> io::Result<TcpListener> {
    if host.parse() != Ok(Ipv6Addr::UNSPECIFIED) {
        return TcpListener::bind(&*resolve((host, port)).await?).await;
    }
    let socket = TcpSocket::new_v6()?;
    // Unlike on other systems, this option is on by default.
    SockRef::from(&socket).set_only_v6(false)?;
    socket.bind((Ipv6Addr::UNSPECIFIED, port).into())?;
    socket.listen(BACKLOG)
}

pub(crate) async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    TcpStream::connect(&*resolve(address).await?).await
}

/// Puts `::1` last. Windows lists it first for `localhost`, and takes two seconds to report a refused connection.
async fn resolve(address: impl ToSocketAddrs) -> io::Result<Vec<SocketAddr>> {
    let mut addresses: Vec<_> = lookup_host(address).await?.collect();
    addresses.sort_by_key(|address| address.ip() == Ipv6Addr::LOCALHOST);
    Ok(addresses)
}
