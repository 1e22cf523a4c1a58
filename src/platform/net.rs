//! TCP sockets.

use std::io;

pub use super::sockets::{bind, connect, resolve};

/// Whether an error means that the peer has closed or reset the connection, unlike a timeout or an unreachable host.
pub fn is_closed_by_peer(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof)
}
