//! The request side of a client's broker connection, which the request loop and the handlers share.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use streamkeeper_client::frames::send;
use streamkeeper_protocol::ApiKey;
use streamkeeper_security::Stream;
use tokio::io::WriteHalf;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The timeout for a handler's request to the broker. It is short enough that a member can find another broker before
/// its session expires.
const BROKER_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) type Writer = WriteHalf<Box<dyn Stream>>;

/// What the response loop does for one request.
pub(super) enum PendingResponse {
    /// Forward the broker's response unchanged.
    Forward,
    /// Forward the broker's response unchanged, and pass a copy to the `Sender`.
    Copy(oneshot::Sender<Bytes>),
    /// Forward the broker's response with the gateway's addresses and API versions.
    Rewrite(ApiKey, i16),
    /// Deliver the broker's response to the handler that sent the request, not to the client.
    Internal(oneshot::Sender<Bytes>),
    /// Send a response built by the gateway, then signal the `Sender`.
    Local(Bytes, oneshot::Sender<()>),
}

/// The request side of a client's broker connection.
pub(super) struct BrokerChannel {
    pub(super) writer: Writer,
    pending: mpsc::Sender<PendingResponse>,
    /// Cancelled when the request loop or the response loop has ended. The other loop then stops too.
    pub(super) closed: CancellationToken,
    /// Cancelled when the client stops sending while a handler runs. Requests that it has already sent are still handled.
    pub(super) client_closed: CancellationToken,
}

impl BrokerChannel {
    pub(super) fn new(writer: Writer, pending: mpsc::Sender<PendingResponse>) -> Self {
        Self { writer, pending, closed: CancellationToken::new(), client_closed: CancellationToken::new() }
    }

    /// Sends a frame and returns the response without its length prefix. On failure, closes the connection and returns
    /// `None`.
    pub(super) async fn exchange(&mut self, frame: &[u8]) -> Option<Bytes> {
        let closed = self.closed.clone();
        let round_trip = async {
            let (sender, response) = oneshot::channel();
            self.enqueue(PendingResponse::Internal(sender)).await.ok()?;
            send(&mut self.writer, frame).await.ok()?;
            response.await.ok()
        };
        let outcome = closed.run_until_cancelled(timeout(BROKER_TIMEOUT, round_trip)).await;
        if let Some(Ok(Some(response))) = outcome {
            return Some(response);
        }
        // The connection was closed, the request timed out, or the round trip failed.
        closed.cancel();
        None
    }

    pub(super) async fn enqueue(&self, pending: PendingResponse) -> io::Result<()> {
        self.pending.send(pending).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    /// Sends a locally built response and waits until it is written. A client that stops reading therefore keeps at
    /// most one such response in memory.
    pub(super) async fn respond(&self, frame: Bytes) -> io::Result<()> {
        let (sender, sent) = oneshot::channel();
        self.enqueue(PendingResponse::Local(frame, sender)).await?;
        sent.await.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}
