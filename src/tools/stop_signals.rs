//! The signals that stop a command.

use std::io;

use futures_util::future::OptionFuture;
use streamkeeper_platform::signals::{Signal, SignalKind, is_hangup_ignored, signal};
use tokio::sync::oneshot;

/// Returns `None` if the process ignores SIGHUP, as under `nohup`, because a handler would undo `nohup`. Also returns
/// `None` if it is unknown whether SIGHUP is ignored.
fn hangup() -> io::Result<Option<Signal>> {
    (is_hangup_ignored() == Some(false)).then(|| signal(SignalKind::hangup())).transpose()
}

/// Listens for SIGTERM, SIGHUP, and either SIGINT or EOF on stdin.
pub struct StopSignals {
    hangup: Option<Signal>,
    terminate: Signal,
    interrupt: Signal,
    /// Completes at EOF on stdin. While this is set, SIGINT is ignored.
    pub stdin: Option<oneshot::Receiver<()>>,
}

impl StopSignals {
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            hangup: hangup()?,
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            stdin: None,
        })
    }

    pub async fn received(&mut self) {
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
pub fn stdin_closed() -> io::Result<oneshot::Receiver<()>> {
    let (sender, receiver) = oneshot::channel();
    let read = move || {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        tracing::info!("stdin was closed, stopping (--until-stdin-ends)");
        let _ = sender.send(());
    };
    // The thread is detached, because joining it would block until stdin is closed.
    std::thread::Builder::new().name("stdin".to_owned()).spawn(read)?;
    Ok(receiver)
}

/// Listens for SIGHUP, SIGINT and SIGTERM from the moment it is created.
pub struct Signals {
    hangup: Option<Signal>,
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            hangup: hangup()?,
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        })
    }

    /// Waits for one of the signals and returns the conventional exit code, 128 plus the signal number.
    pub async fn received(&mut self) -> u8 {
        tokio::select! {
            Some(_) = OptionFuture::from(self.hangup.as_mut().map(Signal::recv)) => 129,
            _ = self.interrupt.recv() => 130,
            _ = self.terminate.recv() => 143,
        }
    }
}

/// Runs `work` until it ends or a signal arrives, so that a command can still say what state it has left.
pub async fn until_signal<T, E: ToString>(work: impl Future<Output = Result<T, E>>) -> Result<T, String> {
    let mut signals = Signals::new().map_err(|error| error.to_string())?;
    tokio::select! {
        result = work => result.map_err(|error| error.to_string()),
        _ = signals.received() => Err("the command was interrupted".to_owned()),
    }
}
