//! Output that a server can write without depending on its reader.
//!
//! A write to a full pipe blocks until someone reads it, which may be never. So a thread does the writing, from a
//! bounded queue. A reader that keeps up gets every line. If the reader stalls, lines are dropped and counted until it
//! has read the backlog, and then a line reports their number.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The size of the backlog at which a writer waits for the reader.
const BACKLOG_BYTES_MAX: usize = 256 << 10;
/// How long a reader may keep a writer waiting before it counts as stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
const STACK_BYTES: usize = 128 << 10;

/// The process's stderr. Code that can run in a server must write to this instead of `io::stderr`.
pub static STDERR: LineQueue = LineQueue::new(|line| io::stderr().write_all(line.as_bytes()));

/// An output stream. Its writes are direct until [`LineQueue::start`] is called.
pub struct LineQueue {
    sink: fn(&str) -> io::Result<()>,
    state: Mutex<State>,
    queued: Condvar,
    written: Condvar,
}

struct State {
    is_started: bool,
    lines: VecDeque<String>,
    /// The size of `lines`, and of the line that is being written.
    backlog_bytes: usize,
    dropped_count: u64,
    /// The dropped lines that no line has reported yet. While there are any, the reader counts as stalled.
    unreported_count: u64,
    /// The last error of the sink, until [`LineQueue::write_and_flush`] returns it.
    error: Option<io::Error>,
}

impl State {
    fn push(&mut self, line: String) {
        self.backlog_bytes += line.len();
        self.lines.push_back(line);
    }
}

impl LineQueue {
    pub const fn new(sink: fn(&str) -> io::Result<()>) -> Self {
        let state = State {
            is_started: false,
            lines: VecDeque::new(),
            backlog_bytes: 0,
            dropped_count: 0,
            unreported_count: 0,
            error: None,
        };
        Self { sink, state: Mutex::new(state), queued: Condvar::new(), written: Condvar::new() }
    }

    /// Starts the thread that writes. Call [`LineQueue::flush`] before the process exits.
    pub fn start(&'static self) -> io::Result<()> {
        let mut state = self.state.lock();
        if !state.is_started {
            std::thread::Builder::new().name("output".to_owned()).stack_size(STACK_BYTES).spawn(|| self.drain())?;
            state.is_started = true;
        }
        Ok(())
    }

    /// Writes or drops a line, which includes its line feed. Only the first write after the reader has stalled waits
    /// for [`STALL_TIMEOUT`].
    pub fn write(&self, line: String) {
        let mut state = self.state.lock();
        if !state.is_started {
            drop(state);
            self.write_to_sink(&line);
            return;
        }
        // Wait for half of a full backlog, so that a slow reader cannot set the pace of the server.
        let must_wait = |state: &mut State| state.unreported_count == 0 && state.backlog_bytes > BACKLOG_BYTES_MAX / 2;
        let is_full = state.backlog_bytes >= BACKLOG_BYTES_MAX;
        if is_full {
            self.written.wait_while_for(&mut state, must_wait, STALL_TIMEOUT);
        }
        if state.unreported_count > 0 || (is_full && must_wait(&mut state)) {
            state.unreported_count += 1;
            state.dropped_count += 1;
        } else {
            state.push(line);
            self.queued.notify_one();
        }
    }

    /// Writes a line that a reader must get even if it is slow, or if the process exits next. A stalled reader is not
    /// an error.
    pub fn write_and_flush(&self, line: String) -> io::Result<()> {
        let is_read = self.flush();
        self.write(line);
        if is_read {
            self.flush();
        }
        self.state.lock().error.take().map_or(Ok(()), Err)
    }

    /// Waits until the backlog is written, for as long as the reader makes progress. Returns `false` if it has stalled.
    pub fn flush(&self) -> bool {
        let mut state = self.state.lock();
        while state.backlog_bytes > 0 {
            if self.written.wait_for(&mut state, STALL_TIMEOUT).timed_out() {
                return false;
            }
        }
        true
    }

    /// The number of lines that were dropped since the process started.
    pub fn dropped_count(&self) -> u64 {
        self.state.lock().dropped_count
    }

    fn drain(&self) {
        loop {
            let mut state = self.state.lock();
            let Some(line) = state.lines.pop_front() else {
                self.queued.wait(&mut state);
                continue;
            };
            drop(state);
            self.write_to_sink(&line);

            let mut state = self.state.lock();
            state.backlog_bytes -= line.len();
            if state.backlog_bytes == 0 && state.unreported_count > 0 {
                let count = std::mem::take(&mut state.unreported_count);
                state
                    .push(format!("streamkeeper: dropped {count} log lines, because this output was not being read\n"));
            }
            self.written.notify_all();
        }
    }

    fn write_to_sink(&self, line: &str) {
        if let Err(error) = (self.sink)(line) {
            self.state.lock().error = Some(error);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Numbered lines that fill the backlog several times.
    fn many_lines() -> Vec<String> {
        (0..4 * BACKLOG_BYTES_MAX / 1024).map(|number| format!("{number:1023}\n")).collect()
    }

    #[test]
    fn burst_reaches_a_reader_that_keeps_up() {
        static READ: Mutex<Vec<String>> = Mutex::new(Vec::new());
        static QUEUE: LineQueue = LineQueue::new(|line| {
            READ.lock().push(line.to_owned());
            Ok(())
        });
        QUEUE.start().unwrap();
        for line in many_lines() {
            QUEUE.write(line);
        }
        assert!(QUEUE.flush());
        assert_eq!(*READ.lock(), many_lines());
        assert_eq!(QUEUE.dropped_count(), 0);
    }

    #[test]
    fn stalled_reader_gets_the_backlog_and_the_number_of_dropped_lines() {
        static READ: Mutex<Vec<String>> = Mutex::new(Vec::new());
        static QUEUE: LineQueue = LineQueue::new(|line| {
            READ.lock().push(line.to_owned());
            Ok(())
        });
        QUEUE.start().unwrap();
        let stall = READ.lock();
        for line in many_lines() {
            QUEUE.write(line);
        }
        assert!(!QUEUE.flush());
        drop(stall);
        QUEUE.write_and_flush("last\n".to_owned()).unwrap();

        let mut expected = many_lines();
        expected.truncate(256);
        expected.push("streamkeeper: dropped 768 log lines, because this output was not being read\n".to_owned());
        expected.push("last\n".to_owned());
        assert_eq!(*READ.lock(), expected);
        assert_eq!(QUEUE.dropped_count(), 768);
    }
}
