//! TCP connections and listeners.

use std::io;

pub use super::listen::{BACKLOG_MAX, listen, listen_with_backlog};
pub use super::listen_socket::ListenSocket;
pub use super::sockets::connect;

/// Whether an error means that the peer has closed or reset the connection, unlike a timeout or an unreachable host.
pub fn is_closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
