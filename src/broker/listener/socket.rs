//! A listening socket that can refuse connections for a while, as the port of a stopped broker does.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use streamkeeper_platform::net;
use tokio::net::{TcpListener, TcpStream};

use crate::listen::listen_with_backlog;

#[derive(Debug)]
pub struct ListenSocket {
    listener: Mutex<Option<TcpListener>>,
    backlog: u32,
}

impl ListenSocket {
    /// The socket gets `backlog` when it listens again.
    pub const fn new(listener: TcpListener, backlog: u32) -> Self {
        Self { listener: Mutex::new(Some(listener)), backlog }
    }

    pub fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        self.listener.lock().as_ref().map_or(Poll::Pending, |listener| listener.poll_accept(context))
    }

    /// Stops listening until `downtime` completes. Nothing may wait to accept meanwhile.
    pub async fn refuse_during(&self, downtime: impl Future) -> io::Result<()> {
        let Some(listener) = self.listener.lock().take() else { return Ok(()) };
        let address = listener.local_addr()?;
        drop(listener);
        // This keeps the system from giving the port to another program.
        let placeholder = net::bind(address)?;
        downtime.await;
        drop(placeholder);
        let listener = listen_with_backlog(&address.ip().to_string(), address.port(), self.backlog).await?;
        *self.listener.lock() = Some(listener);
        Ok(())
    }
}
