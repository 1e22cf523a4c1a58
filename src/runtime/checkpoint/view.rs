//! The checkpointer's part of a backup: exporting the KV store between two checkpoints.

use std::path::PathBuf;

use streamkeeper_storage::log::SegmentFile;
use streamkeeper_storage::store::{ExportedStore, StoreError};
use tokio::sync::oneshot;

use super::Work;

/// A request for a view of the data, on its way from the sequencer to the committer.
#[derive(Debug)]
pub struct ViewRequest {
    pub(crate) temp_dir: PathBuf,
    pub(crate) reply: oneshot::Sender<(Result<ExportedStore, StoreError>, Segments)>,
}

/// Segment files, each with the number of bytes that belong to a view.
pub(crate) type Segments = Vec<(SegmentFile, u64)>;

impl ViewRequest {
    /// The checkpointer's part of the request. When it runs, the KV store must be at the same LSN as `segments`.
    pub(crate) fn into_work(self, segments: Segments) -> Work {
        Work::Task(Box::new(move |store| {
            let state = ExportedStore::create(store, &self.temp_dir);
            let _ = self.reply.send((state, segments));
        }))
    }
}
