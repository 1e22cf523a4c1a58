//! Tells a group member's lost host from its paused process. The host of a paused process still answers TCP's keepalive
//! probes.

use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use streamkeeper_platform::system;
use streamkeeper_state::ConnectionId;
use streamkeeper_state::coordinator::ConnectionEvent;
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};

/// A host counts as silent after this time. The member is removed much later, so that an outage of the broker's own network
/// has silenced the witnesses too. It exceeds the heartbeat interval of classic clients, which thus cause no checks.
const SILENCE: Duration = Duration::from_secs(4);
/// How often a silent host is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct HostWatch {
    id: ConnectionId,
    local: SocketAddr,
    peer: SocketAddr,
    /// When the connection last received bytes.
    pub(super) heard_at: Instant,
    is_silent: bool,
    next_check: Pin<Box<Sleep>>,
}

impl HostWatch {
    /// Returns `None` if the peer is on this host, or the system cannot watch it.
    pub(super) fn start(id: ConnectionId, socket: &TcpStream) -> Option<Self> {
        let (local, peer) = (socket.local_addr().ok()?, socket.peer_addr().ok()?);
        if peer.ip().to_canonical().is_loopback() {
            return None;
        }
        system::probe_peer(socket).ok()?;
        let next_check = Box::pin(tokio::time::sleep(SILENCE));
        Some(Self { id, local, peer, heard_at: Instant::now(), is_silent: false, next_check })
    }

    /// Polls for the host to fall silent or to answer again.
    pub(super) fn poll_change(&mut self, context: &mut Context<'_>) -> Poll<ConnectionEvent> {
        loop {
            ready!(self.next_check.as_mut().poll(context));
            let mut silence = self.heard_at.elapsed();
            if silence >= SILENCE {
                silence = system::peer_silence(self.local, self.peer).unwrap_or_default();
            }
            let is_silent = silence >= SILENCE;
            self.next_check.as_mut().reset(Instant::now() + SILENCE.saturating_sub(silence).max(CHECK_INTERVAL));
            if std::mem::replace(&mut self.is_silent, is_silent) != is_silent {
                let silence_ms = silence.as_millis().try_into().unwrap_or(i64::MAX);
                let event = if is_silent {
                    ConnectionEvent::Silent(self.id, silence_ms)
                } else {
                    ConnectionEvent::Resumed(self.id)
                };
                return Poll::Ready(event);
            }
        }
    }
}
