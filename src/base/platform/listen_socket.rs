//! A listening socket that can refuse connections for a while, as the port of a stopped broker does.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpStream};

use super::listen::listen;
use super::sockets;

#[derive(Debug)]
pub struct ListenSocket(Mutex<Option<TcpListener>>);

impl From<TcpListener> for ListenSocket {
    fn from(listener: TcpListener) -> Self {
        Self(Mutex::new(Some(listener)))
    }
}

impl ListenSocket {
    pub fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        self.0.lock().as_ref().map_or(Poll::Pending, |listener| listener.poll_accept(context))
    }

    /// Stops listening until `downtime` completes. Nothing may wait to accept meanwhile.
    pub async fn refuse_during(&self, downtime: impl Future) -> io::Result<()> {
        let Some(listener) = self.0.lock().take() else { return Ok(()) };
        let address = listener.local_addr()?;
        drop(listener);
        // This keeps the system from giving the port to another program.
        let placeholder = sockets::bind(address)?;
        downtime.await;
        drop(placeholder);
        let listener = listen(&address.ip().to_string(), address.port()).await?;
        *self.0.lock() = Some(listener);
        Ok(())
    }
}
