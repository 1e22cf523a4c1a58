//! SIGINT and SIGTERM handling for commands that must clean up before they exit.

use std::io;

use crate::platform::signals::{Signal, SignalKind, signal};

/// Listens for SIGINT and SIGTERM from the moment it is created.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self { interrupt: signal(SignalKind::interrupt())?, terminate: signal(SignalKind::terminate())? })
    }

    /// Waits for either signal and returns the conventional exit code, 128 plus the signal number.
    pub(crate) async fn received(&mut self) -> u8 {
        tokio::select! {
            _ = self.interrupt.recv() => 130,
            _ = self.terminate.recv() => 143,
        }
    }
}

/// Runs `work` until it ends or a signal arrives, so that a command can still say what state it has left.
pub(crate) async fn until_signal<T, E: ToString>(work: impl Future<Output = Result<T, E>>) -> Result<T, String> {
    let mut signals = Signals::new().map_err(|error| error.to_string())?;
    tokio::select! {
        result = work => result.map_err(|error| error.to_string()),
        _ = signals.received() => Err("the command was interrupted".to_owned()),
    }
}
