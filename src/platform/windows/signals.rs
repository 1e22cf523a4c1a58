//! Console events under the names of the Unix signals that have the same purpose.

use std::io;

use tokio::signal::windows::{
    CtrlBreak, CtrlC, CtrlClose, CtrlShutdown, ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown,
};

#[derive(Clone, Copy)]
pub enum SignalKind {
    Interrupt,
    Terminate,
    Hangup,
}

impl SignalKind {
    /// Ctrl-C.
    pub const fn interrupt() -> Self {
        Self::Interrupt
    }

    /// Ctrl-Break, a closed console or a system shutdown. After the last two, the process has about five seconds.
    pub const fn terminate() -> Self {
        Self::Terminate
    }

    /// Never received.
    pub const fn hangup() -> Self {
        Self::Hangup
    }
}

pub enum Signal {
    Interrupt(CtrlC),
    Terminate(CtrlBreak, CtrlClose, CtrlShutdown),
    Hangup,
}

pub fn signal(kind: SignalKind) -> io::Result<Signal> {
    Ok(match kind {
        SignalKind::Interrupt => Signal::Interrupt(ctrl_c()?),
        SignalKind::Terminate => Signal::Terminate(ctrl_break()?, ctrl_close()?, ctrl_shutdown()?),
        SignalKind::Hangup => Signal::Hangup,
    })
}

impl Signal {
    pub async fn recv(&mut self) -> Option<()> {
        match self {
            Self::Interrupt(key) => key.recv().await,
            Self::Terminate(key, close, shutdown) => tokio::select! {
                event = key.recv() => event,
                event = close.recv() => event,
                event = shutdown.recv() => event,
            },
            Self::Hangup => std::future::pending().await,
        }
    }
}

pub fn is_hangup_ignored() -> Option<bool> {
    None
}
