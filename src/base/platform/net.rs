//! TCP connections and listeners.

pub use super::listen::listen;
pub use super::listen_socket::ListenSocket;
pub use super::sockets::connect;
