//! The dump format: one line of JSON per record and per record batch, so that dumps can be read and diffed.
//!
//! The header line gives the format version and the LSN. The trailer line gives the number of records and batches, and
//! a checksum of everything before it. The same state always produces the same text. See `migrations/README.md` for an
//! example.

#[cfg(test)]
mod golden;
pub(crate) mod text;

use std::error::Error;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use streamkeeper_base::memory::Share;
use streamkeeper_base::types::{ClusterId, Lsn, TopicId, TopicPartition, base64};
use streamkeeper_batch::BatchHeader;
use streamkeeper_log::LogError;
use streamkeeper_runtime::persist::PersistError;
use streamkeeper_storage::disk::{Disk, OpenMode, Stream};
use streamkeeper_storage::store::StoreError;

/// The format version that this code writes.
const VERSION: u32 = 1;
/// The maximum line length, enough for the largest possible batch in base64.
const LINE_BYTES_MAX: u64 = 160 << 20;
/// Maximum length of the first line, so that a file that is not a dump is rejected at once.
const HEADER_BYTES_MAX: u64 = 64 << 10;

/// The first line of a dump.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DumpHeader {
    /// The format version.
    dump: u32,
    pub(crate) cluster_id: ClusterId,
    /// The LSN of the last change included.
    pub(crate) lsn: Lsn,
    /// Whether the dump includes the record batches.
    pub(crate) has_batches: bool,
}

/// The last line of a dump.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpTrailer {
    pub records: u64,
    pub batches: u64,
    crc32c: String,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BatchLine {
    topic_id: TopicId,
    partition: i32,
    base_offset: i64,
    last_offset: i64,
    batch: String,
}

/// The content of a line between the header and the trailer.
pub(crate) enum DumpItem {
    /// A KV store entry.
    Record { key: Bytes, value: Bytes },
    /// A record batch.
    Batch { partition: TopicPartition, batch: Bytes },
}

/// An error writing or reading a dump.
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    #[error("cannot {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot write the dump: {0}")]
    Write(#[from] io::Error),
    #[error("{} is not a valid dump: {reason} in line {line}; use another dump", path.display())]
    Corrupt { path: PathBuf, line: u64, reason: String },
    #[error("{} has dump format {got}, but this version reads format {VERSION}; use the version that wrote it or a \
     later one", path.display())]
    Newer { path: PathBuf, got: u32 },
    #[error(transparent)]
    Record(#[from] PersistError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An error from the visitor, or from another component that the dump is read from or restored to.
    #[error(transparent)]
    Other(Box<dyn Error + Send + Sync>),
}

impl DumpError {
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }

    /// Wraps an error of any other type.
    pub(crate) fn other(error: impl Error + Send + Sync + 'static) -> Self {
        Self::Other(Box::new(error))
    }
}

/// Writes a dump.
pub(crate) struct DumpWriter<W> {
    out: W,
    crc: u32,
    records: u64,
    batches: u64,
}

impl<W: Write> DumpWriter<W> {
    /// Starts a dump of the state as of `lsn` by writing the header.
    pub(crate) fn begin(out: W, cluster_id: &ClusterId, lsn: Lsn, has_batches: bool) -> Result<Self, DumpError> {
        let mut dump = Self { out, crc: 0, records: 0, batches: 0 };
        dump.write_json_line(&DumpHeader { dump: VERSION, cluster_id: cluster_id.clone(), lsn, has_batches })?;
        Ok(dump)
    }

    /// Adds a KV store entry. Entries must be added in key order, before any batch.
    pub(crate) fn record(&mut self, key: &[u8], value: &[u8]) -> Result<(), DumpError> {
        self.records += 1;
        self.write_line(&text::to_line(key, value)?)
    }

    /// Adds a record batch. Batches must be added in order of partition and offset.
    pub(crate) fn batch(&mut self, partition: TopicPartition, batch: &[u8]) -> Result<(), DumpError> {
        let header = BatchHeader::parse(batch).map_err(DumpError::other)?;
        let TopicPartition { topic_id, partition } = partition;
        let base_offset = header.base_offset.0;
        let last_offset = header.last_offset().0;
        self.batches += 1;
        self.write_json_line(&BatchLine { topic_id, partition, base_offset, last_offset, batch: base64::encode(batch) })
    }

    /// Writes the trailer and returns the underlying writer, flushed but not synced.
    pub(crate) fn finish(mut self) -> Result<(W, DumpTrailer), DumpError> {
        let trailer = DumpTrailer { records: self.records, batches: self.batches, crc32c: format!("{:08x}", self.crc) };
        self.write_json_line(&trailer)?;
        self.out.flush()?;
        Ok((self.out, trailer))
    }

    fn write_json_line(&mut self, line: &impl Serialize) -> Result<(), DumpError> {
        let line = serde_json::to_string(line).map_err(io::Error::from)?;
        self.write_line(&line)
    }

    fn write_line(&mut self, line: &str) -> Result<(), DumpError> {
        for bytes in [line.as_bytes(), b"\n"] {
            self.crc = crc32c::crc32c_append(self.crc, bytes);
            self.out.write_all(bytes)?;
        }
        Ok(())
    }
}

/// Calls `visit` for each item in a dump. The checksum is verified only at the end, so a caller that acts on the items
/// should first read the dump once to validate it.
pub(crate) fn read_dump(
    disk: &dyn Disk,
    path: &Path,
    visit: &mut dyn FnMut(&DumpHeader, DumpItem) -> Result<(), DumpError>,
) -> Result<(DumpHeader, DumpTrailer), DumpError> {
    let file = disk.open(path, OpenMode::Read).map_err(DumpError::io("open", path))?;
    let mut lines = Lines { path, input: BufReader::new(Stream::new(file)), line: Vec::new(), number: 0, crc: 0 };
    lines.next()?;
    let header = lines.parse::<DumpHeader>().map_err(|_| lines.corrupt("missing dump header".to_owned()))?;
    if header.dump != VERSION {
        return Err(DumpError::Newer { path: path.to_owned(), got: header.dump });
    }

    let mut records = 0;
    let mut batches = 0;
    loop {
        let crc = lines.crc;
        lines.next()?;
        let line = lines.text()?;
        if line.starts_with("{\"record\"") {
            let (key, value) = text::from_line(line).map_err(|reason| lines.corrupt(reason))?;
            records += 1;
            visit(&header, DumpItem::Record { key, value })?;
        } else if line.starts_with("{\"topicId\"") {
            let BatchLine { topic_id, partition, batch, .. } = lines.parse()?;
            let batch = base64::decode(&batch).ok_or_else(|| lines.corrupt("invalid base64 batch".to_owned()))?;
            batches += 1;
            visit(&header, DumpItem::Batch { partition: TopicPartition { topic_id, partition }, batch: batch.into() })?;
        } else {
            let trailer: DumpTrailer = lines.parse()?;
            let expected = DumpTrailer { records, batches, crc32c: format!("{crc:08x}") };
            if trailer != expected {
                return Err(lines.corrupt("checksum mismatch".to_owned()));
            }
            return Ok((header, trailer));
        }
    }
}

struct Lines<'a, R> {
    path: &'a Path,
    input: R,
    line: Vec<u8>,
    number: u64,
    crc: u32,
}

impl<R: BufRead> Lines<'_, R> {
    fn next(&mut self) -> Result<(), DumpError> {
        self.number += 1;
        self.line.clear();
        let format_max = if self.number == 1 { HEADER_BYTES_MAX } else { LINE_BYTES_MAX };
        // Cap the line at a fraction of the memory limit. A line is in memory twice, as text and in decoded form, and
        // the text's buffer has spare capacity.
        let max = format_max.min(Share::OPERATION.bytes() as u64);

        let mut limited = self.input.by_ref().take(max);
        limited.read_until(b'\n', &mut self.line).map_err(DumpError::io("read", self.path))?;
        self.crc = crc32c::crc32c_append(self.crc, &self.line);

        if self.line.ends_with(b"\n") {
            return Ok(());
        }
        if (self.line.len() as u64) < max {
            return Err(self.corrupt("unexpected end of file".to_owned()));
        }
        if max == format_max {
            return Err(self.corrupt(format!("more than {max} bytes")));
        }
        let message = format!("line {} is longer than {max} bytes; raise the memory limit", self.number);
        let error = io::Error::new(io::ErrorKind::OutOfMemory, message);
        Err(DumpError::io("read", self.path)(error))
    }

    /// The current line as text.
    fn text(&self) -> Result<&str, DumpError> {
        std::str::from_utf8(&self.line).map_err(|_| self.corrupt("invalid UTF-8".to_owned()))
    }

    /// The current line, parsed as JSON.
    fn parse<T: DeserializeOwned>(&self) -> Result<T, DumpError> {
        serde_json::from_slice(&self.line).map_err(|error| self.corrupt(error.to_string()))
    }

    fn corrupt(&self, reason: String) -> DumpError {
        DumpError::Corrupt { path: self.path.to_owned(), line: self.number, reason }
    }
}
