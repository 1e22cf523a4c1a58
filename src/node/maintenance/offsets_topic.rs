//! Brings `__consumer_offsets` up to date before it is read.
//!
//! The engine reports which changes the topic lacks (`engine/offsets_topic/`). To catch up, this task first reads the
//! keys in the topic, so that the deleted ones get their tombstones, and then asks the engine to append the current
//! state. The task submits one page at a time, so that other requests are served in between.

use std::sync::Arc;
use std::time::Duration;

use streamkeeper_base::types::topic_names::OFFSETS_TOPIC;
use streamkeeper_base::types::{ErrorCode, Offset};
use streamkeeper_batch::RecordIter;
use streamkeeper_log::{PartitionLog, ReadError, StoredBatch};
use tokio::sync::{mpsc, oneshot};

use crate::blocking::run_blocking;
use crate::engine::offsets_topic::page::{PAGE_BYTES, SeenKeys};
use crate::engine::offsets_topic::{Gap, Input, Output};
use crate::handle::OffsetsTopicReader;
use crate::{Handle, Unavailable, calls};

/// The capacity of the queue of waiting readers.
pub(crate) const READERS_QUEUED_MAX: usize = 256;
/// How long a reader waits, in real time. It is well below the request timeout of clients.
const WAIT_MAX: Duration = Duration::from_secs(10);

impl Handle {
    /// Waits until `__consumer_offsets` reflects all acknowledged changes, and keeps it so for the next minutes.
    ///
    /// # Errors
    /// The error code for the topic's partitions. The code is retriable if the disk is nearly full, the broker is
    /// stopping, or catching up takes longer than `WAIT_MAX`. After a timeout, catching up continues in the background.
    pub async fn refresh_offsets_topic(&self) -> Result<(), ErrorCode> {
        let (reader, result) = oneshot::channel();
        let refresh = async {
            self.shared.offsets_topic_readers.send(reader).await.ok()?;
            result.await.ok()
        };
        match tokio::time::timeout(WAIT_MAX, refresh).await {
            Ok(Some(result)) => result,
            Ok(None) | Err(_) => Err(ErrorCode::NotLeaderOrFollower),
        }
    }
}

/// Runs until it is cancelled.
pub(crate) async fn run(handle: &Handle, mut queue: mpsc::Receiver<OffsetsTopicReader>) {
    let mut readers = Vec::new();
    let mut gap = None;
    loop {
        // A reader that arrives during a pass stays queued, because the running pass may miss the latest changes.
        let count = queue.recv_many(&mut readers, READERS_QUEUED_MAX).await;
        let is_closed = count == 0;
        if is_closed {
            return;
        }

        let result = catch_up(handle, &mut gap).await;
        for reader in readers.drain(..) {
            let _ = reader.send(result);
        }
    }
}

/// Renews the subscription and closes the gap. After a failure, `open_gap` holds the gap for the next attempt.
async fn catch_up(handle: &Handle, open_gap: &mut Option<Gap>) -> Result<(), ErrorCode> {
    let subscribed = submit(handle, Input::Subscribe).await?;
    if let Output::Gap(Some(gap)) = subscribed {
        *open_gap = Some(gap.merge(*open_gap));
    }
    let Some(Gap { since, has_deletions }) = *open_gap else { return Ok(()) };
    if handle.low_disk_space().is_some() {
        return Err(ErrorCode::KafkaStorageError);
    }

    if has_deletions {
        let topic_id = handle.image().topic(OFFSETS_TOPIC).map(|topic| topic.id);
        let logs = topic_id.map(|id| handle.logs_of(id)).unwrap_or_default();
        for log in logs {
            append_tombstones(handle, log).await?;
        }
    }

    let mut cursor = None;
    loop {
        let output = submit(handle, Input::AppendState { since, cursor }).await?;
        let Output::Appended(Some(next_page)) = output else { break };
        cursor = Some(next_page);
    }

    *open_gap = None;
    tracing::debug!(since = since.0, has_deletions, "{OFFSETS_TOPIC} is up to date");
    Ok(())
}

async fn append_tombstones(handle: &Handle, log: Arc<PartitionLog>) -> Result<(), ErrorCode> {
    let partition = log.partition().partition;
    let bounds = log.bounds();
    let mut next = bounds.log_start;
    while next < bounds.high_watermark {
        let log = Arc::clone(&log);
        let reading = run_blocking(move || read_keys(&log, next, bounds.high_watermark));
        let read = reading.await.map_err(|_| ErrorCode::UnknownServerError)?;
        let (keys, continue_at) = read?;
        next = continue_at;
        submit(handle, Input::AppendTombstones { partition, keys }).await?;
    }
    Ok(())
}

/// Reads from `next` until `end`, or until the keys fill a page. Returns the keys in that range, and the offset at
/// which to continue.
///
/// Each range is handled on its own, to bound the memory. A key whose tombstone is in a later range therefore gets a
/// second tombstone, which is harmless.
fn read_keys(log: &PartitionLog, from: Offset, end: Offset) -> Result<(SeenKeys, Offset), ErrorCode> {
    let mut keys = SeenKeys::default();
    for chunk in log.chunks(from..end, PAGE_BYTES) {
        let chunk = chunk.map_err(|error| {
            if let ReadError::Log(cause) = &error {
                log.report(cause);
            }
            ErrorCode::KafkaStorageError
        })?;
        for StoredBatch { header, bytes, .. } in chunk.batches() {
            // Skip the records that cannot be read. The broker's own batches are uncompressed and well-formed, so such
            // records can only come from an administrator's producer.
            let records = streamkeeper_batch::records(&header, bytes, bytes.len()).unwrap_or_default();
            for record in RecordIter::new(&header, &records).map_while(Result::ok) {
                keys.add(record.key.unwrap_or_default(), record.value.is_none());
            }
        }
        if keys.is_full() {
            return Ok((keys, chunk.next_offset));
        }
    }
    Ok((keys, end))
}

async fn submit(handle: &Handle, input: Input) -> Result<Output, ErrorCode> {
    handle.call(|to| calls::offsets_topic(to, input)).await.map_err(Unavailable::partition_error_code)
}
