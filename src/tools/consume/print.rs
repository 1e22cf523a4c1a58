//! Writes formatted records to stdout through a buffer.

use std::io::{self, IsTerminal};

use streamkeeper_base::types::printable::{printable_json, printable_lines};
use streamkeeper_client::records::{FetchedRecord, Visit};
use streamkeeper_platform::stdout::{self, Pipe};
use tokio::task::JoinHandle;

use super::format::{Formatted, RecordFormatter};
use super::usage::ConsumePlan;

/// The buffer size that triggers a flush.
const BUFFER_BYTES: usize = 64 * 1024;
/// A group member writes only between fetches, where it can send heartbeats. It stops reading a fetch at this size.
const MEMBER_BUFFER_BYTES: usize = 8 << 20;

/// The reason the printer stopped.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum StopReason {
    /// `--max-messages` records have been printed.
    LimitReached,
    /// The process reading stdout closed the pipe, as `head` does.
    Closed,
    Failed(String),
}

/// A buffered writer of records to stdout.
pub(super) struct Printer {
    pub(super) formatter: RecordFormatter,
    count_max: Option<u64>,
    buffer: Vec<u8>,
    is_member: bool,
    /// The write of a flush that has not completed.
    writing: Option<JoinHandle<Option<StopReason>>>,
    /// Whether stdout is a terminal, in which case records are escaped. A pipe or file gets their exact bytes.
    is_terminal: bool,
    /// The number of records printed.
    pub(super) count: u64,
    pub(super) stopped: Option<StopReason>,
}

impl Printer {
    pub(super) fn new(plan: &ConsumePlan) -> Self {
        // Kafka's console consumer leaves the permissions to the shell.
        if !plan.is_console {
            streamkeeper_platform::permissions::restrict_stdout();
        }
        Self {
            formatter: RecordFormatter::new(plan),
            count_max: plan.max_records,
            buffer: Vec::new(),
            is_member: plan.group.is_some(),
            writing: None,
            is_terminal: io::stdout().is_terminal(),
            count: 0,
            stopped: (plan.max_records == Some(0)).then_some(StopReason::LimitReached),
        }
    }

    pub(super) fn print(&mut self, record: &FetchedRecord<'_>) -> Visit {
        if self.buffer.len() >= MEMBER_BUFFER_BYTES {
            return Visit::Defer;
        }
        match self.formatter.format(record, &mut self.buffer) {
            Ok(Formatted::Written) => self.count_record(),
            Ok(Formatted::Skipped) => return Visit::Continue,
            Ok(Formatted::Deferred) => return Visit::Defer,
            Err(error) => self.stopped = Some(StopReason::Failed(error)),
        }
        if self.stopped.is_some() { Visit::Stop } else { Visit::Continue }
    }

    /// Prints a record that is already formatted, unless the printer has stopped.
    pub(super) fn print_formatted(&mut self, formatted: &[u8]) {
        if self.stopped.is_none() {
            self.buffer.extend_from_slice(formatted);
            self.count_record();
        }
    }

    fn count_record(&mut self) {
        self.count += 1;
        if self.buffer.len() >= BUFFER_BYTES && !self.is_member {
            self.stopped = write(&self.take_buffer());
        }
        if self.stopped.is_none() && self.count_max == Some(self.count) {
            self.stopped = Some(StopReason::LimitReached);
        }
    }

    /// Writes the buffer to stdout. Returns `false` if the printer has stopped because of an error or a closed pipe.
    /// After a cancellation, the next call waits for the same write.
    pub(super) async fn flush(&mut self) -> bool {
        if self.writing.is_none() && !self.buffer.is_empty() {
            let bytes = self.take_buffer();
            self.writing = Some(tokio::task::spawn_blocking(move || write(&bytes)));
        }
        if let Some(writing) = &mut self.writing {
            let stopped = writing.await.unwrap_or_else(|error| Some(StopReason::Failed(error.to_string())));
            self.stopped = stopped.or(self.stopped.take());
            self.writing = None;
        }
        !matches!(self.stopped, Some(StopReason::Closed | StopReason::Failed(_)))
    }

    fn take_buffer(&mut self) -> Vec<u8> {
        let buffer = std::mem::take(&mut self.buffer);
        let escape = if self.formatter.is_json() { printable_json } else { printable_lines };
        if self.is_terminal { escape(&String::from_utf8_lossy(&buffer)).into_bytes() } else { buffer }
    }
}

/// Writes to stdout, and returns the reason to stop if there is one.
fn write(bytes: &[u8]) -> Option<StopReason> {
    match stdout::write(bytes) {
        Ok(Pipe::Open) => None,
        Ok(Pipe::Closed) => Some(StopReason::Closed),
        Err(error) => Some(StopReason::Failed(error.to_string())),
    }
}
