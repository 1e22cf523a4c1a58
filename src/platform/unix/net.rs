//! TCP sockets.

use std::io;

use tokio::net::{TcpListener, TcpStream, ToSocketAddrs};

/// Listens on an address. The host `::` also accepts IPv4 connections. A port that was just closed can be used again at
/// once.
pub(crate) async fn listen(host: &str, port: u16) -> io::Result<TcpListener> {
    TcpListener::bind((host, port)).await
}

/// Connects to the first of a host's addresses that accepts.
pub(crate) async fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    TcpStream::connect(address).await
}
