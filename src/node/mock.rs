//! A mock runtime for server tests. The test receives each input submitted to the handle, in order, and supplies the
//! reply.

use std::sync::Arc;

use streamkeeper_base::config::Config;
use streamkeeper_base::types::MetadataImage;
use streamkeeper_log::Logs;
use streamkeeper_platform::clock::Clock;
use streamkeeper_runtime::engine::inputs::Outcome;
use streamkeeper_runtime::handle::{Shared, Submission};
use tokio::sync::{mpsc, oneshot, watch};

use super::{Cluster, Handle, Input, Reply, Status, Unavailable};

/// The receiving end of a mock handle.
pub struct Inbox {
    queue: mpsc::Receiver<Vec<Submission<Cluster>>>,
    image: watch::Sender<Arc<MetadataImage>>,
    _status: watch::Sender<Status>,
}

/// A submitted input that is waiting for its reply.
pub struct PendingInput(Submission<Cluster>);

/// Creates a mock handle whose queue holds `queued_max` requests.
pub fn handle(
    config: Config,
    image: MetadataImage,
    logs: Arc<Logs>,
    clock: Clock,
    queued_max: usize,
) -> (Handle, Inbox) {
    let (inbox, queue) = mpsc::channel(queued_max);
    let (image, image_rx) = watch::channel(Arc::new(image));
    let (status, status_rx) = watch::channel(Status::Serving);
    let mut shared = Shared::minimal(inbox, image_rx, Arc::new(config), clock);
    shared.status = status_rx;
    (Handle::minimal(shared, logs, None), Inbox { queue, image, _status: status })
}

impl Inbox {
    /// Waits for the next submission: one input, or several that were submitted together.
    pub async fn next(&mut self) -> Vec<PendingInput> {
        let submissions = self.queue.recv().await.unwrap_or_default();
        submissions.into_iter().map(PendingInput::taken).collect()
    }

    /// Takes all queued inputs without waiting.
    pub fn drain(&mut self) -> Vec<PendingInput> {
        let mut inputs = Vec::new();
        while let Ok(submissions) = self.queue.try_recv() {
            inputs.extend(submissions.into_iter().map(PendingInput::taken));
        }
        inputs
    }

    /// Publishes a metadata image.
    pub fn publish(&self, image: MetadataImage) {
        self.image.send_replace(Arc::new(image));
    }
}

impl PendingInput {
    fn taken(submission: Submission<Cluster>) -> Self {
        Self(Submission { turn: submission.turn.map(crate::Turn::released), ..submission })
    }

    pub fn input(&self) -> &Input {
        if let Input::Requested(_, input) = &self.0.input { input } else { &self.0.input }
    }

    /// Reports that the sequencer took this long for the input.
    pub fn record_time(&self, elapsed: std::time::Duration) {
        if let Some(turn) = &self.0.turn {
            turn.record(elapsed);
        }
    }

    /// Splits this into the input and the sender for its reply.
    pub fn into_parts(self) -> (Input, ReplySender) {
        let sender = self.0.caller.map(|(_, sender)| sender);
        (self.0.input, ReplySender(sender))
    }

    /// Sends the reply.
    pub fn reply(self, outcome: Result<Reply, Unavailable>) {
        let (_, sender) = self.into_parts();
        sender.send(outcome);
    }
}

/// Sends a reply to the caller that submitted an input.
pub struct ReplySender(Option<oneshot::Sender<Outcome<Cluster>>>);

impl ReplySender {
    /// Sends the reply. Does nothing if the caller is no longer waiting.
    pub fn send(self, outcome: Result<Reply, Unavailable>) {
        if let Some(sender) = self.0 {
            let _ = sender.send(outcome);
        }
    }
}
