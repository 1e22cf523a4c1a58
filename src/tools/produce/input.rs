//! Reads and parses stdin on a dedicated thread, so that parsing overlaps with produce requests.

use std::io::{self, Read};

use bytes::Bytes;
use streamkeeper_base::memory::process_limit;
use streamkeeper_platform::clock::Clock;
use tokio::sync::{mpsc, oneshot};

use super::format::LineFormat;
use super::lines::LineSplitter;
use crate::json_record::InputRecord;

/// The size of the read buffer.
const READ_BYTES: usize = 256 * 1024;
/// The maximum number of records per chunk. It bounds memory, because a short line is far larger once it is parsed.
const CHUNK_LINES_MAX: usize = 4096;
/// The capacity of the chunk channel. A chunk is sent after each read, so the capacity also bounds the buffered bytes.
const CHUNKS_MAX: usize = 16;
/// The maximum line length. With default settings, no broker accepts a larger request.
const LINE_BYTES_MAX: usize = 100 * 1024 * 1024;
/// The memory that a line needs, as a multiple of its length. The line is held four times (as input, as a record, in a
/// batch and in a request), and each buffer may have spare capacity.
const LINE_COPIES: usize = 8;
/// Once a line exceeds this length, the topic's limit is looked up before reading more.
const LONG_LINE_BYTES: usize = 4 * 1024 * 1024;

/// The records parsed from consecutive lines.
#[derive(Debug, Default)]
pub(super) struct Chunk {
    /// The records with their line numbers.
    pub(super) lines: Vec<(u64, InputRecord)>,
    /// The error that stopped reading after these records.
    pub(super) error: Option<String>,
    /// Requests the topic's `max.message.bytes`. The reader thread blocks until a value is sent or the sender is
    /// dropped.
    pub(super) topic_limit_request: Option<oneshot::Sender<usize>>,
}

/// Spawns the reader thread. It runs until the end of stdin, an error, or process exit.
pub(super) fn spawn_reader(format: LineFormat, clock: Clock) -> io::Result<mpsc::Receiver<Chunk>> {
    let (sender, chunks) = mpsc::channel(CHUNKS_MAX);
    let input = StdinReader::new(format, clock, sender);
    std::thread::Builder::new().name("stdin".to_owned()).spawn(move || input.read_all(&mut io::stdin().lock()))?;
    Ok(chunks)
}

struct StdinReader {
    lines: LineSplitter,
    /// The number of the last line read.
    line_number: u64,
    format: LineFormat,
    clock: Clock,
    chunk: Chunk,
    sender: mpsc::Sender<Chunk>,
    limit: LineLimit,
    has_requested_topic_limit: bool,
}

/// A maximum line length. Limits are ordered by `bytes`, so `min` selects the stricter one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LineLimit {
    bytes: usize,
    /// What sets the limit, for error messages.
    source: &'static str,
}

impl StdinReader {
    fn new(format: LineFormat, clock: Clock, sender: mpsc::Sender<Chunk>) -> Self {
        let memory = process_limit().unwrap_or(usize::MAX);
        let by_memory = LineLimit { bytes: memory / LINE_COPIES, source: "an eighth of this process's memory limit" };
        let limit = by_memory.min(LineLimit { bytes: LINE_BYTES_MAX, source: "the maximum line length" });
        Self {
            lines: LineSplitter::default(),
            line_number: 0,
            format,
            clock,
            chunk: Chunk::default(),
            sender,
            limit,
            has_requested_topic_limit: false,
        }
    }

    fn read_all(mut self, stdin: &mut impl Read) {
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let read = stdin.read(&mut buffer);
            let is_eof = matches!(read, Ok(0));
            let result = match read {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => Err(format!("cannot read stdin: {error}")),
                Ok(len) => self.feed(buffer.get(..len).unwrap_or_default()),
            };
            let is_done = is_eof || result.is_err();
            self.chunk.error = result.err();
            self.send();
            if is_done || self.sender.is_closed() {
                return;
            }
        }
    }

    fn send(&mut self) {
        // Sending fails only when the command is exiting.
        let _ = self.sender.blocking_send(std::mem::take(&mut self.chunk));
    }

    /// Processes the next bytes of input. An empty slice marks the end of input.
    fn feed(&mut self, bytes: &[u8]) -> Result<(), String> {
        let next = self.line_number + 1;
        self.lines.push(bytes).map_err(|error| format!("line {next}: {error}"))?;
        while let Some(line) = self.lines.next() {
            self.parse_line(&line)?;
        }
        if bytes.is_empty() {
            let next = self.line_number + 1;
            let last = self.lines.finish().map_err(|error| format!("line {next}: {error}"))?;
            if let Some(line) = last {
                self.parse_line(&line)?;
            }
            return Ok(());
        }
        self.check_length(self.lines.incomplete_len())
    }

    fn parse_line(&mut self, line: &Bytes) -> Result<(), String> {
        self.check_length(line.len())?;
        self.line_number += 1;
        if let Some(record) = self.format.read(line, self.line_number, self.clock.wall())? {
            self.chunk.lines.push((self.line_number, record));
        }
        if self.chunk.lines.len() >= CHUNK_LINES_MAX {
            self.send();
        }
        Ok(())
    }

    /// Fails if a line of `len` bytes is too long to be produced.
    fn check_length(&mut self, len: usize) -> Result<(), String> {
        if len <= LONG_LINE_BYTES.min(self.limit.bytes) {
            return Ok(());
        }
        // Do not apply the topic's limit to JSON input, because the length of a JSON line is a poor estimate of its
        // record's size.
        if self.format != LineFormat::Json && !self.has_requested_topic_limit {
            self.has_requested_topic_limit = true;
            let (request, response) = oneshot::channel();
            self.chunk.topic_limit_request = Some(request);
            self.send();
            if let Ok(max) = response.blocking_recv() {
                self.limit = self.limit.min(LineLimit { bytes: max, source: "the topic's max.message.bytes" });
            }
        }

        let LineLimit { bytes: max, source } = self.limit;
        if len > max {
            return Err(format!("line {}: longer than {max} bytes, {source}", self.line_number + 1));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::format::TextFormat;
    use super::*;

    /// Reads `stdin` into chunks, with a line limit of 1,000 bytes.
    fn chunks(stdin: &mut impl Read) -> Vec<Chunk> {
        let (sender, mut receiver) = mpsc::channel(CHUNKS_MAX);
        let input = StdinReader::new(LineFormat::Text(TextFormat::default()), Clock::system(), sender);
        let limit = LineLimit { bytes: 1_000, source: "a test" };
        StdinReader { limit, has_requested_topic_limit: true, ..input }.read_all(stdin);
        std::iter::from_fn(|| receiver.try_recv().ok()).collect()
    }

    #[test]
    fn reading_stops_at_a_line_over_the_limit() {
        let chunks = chunks(&mut b"short\n".chain(io::repeat(b'x')));
        assert_eq!(chunks.iter().map(|chunk| chunk.lines.len()).sum::<usize>(), 1);
        assert_eq!(chunks.last().unwrap().error.as_deref(), Some("line 2: longer than 1000 bytes, a test"));
    }

    #[test]
    fn short_lines_are_split_into_bounded_chunks() {
        let chunks = chunks(&mut io::repeat(b'\n').take(5_000));
        assert_eq!(chunks.iter().map(|chunk| chunk.lines.len()).collect::<Vec<_>>(), [CHUNK_LINES_MAX, 904, 0]);
    }
}
