//! TCP connections and listeners.

pub(crate) use super::listen::listen;
pub(crate) use super::listen_socket::ListenSocket;
pub(crate) use super::sockets::connect;
