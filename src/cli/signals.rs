//! What tells a server or a gateway to stop.

use futures_util::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

/// SIGTERM, and SIGINT or the end of stdin.
pub(super) struct StopSignals {
    terminate: Signal,
    interrupt: Signal,
    pub(super) stdin: Option<oneshot::Receiver<()>>,
}

impl StopSignals {
    pub(super) fn new() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            stdin: None,
        })
    }

    pub(super) async fn received(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            // A terminal sends it to the program that holds stdin too, which may still need the server to end well.
            _ = self.interrupt.recv(), if self.stdin.is_none() => {}
            Some(_) = OptionFuture::from(self.stdin.as_mut()) => {}
        }
    }
}

/// Tells when stdin has ended. What comes until then is of no interest.
pub(super) fn end_of_stdin() -> std::io::Result<oneshot::Receiver<()>> {
    let (ended, end) = oneshot::channel();
    let read = move || {
        let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
        tracing::info!("stdin has ended, and so does the server, as --until-stdin-ends says");
        let _ = ended.send(());
    };
    // Nobody waits for this thread, which would wait for stdin.
    std::thread::Builder::new().name("stdin".to_owned()).spawn(read)?;
    Ok(end)
}
