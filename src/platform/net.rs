//! TCP connections and listeners.

pub(crate) use super::listen::listen;
pub(crate) use super::sockets::{bind, connect};
