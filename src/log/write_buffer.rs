//! Defers segment writes. The journal makes a small batch durable, so its segment write can wait until enough bytes have
//! accumulated for one large write, and a background thread can do it.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use streamkeeper_base::types::TimestampMs;
use streamkeeper_storage::disk::{DiskFile, WRITEBACK_BYTES};

/// The batches at the end of an active segment that are not in its file yet.
#[derive(Default)]
pub(super) struct WriteBuffer {
    /// Never locked during a write, so that readers and appends do not wait for the disk.
    buffered: Mutex<Buffered>,
    /// Locked during a write. Holds the number of written bytes for which write-back has not been started.
    writing: Mutex<u64>,
}

#[derive(Default)]
struct Buffered {
    /// The file position of the first batch.
    position: u64,
    batches: Vec<Bytes>,
    bytes: u64,
    /// The file position up to which a background write was queued.
    queued_end: u64,
    /// The file position up to which [`Unwritten::sync`] has made the file durable.
    synced_end: u64,
    /// The error of a background write, which the next write returns.
    error: Option<io::Error>,
}

impl Buffered {
    fn is_queued(&self) -> bool {
        self.position < self.queued_end
    }
}

/// A snapshot of the batches in a buffer. Writing the snapshot leaves later batches in the buffer, because no sync has
/// been arranged for them yet.
#[derive(Clone)]
pub(super) struct Unwritten {
    buffer: Arc<WriteBuffer>,
    /// The file position after the last batch.
    end: u64,
}

/// A write for the background thread.
pub struct BackgroundWrite {
    pub(super) batches: Unwritten,
    pub(super) file: Arc<dyn DiskFile>,
}

impl BackgroundWrite {
    /// Writes the batches. After a failure they stay buffered, and the next write gets the error.
    pub fn run(self) {
        if let Err(error) = self.batches.write(&*self.file) {
            self.batches.buffer.buffered.lock().error = Some(error);
        }
    }
}

impl Unwritten {
    pub(super) fn mark_queued(&self) {
        self.buffer.buffered.lock().queued_end = self.end;
    }

    /// Writes the batches, and starts write-back once enough bytes have been written.
    pub(super) fn write(&self, file: &dyn DiskFile) -> io::Result<()> {
        let mut unflushed_bytes = self.buffer.writing.lock();
        *unflushed_bytes += self.write_rest(file)?;
        if *unflushed_bytes >= WRITEBACK_BYTES {
            let bytes = std::mem::take(&mut *unflushed_bytes);
            file.begin_writeback(self.end - bytes, bytes);
        }
        Ok(())
    }

    /// Writes the batches for a caller that syncs the file next. The bytes written so far no longer count towards
    /// write-back, because starting write-back for synced pages would evict them from the page cache.
    pub(super) fn write_before_sync(&self, file: &dyn DiskFile) -> io::Result<()> {
        let mut unflushed_bytes = self.buffer.writing.lock();
        *unflushed_bytes = 0;
        self.write_rest(file)?;
        Ok(())
    }

    /// Syncs the file after [`Unwritten::write_before_sync`]. Does nothing if another sync has already covered these
    /// batches. As a result, all batches that are written while one sync runs share the next sync.
    pub(super) fn sync(&self, file: &dyn DiskFile) -> io::Result<()> {
        let buffered = self.buffer.buffered.lock();
        if buffered.synced_end >= self.end {
            return Ok(());
        }
        // A sync covers only the writes that completed before it began.
        let written_end = buffered.position;
        drop(buffered);
        file.sync_data()?;
        self.buffer.buffered.lock().synced_end = written_end;
        Ok(())
    }

    /// Writes the batches that no other thread has written, and returns their size. The caller holds the `writing` lock.
    fn write_rest(&self, file: &dyn DiskFile) -> io::Result<u64> {
        let mut buffered = self.buffer.buffered.lock();
        if let Some(error) = buffered.error.take() {
            return Err(error);
        }

        let start = buffered.position;
        let mut end = start;
        let mut batches = Vec::new();
        for batch in &buffered.batches {
            end += batch.len() as u64;
            let is_included = end <= self.end;
            if !is_included {
                break;
            }
            batches.push(batch.clone());
        }
        drop(buffered);

        // Join small batches into one write, but do not copy large ones.
        let is_small = |batch: &Bytes| (batch.len() as u64) < WRITEBACK_BYTES / 2;
        let mut bytes = 0;
        for run in batches.chunk_by(|first, next| is_small(first) && is_small(next)) {
            let joined = if let [batch] = run { batch.clone() } else { run.concat().into() };
            file.write_all_at(&joined, start + bytes)?;
            bytes += joined.len() as u64;
        }

        let mut buffered = self.buffer.buffered.lock();
        assert_eq!(buffered.position, start, "one thread at a time writes a buffer");
        buffered.batches = buffered.batches.split_off(batches.len());
        buffered.position += bytes;
        buffered.bytes -= bytes;
        assert!(buffered.position >= self.end, "every batch of the snapshot is in the file");
        Ok(bytes)
    }
}

impl WriteBuffer {
    /// Adds the batch that belongs at `position`.
    pub(super) fn push(&self, position: u64, batch: Bytes) {
        let mut buffered = self.buffered.lock();
        if buffered.batches.is_empty() {
            buffered.position = position;
        }
        assert_eq!(position, buffered.position + buffered.bytes, "the buffered batches are contiguous");
        buffered.bytes += batch.len() as u64;
        buffered.batches.push(batch);
    }

    /// Whether enough is buffered for a large write, and no background write is queued.
    pub(super) fn is_due(&self) -> bool {
        let buffered = self.buffered.lock();
        buffered.bytes >= WRITEBACK_BYTES && !buffered.is_queued()
    }

    /// The batches that are buffered now, if there are any.
    pub(super) fn unwritten(self: &Arc<Self>) -> Option<Unwritten> {
        let buffered = self.buffered.lock();
        if buffered.bytes == 0 {
            return None;
        }
        Some(Unwritten { buffer: Arc::clone(self), end: buffered.position + buffered.bytes })
    }

    /// Whether a background write has been queued and has not succeeded yet.
    pub(super) fn is_queued(&self) -> bool {
        self.buffered.lock().is_queued()
    }

    /// Copies buffered bytes into `out`, which starts at file position `start`. Returns the number of leading bytes of
    /// `out` that are not buffered, and that the caller must read from the file.
    fn read(&self, out: &mut [u8], start: u64) -> io::Result<usize> {
        let buffered = self.buffered.lock();
        let end = start.saturating_add(out.len() as u64);
        if buffered.batches.is_empty() || end <= buffered.position {
            return Ok(out.len());
        }

        let in_file = usize::try_from(buffered.position.saturating_sub(start)).unwrap_or(out.len());
        let mut skip = usize::try_from(start.saturating_sub(buffered.position)).unwrap_or(usize::MAX);
        let mut rest = out.get_mut(in_file..).expect("the read ends after the first buffered byte");
        for batch in &buffered.batches {
            let mut unread = batch.get(skip..).unwrap_or_default();
            skip = skip.saturating_sub(batch.len());
            let copied = io::Read::read(&mut unread, rest)?;
            rest = rest.get_mut(copied..).expect("a read fills at most its buffer");
        }
        if rest.is_empty() { Ok(in_file) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }
}

/// A read-only view of an active segment: its file followed by its write buffer.
pub(super) struct BufferedFile {
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) buffer: Arc<WriteBuffer>,
}

impl DiskFile for BufferedFile {
    fn read_exact_at(&self, out: &mut [u8], position: u64) -> io::Result<()> {
        let in_file = self.buffer.read(out, position)?;
        if in_file == 0 {
            return Ok(());
        }
        let (head, _) = out.split_at_mut(in_file);
        self.file.read_exact_at(head, position)
    }

    fn write_all_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn len(&self) -> io::Result<u64> {
        let buffered = self.buffer.buffered.lock();
        if buffered.batches.is_empty() { self.file.len() } else { Ok(buffered.position + buffered.bytes) }
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn modified(&self) -> io::Result<TimestampMs> {
        self.file.modified()
    }

    fn set_modified(&self, _: TimestampMs) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
