//! The signals that stop a broker, a gateway or an exploration.

use futures_util::future::OptionFuture;
use tokio::sync::oneshot;

use crate::platform::signals::{Signal, SignalKind, is_hangup_ignored, signal};

/// Listens for SIGTERM, SIGHUP, and either SIGINT or EOF on stdin.
pub(super) struct StopSignals {
    /// `None` if the process ignores SIGHUP, as under `nohup`, because a handler would undo `nohup`. Also `None` if it
    /// is unknown whether SIGHUP is ignored.
    hangup: Option<Signal>,
    terminate: Signal,
    interrupt: Signal,
    /// Completes at EOF on stdin. While this is set, SIGINT is ignored.
    pub(super) stdin: Option<oneshot::Receiver<()>>,
}

impl StopSignals {
    pub(super) fn new() -> std::io::Result<Self> {
        let hangup = if is_hangup_ignored() == Some(false) { Some(signal(SignalKind::hangup())?) } else { None };
        Ok(Self {
            hangup,
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            stdin: None,
        })
    }

    pub(super) async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            Some(_) = OptionFuture::from(self.hangup.as_mut().map(Signal::recv)) => {
                tracing::warn!("received SIGHUP, stopping (SIGHUP does not reload settings); use nohup to keep running after \
                 the terminal closes");
            }
            // Ignore Ctrl-C if a parent holds stdin. The parent gets Ctrl-C too, and may still use the broker during
            // its own shutdown.
            _ = self.interrupt.recv(), if self.stdin.is_none() => {}
            Some(_) = OptionFuture::from(self.stdin.as_mut()) => {}
        }
    }
}

/// Returns a receiver that completes at EOF on stdin. Any input is discarded.
pub(super) fn stdin_closed() -> std::io::Result<oneshot::Receiver<()>> {
    let (sender, receiver) = oneshot::channel();
    let read = move || {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        tracing::info!("stdin was closed, stopping (--until-stdin-ends)");
        let _ = sender.send(());
    };
    // The thread is detached, because joining it would block until stdin is closed.
    std::thread::Builder::new().name("stdin".to_owned()).spawn(read)?;
    Ok(receiver)
}
