//! Decides where the write buffers are written: on the background thread if it keeps up, and otherwise by the log writer.

use std::sync::mpsc::{Receiver, sync_channel};

use streamkeeper_base::types::TopicPartition;
use streamkeeper_storage::disk::OpenMode;

use super::error::LogError;
use super::write_buffer::BackgroundWrite;
use super::writer::{Flush, LogWriter};

impl LogWriter {
    /// Returns a queue of writes that a background thread must run. Each queued write keeps a file open.
    pub fn background_writes(&mut self) -> Receiver<BackgroundWrite> {
        let (sender, receiver) = sync_channel(self.files.open_max().div_ceil(3));
        self.background = Some(sender);
        receiver
    }

    /// Writes all buffered batches to their files.
    pub fn write_buffers(&mut self) -> Result<(), LogError> {
        // The background thread tends to start with the first partition, so start with the last to avoid waiting.
        while let Some(&partition) = self.buffered.last() {
            self.flush(partition, Flush::Now)?;
            self.buffered.pop_last();
        }
        self.buffered_bytes = 0;
        Ok(())
    }

    /// Starts writing a partition's buffer if it is large enough.
    pub(super) fn write_if_due(&mut self, partition: TopicPartition) -> Result<(), LogError> {
        if self.active_segment(partition).is_some_and(|segment| segment.buffer.is_due()) {
            self.flush(partition, Flush::Soon)?;
        }
        Ok(())
    }

    /// Counts a batch that has entered a buffer and the tail cache, and starts all writes if the limit is reached.
    pub(super) fn limit_buffers(&mut self, weight: usize) -> Result<(), LogError> {
        self.buffered_bytes += weight;
        if self.buffered_bytes > self.tail.guaranteed_bytes() / 2 {
            self.start_all_writes()?;
        }
        Ok(())
    }

    /// Starts writing all buffers, and completes the writes that are still queued.
    ///
    /// The first call after an append queues the batch's write, and the second call completes it. The tail cache holds
    /// the batch at least that long and shares its bytes, so the buffers take no extra memory.
    fn start_all_writes(&mut self) -> Result<(), LogError> {
        for partition in self.buffered.clone() {
            let buffer = self.active_segment(partition).map(|segment| &segment.buffer);
            let nonempty_buffer = buffer.filter(|buffer| buffer.unwritten().is_some());
            match nonempty_buffer {
                None => {
                    self.buffered.remove(&partition);
                }
                Some(buffer) if buffer.is_queued() => self.flush(partition, Flush::Now)?,
                Some(_) => self.flush(partition, Flush::Soon)?,
            }
        }
        self.buffered_bytes = 0;
        Ok(())
    }

    /// Writes a partition's buffered batches, and marks their file dirty.
    pub(super) fn flush(&mut self, partition: TopicPartition, when: Flush) -> Result<(), LogError> {
        let Some(entry) = self.partitions.get(&partition) else { return Ok(()) };
        let Some(active) = &entry.active else { return Ok(()) };
        let segment = &active.segment;
        let Some(batches) = segment.buffer.unwritten() else { return Ok(()) };
        let file = match self.files.get(segment.id) {
            Some(file) => file,
            None => self.files.open(&entry.log, segment, OpenMode::ReadWrite)?,
        };

        if when == Flush::Soon
            && let Some(background) = &self.background
        {
            let queued = background.try_send(BackgroundWrite { batches: batches.clone(), file: file.clone() });
            if queued.is_ok() {
                batches.mark_queued();
                return Ok(());
            }
        }
        batches.write(&*file).map_err(|error| LogError::io("write", &segment.log_path(entry.log.dir()))(error))
    }
}
